use belay_checks::RuleRow;

use crate::Style;

/// Explains a rule completely. Placeholders such as `<node>` stay in the text, because only a check knows their values.
#[must_use]
pub fn rule_text(rule: &RuleRow, style: Style) -> String {
    let mut out = format!("{}\n{}\n\n", style.bold(&rule.id), style.plain(&rule.title));
    let mut line = |label: &str, text: &str| {
        for (index, row) in style.wrap(text, style.width.saturating_sub(10)).iter().enumerate() {
            let label = format!("{:10}", if index == 0 { label } else { "" });
            out.push_str(&format!("{}{row}\n", style.dim(&label)));
        }
    };
    let scope = format!("{:?}", rule.scope).to_lowercase();
    let target = if rule.needs_target { ", when there is a target" } else { "" };
    let objects =
        if rule.needs_inventory { ", for every upgrade, and by belay check with SQLite or --objects" } else { "" };
    let folders = if rule.needs_manifests { ", when a folder is given (belay check --manifests DIR)" } else { "" };
    let deep = if rule.needs_deep { ", for every plan, and by belay check --deep" } else { "" };
    let since = if rule.needs_since { ", by belay check --since" } else { "" };
    let acceptance = if rule.acceptable { "can be accepted by its rule ID" } else { "cannot be accepted" };
    line("severity", &format!("{}; {acceptance}", rule.severity));
    line("checked", &format!("once per {scope}{target}{objects}{folders}{deep}{since}"));
    line("means", &rule.means);
    line("fix", &rule.fix);
    if let Some(unknown) = &rule.unknown {
        line("unknown", unknown);
    }
    line("when", rule.when.trim());
    for (index, source) in rule.sources.iter().enumerate() {
        line(if index == 0 { "sources" } else { "" }, source);
    }
    line("as of", &rule.as_of.to_string());
    if rule.acceptable {
        let accept = format!("--accept '{}=REASON@DATE'", rule.id);
        line("accept", &accept);
    }
    out
}
