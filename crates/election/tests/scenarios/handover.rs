//! A handover to a named successor in etcd.

use std::time::Duration;

use bellwether_election::etcd::{Call, FRONT_SIZE, Operation, WatchTarget, WatchedChange};
use bellwether_election::{Event, HandoverRefusal, PublicState, SUCCESSOR_CHECK_TIMEOUT};
use bellwether_types::ids::{Identity, Revision};

use crate::scene::{CLAIM_DELAY_MAX, COOLDOWN, CandidateTest, ME, MILLI, R, RIVAL, RIVAL_LEASE, T, candidate_lease};

const SECOND: Duration = Duration::from_secs(1);

fn ask(scene: &mut CandidateTest, to: &str) {
    scene.event(Event::HandOver { request: 1, to: Identity::new(to), cooldown: COOLDOWN });
}

fn refusal(scene: &CandidateTest) -> Option<HandoverRefusal> {
    scene.view().handover.clone().expect("the request has its answer").result.err()
}

/// A leader whose answers have expired after it has agreed to hand over to the rival.
fn releasing() -> CandidateTest {
    let mut scene = CandidateTest::new().leader();
    scene.rival_registers(RIVAL, RIVAL_LEASE);
    ask(&mut scene, RIVAL);
    assert!(scene.leads() && scene.view().handover.is_none(), "it has not read the line yet");
    scene.answer(Operation::Find);
    assert_eq!((refusal(&scene), scene.state()), (None, PublicState::StandingDown));
    scene.settle_answers();
    scene
}

/// The rival releases the lock to this candidate, as a sidecar does.
fn rival_releases_to(scene: &mut CandidateTest, successor: &str) {
    let (lease, token) = (RIVAL_LEASE, scene.etcd.lock().expect("the rival leads").create_revision);
    scene
        .rival_calls(RIVAL, &Call::NameSuccessor { lease, token, version: token, successor: Identity::new(successor) });
    scene.rival_calls(RIVAL, &Call::DeleteLock { create_revision: token, lease, leaves_line: false });
    scene.answer_all();
}

#[test]
fn the_successor_is_written_before_the_lock_is_deleted() {
    let mut scene = releasing();
    assert!(!scene.is_releasing());
    scene.answer(Operation::NameSuccessor);
    let announced = scene.etcd.changes(&WatchTarget::Announcement, Revision(1));
    assert!(matches!(&announced[..], [WatchedChange::Announced(_, _, Some(to))] if to.as_str() == RIVAL));
    scene.answer_all();
    assert_eq!((scene.etcd.lock(), scene.state()), (None, PublicState::Standby));
    scene.live(2 * SECOND - MILLI);
    assert!(!scene.leads(), "the successor has one second, and the other candidates have the next");
    scene.live(CLAIM_DELAY_MAX);
    assert!(scene.leads());
}

#[test]
fn the_lock_is_released_also_if_the_successor_cannot_be_written_or_the_process_stops() {
    let mut scene = releasing();
    scene.pass(R);
    assert!(scene.is_releasing() && scene.state() == PublicState::StandingDown);

    let mut scene = releasing();
    scene.event(Event::Stop);
    scene.live(SECOND);
    assert!(scene.has_exited() && scene.etcd.lock().is_none());
    assert_eq!(scene.etcd.changes(&WatchTarget::Announcement, Revision(1)).len(), 1);
}

#[test]
fn a_leader_that_refuses_goes_on_leading() {
    for (to, why) in [("nobody", HandoverRefusal::NotInLine), (ME, HandoverRefusal::IsLeader)] {
        let mut scene = CandidateTest::new().leader();
        ask(&mut scene, to);
        scene.answer_all();
        assert_eq!((refusal(&scene), scene.leads()), (Some(why), true));
    }
    let mut scene = CandidateTest::new().leader();
    scene.rival_registers(RIVAL, RIVAL_LEASE);
    ask(&mut scene, RIVAL);
    scene.pass(SUCCESSOR_CHECK_TIMEOUT);
    scene.answer_all();
    assert_eq!((refusal(&scene), scene.leads()), (Some(HandoverRefusal::NoAnswer), true), "a late answer counts not");
}

#[test]
fn only_a_leader_hands_over() {
    let mut scene = CandidateTest::new().heir();
    ask(&mut scene, RIVAL);
    assert_eq!(refusal(&scene), Some(HandoverRefusal::NotLeading));

    let mut scene = CandidateTest::new().leader();
    scene.rival_registers(RIVAL, RIVAL_LEASE);
    ask(&mut scene, RIVAL);
    scene.event(Event::Stop);
    assert_eq!(refusal(&scene), Some(HandoverRefusal::NotLeading));
}

#[test]
fn the_successor_claims_at_once_from_any_place_in_the_line() {
    for others in [1, 3, FRONT_SIZE + 2] {
        let mut scene = CandidateTest::new().behind(others);
        rival_releases_to(&mut scene, ME);
        assert!(scene.leads(), "behind {others}");
    }
}

#[test]
fn the_successor_claims_at_once_also_during_its_cool_down() {
    let mut scene = releasing();
    scene.answer_all();
    scene.rival_claims(RIVAL, RIVAL_LEASE);
    scene.answer_all();
    rival_releases_to(&mut scene, ME);
    assert!(scene.leads());
}

#[test]
fn the_heir_leaves_the_lock_to_the_successor_for_one_second_and_only_once() {
    let mut scene = CandidateTest::new().heir();
    rival_releases_to(&mut scene, "web-9");
    scene.live(SECOND - MILLI);
    assert!(!scene.leads());
    scene.live(MILLI);
    assert!(scene.leads());

    let mut scene = CandidateTest::new().heir();
    rival_releases_to(&mut scene, "web-9");
    scene.rival_claims("web-9", candidate_lease(9));
    scene.answer_all();
    scene.etcd.revoke(RIVAL_LEASE);
    scene.etcd.revoke(candidate_lease(9));
    scene.answer_all();
    assert!(scene.leads(), "the next release names no successor");
}

#[test]
fn a_read_that_shows_the_free_lock_before_the_watch_does_not_hide_the_successor() {
    for (others, successor) in [(1, "web-9"), (3, ME), (FRONT_SIZE + 2, ME)] {
        let mut scene = CandidateTest::new().behind(others);
        scene.live(T - MILLI);
        scene.silence_watches();
        rival_releases_to(&mut scene, successor);
        for time in [MILLI, CLAIM_DELAY_MAX] {
            scene.live(time);
            assert_eq!(scene.leads(), successor == ME, "behind {others}");
        }
    }
}
