//! Brings a release into the cache, and shows on standard error how far its download is.

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use belay_facts::{Digest, K3sVersion};
use belay_report::size;
use belay_runner::vault::{Download, Origin, Release, fetch};
use indicatif::ProgressBar;

use crate::args::SourceArgs;
use crate::context::Context;
use crate::error::CommandError;
use crate::output;

/// How often a log gets a line about a download.
const LOG_PERIOD: Duration = Duration::from_secs(10);

/// The release with its list of images and, from a mirror, its archive.
pub async fn download_release(
    context: &Context,
    tag: &K3sVersion,
    arch: &str,
    source: &SourceArgs,
) -> Result<Release, CommandError> {
    source.mirror.ensure_trustworthy(!source.sha256.is_empty(), source.allow_plain_http)?;
    let release = download_binary(context, tag, arch, &source.mirror, &source.sha256).await?;
    if source.mirror.ensure_trustworthy(false, source.allow_plain_http).is_err() {
        output::print_note(
            "Belay takes no archive of images over plain http, because --sha256 pins only the binary. To take one all the \
             same: --allow-plain-http",
        );
        return Ok(release);
    }
    download_archive(release, &source.mirror).await
}

/// The release without its archive.
pub async fn download_binary(
    context: &Context,
    tag: &K3sVersion,
    arch: &str,
    origin: &Origin,
    pins: &[Digest],
) -> Result<Release, CommandError> {
    let mut meter = Meter::new(tag);
    Ok(fetch(tag, arch, origin, pins, &context.state.releases(), |name, state| meter.show(name, state)).await?)
}

pub async fn download_archive(release: Release, origin: &Origin) -> Result<Release, CommandError> {
    let mut meter = Meter::new(&release.tag);
    Ok(release.with_archive(origin, |name, state| meter.show(name, state)).await?)
}

/// One line that changes on a terminal, and else a line now and then.
struct Meter {
    tag: K3sVersion,
    live: Option<ProgressBar>,
    logged: Instant,
}

impl Meter {
    fn new(tag: &K3sVersion) -> Self {
        let live = std::io::stderr().is_terminal().then(ProgressBar::new_spinner).filter(|line| !line.is_hidden());
        Self { tag: tag.clone(), live, logged: Instant::now() }
    }

    fn show(&mut self, name: &str, state: Download) {
        let text = match &state {
            Download::Arrived { bytes, total: 0 } => format!("downloading {name} of {}: {}", self.tag, size(*bytes)),
            Download::Arrived { bytes, total } => {
                format!("downloading {name} of {}: {} of {}", self.tag, size(*bytes), size(*total))
            }
            Download::Broke(why) => format!("{why}. Belay tries again."),
            Download::Waits => format!("Another belay downloads {}. This one waits for it.", self.tag),
        };
        match (&self.live, state) {
            (Some(line), Download::Arrived { .. }) => line.set_message(text),
            (Some(line), _) => line.suspend(|| output::print_note(&text)),
            (None, Download::Arrived { .. }) if self.logged.elapsed() < LOG_PERIOD => {}
            (None, _) => {
                self.logged = Instant::now();
                output::print_note(&text);
            }
        }
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        self.live.iter().for_each(ProgressBar::finish_and_clear);
    }
}
