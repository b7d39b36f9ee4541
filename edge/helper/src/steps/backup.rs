//! `backup`: copies the datastore while K3s runs, and all files that K3s needs with it.

use std::path::Path;

use belay_steps::BackedUp;
use belay_steps::Backup;
use belay_wire::Fault;

use crate::backups::manifest::MANIFEST;
use crate::backups::take::{back_up, refuse_rotation};
use crate::files::tree::partial_path;
use crate::node::effect::{Effect, Found};
use crate::node::record::Before;
use crate::node::run::NodeRun;
use crate::node::step::Step;

impl Effect for Backup {
    fn probe(&self, step: &mut Step<'_>) -> Result<Found<BackedUp>, Fault> {
        let path = step.places.backup_dir(&step.mutation.run);
        match &step.run().backed_up {
            Some(known) if Path::new(&known.path).join(MANIFEST).is_file() => Ok(Found::Done(known.clone())),
            None if !path.exists() && !partial_path(&path).exists() => Ok(Found::NotDone),
            _ => Ok(Found::Partial(format!("the backup at {} is not complete", path.display()))),
        }
    }

    fn before(&self, step: &mut Step<'_>) -> Result<Before, Fault> {
        refuse_rotation(&step.server())?;
        Ok(Before::default())
    }

    fn act(&self, step: &mut Step<'_>) -> Result<BackedUp, Fault> {
        let path = step.places.backup_dir(&step.mutation.run);
        back_up(step, &path, *self)
    }

    fn remembered(run: &NodeRun, proof: &BackedUp) -> bool {
        run.backed_up.as_ref() == Some(proof)
    }
}
