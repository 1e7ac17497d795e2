//! Releasing the lock.

use std::time::Duration;

use bellwether_election::{
    AppHealth, AppHealthCheck, Event, PublicState, RecordErrorKind, RecordEvent, RecordSpec, Settings,
};

use super::api_server::{ApiServerModel, error};
use super::stage::{CLAIM_DELAY_MAX, LeaseCandidateTest, MILLI, RIVAL, T, releases, settings};

#[test]
fn a_leader_releases_with_an_empty_holder_when_its_answers_have_expired() {
    let mut stage = LeaseCandidateTest::leader();
    stage.event(Event::Stop);
    assert!(!stage.leads());
    stage.catch_up();
    assert!(stage.holds(), "a client may still rely on an answer");
    stage.settle_answers();
    assert!(releases(&stage.requests()[0]));
    stage.answer();
    assert!(!stage.holds() && stage.exited);
    assert_eq!(stage.api.object().spec.duration, Some(Duration::from_secs(1)));
}

#[test]
fn a_renewal_that_is_answered_after_the_release_makes_no_leader() {
    let mut stage = LeaseCandidateTest::leader();
    stage.pass(T / 3);
    let renewal = stage.take();
    let late = stage.carry_out(&renewal);
    stage.event(Event::Resign { cooldown: T });
    stage.settle_answers();
    // The watch shows the renewal, and then the candidate sends the release.
    stage.catch_up();
    assert!(!stage.holds());
    stage.api.rival_writes(RIVAL, T, 1);
    stage.event(late);
    assert!(!stage.leads());
}

#[test]
fn another_holder_is_never_released() {
    let mut stage = LeaseCandidateTest::leader();
    stage.event(Event::Stop);
    stage.api.rival_writes(RIVAL, T, 1);
    stage.settle_answers();
    stage.catch_up();
    stage.live(T);
    assert_eq!(stage.api.holder().as_deref(), Some(RIVAL));
    assert!(stage.exited);
}

#[test]
fn a_claim_that_fails_while_the_process_ends_ends_the_wait_for_it() {
    for is_deleted in [true, false] {
        for kind in [RecordErrorKind::Conflict, RecordErrorKind::Unknown] {
            let mut api = ApiServerModel::new();
            api.create(RecordSpec::default());
            let mut stage = LeaseCandidateTest::new(api);
            stage.answer();
            stage.pass(CLAIM_DELAY_MAX);
            let claim = stage.take();
            stage.event(Event::Stop);
            if is_deleted {
                stage.api.delete();
            } else {
                stage.api.rival_writes(RIVAL, T, 1);
            }
            stage.deliver_changes();
            stage.event(Event::Record(RecordEvent::Answered { id: claim.id, result: Err(error(kind)) }));
            stage.live(Duration::from_secs(3));
            assert!(stage.exited, "{kind:?}: {:?}", stage.view().state);
        }
    }
}

#[test]
fn a_resignation_that_is_heard_in_jeopardy_ends_the_term() {
    let mut stage = LeaseCandidateTest::leader();
    stage.pass(T - MILLI);
    assert_eq!(stage.view().state, PublicState::Jeopardy);
    stage.event(Event::Resign { cooldown: T });
    stage.settle_answers();
    stage.live(MILLI * 900);
    assert!(!stage.leads() && !stage.holds(), "{:?}", stage.view());
}

#[test]
fn a_candidate_that_resigned_lets_others_go_first() {
    let mut stage = LeaseCandidateTest::leader();
    stage.event(Event::Resign { cooldown: T });
    stage.settle_answers();
    stage.answer();
    assert_eq!(stage.view().state, PublicState::Standby);
    stage.live(Duration::from_millis(900));
    assert!(!stage.leads());
    stage.live(Duration::from_millis(500));
    assert!(stage.leads(), "no other candidate claims the lock");
}

#[test]
fn without_answers_a_process_ends_after_one_attempt_and_a_standby_sooner() {
    let mut listed = LeaseCandidateTest::standby();
    listed.live(Duration::from_secs(1));
    let mut claiming = LeaseCandidateTest::standby();
    claiming.api.edit(|object| object.spec.holder = None);
    claiming.deliver_changes();
    claiming.pass(CLAIM_DELAY_MAX);
    for (stage, millis) in [(&mut LeaseCandidateTest::leader(), 2500), (&mut claiming, 2500), (&mut listed, 500)] {
        stage.event(Event::Stop);
        stage.settle_answers();
        stage.pass(MILLI * (millis - 1));
        assert!(!stage.exited, "{millis}");
        stage.pass(MILLI);
        assert!(stage.exited, "{millis}");
    }
}

#[test]
fn a_claim_that_wins_after_the_application_has_failed_is_released() {
    let mut stage =
        LeaseCandidateTest::of(ApiServerModel::new(), Settings { application: AppHealthCheck::Checked, ..settings() });
    stage.api.create(RecordSpec::default());
    stage.event(Event::AppHealth(AppHealth::Healthy));
    stage.answer();
    stage.pass(CLAIM_DELAY_MAX);
    stage.event(Event::AppHealth(AppHealth::Unhealthy));
    stage.answer();
    assert!(stage.holds() && !stage.leads());
    stage.live(MILLI);
    assert!(!stage.holds());
}
