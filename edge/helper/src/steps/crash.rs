//! `crash`: starts the K3s of a clone, and kills it while it writes.

use std::thread;
use std::time::{Duration, Instant};

use belay_steps::{Crash, CrashProof};
use belay_wire::{CLONE_UNIT, Fault};

use crate::clone::kill;
use crate::datastore::Datastore;
use crate::facts::log::last_log_error;
use crate::facts::unit::{Unit, queue};
use crate::files::fault::{failed, refused};
use crate::node::effect::{Effect, Found};
use crate::node::record::Before;
use crate::node::run::NodeRun;
use crate::node::step::Step;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

impl Effect for Crash {
    fn probe(&self, step: &mut Step<'_>) -> Result<Found<CrashProof>, Fault> {
        Ok(step.run().crashed.clone().map_or(Found::NotDone, Found::Done))
    }

    fn before(&self, step: &mut Step<'_>) -> Result<Before, Fault> {
        kept_revision(step).map(|_| Before::default())
    }

    fn act(&self, step: &mut Step<'_>) -> Result<CrashProof, Fault> {
        let (copy_revision, begun) = (kept_revision(step)?, Instant::now());
        queue(step.places, "start", CLONE_UNIT)?;
        // A read may fail while K3s writes. The next one tries again.
        let revision = |step: &Step<'_>| Datastore::of_home(&step.home(), step.target().datastore)?.revision();
        while !revision(step).is_ok_and(|revision| revision > copy_revision) {
            let unit = Unit::show(step.places, CLONE_UNIT)?;
            if unit.is_down() && unit.job == 0 || step.is_late() || step.channel.orphaned() {
                let log_line = last_log_error(step.places, CLONE_UNIT, &step.data_dir());
                return Err(failed(format!(
                    "K3s wrote nothing to the datastore after its second start; from its log: {log_line}"
                )));
            }
            step.channel.progress("waiting for K3s to write to the datastore", 0, 0);
            thread::sleep(POLL_INTERVAL);
        }
        let after = begun.elapsed().into();
        kill(step.places)?;
        Ok(CrashProof { after })
    }

    fn remembered(run: &NodeRun, proof: &CrashProof) -> bool {
        run.crashed.as_ref() == Some(proof)
    }
}

fn kept_revision(step: &Step<'_>) -> Result<u64, Fault> {
    let kept = step.run().kept.as_ref().filter(|_| step.places.is_clone());
    kept.map(|kept| kept.revision).ok_or_else(|| refused("only a clone with a rollback copy may be killed"))
}
