//! Updates the channel file of this cluster at each reconciliation.

use belay_policy::ChannelFile;
use belay_runner::Clock;

use super::observe::running_releases;
use super::source::Source;
use crate::context::Context;
use crate::defaults::read_defaults;
use crate::error::Error;
use crate::runs::channel_file::{not_published, published_path, withdraw, write_and_distribute};
use crate::runs::history::read_history;

/// Does nothing if the policy publishes nothing. If the policy, the time or the API is unavailable, it only withdraws releases.
/// It is safe to repeat.
///
/// # Errors
/// If the file cannot be written, or the command fails. The next call tries again.
pub async fn publish(context: &Context) -> Result<(), Error> {
    let policy = Source::read().await.and_then(|source| source.valid_policy(context)).ok();
    let clock = Clock::of_this_machine();
    let after = policy.as_ref().and_then(|policy| policy.publish_after);
    let path = published_path();
    // If the policy cannot be read, a configured path suggests that it publishes.
    let may_publish = after.is_some() || (policy.is_none() && path.is_some());
    if read_defaults().is_err() || !may_publish {
        return Ok(());
    }
    let path = path.ok_or_else(|| not_published("`publishAfter` needs the absolute path of that file".to_owned()))?;
    let running = match policy {
        Some(policy) if !clock.awaits_time_server() => running_releases(&policy.without).await.ok(),
        _ => None,
    };
    match after.zip(running) {
        Some((after, running)) => {
            write_and_distribute(
                context,
                &path,
                &ChannelFile::of_history(&read_history(context)?, &running, after, clock.wall()),
            )
            .await
        }
        None => withdraw(context).await,
    }
}
