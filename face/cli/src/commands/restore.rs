//! `belay restore` without a backup: lists the backups.

use belay_facts::CopyKind;
use belay_node::Restorable;
use belay_operations::{Context, Error, Exit, ensure_root, open_link};
use belay_report::date_and_time;

use crate::output;

pub async fn list_backups(context: &Context) -> Result<Exit, Error> {
    ensure_root(context.node())?;
    let mut found = open_link(context.node()).await?.restorables().await?;
    found.retain(|one| one.what == CopyKind::Backup);
    let style = output::style();
    let line = |one: &Restorable| {
        let line =
            format!("{}  {}  {}  revision {}", one.run, date_and_time(one.taken_at()), one.version, one.revision);
        format!("{}  {}\n", style.plain(&line), style.dim(&one.path))
    };
    output::show(&found, || match found.as_slice() {
        [] => "The node has no backup that can be restored. To make one: belay backup\n".to_owned(),
        _ => found.iter().map(line).collect::<String>() + "To see what a restore would lose: belay restore RUN\n",
    })
}
