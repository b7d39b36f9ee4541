//! The timeline of a cluster, with a lane for each node.

use belay_report_model::{NodeReport, Report};
use jiff::Timestamp;
use maud::{Markup, html};

use super::axis::Axis;
use super::{LEFT, MIN_BAR, RIGHT, ROW, Row, TOP, WIDTH, bars, grid, legend, px};
use crate::html::section;
use crate::{Style, duration};

/// How many characters of a name fit to the left of its lane.
const NAME_WIDTH: usize = 17;

/// Draws the steps of all nodes over time. A lane is shaded where the API of its server did not answer.
pub(in crate::html) fn lanes(report: &Report) -> Markup {
    let lanes: Vec<Vec<Row<'_>>> =
        report.nodes.iter().map(|node| node.steps.iter().filter_map(Row::of_step).collect()).collect();
    let busy = lanes.iter().flatten().flat_map(|row| &row.attempts).map(|(from, to, _)| (*from, *to)).collect();
    let last = report.nodes.iter().filter_map(|node| node.journal.last).max();
    let axis =
        report.started.zip(last).and_then(|(first, last)| Axis::new(first, last, busy, LEFT, WIDTH - LEFT - RIGHT));
    let bottom = TOP + lanes.len() as f64 * ROW;
    let content = axis.map(|axis| {
        html! {
            figure.scroll {
                svg.timeline role="img" aria-label=(format!("Timeline of {} nodes", lanes.len())) viewBox=(format!("0 0 {WIDTH} {}", bottom + 28.0)) {
                    (grid(&axis, bottom))
                    @for outage in report.client_gap.iter().flat_map(|gap| &gap.outages) {
                        (shade(&axis, *outage, (TOP, bottom), "the API was down on all servers"))
                    }
                    @for (index, (node, rows)) in report.nodes.iter().zip(&lanes).enumerate() { (lane(index, node, rows, &axis)) }
                }
                (legend())
            }
        }
    });
    section("timeline", "Timeline", "", content)
}

fn lane(index: usize, node: &NodeReport, rows: &[Row<'_>], axis: &Axis) -> Markup {
    let y = TOP + index as f64 * ROW;
    html! {
        g.lane {
            a href={ "#node" (index) } {
                text.name x=(LEFT - 10.0) y=(y + 16.0) { (Style::default().cut(&node.node, NAME_WIDTH)) title { (node.node) } }
            }
            @for outage in &node.api.outages {
                @let to = outage.to.or(node.journal.last).unwrap_or(outage.from);
                (shade(axis, (outage.from, to), (y, y + ROW), &format!("its API was down for {}", duration(outage.gap))))
            }
            @for row in rows { (bars(row, axis, y)) }
            text.took x=(WIDTH - 4.0) y=(y + 16.0) { (node.result_name()) }
        }
    }
}

fn shade(axis: &Axis, (from, to): (Timestamp, Timestamp), (top, bottom): (f64, f64), says: &str) -> Markup {
    let x = axis.x(from);
    html! {
        rect.gap x=(px(x)) y=(px(top)) width=(px((axis.x(to) - x).max(MIN_BAR))) height=(px(bottom - top)) { title { (says) } }
    }
}
