//! `belay versions`: lists releases and channels, the known problems of one release, or a safe upgrade path between two.
//!
//! Queries the channel server and the mirror. If they are unreachable, the rest still works from the built-in tables.

use belay_checks::{CurrentVersion, Knowledge, ReleaseGraph, Survey};
use belay_facts::{ErrorCode, K3sVersion};
use belay_operations::{Context, Error, Exit, learn_hops, may_exist, target_release, today, unknown_release};
use serde::Serialize;

use crate::args::{OutputFormat, VersionsArgs};
use crate::output;

pub async fn versions(context: &Context, args: &VersionsArgs) -> Result<Exit, Error> {
    let knowledge = &context.known()?.knowledge;
    if let Some(tag) = &args.hazards {
        return print_hazards(&target_release(tag, &args.channels, knowledge).await?, knowledge);
    }
    if let Some(from) = &args.from {
        return print_upgrade_path(&target_release(from, &args.channels, knowledge).await?, args, knowledge).await;
    }
    let mut notes = Vec::new();
    let channels = match belay_releases::channels(&args.channels).await {
        Ok(channels) => channels,
        Err(error) => {
            notes.push(format!("could not read the channels: {error}"));
            Vec::new()
        }
    };
    let mut survey = Survey::new(&knowledge.releases, channels, today());
    if let Some(mirror) = &args.mirror {
        let arch = architecture();
        for line in &mut survey.minors {
            match belay_releases::holds(mirror, &line.newest, arch).await {
                Ok(has) => line.in_mirror = Some(has),
                // The directory does not exist. Without this error, every release would look missing.
                Err(error @ belay_releases::ReleaseError::NoMirror { .. }) => return Err(error.into()),
                Err(error) => {
                    // After the mirror has failed once, do not wait for it again for each release.
                    notes.push(format!("could not query the mirror for its releases: {error}"));
                    break;
                }
            }
        }
    }
    match output::format() {
        OutputFormat::Json => {
            #[derive(Serialize)]
            struct Versions<'a> {
                #[serde(flatten)]
                survey: &'a Survey,
                notes: &'a [String],
            }
            output::json(&Versions { survey: &survey, notes: &notes })?;
        }
        OutputFormat::Text => {
            let style = output::style();
            output::print(&belay_report::versions_text(&survey, style));
            for note in &notes {
                output::print(&style.paragraph(belay_report::Mark::Unsure, note));
            }
        }
    }
    Ok(Exit::Done)
}

/// Prints the known problems of a release.
fn print_hazards(tag: &K3sVersion, knowledge: &Knowledge) -> Result<Exit, Error> {
    let release = knowledge.releases.look_up(tag);
    if !release.known && release.hazards.is_empty() {
        return Err(Error::refused(
            ErrorCode::NotFound,
            format!(
                "{tag} is not in this build's release data (as of {}), so its known issues cannot be listed",
                knowledge.releases.as_of
            ),
        )
        .with_hint(
            "check the tag: `belay versions` lists the latest releases; the K3s release notes are at \
             https://docs.k3s.io/release-notes",
        ));
    }
    match output::format() {
        OutputFormat::Json => output::json(&serde_json::json!({
            "tag": tag, "as-of": knowledge.releases.as_of, "hazards": release.hazards,
        }))?,
        OutputFormat::Text if release.hazards.is_empty() => {
            output::print(&format!("{tag} has no known issues as of {}.\n", knowledge.releases.as_of));
        }
        OutputFormat::Text => output::print(&belay_report::hazards_text(&release.hazards, output::style())),
    }
    Ok(Exit::Done)
}

/// Prints a safe upgrade path from one release to another. The exit code is 1 if there is none.
async fn print_upgrade_path(from: &K3sVersion, args: &VersionsArgs, knowledge: &Knowledge) -> Result<Exit, Error> {
    if !may_exist(from, knowledge) {
        return Err(unknown_release(from, knowledge));
    }
    let current = CurrentVersion { tag: from.clone(), datastore: args.datastore.map(Into::into), etcd: None };
    let to = match &args.to {
        Some(to) => target_release(to, &args.channels, knowledge).await?,
        None => ReleaseGraph::new(&knowledge.releases, &current).newest().unwrap_or(from).clone(),
    };
    let mut knowledge = knowledge.clone();
    learn_hops(&current, &to, &args.channels, &mut knowledge).await;
    let found = ReleaseGraph::new(&knowledge.releases, &current).route(&to);
    if args.to.is_none() && to == *from && !knowledge.releases.exists(from) {
        output::print_note(&format!(
            "Belay's release data has no release after {from}. To query the K3s channel server: \
             belay versions --from {from} --to latest"
        ));
    }
    match (&found, output::format()) {
        (Ok(route), _) if args.dot => output::print(&belay_report::route_dot(route)),
        (Err(no_route), _) if args.dot => {
            let hint = no_route
                .nearest
                .as_ref()
                .map(|nearest| format!("draw the path to the nearest safely reachable release: --to {}", nearest.to));
            return Err(hint.into_iter().fold(Error::refused(ErrorCode::Unsupported, no_route), Error::with_hint));
        }
        (Ok(route), OutputFormat::Json) => output::json(route)?,
        (Err(no_route), OutputFormat::Json) => output::json(&serde_json::json!({ "no-route": no_route }))?,
        (Ok(route), OutputFormat::Text) => output::print(&belay_report::route_text(route, output::style())),
        (Err(no_route), OutputFormat::Text) => output::print(&belay_report::no_route_text(no_route, output::style())),
    }
    Ok(Exit::no_if(found.is_err()))
}

/// This machine's architecture, as K3s names it.
fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}
