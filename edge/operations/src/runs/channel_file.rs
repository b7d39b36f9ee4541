//! Writes the channel file, which lists the releases that this cluster has tested for other clusters, and runs the user's
//! command that distributes it.

use std::path::Path;
use std::time::Duration;

use belay_facts::ErrorCode;
use belay_journal::durable;
use belay_policy::ChannelFile;
use belay_releases::read_channel_file;
use belay_system::{program, share};

use crate::context::Context;
use crate::defaults::read_defaults;
use crate::error::Error;
use crate::runs::history::read_history;

const COMMAND_TIME: Duration = Duration::from_secs(300);

/// The file in the state directory with the text that the command last distributed.
const PASSED_ON: &str = "auto/published.json";

pub fn published_path() -> Option<String> {
    std::env::var("BELAY_PUBLISH_TO").ok().filter(|path| path.starts_with('/') && read_defaults().is_ok())
}

pub fn not_published(why: String) -> Error {
    Error::refused(ErrorCode::IoError, format!("the channel file is not published: {why}"))
        .with_hint("check BELAY_PUBLISH_TO and BELAY_PUBLISH_COMMAND in /etc/default/belay")
}

/// Removes the releases that this cluster has withdrawn. This does not need the policy, the current time or the API.
pub async fn withdraw(context: &Context) -> Result<(), Error> {
    let Some(path) = published_path() else { return Ok(()) };
    if !share::access(Path::new(&path), Path::try_exists).map_err(|error| not_published(format!("{path}: {error}")))? {
        return Ok(());
    }
    let old = read_channel_file(&path).await.map_err(|error| not_published(error.to_string()))?;
    write_and_distribute(context, &path, &old.without_withdrawn(&read_history(context)?)).await
}

/// Writes the channel file if its text has changed, and runs the user's command unless it has already distributed that text.
/// This is safe to repeat.
pub async fn write_and_distribute(context: &Context, path: &str, file: &ChannelFile) -> Result<(), Error> {
    let text = file.to_text();
    let has_text = |path: &Path| share::access(path, |path| std::fs::read_to_string(path)).is_ok_and(|old| old == text);
    let write = |path: &Path| {
        let text = text.clone();
        share::access(path, move |path| durable::replace(path, text.as_bytes(), 0o644))
            .map_err(|error| not_published(format!("{}: {error}", path.display())))
    };
    let (path, passed_on) = (Path::new(path), context.state.path().join(PASSED_ON));
    if !has_text(path) {
        // After a power failure before the command, it must not look as if the command had run.
        durable::remove(&passed_on).map_err(|error| not_published(error.to_string()))?;
        write(path)?;
        log::info!("wrote the channel file {}", path.display());
    }
    if let Ok(command) = std::env::var("BELAY_PUBLISH_COMMAND")
        && !has_text(&passed_on)
    {
        let words = ["sh".to_owned(), "-c".to_owned(), command];
        program::run(&words, "", COMMAND_TIME)
            .await
            .map_err(|why| not_published(format!("its command failed: {why}")))?;
        write(&passed_on)?;
    }
    Ok(())
}
