//! Standing down on request: the leader first answers 503, then waits until its earlier answers have expired, and then
//! releases the lock.

use std::time::Duration;

use bellwether_election::etcd::{CallErrorKind, EtcdEvent, Operation};
use bellwether_election::{Event, NotLeading, Notice, PublicState, Reason};
use bellwether_types::ids::{EndpointId, Identity, LeaseId};
use bellwether_types::timings::TimingsRequest;

use crate::scene::{COOLDOWN, CandidateTest, DRAIN, K, ME, MILLI, NANO, R, REVOKE_DELAY, RIVAL, RIVAL_LEASE, T};

fn released(scene: &CandidateTest, confirmed: bool) -> usize {
    scene.told(|notice| *notice == Notice::Released { confirmed })
}

fn resigned() -> CandidateTest {
    let mut scene = CandidateTest::new().leader();
    scene.event(Event::Resign { cooldown: COOLDOWN });
    scene
}

fn cooling_down() -> CandidateTest {
    let mut scene = resigned();
    scene.settle_answers();
    scene.answer(Operation::DeleteLock);
    scene
}

/// The lock has been free for a second, so the candidate has sent a claim.
fn claiming_in_the_cool_down() -> CandidateTest {
    let mut scene = cooling_down();
    scene.live(Duration::from_secs(1) - MILLI);
    scene.pass(MILLI);
    scene
}

/// A leader that was told to stop, and whose answers have expired.
fn stopping() -> CandidateTest {
    let mut scene = CandidateTest::new().leader();
    scene.event(Event::Stop);
    scene.settle_answers();
    scene
}

#[test]
fn a_leader_told_to_stop_answers_503_before_anything_else() {
    let mut scene = CandidateTest::new().leader();
    scene.event(Event::Stop);
    assert!(!scene.leads());
    assert_eq!(scene.view().leader, None);
    assert_eq!(scene.view().not_leading, Some(NotLeading::StandingDown));
    assert!(scene.is_settling());
    assert!(!scene.is_releasing(), "earlier answers are still valid");
    assert_eq!(scene.transitions(), [(PublicState::StandingDown, Reason::Stopped)]);
}

#[test]
fn once_the_answers_have_settled_the_lock_is_deleted_and_the_process_ends_a_moment_later() {
    let mut scene = stopping();
    scene.answer(Operation::DeleteLock);
    assert!(scene.etcd.lock().is_none());
    assert_eq!(released(&scene, true), 1, "the release is reported at once");
    scene.pass(REVOKE_DELAY - NANO);
    assert!(
        !scene.is_releasing() && !scene.has_exited(),
        "the lease is revoked later, so that the next leader can claim first"
    );
    scene.pass(NANO);
    scene.answer(Operation::Revoke);
    assert!(scene.has_exited());
    assert_eq!(scene.state(), PublicState::Stopped);
    assert_eq!(released(&scene, true), 1);
}

#[test]
fn a_process_that_released_the_lock_exits_although_its_lease_cannot_be_revoked() {
    let mut scene = stopping();
    scene.answer(Operation::DeleteLock);
    scene.pass(REVOKE_DELAY);
    scene.lose_all();
    scene.pass(R - NANO);
    scene.lose_all();
    assert!(!scene.has_exited());
    scene.pass(NANO);
    assert!(scene.has_exited());
    assert_eq!((released(&scene, true), released(&scene, false)), (1, 0));
}

#[test]
fn a_lease_that_runs_out_before_it_is_given_back_ends_the_process() {
    let mut scene = CandidateTest::new().leader();
    scene.event(Event::Stop);
    scene.until_next_keep_alive();
    scene.settle_answers();
    scene.answer(Operation::DeleteLock);
    let lease = scene.my_lease();
    scene.etcd.revoke(lease);
    scene.answer(Operation::KeepAlive);
    assert!(scene.has_exited());
    assert_eq!(released(&scene, true), 1);
}

#[test]
fn a_lock_that_cannot_be_deleted_on_the_way_out_goes_with_its_lease() {
    let mut scene = stopping();
    while !scene.is_pending(Operation::Revoke) {
        scene.fail(Operation::DeleteLock, CallErrorKind::Other);
        while !scene.is_releasing() {
            scene.pass(MILLI);
        }
    }
    scene.answer(Operation::Revoke);
    assert!(scene.etcd.lock().is_none() && scene.has_exited());
    assert_eq!(released(&scene, true), 1);
}

#[test]
fn a_leader_renews_while_its_answers_settle() {
    let mut scene = CandidateTest::new().leader();
    scene.event(Event::Stop);
    scene.live(K * 2 - MILLI);
    assert!(scene.my_lock().is_some());
    assert!(scene.told(|notice| matches!(notice, Notice::Renewed(_))) >= 1);
    assert!(!scene.leads());
}

#[test]
fn answers_that_do_not_settle_hold_the_release_for_the_drain_timeout_and_no_longer() {
    let mut scene = CandidateTest::new().leader();
    scene.event(Event::Stop);
    scene.live(DRAIN - NANO);
    assert!(scene.my_lock().is_some());
    scene.pass(NANO);
    assert!(scene.leaves());
}

#[test]
fn stopping_is_bounded_when_etcd_is_gone() {
    let mut scene = stopping();
    scene.lose_all();
    scene.pass(R * 2 - NANO);
    assert!(!scene.has_exited());
    scene.lose_all();
    scene.pass(NANO);
    assert!(scene.has_exited());
    assert_eq!(released(&scene, false), 1);
}

#[test]
fn a_release_that_fails_is_tried_again_on_the_way_out() {
    let mut scene = CandidateTest::with_endpoints(2).leader();
    scene.event(Event::Stop);
    scene.settle_answers();
    scene.fail(Operation::DeleteLock, CallErrorKind::Unavailable);
    scene.pass(Duration::from_millis(50));
    assert!(scene.leaves());
}

#[test]
fn a_standby_stops_at_once_and_leaves_no_lease_behind() {
    let mut scene = CandidateTest::new().heir();
    let lease = scene.my_lease();
    scene.event(Event::Stop);
    scene.answer(Operation::Revoke);
    assert!(scene.has_exited() && !scene.etcd.has_lease(lease));
    assert_eq!(released(&scene, true), 0, "it held no lock");
}

#[test]
fn a_candidate_that_has_not_even_a_lease_stops() {
    let mut scene = CandidateTest::new();
    scene.event(Event::Stop);
    assert!(scene.has_exited(), "a lease that is still being granted has no keys and expires by itself");
}

#[test]
fn a_leader_in_jeopardy_stops_after_its_answers() {
    let timings = TimingsRequest { reconnect_window: Some(Duration::ZERO), ..TimingsRequest::default() };
    let mut scene = CandidateTest::with_timings(timings).leader();
    let stream = scene.until_next_keep_alive();
    scene.end_stream(stream);
    assert_eq!(scene.state(), PublicState::Jeopardy);
    scene.event(Event::Stop);
    assert!(!scene.is_releasing(), "the last answer is still valid for up to 1 s");
    scene.settle_answers();
    assert!(scene.leaves());
}

#[test]
fn a_stopped_candidate_does_nothing_more() {
    let mut scene = stopping();
    assert!(scene.leaves());
    scene.lose_all();
    scene.event(Event::Stop);
    scene.event(Event::Resign { cooldown: COOLDOWN });
    scene.event(EtcdEvent::CredentialsRenewed);
    scene.pass(T);
    assert_eq!(scene.state(), PublicState::Stopped);
    scene.answer_all();
}

#[test]
fn a_second_stop_changes_nothing() {
    let mut scene = CandidateTest::new().leader();
    scene.event(Event::Stop);
    scene.event(Event::Stop);
    assert_eq!(scene.transitions().len(), 1);
    scene.settle_answers();
    scene.event(Event::Stop);
    assert!(scene.leaves());
}

#[test]
fn a_resigning_leader_deletes_its_key_and_keeps_its_lease() {
    let mut scene = resigned();
    let lease = scene.my_lease();
    assert_eq!(scene.transitions(), [(PublicState::StandingDown, Reason::Resigned)]);
    assert!(!scene.is_pending(Operation::DeleteLock));
    scene.settle_answers();
    scene.answer(Operation::DeleteLock);
    assert!(scene.etcd.lock().is_none() && scene.etcd.has_lease(lease));
    assert_eq!(released(&scene, true), 1);
    assert_eq!(scene.transitions().last(), Some(&(PublicState::Standby, Reason::Resigned)));
}

/// A wiped store counts its revisions from 1 again. So a rival's key may get the revision that this candidate's key
/// had.
#[test]
fn a_delete_that_arrives_after_a_wipe_spares_a_key_of_the_same_revision() {
    let mut scene = CandidateTest::new().leader();
    let token = scene.token();
    scene.event(Event::Resign { cooldown: COOLDOWN });
    scene.settle_answers();
    let late = scene.take(Operation::DeleteLock);
    scene.etcd.wipe();
    while scene.etcd.header(EndpointId(0)).revision.0 < token.0 - 1 {
        scene.etcd.write_other_key();
    }
    scene.rival_claims(RIVAL, RIVAL_LEASE);
    assert_eq!(scene.etcd.lock().map(|lock| lock.create_revision), Some(token));
    scene.apply(&late);
    assert_eq!(scene.etcd.lock().and_then(|lock| lock.lease), Some(RIVAL_LEASE));
}

#[test]
fn a_resigning_leader_registers_again_at_the_end_of_the_line() {
    let mut scene = CandidateTest::new().leader();
    scene.rival_registers(RIVAL, RIVAL_LEASE);
    let rival = scene.etcd.candidate(&Identity::new(RIVAL)).expect("registered").create_revision;
    scene.event(Event::Resign { cooldown: COOLDOWN });
    scene.settle_answers();
    scene.answer_all();
    assert!(scene.etcd.candidate(&Identity::new(ME)).expect("registered").create_revision > rival);
}

#[test]
fn a_candidate_that_resigned_stays_away_while_others_lead() {
    let mut scene = cooling_down();
    scene.rival_claims(RIVAL, RIVAL_LEASE);
    scene.live(Duration::from_secs(10));
    assert_eq!(scene.view().not_leading, Some(NotLeading::LockHeld(Identity::new(RIVAL))));
    scene.rival_dies();
    scene.live(Duration::from_secs(1) - MILLI);
    assert!(scene.etcd.lock().is_none());
    assert_eq!(scene.view().not_leading, Some(NotLeading::CoolingDown(Reason::Resigned)));
    scene.live(MILLI);
    assert!(scene.leads(), "the lock has been free for a second, so the cool-down ends early");
}

#[test]
fn a_claim_lost_in_the_cool_down_does_not_end_it() {
    let mut scene = claiming_in_the_cool_down();
    scene.rival_claims(RIVAL, RIVAL_LEASE);
    scene.answer(Operation::Claim);
    scene.answer_all();
    assert_eq!(scene.view().not_leading, Some(NotLeading::LockHeld(Identity::new(RIVAL))));
    scene.rival_dies();
    scene.live(Duration::from_secs(1) - MILLI);
    assert!(scene.etcd.lock().is_none(), "20 s of the cool-down are left");
    scene.live(MILLI);
    assert!(scene.leads());
}

#[test]
fn the_claim_that_ends_a_cool_down_is_kept_when_the_watch_reports_it_first() {
    let mut scene = claiming_in_the_cool_down();
    let claim = scene.take(Operation::Claim);
    let answer = scene.apply(&claim);
    scene.catch_up();
    assert!(!scene.is_pending(Operation::DeleteLock));
    scene.event(answer);
    assert!(scene.leads());
}

#[test]
fn after_the_cool_down_the_candidate_claims_in_its_turn() {
    let mut scene = cooling_down();
    scene.rival_claims(RIVAL, RIVAL_LEASE);
    scene.live(COOLDOWN);
    scene.rival_dies();
    scene.answer(Operation::Claim);
    assert!(scene.leads());
}

#[test]
fn an_ambiguous_delete_is_repeated_until_it_is_definite() {
    let mut scene = resigned();
    scene.settle_answers();
    scene.apply_and_fail(Operation::DeleteLock, CallErrorKind::Unavailable);
    assert_eq!(scene.state(), PublicState::StandingDown);
    // Meanwhile a rival takes the lock. The repeated delete must not remove it.
    scene.rival_claims(RIVAL, RIVAL_LEASE);
    scene.live(Duration::from_millis(100));
    assert_eq!(scene.state(), PublicState::Standby);
    assert_eq!(scene.etcd.lock().map(|lock| lock.lease), Some(Some(RIVAL_LEASE)));
}

#[test]
fn a_delete_that_cannot_be_settled_for_a_ttl_becomes_a_revoke() {
    let mut scene = resigned();
    scene.settle_answers();
    let end = scene.now().boot.after(T);
    while !scene.is_pending(Operation::Revoke) {
        scene.lose_all();
        scene.pass(MILLI * 10);
        assert!(scene.now().boot <= end.after(MILLI * 10), "it never finishes standing down");
    }
    scene.answer_all();
    assert!(scene.etcd.lock().is_none());
    assert_eq!(scene.state(), PublicState::Standby);
}

#[test]
fn a_resignation_without_etcd_ends_all_the_same() {
    let mut scene = resigned();
    scene.settle_answers();
    for _ in 0..400 {
        scene.lose_all();
        scene.pass(MILLI * 100);
    }
    assert_eq!(scene.state(), PublicState::Standby);
    assert_eq!(released(&scene, false), 1);
    scene.lose_all();
    scene.live(T * 3);
    assert!(scene.leads());
}

#[test]
fn a_lease_lost_while_standing_down_releases_the_lock() {
    let mut scene = resigned();
    let lease = scene.my_lease();
    scene.settle_answers();
    scene.take(Operation::DeleteLock);
    scene.etcd.revoke(lease);
    scene.until_next_keep_alive();
    scene.answer(Operation::KeepAlive);
    assert_eq!(scene.state(), PublicState::Standby);
    scene.live(T);
    assert!(scene.leads());
}

#[test]
fn a_stop_while_resigning_goes_on_to_stop() {
    let mut scene = resigned();
    scene.event(Event::Stop);
    assert!(!scene.is_releasing(), "earlier answers have not expired yet");
    scene.settle_answers();
    assert!(scene.leaves());

    let mut scene = resigned();
    scene.settle_answers();
    scene.event(Event::Stop);
    assert!(scene.leaves(), "the earlier answers had already expired");
}

#[test]
fn the_settling_of_an_earlier_request_is_not_taken_for_the_present_one() {
    let mut scene = resigned();
    let stale = scene.settling()[0];
    scene.event(Event::Stop);
    scene.event(Event::ResponsesExpired { id: stale });
    assert!(!scene.is_releasing());
}

#[test]
fn only_a_leader_resigns() {
    let mut scene = CandidateTest::new().heir();
    scene.event(Event::Resign { cooldown: COOLDOWN });
    assert_eq!(scene.state(), PublicState::Standby);
    assert!(!scene.is_settling());
    let mut scene = CandidateTest::new();
    scene.event(Event::Resign { cooldown: COOLDOWN });
    assert_eq!(scene.state(), PublicState::Starting);
    scene.rival_claims(RIVAL, LeaseId(1));
    let mut scene = resigned();
    scene.event(Event::Resign { cooldown: Duration::ZERO });
    assert_eq!(scene.transitions().len(), 1);
}

#[test]
fn until_passing_while_standing_down_is_no_jeopardy() {
    let mut scene = resigned();
    scene.lose_all();
    scene.freeze(T * 2);
    scene.wake();
    assert_eq!(scene.view().jeopardy_episodes, 0);
    assert_eq!(scene.state(), PublicState::StandingDown);
}
