//! Somebody deletes or overwrites the lock key, or deletes the whole prefix. Its leader may not know that yet.

use std::time::Duration;

use bellwether_election::etcd::{Call, CandidateRecord, ClaimGuard, Operation};
use bellwether_election::{Event, NotLeading, Notice};
use bellwether_types::ids::{Epoch, Identity, Revision};
#[cfg(feature = "sabotage")]
use bellwether_types::protections::Sabotage;
use models::OperatorAction;

use crate::scene::{CLAIM_DELAY_MAX, CandidateTest, K, ME, NANO, RIVAL, RIVAL_LEASE, T, V};

/// The rival's lease is longer than this candidate's.
const RIVAL_TTL: Duration = Duration::from_secs(40);

/// A rival leads, with the key `held`. Returns its token.
fn rival_leads(scene: &mut CandidateTest) -> Revision {
    scene.rival_registers(RIVAL, RIVAL_LEASE);
    let guard = Some(ClaimGuard { place: scene.etcd.revision, ttl: RIVAL_TTL });
    let record = CandidateRecord::new(Epoch(0), scene.now().wall);
    scene.rival_calls(RIVAL, &Call::Claim { lease: RIVAL_LEASE, record, guard });
    scene.etcd.revision
}

fn heir() -> (CandidateTest, Revision) {
    let mut scene = CandidateTest::new();
    let token = rival_leads(&mut scene);
    scene.answer_all();
    (scene, token)
}

/// Whether the heir leaves the lock free for the rival's lease after this action.
fn waits_for_the_lease_after(action: &OperatorAction) -> bool {
    let (mut scene, _) = heir();
    scene.etcd.operate(action).expect("a delete is never refused");
    scene.live(RIVAL_TTL - NANO);
    let has_waited = scene.etcd.lock().is_none();
    assert_eq!(scene.view().not_leading, has_waited.then_some(NotLeading::KeyDeleted { wait: RIVAL_TTL }));
    scene.live(CLAIM_DELAY_MAX + NANO);
    assert!(scene.leads());
    has_waited
}

#[test]
fn the_heir_waits_for_the_lease_of_a_leader_that_does_not_react() {
    assert!(waits_for_the_lease_after(&OperatorAction::DeleteLock));
    assert!(waits_for_the_lease_after(&OperatorAction::DeletePrefix));
}

#[cfg(feature = "sabotage")]
#[test]
fn control_without_one_of_the_rules_it_claims_at_once() {
    for (off, action) in
        [(Sabotage::NoHeldWait, OperatorAction::DeleteLock), (Sabotage::NoOwnKeyWait, OperatorAction::DeletePrefix)]
    {
        Sabotage::turn_on(Some(off));
        assert!(!waits_for_the_lease_after(&action), "{off:?}");
    }
}

/// The third in line has seen a new term only by its watch. Then somebody deletes the prefix.
fn third_after_a_deletion() -> CandidateTest {
    let mut scene = CandidateTest::new().third();
    let create_revision = scene.etcd.lock().expect("the rival leads").create_revision;
    scene.rival_calls(RIVAL, &Call::DeleteLock { create_revision, lease: RIVAL_LEASE, leaves_line: false });
    let place = scene.etcd.candidate(&Identity::new(RIVAL)).expect("it stays in line").create_revision;
    let (record, guard) =
        (CandidateRecord::new(Epoch(0), scene.now().wall), Some(ClaimGuard { place, ttl: RIVAL_TTL }));
    scene.rival_calls(RIVAL, &Call::Claim { lease: RIVAL_LEASE, record, guard });
    scene.answer_all();
    scene.etcd.operate(&OperatorAction::DeletePrefix).expect("a delete is never refused");
    scene
}

#[test]
fn a_standby_that_has_not_read_the_lease_of_the_newest_leader_waits_for_a_minute() {
    let mut scene = third_after_a_deletion();
    scene.live(RIVAL_TTL);
    assert!(scene.etcd.lock().is_none());
    scene.live(Duration::from_mins(1) - RIVAL_TTL + CLAIM_DELAY_MAX);
    assert!(scene.leads());
}

#[test]
fn a_lock_key_that_an_operator_puts_and_deletes_does_not_end_that_minute() {
    let mut scene = third_after_a_deletion();
    scene.live(K);
    scene.etcd.operate(&OperatorAction::PutLock { holder: Identity::new(ME), lease: None }).unwrap();
    scene.live(K);
    scene.etcd.delete_lock();
    scene.live(RIVAL_TTL - K * 2);
    assert!(scene.etcd.lock().is_none());
}

#[test]
fn that_minute_ends_when_another_candidate_leads() {
    let mut scene = third_after_a_deletion();
    scene.live(T * 2);
    rival_leads(&mut scene);
    scene.answer_all();
    scene.rival_dies();
    scene.live(CLAIM_DELAY_MAX);
    assert!(scene.leads());
}

#[test]
fn a_leader_that_has_lost_only_its_candidate_key_announces_no_wait() {
    let mut scene = CandidateTest::new().leader();
    scene.etcd.operate(&OperatorAction::DeleteCandidate(Identity::new(ME))).unwrap();
    scene.live(T);
    assert!(scene.leads() && scene.etcd.candidate(&Identity::new(ME)).is_some());
    assert_eq!(scene.told(|notice| matches!(notice, Notice::OwnKeyDeleted { .. })), 0);
}

#[test]
fn a_new_process_waits_too() {
    let mut scene = CandidateTest::new();
    rival_leads(&mut scene);
    scene.etcd.delete_lock();
    scene.live(RIVAL_TTL - NANO);
    assert!(scene.etcd.lock().is_none());
    assert_eq!(scene.told(|notice| *notice == Notice::LockKeyDeleted { wait: RIVAL_TTL }), 1);
    scene.live(CLAIM_DELAY_MAX * 2 + NANO);
    assert!(scene.leads());
}

#[test]
fn the_heir_claims_as_soon_as_that_leader_has_stopped() {
    let (mut scene, create_revision) = heir();
    scene.etcd.delete_lock();
    scene.live(V);
    scene.rival_calls(RIVAL, &Call::DeleteLock { create_revision, lease: RIVAL_LEASE, leaves_line: false });
    scene.live(CLAIM_DELAY_MAX);
    assert!(scene.leads());
}

#[test]
fn a_release_and_an_expiry_cost_no_wait() {
    for is_released in [true, false] {
        let (mut scene, create_revision) = heir();
        let call = Call::DeleteLock { create_revision, lease: RIVAL_LEASE, leaves_line: false };
        scene.rival_calls(RIVAL, &if is_released { call } else { Call::Revoke { lease: RIVAL_LEASE } });
        scene.catch_up();
        scene.answer(Operation::Claim);
        assert!(scene.leads(), "released: {is_released}");
    }
}

#[test]
fn a_standby_that_has_not_noticed_the_deletion_of_the_prefix_cannot_claim() {
    let (mut scene, _) = heir();
    scene.etcd.delete_lock();
    scene.catch_up();
    scene.silence_watches();
    scene.etcd.operate(&OperatorAction::DeletePrefix).unwrap();
    scene.live(RIVAL_TTL - NANO);
    assert!(scene.etcd.lock().is_none());
    scene.live(NANO);
    assert!(scene.leads());
}

#[test]
fn a_standby_whose_lease_has_ended_does_not_wait() {
    let (mut scene, _) = heir();
    let lease = scene.my_lease();
    scene.etcd.revoke(lease);
    scene.live(K);
    scene.rival_dies();
    scene.answer_all();
    assert!(scene.leads());
}

#[test]
fn a_lock_key_that_an_operator_has_made_for_a_standby_is_not_used() {
    let (mut scene, _) = heir();
    scene.etcd.delete_lock();
    let lease = Some(scene.my_lease());
    scene.etcd.operate(&OperatorAction::PutLock { holder: Identity::new(ME), lease }).unwrap();
    scene.live(T);
    assert_eq!(scene.transitions().len(), 1, "it has only started");
}

/// Whether a leader whose lock key is deleted keeps the key `held` for exactly as long as its answers are valid.
fn keeps_held_for_its_answers() -> bool {
    let mut scene = CandidateTest::new().leader();
    scene.etcd.delete_lock();
    let held = scene.etcd.blockers.held;
    scene.live(V - NANO);
    let has_kept = scene.etcd.blockers.held == held;
    scene.live(NANO);
    assert_ne!(scene.etcd.blockers.held, held);
    has_kept
}

#[test]
fn a_leader_without_its_key_keeps_the_others_out_until_its_answers_have_expired() {
    assert!(keeps_held_for_its_answers());
}

#[cfg(feature = "sabotage")]
#[test]
fn control_without_that_rule_it_lets_them_in_at_once() {
    Sabotage::turn_on(Some(Sabotage::HeldDeletedAtOnce));
    assert!(!keeps_held_for_its_answers());
}

#[test]
fn it_does_so_also_when_it_is_told_to_stop() {
    let mut scene = CandidateTest::new().leader();
    scene.etcd.delete_lock();
    scene.catch_up();
    scene.event(Event::Stop);
    scene.answer_all();
    assert!(scene.etcd.blockers.held.is_some());
    scene.settle_answers();
    scene.answer_all();
    assert!(scene.etcd.blockers.held.is_none() && scene.has_exited());
}

#[test]
fn a_leader_whose_key_was_overwritten_expects_no_deletion_from_its_watch() {
    let mut scene = CandidateTest::new().leader();
    scene.etcd.operate(&OperatorAction::PutLock { holder: Identity::new(RIVAL), lease: None }).unwrap();
    scene.live(T);
    assert_eq!(scene.etcd.blockers.held, None);
    assert_eq!(scene.told(|notice| matches!(notice, Notice::EtcdFailed { .. })), 0);
}

#[test]
fn a_late_release_leaves_the_key_of_the_next_term_alone() {
    let mut scene = CandidateTest::new().leader();
    let late = Call::DeleteLock { create_revision: scene.token(), lease: scene.my_lease(), leaves_line: false };
    scene.event(Event::Resign { cooldown: Duration::ZERO });
    scene.settle_answers();
    scene.live(K);
    scene.rival_calls(ME, &late);
    assert_eq!(scene.etcd.blockers.held.map(|held| held.create_revision), Some(scene.token()));
}

#[test]
fn a_leader_writes_a_missing_key_held_again_and_releases_it_like_the_first() {
    let mut scene = CandidateTest::new().leader();
    for _ in 0..2 {
        scene.etcd.operate(&OperatorAction::DeleteHeld).unwrap();
        scene.live(K);
        assert_eq!(scene.etcd.blockers.held.map(|held| (held.lease, held.ttl)), Some((Some(scene.my_lease()), T)));
    }
    scene.live(K);
    scene.etcd.delete_lock();
    scene.live(V - NANO);
    assert!(scene.etcd.blockers.held.is_some());
    scene.live(NANO);
    assert_eq!(scene.etcd.blockers.held, None);
}

#[test]
fn a_lock_key_without_a_lease_does_not_lengthen_the_wait_after_a_deletion() {
    let (mut scene, _) = heir();
    scene.etcd.delete_lock();
    scene.etcd.operate(&OperatorAction::PutLock { holder: Identity::new(RIVAL), lease: None }).unwrap();
    scene.answer_all();
    scene.etcd.operate(&OperatorAction::DeletePrefix).unwrap();
    scene.live(RIVAL_TTL + CLAIM_DELAY_MAX);
    assert!(scene.leads(), "{:?}", scene.view().not_leading);
}
