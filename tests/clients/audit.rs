//! What must be true in every scenario, judged from the events of all workers.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

use crate::actor::Event;
use crate::step::Worker;

/// Node.js reads the clock in whole milliseconds.
const RESOLUTION: Duration = Duration::from_millis(1);

/// A hold, from the first to the last time at which it was valid.
struct Span {
    worker: Worker,
    term: u64,
    first: Duration,
    last: Duration,
}

/// No two holds with one index are valid at once, no hold is valid after its loss was signalled, and the terms of an
/// index never fall.
pub fn audit(workers: &[(Worker, &[Event])]) -> Result<()> {
    let indexes: BTreeSet<_> = workers.iter().flat_map(|(_, events)| *events).filter_map(Event::index).collect();
    indexes.into_iter().try_for_each(|index| audit_index(workers, index).with_context(|| format!("index {index}")))
}

fn audit_index(workers: &[(Worker, &[Event])], index: &str) -> Result<()> {
    let mut spans = Vec::new();
    for &(worker, events) in workers {
        let events: Vec<_> = events.iter().filter(|event| event.index() == Some(index)).collect();
        for hold in events.chunk_by(|_, next| !next.is("start")) {
            spans.extend(span_of(worker, hold)?);
        }
    }
    spans.sort_by_key(|span| span.first);
    for [earlier, later] in spans.array_windows() {
        let (one, next) = (earlier.worker, later.worker);
        let overlap = earlier.last.saturating_sub(later.first);
        ensure!(overlap < RESOLUTION, "holds of {one:?} and {next:?} overlap by {overlap:?}");
        ensure!(
            earlier.term <= later.term,
            "the term falls from {one:?}'s {} to {next:?}'s {}",
            earlier.term,
            later.term
        );
    }
    Ok(())
}

/// `None` if the hold was never seen to be valid.
fn span_of(worker: Worker, hold: &[&Event]) -> Result<Option<Span>> {
    let mut valid = hold.iter().filter(|event| event.is("valid")).map(|event| event.at);
    let Some(first) = valid.next() else { return Ok(None) };
    let last = valid.next_back().unwrap_or(first);
    let term = hold[0].text.split(' ').nth(1).and_then(|term| term.parse().ok()).filter(|&term| term > 0);
    let term = term.with_context(|| format!("{worker:?} has a hold without a term: {:?}", hold[0]))?;
    let told = hold.iter().find(|event| event.is("told"));
    ensure!(told.is_none_or(|told| last <= told.at), "{worker:?} has a valid hold at {last:?}, after {told:?}");
    Ok(Some(Span { worker, term, first, last }))
}

#[test]
fn control_the_audit_finds_each_fault_in_given_events() -> Result<()> {
    // The times are in milliseconds.
    let finding = |of_b: &str| -> Result<String> {
        let parse = |lines: &str| {
            lines.split(", ").map(|it| Event::parse(&it.replacen(' ', "000 ", 1))).collect::<Result<Vec<_>>>()
        };
        let (a, b) = (parse("10 asking, 20 start 5 0, 30 valid 0, 40 valid 0, 50 told 0")?, parse(of_b)?);
        Ok(audit(&[(Worker::A, &a), (Worker::B, &b)]).err().map_or_default(|error| format!("{error:#}")))
    };
    ensure!(finding("41 start 5 0, 42 valid 0, 43 told 0, 44 start 6 0, 45 valid 0")?.is_empty());
    ensure!(finding("34 start 4 1, 35 valid 1")?.is_empty());
    ensure!(finding("33 start 4 1, 34 start 6 0, 35 valid 1, 36 valid 0")?.contains("overlap"));
    ensure!(finding("34 start 6 0, 35 valid 0")?.contains("overlap"));
    ensure!(finding("1 start 4 0, 2 valid 0, 60 valid 0")?.contains("overlap"));
    ensure!(finding("60 start 4 0, 70 valid 0")?.contains("the term falls"));
    ensure!(finding("60 start 6 0, 70 told 0, 80 valid 0")?.contains("after"));
    ensure!(finding("60 start 0 0, 70 valid 0")?.contains("without a term"));
    Ok(())
}
