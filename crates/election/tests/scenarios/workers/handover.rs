//! When the lock moves, and what a standby says. The simulation plays this with faults, and with every store.

use std::time::Duration;

use bellwether_election::etcd::Operation;
use bellwether_election::workers::{WORKER_TIMEOUT, Worker, WorkerLoss, WorkerReport};
use bellwether_election::{
    Event, Holder, NotLeading, NotedStandby, NotedTerm, Notice, PublicState, Readiness, Reason, Settings,
};
use bellwether_types::ids::{Epoch, Identity, Nonce, PodRevision, Priority, Revision};

use crate::lease::api_server::ApiServerModel;
use crate::lease::stage::{self, LeaseCandidateTest};
use crate::scene::{COOLDOWN, CandidateTest, ME, MILLI, T, bare, candidate_lease, candidate_name};

const FAILED: Worker = Worker::Lost(WorkerLoss::Failed);
const HANDS_OVER: [(PublicState, Reason); 1] = [(PublicState::StandingDown, Reason::NoWorker)];

const fn report(worker: Worker) -> Event {
    Event::Worker(WorkerReport { worker, uses_long_polls: true })
}

fn register(scene: &mut CandidateTest, place: usize, has_worker: bool, readiness: Readiness) {
    scene.rival_registers_with(&candidate_name(place), candidate_lease(place), |record| {
        (record.has_worker, record.readiness, record.priority) = (has_worker, readiness, Priority(1));
    });
}

fn leader(settings: Settings, standby_has_worker: bool) -> CandidateTest {
    let mut scene = CandidateTest::of(settings).leader();
    scene.event(report(Worker::Present));
    register(&mut scene, 1, standby_has_worker, Readiness::Unknown);
    scene
}

fn says_worker(scene: &mut CandidateTest) -> bool {
    scene.answer_all();
    scene.etcd.candidate(&Identity::new(ME)).expect("it is in line").has_worker()
}

#[test]
fn a_leader_hands_over_after_five_seconds_without_a_worker() {
    let mut scene = leader(bare(), true);
    for worker in [FAILED, Worker::Present, FAILED] {
        scene.event(report(worker));
        scene.live(WORKER_TIMEOUT - MILLI);
        assert!(scene.leads());
    }
    scene.live(MILLI);
    assert_eq!(scene.transitions(), HANDS_OVER);
}

#[test]
fn a_leader_stays_for_a_standby_without_a_worker_or_that_is_not_ready_and_warns_once() {
    let mut scene = leader(bare(), false);
    register(&mut scene, 2, true, Readiness::NotReady);
    scene.event(report(FAILED));
    scene.live(Duration::from_mins(5));
    scene.event(report(Worker::Present));
    for notice in [Notice::WorkerMissing { loss: WorkerLoss::Failed, wait: WORKER_TIMEOUT }, Notice::WorkerBack] {
        assert_eq!(scene.told(|told| *told == notice), 1, "{notice:?}");
    }
    assert!(scene.leads());
}

#[test]
fn a_return_keeps_the_lock_only_in_its_own_term() {
    let mut scene = leader(bare(), true);
    scene.event(report(Worker::Returned));
    scene.live(Duration::from_mins(5));
    assert!(scene.leads());

    let mut scene = CandidateTest::new();
    scene.event(report(Worker::Returned));
    let mut scene = scene.leader();
    register(&mut scene, 1, true, Readiness::Unknown);
    scene.live(T * 2);
    assert_eq!(scene.transitions()[..1], HANDS_OVER);
}

#[test]
fn a_leader_that_never_had_a_worker_finds_one_with_its_usual_reads() {
    let mut scene = CandidateTest::new().leader();
    register(&mut scene, 1, false, Readiness::Unknown);
    scene.live(T * 4);
    scene.pass(T / 10);
    assert!(scene.leads() && !scene.is_pending(Operation::Find));
    register(&mut scene, 2, true, Readiness::Unknown);
    scene.live(T);
    assert_eq!(scene.transitions()[..1], HANDS_OVER);
}

#[test]
fn prefer_after_leaves_a_worker_only_for_a_worker_unless_owners_use_no_long_polls() {
    for (worker, uses_long_polls, standby_has_worker, stays) in [
        (Worker::Present, true, false, true),
        (Worker::Returned, true, false, true),
        (Worker::Present, true, true, false),
        (Worker::Present, false, false, false),
        (FAILED, true, false, false),
    ] {
        let mut scene = leader(Settings { prefer_after: Some(T), ..bare() }, standby_has_worker);
        scene.event(Event::Worker(WorkerReport { worker, uses_long_polls }));
        scene.live(T * 2);
        assert_eq!(scene.transitions().is_empty(), stays, "{worker:?} {uses_long_polls} {standby_has_worker}");
    }
}

#[test]
fn a_standby_says_that_it_has_a_worker_unless_its_pod_is_a_jobs() {
    let mut scene = CandidateTest::new().heir();
    for (event, says) in [
        (report(Worker::Present), true),
        (report(FAILED), false),
        (report(Worker::Present), true),
        (Event::PodLife { ends_by: None, is_of_job: true }, false),
    ] {
        scene.event(event);
        assert_eq!(says_worker(&mut scene), says);
    }
}

#[test]
fn a_leader_says_nothing_and_after_a_resignation_not_before_its_cool_down_is_over() {
    let mut scene = leader(bare(), false);
    assert!(!says_worker(&mut scene));
    scene.event(Event::Resign { cooldown: COOLDOWN });
    scene.settle_answers();
    scene.answer_all();
    scene.rival_claims(&candidate_name(1), candidate_lease(1));
    scene.live(T / 3);
    assert!(!says_worker(&mut scene));
}

#[test]
fn a_record_names_the_successor_when_the_wait_ends() {
    let mut stage = LeaseCandidateTest::leader();
    stage.api.edit(|object| object.note.standbys = vec![listed("a", "old", true)]);
    stage.event(report(Worker::Present));
    stage.live(T / 10);
    stage.event(report(FAILED));
    stage.live(WORKER_TIMEOUT + MILLI);
    assert!(stage.api.object().note.successor.is_some());
}

#[test]
fn a_preferred_replica_that_keeps_the_lock_only_while_it_waits_for_its_worker_is_preferred_ever_later() {
    let mut scene = leader(Settings { prefer_after: Some(T), ..bare() }, true);
    scene.live(T + T / 3);
    assert!(scene.is_settling());
    scene.settle_answers();
    scene.answer_all();
    scene.rival_claims(&candidate_name(1), candidate_lease(1));
    scene.live(T * 2);
    scene.etcd.revoke(candidate_lease(1));
    scene.live(T);
    assert!(scene.leads());
    assert_eq!(scene.told(|notice| matches!(notice, Notice::PreferenceDelayed { .. })), 1);
}

#[test]
fn a_leader_whose_pod_outlasts_its_grace_period_promises_nothing_beyond_it_and_resigns() {
    let mut scene = CandidateTest::new().leader();
    scene.event(Event::PodLife { ends_by: Some(scene.now().boot.after(T)), is_of_job: false });
    scene.live(T - MILLI);
    assert_eq!(scene.view().valid_for(scene.now(), T), MILLI);
    scene.live(MILLI);
    scene.settle_answers();
    scene.live(T);
    assert_eq!(scene.view().not_leading, Some(NotLeading::PodDeleted));
}

fn listed(name: &str, revision: &str, has_worker: bool) -> NotedStandby {
    let entry = NotedStandby::new(Identity::new(name), Some(PodRevision::new(revision)));
    NotedStandby { has_worker, nonce: Some(Nonce(7)), ..entry }
}

/// The list of a record, after an old pod has had a worker for two seconds.
fn list_with_me(others: &[NotedStandby]) -> Vec<(String, bool)> {
    let mut api = ApiServerModel::new();
    api.rival_writes(stage::RIVAL, T, 1);
    api.edit(|object| {
        let term = NotedTerm::new(Holder::new(stage::RIVAL), Epoch(0), Revision(1));
        object.note.term = Some(NotedTerm { priority: Some(Priority(0)), ..term });
    });
    let mut stage =
        LeaseCandidateTest::of(api, Settings { pod_revision: Some(PodRevision::new("old")), ..stage::settings() });
    stage.live(T / 10);
    stage.api.edit(|object| object.note.standbys = others.to_vec());
    stage.event(report(Worker::Present));
    stage.live(Duration::from_secs(2));
    stage.api.object().note.standbys.iter().map(|it| (it.identity.to_string(), it.has_worker)).collect()
}

#[test]
fn in_a_full_list_a_worker_gets_a_place() {
    let entry = |name: &str, has_worker| (name.to_owned(), has_worker);
    let of = |revision| ["a", "b", "c"].map(|name| listed(name, revision, false));
    assert_eq!(list_with_me(&of("old")), [entry(ME, true), entry("a", false), entry("b", false)]);
    assert_eq!(list_with_me(&of("new")), [entry("a", false), entry("b", false), entry(ME, true)]);
}
