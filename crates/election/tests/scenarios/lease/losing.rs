//! Keeping the lock, and losing it.

use std::time::Duration;

use bellwether_election::{PublicState, RecordCall};

use super::stage::{CREATION_DELAY_MAX, LeaseCandidateTest, MILLI, RIVAL, T};

#[test]
fn two_renewals_differ_by_a_second_however_soon_they_come() {
    let mut stage = LeaseCandidateTest::leader();
    stage.pass(T / 3);
    let mut last = None;
    for _ in 0..4 {
        let RecordCall::Write(write) = &stage.requests()[0].call else { panic!("{:?}", stage.requests()) };
        let renewed = write.spec.renewed.expect("a renewal has a time").unix_nanos();
        assert!(last.is_none_or(|last| renewed - last >= 1_000_000_000), "{renewed} after {last:?}");
        last = Some(renewed);
        // The renewal is lost, and the candidate tries again.
        let request = stage.take();
        stage.give_up(&request);
        stage.pass(Duration::from_millis(500));
    }
}

#[test]
fn a_leader_stops_at_once_when_the_object_names_another() {
    let mut stage = LeaseCandidateTest::leader();
    stage.api.rival_writes(RIVAL, T, 1);
    stage.deliver_changes();
    assert!(!stage.leads());
    assert_eq!(stage.view().state, PublicState::Standby);
}

#[test]
fn a_leader_whose_watch_is_silent_learns_it_from_its_renewal() {
    let mut stage = LeaseCandidateTest::leader();
    stage.api.rival_writes(RIVAL, T, 1);
    stage.pass(T / 3);
    stage.answer();
    assert_eq!(
        stage.requests()[0].call,
        RecordCall::Read,
        "the conflict may come from a change of the line, so it reads the object"
    );
    stage.answer();
    assert!(!stage.leads());
}

#[test]
fn a_change_of_the_line_costs_a_leader_nothing() {
    let mut stage = LeaseCandidateTest::leader();
    let term = stage.view().lead.expect("it leads").term;
    stage.api.edit(|object| object.note.standbys.clear());
    stage.pass(T / 3);
    stage.catch_up();
    assert_eq!(stage.view().lead.expect("it leads").term, term);
}

#[test]
fn the_holder_of_a_deleted_object_is_waited_for() {
    let mut stage = LeaseCandidateTest::standby();
    stage.live(T / 3);
    stage.api.delete();
    stage.live(T * 2 / 3 - MILLI);
    assert!(!stage.api.exists(), "the holder may not know of the deletion yet");
    stage.live(CREATION_DELAY_MAX + MILLI);
    assert!(stage.leads());
}

#[test]
fn the_holder_before_is_waited_for_when_the_object_is_deleted_twice() {
    let mut stage = LeaseCandidateTest::standby();
    stage.api.delete();
    stage.api.rival_writes("short", Duration::from_secs(2), 1);
    stage.api.delete();
    stage.live(T - MILLI);
    assert!(!stage.holds(), "the lease of the first holder has not expired yet");
    stage.live(CREATION_DELAY_MAX + MILLI);
    assert!(stage.leads());
}

#[test]
fn the_holder_of_a_deleted_object_does_not_wait_for_itself() {
    let mut stage = LeaseCandidateTest::leader();
    let term = stage.view().lead.expect("it leads").term;
    stage.api.delete();
    stage.live(Duration::from_secs(2));
    assert!(stage.view().lead.expect("it leads").term > term);
}

#[test]
fn a_former_holder_waits_if_another_may_have_held_the_deleted_object() {
    let mut stage = LeaseCandidateTest::leader();
    stage.silence_watch();
    stage.pass(T * 2);
    stage.api.rival_writes(RIVAL, T, 1);
    stage.api.delete();
    stage.live(T - MILLI);
    assert!(!stage.holds());
}

#[test]
fn the_wait_ends_when_the_holder_of_the_deleted_object_has_held_the_new_one() {
    let mut stage = LeaseCandidateTest::standby();
    stage.api.delete();
    stage.api.rival_writes(RIVAL, T, 2);
    stage.api.edit(|object| object.spec.holder = None);
    stage.live(CREATION_DELAY_MAX);
    assert!(stage.leads());
}

#[test]
fn a_deleted_object_blocks_for_a_minute_at_most_and_the_status_says_so() {
    let mut stage = LeaseCandidateTest::standby();
    stage.api.rival_writes(RIVAL, Duration::from_hours(1), 2);
    stage.api.delete();
    stage.live(Duration::from_secs(59));
    let why = stage.view().not_leading.as_ref().expect("it waits").sentence();
    assert!(why.contains("deleted") && why.contains("web-0") && why.contains("60 s"), "{why}");
    stage.live(Duration::from_secs(2));
    assert!(stage.leads());
}

#[test]
fn no_duration_blocks_for_more_than_an_hour() {
    let mut stage = LeaseCandidateTest::standby();
    stage.api.rival_writes(RIVAL, Duration::from_hours(10_000), 2);
    stage.live(Duration::from_hours(1) - MILLI);
    assert!(!stage.holds());
    stage.live(CREATION_DELAY_MAX);
    assert!(stage.leads());
}

#[test]
fn a_change_by_another_program_confirms_no_renewal() {
    let mut stage = LeaseCandidateTest::leader();
    let until = stage.until();
    stage.pass(T / 3);
    stage.api.edit(|_| {});
    stage.deliver_changes();
    assert_eq!(stage.until(), until);
}

#[test]
fn an_older_answer_does_not_undo_what_the_watch_has_shown() {
    let mut stage = LeaseCandidateTest::leader();
    stage.pass(T / 3);
    let renewal = stage.take();
    let older = stage.carry_out(&renewal);
    stage.api.rival_writes(RIVAL, T, 1);
    stage.deliver_changes();
    stage.event(older);
    assert!(!stage.leads() && stage.view().leader.is_some());
}

#[test]
fn a_lock_whose_claim_was_edited_is_kept_until_the_answers_have_expired() {
    let mut stage = LeaseCandidateTest::leader();
    stage.api.edit(|object| object.spec.acquired = None);
    stage.live(Duration::from_secs(1) - MILLI);
    assert!(!stage.leads() && stage.holds());
    stage.live(MILLI);
    assert!(!stage.holds());
}
