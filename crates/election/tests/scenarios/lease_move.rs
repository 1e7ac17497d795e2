//! A former leader of etcd can revoke a live lease of its time. So a keep-alive counts only in the raft term of its
//! lease, and the keys move to a new lease in any other.

use std::time::Duration;

use bellwether_election::etcd::{
    Call, CallErrorKind, EtcdEvent, EtcdKeys, Header, Layout, MovedKeys, Operation, WatchTarget,
};
use bellwether_election::{Event, LockKind, Notice, PublicState, Recovery, Settings};
use bellwether_types::ids::{EndpointId, Identity, LeaseId, RaftTerm, Revision};
#[cfg(feature = "sabotage")]
use bellwether_types::protections::Sabotage;
use bellwether_types::timings::{Timings, TimingsRequest};

use crate::recovery::{SOON, life};
use crate::scene::{CandidateTest, K, M, ME, Pending, R, REVOKE_DELAY, RIVAL, RIVAL_LEASE, T, bare};

fn elect_etcd_leader(scene: &mut CandidateTest) {
    scene.etcd.elect_leader(scene.now().boot.nanos());
}

/// The next renewal of a leader shows that etcd has a new leader.
fn leader_after_an_election(mut scene: CandidateTest) -> CandidateTest {
    scene.live(K / 2);
    elect_etcd_leader(&mut scene);
    scene.until_next_keep_alive();
    scene.answer(Operation::KeepAlive);
    scene.answer(Operation::Confirm);
    scene
}

/// The same, and the transaction of the move is on its way.
fn moving_leader() -> (CandidateTest, Pending) {
    let mut scene = leader_after_an_election(CandidateTest::new().leader());
    scene.answer(Operation::Grant);
    let transaction = scene.take(Operation::Move);
    (scene, transaction)
}

fn queue_leader() -> CandidateTest {
    let lock = LockKind::Etcd(EtcdKeys { layout: Layout::Queue, ..EtcdKeys::new(1) });
    let mut scene = CandidateTest::of(Settings { lock, ..bare() });
    scene.etcd.is_queue = true;
    scene.leader()
}

/// The rival moves its lock key to a new lease. Returns that lease.
fn rival_moves(scene: &mut CandidateTest) -> LeaseId {
    let (lock, to) = (scene.etcd.lock().expect("the rival leads").clone(), LeaseId(4712));
    let candidate = scene.etcd.candidate(&Identity::new(RIVAL)).map(|key| key.mod_revision);
    let keys = MovedKeys { lock: Some((lock.create_revision, lock.mod_revision)), candidate };
    scene.etcd.grant(scene.now().boot.nanos(), to, Duration::from_hours(10_000));
    scene.rival_calls(RIVAL, &Call::Move { from: RIVAL_LEASE, to, ttl: T, keys });
    scene.etcd.revoke(RIVAL_LEASE);
    to
}

/// Returns whether the leader still has its key when the former leader of etcd revokes the lease that it knows.
fn outlasts_a_stale_revoke() -> bool {
    let mut scene = CandidateTest::new().leader();
    let (lease, term) = (scene.my_lease(), scene.lead().term);
    elect_etcd_leader(&mut scene);
    scene.live(T);
    scene.etcd.revoke(lease);
    assert_eq!(scene.lead().term, term);
    scene.my_lock().is_some()
}

#[test]
fn a_leader_keeps_its_term_and_its_key_when_a_former_etcd_leader_revokes_its_lease() {
    assert!(outlasts_a_stale_revoke());
}

#[cfg(feature = "sabotage")]
#[test]
fn control_without_the_move_it_leads_without_its_key() {
    Sabotage::turn_on(Some(Sabotage::NoLeaseMove));
    assert!(!outlasts_a_stale_revoke());
}

#[test]
fn all_keys_move_together_and_only_a_renewal_of_the_new_lease_extends_the_right() {
    let mut scene = CandidateTest::new().leader();
    let (old, until) = (scene.my_lease(), scene.lead().until);
    scene = leader_after_an_election(scene);
    scene.answer_move();
    assert_eq!(scene.lead().until, until);
    assert!(!scene.is_pending(Operation::Revoke), "a revoke would delay the renewal");
    scene.answer_all();
    assert_eq!(scene.remaining(), T - M);
    let new = Some(scene.my_lease());
    assert_eq!([scene.my_lock().unwrap().lease, scene.etcd.blockers.held.unwrap().lease], [new; 2]);
    assert!(!scene.etcd.has_lease(old));
    assert_eq!(scene.transitions(), []);
    assert_eq!(scene.told(|notice| *notice == Notice::LeaseMoved { has_lock: true }), 1);
}

#[test]
fn a_lease_whose_grant_crosses_an_election_is_replaced_too() {
    let mut scene = leader_after_an_election(CandidateTest::new().leader());
    let until = scene.lead().until;
    let grant = scene.take(Operation::Grant);
    scene.apply(&grant);
    elect_etcd_leader(&mut scene);
    scene.deliver(&grant);
    for operation in [Operation::Move, Operation::KeepAlive, Operation::Confirm] {
        scene.answer(operation);
    }
    assert_eq!(scene.lead().until, until, "the former leader of etcd has a clock for that lease");
    scene.answer_all();
    assert_eq!(scene.remaining(), T - M);
}

#[test]
fn a_lease_is_replaced_although_its_raft_term_comes_again_after_a_restore() {
    let mut scene = CandidateTest::new().leader();
    elect_etcd_leader(&mut scene);
    scene.live(T);
    let lease = scene.my_lease();
    scene.etcd.raft_term -= 1;
    scene.until_next_keep_alive();
    scene.answer(Operation::KeepAlive);
    scene.answer(Operation::Confirm);
    let _lost = scene.take(Operation::Grant);
    elect_etcd_leader(&mut scene);
    scene.until_next_keep_alive();
    scene.answer(Operation::KeepAlive);
    scene.answer(Operation::Confirm);
    scene.live(T);
    assert!(scene.leads());
    assert_ne!(scene.my_lease(), lease, "the restored leader of etcd has a clock for it");
}

#[test]
fn a_move_without_an_answer_is_recognized_by_the_watch_or_by_its_repetition() {
    for has_watches in [true, false] {
        let (mut scene, transaction) = moving_leader();
        if !has_watches {
            scene.silence_watches();
        }
        let old = scene.my_lease();
        scene.apply(&transaction);
        scene.etcd.revoke(old);
        scene.live(T * 2);
        assert!(scene.leads(), "with watches: {has_watches}");
        assert_eq!(scene.transitions(), []);
    }
}

#[test]
fn a_move_brings_no_deleted_key_back() {
    let (mut scene, transaction) = moving_leader();
    scene.etcd.delete_lock();
    scene.deliver(&transaction);
    assert!(scene.etcd.lock().is_none() && !scene.leads());
}

#[test]
fn a_release_during_a_move_frees_the_lock_whichever_lease_has_it() {
    for is_answered in [true, false] {
        let (mut scene, transaction) = moving_leader();
        scene.silence_watches();
        scene.event(Event::Stop);
        scene.settle_answers();
        let answer = scene.apply(&transaction);
        if is_answered {
            scene.event(answer);
        } else {
            scene.pass(R);
        }
        scene.live(REVOKE_DELAY);
        assert!(scene.has_exited() && scene.etcd.lock().is_none(), "answered: {is_answered}");
        assert_eq!(scene.etcd.blockers.held, None);
    }
}

#[test]
fn a_release_after_an_unanswered_move_is_confirmed_only_when_the_lock_is_free() {
    for is_repetition_answered in [true, false] {
        let (mut scene, transaction) = moving_leader();
        scene.silence_watches();
        scene.event(Event::Stop);
        scene.settle_answers();
        scene.apply(&transaction);
        scene.pass(R);
        scene.fail(Operation::Revoke, CallErrorKind::Unavailable);
        if !is_repetition_answered {
            scene.pass(R);
            scene.lose_all();
        }
        scene.live(R);
        assert!(scene.has_exited());
        assert_eq!(scene.etcd.lock().is_none(), is_repetition_answered);
        assert_eq!(scene.told(|notice| *notice == Notice::Released { confirmed: is_repetition_answered }), 1);
    }
}

#[test]
fn a_leader_that_resigns_repeats_that_revoke_for_a_lease_or_until_it_is_stopped() {
    for is_stopped in [false, true] {
        let (mut scene, _) = moving_leader();
        let token = scene.token();
        scene.event(Event::Resign { cooldown: T });
        scene.settle_answers();
        scene.pass(R);
        if is_stopped {
            scene.event(Event::Stop);
        }
        scene.pass(R * 2);
        scene.lose_all();
        assert_eq!(scene.has_exited(), is_stopped);
        scene.live(R * 2);
        assert_eq!(scene.etcd.lock().is_some_and(|lock| lock.create_revision == token), is_stopped);
    }
}

#[test]
fn a_leader_that_gets_no_new_lease_stops_although_its_keep_alives_are_answered() {
    let mut scene = leader_after_an_election(CandidateTest::new().leader());
    let until = scene.lead().until;
    while scene.leads() {
        assert_eq!(scene.lead().until, until);
        scene.lose_all();
        scene.until_next_keep_alive();
        scene.answer(Operation::KeepAlive);
        scene.answer(Operation::Confirm);
    }
    assert_eq!(scene.state(), PublicState::Jeopardy);
}

#[test]
fn a_former_etcd_leader_that_does_not_know_the_new_lease_ends_no_term() {
    let (mut scene, transaction) = moving_leader();
    scene.deliver(&transaction);
    let Pending::KeepAlive { stream, endpoint, .. } = scene.take(Operation::KeepAlive) else { unreachable!() };
    let header = Header { raft_term: RaftTerm(scene.etcd.raft_term - 1), ..scene.etcd.header(endpoint) };
    scene.event(EtcdEvent::KeepAliveResponded { stream, header, ttl_seconds: 0 });
    scene.live(T);
    assert!(scene.leads());
    assert_eq!(scene.transitions(), []);
}

#[test]
fn the_new_lease_is_no_shorter_than_an_inherited_one() {
    let (scene, saved) = crate::recovery::leader();
    let timings = Timings::new(TimingsRequest { lease_ttl: Some(T / 3), ..TimingsRequest::default() }).unwrap();
    let scene = scene.restarted(SOON, Settings { timings, recovery: Recovery::Resume(saved), ..life(2) }).leader();
    assert_eq!((scene.etcd.leases[&scene.my_lease()], scene.etcd.blockers.held.unwrap().ttl), (T, T));
}

#[test]
fn the_heir_moves_within_one_interval_and_then_leads_by_its_claim_alone() {
    let mut scene = CandidateTest::new().heir();
    let place = |scene: &CandidateTest| scene.etcd.candidate(&Identity::new(ME)).unwrap().create_revision;
    let (lease, before) = (scene.my_lease(), place(&scene));
    elect_etcd_leader(&mut scene);
    scene.live(K);
    assert!(scene.my_lease() != lease && place(&scene) == before);
    scene.rival_dies();
    scene.answer(Operation::Claim);
    assert!(scene.leads());
}

#[test]
fn the_other_standbys_do_not_move() {
    let mut scene = CandidateTest::new().third();
    let lease = scene.my_lease();
    elect_etcd_leader(&mut scene);
    scene.live(T * 2);
    assert_eq!(scene.my_lease(), lease);
}

#[test]
fn a_standby_learns_of_a_successor_that_is_named_after_a_move() {
    let mut scene = CandidateTest::new().heir();
    let lease = rival_moves(&mut scene);
    scene.answer_all();
    let lock = scene.etcd.lock().unwrap().clone();
    let (token, version) = (lock.create_revision, lock.mod_revision);
    scene.rival_calls(RIVAL, &Call::NameSuccessor { lease, token, version, successor: Identity::new("web-9") });
    scene.rival_calls(RIVAL, &Call::DeleteLock { create_revision: token, lease, leaves_line: false });
    scene.answer_all();
    assert!(scene.etcd.lock().is_none(), "the successor claims first");
}

#[test]
fn the_back_of_the_line_takes_no_move_for_a_restored_store() {
    let mut scene = CandidateTest::new().behind(12);
    let lease = rival_moves(&mut scene);
    let lock = scene.etcd.lock().unwrap().clone();
    scene.rival_calls(RIVAL, &Call::Announce { lease, token: lock.create_revision, version: lock.mod_revision });
    scene.live(T * 2);
    assert_eq!(scene.told(|notice| matches!(notice, Notice::StoreReset { .. })), 0);
    assert_eq!(scene.named_leader(), Some(RIVAL));
}

#[test]
fn the_leader_of_a_long_line_announces_the_moved_key() {
    let mut scene = CandidateTest::new().leader();
    for place in 1..12 {
        scene.rival_registers(&crate::scene::candidate_name(place), crate::scene::candidate_lease(place));
    }
    scene = leader_after_an_election(scene);
    let from = Revision(scene.etcd.revision.0 + 1);
    scene.live(K);
    assert_eq!(scene.etcd.changes(&WatchTarget::Announcement, from).len(), 1);
}

#[test]
fn in_a_queue_a_second_key_has_the_name_of_the_new_lease_and_both_go_together() {
    let mut scene = queue_leader();
    let term = scene.lead().term;
    for _ in 0..2 {
        elect_etcd_leader(&mut scene);
        scene.live(T);
        let lease = scene.my_lock().unwrap().lease.unwrap();
        assert!(scene.etcd.candidate(&Identity::new(&format!("{:x}", lease.0))).is_some());
        assert_eq!((scene.etcd.candidates_total(), scene.view().candidates.len()), (2, 1));
    }
    assert_eq!((scene.lead().term, scene.transitions()), (term, vec![]));
    scene.event(Event::Resign { cooldown: K });
    scene.settle_answers();
    scene.answer(Operation::DeleteLock);
    assert_eq!(scene.etcd.candidates_total(), 0);
    scene.live(K);
    let lease = scene.my_lock().expect("it is the only candidate").lease.unwrap();
    assert!(scene.etcd.candidate(&Identity::new(&format!("{:x}", lease.0))).is_some());
}

#[test]
fn a_new_lease_that_has_expired_before_the_move_is_requested_again() {
    let (mut scene, transaction) = moving_leader();
    scene.event(crate::scene::failed(&transaction, CallErrorKind::LeaseNotFound));
    scene.answer_all();
    assert_eq!((scene.remaining(), scene.transitions()), (T - M, vec![]));
}

#[test]
fn a_move_ends_the_reconnect_window() {
    let mut scene = CandidateTest::new().leader();
    let until = scene.lead().until;
    let stream = scene.until_next_keep_alive();
    scene.answer(Operation::KeepAlive);
    elect_etcd_leader(&mut scene);
    scene.answer(Operation::Confirm);
    scene.end_stream(stream);
    scene.answer(Operation::Grant);
    assert!(scene.lead().until.boot() < until.boot());
    scene.answer(Operation::Move);
    assert_eq!(scene.lead().until, until);
}

#[test]
fn a_second_key_does_not_block_the_queue_after_the_first_was_deleted_in_jeopardy() {
    let mut scene = queue_leader();
    elect_etcd_leader(&mut scene);
    scene.live(K);
    let term = scene.lead().term;
    let stream = scene.until_next_keep_alive();
    scene.end_stream(stream);
    while scene.leads() {
        scene.pass(Duration::from_millis(100));
        scene.lose_all();
    }
    scene.etcd.delete_lock();
    scene.catch_up();
    scene.live(T);
    assert!(scene.leads() && scene.lead().term > term);
}

/// Its answer shows the key with a lease that is no longer this candidate's.
#[test]
fn a_check_of_an_endpoint_that_is_answered_after_a_move_shows_no_other_store() {
    let mut scene = leader_after_an_election(CandidateTest::with_endpoints(2).leader());
    scene.answer(Operation::Grant);
    let transaction = scene.take(Operation::Move);
    scene.event(EtcdEvent::Connected(EndpointId(1 - transaction.endpoint().0)));
    let check = scene.take(Operation::Confirm);
    let late = scene.apply(&check);
    scene.deliver(&transaction);
    scene.event(late);
    scene.answer_all();
    assert_eq!(scene.told(|notice| matches!(notice, Notice::EndpointRefused { .. })), 0);
    assert!(scene.leads());
}
