//! If a process starts before the lease of the previous process has ended, it resumes the term. Two processes never
//! lead in one term at the same time.

use std::time::Duration;

use bellwether_election::etcd::{Call, CallErrorKind, CandidateRecord, Operation};
use bellwether_election::{
    AppHealth, AppHealthCheck, Event, Held, NotLeading, Notice, PublicState, Reason, Recovery, SavedState, Settings,
};
use bellwether_types::ids::{ClusterId, EndpointId, Epoch, Identity, Nonce};
#[cfg(feature = "sabotage")]
use bellwether_types::protections::Sabotage;
use bellwether_types::timings::{Timings, TimingsRequest};

use crate::scene::{CandidateTest, K, M, ME, MILLI, NANO, Pending, R, RIVAL, RIVAL_LEASE, T, V, bare, lease_of};

/// How long a process takes to restart.
pub const SOON: Duration = Duration::from_secs(2);

pub fn life(nonce: u64) -> Settings {
    Settings { saves_state: true, nonce: Nonce(nonce), seed: nonce, ..bare() }
}

fn second_life(saved: SavedState) -> Settings {
    Settings { recovery: Recovery::Resume(saved), ..life(2) }
}

/// A leader, and its saved state.
pub fn leader() -> (CandidateTest, SavedState) {
    let scene = CandidateTest::of(life(1)).leader();
    let saved = scene.saved.clone().expect("a leader remembers its term");
    (scene, saved)
}

#[test]
fn a_leader_remembers_each_renewal_that_counts() {
    let (mut scene, saved) = leader();
    assert_eq!((lease_of(&saved), saved.term.token), (scene.my_lease(), scene.token()));
    assert_eq!(saved.ttl, T);
    scene.live(K);
    let later = scene.saved.clone().expect("the leader still remembers its term");
    assert_eq!(later.sent.since(saved.sent), K);
}

#[test]
fn a_term_is_forgotten_when_it_is_released_and_not_when_it_stands_down() {
    let (mut scene, _) = leader();
    scene.event(Event::Stop);
    assert!(scene.saved.is_some(), "if the process were killed now, the next one would have to resume the term");
    scene.settle_answers();
    assert_eq!(scene.saved, None, "the term is forgotten before the release is answered");
    let (mut scene, _) = leader();
    scene.etcd.delete_lock();
    scene.catch_up();
    assert_eq!(scene.saved, None);
}

#[test]
fn a_process_that_restarts_in_time_resumes_the_same_term_with_a_new_lease() {
    let (scene, saved) = leader();
    let mut scene = scene.restarted(SOON, second_life(saved.clone()));
    assert_eq!(scene.state(), PublicState::Starting);
    scene.answer_all();
    assert!(scene.leads(), "{:?}", scene.view());
    assert_eq!(scene.lead().term, saved.term);
    assert!(!scene.etcd.has_lease(lease_of(&saved)), "it cannot know in which raft term that lease was granted");
    assert_eq!(scene.saved.as_ref().map(lease_of), Some(scene.my_lease()));
    assert_eq!(scene.transitions(), [(PublicState::Leading, Reason::Inherited)]);
    assert_eq!(scene.remaining(), T - M);
    scene.live(T * 2);
    assert!(scene.leads());
}

#[test]
fn it_leads_only_by_a_renewal_that_was_confirmed_after_its_own_nonce_was_in_place() {
    let (scene, saved) = leader();
    let mut scene = scene.restarted(SOON, second_life(saved));
    scene.answer(Operation::Probe);
    let resume = scene.take(Operation::Resume);
    for operation in [Operation::KeepAlive, Operation::Observe] {
        scene.answer(operation);
    }
    scene.catch_up();
    assert!(!scene.is_pending(Operation::Confirm) && !scene.leads());
    scene.deliver(&resume);
    scene.answer_move();
    assert!(!scene.leads());
    scene.answer(Operation::Confirm);
    assert!(scene.leads());
}

#[test]
fn after_an_expired_lease_a_restarted_process_leads_in_a_new_term() {
    let (scene, saved) = leader();
    let mut scene = scene.restarted(T + NANO, second_life(saved.clone()));
    scene.answer_all();
    assert!(scene.leads());
    assert!(scene.lead().term > saved.term && scene.my_lease() != lease_of(&saved));
}

#[test]
fn a_restarted_process_does_not_take_the_lock_from_a_new_holder() {
    let (mut scene, saved) = leader();
    scene.etcd.delete_lock();
    scene.rival_registers(RIVAL, RIVAL_LEASE);
    scene.rival_claims(RIVAL, RIVAL_LEASE);
    let mut scene = scene.restarted(SOON, second_life(saved.clone()));
    scene.answer_all();
    assert!(!scene.leads());
    assert_eq!(scene.told(|notice| matches!(notice, Notice::NotResumed { .. })), 1);
    scene.live(V - NANO);
    assert!(scene.etcd.blockers.held.is_some(), "it protects the answers of the earlier process");
    scene.live(NANO);
    assert!(!scene.etcd.has_lease(lease_of(&saved)));
    assert_eq!(scene.state(), PublicState::Standby);
    scene.rival_dies();
    scene.live(K);
    assert!(scene.leads());
}

#[test]
fn a_memory_of_another_cluster_is_left_alone() {
    let (scene, saved) = leader();
    let held = Held::EtcdLease { cluster: ClusterId(0), lease: lease_of(&saved), other_lease: None };
    let foreign = SavedState { held, ..saved.clone() };
    let mut scene = scene.restarted(SOON, second_life(foreign));
    scene.answer_all();
    assert!(
        !scene.leads() && scene.etcd.has_lease(lease_of(&saved)),
        "the saved lease belongs to another cluster, so it must not be revoked here"
    );
    assert_eq!(scene.told(|notice| matches!(notice, Notice::NotResumed { .. })), 1);
}

/// A second process with its own nonce resumes the lease while the first process still runs.
pub fn another_process_resumes(scene: &mut CandidateTest, saved: &SavedState) {
    let registered_at = scene.now().wall;
    let record = CandidateRecord { nonce: Some(Nonce(2)), ..CandidateRecord::new(Epoch(0), registered_at) };
    let resume = Call::Resume { lease: lease_of(saved), token: saved.term.token, record };
    let (boot, me) = (scene.now().boot.nanos(), Identity::new(ME));
    scene.etcd.call(boot, &me, EndpointId(0), &resume).expect("the lease exists");
}

#[test]
fn a_replaced_process_stops_leading_at_its_next_confirm() {
    let (mut scene, saved) = leader();
    scene.silence_watches();
    another_process_resumes(&mut scene, &saved);
    scene.live(K);
    assert!(!scene.leads());
    assert_eq!(scene.transitions(), [(PublicState::Standby, Reason::Superseded)]);
    assert!(
        scene.etcd.has_lease(lease_of(&saved)) && scene.my_lock().is_some(),
        "the lease and the lock belong to the other process now"
    );
    scene.live(K);
    assert!(!scene.leads());
}

#[test]
fn a_replaced_process_that_resigns_before_its_next_confirm_does_not_release_the_lock() {
    let (mut scene, saved) = leader();
    another_process_resumes(&mut scene, &saved);
    scene.event(Event::Resign { cooldown: K });
    scene.answer_all();
    scene.settle_answers();
    scene.live(K);
    assert_eq!(scene.my_lock().map(|lock| lock.create_revision), Some(saved.term.token));
    assert_eq!(scene.told(|notice| matches!(notice, Notice::Superseded)), 1);
}

/// The term has ended before either process has noticed the other. This one may not lead, so it would delete each key
/// with its lease.
#[test]
fn a_standby_leaves_a_shared_lease_and_its_keys_to_the_other_process() {
    for has_watches in [true, false] {
        let mut scene = CandidateTest::of(Settings { application: AppHealthCheck::Checked, ..life(1) });
        scene.event(Event::AppHealth(AppHealth::Healthy));
        let mut scene = scene.heir();
        let lease = scene.my_lease();
        scene.event(Event::AppHealth(AppHealth::Unhealthy));
        scene.answer_all();
        let record = CandidateRecord { nonce: Some(Nonce(2)), ..CandidateRecord::new(Epoch(0), scene.now().wall) };
        scene.rival_calls(ME, &Call::Register { lease, record: record.clone() });
        if !has_watches {
            scene.silence_watches();
            scene.live(T);
        }
        scene.answer_all();
        assert_eq!(scene.told(|notice| matches!(notice, Notice::Superseded)), 1, "with watches: {has_watches}");
        assert_eq!(scene.my_lease(), lease, "the other process is still in line");
        scene.etcd.revoke(RIVAL_LEASE);
        scene.rival_calls(ME, &Call::Claim { lease, record, guard: None });
        scene.live(K);
        assert!(scene.my_lock().is_some(), "the other process still holds the lock");
    }
}

#[test]
fn a_late_read_with_the_nonce_of_the_earlier_process_ends_no_term() {
    let (scene, saved) = leader();
    let mut scene = scene.restarted(SOON, second_life(saved.clone()));
    scene.answer(Operation::Probe);
    let read = scene.take(Operation::Observe);
    let late = scene.apply(&read);
    scene.answer(Operation::Resume);
    scene.event(late);
    scene.answer_all();
    assert_eq!(scene.lead().term, saved.term);
}

/// Both processes are standbys with the same lease, and neither knows of the other yet.
#[test]
fn a_claim_that_finds_the_key_of_another_process_with_the_same_lease_makes_no_leader() {
    let mut scene = CandidateTest::of(life(1)).heir();
    scene.rival_dies();
    let claim = scene.take(Operation::Claim);
    let record = CandidateRecord {
        leading_since: Some(scene.now().wall),
        nonce: Some(Nonce(2)),
        ..CandidateRecord::new(Epoch(0), scene.now().wall)
    };
    let others = Call::Claim { lease: scene.my_lease(), record, guard: None };
    let (boot, me) = (scene.now().boot.nanos(), Identity::new(ME));
    scene.etcd.call(boot, &me, bellwether_types::ids::EndpointId(0), &others).expect("the lease exists");
    scene.deliver(&claim);
    assert!(!scene.leads());
    scene.answer_all();
    assert!(!scene.leads());
    assert_eq!(scene.told(|notice| matches!(notice, Notice::Superseded)), 1);
}

#[test]
fn resuming_without_answer_validity_causes_no_hot_loop() {
    let request = TimingsRequest { answer_validity: Some(Duration::ZERO), ..TimingsRequest::default() };
    let timings = Timings::new(request).expect("the timings are valid");
    let scene = CandidateTest::of(Settings { timings, ..life(1) }).leader();
    let saved = scene.saved.clone().expect("a leader remembers its term");
    let mut scene = scene.restarted(SOON, Settings { timings, ..second_life(saved) });
    scene.answer(Operation::Probe);
    assert!(scene.next_deadline().is_some_and(|at| at > scene.now().boot));
}

#[cfg(feature = "sabotage")]
#[test]
fn without_the_nonce_two_processes_would_lead_by_one_lease() {
    let (mut scene, saved) = leader();
    another_process_resumes(&mut scene, &saved);
    Sabotage::turn_on(Some(Sabotage::NoNonceCheck));
    scene.live(K * 2);
    Sabotage::turn_on(None);
    assert!(scene.leads());
}

#[test]
fn a_delete_of_the_dead_process_that_arrives_late_misses_the_moved_lock() {
    let (mut scene, saved) = leader();
    scene.event(Event::Resign { cooldown: K });
    scene.settle_answers();
    let late: Pending = scene.take(Operation::DeleteLock);
    let mut scene = scene.restarted(SOON, second_life(saved));
    scene.answer_all();
    assert!(scene.leads());
    scene.apply(&late);
    scene.catch_up();
    assert!(scene.leads() && scene.my_lock().is_some());
}

#[test]
fn an_answer_that_is_lost_while_resuming_is_asked_for_again() {
    let (scene, saved) = leader();
    let mut scene = scene.restarted(SOON, second_life(saved.clone()));
    scene.answer(Operation::Probe);
    scene.apply_and_fail(Operation::Resume, CallErrorKind::Unavailable);
    scene.live(K);
    assert!(scene.leads());
    assert_eq!(scene.lead().term, saved.term);
}

#[test]
fn a_short_life_gives_the_lock_to_others_when_its_answers_have_expired() {
    let (mut scene, saved) = leader();
    scene.rival_registers(RIVAL, RIVAL_LEASE);
    let not_before = scene.now().boot.after(SOON);
    let recovery = Recovery::Release { saved: saved.clone(), not_before };
    let mut scene = scene.restarted(NANO, Settings { recovery, ..life(2) });
    scene.answer_all();
    assert!(scene.etcd.has_lease(lease_of(&saved)));
    scene.live(SOON);
    assert!(!scene.etcd.has_lease(lease_of(&saved)) && !scene.leads());
    scene.rival_claims(RIVAL, RIVAL_LEASE);
    scene.live(K);
    assert_eq!(scene.state(), PublicState::Standby);
}

#[test]
fn a_resumed_leader_leads_while_its_application_has_not_been_asked_and_not_when_it_is_unhealthy() {
    let (scene, saved) = leader();
    let checked = |saved| Settings { application: AppHealthCheck::Checked, ..second_life(saved) };
    let mut scene = scene.restarted(SOON, checked(saved));
    scene.answer_all();
    assert!(scene.leads(), "{:?}", scene.view());
    scene.event(Event::AppHealth(AppHealth::Unhealthy));
    assert!(!scene.leads());
}

#[test]
fn a_resumed_leader_does_not_lead_when_its_application_is_known_not_to_have_started() {
    let (scene, saved) = leader();
    let mut scene = scene.restarted(SOON, Settings { application: AppHealthCheck::Watched, ..second_life(saved) });
    scene.event(Event::AppHealth(AppHealth::NotStarted));
    scene.answer_all();
    assert!(!scene.leads(), "{:?}", scene.view());
}

#[test]
fn an_unhealthy_application_found_while_resuming_gives_the_lock_back() {
    let (scene, saved) = leader();
    let mut scene = scene.restarted(SOON, Settings { application: AppHealthCheck::Checked, ..second_life(saved) });
    scene.answer(Operation::Probe);
    scene.event(Event::AppHealth(AppHealth::Unhealthy));
    scene.live(V - NANO);
    assert!(scene.my_lock().is_some(), "the answers of the earlier process are still valid");
    scene.live(NANO);
    assert!(!scene.leads() && scene.etcd.lock().is_none(), "{:?}", scene.etcd.lock());
}

#[test]
fn a_process_stopped_while_resuming_releases_the_lock_after_the_earlier_answers_have_expired() {
    let (scene, saved) = leader();
    let mut scene = scene.restarted(NANO, second_life(saved));
    scene.answer(Operation::Probe);
    scene.event(Event::Stop);
    scene.settle_answers();
    scene.live(V - NANO);
    assert!(!scene.has_exited() && scene.etcd.lock().is_some());
    scene.live(NANO);
    assert!(scene.has_exited() && scene.etcd.lock().is_none());
}

#[test]
fn a_resumed_leader_that_resigns_at_once_waits_for_the_answers_of_the_earlier_life() {
    let (scene, saved) = leader();
    let mut scene = scene.restarted(NANO, second_life(saved));
    scene.answer_all();
    assert!(scene.leads());
    scene.event(Event::Resign { cooldown: K });
    scene.settle_answers();
    scene.live(V - NANO);
    assert!(scene.my_lock().is_some());
    scene.live(NANO);
    assert!(scene.etcd.lock().is_none());
}

#[test]
fn a_renewal_does_not_change_the_answer_version_and_a_resignation_does() {
    let (mut scene, _) = leader();
    let (version, response_version) = (scene.view().version, scene.view().response_version);
    scene.live(T * 2);
    assert!(scene.view().version > version);
    assert_eq!(scene.view().response_version, response_version);
    scene.event(Event::Resign { cooldown: K });
    assert_eq!(scene.view().response_version, response_version + 1);
}

#[test]
fn a_process_stopped_before_etcd_has_answered_releases_the_lock_after_the_earlier_answers_have_expired() {
    for resumes in [true, false] {
        let (scene, saved) = leader();
        let not_before = scene.now().boot.after(V);
        let recovery = if resumes { Recovery::Resume(saved) } else { Recovery::Release { saved, not_before } };
        let mut scene = scene.restarted(Duration::ZERO, Settings { recovery, ..life(2) });
        scene.event(Event::Stop);
        scene.live(V - NANO);
        assert!(!scene.has_exited() && scene.etcd.lock().is_some());
        scene.live(NANO);
        assert!(scene.has_exited() && scene.etcd.lock().is_none());
    }
}

#[test]
fn a_stopped_process_that_cannot_reach_etcd_leaves_the_saved_state_to_the_next_one() {
    let (scene, saved) = leader();
    let mut scene = scene.restarted(NANO, second_life(saved.clone()));
    scene.event(Event::Stop);
    scene.pass(V + R);
    assert!(scene.has_exited());
    assert_eq!(scene.saved, Some(saved));
}

#[test]
fn a_process_with_shorter_timings_keeps_the_lock_until_the_earlier_answers_have_expired() {
    let request = TimingsRequest { lease_ttl: Some(K), ..TimingsRequest::default() };
    let timings = Timings::new(request).expect("the timings are valid");
    for leads_first in [false, true] {
        let (scene, saved) = leader();
        let (lease, validity) = (lease_of(&saved), T - M);
        let settings = second_life(SavedState { validity, ..saved });
        let mut scene = scene.restarted(NANO, Settings { timings, application: AppHealthCheck::Checked, ..settings });
        if leads_first {
            scene.live(NANO);
            assert!(scene.leads());
            scene.etcd.overwrite_lock(ME, Some(lease));
        } else {
            scene.event(Event::AppHealth(AppHealth::Unhealthy));
        }
        scene.live(validity - NANO * 2);
        assert!(!scene.leads() && scene.my_lock().is_some(), "leads first: {leads_first}");
        scene.live(T);
        assert!(scene.etcd.lock().is_none());
    }
}

#[test]
fn a_store_that_is_reset_while_the_term_is_resumed_keeps_the_lease_for_the_earlier_answers() {
    let (scene, saved) = leader();
    let mut scene = scene.restarted(SOON, second_life(saved));
    scene.answer(Operation::Probe);
    scene.etcd.wipe();
    scene.lose_all();
    scene.pass(R + MILLI * 100);
    scene.answer(Operation::Observe);
    assert_eq!(scene.view().not_leading, Some(NotLeading::StoreReset { is_replicated: false }));
    assert!(!scene.is_releasing());
}

#[test]
fn a_process_warns_if_it_leaves_the_inherited_lock_to_expire() {
    let (mut scene, saved) = leader();
    let create_revision = scene.etcd.candidate(&Identity::new(ME)).unwrap().create_revision;
    scene.rival_calls(ME, &Call::Unregister { create_revision });
    let mut scene = scene.restarted(SOON, second_life(saved));
    scene.answer_all();
    assert!(!scene.leads() && scene.etcd.lock().is_some());
    assert_eq!(scene.told(|notice| *notice == Notice::Released { confirmed: false }), 1);
}
