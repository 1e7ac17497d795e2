//! What a candidate says about the election: who leads, and why it does not.

use bellwether_election::{
    AppHealth, AppHealthCheck, ClaimResult, Event, NotLeading, Notice, Participation, Reason, RecordErrorKind,
    Settings, StoreContact,
};
use bellwether_types::ids::Identity;

use super::api_server::{ApiServerModel, error};
use super::stage::{CLAIM_DELAY_MAX, LeaseCandidateTest, ME, MILLI, RIVAL, T, settings, settings_with_seed};

#[test]
fn a_standby_says_who_or_what_keeps_it_from_leading() {
    let mut stage = LeaseCandidateTest::standby();
    assert_eq!(stage.last_reason(), Some(Reason::Registered));
    assert_eq!(stage.view().not_leading, Some(NotLeading::LockHeld(Identity::new("web-0"))));
    stage.api.rival_writes(&format!("{ME}_00000000deadbeef"), T, 2);
    stage.deliver_changes();
    assert_eq!(stage.view().not_leading, Some(NotLeading::IdentityTaken));
    stage.api.edit(|object| (object.spec.holder, object.spec.is_coordinated) = (None, true));
    stage.live(T * 2);
    assert_eq!((stage.api.holder(), &stage.view().not_leading), (None, &Some(NotLeading::Coordinated)));
}

#[test]
fn a_refusal_is_told_from_an_outage() {
    let refused = NotLeading::ApiServerRefuses(error(RecordErrorKind::Refused).message);
    for (kind, why) in
        [(RecordErrorKind::Refused, refused), (RecordErrorKind::Unknown, NotLeading::ApiServerUnreachable)]
    {
        let mut stage = LeaseCandidateTest::new(ApiServerModel::new());
        stage.fail(error(kind));
        stage.pass(T / 3);
        assert_eq!((stage.view().contact, &stage.view().not_leading), (StoreContact::Unreachable, &Some(why)));
    }
}

#[test]
fn an_observer_names_the_leader_until_its_lock_has_expired() {
    let mut api = ApiServerModel::new();
    api.rival_writes(RIVAL, T, 1);
    let mut stage = LeaseCandidateTest::of(api, Settings { part: Participation::Observer, ..settings() });
    stage.live(T - MILLI);
    assert!(stage.view().leader.is_some() && stage.last_reason() == Some(Reason::NotEligible));
    stage.pass(MILLI);
    assert_eq!((&stage.view().leader, &stage.view().not_leading), (&None, &Some(NotLeading::NeverLeads)));
}

#[test]
fn the_candidates_are_the_leader_and_the_listed_standbys() {
    let settings = Settings { identity: Identity::new("web-2"), ..settings_with_seed(8) };
    let mut stage = LeaseCandidateTest::of(LeaseCandidateTest::leader().api, settings);
    stage.live(T / 3);
    let names: Vec<&str> = stage.view().candidates.iter().map(|candidate| candidate.identity.as_str()).collect();
    assert_eq!((names, stage.view().candidates_total), (vec![ME, "web-2"], None));
}

#[test]
fn a_claim_is_lost_only_if_another_was_first() {
    for (kind, is_lost) in [(RecordErrorKind::Conflict, true), (RecordErrorKind::Unknown, false)] {
        let mut stage = LeaseCandidateTest::standby();
        stage.api.edit(|object| object.spec.holder = None);
        stage.deliver_changes();
        stage.pass(CLAIM_DELAY_MAX);
        stage.fail(error(kind));
        assert_eq!(stage.notices.contains(&Notice::ClaimFinished(ClaimResult::Lost)), is_lost);
    }
}

#[test]
fn a_lock_that_has_expired_was_not_overwritten() {
    for (silence, reason) in [(MILLI, Reason::LockOverwritten), (T, Reason::LeaseLost)] {
        let mut stage = LeaseCandidateTest::leader();
        stage.pass(silence);
        stage.api.rival_writes(RIVAL, T, 1);
        stage.deliver_changes();
        assert_eq!(stage.last_reason(), Some(reason));
    }
}

#[test]
fn a_takeover_is_not_measured_from_before_the_application_was_healthy() {
    for is_late in [false, true] {
        let mut api = ApiServerModel::new();
        api.rival_writes(RIVAL, T, 1);
        let mut stage = LeaseCandidateTest::of(api, Settings { application: AppHealthCheck::Checked, ..settings() });
        stage.live(if is_late { T * 2 } else { T / 2 });
        stage.event(Event::AppHealth(AppHealth::Healthy));
        stage.live(T);
        assert!(stage.leads());
        assert_eq!(stage.notices.iter().any(|notice| matches!(notice, Notice::TookOver(_))), !is_late);
    }
}
