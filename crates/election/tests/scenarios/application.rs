//! Who may lead: the application's health, and observers.

use std::time::Duration;

use bellwether_election::etcd::Operation;
use bellwether_election::{
    AppHealth, AppHealthCheck, Event, NotLeading, Notice, Participation, PublicState, Reason, Recovery, Role,
    SavedState, Settings,
};
use bellwether_types::ids::Identity;

use crate::scene::{CandidateTest, DRAIN, K, ME, NANO, RIVAL, RIVAL_LEASE, T, bare};

fn is(scene: &mut CandidateTest, health: AppHealth) {
    scene.event(Event::AppHealth(health));
}

pub fn healthy(application: AppHealthCheck) -> CandidateTest {
    let mut scene = CandidateTest::of(Settings { application, ..bare() });
    is(&mut scene, AppHealth::Healthy);
    scene
}

fn healthy_leader() -> CandidateTest {
    healthy(AppHealthCheck::Checked).leader()
}

fn is_registered(scene: &CandidateTest) -> bool {
    scene.etcd.candidate(&Identity::new(ME)).is_some()
}

#[test]
fn a_candidate_whose_application_has_not_been_healthy_is_not_in_line() {
    let mut scene = CandidateTest::of(Settings { application: AppHealthCheck::Checked, ..bare() });
    scene.live(T * 2);
    assert_eq!(scene.state(), PublicState::Standby);
    assert_eq!(scene.transitions(), [(PublicState::Standby, Reason::NotEligible)]);
    assert!(scene.etcd.lock().is_none() && !is_registered(&scene));
    assert_eq!(scene.view().not_leading, Some(NotLeading::AppStarting(None)));
    is(&mut scene, AppHealth::Healthy);
    scene.answer_all();
    assert!(scene.leads(), "it already had a lease: {:?}", scene.view());
}

#[test]
fn an_unhealthy_leader_resigns_and_comes_back_into_the_line_when_it_is_healthy() {
    let mut scene = healthy_leader();
    is(&mut scene, AppHealth::Unhealthy);
    assert!(!scene.leads());
    assert_eq!(scene.transitions(), [(PublicState::StandingDown, Reason::AppUnhealthy)]);
    assert!(scene.my_lock().is_some(), "earlier answers are still valid");
    scene.settle_answers();
    scene.answer_all();
    assert!(scene.etcd.lock().is_none());
    scene.live(T * 3);
    assert!(scene.etcd.lock().is_none() && !is_registered(&scene), "an unhealthy candidate must not lead");
    assert_eq!(scene.view().not_leading, Some(NotLeading::AppUnhealthy(None)));
    is(&mut scene, AppHealth::Healthy);
    scene.answer_all();
    assert!(scene.leads());
}

#[test]
fn an_application_that_has_not_started_leads_no_more_than_an_unhealthy_one_and_the_cause_is_told() {
    let mut scene = healthy_leader();
    is(&mut scene, AppHealth::NotStarted);
    assert!(!scene.leads());
    scene.settle_answers();
    scene.answer_all();
    let cause = Some("container app: ContainerCreating".into());
    scene.event(Event::AppHealthCause(cause.clone()));
    assert!(scene.etcd.lock().is_none() && !is_registered(&scene));
    assert_eq!(scene.view().not_leading, Some(NotLeading::AppStarting(cause)));
    is(&mut scene, AppHealth::Healthy);
    scene.answer_all();
    assert!(scene.leads());
}

#[test]
fn an_unhealthy_standby_leaves_the_line_and_the_next_one_is_the_heir() {
    let mut scene = healthy(AppHealthCheck::Checked).heir();
    assert!(is_registered(&scene));
    is(&mut scene, AppHealth::Unhealthy);
    scene.answer_all();
    assert!(!is_registered(&scene));
    scene.rival_dies();
    scene.live(T);
    assert!(scene.etcd.lock().is_none() && !scene.leads());
}

#[test]
fn jeopardy_does_not_end_in_leading_for_an_unhealthy_one() {
    let mut scene = healthy_leader();
    scene.pass(T);
    assert_eq!(scene.state(), PublicState::Jeopardy);
    is(&mut scene, AppHealth::Unhealthy);
    scene.lose_all();
    scene.etcd.elect_leader(0);
    scene.live(K);
    assert!(!scene.leads());
}

#[test]
fn a_stopping_leader_holds_the_lock_until_the_application_has_ended() {
    let mut scene = healthy_leader();
    scene.event(Event::Stop);
    scene.settle_answers();
    scene.live(K);
    assert!(scene.my_lock().is_some() && !scene.leads());
    scene.event(Event::AppExit);
    assert!(scene.leaves());
}

#[test]
fn where_nobody_tells_of_the_applications_end_only_the_answers_are_waited_for() {
    let mut scene = healthy(AppHealthCheck::Watched).leader();
    scene.event(Event::Stop);
    scene.answer_all();
    assert!(scene.my_lock().is_some(), "earlier answers are still valid");
    scene.settle_answers();
    scene.answer_all();
    assert!(scene.etcd.lock().is_none());
}

#[test]
fn when_nobody_is_left_to_ask_the_lock_is_let_go_of_at_once() {
    let mut scene = healthy(AppHealthCheck::Watched).leader();
    scene.event(Event::Stop);
    scene.event(Event::ClientsGone);
    assert!(scene.leaves(), "it waits for answers to expire although no client is left");
}

#[test]
fn that_nobody_is_left_to_ask_matters_only_to_who_stops() {
    let mut scene = healthy_leader();
    scene.event(Event::ClientsGone);
    assert!(scene.leads());
    scene.event(Event::Resign { cooldown: Duration::from_secs(30) });
    scene.event(Event::ClientsGone);
    scene.answer_all();
    assert!(scene.my_lock().is_some(), "after a resignation, the application continues to run");
    scene.settle_answers();
    scene.answer_all();
    assert!(scene.etcd.lock().is_none());
}

#[test]
fn an_application_that_does_not_go_holds_the_lock_for_the_drain_timeout_and_no_longer() {
    let mut scene = healthy_leader();
    scene.event(Event::Stop);
    scene.settle_answers();
    scene.live(DRAIN - NANO);
    assert!(scene.my_lock().is_some());
    scene.pass(NANO);
    assert!(scene.leaves());
}

#[test]
fn an_application_that_is_gone_does_not_take_the_answers_back() {
    let mut scene = healthy_leader();
    scene.event(Event::Stop);
    scene.event(Event::AppExit);
    scene.live(K);
    assert!(scene.my_lock().is_some(), "another client may have received an answer");
    scene.settle_answers();
    assert!(scene.leaves());
}

#[test]
fn a_resignation_does_not_wait_for_the_application() {
    let mut scene = healthy_leader();
    scene.event(Event::Resign { cooldown: K });
    scene.settle_answers();
    scene.answer(Operation::DeleteLock);
    assert!(scene.etcd.lock().is_none());
}

#[test]
fn a_standby_exits_at_once_whatever_its_application_does() {
    let mut scene = healthy(AppHealthCheck::Checked).heir();
    scene.event(Event::Stop);
    scene.answer_all();
    assert!(scene.has_exited());
}

#[test]
fn an_observer_names_the_leader_and_leaves_nothing_in_etcd() {
    let mut scene = CandidateTest::of(Settings { part: Participation::Observer, labels_pod: true, ..bare() });
    scene.rival_registers(RIVAL, RIVAL_LEASE);
    scene.rival_claims(RIVAL, RIVAL_LEASE);
    scene.live(T);
    assert_eq!(scene.named_leader(), Some(RIVAL));
    assert_eq!(scene.view().not_leading, Some(NotLeading::NeverLeads));
    assert_eq!(scene.role(), Role::Unknown, "no traffic is routed to it");
    scene.rival_dies();
    assert_eq!(scene.view().leader, None);
    scene.live(T * 2);
    assert!(scene.etcd.lock().is_none() && !is_registered(&scene));
    assert_eq!(scene.told(|notice| matches!(notice, Notice::Renewed(_))), 0);
    scene.event(Event::Stop);
    assert!(scene.has_exited());
}

#[test]
fn an_observer_releases_the_lock_of_its_earlier_process_after_the_answers_have_expired() {
    let mut led = CandidateTest::of(Settings { saves_state: true, ..bare() }).leader();
    let saved: SavedState = led.saved.take().expect("a leader remembers its term");
    let not_before = led.now().boot.after(K);
    let recovery = Recovery::Release { saved, not_before };
    let mut scene =
        led.restarted(NANO, Settings { part: Participation::Observer, saves_state: true, recovery, ..bare() });
    scene.answer_all();
    scene.live(K - NANO * 2);
    assert!(scene.etcd.lock().is_some());
    scene.live(NANO);
    assert!(scene.etcd.lock().is_none());
    assert_eq!(scene.state(), PublicState::Standby);
}

#[test]
fn leading_again_after_an_unhealthy_application_is_no_takeover() {
    let mut scene = healthy_leader();
    is(&mut scene, AppHealth::Unhealthy);
    scene.settle_answers();
    scene.live(T);
    let down = (PublicState::StandingDown, Reason::AppUnhealthy);
    assert_eq!(scene.transitions(), [down, (PublicState::Standby, Reason::AppUnhealthy)]);
    is(&mut scene, AppHealth::Healthy);
    scene.answer_all();
    assert!(scene.leads());
    assert_eq!(scene.told(|notice| matches!(notice, Notice::TookOver(_))), 0);
}
