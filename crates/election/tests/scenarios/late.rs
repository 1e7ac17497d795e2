//! Answers that were correct when etcd gave them, but arrive after the lock was released.

use std::time::Duration;

use bellwether_election::etcd::{EtcdEvent, Operation};
use bellwether_election::{Event, PublicState};

use crate::scene::{CandidateTest, MILLI, RIVAL, RIVAL_LEASE};

/// A renewal is half done: the keep-alive is answered, the confirm has read the lock, and its answer is on its way.
fn resigned_with_a_confirm_under_way(cooldown: Duration) -> (CandidateTest, Event) {
    let mut scene = CandidateTest::with_endpoints(2).leader();
    scene.rival_registers(RIVAL, RIVAL_LEASE);
    scene.until_next_keep_alive();
    scene.answer(Operation::KeepAlive);
    let confirm = scene.take(Operation::Confirm);
    let late = scene.apply(&confirm);
    scene.event(Event::Resign { cooldown });
    scene.settle_answers();
    scene.answer(Operation::DeleteLock);
    assert!(scene.etcd.lock().is_none(), "the lock is released");
    scene.rival_claims(RIVAL, RIVAL_LEASE);
    (scene, late.into())
}

#[test]
fn a_confirm_from_before_a_release_does_not_make_a_leader_after_it() {
    for cooldown in [Duration::ZERO, Duration::from_secs(1)] {
        let (mut scene, late) = resigned_with_a_confirm_under_way(cooldown);
        // The watch and the read are slow too, because they use the endpoint whose answers are late.
        scene.pass(cooldown.max(MILLI));
        scene.event(late);
        assert!(!scene.leads(), "web-0 leads, and this candidate also leads, for another {:?}", scene.remaining());
    }
}

#[test]
fn a_confirm_from_before_a_release_that_an_unchecked_endpoint_answered_does_not_make_a_leader_after_it() {
    let mut scene = CandidateTest::with_endpoints(2).leader();
    scene.until_next_keep_alive();
    scene.answer(Operation::KeepAlive);
    let confirm = scene.take(Operation::Confirm);
    let late = scene.apply(&confirm);
    // The revisions of the endpoint do not count until it has shown this candidate's key over the new connection.
    scene.event(EtcdEvent::Connected(confirm.endpoint()));
    scene.event(Event::Resign { cooldown: Duration::ZERO });
    scene.settle_answers();
    scene.answer(Operation::DeleteLock);
    assert!(scene.etcd.lock().is_none(), "the lock is released");
    scene.event(late);
    assert!(!scene.leads(), "the lock is free, but this candidate leads for another {:?}", scene.remaining());
}

#[test]
fn a_claim_answered_late_does_not_make_a_leader_of_a_key_that_was_deleted_since() {
    let mut scene = CandidateTest::with_endpoints(2);
    let before = [
        Operation::Grant,
        Operation::Probe,
        Operation::Observe,
        Operation::Register,
        Operation::KeepAlive,
        Operation::Confirm,
    ];
    while let Some(next) = before.into_iter().find(|operation| scene.is_pending(*operation)) {
        scene.answer(next);
        scene.catch_up();
    }
    let claim = scene.take(Operation::Claim);
    let late = scene.apply(&claim);
    let lease = scene.my_lease();
    scene.etcd.overwrite_lock("operator", Some(lease));
    scene.catch_up();
    assert_eq!(scene.state(), PublicState::Standby);
    scene.answer(Operation::DeleteLock);
    assert!(scene.etcd.lock().is_none());
    scene.rival_claims(RIVAL, RIVAL_LEASE);
    scene.event(late);
    assert!(!scene.leads(), "web-0 leads, and this candidate also leads, for another {:?}", scene.remaining());
}
