//! Finds the release that `--to` names.

use belay_checks::{Knowledge, Wanted};
use belay_facts::{ErrorCode, K3sVersion};
use belay_releases::resolve_channel;

use crate::context::today;
use crate::error::Error;

/// The release for a tag, a minor version or a channel. The channel server resolves channels. If it does not answer, Belay uses
/// its own table and prints a note.
pub async fn target_release(to: &str, channels: &str, knowledge: &Knowledge) -> Result<K3sVersion, Error> {
    let releases = &knowledge.releases;
    let channel = match Wanted::read(to).map_err(Error::usage)? {
        Wanted::Release(tag) => return Ok(tag),
        Wanted::Patch(first) => return Ok(releases.newest_build(&first)),
        Wanted::Channel(name) => name,
    };
    match (resolve_channel(channels, &channel).await, releases.release_in_channel(&channel)) {
        (Ok(tag), _) => {
            stale_channel(&channel, &tag, knowledge, today()).iter().for_each(|warning| log::warn!("{warning}"));
            Ok(tag)
        }
        (Err(why), Some(tag)) => {
            log::warn!("Belay uses {tag} from its release data of {}, because {why}.", releases.as_of);
            Ok(tag.clone())
        }
        (Err(why), None) => Err(why.into()),
    }
}

/// Whoever controls the channel server can keep a cluster on an old, vulnerable release without tampering with any binary.
pub fn stale_channel(
    channel: &str,
    tag: &K3sVersion,
    knowledge: &Knowledge,
    today: jiff::civil::Date,
) -> Option<String> {
    const DAYS: i32 = 30;
    let newest = knowledge.releases.latest().find(|newest| newest.minor == tag.minor && newest.patch > tag.patch)?;
    let since = knowledge.releases.look_up(newest).latest_on.filter(|since| (today - *since).get_days() >= DAYS)?;
    Some(format!(
        "channel {channel} points to {tag}, although {newest} has been available since {since}; is the channel server \
         up to date?"
    ))
}

/// Whether the tables have the release, or it may be newer than the tables.
pub fn may_exist(tag: &K3sVersion, knowledge: &Knowledge) -> bool {
    knowledge.releases.exists(tag) || knowledge.releases.may_be_newer(tag)
}

/// The error for a tag that is not in the release tables. The hint names the nearest releases.
pub fn unknown_release(tag: &K3sVersion, knowledge: &Knowledge) -> Error {
    let releases = &knowledge.releases;
    let nearest: Vec<String> = releases.nearest(tag).iter().map(|build| build.tag()).collect();
    Error::refused(ErrorCode::NotFound, format!("Belay does not know a release {tag}, as of {}", releases.as_of))
        .with_hint(format!(
            "the nearest releases are {}; list the newest of every minor version: belay versions",
            nearest.join(", ")
        ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_channel_is_stale_30_days_after_a_newer_patch() {
        let knowledge = Knowledge::embedded().unwrap();
        let stale =
            |tag: &str, day: &str| stale_channel("stable", &tag.parse().unwrap(), &knowledge, day.parse().unwrap());
        // v1.31.14 came out on 2025-11-20.
        assert_eq!(stale("v1.31.13+k3s1", "2025-12-19"), None);
        assert!(
            stale("v1.31.13+k3s1", "2025-12-20").unwrap().contains("v1.31.14+k3s1 has been available since 2025-11-20")
        );
        assert_eq!(stale("v1.31.14+k3s1", "2027-01-01"), None);
    }

    #[tokio::test]
    async fn without_a_channel_server_belay_uses_its_own_table() {
        let knowledge = Knowledge::embedded().unwrap();
        // This server closes every connection without an answer.
        let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let channels = format!("http://{}/channels", server.local_addr().unwrap());
        std::thread::spawn(move || server.incoming().for_each(drop));
        let release = async |to| target_release(to, &channels, &knowledge).await.map(|tag| tag.tag());
        assert_eq!(release("1.36.3").await.unwrap(), "v1.36.3+k3s1");
        assert_eq!(release("1.35").await.unwrap(), "v1.35.10+k3s1");
        assert_eq!(release("stable").await.unwrap(), "v1.36.5+k3s1");
        assert!(release("stabel").await.is_err());
    }
}
