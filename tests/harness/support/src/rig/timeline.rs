//! A picture of a run, as an SVG file. Time runs downwards. Each sidecar has a column, coloured by its state, and each
//! trial is a band across all columns, with its summary to the right. The bar of a leader is wider than all others, so
//! it can be seen without colour.

use std::collections::BTreeSet;

use super::Results;
use super::lane::ObservedState;
use super::results::summary;
use crate::Moment;

/// The height of one second, in the units of the picture. The shortest trial then has room for a line of text.
const SECOND: f64 = 10.0;
/// The space above the first second, for the legend and the names of the sidecars.
const TOP: f64 = 50.0;
/// The width of a sidecar's column.
const COLUMN: u32 = 30;
/// Where the summaries begin: to the right of five columns.
const SUMMARIES: u32 = 6 * COLUMN;
/// Enough for the summary of three faults.
const WIDTH: u32 = 1400;

/// The classes of the states have the names of [`ObservedState`].
const STYLE: &str = "text { font: 11px sans-serif } .trial { fill: #fbf1d0 } .violation { fill: #ffc1c0 }
.Leading { fill: #0969da } .Standby { fill: #b6c8da } .Jeopardy { fill: #e16f24 } .StandingDown { fill: #a475f9 }
.Starting { fill: #b09a30 } .Silent { fill: #24292f } .Down { fill: none; stroke: #57606a; stroke-dasharray: 2 2 }";

pub fn svg(results: &Results) -> String {
    let y = |moment: Moment| TOP + moment.since(results.begin).as_secs_f64() * SECOND;
    let height = y(Moment::now());
    let mut shapes = vec![r#"<rect fill="white" width="100%" height="100%"/>"#.to_owned()];
    for (state, x) in ObservedState::ALL.into_iter().zip((0..).step_by(120)) {
        shapes.push(bar(&format!("{state:?}"), x + 10, 10, (10.0, 20.0), ""));
        shapes.push(text(x + 25, 19.0, &format!("{state:?}")));
    }
    for trial in &results.trials {
        let violations = &trial.seen.violations;
        let class = if violations.is_empty() { "trial" } else { "violation" };
        shapes.push(bar(class, 0, WIDTH, (y(trial.begin), y(trial.healed)), &violations.join("\n")));
        let at = trial.begin.since(results.begin);
        shapes.push(text(SUMMARIES, y(trial.begin) + 10.0, &format!("{at:.0?}: {}", summary(trial))));
    }
    let names: BTreeSet<_> = results.lanes.iter().map(|lane| &lane.name).collect();
    for (name, x) in names.into_iter().zip((0..).map(|column| 10 + column * COLUMN)) {
        shapes.push(text(x, TOP - 8.0, name));
        // A sidecar has one lane for each act.
        for span in results.lanes.iter().filter(|lane| lane.name == *name).flat_map(|lane| &lane.spans) {
            let (state, begin, end) = (format!("{:?}", span.state), span.first.sent, span.last.received);
            let (width, note) = span.last.leading().map_or((8, state.clone()), |it| (20, format!("term {}", it.term)));
            let title = format!("{note}: {:.2?} to {:.2?}", begin.since(results.begin), end.since(results.begin));
            shapes.push(bar(&state, x, width, (y(begin), y(end)), &title));
        }
    }
    let head = format!(r#"<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height:.0}">"#);
    format!("{head}\n<style>{STYLE}</style>\n{}\n</svg>\n", shapes.join("\n"))
}

/// A rectangle that is always high enough to be seen. Its title appears under the mouse pointer.
fn bar(class: &str, x: u32, width: u32, (top, bottom): (f64, f64), title: &str) -> String {
    let place = format!(r#"x="{x}" y="{top:.1}" width="{width}" height="{:.1}""#, (bottom - top).max(0.6));
    format!(r#"<rect class="{class}" {place}><title>{}</title></rect>"#, escaped(title))
}

fn text(x: u32, y: f64, text: &str) -> String {
    format!(r#"<text x="{x}" y="{y:.1}">{}</text>"#, escaped(text))
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}
