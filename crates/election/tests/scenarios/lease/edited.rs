//! Somebody changes the holder of a sidecar's term, or deletes the object.

use std::time::Duration;

use bellwether_election::{Event, FOREIGN_SILENCE_MAX, Holder, NotLeading, Reason, RecordSpec, Settings};
use bellwether_types::time::WallTime;
use bellwether_types::timings::{Timings, TimingsRequest};

use super::api_server::ApiServerModel;
use super::stage::{
    CLAIM_DELAY_MAX, CREATION_DELAY_MAX, LeaseCandidateTest, MILLI, QUEUED_CLAIM_DELAY_MAX, RIVAL, T,
    settings_with_seed,
};

/// The default `--answer-validity`.
const VALIDITY: Duration = Duration::from_secs(1);

/// A new process. It finds what this edit has left of a sidecar's claim.
fn next_after(edit: impl FnOnce(&mut RecordSpec, Holder)) -> LeaseCandidateTest {
    let (mut api, settings) = (LeaseCandidateTest::leader().api, settings_with_seed(8));
    api.edit(|object| edit(&mut object.spec, Holder::of(&settings.identity, settings.nonce)));
    LeaseCandidateTest::of(api, settings)
}

fn assert_waits_for_a_lease(stage: &mut LeaseCandidateTest) {
    stage.live(T - MILLI);
    assert!(!stage.leads());
    assert_ne!(stage.view().not_leading, Some(NotLeading::LockFree));
    stage.live(QUEUED_CLAIM_DELAY_MAX);
    assert!(stage.leads(), "{:?}", stage.view());
}

#[test]
fn an_emptied_holder_is_waited_for_also_by_a_new_process() {
    assert_waits_for_a_lease(&mut next_after(|spec, _| spec.holder = None));
}

#[test]
fn a_candidate_does_not_hold_the_lock_because_somebody_has_written_its_name() {
    assert_waits_for_a_lease(&mut next_after(|spec, me| spec.holder = Some(me)));
}

#[test]
fn another_program_that_does_not_renew_keeps_its_lease_but_is_no_leader() {
    let mut stage = next_after(|spec, _| {
        (spec.holder, spec.duration) = (Some(Holder::new("maintenance")), Some(FOREIGN_SILENCE_MAX * 2));
    });
    stage.live(FOREIGN_SILENCE_MAX - MILLI);
    assert!(stage.view().leader.is_some());
    stage.live(FOREIGN_SILENCE_MAX - T);
    assert!(matches!((&stage.view().leader, &stage.view().not_leading), (None, Some(NotLeading::SilentHolder(_)))));
    stage.live(T * 2);
    assert!(stage.leads());
}

#[test]
fn an_emptied_holder_is_waited_for_after_a_deletion() {
    let mut stage = next_after(|spec, _| spec.holder = None);
    stage.catch_up();
    stage.api.delete();
    assert_waits_for_a_lease(&mut stage);
}

/// client-go writes the time of its release into both fields. Its older versions leave them empty.
#[test]
fn a_release_by_client_go_costs_no_wait() {
    for time in [Some(WallTime::from_unix_nanos(1)), None] {
        // The duration is not what frees the lock.
        let mut stage = next_after(|spec, _| (spec.holder, spec.acquired, spec.renewed) = (None, time, time));
        stage.live(CLAIM_DELAY_MAX);
        assert!(stage.leads());
    }
}

#[test]
fn the_leader_releases_an_emptied_record_when_its_answers_have_expired() {
    let mut stage = LeaseCandidateTest::leader();
    stage.api.edit(|object| object.spec.holder = None);
    stage.live(VALIDITY - MILLI);
    assert_eq!((stage.leads(), stage.last_reason()), (false, Some(Reason::LockDeleted)));
    assert!(stage.api.object().holder().is_some());
    stage.live(MILLI);
    assert_eq!(stage.api.object().holder(), None);
}

#[test]
fn a_leader_that_is_stopped_releases_an_emptied_record_no_earlier() {
    for is_stopped_first in [true, false] {
        let mut stage = LeaseCandidateTest::leader();
        stage.api.edit(|object| object.spec.holder = None);
        if !is_stopped_first {
            stage.catch_up();
        }
        stage.event(Event::Stop);
        stage.live(VALIDITY / 2);
        assert!(stage.api.object().holder().is_some());
        stage.settle_answers();
        stage.catch_up();
        assert!(stage.exited && stage.api.object().holder().is_none());
    }
}

#[test]
fn a_renewal_notes_the_term_again_that_somebody_has_removed() {
    let mut stage = LeaseCandidateTest::leader();
    let term = stage.api.object().note.term.clone();
    stage.api.edit(|object| object.note.term = None);
    stage.live(T / 3);
    assert_eq!(stage.api.object().note.term, term);
}

#[test]
fn a_shortened_duration_does_not_shorten_the_wait_of_a_new_process() {
    assert_waits_for_a_lease(&mut next_after(|spec, _| spec.duration = Some(Duration::from_secs(1))));
}

#[test]
fn a_longer_duration_that_was_corrected_does_not_count() {
    let mut stage = next_after(|spec, _| spec.duration = Some(Duration::from_hours(1)));
    stage.catch_up();
    stage.api.edit(|object| object.spec.duration = Some(T));
    assert_waits_for_a_lease(&mut stage);
}

#[test]
fn a_claim_after_a_deletion_is_kept_while_answers_of_the_deleted_term_are_valid() {
    let timings = Timings::new(TimingsRequest { answer_validity: Some(VALIDITY * 5), ..TimingsRequest::default() });
    let settings = Settings { timings: timings.expect("they are valid"), ..settings_with_seed(8) };
    let mut stage = LeaseCandidateTest::of(ApiServerModel::new(), settings);
    stage.live(CREATION_DELAY_MAX);
    stage.api.delete();
    stage.api.create(RecordSpec::default());
    stage.deliver_changes();
    stage.pass(VALIDITY * 2);
    stage.event(Event::Stop);
    stage.catch_up();
    assert!(stage.holds() && !stage.exited, "the others take this claim for the end of the deleted term");
    stage.settle_answers();
    stage.catch_up();
    assert!(!stage.holds() && stage.exited);
}

#[test]
fn a_leader_that_has_sent_its_release_waits_after_a_deletion() {
    let mut stage = LeaseCandidateTest::leader();
    stage.silence_watch();
    stage.event(Event::Resign { cooldown: Duration::ZERO });
    stage.settle_answers();
    stage.lose_answer();
    stage.api.rival_writes(RIVAL, T, 1);
    stage.api.delete();
    assert_waits_for_a_lease(&mut stage);
}

#[test]
fn a_candidate_that_may_have_missed_a_claim_waits_after_a_deletion() {
    let mut api = ApiServerModel::new();
    api.create(RecordSpec::default());
    let mut stage = LeaseCandidateTest::new(api);
    stage.answer();
    stage.silence_watch();
    stage.api.rival_writes(RIVAL, T, 1);
    stage.api.delete();
    stage.live(T);
    assert!(matches!(stage.view().not_leading, Some(NotLeading::LeaseDeleted { holder: None, .. })));
    stage.live(CREATION_DELAY_MAX * 2);
    assert!(stage.leads());
}

/// client-go leaves the note of the last sidecar as it is.
#[test]
fn a_former_leader_does_not_hold_the_lock_because_somebody_has_written_its_name_back() {
    let mut stage = LeaseCandidateTest::leader();
    let me = stage.api.object().spec.holder.clone();
    stage.event(Event::Resign { cooldown: Duration::ZERO });
    stage.settle_answers();
    stage.answer();
    stage.api.rival_writes(RIVAL, T, 1);
    stage.api.edit(|object| (object.spec.holder, object.spec.acquired) = (me.clone(), object.spec.renewed));
    assert_waits_for_a_lease(&mut stage);
}
