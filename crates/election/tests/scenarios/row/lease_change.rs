//! `--lease-ttl` changes in a store that can lose writes.

use std::time::Duration;

use bellwether_election::{Event, NotLeading, Notice, RecordKind, Settings};
use bellwether_types::timings::{StopTime, Timings, TimingsRequest};

use super::{MOMENT, RowTest, server};
use crate::lease::stage::{MILLI, T};

const HOUR: Duration = Duration::from_hours(1);

fn settings(lease: Duration, stop_time: StopTime, seed: u64) -> Settings {
    let request = TimingsRequest { lease_ttl: Some(lease), stop_time, ..TimingsRequest::default() };
    Settings { timings: Timings::new(request).expect("valid"), ..super::settings(RecordKind::Replicated, seed) }
}

/// A leader with the lease `to`, after one with the lease `from`.
fn changed(from: Duration, to: Duration) -> RowTest {
    let mut stage = RowTest::alone(settings(from, StopTime::NoWork, 1)).next(settings(to, StopTime::NoWork, 2));
    stage.live(from + MOMENT);
    stage
}

#[test]
fn a_longer_lease_applies_only_after_an_hour() {
    let mut stage = changed(T, T * 4);
    for _ in 0..59 {
        stage.live(HOUR / 60);
        assert!(stage.until().since(stage.now()) < T);
    }
    stage.live(HOUR / 30);
    assert!(stage.until().since(stage.now()) > T);
    assert_eq!((stage.record().note.lease_change, stage.view().jeopardy_episodes), (None, 0));
}

#[test]
fn after_a_shorter_lease_an_old_record_counts_as_held_for_the_longer_one() {
    let mut leader = changed(T * 4, T);
    leader.api.change_server(server(2, 2), 0);
    let mut next = leader.next(settings(T, StopTime::NoWork, 3));
    next.live(T * 4 - MILLI);
    assert!(!next.leads());
    next.live(MOMENT);
    assert!(next.leads());
}

#[test]
fn a_candidate_whose_work_cannot_stop_within_the_earlier_lease_says_so() {
    let short = T / 3;
    let first = RowTest::alone(settings(short, StopTime::NoWork, 1));
    let mut next = first.next(settings(T * 4, StopTime::Given(short), 2));
    next.live(T * 8);
    assert_eq!(next.holder(), first.holder());
    assert_eq!(next.view().not_leading, Some(NotLeading::LeaseRaised { from: short }));
    let warning = Notice::ClaimHindered(NotLeading::LeaseRaised { from: short });
    assert_eq!(next.notices.iter().filter(|notice| **notice == warning).count(), 1);
}

#[test]
fn a_holder_that_stands_down_does_not_renew_without_a_pause_if_a_failover_brings_back_a_short_lease() {
    let short = T / 3;
    let mut stage = RowTest::alone(settings(T * 4, StopTime::Given(short), 1));
    stage.event(Event::Resign { cooldown: Duration::ZERO });
    stage.api = RowTest::alone(settings(short, StopTime::NoWork, 2)).api;
    stage.fail_over(server(2, 2), 0);
    stage.pass(Duration::from_secs(1));
    // The read, and the write of its claim.
    stage.answer();
    stage.answer();
    assert!(stage.record().note.lease_change.is_some());
    assert_eq!(stage.requests(), []);
}

#[test]
fn a_duration_that_an_operator_has_shortened_is_no_change_of_the_lease() {
    for (seconds, is_noted) in [(1, true), (1, false), (2, true)] {
        let mut first = RowTest::alone(settings(T, StopTime::NoWork, 1));
        let mut row = first.record().clone();
        row.spec.duration = Some(Duration::from_secs(seconds));
        row.note.term.take_if(|_| !is_noted);
        first.api.put(Some(row));
        let mut next = first.next(settings(T, StopTime::Given(T / 15), 2));
        next.live(T + MOMENT);
        assert!(next.leads(), "{seconds}, {is_noted}");
    }
}
