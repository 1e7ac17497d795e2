//! A store that reports only that something has changed, and that knows when a process has ended.

use std::time::Duration;

use bellwether_election::{
    Event, Holder, NotLeading, RecordCall, RecordError, RecordErrorKind, RecordEvent, RecordKind, Recovery, Settings,
};

use super::{MOMENT, RowTest};
use crate::lease::stage::{MILLI, T};

const SECOND: Duration = Duration::from_secs(1);

fn settings(seed: u64) -> Settings {
    super::settings(RecordKind::Plain, seed)
}

fn assert_leads_after(stage: &mut RowTest, wait: Duration) {
    stage.live(wait - MILLI);
    assert!(!stage.leads());
    stage.live(MOMENT);
    assert!(stage.leads(), "{:?}", stage.view());
}

#[test]
fn the_lock_of_a_dead_holder_is_free_when_its_answers_have_expired() {
    let dead = RowTest::alone(settings(1));
    for (gone, wait) in [(dead.holder(), SECOND), (Holder::new("an earlier holder"), T)] {
        let mut next = dead.next(settings(2));
        next.event(Event::Record(RecordEvent::HolderGone(gone)));
        assert_leads_after(&mut next, wait);
    }
}

#[test]
fn the_answers_of_an_earlier_process_count_after_its_term_was_resumed() {
    let first = RowTest::alone(settings(1));
    let mut saved = first.saved.clone().expect("a leader saves its state");
    (saved.validity, saved.sent) = (SECOND * 5, saved.sent.before(MOMENT));
    let mut second = first.next(Settings { recovery: Recovery::Resume(saved), ..settings(2) });
    second.catch_up();
    let mut third = second.next(settings(3));
    third.event(Event::Record(RecordEvent::HolderGone(second.holder())));
    assert_leads_after(&mut third, SECOND * 5);
}

#[test]
fn a_change_that_is_reported_during_a_read_is_read_too() {
    let mut stage = RowTest::alone(settings(1)).next(settings(2));
    stage.live(SECOND);
    let mut record = stage.record().clone();
    record.version.0 += 1;
    stage.api.put(Some(record.clone()));
    stage.deliver_changes();
    let read = stage.take();
    let outdated = stage.carry_out(&read);
    (record.version.0, record.spec.holder, record.spec.acquired) = (record.version.0 + 1, None, None);
    stage.api.put(Some(record));
    stage.deliver_changes();
    stage.event(outdated);
    stage.live(MOMENT);
    assert!(stage.leads());
}

#[test]
fn a_watch_that_works_is_kept_and_a_standby_without_one_reads_every_second() {
    let mut leader = RowTest::alone(settings(1));
    let before = leader.sent;
    leader.live(T * 20);
    assert_eq!(leader.sent - before, 2 * 60, "one write and one read for each renewal");

    let mut standby = leader.next(settings(2));
    standby.live(SECOND);
    let pooler = RecordError { retry_after: Some(T), ..RecordError::new(RecordErrorKind::Refused, "a pooler") };
    standby.end_watch(Some(pooler));
    for _ in 0..3 {
        standby.catch_up();
        standby.pass(SECOND);
        assert!(standby.requests().iter().map(|request| &request.call).eq([&RecordCall::Read]));
    }
}

#[test]
fn a_standby_reads_every_second_until_its_watch_has_begun_to_work() {
    let mut standby = RowTest::alone(settings(1)).next(settings(2));
    standby.silence_watch();
    standby.live(SECOND / 2);
    let before = standby.sent;
    standby.live(SECOND * 2);
    assert_eq!(standby.sent - before, 2);
}

#[test]
fn a_leader_that_has_resigned_leaves_time_for_a_standby_without_a_watch() {
    let mut stage = RowTest::alone(settings(1));
    stage.event(Event::Resign { cooldown: T });
    stage.settle_answers();
    stage.catch_up();
    assert_eq!(stage.record().spec.holder, None);
    assert_leads_after(&mut stage, SECOND * 2);
}

#[test]
fn after_the_folder_was_emptied_a_candidate_waits_for_the_holder_and_leads_a_higher_term() {
    let first = RowTest::alone(settings(1));
    let mut second = first.next(settings(2));
    second.live(SECOND);
    second.api.put(None);
    second.catch_up();
    assert!(matches!(second.view().not_leading, Some(NotLeading::RecordDeleted { .. })));
    assert_leads_after(&mut second, T);
    assert!(second.term() > first.term());
}
