//! Attempts to break the work, the application's health and inherited terms: late requests of ended processes, answers
//! that never arrive, and events at the same instant.

use std::time::Duration;

use bellwether_election::etcd::{CallErrorKind, Operation};
use bellwether_election::{
    AppHealth, AppHealthCheck, Event, LockKind, Notice, PublicState, Reason, Recovery, SavedState, Settings,
};
use bellwether_types::ids::Identity;
use strum::VariantArray as _;

use crate::application::healthy;
use crate::recovery::{SOON, another_process_resumes, leader, life};
use crate::scene::{CandidateTest, K, M, ME, MILLI, R, T, lease_of};
use crate::work::{self, G, started, stopped};

/// After one TTL, a candidate gives up a lease that it cannot use. After another TTL, the lease has expired.
const GIVEN_UP_BY: Duration = Duration::from_secs(15 + 15 + 1);

fn next_life(nonce: u64, saved: SavedState) -> Settings {
    Settings { recovery: Recovery::Resume(saved), ..life(nonce) }
}

/// Lets this time pass. etcd answers everything except requests of these operations, which fail.
fn live_without(scene: &mut CandidateTest, duration: Duration, refused: &[Operation]) {
    let end = scene.now().boot.after(duration);
    while scene.now().boot < end {
        for _ in 0..100 {
            scene.catch_up();
            for operation in refused {
                while scene.is_pending(*operation) {
                    scene.fail(*operation, CallErrorKind::Unavailable);
                }
            }
            let Some(next) =
                Operation::VARIANTS.iter().copied().find(|one| !refused.contains(one) && scene.is_pending(*one))
            else {
                break;
            };
            scene.answer(next);
        }
        let next = scene.next_deadline().map_or(end, |at| at.min(end));
        scene.pass(next.since(scene.now().boot));
    }
}

// ---- inherited terms

#[test]
fn a_process_that_cannot_resume_or_confirm_its_term_does_not_hold_the_lock_forever() {
    for refused in [Operation::Resume, Operation::Confirm] {
        let (scene, saved) = leader();
        let mut scene = scene.restarted(SOON, next_life(2, saved.clone()));
        live_without(&mut scene, GIVEN_UP_BY, &[refused]);
        assert!(!scene.etcd.has_lease(lease_of(&saved)), "{refused:?}: the lock is held, but no candidate leads");
    }
}

#[test]
fn a_standby_that_cannot_confirm_a_lock_of_its_own_gives_it_up_within_a_lease() {
    let mut scene = CandidateTest::of(life(1)).heir();
    scene.rival_dies();
    // etcd elects a leader between the candidate's last keep-alive and its claim. So the candidate may lead only after
    // a confirmed renewal.
    scene.etcd.elect_leader(scene.now().boot.nanos());
    scene.answer(Operation::Claim);
    let lease = scene.my_lease();
    live_without(&mut scene, T + MILLI, &[Operation::Confirm]);
    assert!(!scene.etcd.has_lease(lease));
}

#[test]
fn the_late_resume_of_a_life_that_is_over_changes_nothing_after_the_next_one_has_moved() {
    let (scene, saved) = leader();
    let mut second = scene.restarted(SOON, next_life(2, saved.clone()));
    second.answer(Operation::Probe);
    // The request is in the queue of a stalled member. Another member would have answered the hedge.
    let late = second.take(Operation::Resume);
    let mut third = second.restarted(SOON, next_life(3, saved.clone()));
    third.answer_all();
    assert!(third.leads());
    third.apply(&late);
    third.live(K);
    assert_eq!(third.transitions(), [(PublicState::Leading, Reason::Inherited)]);
    assert_eq!(third.lead().term, saved.term);
}

#[test]
fn what_is_lost_at_the_instant_it_is_first_led_is_not_remembered() {
    let (scene, saved) = leader();
    let mut scene = scene
        .restarted(SOON, Settings { recovery: Recovery::Resume(saved.clone()), lock: LockKind::etcd(2), ..life(2) });
    // One endpoint answers everything. The other one does not answer until its probe has timed out.
    let (first, second) = (scene.take(Operation::Probe), scene.take(Operation::Probe));
    scene.deliver(&first);
    for _ in 0..20 {
        scene.catch_up();
        for operation in [
            Operation::Resume,
            Operation::KeepAlive,
            Operation::Confirm,
            Operation::Observe,
            Operation::Grant,
            Operation::Move,
        ] {
            if scene.is_pending(operation) {
                scene.answer(operation);
            }
        }
    }
    assert_eq!(scene.state(), PublicState::Starting, "it has received no answer from {:?}", second.endpoint());
    // The process is frozen past the deadline. When it continues, the deadline and the report of a watch are handled in
    // one turn of the driver, and the effects of both come after that.
    scene.etcd.delete_lock();
    scene.freeze(R);
    scene.catch_up();
    assert_eq!(scene.transitions().last(), Some(&(PublicState::Standby, Reason::LockDeleted)));
    assert_eq!(scene.saved, None);
}

#[test]
fn a_replaced_process_releases_nothing_that_its_successor_holds() {
    let (mut scene, saved) = leader();
    scene.until_next_keep_alive();
    scene.answer(Operation::KeepAlive);
    scene.event(Event::Resign { cooldown: K });
    scene.settle_answers();
    // The delete fails for now. Meanwhile another process takes over the lease.
    scene.fail(Operation::DeleteLock, CallErrorKind::Unavailable);
    another_process_resumes(&mut scene, &saved);
    scene.answer(Operation::Confirm);
    assert_eq!(scene.told(|notice| matches!(notice, Notice::Superseded)), 1);
    scene.live(K);
    assert!(scene.my_lock().is_some(), "the lock was deleted although another process leads with it");
}

#[test]
fn a_late_claim_of_a_dead_process_blocks_the_lock_for_one_lease_at_most() {
    let mut scene = CandidateTest::new().heir();
    scene.rival_dies();
    let late = scene.take(Operation::Claim);
    let mut scene = scene.restarted(SOON, life(2));
    scene.apply(&late);
    scene.live(T * 2 + K);
    assert!(scene.leads(), "{:?}", scene.view());
}

// ---- the application's health

#[test]
fn a_claim_that_wins_late_does_not_put_an_unhealthy_candidate_back_into_the_line() {
    let mut scene = healthy(AppHealthCheck::Checked).heir();
    scene.rival_dies();
    let late = scene.take(Operation::Claim);
    scene.event(Event::AppHealth(AppHealth::Unhealthy));
    scene.answer(Operation::Unregister);
    scene.apply(&late);
    scene.live(T);
    assert!(
        !scene.leads() && scene.etcd.lock().is_none(),
        "an unhealthy candidate holds the lock and blocks all others"
    );
    scene.live(T);
    let place = scene.etcd.candidate(&Identity::new(ME));
    assert!(place.is_none(), "the unhealthy candidate is still in line, so the others wait for it: {place:?}");
}

#[test]
fn an_unhealthy_candidate_whose_claim_wins_late_releases_the_lock_at_once() {
    let mut scene = healthy(AppHealthCheck::Checked).heir();
    scene.rival_dies();
    let late = scene.take(Operation::Claim);
    scene.event(Event::AppHealth(AppHealth::Unhealthy));
    let answer = scene.apply(&late);
    scene.event(answer);
    scene.answer_all();
    assert!(!scene.leads() && scene.etcd.lock().is_none());
    assert_eq!(scene.transitions(), []);
}

#[test]
fn a_candidate_that_may_not_lead_and_cannot_delete_its_lock_revokes_its_lease() {
    let mut scene = healthy(AppHealthCheck::Checked).heir();
    scene.rival_dies();
    let late = scene.take(Operation::Claim);
    let lease = scene.my_lease();
    scene.event(Event::AppHealth(AppHealth::Unhealthy));
    scene.apply(&late);
    assert_eq!(scene.my_lock().and_then(|lock| lock.lease), Some(lease));
    live_without(&mut scene, GIVEN_UP_BY, &[Operation::DeleteLock]);
    assert!(!scene.etcd.has_lease(lease), "the lock is held, but no candidate leads: {:?}", scene.view());
}

#[test]
fn health_that_flaps_leaves_a_candidate_in_line_once_and_at_its_end() {
    let mut scene = healthy(AppHealthCheck::Checked).heir();
    let place = |scene: &CandidateTest| scene.etcd.candidate(&Identity::new(ME)).map(|key| key.create_revision);
    let first = place(&scene).expect("registered");
    for round in 0..50 {
        let health = if round % 2 == 0 { AppHealth::Unhealthy } else { AppHealth::Healthy };
        scene.event(Event::AppHealth(health));
        scene.pass(MILLI);
    }
    assert!(scene.count_pending(Operation::Unregister) + scene.count_pending(Operation::Register) <= 2);
    scene.live(K);
    assert!(place(&scene).expect("the candidate has registered again") > first);
    scene.rival_dies();
    scene.live(K);
    assert!(scene.leads());
}

// ---- work

#[test]
fn a_clock_that_jumped_over_the_end_of_the_lease_leaves_the_work_no_time() {
    let mut scene = work::leader();
    let work = started(&mut scene);
    let until = scene.lead().until;
    // The machine was suspended, and its boot clock stood still. For all other machines, this much time has passed.
    let jump = T * 2;
    scene.wall_jumps(jump);
    scene.wake();
    assert!(!scene.leads());
    let end = until.boot().after(G).before(jump);
    let kill_at = stopped(&mut scene, work);
    assert!(kill_at <= end.max(scene.now().boot), "the lease has already expired: {kill_at:?}, now {:?}", scene.now());
}

#[test]
fn a_clock_that_jumped_within_the_lease_leaves_the_work_its_time_to_stop() {
    let mut scene = work::leader();
    let work = started(&mut scene);
    scene.wall_jumps(M + MILLI);
    scene.wake();
    assert!(!scene.leads());
    assert_eq!(stopped(&mut scene, work), scene.now().boot.after(G));
}
