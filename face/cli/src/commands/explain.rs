//! `belay explain`: prints one rule in full, or a list of all rules. Needs no node and no network.

use belay_checks::table;
use belay_facts::ErrorCode;
use belay_operations::{Context, Error, Exit};

use crate::args::{ExplainArgs, OutputFormat};
use crate::output;

pub fn explain(context: &Context, args: &ExplainArgs) -> Result<Exit, Error> {
    let knowledge = &context.known()?.knowledge;
    let Some(asked) = args.rule.as_deref().map(str::trim) else {
        let rules = table(knowledge);
        match output::format() {
            OutputFormat::Json => output::json(&rules)?,
            OutputFormat::Text => output::print(&belay_report::rules_text(&rules, output::style())),
        }
        return Ok(Exit::Done);
    };
    // The rules of this build begin with `belay-`, which the user may leave out. Rules of bundles can have any name.
    let is_full_name = asked.starts_with("belay-") || knowledge.rule(asked).is_some();
    let name = if is_full_name { asked.to_owned() } else { format!("belay-{asked}") };
    // The ID of a retired rule resolves to the rule that replaced it.
    let name = knowledge.rule(&name).map_or(name.as_str(), |rule| &rule.id);
    let Some(rule) = table(knowledge).into_iter().find(|rule| rule.id == name) else {
        let similar = knowledge.nearest(asked).into_iter().map(|id| format!("belay explain {id}"));
        let hints = similar.chain(["list all rules: belay explain".to_owned()]);
        return Err(
            hints.fold(Error::refused(ErrorCode::NotFound, format!("there is no rule {asked}")), Error::with_hint)
        );
    };
    output::show(&rule, || belay_report::rule_text(&rule, output::style()))
}
