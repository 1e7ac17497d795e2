//! Successors, priorities and the leader's address in a record.

use std::time::Duration;

use bellwether_election::{
    AppHealth, AppHealthCheck, Event, HandoverRefusal, Holder, NotLeading, NotedStandby, NotedSuccessor, NotedTerm,
    Reason, SUCCESSOR_CHECK_TIMEOUT, Settings,
};
use bellwether_types::ids::{Epoch, Identity, Nonce, PodRevision, Priority, Revision};
use bellwether_types::timings::{Timings, TimingsRequest};

use super::api_server::ApiServerModel;
use super::stage::{CREATION_DELAY_MAX, LeaseCandidateTest, ME, MILLI, RIVAL, T, settings};

const SECOND: Duration = Duration::from_secs(1);
const WAIT: Duration = Duration::from_mins(5);

fn entry(name: &str, priority: u16) -> NotedStandby {
    NotedStandby { priority: Priority(priority), nonce: Some(Nonce(7)), ..NotedStandby::new(Identity::new(name), None) }
}

fn successor(name: &str, has_accepted: bool) -> NotedSuccessor {
    NotedSuccessor { identity: Identity::new(name), has_accepted }
}

fn leader(settings: Settings, standbys: &[NotedStandby]) -> LeaseCandidateTest {
    let mut stage = LeaseCandidateTest::of(ApiServerModel::new(), settings);
    stage.live(CREATION_DELAY_MAX);
    stage.api.edit(|object| object.note.standbys = standbys.to_vec());
    stage.catch_up();
    stage
}

/// A standby that has had the time to enter this list, under a leader of this version.
fn standby(settings: Settings, standbys: &[NotedStandby]) -> LeaseCandidateTest {
    let mut api = ApiServerModel::new();
    api.rival_writes(RIVAL, T, 1);
    let term = NotedTerm { priority: Some(Priority(0)), ..NotedTerm::new(Holder::new(RIVAL), Epoch(0), Revision(1)) };
    api.edit(|object| (object.note.term, object.note.standbys) = (Some(term), standbys.to_vec()));
    let mut stage = LeaseCandidateTest::of(api, settings);
    stage.live(SECOND);
    stage
}

fn ask(stage: &mut LeaseCandidateTest, to: &str) {
    stage.event(Event::HandOver { request: 1, to: Identity::new(to), cooldown: T });
    stage.catch_up();
}

fn note_successor(stage: &mut LeaseCandidateTest, name: &str, has_accepted: bool) {
    stage.api.edit(|object| object.note.successor = Some(successor(name, has_accepted)));
    stage.catch_up();
}

fn names(stage: &LeaseCandidateTest) -> Vec<&str> {
    stage.api.object().note.standbys.iter().map(|standby| standby.identity.as_str()).collect()
}

#[test]
fn the_leader_stands_down_when_the_successor_has_accepted_and_its_release_names_it() {
    let mut stage = leader(settings(), &[]);
    ask(&mut stage, "a");
    assert_eq!((stage.leads(), &stage.api.object().note.successor), (true, &Some(successor("a", false))));
    note_successor(&mut stage, "a", true);
    assert!(!stage.leads() && stage.holds());
    stage.settle_answers();
    stage.catch_up();
    assert_eq!((stage.api.holder(), &stage.api.object().note.successor), (None, &Some(successor("a", true))));
}

#[test]
fn a_leader_that_need_not_drain_releases_in_the_turn_in_which_the_successor_accepts() {
    let none = Some(Duration::ZERO);
    let request = TimingsRequest { answer_validity: none, drain_timeout: none, ..TimingsRequest::default() };
    let mut stage = leader(Settings { timings: Timings::new(request).expect("they are valid"), ..settings() }, &[]);
    ask(&mut stage, "a");
    note_successor(&mut stage, "a", true);
    assert_eq!(stage.api.holder(), None);
}

#[test]
fn the_successor_claims_in_time_although_its_watch_is_late() {
    let mut stage = standby(settings(), &[entry("a", 0)]);
    note_successor(&mut stage, ME, false);
    stage.silence_watch();
    stage.api.edit(|object| object.spec.holder = None);
    stage.live(SECOND / 5);
    assert!(stage.leads());
}

#[test]
fn the_successor_stops_its_frequent_reads_when_another_program_has_taken_the_lock() {
    let mut stage = standby(settings(), &[]);
    note_successor(&mut stage, ME, false);
    stage.api.rival_writes("client-go", T, 2);
    stage.catch_up();
    stage.end_watch(None);
    let before = stage.sent;
    stage.live(2 * SECOND);
    assert!(stage.sent - before <= 3, "{} requests", stage.sent - before);
}

#[test]
fn a_listed_standby_that_does_not_accept_is_refused_and_leaves_the_list() {
    let mut stage = leader(settings(), &[entry("dead", 0), entry("b", 0)]);
    ask(&mut stage, "dead");
    stage.live(SUCCESSOR_CHECK_TIMEOUT);
    assert_eq!(stage.view().handover.clone().map(|answer| answer.result), Some(Err(HandoverRefusal::NotAccepted)));
    assert_eq!((stage.leads(), names(&stage), &stage.api.object().note.successor), (true, vec!["b"], &None));
}

#[test]
fn a_standby_accepts_only_while_it_can_lead_and_then_claims_before_the_listed_ones() {
    let listed = ["a", "b", "c"].map(|name| entry(name, 0));
    let mut stage = standby(Settings { application: AppHealthCheck::Checked, ..settings() }, &listed);
    stage.event(Event::AppHealth(AppHealth::Unhealthy));
    note_successor(&mut stage, ME, false);
    assert_eq!(stage.api.object().note.successor, Some(successor(ME, false)));
    stage.event(Event::AppHealth(AppHealth::Healthy));
    stage.catch_up();
    assert_eq!(stage.api.object().note.successor, Some(successor(ME, true)));
    // Without a watch it must still be faster than the others.
    stage.end_watch(None);
    stage.api.edit(|object| object.spec.holder = None);
    stage.live(SECOND / 5);
    assert_eq!((stage.leads(), names(&stage), &stage.api.object().note.successor), (true, vec!["a", "b", "c"], &None));
}

#[test]
fn a_standby_that_waits_after_a_deletion_accepts_only_when_that_wait_is_over() {
    let mut stage = standby(settings(), &[]);
    stage.api.delete();
    stage.catch_up();
    stage.api.rival_writes("newcomer", T * 2, 2);
    stage.catch_up();
    assert!(matches!(stage.view().not_leading, Some(NotLeading::LockHeld(_))), "the holder is another program");
    stage.api.edit(|it| it.note.term = Some(NotedTerm::new(Holder::new("newcomer"), Epoch(0), it.version)));
    note_successor(&mut stage, ME, false);
    stage.live(T - SECOND * 2);
    assert_eq!(stage.api.object().note.successor, Some(successor(ME, false)));
    assert!(matches!(stage.view().not_leading, Some(NotLeading::LeaseDeleted { .. })));
    stage.live(SECOND);
    assert_eq!(stage.api.object().note.successor, Some(successor(ME, true)));
    stage.api.edit(|object| object.spec.holder = None);
    stage.catch_up();
    assert!(stage.leads());
}

#[test]
fn the_first_standby_leaves_the_lock_to_the_successor_for_one_second() {
    let mut stage = standby(settings(), &[entry(ME, 0), entry("dead", 0), entry("b", 0)]);
    note_successor(&mut stage, "dead", true);
    stage.api.edit(|object| object.spec.holder = None);
    stage.live(SECOND - MILLI);
    assert!(!stage.leads());
    stage.live(MILLI);
    assert_eq!((stage.leads(), names(&stage)), (true, vec!["b"]));
}

#[test]
fn the_list_is_in_the_order_of_priorities_and_always_has_the_highest() {
    let of = |priority| Settings { priority: Priority(priority), ..settings() };
    let listed = [entry("a", 5), entry("b", 3), entry("c", 1)];
    assert_eq!(names(&standby(of(3), &listed)), ["a", "b", ME]);
    assert_eq!(names(&standby(of(6), &listed)), [ME, "a", "b"]);
    assert_eq!(names(&standby(of(1), &listed)), ["a", "b", "c"]);
    let newer = listed.map(|entry| NotedStandby { pod_revision: Some(PodRevision::new("new")), ..entry });
    assert_eq!(names(&standby(of(5), &newer)), ["a", "b", "c"]);
    assert_eq!(names(&standby(of(6), &newer)), ["a", "b", ME]);
}

#[test]
fn a_standby_shows_its_priority_only_while_it_can_lead() {
    let settings = Settings { priority: Priority(2), application: AppHealthCheck::Checked, ..settings() };
    let mut stage = standby(settings, &[entry("a", 1)]);
    for (health, order) in
        [(AppHealth::Healthy, [ME, "a"]), (AppHealth::Unhealthy, ["a", ME]), (AppHealth::Healthy, [ME, "a"])]
    {
        stage.event(Event::AppHealth(health));
        stage.live(SECOND);
        assert_eq!(names(&stage), order);
    }
}

#[test]
fn a_standby_corrects_its_entry_but_does_not_fight_a_twin() {
    let of_other_process = NotedStandby { nonce: Some(Nonce(8)), ..entry(ME, 0) };
    let mut stage = standby(settings(), std::slice::from_ref(&of_other_process));
    assert_eq!(stage.api.object().note.standbys, [entry(ME, 0)]);
    stage.api.edit(|object| object.note.standbys = vec![of_other_process.clone()]);
    stage.live(SECOND);
    assert_eq!(stage.api.object().note.standbys, [of_other_process]);
}

#[test]
fn the_leader_asks_a_higher_standby_after_the_wait_which_a_restart_begins_again() {
    let mut stage = leader(Settings { prefer_after: Some(WAIT), ..settings() }, &[entry("a", 0), entry("b", 1)]);
    stage.live(WAIT / 2);
    stage.api.edit(|object| object.note.standbys[1].nonce = Some(Nonce(8)));
    stage.live(WAIT - MILLI);
    assert_eq!(stage.api.object().note.successor, None);
    stage.live(MILLI);
    assert!(stage.leads(), "it does not know yet whether b is alive");
    note_successor(&mut stage, "b", true);
    assert_eq!(stage.last_reason(), Some(Reason::Outranked));
}
