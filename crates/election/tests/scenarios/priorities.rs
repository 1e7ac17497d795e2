//! `--priority` and `--prefer-after` in etcd.

use std::time::Duration;

use bellwether_election::etcd::Operation;
use bellwether_election::{Event, Notice, PublicState, Reason, Settings};
use bellwether_types::ids::{Identity, LeaseId, Priority};

use crate::scene::{
    CLAIM_DELAY_MAX, COOLDOWN, CandidateTest, ME, MILLI, RIVAL, RIVAL_LEASE, T, bare, candidate_lease, candidate_name,
};

const WAIT: Duration = Duration::from_mins(5);

fn with(priority: u16) -> CandidateTest {
    CandidateTest::of(Settings { priority: Priority(priority), prefer_after: Some(WAIT), ..bare() })
}

fn register(scene: &mut CandidateTest, name: &str, lease: LeaseId, priority: u16) {
    scene.rival_registers_with(name, lease, |record| record.priority = Priority(priority));
    scene.answer_all();
}

/// The leader stands down after this time, within the interval at which it reads the line.
fn assert_hands_over_after(scene: &mut CandidateTest, wait: Duration) {
    scene.live(wait - MILLI);
    assert!(scene.leads());
    for _ in 0..=T.as_secs() {
        if scene.leads() {
            scene.live(Duration::from_secs(1));
        }
    }
    assert_eq!(scene.transitions().last(), Some(&(PublicState::StandingDown, Reason::Outranked)));
    scene.settle_answers();
    scene.answer_all();
}

#[test]
fn a_higher_priority_claims_before_candidates_that_registered_earlier() {
    let mut scene = with(1).third();
    scene.etcd.revoke(RIVAL_LEASE);
    scene.answer_all();
    assert!(scene.leads());
}

#[test]
fn the_heir_gives_way_to_each_higher_priority_in_turn() {
    let mut scene = with(0).heir();
    register(&mut scene, &candidate_name(1), candidate_lease(1), 1);
    register(&mut scene, &candidate_name(2), candidate_lease(2), 2);
    scene.live(T);
    scene.rival_dies();
    scene.live(CLAIM_DELAY_MAX * 3 / 2 - MILLI);
    assert!(!scene.leads(), "if the highest has died, the second one claims within this time");
    scene.live(CLAIM_DELAY_MAX);
    assert!(scene.leads());
}

#[test]
fn the_heir_notices_a_higher_priority_at_once() {
    let mut scene = with(1).heir();
    register(&mut scene, &candidate_name(1), candidate_lease(1), 2);
    scene.rival_dies();
    scene.answer_all();
    assert!(!scene.leads());
}

#[test]
fn a_leader_hands_over_only_to_a_higher_priority_that_has_been_ready_all_the_time() {
    let mut scene = with(1).leader();
    register(&mut scene, &candidate_name(1), candidate_lease(1), 1);
    for attempt in 2..6 {
        register(&mut scene, RIVAL, candidate_lease(attempt), 2);
        scene.live(WAIT - MILLI);
        scene.etcd.revoke(candidate_lease(attempt));
    }
    register(&mut scene, RIVAL, RIVAL_LEASE, 2);
    assert_hands_over_after(&mut scene, WAIT);
    assert_eq!(scene.told(|notice| *notice == Notice::HandingOver(Identity::new(RIVAL))), 1);
}

#[test]
fn a_leader_with_a_short_wait_reads_the_line_only_once_a_second() {
    let wait = Duration::from_secs(1);
    let mut scene = CandidateTest::of(Settings { prefer_after: Some(wait), ..bare() }).leader();
    scene.answer_all();
    scene.pass(wait - MILLI);
    assert!(!scene.is_pending(Operation::Find));
    scene.pass(MILLI);
    assert!(scene.is_pending(Operation::Find));
}

#[test]
fn the_wait_doubles_until_a_successor_keeps_the_lock() {
    let mut scene = with(0).leader();
    register(&mut scene, RIVAL, RIVAL_LEASE, 1);
    for (wait, led_for) in [(WAIT, MILLI), (2 * WAIT, WAIT - MILLI), (4 * WAIT, WAIT), (WAIT, MILLI)] {
        assert_hands_over_after(&mut scene, wait);
        scene.rival_claims(RIVAL, RIVAL_LEASE);
        scene.live(led_for);
        scene.rival_dies();
        scene.answer_all();
        register(&mut scene, RIVAL, RIVAL_LEASE, 1);
    }
}

#[test]
fn a_candidate_that_has_resigned_shows_no_priority_during_its_cool_down() {
    let mut scene = with(3).leader();
    scene.event(Event::Resign { cooldown: COOLDOWN });
    scene.settle_answers();
    scene.answer_all();
    scene.rival_claims(RIVAL, RIVAL_LEASE);
    let shown = |scene: &CandidateTest| scene.etcd.candidate(&Identity::new(ME)).expect("it is in line").priority();
    scene.live(COOLDOWN - MILLI);
    assert_eq!(shown(&scene), Priority(0));
    scene.live(MILLI);
    assert_eq!(shown(&scene), Priority(3));
}
