use belay_checks::{Hop, NoRoute, Route};

use crate::{Mark, Style};

/// How many avoided releases are explained for each hop. The JSON output has all.
const MAX_AVOIDED: usize = 3;

/// Shows an upgrade path on one screen: each hop with its reason, its known problems, and the releases that were avoided.
#[must_use]
pub fn route_text(route: &Route, style: Style) -> String {
    let mut out = format!("{}\n", style.bold(&head(route)));
    if route.hops.is_empty() {
        return out + &style.paragraph(Mark::Yes, "this version is already running.");
    }
    if let Some(why) = &route.not_at_once {
        out.push_str(&style.paragraph(Mark::Unsure, &format!("no direct upgrade: {why}")));
    }
    for (index, hop) in route.hops.iter().enumerate() {
        out.push_str(&hop_text(index.saturating_add(1), hop, style));
    }
    let next = route.hops.first().map(|hop| format!("First: belay upgrade --to {}", hop.tag)).unwrap_or_default();
    let etcd = match route.from.datastore {
        None => " This assumes embedded etcd; for another datastore add --datastore sqlite or external.",
        Some(_) => "",
    };
    out.push_str(&format!("\n{}\n", style.plain(&next)));
    for line in style.wrap(&format!("As of {}.{etcd}", route.as_of), style.width) {
        out.push_str(&format!("{}\n", style.dim(&line)));
    }
    out
}

/// Explains why there is no upgrade path, and shows the one to the nearest target.
#[must_use]
pub fn no_route_text(no: &NoRoute, style: Style) -> String {
    let mut out = style.paragraph(Mark::No, &no.to_string());
    if let Some(nearest) = &no.nearest {
        out.push_str(&format!("\nThe nearest safe target:\n{}", route_text(nearest, style)));
    }
    out
}

fn head(route: &Route) -> String {
    let upgrades = match route.hops.len() {
        0 => String::new(),
        1 => ": one upgrade".to_owned(),
        many => format!(": {many} upgrades"),
    };
    format!("{} → {}{upgrades}", route.from.tag, route.to)
}

fn hop_text(number: usize, hop: &Hop, style: Style) -> String {
    let etcd = hop.etcd.as_ref().map(|etcd| format!(" (etcd {etcd})")).unwrap_or_default();
    let mut out = format!("{number:>3}  {}{}\n", style.bold(&hop.tag.to_string()), style.plain(&etcd));
    let mut line = |label: &str, text: &str| {
        for (index, row) in style.wrap(text, style.width.saturating_sub(13)).iter().enumerate() {
            let label = format!("{:8}", if index == 0 { label } else { "" });
            out.push_str(&format!("     {}{row}\n", style.dim(&label)));
        }
    };
    line("why", &hop.why);
    for problem in &hop.problems {
        line("problem", &format!("{} (fixed in: {})", problem.problem, problem.fixed));
    }
    for avoided in hop.avoided.iter().take(MAX_AVOIDED) {
        line("not", &format!("{}: {}", avoided.tag, avoided.why));
    }
    if hop.avoided.len() > MAX_AVOIDED {
        let more: Vec<String> = hop.avoided.iter().skip(MAX_AVOIDED).map(|avoided| avoided.tag.to_string()).collect();
        line("", &format!("nor {}", more.join(", ")));
    }
    out
}
