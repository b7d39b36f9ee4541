//! `belay logs -f`: streams the K3s and containerd logs from the nodes of a run.

use std::collections::HashMap;
use std::time::Duration;

use belay_facts::{Destination, Span};
use belay_node::{Link, LinkError};
use belay_operations::{Context, Error, Exit, find_run, hosts};

use super::{is_wanted, known_errors};
use crate::args::{LogsArgs, OutputFormat};
use crate::output;

/// How often the nodes are polled.
const INTERVAL: Duration = Duration::from_secs(2);
/// The period that each poll reads. It overlaps with the previous poll, even after a slow response.
const WINDOW: Span = Span::seconds(30);

/// The log of one node.
struct NodeLog {
    name: String,
    destination: Option<Destination>,
    unit: String,
    data_dir: String,
    link: Option<Link>,
    /// The lines of the previous poll.
    last: Vec<String>,
}

/// Never returns, except with an error: Ctrl-C ends the process.
pub(super) async fn follow(context: &Context, args: &LogsArgs) -> Result<Exit, Error> {
    let (run, ..) = find_run(context, args.run.as_deref())?;
    let plan = run.plan()?;
    let hosts = hosts(context, &plan);
    let log_of = |node: &belay_plan::NodePlan| {
        let touched = node.preconditions.touched.first()?;
        Some(NodeLog {
            name: node.node().to_owned(),
            destination: hosts.get(node.node()).and_then(|host| host.destination.clone()),
            unit: touched.unit.clone(),
            data_dir: touched.data_dir.clone(),
            link: None,
            last: Vec::new(),
        })
    };
    let mut nodes: Vec<NodeLog> = plan.nodes.iter().filter_map(log_of).collect();
    let several = nodes.len() > 1;
    loop {
        // A run that has just started has not recorded the old version's errors yet.
        let known = if args.new { Some(known_errors(&run)?) } else { None };
        for node in &mut nodes {
            let was_disconnected = node.link.is_none() && !node.last.is_empty();
            match node.new_lines().await {
                Ok(lines) => lines
                    .iter()
                    .filter(|line| is_wanted(line, known.as_ref()))
                    .for_each(|line| print_line(output::format(), several.then_some(&node.name), line)),
                Err(_) if was_disconnected => {}
                Err(error) if node.last.is_empty() => return Err(error.into()),
                Err(error) => output::print_note(&format!("{error}; retrying")),
            }
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

impl NodeLog {
    /// Returns the lines since the last call. Reconnects if the connection was lost, for example because the node rebooted.
    async fn new_lines(&mut self) -> Result<Vec<String>, LinkError> {
        let mut link = match self.link.take().filter(|link| !link.is_broken()) {
            Some(link) => link,
            None => Link::open(&self.name, self.destination.as_ref()).await?,
        };
        let log = link.recent_log(&self.unit, &self.data_dir, WINDOW).await?;
        self.link = Some(link);
        let now: Vec<String> = log.lines().map(str::to_owned).collect();
        let new = added(&self.last, &now);
        self.last = now;
        Ok(new)
    }
}

/// Returns the lines of `now` that are not in `before`. Duplicates are counted: a line that is twice in `now` and once in `before` is
/// returned once.
fn added(before: &[String], now: &[String]) -> Vec<String> {
    let mut unmatched: HashMap<&str, usize> = HashMap::new();
    for line in before {
        *unmatched.entry(line).or_default() += 1;
    }
    let mut new_lines = Vec::new();
    for line in now {
        match unmatched.get_mut(line.as_str()) {
            Some(count) if *count > 0 => *count -= 1,
            _ => new_lines.push(line.clone()),
        }
    }
    new_lines
}

fn print_line(format: OutputFormat, node: Option<&String>, line: &str) {
    output::print(&match (format, node) {
        (OutputFormat::Json, node) => format!("{}\n", serde_json::json!({ "node": node, "line": line })),
        (OutputFormat::Text, Some(node)) => format!("{} {line}\n", output::style().bold(node)),
        (OutputFormat::Text, None) => format!("{line}\n"),
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_line_is_printed_once_also_if_it_repeats() {
        let lines = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
        assert_eq!(added(&[], &lines("a b")), ["a", "b"]);
        assert_eq!(added(&lines("x a b b"), &lines("a b b b c")), ["b", "c"]);
        assert_eq!(added(&lines("a b"), &lines("a b")), [""; 0]);
    }
}
