//! With whose credentials a check asks the API, and what the facts say if the API does not answer.

use std::path::Path;
use std::process::ExitCode;

use belay_facts::{Facts, Unread};
use belay_node::Link;
use belay_runner::{Clock, Kubeconfig, gather};

use crate::node::UID;
use crate::run::Scene;

pub const CHECK: &str = "check";
const KUBECONFIG: &str = "kubeconfig";
const TOKEN: &str = "belay-canary-secret";

/// The process of a check: gathers the facts, and prints them or the error.
pub fn run_check(dir: &Path) -> ExitCode {
    rustls::crypto::aws_lc_rs::default_provider().install_default().unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let kubeconfig = dir.join(KUBECONFIG).exists().then(|| Kubeconfig::read(&dir.join(KUBECONFIG)).unwrap());
    let gathered = runtime.block_on(async {
        let mut link = Link::open("n1", None).await.unwrap();
        gather(&mut link, &Clock::of_this_machine(), kubeconfig.as_ref()).await
    });
    match gathered {
        Ok(gathered) => println!("{}", serde_json::to_string(&gathered.facts).unwrap()),
        Err(error) => println!("{error}\n{}", error.hint().unwrap()),
    }
    ExitCode::SUCCESS
}

/// Writes a kubeconfig with this CA, for a port on which nothing listens.
fn write_kubeconfig(scene: &Scene, ca: &str) {
    use base64::Engine as _;
    let ca = base64::engine::general_purpose::STANDARD.encode(ca);
    scene.write(
        KUBECONFIG,
        &format!(
            "current-context: c\ncontexts: [{{name: c, context: {{cluster: k, user: u}}}}]\n\
             clusters: [{{name: k, cluster: {{server: \"https://127.0.0.1:1\", certificate-authority-data: {ca}}}}}]\n\
             users: [{{name: u, user: {{token: {TOKEN}}}}}]\n"
        ),
    );
}

/// The entry for the cluster in the list of unread facts.
fn unread_cluster(said: &str) -> Unread {
    assert!(!said.contains(TOKEN), "{said}");
    let facts = Facts::from_json(said).unwrap_or_else(|error| panic!("{error}: {said}"));
    assert_eq!(facts.cluster, None);
    facts.unread.into_iter().find(|one| one.fact == "cluster").unwrap()
}

pub fn a_kubeconfig_of_another_cluster_is_refused() {
    let scene = Scene::new();
    let key = rcgen::KeyPair::generate().unwrap();
    let other = rcgen::CertificateParams::new(vec!["n1".into()]).unwrap().self_signed(&key).unwrap();
    write_kubeconfig(&scene, &other.pem());
    let said = scene.output_of(CHECK, None);
    assert!(said.contains("is for a different cluster than n1") && said.contains("docs/manual/rbac.md"), "{said}");
    assert_eq!(scene.requests(), ["inspect"]);
}

pub fn with_a_kubeconfig_the_administrators_credentials_are_not_read() {
    let scene = Scene::new();
    write_kubeconfig(&scene, &std::fs::read_to_string(scene.dir.path().join("ca")).unwrap());
    let unread = unread_cluster(&scene.output_of(CHECK, None));
    assert_eq!(scene.requests(), ["inspect"]);
    assert!(unread.why.contains("the API at 127.0.0.1:1, queried with "), "{}", unread.why);
    assert!(unread.fix.unwrap().contains("kubectl --kubeconfig "));
}

pub fn without_root_the_api_is_unknown_and_the_fix_says_what_to_type() {
    let scene = Scene::new();
    scene.write(UID, "1000");
    let unread = unread_cluster(&scene.output_of(CHECK, None));
    assert_eq!(scene.requests(), ["inspect", "credentials"]);
    assert!(
        unread.why.starts_with("needs root: the API is queried with the administrator's certificate"),
        "{}",
        unread.why
    );
    let fix = unread.fix.unwrap();
    assert!(fix.contains("sudo belay …") && fix.contains("belay check --kubeconfig FILE"), "{fix}");
}
