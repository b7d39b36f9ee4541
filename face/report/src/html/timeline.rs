//! The timeline of a run as an SVG drawing.

use axis::Axis;
use belay_plan::StepKind;
use belay_report_model::{NodeReport, StepOutcome, StepReport};
use jiff::Timestamp;
use maud::{Markup, html};

use super::section;
use crate::{clock, duration};

mod axis;
mod lanes;
mod load;

pub(super) use lanes::lanes;

/// The width of the drawing in pixels, before the browser scales it to the page. The other sizes are in the same unit.
const WIDTH: f64 = 960.0;
const LEFT: f64 = 210.0;
const RIGHT: f64 = 112.0;
const TOP: f64 = 30.0;
const ROW: f64 = 24.0;
/// The minimum width of a bar, so that very short steps are visible.
const MIN_BAR: f64 = 3.0;

/// Draws the steps over time. The time in which the API was down is shaded.
pub(super) fn timeline(report: &NodeReport) -> Markup {
    let rows: Vec<Row> = report.steps.iter().filter_map(Row::of_step).collect();
    let content = axis(report, &rows).map(|axis| drawing(report, &rows, &axis));
    section("timeline", "Timeline", "", content)
}

/// The row of a step.
struct Row<'a> {
    step: &'a StepReport,
    /// The start, the end and the result of each attempt.
    attempts: Vec<(Timestamp, Timestamp, StepOutcome)>,
}

impl<'a> Row<'a> {
    fn of_step(step: &'a StepReport) -> Option<Self> {
        let attempts: Vec<_> = step
            .attempts
            .iter()
            .map(|attempt| {
                // If Belay was killed during an attempt, its duration is unknown, so only its start is drawn.
                let to = attempt.took.and_then(|took| attempt.started.checked_add(took.duration()).ok());
                (attempt.started, to.unwrap_or(attempt.started), attempt.state)
            })
            .collect();
        (!attempts.is_empty()).then_some(Self { step, attempts })
    }
}

fn axis(report: &NodeReport, rows: &[Row<'_>]) -> Option<Axis> {
    let (first, last) = (report.journal.first?, report.journal.last?);
    let mut busy: Vec<(Timestamp, Timestamp)> =
        rows.iter().flat_map(|row| row.attempts.iter().map(|(from, to, _)| (*from, *to))).collect();
    busy.extend(report.api.outages.iter().map(|outage| (outage.from, outage.to.unwrap_or(last))));
    if busy.is_empty() { None } else { Axis::new(first, last, busy, LEFT, WIDTH - LEFT - RIGHT) }
}

fn drawing(report: &NodeReport, rows: &[Row<'_>], axis: &Axis) -> Markup {
    let below_steps = TOP + rows.len() as f64 * ROW;
    let bottom = below_steps + load::height(&report.loads);
    let height = bottom + 28.0;
    let label = format!("Timeline of {} steps; API downtime {}", rows.len(), report.api.sentence());
    html! {
        figure.scroll {
            svg.timeline role="img" aria-label=(label) viewBox=(format!("0 0 {WIDTH} {height}")) {
                (grid(axis, bottom))
                (outages(report, axis, bottom))
                @for (index, row) in rows.iter().enumerate() {
                    @let y = TOP + index as f64 * ROW;
                    text.name x=(LEFT - 10.0) y=(y + 16.0) { @if row.step.back { "↩ " } (row.step.title()) }
                    (bars(row, axis, y))
                    text.took x=(WIDTH - 4.0) y=(y + 16.0) { (row.step.took.map_or_else(|| "–".to_owned(), duration)) }
                }
                (load::curves(&report.loads, axis, below_steps))
                @if let Some(turn) = &report.turn {
                    @let x = px(axis.x(turn.at));
                    line.turn x1=(x) x2=(x) y1=(TOP) y2=(bottom) { title { "the rollback started here" } }
                }
            }
            (legend())
        }
    }
}

fn grid(axis: &Axis, bottom: f64) -> Markup {
    html! {
        @for tick in axis.ticks() {
            @let x = px(axis.x(tick));
            line.grid x1=(x) x2=(x) y1=(TOP) y2=(bottom) {}
            text.tick x=(x) y=(bottom + 17.0) { (clock(tick)) }
        }
        @for pause in axis.pauses() {
            rect.pause x=(px(pause.x)) y=(TOP) width=(px(pause.width)) height=(px(bottom - TOP)) {
                title { "nothing ran for " (duration(pause.length)) }
            }
            text.tick x=(px(pause.x + pause.width / 2.0)) y=(TOP - 6.0) { "⋯ " (duration(pause.length)) }
        }
    }
}

fn legend() -> Markup {
    html! {
        figcaption {
            @for (class, what) in [("good", "step"), ("wait", "health checks and soak"), ("back", "rollback"), ("bad", "failed"), ("gap", "the API was down")] {
                span.entry { span.key.(class) {} " " (what) }
            }
        }
    }
}

fn outages(report: &NodeReport, axis: &Axis, bottom: f64) -> Markup {
    html! {
        @for outage in &report.api.outages {
            @let from = axis.x(outage.from);
            @let to = outage.to.or(report.journal.last).map_or(from, |to| axis.x(to)).max(from + MIN_BAR);
            rect.gap x=(px(from)) y=(TOP) width=(px(to - from)) height=(px(bottom - TOP)) {
                title { "the API was down for " (duration(outage.gap)) }
            }
            text.gap x=(px(f64::midpoint(from, to).clamp(LEFT + 30.0, WIDTH - RIGHT - 30.0))) y=(TOP - 9.0) { (duration(outage.gap)) }
        }
    }
}

fn bars(row: &Row<'_>, axis: &Axis, y: f64) -> Markup {
    let step = row.step;
    let waits = matches!(step.kind, Some(StepKind::Baseline | StepKind::Gate | StepKind::Soak));
    let class = |state| match state {
        StepOutcome::Failed => "bar bad",
        StepOutcome::Done if waits => "bar wait",
        StepOutcome::Done if step.back => "bar back",
        StepOutcome::Done => "bar good",
        _ => "bar open",
    };
    html! {
        @for (from, to, state) in &row.attempts {
            @let x = axis.x(*from);
            rect class=(class(*state)) x=(px(x)) y=(y + 5.0) width=(px((axis.x(*to) - x).max(MIN_BAR))) height=(ROW - 10.0) rx="2.5" {
                title { (step.id) ": " (state.name()) ", " (clock(*from)) " to " (clock(*to)) }
            }
        }
    }
}

fn px(x: f64) -> String {
    format!("{x:.1}")
}
