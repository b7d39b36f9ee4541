use belay_facts::Facts;
use serde_json::json;

use super::*;
use crate::request::Nodes;

/// A cluster of `n1`, whose facts Belay has, and two agents. `change` may change the last.
fn cluster(change: impl FnOnce(&mut KubeNode)) -> ClusterFacts {
    let base = include_str!("../../../../../core/checks/fixtures/base.json");
    let facts = serde_json::from_str::<serde_json::Value>(base).unwrap()["facts"].take();
    let mut cluster = Facts::from_json(&facts.to_string()).unwrap().cluster.unwrap();
    let agent = |name: &str, address: &str| {
        let agent = json!({ "name": name, "uid": "", "roles": [], "address": address, "kubelet": "v1.35.4+k3s1",
            "ready": true, "unschedulable": false, "pressure": [] });
        serde_json::from_value::<KubeNode>(agent).unwrap()
    };
    let mut last = agent("agent-2", "192.0.2.8");
    change(&mut last);
    cluster.nodes.extend([agent("agent-1", "192.0.2.7"), last]);
    cluster
}

/// The routes to the nodes, such as `agent-1 pi@192.0.2.7`.
async fn routes_with(args: &Nodes, cluster: &ClusterFacts, to: Option<&str>) -> Result<Vec<String>, Error> {
    let to = to.map(|to| to.parse::<Destination>().unwrap().with_config(Some("none".to_owned())));
    let routes = routes(&NodeOptions::read(args)?, cluster, Known { name: "n1", to: to.as_ref() }).await?;
    let line = |route: &Route| {
        let to = route.to.as_ref().map_or_else(|| "here".to_owned(), ToString::to_string);
        format!("{} {to}{}", route.node, if route.is_known { " known" } else { "" })
    };
    Ok(routes.iter().map(line).collect())
}

fn args(hosts: &[&str], without: &[&str]) -> Nodes {
    let hosts = hosts
        .iter()
        .map(|host| host.split_once('=').map(|(node, to)| (node.to_owned(), to.parse().unwrap())).unwrap())
        .collect();
    Nodes { hosts, inventory: None, without: without.iter().map(|node| (*node).to_owned()).collect() }
}

#[tokio::test]
async fn every_node_has_a_route_unless_it_is_left_out() {
    let cluster = cluster(|_| ());
    let routes = async |args, to| routes_with(&args, &cluster, to).await.unwrap();
    assert_eq!(
        routes(args(&[], &[]), Some("root@192.0.2.1")).await,
        ["n1 root@192.0.2.1 known", "agent-1 root@192.0.2.7", "agent-2 root@192.0.2.8"]
    );
    assert_eq!(
        routes(args(&["Agent-1=pi@cellar:2222"], &["AGENT-2"]), None).await,
        ["n1 here known", "agent-1 pi@cellar:2222"]
    );
    // Another way to the server proves nothing yet.
    assert_eq!(routes(args(&["n1=root@192.0.2.1"], &["agent-1", "agent-2"]), None).await, ["n1 root@192.0.2.1"]);
}

#[tokio::test]
async fn the_inventory_counts_before_the_address_of_the_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let (file, key) = (dir.path().join("hosts.ini"), dir.path().join("key"));
    std::fs::write(&key, "").unwrap();
    let line = format!("agent-1 ansible_user=pi ansible_ssh_private_key_file={}\nn1 ansible_user=x\n", key.display());
    std::fs::write(&file, line).unwrap();
    let args = Nodes { inventory: Some(file), ..args(&["agent-2=anna@192.0.2.8"], &[]) };
    let cluster = cluster(|_| ());
    assert_eq!(
        routes_with(&args, &cluster, Some("root@192.0.2.1")).await.unwrap(),
        ["n1 root@192.0.2.1 known", "agent-1 pi@agent-1", "agent-2 anna@192.0.2.8"]
    );
    let options = NodeOptions::read(&args).unwrap();
    let routes = routes(&options, &cluster, Known { name: "n1", to: None }).await.unwrap();
    assert_eq!(routes[1].to.as_ref().unwrap().key(), key.to_str());
    std::fs::write(args.inventory.as_ref().unwrap(), "agent-1\n").unwrap();
    let routes = routes_with(&args, &cluster, Some("ops@192.0.2.1")).await.unwrap();
    assert_eq!(routes[1], "agent-1 ops@agent-1", "an inventory without users keeps that of --node");
}

#[tokio::test]
async fn wrong_options_are_refused_with_what_to_type() {
    let whole = cluster(|_| ());
    let twice = cluster(|node| node.address = Some("192.0.2.7".to_owned()));
    let nowhere = cluster(|node| node.address = None);
    for (args, cluster, code, why, next) in [
        (args(&[], &["agent-3"]), &whole, 2, "--without agent-3: the cluster has no such node", "n1, agent-1, agent-2"),
        (
            args(&["agnet-1=pi@x"], &[]),
            &whole,
            2,
            "--host agnet-1: the cluster has no such node",
            "n1, agent-1, agent-2",
        ),
        (args(&["agent-1=x", "agent-1=y"], &[]), &whole, 2, "two addresses for agent-1: x and y", "--host agent-1=x"),
        (
            args(&["agent-1=pi@X", "agent-2=x:22"], &[]),
            &whole,
            1,
            "agent-1 and agent-2 cannot both be",
            "--host agent-2=",
        ),
        (args(&[], &[]), &twice, 1, "agent-1 and agent-2 cannot both be", "--host agent-2="),
        (args(&[], &[]), &nowhere, 1, "reports no address for agent-2", "--host agent-2="),
    ] {
        let error = routes_with(&args, cluster, Some("root@192.0.2.1")).await.unwrap_err();
        assert!(error.exit().code() == code && error.message.contains(why), "{error:?}");
        assert!(error.hints[0].contains(next), "{error:?}");
    }
}

#[test]
fn the_openssh_configuration_counts_before_the_user_of_the_server() {
    let settings = |host: &str, user: &str| {
        Some(SshSettings { host: host.to_owned(), user: user.to_owned(), ..SshSettings::default() })
    };
    let to = |by_name, by_address, user| {
        let asked = Asked { by_name, by_address, by_default: settings("192.0.2.7", "anna") };
        asked.destination("agent-1", "192.0.2.7", user).unwrap().to_string()
    };
    let (name, address) = (settings("agent-1", "anna"), settings("192.0.2.7", "anna"));
    assert_eq!(to(name.clone(), address.clone(), Some("root")), "root@192.0.2.7");
    assert_eq!(to(name.clone(), address.clone(), None), "192.0.2.7");
    assert_eq!(to(name, settings("192.0.2.7", "pi"), Some("root")), "192.0.2.7", "OpenSSH itself adds the user pi");
    assert_eq!(
        to(settings("agent-1", "ops"), address.clone(), Some("root")),
        "ops@192.0.2.7",
        "an entry without HostName"
    );
    assert_eq!(to(settings("10.0.0.7", "anna"), address, Some("root")), "agent-1", "an alias");
    let without_openssh = Asked { by_name: None, by_address: None, by_default: None };
    assert_eq!(
        without_openssh.destination("agent-1", "192.0.2.7", Some("root")).unwrap().to_string(),
        "root@192.0.2.7"
    );
}
