//! A planned stop gives the command and the acting owner time to finish, for as long as the lock is safe.

use std::time::Duration;

use bellwether_election::{AppHealth, Effect, Event, LockCheck, Notice};
use bellwether_types::ids::OpId;
use bellwether_types::timings::{RELEASE_RESERVE, TimingsRequest};

use crate::scene::{COOLDOWN, CandidateTest, DRAIN, K, M, T};
use crate::work::{G, leader, settings_with, started, stopped};

const LONG_DRAIN: Duration = Duration::from_mins(2);
const RESIGN: Event = Event::Resign { cooldown: COOLDOWN };

/// A leader that has just resigned, with a command and an owner.
fn draining() -> (CandidateTest, OpId) {
    let timings = TimingsRequest { drain_timeout: Some(LONG_DRAIN), ..TimingsRequest::default() };
    let mut scene = CandidateTest::of(settings_with(timings)).leader();
    let work = started(&mut scene);
    scene.event(Event::OwnerAsked);
    scene.event(RESIGN);
    assert_eq!(stopped(&mut scene, work), scene.now().boot.after(LONG_DRAIN - RELEASE_RESERVE));
    (scene, work)
}

fn left_for_owner(scene: &CandidateTest, stop_within: Duration) -> Option<Duration> {
    scene.view().owner_drain.map(|drain| drain.left(scene.now(), stop_within))
}

fn other_lock() -> Event {
    Event::LockChecked(LockCheck::Failed("old".into()))
}

#[test]
fn only_in_a_planned_stop_a_command_has_more_than_the_stop_timeout() {
    let overdue = Event::PodDeleted { deadline: leader().now().boot };
    let unhealthy = Event::AppHealth(AppHealth::Unhealthy);
    for (event, is_planned, waits_for_owner) in [
        (Event::Stop, true, true),
        (RESIGN, true, true),
        (unhealthy, false, true),
        (other_lock(), false, false),
        (overdue, false, false),
    ] {
        let mut scene = leader();
        let work = started(&mut scene);
        scene.event(Event::OwnerAsked);
        scene.event(event.clone());
        let time = if is_planned { DRAIN - RELEASE_RESERVE } else { G };
        assert_eq!(stopped(&mut scene, work), scene.now().boot.after(time), "{event:?}");
        assert_eq!(scene.view().owner_drain.is_some(), waits_for_owner, "{event:?}");
    }
}

#[test]
fn a_drain_outlasts_the_lease_a_signal_and_the_health_of_the_application() {
    let (mut scene, _) = draining();
    scene.event(Event::Stop);
    scene.event(Event::AppHealth(AppHealth::Unhealthy));
    scene.live(T * 3);
    assert!(scene.orders.iter().all(|order| matches!(order, Effect::ExtendWork { .. })), "{:?}", scene.orders);
    assert!(matches!(scene.orders.last(), Some(Effect::ExtendWork { until, .. }) if !until.passed(scene.now())));
    assert_eq!(left_for_owner(&scene, T * 3 + G), Some(G));
    assert_eq!(left_for_owner(&scene, LONG_DRAIN), Some(T - M - G));
}

/// A leader with an owner, whose health check has just failed.
fn unhealthy() -> CandidateTest {
    let mut scene = CandidateTest::new().leader();
    scene.event(Event::OwnerAsked);
    scene.event(Event::AppHealth(AppHealth::Unhealthy));
    scene
}

#[test]
fn after_a_failed_health_check_an_owner_has_the_time_of_a_planned_stop() {
    let mut scene = unhealthy();
    assert_eq!((scene.view().lead, left_for_owner(&scene, LONG_DRAIN)), (None, Some(DRAIN - RELEASE_RESERVE)));
    scene.live(DRAIN - RELEASE_RESERVE - G);
    assert!(scene.my_lock().is_some());
    assert_eq!(left_for_owner(&scene, LONG_DRAIN), Some(G));
}

#[cfg(feature = "sabotage")]
#[test]
fn control_without_that_drain_an_owner_has_no_time() {
    use bellwether_types::protections::Sabotage;
    Sabotage::turn_on(Some(Sabotage::NoUnhealthyDrain));
    let scene = unhealthy();
    Sabotage::turn_on(None);
    assert_eq!(left_for_owner(&scene, LONG_DRAIN), None);
}

#[test]
fn an_owner_that_has_died_with_its_application_delays_no_release() {
    let mut scene = unhealthy();
    let failed_at = scene.now().boot;
    scene.settle_answers();
    assert_eq!(scene.view().owner_drain, None);
    scene.live(G);
    assert!(scene.my_lock().is_none() && scene.now().boot.since(failed_at) < DRAIN - RELEASE_RESERVE);
}

#[test]
fn an_application_that_closes_its_port_in_a_deleted_pod_may_finish_its_work() {
    let mut scene = CandidateTest::new().leader();
    scene.event(Event::OwnerAsked);
    scene.event(Event::PodLife { ends_by: Some(scene.now().boot.after(LONG_DRAIN)), is_of_job: false });
    scene.event(Event::AppHealth(AppHealth::Unhealthy));
    assert_eq!(left_for_owner(&scene, LONG_DRAIN), Some(DRAIN - RELEASE_RESERVE));
}

#[test]
fn whatever_would_stop_a_leader_ends_the_drain_for_good() {
    let faults: [fn(&mut CandidateTest); 4] = [
        |scene| {
            scene.etcd.delete_lock();
            scene.catch_up();
        },
        |scene| {
            scene.etcd.revoke(scene.my_lease());
            scene.catch_up();
        },
        |scene| scene.pass(T - M - G),
        |scene| scene.event(other_lock()),
    ];
    for fault in faults {
        let (mut scene, work) = draining();
        fault(&mut scene);
        assert_eq!(stopped(&mut scene, work), scene.now().boot.after(G));
        scene.event(Event::Stop);
        scene.live(K);
        assert_eq!((scene.view().owner_drain, scene.orders.len()), (None, 0));
        assert_eq!(scene.told(|notice| matches!(notice, Notice::DrainCutShort(_))), 1);
    }
}

#[test]
fn a_drain_leaves_time_for_the_release_within_the_grace_period_of_the_pod() {
    for (grace, of_command, of_owner) in [(6, 4, 4), (3, 2, 1)] {
        let (mut scene, work) = draining();
        let [grace, of_command, of_owner] = [grace, of_command, of_owner].map(Duration::from_secs);
        scene.event(Event::PodDeleted { deadline: scene.now().boot.after(grace) });
        assert_eq!(stopped(&mut scene, work), scene.now().boot.after(of_command));
        assert_eq!(left_for_owner(&scene, LONG_DRAIN), Some(of_owner));
    }
}

#[test]
fn the_time_of_an_owner_leaves_room_for_the_release_within_the_drain_timeout() {
    let mut scene = CandidateTest::new().leader();
    scene.event(Event::OwnerAsked);
    scene.event(Event::Stop);
    scene.live(DRAIN - RELEASE_RESERVE - G);
    assert_eq!(left_for_owner(&scene, LONG_DRAIN), Some(G));
    scene.live(G);
    assert_eq!(left_for_owner(&scene, LONG_DRAIN), Some(Duration::ZERO));
    scene.settle_answers();
    assert!(scene.view().owner_drain.is_none() && scene.leaves());
}
