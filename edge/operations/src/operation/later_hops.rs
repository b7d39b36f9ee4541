//! Runs the remaining hops of an upgrade path. Each is a separate run, planned from the state that the previous one left.

use belay_facts::K3sVersion;

use super::{carry_out, prepare};
use crate::context::Context;
use crate::error::Error;
use crate::exit::Exit;
use crate::prepared::{Ended, Prepared};
use crate::request::{Mode, Request, Upgrade};

/// Empty for a direct upgrade, and for any other request.
pub struct LaterHops<'a> {
    request: &'a Request,
    first: K3sVersion,
    later: Vec<K3sVersion>,
}

impl<'a> LaterHops<'a> {
    pub fn of(request: &'a Request, first: &Prepared) -> Self {
        Self { request, first: first.plan.to.clone(), later: first.later.clone() }
    }

    /// Continues as long as each run commits, and returns the result of the last one.
    pub async fn run_after(self, mut ended: Ended, context: &Context, mode: Mode) -> Result<Ended, Error> {
        let mut current_release = self.first;
        for release in self.later {
            let (Request::Upgrade(upgrade), Exit::Done) = (self.request, ended.exit) else { break };
            let hop =
                Request::Upgrade(Box::new(Upgrade { to: release.tag(), allows_hops: false, ..(**upgrade).clone() }));
            let prepared = prepare(context, &hop, mode).await.map_err(|error| stopped_at(&current_release, error))?;
            ended = carry_out(context, prepared).await?;
            current_release = release;
        }
        Ok(ended)
    }
}

fn stopped_at(current_release: &K3sVersion, error: Error) -> Error {
    Error {
        message: format!("K3s runs {current_release} now, but the next hop cannot start: {}", error.message),
        ..error
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_upgrade_that_cannot_begin_names_the_version_that_was_reached() {
        let error = stopped_at(
            &"v1.35.9+k3s1".parse().unwrap(),
            Error::refused(belay_facts::ErrorCode::Blocked, "a finding").with_hint("fix it"),
        );
        assert_eq!(error.message, "K3s runs v1.35.9+k3s1 now, but the next hop cannot start: a finding");
        assert_eq!((error.hints.as_slice(), error.exit()), (["fix it".to_owned()].as_slice(), Exit::No));
    }
}
