//! An API server that is slow, throttles, or serves watches badly.

use std::time::Duration;

use bellwether_election::{
    Event, NotLeading, Notice, Participation, RecordCall, RecordError, RecordErrorKind, RecordEvent, RecordSpec,
    Settings, SharedRecord,
};
use bellwether_types::ids::{Revision, WatchId};

use super::api_server::{ApiServerModel, error};
use super::stage::{LeaseCandidateTest, M, MILLI, RIVAL, T, releases, settings};

const SECOND: Duration = Duration::from_secs(1);

fn throttled() -> RecordError {
    RecordError { retry_after: Some(SECOND * 30), ..error(RecordErrorKind::Throttled) }
}

#[test]
fn a_renewal_that_only_the_watch_shows_counts_from_when_it_was_sent() {
    let mut stage = LeaseCandidateTest::leader();
    let before = stage.until();
    // The renewal is given up and repeated. Then the first of the two is carried out.
    stage.pass(T / 3 + SECOND * 3);
    let first = stage.take();
    assert_eq!(stage.requests().len(), 0, "an overdue renewal is not repeated");
    stage.give_up(&first);
    stage.pass(SECOND);
    assert_eq!(stage.requests().len(), 1);
    stage.carry_out(&first);
    stage.deliver_changes();
    assert_eq!(stage.until(), before.after(T / 3));
}

#[test]
fn one_renewal_that_an_outage_has_delayed_does_not_end_the_term() {
    let mut stage = LeaseCandidateTest::leader();
    let term = stage.view().lead.expect("it leads").term;
    stage.pass(T * 3);
    stage.live(SECOND);
    assert_eq!(stage.view().lead.expect("it leads").term, term);
}

#[test]
fn a_throttled_renewal_waits_but_is_repeated_in_time() {
    let mut stage = LeaseCandidateTest::leader();
    stage.pass(T / 3);
    stage.fail(throttled());
    stage.pass(SECOND);
    assert_eq!(stage.requests(), []);
    stage.live(T - M);
    assert!(stage.leads() && stage.view().jeopardy_episodes == 0);
}

#[test]
fn throttling_does_not_prevent_a_release() {
    let mut stage = LeaseCandidateTest::leader();
    stage.pass(T / 3);
    stage.fail(throttled());
    stage.event(Event::Stop);
    stage.settle_answers();
    stage.fail(throttled());
    stage.live(T);
    assert!(stage.exited && !stage.holds());
}

#[test]
fn a_throttled_watch_delays_only_the_watch() {
    let mut stage = LeaseCandidateTest::leader();
    let (sent, until) = (stage.sent, stage.until());
    stage.end_watch(Some(throttled()));
    stage.live(T);
    assert_eq!((stage.sent - sent, stage.until()), (3, until.after(T)), "three renewals, and no watch");
}

#[test]
fn a_standby_without_a_watch_reads_once_a_second() {
    for end in [None, Some(error(RecordErrorKind::Refused))] {
        let mut stage = LeaseCandidateTest::standby();
        let live = |stage: &mut LeaseCandidateTest, seconds| {
            for _ in 0..seconds * 100 {
                stage.end_watch(end.clone());
                stage.live(MILLI * 10);
            }
        };
        for stamp in 2..14 {
            stage.api.rival_writes(RIVAL, T, stamp);
            live(&mut stage, 5);
        }
        assert!(stage.sent < 90, "{} requests in a minute", stage.sent);
        stage.api.edit(|object| object.spec.holder = None);
        live(&mut stage, 1);
        assert!(stage.leads());
    }
}

#[test]
fn a_watch_that_misses_a_renewal_is_replaced() {
    let mut stage = LeaseCandidateTest::standby();
    stage.live(SECOND);
    stage.silence_watch();
    for stamp in 2..4 {
        stage.api.rival_writes(RIVAL, T, stamp);
        stage.live(T / 3);
    }
    stage.api.edit(|object| object.spec.holder = None);
    stage.catch_up();
    assert!(stage.leads());
}

#[test]
fn a_watch_that_reports_nothing_for_a_minute_is_replaced() {
    let mut stage =
        LeaseCandidateTest::of(ApiServerModel::new(), Settings { part: Participation::Observer, ..settings() });
    stage.answer();
    stage.silence_watch();
    stage.live(SECOND * 60);
    stage.api.rival_writes(RIVAL, T, 1);
    stage.deliver_changes();
    assert!(stage.view().leader.is_some());
}

#[test]
fn conflicts_that_no_read_explains_are_not_repeated_at_once() {
    let mut stage = LeaseCandidateTest::leader();
    stage.pass(T / 3);
    for _ in 0..5000 {
        match stage.requests().first().map(|request| &request.call) {
            Some(RecordCall::Read) => stage.answer(),
            Some(_) => stage.fail(error(RecordErrorKind::Conflict)),
            None => {}
        }
        stage.pass(MILLI);
    }
    assert!(stage.sent < 30, "{} requests in 5 s", stage.sent);
}

#[test]
fn a_release_does_not_wait_for_the_answer_to_a_renewal_that_the_watch_has_shown() {
    let mut stage = LeaseCandidateTest::leader();
    stage.pass(T / 3);
    let renewal = stage.take();
    stage.carry_out(&renewal);
    stage.deliver_changes();
    stage.event(Event::Stop);
    stage.settle_answers();
    stage.catch_up();
    assert!(stage.exited && !stage.holds());
}

#[test]
fn a_holder_that_learns_of_each_renewal_too_late_releases_the_lock_after_one_ttl() {
    let mut stage = LeaseCandidateTest::leader();
    stage.pass(T / 3);
    // The right to lead lasts for 7 s of the first wait. So 5 and then 17 s have passed without a leader.
    for gives_up in [false, true] {
        let renewal = stage.take();
        stage.carry_out(&renewal);
        stage.pass(T - M);
        stage.lose_all();
        stage.deliver_changes();
        assert!(!stage.leads());
        assert_eq!(stage.notices.contains(&Notice::RenewalsTooLate), gives_up);
    }
    assert_eq!(stage.view().not_leading, Some(NotLeading::Unconfirmed));
    stage.pass(SECOND);
    assert!(stage.requests().iter().any(releases), "{:?}", stage.requests());
}

#[test]
fn a_holder_that_gets_no_answers_stops_renewing_after_one_ttl() {
    let mut stage = LeaseCandidateTest::leader();
    stage.pass(T);
    stage.lose_all();
    stage.pass(T);
    assert!(stage.requests().iter().all(|request| request.call == RecordCall::Read), "{:?}", stage.requests());
}

#[test]
fn a_watch_that_was_replaced_reports_nothing() {
    let mut stage = LeaseCandidateTest::leader();
    let (watch, at) = (WatchId(u64::MAX), Revision(stage.api.version().0 + 1));
    let object = SharedRecord { version: at, spec: RecordSpec::default(), ..stage.api.object().clone() };
    let sent = stage.sent;
    stage.event(Event::Record(RecordEvent::Changed { watch, record: object }));
    stage.event(Event::Record(RecordEvent::Deleted { watch, at }));
    stage.event(Event::Record(RecordEvent::WatchEnded { watch, error: None }));
    stage.pass(SECOND);
    assert!(stage.leads() && stage.sent == sent);
}
