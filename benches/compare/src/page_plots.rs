//! The plots of docs/benchmarks.md.

use std::time::Duration;

use anyhow::Result;
use plotters::prelude::*;
use plotters::style::text_anchor::{HPos, Pos, VPos};

use crate::deputy::Deputies;
use crate::page_tables::{self, Gaps};
use crate::plot::{Area, COLOURS, FONT, picture};
use crate::results::Results;
use crate::stats::{Times, written};

/// Leaves room for the longest name of an elector.
const NAMES_WIDTH: u32 = 290;

struct Bar {
    name: String,
    is_bellwether: bool,
    time: Duration,
}

/// The plots of what was measured, with their file names.
///
/// # Errors
/// When a plot cannot be drawn.
pub fn all(results: &Results) -> Result<Vec<(&'static str, String)>> {
    let mut all = Vec::new();
    if let Some(gaps) = page_tables::gaps(results) {
        let svg = picture(2, |panels| {
            draw(&panels[0], "No leader after a crash, median", &medians(&gaps, |it| &it.crashes))?;
            draw(&panels[1], "No leader after SIGTERM, median", &medians(&gaps, |it| &it.stops))
        })?;
        all.push(("no-leader.svg", svg));
    }
    let [failovers, outages, total_losses] = deputy_bars(&results.deputies);
    if !failovers.is_empty() {
        let svg = picture(3, |panels| {
            draw(&panels[0], "Failover time after the leader is lost (less is better)", &failovers)?;
            draw(&panels[1], "Store outage survived (more is better)", &outages)?;
            draw(&panels[2], "No leader after all replicas are killed (less is better)", &total_losses)
        })?;
        all.push(("failover-and-outage.svg", svg));
    }
    Ok(all)
}

fn medians(gaps: &[Gaps], of: fn(&Gaps) -> &Times) -> Vec<Bar> {
    let bar = |it: &Gaps| Some(Bar { name: it.name.clone(), is_bellwether: it.is_bellwether, time: of(it).median()? });
    gaps.iter().filter_map(bar).collect()
}

/// The failover times, the outages that were survived, and the times after the loss of all replicas.
fn deputy_bars(deputies: &Deputies) -> [Vec<Bar>; 3] {
    let mut panels = [const { Vec::new() }; 3];
    for (who, losses) in &deputies.failovers {
        let failover = losses.iter().filter_map(|(_, times)| times.median()).max();
        for (panel, time) in panels.iter_mut().zip([failover, deputies.outlasted(*who), deputies.total_loss(*who)]) {
            panel.extend(time.map(|time| Bar { name: who.to_string(), is_bellwether: who.is_bellwether(), time }));
        }
    }
    panels
}

fn draw(area: &Area<'_>, title: &str, bars: &[Bar]) -> Result<()> {
    let longest = bars.iter().map(|bar| bar.time.as_secs_f64()).fold(0.0, f64::max);
    let mut chart = ChartBuilder::on(area)
        .caption(title, (FONT.0, 19))
        .margin(14)
        .margin_left(NAMES_WIDTH)
        .build_cartesian_2d(0.0..longest * 1.15, 0.0..f64::from(u32::try_from(bars.len())?))?;
    for (row, bar) in (0..).map(f64::from).zip(bars.iter().rev()) {
        let (end, middle) = (bar.time.as_secs_f64(), row + 0.5);
        let colour = if bar.is_bellwether { COLOURS[0] } else { COLOURS[3] };
        chart.draw_series([Rectangle::new([(0.0, row + 0.15), (end, row + 0.85)], colour.filled())])?;
        let labels = [(0.0, bar.name.clone(), -8, HPos::Right), (end, written(bar.time), 8, HPos::Left)];
        chart.draw_series(labels.map(|(x, label, offset, side)| {
            let style = TextStyle::from(FONT).pos(Pos::new(side, VPos::Center));
            EmptyElement::at((x, middle)) + Text::new(label, (offset, 0), style)
        }))?;
    }
    Ok(())
}

#[test]
fn the_plots_name_each_elector_with_its_figure() {
    let plots = all(&crate::fake::results()).unwrap();
    for (plot, label) in [(0, "Bellwether on PostgreSQL"), (0, "12.0 s"), (0, "1.01 s"), (1, "client-go 15/10/2 s")] {
        assert!(plots[plot].1.contains(label), "{} lacks {label}", plots[plot].0);
    }
    let seconds = |bars: Vec<Bar>| bars.iter().map(|bar| bar.time.as_secs_f64()).collect::<Vec<_>>();
    let bars = deputy_bars(&crate::fake::results().deputies).map(seconds);
    assert_eq!(bars, [vec![1.5, 16.0, 3.0], vec![180.0, 9.0, 2.0], vec![16.0, 17.0]]);
}
