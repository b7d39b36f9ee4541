//! `belay drill --weekly` and `--no-weekly`.

use belay_operations::{Context, Error, Exit, weekly};

use crate::output;
use crate::terminal::show_outcome;

pub async fn set_weekly(context: &Context, is_on: bool) -> Result<Exit, Error> {
    if is_on {
        return show_outcome(weekly::begin(context).await?);
    }
    weekly::end(context)?;
    output::show(&serde_json::json!({ "weekly": false }), || "Weekly drills are disabled on this server.\n".to_owned())
}
