//! Several endpoints, and several clusters.

use std::time::Duration;

use bellwether_election::etcd::{Call, CallErrorKind, EtcdEffect, EtcdEvent, Operation};
use bellwether_election::{
    AppHealth, AppHealthCheck, Effect, EndpointHealth, Event, LockKind, NotLeading, Notice, PublicState, Reason,
    Settings,
};
use bellwether_types::ids::{ClusterId, EndpointId, Identity};
use bellwether_types::timings::TimingsRequest;

use crate::etcd::EtcdModel;
use crate::queue::queued;
use crate::scene::{CandidateTest, HEDGE, K, ME, MILLI, NANO, R, RIVAL, RIVAL_LEASE, T, bare};

/// Every 30 s, a probe asks a refused endpoint for its cluster ID.
const PROBED_WITHIN: Duration = Duration::from_secs(31);

fn another_cluster() -> EtcdModel {
    let mut other = EtcdModel::new();
    other.cluster = ClusterId(13);
    other
}

/// An etcd with the same cluster ID. All etcds that were started with default flags have the same one.
fn same_id() -> EtcdModel {
    EtcdModel::new()
}

/// With one id, only its own key shows a candidate that there are two stores, whatever their revisions are.
#[test]
fn two_stores_elect_nobody_also_with_one_cluster_id() {
    let stores = [(same_id(), 0), (same_id(), 500), (another_cluster(), 0)];
    for (other, (mut second, writes)) in (0..2).flat_map(|other| stores.clone().map(|store| (other, store))) {
        let mut scene = CandidateTest::with_endpoints(2);
        (0..writes).for_each(|_| second.write_other_key());
        scene.other_cluster = Some((EndpointId(other), second));
        scene.live(T * 3);
        assert_eq!(scene.state(), PublicState::Starting);
        assert_eq!(scene.view().not_leading, Some(NotLeading::SeveralClusters));
        assert_eq!(scene.told(|notice| matches!(notice, Notice::SeveralClusters { .. })), 1);
        assert_eq!(scene.told(|notice| matches!(notice, Notice::StoreReset { .. })), 0);
        assert!(scene.etcd.lock().is_none());
        assert!(scene.other_cluster.as_ref().is_some_and(|(_, other)| other.lock().is_none()));
    }
}

/// This holds for both stores, whichever one the candidate has registered in.
#[test]
fn when_one_of_two_stores_is_stopped_a_candidate_leads_in_the_other() {
    for stopped in 0..2 {
        let mut scene = CandidateTest::with_endpoints(2);
        scene.other_cluster = Some((EndpointId(1), same_id()));
        scene.live(T);
        scene.is_down = Some(EndpointId(stopped));
        scene.live(T - R);
        assert!(!scene.leads(), "a store that does not answer for a moment may still have a leader");
        scene.live(T * 2);
        assert!(scene.leads(), "{:?}", scene.view());
        // The stopped store comes back without a leader.
        scene.is_down = None;
        scene.live(T);
        assert!(scene.leads(), "{:?}", scene.view());
        assert_eq!(scene.view().endpoints[stopped].health, EndpointHealth::Refused);
    }
}

/// Each of them became leader while the other's store was down.
#[test]
fn two_leaders_in_two_stores_find_each_other_and_both_stand_down() {
    let mut scene = CandidateTest::with_endpoints(2);
    scene.is_down = Some(EndpointId(1));
    scene.live(T);
    assert!(scene.leads());
    let mut second = same_id();
    second.overwrite_lock("web-0", Some(RIVAL_LEASE));
    scene.other_cluster = Some((EndpointId(1), second));
    scene.is_down = None;
    scene.live(Duration::from_secs(6));
    assert!(!scene.leads());
    assert!(scene.transitions().contains(&(PublicState::StandingDown, Reason::SeveralClusters)));
    scene.settle_answers();
    scene.live(T * 3);
    assert!(!scene.leads() && scene.etcd.lock().is_none());
    assert_eq!(scene.view().not_leading, Some(NotLeading::SeveralClusters));
}

#[test]
fn a_member_that_lost_its_data_and_its_cluster_does_not_stop_the_other_two() {
    let mut scene = CandidateTest::with_endpoints(3).heir();
    scene.other_cluster = Some((EndpointId(2), same_id()));
    scene.event(EtcdEvent::Connected(EndpointId(2)));
    scene.live(MILLI);
    assert_eq!(scene.view().endpoints[2].health, EndpointHealth::Refused);
    assert_eq!(scene.told(|notice| matches!(notice, Notice::EndpointRefused { .. })), 1);
    scene.rival_dies();
    scene.live(T);
    assert!(scene.leads());
}

/// A queue has no claims that could be held back.
#[test]
fn in_a_queue_the_oldest_key_does_not_lead_before_a_new_connection_was_checked() {
    let mut scene = queued(2, AppHealthCheck::NotChecked);
    scene.rival_registers(RIVAL, RIVAL_LEASE);
    scene.answer_all();
    assert_eq!(scene.state(), PublicState::Standby);
    scene.event(EtcdEvent::Connected(EndpointId(1)));
    scene.rival_dies();
    scene.answer(Operation::Observe);
    assert!(!scene.leads(), "the endpoint may now belong to another store");
    scene.live(T);
    assert!(scene.leads());
}

#[test]
fn an_alarm_is_reported_when_it_is_raised_and_when_it_is_disarmed() {
    let mut scene = CandidateTest::new().heir();
    scene.etcd.alarms.corrupt = true;
    scene.live(PROBED_WITHIN * 2);
    assert_eq!(scene.view().not_leading, Some(NotLeading::EtcdCorrupt));
    scene.etcd.alarms.corrupt = false;
    scene.live(PROBED_WITHIN);
    assert!(matches!(scene.view().not_leading, Some(NotLeading::LockHeld(_))));
    assert_eq!(scene.told(|notice| matches!(notice, Notice::Alarmed { .. })), 2);
}

#[test]
fn nobody_stands_by_before_every_endpoint_was_heard_of_or_given_up() {
    let mut scene = CandidateTest::with_endpoints(2);
    let late = scene.take(Operation::Probe);
    scene.answer_all();
    assert_eq!(scene.state(), PublicState::Starting);
    scene.deliver(&late);
    scene.answer(Operation::Confirm);
    assert_eq!(scene.state(), PublicState::Standby);

    let mut scene = CandidateTest::with_endpoints(2);
    scene.take(Operation::Probe);
    scene.answer_all();
    scene.pass(R - NANO);
    assert_eq!(scene.state(), PublicState::Starting);
    scene.live(NANO);
    assert!(scene.leads(), "an endpoint that is down from the start delays the first election by one attempt");
}

#[test]
fn an_endpoint_found_later_to_be_of_another_cluster_is_refused_and_the_leader_leads_on() {
    let mut scene = CandidateTest::with_endpoints(2).leader();
    scene.other_cluster = Some((EndpointId(1), another_cluster()));
    scene.live(Duration::from_secs(40));
    assert!(scene.leads());
    assert_eq!(scene.view().endpoints[1].health, EndpointHealth::Refused);
    assert_eq!(scene.told(|notice| matches!(notice, Notice::EndpointRefused { .. })), 1);
    assert_eq!(scene.transitions(), []);
    // The refused endpoint gets no keep-alives either.
    scene.until_next_keep_alive();
    scene.pass(R - NANO);
    assert_eq!(scene.take(Operation::KeepAlive).endpoint(), EndpointId(0));
    assert!(!scene.is_pending(Operation::KeepAlive), "no hedge is sent to a refused endpoint");
}

/// One address with a load balancer behind it, such as a Service. For a while it leads to an etcd of another cluster.
#[test]
fn an_endpoint_that_answered_for_another_cluster_once_is_asked_again() {
    let mut scene = CandidateTest::new().leader();
    let ours = scene.etcd.cluster;
    scene.etcd.cluster = ClusterId(13);
    scene.live(K);
    assert_eq!(scene.view().endpoints[0].health, EndpointHealth::Refused);
    scene.live(T * 4);
    assert_eq!(
        scene.view().endpoints[0].health,
        EndpointHealth::Refused,
        "the address still leads to the other cluster"
    );
    assert!(scene.redials.len() > 1, "only a new connection can reach the right cluster again");
    scene.etcd.cluster = ours;
    scene.live(T * 3);
    assert!(scene.leads(), "{:?}, {:?}", scene.state(), scene.view().endpoints);
    assert_eq!(scene.told(|notice| matches!(notice, Notice::EndpointRefused { .. })), 1);
    assert_eq!(scene.told(|notice| matches!(notice, Notice::EndpointReadmitted { .. })), 1);
}

#[test]
fn an_endpoint_that_leads_to_a_stranger_again_and_again_leaves_no_watch_behind() {
    let mut scene = CandidateTest::new().leader();
    let (ours, watches) = (scene.etcd.cluster, scene.watches().len());
    for _ in 0..3 {
        scene.etcd.cluster = ClusterId(13);
        scene.event(EtcdEvent::CredentialsRenewed);
        scene.live(R);
        scene.etcd.cluster = ours;
        scene.live(PROBED_WITHIN);
    }
    assert_eq!(scene.told(|notice| matches!(notice, Notice::EndpointReadmitted { .. })), 3);
    assert_eq!(scene.watches().len(), watches);
}

#[test]
fn with_every_endpoint_refused_a_leader_runs_out_quietly() {
    let mut scene = CandidateTest::new().leader();
    scene.etcd.cluster = ClusterId(13);
    scene.live(T * 4);
    assert!(!scene.leads());
    assert_eq!(scene.state(), PublicState::Jeopardy);
    scene.event(Event::Stop);
    scene.live(T * 2);
    assert!(scene.has_exited());
}

#[test]
fn servers_tell_their_version_once() {
    let mut scene = CandidateTest::with_endpoints(3);
    scene.live(Duration::from_secs(100));
    assert_eq!(scene.told(|notice| matches!(notice, Notice::ServerVersion { .. })), 3);
    assert!(scene.view().endpoints.iter().all(|endpoint| endpoint.version.as_deref() == Some("3.5.32")));
}

#[test]
fn a_dead_endpoint_is_seen_and_left_alone() {
    let mut scene = CandidateTest::with_endpoints(3);
    let dead = scene.take(Operation::Probe);
    let event = crate::scene::failed(&dead, CallErrorKind::Unavailable);
    scene.event(event);
    scene.answer_all();
    assert!(scene.leads());
    let health = &scene.view().endpoints[dead.endpoint().0].health;
    assert_eq!(*health, EndpointHealth::Failing { operation: Operation::Probe, kind: CallErrorKind::Unavailable });
}

/// The connection to a refused endpoint is closed before each check, so the check itself makes a new one.
#[test]
fn the_check_of_a_refused_endpoint_counts_although_it_makes_a_new_connection() {
    let mut scene = CandidateTest::with_endpoints(2).heir();
    scene.other_cluster = Some((EndpointId(1), same_id()));
    scene.event(EtcdEvent::Connected(EndpointId(1)));
    scene.answer_all();
    scene.other_cluster = None;
    scene.pass(K);
    scene.answer(Operation::Probe);
    scene.event(EtcdEvent::Connected(EndpointId(1)));
    scene.answer(Operation::Confirm);
    assert_eq!(scene.view().endpoints[1].health, EndpointHealth::Answering);
}

#[test]
fn an_endpoint_is_probed_often_until_it_has_answered_and_less_often_when_it_fails_later() {
    let mut scene = CandidateTest::with_endpoints(2);
    let probes_in_ten_seconds = |scene: &mut CandidateTest| {
        scene.turns.clear();
        scene.live(K * 2);
        let is_probe = |effect: &&Effect| matches!(effect, Effect::Etcd(EtcdEffect::Request(request)) if request.call == Call::Probe && request.endpoint == EndpointId(1));
        scene.turns.iter().flatten().filter(is_probe).count()
    };
    scene.is_down = Some(EndpointId(1));
    assert_eq!(probes_in_ten_seconds(&mut scene), 20);
    scene.is_down = None;
    scene.live(T);
    scene.is_down = Some(EndpointId(1));
    scene.live(PROBED_WITHIN);
    assert_eq!(probes_in_ten_seconds(&mut scene), 2);
}

#[test]
fn a_new_connection_gets_one_check_and_an_earlier_check_shows_nothing_about_it() {
    let mut scene = CandidateTest::with_endpoints(2).heir();
    scene.event(EtcdEvent::Connected(EndpointId(1)));
    scene.wake();
    assert_eq!(scene.count_pending(Operation::Confirm), 1);
    let check = scene.take(Operation::Confirm);
    let of_the_old_connection = scene.apply(&check);
    scene.event(EtcdEvent::Connected(EndpointId(1)));
    scene.event(of_the_old_connection);
    scene.rival_dies();
    assert!(!scene.is_pending(Operation::Claim));
    scene.answer(Operation::Confirm);
    assert!(scene.is_pending(Operation::Claim));
}

#[test]
fn a_key_that_no_endpoint_shows_any_more_is_registered_again_at_once() {
    let mut scene = CandidateTest::with_endpoints(2).heir();
    scene.etcd.operator_deletes_candidate(&Identity::new(ME));
    scene.event(EtcdEvent::Connected(EndpointId(1)));
    scene.answer_all();
    assert!(scene.etcd.candidate(&Identity::new(ME)).is_some());
    assert_eq!(scene.told(|notice| matches!(notice, Notice::EndpointRefused { .. })), 0);
}

#[test]
fn a_candidate_that_has_registered_in_the_smaller_store_starts_over_in_the_larger_one() {
    for (seed, other) in (0..4).flat_map(|seed| (0..3).map(move |other| (seed, other))) {
        for store in [same_id(), another_cluster()] {
            let mut scene = CandidateTest::with(TimingsRequest::default(), 3, seed);
            scene.other_cluster = Some((EndpointId(other), store));
            scene.live(K);
            assert!(scene.leads() && scene.my_lock().is_some(), "seed {seed}, endpoint {other}: {:?}", scene.view());
        }
    }
}

/// It has no key while it waits, so it cannot tell the stores apart.
#[test]
fn a_candidate_whose_application_starts_late_leads_in_the_larger_store() {
    for (seed, other) in (0..4).flat_map(|seed| (0..3).map(move |other| (seed, other))) {
        for store in [same_id(), another_cluster()] {
            let settings = Settings::bare(Identity::new(ME), bare().timings, LockKind::etcd(3), seed);
            let mut scene = CandidateTest::of(Settings { application: AppHealthCheck::Checked, ..settings });
            (0..500).for_each(|_| scene.etcd.write_other_key());
            scene.other_cluster = Some((EndpointId(other), store));
            scene.live(PROBED_WITHIN * 2);
            scene.event(Event::AppHealth(AppHealth::Healthy));
            scene.live(K);
            assert!(scene.leads() && scene.my_lock().is_some(), "seed {seed}, endpoint {other}: {:?}", scene.view());
        }
    }
}

/// The standby follows the only endpoint that still reaches the old store.
#[test]
fn a_standby_without_a_key_does_not_lead_in_a_larger_store_that_is_behind() {
    for seed in 0..4 {
        let settings = Settings::bare(Identity::new(ME), bare().timings, LockKind::etcd(3), seed);
        let mut scene = CandidateTest::of(Settings { application: AppHealthCheck::Checked, ..settings });
        (0..500).for_each(|_| scene.etcd.write_other_key());
        scene.live(PROBED_WITHIN);
        let old = std::mem::replace(&mut scene.etcd, another_cluster());
        scene.other_cluster = Some((EndpointId(0), old));
        scene.live(PROBED_WITHIN);
        scene.event(Event::AppHealth(AppHealth::Healthy));
        scene.live(T * 3);
        assert!(!scene.leads() && scene.view().ability.blocked().is_some(), "seed {seed}: {:?}", scene.view());
    }
}

/// Both stores are slow, so each call is hedged to the other one. Both are new, so their revisions are the same.
#[test]
fn a_key_that_was_hedged_into_both_stores_does_not_make_them_one() {
    let mut scene = CandidateTest::with_endpoints(2);
    scene.other_cluster = Some((EndpointId(1), same_id()));
    let mut scene = scene.after_first_read();
    for operation in [Operation::Grant, Operation::Register] {
        scene.pass(if operation == Operation::Grant { HEDGE } else { HEDGE * 2 });
        let (first, hedge) = (scene.take(operation), scene.take(operation));
        scene.apply(&hedge);
        scene.deliver(&first);
    }
    scene.live(T * 3);
    assert_eq!(scene.view().not_leading, Some(NotLeading::SeveralClusters));
}
