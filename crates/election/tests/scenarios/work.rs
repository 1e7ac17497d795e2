//! The work runs only while this candidate leads. It starts after the view shows the new leader, is told to stop in
//! time, and has ended before the lock is released or claimed again.

use std::time::Duration;

use bellwether_election::etcd::Operation;
use bellwether_election::workers::{Worker, WorkerLoss};
use bellwether_election::{Effect, Event, LockKind, NotLeading, PublicState, Reason, Settings};
use bellwether_types::ids::{Identity, OpId};
#[cfg(feature = "sabotage")]
use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;
use bellwether_types::timings::{StopTime, Timings, TimingsRequest};

use crate::scene::{COOLDOWN, CandidateTest, DRAIN, K, M, ME, MILLI, NANO, RIVAL, RIVAL_LEASE, T};

/// How long the work may take to stop: T - K - 2R - M.
pub const G: Duration = Duration::from_secs(2);

pub fn settings() -> Settings {
    settings_with(TimingsRequest::default())
}

pub fn settings_with(timings: TimingsRequest) -> Settings {
    let timings =
        Timings::new(TimingsRequest { stop_time: StopTime::Default, ..timings }).expect("the timings are valid");
    assert_eq!(timings.stop_time(), G);
    Settings { works: true, ..Settings::bare(Identity::new(ME), timings, LockKind::etcd(1), 1) }
}

pub fn leader() -> CandidateTest {
    CandidateTest::of(settings()).leader()
}

/// The id of the started work. The start must be the only order so far.
pub fn started(scene: &mut CandidateTest) -> OpId {
    let orders = std::mem::take(&mut scene.orders);
    let [Effect::StartWork { id, term, until }] = orders.as_slice() else {
        panic!("expected only a start: {orders:?}")
    };
    assert_eq!((*term, *until), (scene.lead().term, scene.lead().until));
    *id
}

/// When the rest of this work is killed. The stop must be the only order since the last call.
pub fn stopped(scene: &mut CandidateTest, work: OpId) -> Instant {
    let orders = std::mem::take(&mut scene.orders);
    let [Effect::StopWork { id, kill_at } | Effect::DrainWork { id, kill_at }] = orders.as_slice() else {
        panic!("expected only a stop: {orders:?}")
    };
    assert_eq!(*id, work);
    *kill_at
}

#[test]
fn every_renewal_moves_the_end_of_the_work() {
    let mut scene = leader();
    let work = started(&mut scene);
    scene.live(K);
    let until = scene.lead().until;
    assert_eq!(scene.orders, [Effect::ExtendWork { id: work, until }]);
    assert_eq!(scene.remaining(), T - M - G);
}

#[test]
fn a_broken_stream_brings_the_end_of_the_work_forward() {
    let window = Duration::from_secs(1);
    let timings = TimingsRequest { reconnect_window: Some(window), ..TimingsRequest::default() };
    let mut scene = CandidateTest::of(settings_with(timings)).leader();
    let work = started(&mut scene);
    let stream = scene.until_next_keep_alive();
    scene.end_stream(stream);
    let until = scene.lead().until;
    assert_eq!(until.boot(), scene.now().boot.after(window));
    assert_eq!(scene.orders, [Effect::ExtendWork { id: work, until }]);
}

#[test]
fn without_a_renewal_the_work_is_stopped_at_until_and_dead_before_others_may_lead() {
    let mut scene = leader();
    let work = started(&mut scene);
    let until = scene.lead().until.boot();
    scene.pass(T - M - G - NANO);
    assert_eq!(scene.orders, []);
    scene.pass(NANO);
    assert_eq!(scene.state(), PublicState::Jeopardy);
    assert_eq!(stopped(&mut scene, work), until.after(G));
}

#[test]
fn work_of_a_leader_that_was_stopped_too_long_is_killed_at_once() {
    let mut scene = leader();
    let work = started(&mut scene);
    let until = scene.lead().until.boot();
    scene.freeze(T - MILLI);
    scene.wake();
    assert!(stopped(&mut scene, work) == until.after(G) && until.after(G) < scene.now().boot);
}

#[test]
fn the_same_term_goes_on_only_with_new_work_after_the_old_is_gone() {
    let mut scene = leader();
    let work = started(&mut scene);
    scene.pass(T - M - G);
    stopped(&mut scene, work);
    scene.lose_all();
    scene.live(M);
    assert!(scene.leads(), "the lease has not expired: {:?}", scene.view());
    assert_eq!(scene.orders, [], "the old work is still running");
    scene.event(Event::WorkStopped { id: work });
    assert_ne!(started(&mut scene), work);
}

#[test]
fn a_leader_whose_lock_is_deleted_stops_its_work_and_claims_only_when_it_is_gone() {
    let mut scene = leader();
    let work = started(&mut scene);
    scene.etcd.delete_lock();
    scene.catch_up();
    assert_eq!(stopped(&mut scene, work), scene.now().boot.after(G));
    scene.live(T * 2);
    assert!(scene.my_lock().is_none() && !scene.leads());
    assert_eq!(scene.view().not_leading, Some(NotLeading::WorkStopping));
    scene.event(Event::WorkStopped { id: work });
    scene.live(T);
    assert!(scene.leads());
}

#[test]
fn the_lock_is_released_only_after_the_work_has_ended() {
    let mut scene = leader();
    let work = started(&mut scene);
    scene.event(Event::Stop);
    stopped(&mut scene, work);
    scene.settle_answers();
    scene.live(DRAIN * 3);
    assert!(scene.my_lock().is_some() && !scene.has_exited(), "it keeps the lock while the work is running");
    scene.event(Event::WorkStopped { id: work });
    assert!(scene.leaves());
}

#[cfg(feature = "sabotage")]
#[test]
fn without_waiting_for_the_work_the_lock_would_be_free_while_it_runs() {
    let mut scene = leader();
    started(&mut scene);
    Sabotage::turn_on(Some(Sabotage::NoWorkWait));
    scene.event(Event::Stop);
    scene.settle_answers();
    let left = scene.leaves();
    Sabotage::turn_on(None);
    assert!(left);
}

#[test]
fn a_resignation_waits_for_the_work_and_for_the_answers() {
    let mut scene = leader();
    let work = started(&mut scene);
    scene.event(Event::Resign { cooldown: COOLDOWN });
    stopped(&mut scene, work);
    scene.event(Event::WorkStopped { id: work });
    scene.answer_all();
    assert!(scene.my_lock().is_some(), "earlier answers are still valid");
    scene.settle_answers();
    scene.answer_all();
    assert!(scene.etcd.lock().is_none());
}

#[test]
fn a_process_that_lost_the_lock_does_not_exit_before_its_work_has_ended() {
    let mut scene = leader();
    let work = started(&mut scene);
    scene.etcd.delete_lock();
    scene.catch_up();
    scene.event(Event::Stop);
    scene.settle_answers();
    scene.live(K);
    assert!(!scene.has_exited());
    scene.event(Event::WorkStopped { id: work });
    scene.answer_all();
    assert!(scene.has_exited());
}

#[test]
fn work_that_fails_gives_the_leadership_back() {
    let mut scene = leader();
    let work = started(&mut scene);
    scene.rival_registers(RIVAL, RIVAL_LEASE);
    scene.event(Event::WorkFailed { id: work });
    assert!(!scene.leads());
    assert_eq!(scene.transitions(), [(PublicState::StandingDown, Reason::WorkFailed)]);
    stopped(&mut scene, work);
    scene.event(Event::WorkStopped { id: work });
    scene.settle_answers();
    scene.answer_all();
    assert!(scene.etcd.lock().is_none());
    scene.rival_claims(RIVAL, RIVAL_LEASE);
    scene.live(COOLDOWN * 2);
    assert_eq!(scene.orders, [], "a standby starts no work");
    scene.live(Duration::from_mins(10));
    scene.etcd.revoke(RIVAL_LEASE);
    scene.live(T);
    assert_eq!((scene.leads(), scene.view().worker), (true, Worker::Unknown), "an old failure is forgotten");
}

/// The hook of a lone leader fails. Returns the whole seconds from the release until its next work starts.
fn seconds_until_the_next_try(scene: &mut CandidateTest) -> u64 {
    let Some(&Effect::StartWork { id: work, .. }) = std::mem::take(&mut scene.orders).first() else {
        panic!("no work has started")
    };
    scene.event(Event::WorkFailed { id: work });
    stopped(scene, work);
    scene.event(Event::WorkStopped { id: work });
    scene.settle_answers();
    scene.answer_all();
    let released = scene.now().boot;
    while !scene.leads() {
        assert!(scene.now().boot.since(released) < Duration::from_mins(1), "it does not try again");
        scene.live(MILLI * 50);
        assert_eq!(scene.view().worker, Worker::Lost(WorkerLoss::HookFailing), "the pause must not hide the failure");
    }
    scene.now().boot.since(released).as_secs()
}

#[test]
fn the_pause_after_a_failed_hook_doubles_until_the_hook_succeeds() {
    let mut scene = leader();
    let waits = [(); 7].map(|()| seconds_until_the_next_try(&mut scene));
    let pauses = [1, 2, 4, 8, 16, 30, 30];
    // A cool-down adds a second in which other candidates may claim the lock.
    assert!(waits.iter().zip(pauses).all(|(wait, pause)| (pause..=pause + 1).contains(wait)), "{waits:?}");
    scene.event(Event::HookSucceeded);
    assert_eq!(scene.view().worker, Worker::Unknown);
    assert_eq!(seconds_until_the_next_try(&mut scene), waits[0]);
}

#[test]
fn work_that_has_done_its_part_ends_the_process_in_order() {
    let mut scene = leader();
    let work = started(&mut scene);
    scene.event(Event::WorkFinished { id: work });
    assert_eq!(scene.transitions(), [(PublicState::StandingDown, Reason::WorkFinished)]);
    stopped(&mut scene, work);
    scene.event(Event::WorkStopped { id: work });
    scene.settle_answers();
    assert!(scene.leaves());
}

#[test]
fn an_event_of_ended_work_changes_nothing() {
    let mut scene = leader();
    let work = started(&mut scene);
    for stale in
        [Event::WorkStopped { id: work }, Event::WorkFailed { id: OpId(0) }, Event::WorkFinished { id: OpId(0) }]
    {
        scene.event(stale);
    }
    assert!(scene.leads());
    assert_eq!(scene.orders, []);
}

#[test]
fn a_lease_that_is_lost_while_standing_down_does_not_cut_the_wait_for_the_work_short() {
    let mut scene = leader();
    let work = started(&mut scene);
    scene.event(Event::Stop);
    scene.settle_answers();
    scene.etcd.revoke(scene.my_lease());
    scene.live(K * 2);
    assert!(!scene.has_exited());
    scene.event(Event::WorkStopped { id: work });
    scene.answer_all();
    assert!(scene.has_exited());
}

#[test]
fn a_stop_time_that_does_not_fit_into_the_lease_is_refused_with_both_sides() {
    let stop_time = StopTime::Given(G + Duration::from_millis(1));
    let found = Timings::new(TimingsRequest { stop_time, ..TimingsRequest::default() })
        .expect_err("the stop timeout is a millisecond too long");
    let text = found.iter().map(ToString::to_string).collect::<String>();
    assert!(text.contains("--stop-timeout: 2s1ms") && text.contains("15s1ms > --lease-ttl 15s"), "{text}");
    for ttl in 2..=3600 {
        let lease_ttl = Some(Duration::from_secs(ttl));
        let timings =
            Timings::new(TimingsRequest { lease_ttl, stop_time: StopTime::Default, ..TimingsRequest::default() });
        let stop_time = timings.unwrap_or_else(|faults| panic!("{ttl} s: {faults:?}")).stop_time();
        assert!(
            stop_time >= Duration::from_millis(100) && stop_time <= Duration::from_secs(10),
            "{ttl} s: {stop_time:?}"
        );
    }
}

#[test]
fn without_work_nothing_is_ordered_and_nothing_is_taken_off() {
    let mut scene = CandidateTest::new().leader();
    assert_eq!(scene.remaining(), T - M);
    scene.event(Event::Resign { cooldown: COOLDOWN });
    scene.settle_answers();
    scene.answer(Operation::DeleteLock);
    assert_eq!(scene.orders, []);
}

#[test]
fn the_lock_is_held_until_the_work_is_gone_although_nobody_is_left_to_ask() {
    let mut scene = leader();
    let work = started(&mut scene);
    scene.event(Event::Stop);
    stopped(&mut scene, work);
    scene.event(Event::ClientsGone);
    scene.answer_all();
    assert!(scene.my_lock().is_some());
    scene.event(Event::WorkStopped { id: work });
    assert!(scene.leaves());
}
