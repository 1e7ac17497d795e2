//! What the state of the pods changes, with a lock in etcd.

use std::time::Duration;

use bellwether_election::etcd::{CANDIDATES_LISTED_MAX, Call, CandidateKey, CandidateRecord, Operation};
use bellwether_election::workers::{Worker, WorkerReport};
use bellwether_election::{
    Event, LockCheck, NotLeading, PodCondition, PublicState, Readiness, Reason, SERVED_TIME_MIN,
    SILENT_KUBELET_TIMEOUT, Settings, UNREADY_TIMEOUT,
};
use bellwether_types::ids::{Identity, PodRevision, Priority};

use crate::scene::{
    CLAIM_DELAY_MAX, CandidateTest, ME, MILLI, RIVAL, RIVAL_LEASE, T, bare, candidate_lease, candidate_name,
};

/// The longest time that a pod which is not ready lets the ready ones go first.
const NOT_READY_DELAY_MAX: Duration = Duration::from_millis(600);

fn with(condition: PodCondition) -> CandidateTest {
    let mut scene = CandidateTest::of(Settings { pod_revision: Some(PodRevision::new("new")), ..bare() });
    scene.event(Event::PodCondition(condition));
    scene
}

fn register(scene: &mut CandidateTest, place: usize, readiness: Readiness) {
    scene.rival_registers_with(&candidate_name(place), candidate_lease(place), |record| record.readiness = readiness);
}

fn key(scene: &CandidateTest, name: &str) -> CandidateKey {
    scene.etcd.candidate(&Identity::new(name)).expect("it is in line").clone()
}

fn amend(scene: &mut CandidateTest, place: usize, readiness: Readiness) {
    let CandidateKey { mod_revision: replaces, record, .. } = key(scene, &candidate_name(place));
    let record = CandidateRecord { readiness, ..record.expect("it has a record") };
    scene.rival_calls(&candidate_name(place), &Call::Amend { lease: candidate_lease(place), replaces, record });
    scene.answer_all();
}

fn claims_at_once(mut scene: CandidateTest) -> bool {
    scene.answer_all();
    scene.rival_dies();
    scene.is_pending(Operation::Claim)
}

#[test]
fn a_new_pod_that_is_not_ready_claims_only_after_a_ready_one_has_had_its_turn() {
    let mut scene = with(PodCondition::NotReady).behind(2);
    scene.rival_dies();
    scene.live(CLAIM_DELAY_MAX * 2);
    assert!(!scene.leads());
    scene.live(NOT_READY_DELAY_MAX - CLAIM_DELAY_MAX * 2);
    assert!(scene.leads(), "the ready one may have died");
}

#[test]
fn a_pod_that_becomes_ready_keeps_its_place_and_its_revision() {
    let mut scene = with(PodCondition::NotReady).behind(2);
    let before = key(&scene, ME);
    scene.event(Event::PodCondition(PodCondition::Ready));
    scene.answer_all();
    let after = key(&scene, ME);
    assert_eq!((after.create_revision, after.readiness()), (before.create_revision, Readiness::Ready));
    assert!(claims_at_once(scene));
}

#[test]
fn a_change_that_is_undone_while_its_answer_is_lost_does_not_stay_in_the_key() {
    let mut scene = with(PodCondition::NotReady).heir();
    scene.event(Event::PodCondition(PodCondition::Ready));
    scene.unheard(MILLI);
    scene.event(Event::PodCondition(PodCondition::NotReady));
    scene.live(T / 3);
    assert_eq!(key(&scene, ME).readiness(), Readiness::NotReady);
}

#[test]
fn the_heir_follows_the_readiness_of_the_others_at_once() {
    use Readiness::{NotReady, Ready};
    for (registered, changes, is_heir) in [
        (NotReady, vec![], true),
        (Ready, vec![], false),
        (NotReady, vec![Ready], false),
        (Ready, vec![NotReady], true),
    ] {
        let mut scene = with(PodCondition::NotReady).heir();
        register(&mut scene, 1, registered);
        scene.answer_all();
        for readiness in &changes {
            amend(&mut scene, 1, *readiness);
        }
        assert_eq!(claims_at_once(scene), is_heir, "{registered:?}, then {changes:?}");
    }
}

#[test]
fn in_a_line_that_no_read_shows_completely_an_heir_that_is_not_ready_waits() {
    let mut scene = with(PodCondition::NotReady).heir();
    (1..CANDIDATES_LISTED_MAX).for_each(|place| register(&mut scene, place, Readiness::NotReady));
    scene.live(T);
    assert!(!claims_at_once(scene));
}

#[test]
fn a_leader_that_has_never_been_ready_stays_although_a_standby_is() {
    let mut scene = with(PodCondition::NotReady).leader();
    register(&mut scene, 1, Readiness::Ready);
    scene.live(Duration::from_mins(5));
    assert_eq!((scene.leads(), scene.transitions()), (true, vec![]));
}

/// A leader in etcd reads the line once a second while it seeks a successor.
const SEARCH_TIME: Duration = Duration::from_secs(1);

/// A leader whose pod has been ready for this long, and now is not. One standby is ready.
fn unready_after(served: Duration) -> CandidateTest {
    let mut scene = with(PodCondition::Ready).leader();
    register(&mut scene, 1, Readiness::Ready);
    scene.live(served);
    scene.event(Event::PodCondition(PodCondition::NotReady));
    scene
}

#[track_caller]
fn hands_over_after(scene: &mut CandidateTest, wait: Duration, reason: Reason) {
    let before = scene.transitions().len();
    scene.live(wait - MILLI);
    assert!(scene.leads());
    scene.live(SEARCH_TIME + MILLI);
    assert_eq!(scene.transitions().get(before), Some(&(PublicState::StandingDown, reason)));
}

#[test]
fn a_leader_that_has_become_unready_waits_and_then_hands_over() {
    hands_over_after(&mut unready_after(SERVED_TIME_MIN), UNREADY_TIMEOUT, Reason::PodNotReady);
}

#[test]
fn only_the_time_of_this_term_counts_as_served_but_all_of_it() {
    let mut scene = with(PodCondition::Ready).heir();
    scene.live(SERVED_TIME_MIN * 2);
    scene.rival_dies();
    scene.answer_all();
    register(&mut scene, 1, Readiness::Ready);
    scene.live(SERVED_TIME_MIN - SEARCH_TIME);
    scene.event(Event::PodCondition(PodCondition::NotReady));
    scene.live(Duration::from_mins(5));
    assert!(scene.leads());
    scene.event(Event::PodCondition(PodCondition::Ready));
    scene.live(SEARCH_TIME);
    scene.event(Event::PodCondition(PodCondition::NotReady));
    hands_over_after(&mut scene, UNREADY_TIMEOUT, Reason::PodNotReady);
}

#[test]
fn an_unready_leader_stays_unless_one_standby_is_ready_for_the_whole_wait() {
    let mut scene = unready_after(SERVED_TIME_MIN);
    register(&mut scene, 2, Readiness::NotReady);
    for (ready, other) in [(2, 1), (1, 2), (2, 1)] {
        scene.live(UNREADY_TIMEOUT - SEARCH_TIME * 2);
        amend(&mut scene, ready, Readiness::Ready);
        amend(&mut scene, other, Readiness::Unknown);
    }
    hands_over_after(&mut scene, UNREADY_TIMEOUT, Reason::PodNotReady);
}

#[test]
fn an_unready_leader_stays_while_it_cannot_read_its_pod() {
    let mut scene = unready_after(SERVED_TIME_MIN);
    scene.live(UNREADY_TIMEOUT - MILLI);
    scene.event(Event::PodCondition(PodCondition::WasNotReady));
    scene.live(Duration::from_mins(5));
    scene.event(Event::PodCondition(PodCondition::NotReady));
    hands_over_after(&mut scene, UNREADY_TIMEOUT, Reason::PodNotReady);
}

#[test]
fn an_unready_leader_stays_while_its_pod_is_being_deleted() {
    let mut scene = unready_after(SERVED_TIME_MIN);
    scene.live(UNREADY_TIMEOUT - MILLI);
    scene.event(Event::PodDeleted { deadline: scene.now().boot.after(Duration::from_mins(10)) });
    scene.live(Duration::from_mins(5));
    assert_eq!((scene.leads(), scene.transitions()), (true, vec![]));
}

#[test]
fn an_unready_leader_with_a_worker_hands_over_only_to_a_standby_with_one() {
    let mut scene = unready_after(SERVED_TIME_MIN);
    scene.event(Event::Worker(WorkerReport { worker: Worker::Present, uses_long_polls: true }));
    scene.live(Duration::from_mins(5));
    scene.rival_registers_with(&candidate_name(2), candidate_lease(2), |record| {
        (record.readiness, record.has_worker) = (Readiness::Ready, true);
    });
    hands_over_after(&mut scene, UNREADY_TIMEOUT, Reason::PodNotReady);
}

#[test]
fn the_wait_of_an_unready_leader_doubles_until_a_term_has_served_for_long() {
    let mut scene = unready_after(SERVED_TIME_MIN);
    for (factor, served_next) in [(1, 1), (2, 1), (4, 1), (8, 1), (16, 1), (16, 10), (1, 1), (2, 1)] {
        hands_over_after(&mut scene, UNREADY_TIMEOUT * factor, Reason::PodNotReady);
        // The successor never claims the lock, so this candidate gets it back.
        scene.settle_answers();
        scene.live(T);
        assert!(scene.leads());
        scene.event(Event::PodCondition(PodCondition::Ready));
        scene.live(Duration::from_mins(served_next));
        scene.event(Event::PodCondition(PodCondition::NotReady));
    }
}

#[test]
fn a_candidate_that_has_never_read_its_pod_ranks_as_unready_and_leads_until_a_standby_is_ready() {
    let mut scene = with(PodCondition::NeverRead).leader();
    assert_eq!(key(&scene, ME).readiness(), Readiness::NotReady);
    // This is what the others say in an outage of the API server.
    register(&mut scene, 1, Readiness::Unknown);
    register(&mut scene, 2, Readiness::NotReady);
    scene.live(Duration::from_mins(5));
    amend(&mut scene, 1, Readiness::Ready);
    hands_over_after(&mut scene, UNREADY_TIMEOUT, Reason::PodUnread);
}

#[test]
fn a_leader_keeps_its_readiness_up_to_date_and_its_term() {
    let mut scene = with(PodCondition::NotReady).leader();
    scene.event(Event::PodCondition(PodCondition::Ready));
    scene.live(T);
    let record = key(&scene, ME).record.expect("it has a record");
    assert_eq!((record.readiness, record.leading_since.is_some()), (Readiness::Ready, true));
    assert_eq!(scene.transitions(), []);
}

#[test]
fn a_leader_whose_kubelet_is_silent_waits_and_then_hands_over() {
    let mut scene = with(PodCondition::Ready).leader();
    register(&mut scene, 1, Readiness::Ready);
    // The wait begins again after the kubelet was back.
    for condition in [PodCondition::KubeletSilent, PodCondition::Ready, PodCondition::KubeletSilent] {
        scene.event(Event::PodCondition(condition));
        scene.live(SILENT_KUBELET_TIMEOUT - MILLI);
        assert!(scene.leads());
    }
    scene.live(MILLI);
    assert_eq!(scene.transitions(), [(PublicState::StandingDown, Reason::KubeletSilent)]);
}

#[test]
fn a_leader_whose_kubelet_is_silent_stays_until_a_standby_says_that_it_is_ready() {
    let mut scene = with(PodCondition::KubeletSilent).leader();
    register(&mut scene, 1, Readiness::Unknown);
    register(&mut scene, 2, Readiness::NotReady);
    scene.live(Duration::from_mins(5));
    assert!(scene.leads());
    amend(&mut scene, 2, Readiness::Ready);
    scene.live(T);
    assert!(!scene.leads());
}

#[test]
fn prefer_after_skips_a_higher_priority_that_is_not_ready() {
    let mut scene = CandidateTest::of(Settings { prefer_after: Some(T), ..bare() }).leader();
    scene.rival_registers_with(&candidate_name(1), candidate_lease(1), |record| {
        (record.priority, record.readiness) = (Priority(1), Readiness::NotReady);
    });
    scene.live(T * 4);
    assert!(scene.leads());
    amend(&mut scene, 1, Readiness::Ready);
    scene.live(T * 2);
    assert_eq!(scene.transitions().first(), Some(&(PublicState::StandingDown, Reason::Outranked)));
}

#[test]
fn a_standby_whose_pod_is_deleted_leaves_the_line() {
    let mut scene = CandidateTest::new().heir();
    scene.event(Event::PodDeleted { deadline: scene.now().boot.after(T * 4) });
    scene.rival_dies();
    scene.live(T);
    assert_eq!(scene.etcd.candidate(&Identity::new(ME)), None);
    assert_eq!(scene.view().not_leading, Some(NotLeading::PodDeleted));
}

#[test]
fn a_leader_whose_pod_is_deleted_goes_on_until_the_earliest_deadline() {
    let mut scene = CandidateTest::new().leader();
    for grace_period in [T * 4, T * 2, T * 3] {
        scene.event(Event::PodDeleted { deadline: scene.now().boot.after(grace_period) });
    }
    scene.live(T * 2 - MILLI);
    assert!(scene.leads());
    scene.live(MILLI);
    scene.settle_answers();
    scene.live(T);
    assert_eq!((scene.leads(), scene.etcd.lock()), (false, None));
}

#[test]
fn a_candidate_joins_after_its_check_and_leads_only_while_it_knows_of_no_other_lock() {
    let mut scene = CandidateTest::of(Settings { lock_check: LockCheck::Pending, ..bare() });
    scene.live(T);
    assert_eq!((scene.state(), scene.etcd.candidate(&Identity::new(ME))), (PublicState::Starting, None));
    scene.event(Event::LockChecked(LockCheck::Passed));
    let mut scene = scene.leader();
    scene.event(Event::LockChecked(LockCheck::Failed(RIVAL.into())));
    scene.settle_answers();
    scene.rival_registers(RIVAL, RIVAL_LEASE);
    scene.live(T);
    assert_eq!(scene.view().not_leading, Some(NotLeading::OtherLock(RIVAL.into())));
    scene.event(Event::LockChecked(LockCheck::Passed));
    scene.live(T);
    assert!(scene.leads());
}

/// What the view says about a second lock before the check of the pods, after it, and while its result ends a term.
fn second_locks() -> [Option<NotLeading>; 3] {
    let mut scene = CandidateTest::of(Settings { lock_check: LockCheck::Pending, ..bare() });
    let unchecked = scene.view().second_lock.clone();
    scene.event(Event::LockChecked(LockCheck::Passed));
    let mut scene = scene.leader();
    let passed = scene.view().second_lock.clone();
    scene.event(Event::LockChecked(LockCheck::Failed(RIVAL.into())));
    assert_eq!(scene.view().not_leading, Some(NotLeading::StandingDown));
    [unchecked, passed, scene.view().second_lock.clone()]
}

#[test]
fn the_view_shows_a_second_lock_before_the_check_and_while_the_leader_stands_down() {
    assert_eq!(second_locks(), [Some(NotLeading::Starting), None, Some(NotLeading::OtherLock(RIVAL.into()))]);
}

#[cfg(feature = "sabotage")]
#[test]
fn control_without_that_the_state_hides_a_second_lock() {
    use bellwether_types::protections::Sabotage;
    Sabotage::turn_on(Some(Sabotage::HiddenSecondLock));
    assert_eq!(second_locks(), [None, None, None]);
}

fn of_job() -> CandidateTest {
    CandidateTest::of(Settings { is_of_job: true, ..bare() })
}

#[test]
fn a_jobs_pod_claims_only_when_a_leader_that_has_resigned_would_be_back() {
    let mut scene = of_job().heir();
    scene.rival_dies();
    scene.live(Duration::from_secs(2));
    assert!(!scene.leads());
    scene.live(Duration::from_secs(2));
    assert!(scene.leads());
}

#[test]
fn a_jobs_pod_hands_over_to_any_other_pod_but_not_to_one_of_a_job() {
    use Readiness::{NotReady, OfJob, Ready, Unknown};
    for (other, stays) in [(OfJob, true), (NotReady, false), (Unknown, false), (Ready, false)] {
        let mut scene = CandidateTest::new().leader();
        scene.event(Event::PodLife { ends_by: None, is_of_job: true });
        register(&mut scene, 1, other);
        scene.live(T);
        let expected = (!stays).then_some((PublicState::StandingDown, Reason::JobPod));
        assert_eq!(scene.transitions().first().copied(), expected, "{other:?}");
    }
}

#[test]
fn a_standby_has_time_to_find_out_that_its_pod_is_a_jobs() {
    let mut scene = CandidateTest::new().leader();
    register(&mut scene, 1, Readiness::Unknown);
    scene.event(Event::PodLife { ends_by: None, is_of_job: true });
    scene.live(Duration::from_millis(1500));
    amend(&mut scene, 1, Readiness::OfJob);
    scene.live(T);
    assert_eq!(scene.transitions(), []);
}

#[test]
fn prefer_after_hands_over_to_a_jobs_pod_only_from_another_one() {
    for is_of_job in [false, true] {
        let mut scene = CandidateTest::of(Settings { prefer_after: Some(T), ..bare() }).leader();
        scene.event(Event::PodLife { ends_by: None, is_of_job });
        scene.rival_registers_with(&candidate_name(1), candidate_lease(1), |record| {
            (record.priority, record.readiness) = (Priority(1), Readiness::OfJob);
        });
        scene.live(T * 2);
        assert_eq!(scene.transitions().is_empty(), !is_of_job);
    }
}
