//! What explains a time that has missed its bound.

use std::fmt::Write as _;

use anyhow::Result;
use support::Moment;
use support::group::{LeadingAnswer, SidecarGroup};

/// How many log lines of a candidate describe one change of leader.
const LAST_LINES: usize = 8;

/// Explains a missed bound. It gives the longest time since then in which each poller received no answer. If that
/// is about as long as the missed bound, the machine stood still. It also gives the last log lines of these
/// sidecars.
pub fn circumstances(group: &mut SidecarGroup, since: Moment, actors: &[&LeadingAnswer]) -> Result<String> {
    let mut text = "longest time between two answers of each:".to_owned();
    for name in group.names() {
        let samples = group.poller(&name)?.samples_since(since);
        let apart = samples.windows(2).map(|pair| pair[1].received.since(pair[0].received)).max();
        write!(text, " {name} {:.1?}", apart.unwrap_or_default())?;
    }
    for actor in actors {
        let log = group.sidecar(&actor.name)?.log();
        let last = &log[log.len().saturating_sub(LAST_LINES)..];
        write!(text, "\n{}:\n{}", actor.name, last.join("\n"))?;
    }
    Ok(text)
}
