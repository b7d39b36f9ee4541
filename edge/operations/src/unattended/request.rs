//! Builds the upgrade request for the policy.

use std::fmt::Display;
use std::str::FromStr;

use belay_facts::K3sVersion;
use belay_plan::{AtOnce, RestartChoice};
use belay_policy::UpgradePolicy;
use belay_releases::{CHANNELS, GITHUB};

use crate::context::today;
use crate::error::Error;
use crate::plan_inputs::backup_place::ensure_mounted;
use crate::request::{Checks, FOLLOW_UPS, Nodes, SOAK, Source, TrustSources, Upgrade};

pub fn upgrade_of_policy(policy: &UpgradePolicy, to: &K3sVersion) -> Result<Upgrade, Error> {
    if policy.backups.is_some()
        && let Some(directory) = &policy.backup_to
    {
        ensure_mounted(directory.as_ref())?;
    }
    let defaults = upgrade_by_settings(to, &|name| std::env::var(name).ok())?;
    Ok(Upgrade {
        soak: policy.soak.unwrap_or(defaults.soak),
        way_back: policy.rollback_mode,
        drain: policy.drain,
        restart: policy.restart.clone(),
        canaries: policy.canaries.clone(),
        at_once: policy.at_once.unwrap_or(defaults.at_once),
        nodes: Nodes { without: policy.without.clone(), ..defaults.nodes },
        backup_to: policy.backup_to.as_ref().map(Into::into),
        accept: policy.accepted_on(today()).map(|(_, entry)| entry.clone()).collect(),
        ..defaults
    })
}

/// One upgrade, with the settings from `/etc/default/belay`, which `setting` looks up.
pub fn upgrade_by_settings(to: &K3sVersion, setting: &dyn Fn(&str) -> Option<String>) -> Result<Upgrade, Error> {
    let text = |name, default: &str| setting(name).unwrap_or_else(|| default.to_owned());
    let is_on = |name| match text(name, "no").to_lowercase().as_str() {
        "y" | "yes" | "t" | "true" | "on" | "1" => Ok(true),
        "n" | "no" | "f" | "false" | "off" | "0" => Ok(false),
        other => read(name, other),
    };
    let follow_ups: Result<_, _> =
        text("BELAY_FOLLOW_UP", FOLLOW_UPS).split(',').map(|it| read("BELAY_FOLLOW_UP", it)).collect();
    Ok(Upgrade {
        to: to.tag(),
        allows_hops: false,
        plan_file: None,
        soak: read("the soak", SOAK)?,
        way_back: None,
        objects: None,
        nodes: Nodes { inventory: setting("BELAY_INVENTORY").map(Into::into), ..Nodes::default() },
        canaries: Vec::new(),
        at_once: AtOnce::Nodes(1),
        drain: None,
        restart: RestartChoice::ByVersion,
        checks: Checks { file: setting("BELAY_CHECKS").map(Into::into), skip: Vec::new() },
        backup_to: None,
        encrypt_to: keys_by_settings(setting),
        approval: None,
        source: Source {
            mirror: read("BELAY_MIRROR", &text("BELAY_MIRROR", GITHUB))?,
            sha256: Vec::new(),
            allow_plain_http: is_on("BELAY_ALLOW_PLAIN_HTTP")?,
            channels: text("BELAY_CHANNELS", CHANNELS),
            trust_sources: TrustSources {
                release_key: setting("BELAY_RELEASE_KEY"),
                witness: read("BELAY_WITNESS", &text("BELAY_WITNESS", GITHUB))?,
            },
        },
        accept: Vec::new(),
        follow_ups: if is_on("BELAY_NO_FOLLOW_UP")? { Vec::new() } else { follow_ups? },
    })
}

pub fn keys_by_settings(setting: &dyn Fn(&str) -> Option<String>) -> Vec<String> {
    setting("BELAY_ENCRYPT_TO").iter().flat_map(|keys| keys.split(',')).map(str::to_owned).collect()
}

fn read<T: FromStr<Err: Display>>(name: &str, text: &str) -> Result<T, Error> {
    text.parse().map_err(|why| Error::usage(format!("{name}: {why}")).with_hint("correct it in /etc/default/belay"))
}
