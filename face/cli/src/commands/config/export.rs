//! `belay config export`: says which files have changed.

use belay_operations::config_export::export_config;
use belay_operations::{Context, Error, Exit};
use belay_report::count;

use crate::args::ConfigExportArgs;
use crate::output;

pub async fn export(context: &Context, args: &ConfigExportArgs) -> Result<Exit, Error> {
    let done = export_config(context, &args.dir, &args.nodes.clone().into()).await?;
    output::show(&done, || {
        let mut text = String::new();
        for (verb, names) in [("wrote", &done.written), ("removed", &done.removed), ("skipped", &done.left_out)] {
            text.extend(names.iter().map(|name| format!("{verb} {name}\n")));
        }
        let changed = count(done.written.len() + done.removed.len(), "file has", "files have");
        format!(
            "{text}Exported {} to {}; {changed} changed.\n",
            count(done.nodes.len(), "node", "nodes"),
            args.dir.display()
        )
    })
}
