use belay_plan::{AddOns, Replaced, SpareDns};

use crate::{count, size};

/// The rows of a plan about K3s' add-ons, each with its label.
pub(crate) fn add_ons_rows(add_ons: &AddOns) -> Vec<(&'static str, String)> {
    let replaced = match add_ons.replaced.as_slice() {
        _ if !add_ons.listed => "unknown which are replaced, because the release has no k3s-images.txt".to_owned(),
        [] => "no image changes".to_owned(),
        some => format!("K3s replaces {}", some.iter().map(describe).collect::<Vec<_>>().join(" · ")),
    };
    let images = match (&add_ons.archive, add_ons.images.len()) {
        (Some(archive), _) => Some(format!("imported from {} ({}) before the stop", archive.name, size(archive.size))),
        (None, 0) => (!add_ons.listed)
            .then(|| "pulled only after the stop; an add-on is down until its image is pulled".to_owned()),
        (None, wanted) => Some(format!(
            "{} must be on the node before the stop; pulling the missing ones takes extra time",
            count(wanted, "image", "images")
        )),
    };
    let dns = add_ons.spare_dns.map(|spare| match spare {
        SpareDns::Bridges => "a second CoreDNS pod answers until the add-ons are ready",
        SpareDns::GivesWay => {
            "down while a new CoreDNS pod starts: only one node is schedulable, and CoreDNS allows no second pod there"
        }
    });
    let traefik = "where possible, Belay first replaces Traefik's pods with ones that shut down gracefully; long connections reconnect";
    let balancers = add_ons.spare_balancers.then_some("spare pods keep the load balancer addresses available");
    let ingress = add_ons.outgoing_traefik.iter().map(|_| traefik).chain(balancers).collect::<Vec<_>>().join(" · ");
    let ingress = Some(ingress).filter(|ingress| !ingress.is_empty());
    let pinned = add_ons
        .kept
        .iter()
        .map(|it| format!("{} on {} ({})", last_segment(&it.workload, '/'), last_segment(&it.image, ':'), it.why));
    let pinned = pinned.reduce(|all, next| format!("{all} · {next}"));
    let rows = [
        ("add-ons", Some(replaced)),
        ("pinned", pinned),
        ("images", images),
        ("DNS", dns.map(str::to_owned)),
        ("Ingress", ingress),
    ];
    rows.into_iter().filter_map(|(label, text)| Some((label, text?))).collect()
}

/// `coredns (1.14.1 → 1.14.4)`
fn describe(add_on: &Replaced) -> String {
    format!(
        "{} ({} → {})",
        last_segment(&add_on.workload, '/'),
        last_segment(&add_on.from, ':'),
        last_segment(&add_on.to, ':')
    )
}

fn last_segment(text: &str, after: char) -> &str {
    text.rsplit(after).next().unwrap_or_default()
}
