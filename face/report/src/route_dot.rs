use std::fmt::Write as _;

use belay_checks::Route;

/// The upgrade path as a Graphviz graph. The hops are in a row. Avoided releases are dashed, with the reason on their edge.
#[must_use]
pub fn route_dot(route: &Route) -> String {
    let mut out = String::from("digraph ladder {\n  rankdir=LR;\n  node [shape=box, fontname=\"sans-serif\"];\n");
    let mut below = route.from.tag.to_string();
    // Writing to a String cannot fail.
    let _ = writeln!(out, "  {} [style=bold];", quoted(&below));
    for hop in &route.hops {
        let tag = hop.tag.to_string();
        let etcd = hop.etcd.as_ref().map(|etcd| format!("\\netcd {etcd}")).unwrap_or_default();
        let _ = writeln!(out, "  {} [label=\"{}{etcd}\"];", quoted(&tag), escaped(&tag));
        let _ = writeln!(out, "  {} -> {} [penwidth=2, label={}];", quoted(&below), quoted(&tag), quoted(&hop.why));
        for avoided in &hop.avoided {
            let other = avoided.tag.to_string();
            let _ = writeln!(out, "  {} [style=dashed, color=gray40];", quoted(&other));
            let label = quoted(&avoided.why);
            let _ = writeln!(
                out,
                "  {} -> {} [style=dashed, color=gray40, label={label}];",
                quoted(&below),
                quoted(&other)
            );
        }
        below = tag;
    }
    out.push_str("}\n");
    out
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", escaped(text))
}

fn escaped(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"").replace(['\n', '\r'], " ")
}
