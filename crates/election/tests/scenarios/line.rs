//! Which standby claims first while the pods of a workload are replaced one by one: one in a pod that will stay.

use std::time::Duration;

use bellwether_election::etcd::{CANDIDATES_LISTED_MAX, Call, CallErrorKind, Operation, WatchTarget};
use bellwether_election::{Event, PublicState, Settings};
use bellwether_types::ids::{Identity, LeaseId, PodRevision};
#[cfg(feature = "sabotage")]
use bellwether_types::protections::Sabotage;

use crate::scene::{
    CLAIM_DELAY_MAX, CandidateTest, ME, Pending, RIVAL, RIVAL_LEASE, T, bare, candidate_lease, candidate_name,
};

const OLD: Option<&str> = Some("web-6c5b9d4f8d");
const NEW: Option<&str> = Some("web-7d8f4c6b9c");
const OTHER: &str = "web-2";
const OTHER_LEASE: LeaseId = LeaseId(4712);

fn of(pod_revision: Option<&str>) -> Settings {
    Settings { pod_revision: pod_revision.map(PodRevision::new), ..bare() }
}

/// A standby of this revision. Before it are a leader and this many standbys, all of the old revision.
fn behind(others: usize, pod_revision: Option<&str>) -> CandidateTest {
    let mut scene = CandidateTest::of(of(pod_revision));
    scene.rival_registers_with_revision(OLD, RIVAL, RIVAL_LEASE);
    scene.rival_claims(RIVAL, RIVAL_LEASE);
    for place in 1..=others {
        scene.rival_registers_with_revision(OLD, &candidate_name(place), candidate_lease(place));
    }
    scene.answer_all();
    assert_eq!(scene.state(), PublicState::Standby);
    scene
}

fn observations(scene: &CandidateTest) -> Vec<Call> {
    let call = |pending: &Pending| match pending {
        Pending::Call(request) if request.call.operation() == Operation::Observe => Some(request.call.clone()),
        Pending::Call(_) | Pending::KeepAlive { .. } => None,
    };
    scene.pending().iter().filter_map(call).collect()
}

#[test]
fn the_first_of_a_new_revision_claims_at_once_whoever_registered_before_it() {
    let mut scene = behind(1, NEW);
    scene.rival_dies();
    assert!(scene.is_pending(Operation::Claim));
}

#[test]
fn the_first_of_the_old_revision_lets_the_new_one_go_first_and_claims_if_that_does_not() {
    let mut scene = behind(0, OLD);
    scene.rival_registers_with_revision(NEW, OTHER, OTHER_LEASE);
    scene.answer_all();
    scene.rival_dies();
    assert!(!scene.is_pending(Operation::Claim), "the candidate of the new revision claims first");
    scene.pass(CLAIM_DELAY_MAX);
    assert!(scene.is_pending(Operation::Claim), "the other candidate has not claimed in time");
}

#[test]
fn who_knows_no_revision_does_not_ask_for_the_newest_candidate() {
    let mut scene = behind(0, None);
    scene.pass(T);
    let observed = observations(&scene);
    let asks_no_more = |call: &Call| matches!(call, Call::Observe { place: Some(place) } if !place.last);
    assert!(!observed.is_empty() && observed.iter().all(asks_no_more), "{observed:?}");
}

#[test]
fn a_new_pod_that_is_gone_again_leaves_the_old_one_first() {
    let mut scene = behind(0, OLD);
    scene.rival_registers_with_revision(NEW, OTHER, OTHER_LEASE);
    scene.answer_all();
    scene.etcd.revoke(OTHER_LEASE);
    scene.answer_all();
    scene.rival_dies();
    assert!(scene.is_pending(Operation::Claim));
}

#[test]
fn the_only_new_pod_leads_and_the_old_one_is_first_behind_it_until_the_next_new_one_comes() {
    let mut scene = behind(0, OLD);
    scene.rival_registers_with_revision(NEW, OTHER, OTHER_LEASE);
    scene.answer_all();
    scene.rival_dies();
    scene.rival_claims(OTHER, OTHER_LEASE);
    scene.answer_all();
    assert!(scene.watch_on(&WatchTarget::Line).is_some(), "it is first in line, and watches for new candidates");
    scene.rival_registers_with_revision(NEW, RIVAL, RIVAL_LEASE);
    scene.answer_all();
    assert!(scene.watch_on(&WatchTarget::Candidate(Identity::new(RIVAL))).is_some());
}

#[test]
fn a_watch_on_the_line_that_ends_is_made_anew_after_a_look() {
    let mut scene = behind(0, OLD);
    scene.end_watch(&WatchTarget::Line, CallErrorKind::Unavailable);
    scene.rival_registers_with_revision(NEW, OTHER, OTHER_LEASE);
    scene.live(Duration::from_secs(1));
    scene.rival_dies();
    assert!(!scene.is_pending(Operation::Claim), "it has read that the other candidate is in line");
}

/// The line is longer than the list that an observation returns.
#[test]
fn in_a_long_line_the_old_one_stays_behind_the_new_one_however_often_it_looks() {
    let mut scene = behind(0, OLD);
    for place in 1..=CANDIDATES_LISTED_MAX {
        scene.rival_registers_with_revision(OLD, &candidate_name(place), candidate_lease(place));
    }
    scene.rival_registers_with_revision(NEW, OTHER, OTHER_LEASE);
    scene.live(T * 3);
    scene.rival_dies();
    assert!(!scene.is_pending(Operation::Claim));
}

#[test]
fn in_a_long_line_the_first_new_one_watches_the_lock_and_claims_at_once() {
    let mut scene = behind(CANDIDATES_LISTED_MAX, NEW);
    scene.live(T * 3);
    assert!(scene.watch_on(&WatchTarget::Lock).is_some());
    scene.rival_dies();
    assert!(scene.is_pending(Operation::Claim));
}

/// A candidate that comes back may be in an old pod, or in a cool-down.
#[test]
fn a_candidate_that_rejoins_the_line_is_not_taken_for_a_new_pod() {
    let mut scene = CandidateTest::of(of(NEW)).leader();
    scene.rival_registers_with_revision(OLD, RIVAL, RIVAL_LEASE);
    scene.event(Event::Resign { cooldown: Duration::from_hours(1) });
    scene.settle_answers();
    scene.answer_all();
    let mine = scene.etcd.candidate(&Identity::new(ME)).expect("it is in line again");
    assert_eq!(mine.pod_revision(), None);
    assert!(scene.watch_on(&WatchTarget::Candidate(Identity::new(RIVAL))).is_some());
}

#[cfg(feature = "sabotage")]
#[test]
fn without_the_order_of_revisions_the_first_to_register_claims_first() {
    Sabotage::turn_on(Some(Sabotage::NoRevisionOrder));
    let mut scene = behind(1, NEW);
    scene.rival_dies();
    assert!(!scene.is_pending(Operation::Claim));
    Sabotage::turn_on(None);
}

#[test]
fn only_a_pod_of_another_revision_passes_the_heir_and_makes_it_read_the_line() {
    for (pod_revision, is_passed) in [(None, false), (OLD, false), (NEW, true)] {
        let mut scene = behind(0, OLD);
        scene.rival_registers_with_revision(pod_revision, OTHER, OTHER_LEASE);
        scene.catch_up();
        assert_eq!(scene.is_pending(Operation::Observe), is_passed, "{pod_revision:?}");
        scene.answer_all();
        scene.rival_dies();
        assert_eq!(scene.is_pending(Operation::Claim), !is_passed, "{pod_revision:?}");
    }
}
