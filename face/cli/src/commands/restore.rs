//! `belay restore` without a backup: lists the backups.

use belay_facts::{CopyKind, Retention, choose_backups};
use belay_node::Restorable;
use belay_operations::{Context, Error, Exit, ensure_root, open_link};
use belay_report::{date_and_time, size};

use crate::output;

#[derive(serde::Serialize)]
#[serde(rename_all = "kebab-case")]
struct Listed<'a> {
    #[serde(flatten)]
    backup: &'a Restorable,
    last_good: bool,
}

pub async fn list_backups(context: &Context) -> Result<Exit, Error> {
    ensure_root(context.node())?;
    let mut found = open_link(context.node()).await?.restorables().await?;
    found.retain(|backup_copy| backup_copy.what == CopyKind::Backup);
    let style = output::style();
    let known = Restorable::backups_among(&found);
    let choice = choose_backups(&known, Retention::All);
    let good = choice.good.first().copied();
    let line = |backup_copy: &Restorable| {
        let about = &backup_copy.about;
        let remark = match good {
            Some(good) if good.run == backup_copy.run => ", the last good one",
            _ if choice.of_earlier_cluster(&backup_copy.about.origin.cluster).is_some() => ", from another cluster",
            _ => "",
        };
        let line = format!(
            "{}  {}  {}  {:>5} objects  {:>9}  {}{remark}",
            backup_copy.run,
            date_and_time(backup_copy.taken_at()),
            backup_copy.version,
            about.objects,
            size(about.bytes),
            about.origin.reason
        );
        style.plain(&line)
            + &if style.brief { "\n".to_owned() } else { format!("  {}\n", style.dim(&backup_copy.path)) }
    };
    let listed: Vec<Listed<'_>> = found
        .iter()
        .map(|backup| Listed { backup, last_good: good.is_some_and(|good| good.run == backup.run) })
        .collect();
    output::show(&listed, || match found.as_slice() {
        [] => "The node has no backup that can be restored. To create one: belay backup\n".to_owned(),
        _ => found.iter().map(line).collect::<String>() + "To see what a restore would do: belay restore RUN\n",
    })
}
