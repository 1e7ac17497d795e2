//! Resuming the term of an earlier process.

use std::time::Duration;

use bellwether_election::{Event, Held, Recovery, SavedState, Settings};
use bellwether_types::ids::Term;
use bellwether_types::timings::{Timings, TimingsRequest};

use super::stage::{CLAIM_DELAY_MAX, LeaseCandidateTest, ME, MILLI, RIVAL, T, releases, settings, settings_with_seed};

/// The saved state of this leader.
fn memory_of(leader: &LeaseCandidateTest) -> SavedState {
    let object = leader.api.object().clone();
    let (Some(holder), Some(acquired)) = (object.spec.holder, object.spec.acquired) else {
        panic!("the lock has no holder")
    };
    let held = Held::Record { uid: object.uid, holder, acquired, claimants: Vec::new() };
    let term = leader.view().lead.expect("it leads").term;
    SavedState {
        held,
        ttl: T,
        term,
        sent: leader.now(),
        validity: settings().timings.answer_validity(),
        is_for_release: false,
    }
}

/// The next process. It has already read the object.
fn next_process(before: LeaseCandidateTest, saved: SavedState, seed: u64) -> LeaseCandidateTest {
    let settings = Settings { recovery: Recovery::Resume(saved), ..settings_with_seed(seed) };
    let mut stage = LeaseCandidateTest::of(before.api, settings);
    stage.answer();
    assert!(!stage.leads());
    stage
}

/// A leader has died: its term, and the next process.
fn successor() -> (Term, LeaseCandidateTest) {
    let leader = LeaseCandidateTest::leader();
    let saved = memory_of(&leader);
    (saved.term, next_process(leader, saved, 8))
}

fn assert_goes_on(stage: &LeaseCandidateTest, term: Term) {
    assert!(stage.leads(), "{:?}", stage.view());
    assert_eq!(stage.view().lead.expect("it leads").term, term);
}

#[test]
fn the_watch_may_tell_of_the_resumed_lock_before_the_answer_does() {
    let (term, mut stage) = successor();
    let request = stage.take();
    let answer = stage.carry_out(&request);
    stage.deliver_changes();
    stage.event(answer);
    assert_goes_on(&stage, term);
}

#[test]
fn a_lost_answer_does_not_end_the_term() {
    let (term, mut stage) = successor();
    stage.lose_answer();
    stage.live(T / 3);
    assert_goes_on(&stage, term);
}

#[test]
fn a_process_that_dies_while_it_resumes_leaves_the_term_to_the_next() {
    let leader = LeaseCandidateTest::leader();
    let saved = memory_of(&leader);
    let mut second = next_process(leader, saved.clone(), 8);
    let request = second.take();
    second.carry_out(&request);
    let mut third = next_process(second, saved.clone(), 9);
    third.answer();
    assert_goes_on(&third, saved.term);
}

#[test]
fn another_holder_ends_it() {
    let (term, mut stage) = successor();
    stage.api.rival_writes(RIVAL, T, 1);
    stage.live(T / 3);
    assert!(!stage.leads());
    assert_eq!(stage.api.holder().as_deref(), Some(RIVAL));
    stage.live(T + CLAIM_DELAY_MAX);
    assert!(stage.api.holder().is_some_and(|holder| holder.starts_with(ME)));
    assert!(stage.view().lead.expect("it leads").term > term);
}

#[test]
fn a_shorter_lease_is_written_only_when_the_earlier_answers_have_expired() {
    let leader = LeaseCandidateTest::leader();
    let saved = SavedState { validity: T * 2 / 3, ..memory_of(&leader) };
    let timings = Timings::new(TimingsRequest { lease_ttl: Some(T / 3), ..TimingsRequest::default() }).expect("valid");
    let settings = Settings { recovery: Recovery::Resume(saved.clone()), timings, ..settings_with_seed(8) };
    let mut stage = LeaseCandidateTest::of(leader.api, settings);
    for (lives, duration) in [(MILLI, T), (T / 2, T), (T / 3, T / 3)] {
        stage.live(lives);
        assert_goes_on(&stage, saved.term);
        assert_eq!(stage.api.object().spec.duration, Some(duration));
    }
}

#[test]
fn a_process_that_is_stopped_at_once_releases_the_inherited_lock() {
    for (resumes, answers) in [(true, 0), (true, 1), (true, 2), (false, 0), (false, 1)] {
        let leader = LeaseCandidateTest::leader();
        let saved = memory_of(&leader);
        let validity = saved.validity;
        let not_before = LeaseCandidateTest::standby().now().after(validity);
        let recovery = if resumes { Recovery::Resume(saved) } else { Recovery::Release { saved, not_before } };
        let mut stage = LeaseCandidateTest::of(leader.api, Settings { recovery, ..settings_with_seed(8) });
        (0..answers).for_each(|_| stage.answer());
        stage.event(Event::Stop);
        stage.settle_answers();
        stage.live(validity - MILLI);
        assert!(stage.holds(), "{resumes}, {answers}: an answer of the earlier process is still valid");
        stage.live(MILLI);
        assert!(stage.exited && !stage.holds(), "{resumes}, {answers}");
    }
}

#[test]
fn the_state_is_saved_with_each_renewal_and_deleted_before_the_release() {
    let leader = LeaseCandidateTest::leader();
    let inherited = memory_of(&leader);
    let recovery = Recovery::Resume(inherited.clone());
    let mut stage =
        LeaseCandidateTest::of(leader.api, Settings { recovery, saves_state: true, ..settings_with_seed(8) });
    assert_eq!(stage.saved, Some(inherited), "it is still right while this process starts");
    stage.live(T);
    assert_eq!(stage.saved, Some(memory_of(&stage)));
    stage.event(Event::Stop);
    stage.settle_answers();
    assert!(stage.holds() && stage.saved.is_none());
}

#[test]
fn the_inherited_state_stays_until_its_release_is_sent() {
    let leader = LeaseCandidateTest::leader();
    let saved = memory_of(&leader);
    let not_before = LeaseCandidateTest::standby().now().after(saved.validity);
    let recovery = Recovery::Release { saved: saved.clone(), not_before };
    let mut stage =
        LeaseCandidateTest::of(leader.api, Settings { recovery, saves_state: true, ..settings_with_seed(8) });
    stage.live(saved.validity - MILLI);
    assert_eq!(stage.saved, Some(saved), "if this process dies too, the next one must release");
    stage.pass(MILLI);
    assert!(releases(&stage.take()) && stage.saved.is_none());
    stage.pass(T / 3);
    assert_eq!(stage.saved, None, "that release may still arrive");
}

#[test]
fn the_inherited_state_stays_if_the_process_stops_before_its_first_read() {
    let leader = LeaseCandidateTest::leader();
    let saved = memory_of(&leader);
    let recovery = Recovery::Resume(saved.clone());
    let mut stage =
        LeaseCandidateTest::of(leader.api, Settings { recovery, saves_state: true, ..settings_with_seed(8) });
    stage.event(Event::Stop);
    stage.settle_answers();
    stage.pass(T);
    assert_eq!((stage.exited, stage.saved), (true, Some(saved)));
}

/// The stage fails a test whose candidate has a deadline that is already due.
#[test]
fn a_process_resumes_without_a_hot_loop_if_the_earlier_answers_had_no_validity() {
    let leader = LeaseCandidateTest::leader();
    let saved = SavedState { validity: Duration::ZERO, ..memory_of(&leader) };
    let mut stage = next_process(leader, saved.clone(), 8);
    stage.catch_up();
    assert_goes_on(&stage, saved.term);
}
