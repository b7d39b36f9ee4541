use belay_checks::{Hazard, MinorLine, Support, Survey};

use crate::Style;

/// The available versions on one screen: the channels, then all minor versions (newest first), then their known problems.
#[must_use]
pub fn versions_text(survey: &Survey, style: Style) -> String {
    let mut out = String::new();
    if !survey.channels.is_empty() {
        out.push_str(&format!("{}\n", style.bold("channels")));
        // The channels of individual minor versions are omitted, because the table below has their releases.
        let general = survey.channels.iter().filter(|channel| !channel.name.starts_with("v1."));
        for channel in general {
            let tag = channel.latest.as_ref().map_or_else(|| "none".to_owned(), ToString::to_string);
            out.push_str(&format!("  {}{}\n", style.plain(&format!("{:12}", channel.name)), style.plain(&tag)));
        }
        out.push('\n');
    }
    let mirror = survey.minors.iter().any(|line| line.in_mirror.is_some());
    let heading = format!(
        "{:7}{:16}{:12}{:24}{}known issues",
        "minor",
        "newest",
        "released",
        "support",
        if mirror { "mirror  " } else { "" }
    );
    out.push_str(&format!("{}\n", style.bold(&heading)));
    for line in &survey.minors {
        out.push_str(&format!("{}\n", row(line, style, mirror)));
    }
    let mut hazards: Vec<&Hazard> = Vec::new();
    for hazard in survey.minors.iter().filter(|line| !has_ended(line)).flat_map(|line| &line.hazards) {
        if !hazards.iter().any(|other| other.id == hazard.id) {
            hazards.push(hazard);
        }
    }
    if !hazards.is_empty() {
        out.push_str(&format!("\n{}\n", style.bold("known issues")));
    }
    out.push_str(&hazards_text(hazards, style));
    let as_of = format!(
        "Support and known issues as of {}. `belay check --to TAG` checks a release for this node.",
        survey.as_of
    );
    let more = "Known issues of a release: belay versions --hazards TAG";
    out.push_str(&format!("\n{}\n{}\n", style.dim(&as_of), style.dim(more)));
    out
}

/// The known issues of releases, one paragraph each.
#[must_use]
pub fn hazards_text<'a>(hazards: impl IntoIterator<Item = &'a Hazard>, style: Style) -> String {
    let mut out = String::new();
    for hazard in hazards {
        let only = match hazard.datastore.as_str() {
            "any" => String::new(),
            datastore => format!(" (with {datastore})"),
        };
        let text = format!("{}: {}{only}. Fixed in: {}", hazard.id, hazard.problem, hazard.fixed);
        out.push_str(&style.wrap(&text, style.width.saturating_sub(4)).join("\n    "));
        out.push('\n');
    }
    out
}

fn row(line: &MinorLine, style: Style, mirror: bool) -> String {
    let support = match (line.support, line.end_of_life) {
        (Support::Supported, Some(end)) => format!("until {end}"),
        (Support::Ended, Some(end)) => format!("ended {end}"),
        (Support::Ended, None) => "ended".to_owned(),
        (Support::Supported | Support::Unknown, _) => "unknown".to_owned(),
    };
    let in_mirror = match line.in_mirror {
        _ if !mirror => "",
        Some(true) => "yes     ",
        Some(false) => "no      ",
        None => "?       ",
    };
    let hazards: Vec<&str> = line.hazards.iter().map(|hazard| hazard.id.as_str()).collect();
    let hazards = if !line.known && hazards.is_empty() {
        "unknown: not in this build's tables".to_owned()
    } else if hazards.is_empty() {
        String::new()
    } else if has_ended(line) {
        hazards.len().to_string()
    } else {
        hazards.join(", ")
    };
    let date = line.newest_on.map(|date| date.to_string()).unwrap_or_default();
    let text = format!("{:7}{:16}{date:12}{support:24}{in_mirror}{hazards}", line.minor, line.newest.to_string());
    let text = text.trim_end();
    if has_ended(line) { style.dim(text) } else { style.plain(text) }
}

/// Whether the minor version is no longer supported. Nobody upgrades to such a version, so its known problems are only counted.
fn has_ended(line: &MinorLine) -> bool {
    line.support == Support::Ended
}
