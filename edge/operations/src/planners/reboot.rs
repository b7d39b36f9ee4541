//! Plans a reboot.

use belay_plan::plan_reboot;

use crate::context::Context;
use crate::error::Error;
use crate::phases::gather::gather_reboot;
use crate::phases::preflight::{RebootPreflight, preflight_reboot};
use crate::phases::resolve::resolve_reboot;
use crate::prepared::Prepared;
use crate::request::Reboot;

pub async fn prepare(context: &Context, asked: &Reboot) -> Result<Prepared, Error> {
    let options = resolve_reboot(context, asked)?;
    let gathered = gather_reboot(context, &options).await?;
    let RebootPreflight { request, facts, findings, drain } =
        preflight_reboot(context, asked, options, gathered).await?;
    let plan = plan_reboot(&facts, &request, drain.as_ref())?;
    Ok(Prepared { findings, ..Prepared::new(plan, facts) })
}
