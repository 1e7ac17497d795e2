//! A command that keeps failing under `--restart`.

use std::time::Duration;

use bellwether_election::CommandState::{self, Failed, Starting, Succeeded, Working};
use bellwether_election::workers::{Worker, WorkerLoss, WorkerReport};
use bellwether_election::{Event, NotedStandby, Notice, PublicState, Readiness, Reason, Settings};
use bellwether_types::ids::{Identity, Nonce, Priority};

use crate::lease::stage::LeaseCandidateTest;
use crate::scene::{CandidateTest, ME, MILLI, T, bare, candidate_lease, candidate_name};

const SECOND: Duration = Duration::from_secs(1);
const FAILING: Worker = Worker::Lost(WorkerLoss::CommandFailing);

fn register(scene: &mut CandidateTest, place: usize, priority: Priority, readiness: Readiness) {
    scene.rival_registers_with(&candidate_name(place), candidate_lease(place), |record| {
        (record.priority, record.readiness) = (priority, readiness);
    });
}

fn leader_with_standby() -> CandidateTest {
    let mut scene = CandidateTest::of(Settings { priority: Priority(9), ..bare() }).leader();
    register(&mut scene, 1, Priority(5), Readiness::Unknown);
    scene
}

fn run(scene: &mut CandidateTest, state: CommandState, lasts: Duration, end: CommandState) {
    scene.event(Event::Command(state));
    scene.live(lasts);
    scene.event(Event::Command(end));
    scene.answer_all();
}

/// How many such runs fail until it stands down. `None`: it stays for longer than the longest wait.
fn failures_until_handover(scene: &mut CandidateTest, state: CommandState, lasts: Duration) -> Option<u32> {
    (1..=(Duration::from_mins(30).as_secs() / lasts.as_secs()).try_into().expect("it is small")).find(|_| {
        run(scene, state, lasts, Failed);
        !scene.leads()
    })
}

fn standby_leads(scene: &mut CandidateTest) {
    scene.settle_answers();
    scene.answer_all();
    scene.rival_claims(&candidate_name(1), candidate_lease(1));
    scene.live(T);
}

fn lock_returns(scene: &mut CandidateTest) {
    scene.etcd.revoke(candidate_lease(1));
    scene.live(T);
    assert!(scene.leads());
    register(scene, 1, Priority(5), Readiness::Unknown);
}

#[test]
fn a_leader_hands_over_after_three_failures_and_five_seconds_also_if_each_run_takes_long() {
    for (state, seconds, failures) in [(Working, 1, 6), (Working, 10, 3), (Working, 130, 3), (Starting, 400, 3)] {
        let mut scene = leader_with_standby();
        assert_eq!(failures_until_handover(&mut scene, state, seconds * SECOND), Some(failures), "{seconds}");
        assert_eq!(scene.transitions(), [(PublicState::StandingDown, Reason::NoWorker)]);
    }
}

#[test]
fn a_failing_command_hands_over_although_it_asks_as_an_owner() {
    let mut scene = leader_with_standby();
    scene.event(Event::Worker(WorkerReport { worker: Worker::Present, uses_long_polls: true }));
    assert_eq!(failures_until_handover(&mut scene, Working, 10 * SECOND), Some(3));
}

#[test]
fn a_rare_crash_moves_nothing_and_counts_once_even_if_the_first_restarts_fail() {
    let mut scene = leader_with_standby();
    for crashes in 1..=4 {
        for lasts in [Duration::from_mins(5), SECOND, SECOND, SECOND] {
            run(&mut scene, Working, lasts, Failed);
        }
        assert!(scene.leads() && scene.view().worker == Worker::Unknown);
        assert_eq!(scene.told(|notice| *notice == Notice::CommandFailed), crashes);
    }
}

#[test]
fn a_success_ends_a_row_of_failures_and_a_late_renewal_is_no_failure() {
    let mut scene = leader_with_standby();
    for end in [Failed, Failed, Succeeded, Failed, Starting, Starting, Failed] {
        run(&mut scene, Working, T, end);
    }
    assert!(scene.leads());
}

#[test]
fn without_a_ready_standby_it_stays_and_warns_once_until_one_comes() {
    let mut scene = CandidateTest::new().leader();
    register(&mut scene, 1, Priority(0), Readiness::NotReady);
    register(&mut scene, 2, Priority(0), Readiness::OfJob);
    assert_eq!(failures_until_handover(&mut scene, Working, T), None);
    assert_eq!(scene.view().worker, FAILING);
    assert_eq!(scene.told(|notice| matches!(notice, Notice::WorkerMissing { .. })), 1);
    register(&mut scene, 3, Priority(0), Readiness::Ready);
    scene.live(2 * SECOND);
    assert!(!scene.leads());
}

#[test]
fn a_command_that_has_worked_for_half_a_minute_keeps_the_lock() {
    let mut scene = CandidateTest::new().leader();
    (0..3).for_each(|_| run(&mut scene, Working, T, Failed));
    scene.event(Event::Command(Working));
    scene.live(30 * SECOND - MILLI);
    assert_eq!(scene.view().worker, FAILING);
    scene.live(MILLI);
    assert_eq!((scene.view().worker, scene.told(|notice| *notice == Notice::WorkerBack)), (Worker::Unknown, 1));
    register(&mut scene, 1, Priority(0), Readiness::Ready);
    scene.live(4 * T);
    assert!(scene.leads());
}

#[test]
fn a_command_that_fails_everywhere_moves_ever_more_rarely_until_it_has_worked_for_long() {
    let mut scene = leader_with_standby();
    for wait in [5, 10, 20, 40, 80, 160, 320, 320] {
        assert_eq!(failures_until_handover(&mut scene, Working, SECOND), Some(wait + 1));
        standby_leads(&mut scene);
        lock_returns(&mut scene);
    }
    run(&mut scene, Working, Duration::from_mins(10), Failed);
    assert_eq!(failures_until_handover(&mut scene, Working, SECOND), Some(5));
}

#[test]
fn a_standby_that_has_not_tried_comes_before_a_higher_one_that_has() {
    let mut scene = leader_with_standby();
    failures_until_handover(&mut scene, Working, T);
    standby_leads(&mut scene);
    lock_returns(&mut scene);
    register(&mut scene, 2, Priority(0), Readiness::Unknown);
    failures_until_handover(&mut scene, Working, T);
    assert_eq!(scene.told(|notice| *notice == Notice::HandingOver(Identity::new(&candidate_name(2)))), 1);
}

#[test]
fn after_the_handover_it_shows_no_worker_and_for_ten_minutes_no_priority() {
    let mut scene = leader_with_standby();
    failures_until_handover(&mut scene, Working, T);
    standby_leads(&mut scene);
    for (minutes, priority) in [(0, 0), (9, 0), (1, 9)] {
        scene.live(Duration::from_mins(minutes));
        let key = scene.etcd.candidate(&Identity::new(ME)).expect("it is in line");
        assert_eq!((key.priority(), key.has_worker()), (Priority(priority), false));
    }
    lock_returns(&mut scene);
    assert_eq!(failures_until_handover(&mut scene, Working, SECOND), Some(6), "the next try is short");
}

#[test]
fn a_record_names_the_next_standby_if_the_first_does_not_accept() {
    let mut stage = LeaseCandidateTest::leader();
    let listed = |name| NotedStandby { nonce: Some(Nonce(7)), ..NotedStandby::new(Identity::new(name), None) };
    stage.api.edit(|object| object.note.standbys = vec![listed("a"), listed("b")]);
    for _ in 0..3 {
        stage.live(3 * SECOND);
        stage.event(Event::Command(Failed));
    }
    for (time, name) in [(MILLI, "a"), (4 * SECOND, "b")] {
        stage.live(time);
        assert_eq!(stage.api.object().note.successor.as_ref().map(|it| it.identity.as_str()), Some(name));
    }
}
