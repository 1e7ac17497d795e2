//! Taking the lock.

use std::time::Duration;

use bellwether_election::{Participation, RecordCall, RecordSpec, Settings};

use super::api_server::ApiServerModel;
use super::stage::{CLAIM_DELAY_MAX, LeaseCandidateTest, M, MILLI, RIVAL, T, settings};

#[test]
fn a_free_object_is_taken() {
    let mut api = ApiServerModel::new();
    let free = api.create(RecordSpec::default());
    let mut stage = LeaseCandidateTest::new(api);
    stage.live(CLAIM_DELAY_MAX);
    assert!(stage.leads() && stage.holds());
    let term = stage.view().lead.expect("it leads").term;
    assert_eq!(term.token, free.version, "the term is the version that it replaced");
    assert_eq!(stage.api.object().term().expect("the holder has recorded its term").token, free.version);
}

#[test]
fn a_missing_object_is_created_without_a_holder_and_then_taken() {
    let mut stage = LeaseCandidateTest::new(ApiServerModel::new());
    stage.answer();
    stage.pass(CLAIM_DELAY_MAX);
    assert!(matches!(stage.requests()[0].call, RecordCall::Create(_)));
    stage.answer();
    assert_eq!(stage.api.holder(), None);
    stage.live(CLAIM_DELAY_MAX);
    assert!(stage.leads());
}

#[test]
fn a_holder_is_waited_for_from_first_sight_whatever_the_time_it_wrote() {
    let mut stage = LeaseCandidateTest::standby();
    stage.live(T - MILLI);
    assert!(!stage.holds(), "its renewTime is in 1970, but its lease has not expired yet");
    stage.live(CLAIM_DELAY_MAX + MILLI);
    assert!(stage.leads());
}

#[test]
fn a_renewal_starts_the_time_anew_and_a_note_does_not() {
    let mut stage = LeaseCandidateTest::standby();
    stage.live(T / 2);
    stage.api.rival_writes(RIVAL, T, 9);
    stage.live(T / 2);
    stage.api.edit(|object| object.note.standbys.clear());
    stage.live(T / 2 - MILLI);
    assert!(!stage.holds());
    stage.live(CLAIM_DELAY_MAX + MILLI);
    assert!(stage.leads());
}

#[test]
fn the_slower_candidate_reads_and_stands_by() {
    let mut api = ApiServerModel::new();
    api.create(RecordSpec::default());
    let mut stage = LeaseCandidateTest::new(api);
    stage.answer();
    stage.pass(CLAIM_DELAY_MAX);
    stage.api.rival_writes(RIVAL, T, 1);
    stage.answer();
    // The watch does not report the change in time.
    stage.pass(Duration::from_millis(100));
    assert_eq!(stage.requests()[0].call, RecordCall::Read);
    stage.answer();
    assert_eq!(stage.view().leader.as_ref().map(|leader| leader.identity.as_str()), Some("web-0"));
}

#[test]
fn a_claim_whose_answer_is_lost_counts_when_the_object_shows_it() {
    let mut api = ApiServerModel::new();
    let free = api.create(RecordSpec::default());
    let mut stage = LeaseCandidateTest::new(api);
    stage.answer();
    stage.pass(CLAIM_DELAY_MAX);
    stage.lose_answer();
    assert!(stage.holds() && !stage.leads(), "it has not received the answer");
    let latest = stage.now().after(T - M);
    stage.pass(Duration::from_secs(1));
    stage.deliver_changes();
    assert_eq!(stage.view().lead.expect("it leads").term.token, free.version);
    assert!(stage.until() <= latest);
}

#[test]
fn the_right_to_lead_counts_from_the_sending_of_the_claim() {
    let mut api = ApiServerModel::new();
    api.create(RecordSpec::default());
    let mut stage = LeaseCandidateTest::new(api);
    stage.answer();
    stage.pass(CLAIM_DELAY_MAX);
    let request = stage.take();
    let latest = stage.now().after(T - M);
    stage.pass(Duration::from_secs(2));
    let answer = stage.carry_out(&request);
    stage.event(answer);
    assert!(stage.leads() && stage.until() <= latest);
}

#[test]
fn an_observer_writes_nothing() {
    let mut stage =
        LeaseCandidateTest::of(ApiServerModel::new(), Settings { part: Participation::Observer, ..settings() });
    stage.live(T * 3);
    assert!(!stage.api.exists());
    stage.api.rival_writes(RIVAL, T, 1);
    let version = stage.api.object().version;
    stage.live(T * 3);
    assert_eq!(stage.api.object().version, version);
}

#[test]
fn a_standby_that_waits_does_not_poll() {
    let mut stage = LeaseCandidateTest::standby();
    stage.live(T / 2);
    for stamp in 2..20 {
        stage.api.rival_writes(RIVAL, T, stamp);
        stage.deliver_changes();
        stage.pass(T / 3);
        assert_eq!(stage.requests(), []);
    }
}

#[test]
fn a_silent_watch_does_not_hide_the_next_term_from_an_observer_of_a_free_or_missing_object() {
    for exists in [true, false] {
        let mut api = ApiServerModel::new();
        if exists {
            api.rival_writes(RIVAL, T, 1);
            api.edit(|object| object.spec.holder = None);
        }
        let mut stage = LeaseCandidateTest::of(api, Settings { part: Participation::Observer, ..settings() });
        stage.answer();
        stage.silence_watch();
        stage.api.rival_writes(RIVAL, T, 2);
        stage.live(T);
        assert!(stage.view().leader.is_some(), "exists: {exists}");
    }
}
