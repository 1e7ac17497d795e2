//! Tests of the judge in `features.rs`: for each invariant a history that must pass, and the nearest one that must not.

use bellwether_election::{AppHealth, AppHealthCheck, Event, PublicState};
use bellwether_types::ids::OpId;
use bellwether_types::time::{ClockReading, Instant, Until, WallTime};

use super::tests::{JudgeFixture, SECOND, key, lease, term, violated_invariant};
use super::*;
use crate::world::{Guardian, GuardianInstant, Pause};

const CHILD_INVARIANT: &str = "child_runs_only_inside_a_term";
const NOW: u64 = 5 * SECOND;
const STOP_TIME: Duration = Duration::from_secs(2);

/// A running command of this term.
fn running(term: Term) -> Guardian {
    let reading = ClockReading { boot: Instant::from_nanos(0), wall: WallTime::from_unix_nanos(0) };
    let until = Until::from_renewal(reading, Duration::from_hours(1), Duration::ZERO);
    let mut guardian = Guardian::new(0, (OpId(1), term, until), STOP_TIME, 0);
    guardian.look(GuardianInstant { now: 0, reading, takes: 0 });
    assert!(guardian.is_running());
    guardian
}

/// The first sidecar leads term 10, and its command runs.
fn working() -> JudgeFixture {
    let mut fixture = JudgeFixture::with_a_leader();
    fixture.nodes[0].guardians.push(running(term(0, 10)));
    fixture.nodes[0].features.works = true;
    look(&fixture, NOW).expect("the command runs within its term");
    fixture
}

fn look(fixture: &JudgeFixture, now: u64) -> InvariantResult {
    fixture.judge.check_work_and_applications(now, &fixture.nodes, fixture.lock.as_ref())
}

#[test]
fn a_command_without_its_lock_is_a_violation() {
    for lock in [None, Some(key(1, 20)), Some(key(0, 20))] {
        let mut fixture = working();
        fixture.lock = lock;
        assert_eq!(violated_invariant(&look(&fixture, NOW)), CHILD_INVARIANT);
    }
}

#[test]
fn two_commands_at_once_are_a_violation() {
    for (node, token) in [(0, 10), (0, 20), (1, 20), (1, 10)] {
        let mut fixture = working();
        fixture.nodes[node].guardians.push(running(term(0, token)));
        assert_eq!(violated_invariant(&look(&fixture, NOW)), CHILD_INVARIANT);
    }
}

#[test]
fn a_command_next_to_another_leader_is_a_violation() {
    let mut fixture = working();
    fixture.change_leader(7 * SECOND, 1, term(0, 20)).expect("the old leader's answers have expired");
    // The key stays that of the first leader, so that only the second leader's answer shows the violation.
    fixture.lock = Some(key(0, 10));
    assert_eq!(violated_invariant(&look(&fixture, 7 * SECOND)), CHILD_INVARIANT);
}

#[test]
fn a_command_in_a_stopped_guest_is_excused_until_shortly_after_the_stop() {
    let mut fixture = working();
    fixture.lock = None;
    fixture.nodes[0].pause = Some(Pause { until: 9 * SECOND, guest: true });
    look(&fixture, NOW).unwrap();
    fixture.nodes[0].pause = Some(Pause { until: 9 * SECOND, guest: false });
    assert_eq!(violated_invariant(&look(&fixture, NOW)), CHILD_INVARIANT, "a stopped process is not a stopped command");
    fixture.nodes[0].guest_excused_until = NOW;
    look(&fixture, NOW).unwrap();
    assert_eq!(violated_invariant(&look(&fixture, NOW + 1)), CHILD_INVARIANT);
}

#[test]
fn after_the_loss_of_the_lock_a_command_runs_no_longer_than_the_confirmed_lease() {
    let taken = NOW + 1;
    let mut fixture = JudgeFixture::with_lock_taken_away(taken);
    fixture.nodes[0].guardians.push(running(term(0, 10)));
    // The TTL, less three quarters of the margin.
    let most = nanos_of(12_750);
    look(&fixture, taken + most).unwrap();
    assert_eq!(violated_invariant(&look(&fixture, taken + most + 1)), "work_ends_with_the_report_and_the_stop_time");
}

fn nanos_of(milliseconds: u64) -> u64 {
    milliseconds * 1_000_000
}

#[test]
fn releasing_the_lock_while_the_command_runs_is_a_violation() {
    let calls = [
        Call::DeleteLock { create_revision: Revision(10), lease: lease(0), leaves_line: false },
        Call::Revoke { lease: lease(0) },
    ];
    for call in calls {
        let mut fixture = working();
        assert_eq!(
            violated_invariant(&fixture.judge.check_call(&fixture.nodes, 0, &call, NOW)),
            CHILD_INVARIANT,
            "{call:?}"
        );
        fixture.nodes[0].guardians.clear();
        fixture.judge.check_call(&fixture.nodes, 0, &call, NOW).unwrap();
    }
    // Another lease, or an old key: this term does not depend on them.
    let fixture = working();
    for call in [
        Call::Revoke { lease: lease(1) },
        Call::DeleteLock { create_revision: Revision(9), lease: lease(0), leaves_line: false },
    ] {
        fixture.judge.check_call(&fixture.nodes, 0, &call, NOW).unwrap();
    }
}

#[test]
fn a_command_that_runs_after_the_reported_end_of_its_term_is_a_violation() {
    let name = "the_report_stops_the_work";
    the_report_stops_the_work(0, Some(term(0, 10)), Some(Revision(9))).unwrap();
    the_report_stops_the_work(0, None, Some(Revision(10))).unwrap();
    assert_eq!(violated_invariant(&the_report_stops_the_work(0, Some(term(0, 10)), Some(Revision(10)))), name);
}

#[test]
fn only_a_healthy_or_resuming_candidate_may_answer_200() {
    for (shown, resumes, holds) in [
        (Some(AppHealth::Healthy), false, true),
        (Some(AppHealth::Unhealthy), true, false),
        (None, true, true),
        (None, false, false),
    ] {
        let mut fixture = JudgeFixture::with_a_leader();
        fixture.nodes[0].features.application = AppHealthCheck::Checked;
        let process = fixture.process(0);
        (process.shown, process.resumes) = (shown, resumes);
        let verdict = look(&fixture, NOW);
        assert_eq!(verdict.is_ok(), holds, "{shown:?}, resumes {resumes}");
        assert!(holds || violated_invariant(&verdict) == "only_the_healthy_lead");
    }
}

#[test]
fn the_lock_is_released_after_the_application_ends_or_the_drain_timeout() {
    let release = Call::Revoke { lease: lease(0) };
    // The default drain is 10 s.
    for (gone, after, holds) in [(false, 10 * SECOND, true), (false, 10 * SECOND - 1, false), (true, 0, true)] {
        let mut fixture = JudgeFixture::with_a_leader();
        fixture.nodes[0].features.application = AppHealthCheck::Checked;
        let told = fixture.nodes[0].clock.reading(NOW).boot;
        let process = fixture.process(0);
        (process.stop_told, process.app_gone) = (Some(told), gone);
        let verdict = fixture.judge.check_call(&fixture.nodes, 0, &release, NOW + after);
        assert_eq!(verdict.is_ok(), holds, "gone {gone}, {after} later");
        assert!(holds || violated_invariant(&verdict) == "lock_is_held_until_the_application_has_gone");
    }
}

#[test]
fn an_observer_reads_and_does_nothing_else() {
    let mut fixture = JudgeFixture::without_leader();
    fixture.nodes[2].features.observes = true;
    let judge = |call: &Call| fixture.judge.check_call(&fixture.nodes, 2, call, NOW);
    judge(&Call::Observe { place: None }).unwrap();
    judge(&Call::Probe).unwrap();
    for call in [Call::Confirm, Call::Revoke { lease: lease(2) }, Call::Grant { lease: lease(2), ttl: STOP_TIME }] {
        assert_eq!(violated_invariant(&judge(&call)), "observers_only_read", "{call:?}");
    }
}

#[test]
fn at_rest_a_leader_works_and_observers_name_it() {
    let mut fixture = working();
    leader_works_at_rest(&fixture.nodes[0], 0).unwrap();
    fixture.nodes[0].life = 1;
    assert_eq!(
        violated_invariant(&leader_works_at_rest(&fixture.nodes[0], 0)),
        "leader_works_at_rest",
        "an earlier life's"
    );
    fixture.nodes[0].features.works = false;
    leader_works_at_rest(&fixture.nodes[0], 0).unwrap();

    observers_name_the_leader(&fixture.nodes, 0).unwrap();
    fixture.nodes[2].features.observes = true;
    assert_eq!(violated_invariant(&observers_name_the_leader(&fixture.nodes, 0)), "observers_name_the_leader");

    nobody_leads_when_all_are_ill(false, &fixture.nodes).unwrap();
    assert_eq!(
        violated_invariant(&nobody_leads_when_all_are_ill(true, &fixture.nodes)),
        "nobody_leads_when_all_are_ill"
    );
}

// ---- superseded_ends_by_until

/// The second process of the first candidate is node 2. Both lead term 10 with the same lease.
fn superseded(at: u64) -> JudgeFixture {
    let mut fixture = JudgeFixture::without_leader();
    fixture.judge.facts.twin = Some(2);
    fixture.nodes[2].identity = fixture.nodes[0].identity.clone();
    fixture.lock_becomes(0, Some(key(0, 10))).expect("the lock was free");
    fixture.judge.record_key_writer(0, 0);
    fixture.leads(0, term(0, 10), 1000 * SECOND);
    fixture.look(at - 1).expect("there is one leader");
    fixture.judge.record_key_writer(at, 2);
    fixture.leads(2, term(0, 10), 1000 * SECOND);
    fixture
}

#[test]
fn a_superseded_process_answers_no_longer_than_its_last_renewal_allows() {
    let most = nanos_of(12_750);
    superseded(NOW).look(NOW + most).unwrap();
    assert_eq!(violated_invariant(&superseded(NOW).look(NOW + most + 1)), "superseded_ends_by_until");
}

#[test]
fn only_one_leader_may_answer_besides_a_superseded_process() {
    let mut fixture = superseded(NOW);
    fixture.leads(1, term(0, 20), 1000 * SECOND);
    assert_eq!(violated_invariant(&fixture.look(NOW + 1)), "at_most_one_leader_answers");
}

#[test]
fn the_time_of_a_stop_is_recorded_only_for_a_leader() {
    let mut fixture = JudgeFixture::without_leader();
    assert_ne!(fixture.process(0).candidate.view().state, PublicState::Leading);
    fixture.nodes[0].handle(NOW, Some(Event::Stop));
    assert_eq!(fixture.process(0).stop_told, None);
}
