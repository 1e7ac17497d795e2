//! Several endpoints, several clusters, and a store that was reset.

use std::time::Duration;

use bellwether_core::election::{
    Answer, Body, Call, CallErrorKind, ClusterId, Effect, EndpointHealth, EndpointId, EtcdEffect, EtcdEvent, EtcdKeys,
    Event, Identity, Layout, LeaseId, LockKind, NotLeading, Notice, OpId, Operation, PublicState, Reason, Settings,
    Timings, TimingsRequest, WatchTarget, WatchedChange,
};

use crate::etcd::EtcdModel;
use crate::scene::{CandidateTest, HEDGE, K, ME, MILLI, NANO, R, RIVAL, RIVAL_LEASE, T};

/// Every 30 s, a probe asks a refused endpoint for its cluster ID.
const PROBED_WITHIN: Duration = Duration::from_secs(31);

fn another_cluster() -> EtcdModel {
    let mut other = EtcdModel::new();
    other.cluster = ClusterId(13);
    other
}

#[test]
fn a_list_that_names_two_clusters_elects_nobody() {
    for foreign in 0..2 {
        let mut scene = CandidateTest::with_endpoints(2);
        scene.other_cluster = Some((EndpointId(foreign), another_cluster()));
        scene.live(T * 3);
        assert_eq!(scene.state(), PublicState::Starting);
        assert_eq!(scene.view().not_leading, Some(NotLeading::SeveralClusters));
        assert_eq!(scene.told(|notice| matches!(notice, Notice::SeveralClusters { .. })), 1);
        assert!(scene.etcd.lock().is_none());
        assert!(scene.other_cluster.as_ref().is_some_and(|(_, other)| other.lock().is_none()));
    }
}

/// An etcd with the same cluster ID. All etcds that were started with default flags have the same one.
fn same_id() -> EtcdModel {
    EtcdModel::new()
}

/// Only its own key shows a candidate that there are two stores. Whatever their revisions are, no candidate claims in
/// either of them.
#[test]
fn two_stores_with_one_cluster_id_elect_nobody() {
    for (other, writes) in [(0, 0), (0, 500), (1, 0), (1, 500)] {
        let mut scene = CandidateTest::with_endpoints(2);
        let mut second = same_id();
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

#[test]
fn an_endpoint_is_checked_again_after_each_new_connection_before_anybody_claims() {
    let mut scene = CandidateTest::with_endpoints(2).heir();
    scene.event(EtcdEvent::Connected(EndpointId(1)));
    scene.rival_dies();
    scene.catch_up();
    assert!(!scene.is_pending(Operation::Claim));
    scene.answer(Operation::Confirm);
    scene.live(MILLI);
    assert!(scene.leads());
}

/// A queue has no claims that could be held back.
#[test]
fn in_a_queue_the_oldest_key_does_not_lead_before_a_new_connection_was_checked() {
    let timings = Timings::new(TimingsRequest::default()).expect("the default timings are valid");
    let lock = LockKind::Etcd(EtcdKeys { layout: Layout::Queue, ..EtcdKeys::new(2) });
    let mut scene = CandidateTest::of(Settings::bare(Identity::new(ME), timings, lock, 1));
    scene.etcd.is_queue = true;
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

#[test]
fn a_store_whose_revision_went_back_bars_a_leader_until_it_is_restarted() {
    let mut scene = CandidateTest::new().leader();
    scene.etcd.wipe();
    let before = scene.now().boot;
    scene.until_next_keep_alive();
    // The lease may have been restored from a backup. Then the keep-alive is answered as usual.
    let lease = EtcdEvent::KeepAliveAnswered {
        stream: scene.until_next_keep_alive(),
        header: scene.etcd.header(EndpointId(0)),
        ttl_seconds: 15,
    };
    scene.take(Operation::KeepAlive);
    scene.event(lease);
    scene.answer(Operation::Confirm);
    assert!(!scene.leads());
    assert_eq!(scene.transitions(), [(PublicState::Standby, Reason::StoreReset)]);
    assert_eq!(scene.view().not_leading, Some(NotLeading::StoreReset));
    assert!(!scene.is_releasing(), "earlier answers are still valid, so the lease is left to expire");
    scene.live(T * 5);
    assert!(!scene.leads() && scene.etcd.lock().is_none());
    assert!(scene.now().boot > before);
    assert_eq!(scene.told(|notice| matches!(notice, Notice::StoreReset { .. })), 1);
}

#[test]
fn a_standby_barred_by_a_store_reset_looks_on_and_names_the_leader() {
    let mut scene = CandidateTest::new().heir();
    scene.etcd.wipe();
    scene.live(T * 2);
    assert_eq!(scene.view().not_leading, Some(NotLeading::StoreReset));
    scene.rival_claims("web-7", LeaseId(70));
    scene.live(T);
    assert_eq!(scene.view().leader.as_ref().map(|leader| leader.identity.as_str()), Some("web-7"));
    scene.event(Event::Stop);
    scene.live(MILLI);
    assert!(scene.has_exited());
}

#[test]
fn a_store_reset_while_answers_settle_does_not_cut_them_short() {
    let mut scene = CandidateTest::new().leader();
    scene.event(Event::Stop);
    scene.etcd.wipe();
    scene.live(T);
    assert!(scene.has_exited(), "it exits when the drain ends");
    let mut scene = CandidateTest::new().leader();
    scene.event(Event::Resign { cooldown: Duration::ZERO });
    scene.etcd.wipe();
    scene.live(Duration::from_secs(9));
    assert_eq!(scene.state(), PublicState::StandingDown);
    scene.settle_answers();
    assert_eq!(scene.state(), PublicState::Standby);
    assert_eq!(scene.view().leader, None);
    scene.live(K);
}

/// An answer with the old history arrives after the candidate has seen the new one. Only then does the candidate
/// release the lock.
#[test]
fn who_is_barred_looks_on_at_its_pace_whatever_it_still_hears_of_before() {
    let mut scene = CandidateTest::new().leader();
    (0..50).for_each(|_| scene.etcd.write_other_key());
    let header = scene.etcd.header(EndpointId(0));
    let late = EtcdEvent::Answered { id: OpId(u64::MAX), result: Ok(Answer { header, body: Body::Gone }) };
    scene.event(Event::Resign { cooldown: Duration::from_secs(1) });
    scene.etcd.wipe();
    scene.end_watch(&WatchTarget::Lock, CallErrorKind::Unavailable);
    scene.live(Duration::from_secs(1));
    assert_eq!(scene.told(|notice| matches!(notice, Notice::StoreReset { .. })), 1);
    scene.event(late);
    scene.settle_answers();
    let mut looks = 0;
    while scene.is_pending(Operation::Observe) {
        scene.answer(Operation::Observe);
        looks += 1;
        assert!(looks < 3, "it repeats the read without a pause");
    }
    scene.rival_claims("web-7", LeaseId(70));
    scene.live(T);
    assert_eq!(scene.view().leader.as_ref().map(|leader| leader.identity.as_str()), Some("web-7"));
}

#[test]
fn a_revision_from_before_a_request_was_sent_is_no_reset() {
    let mut scene = CandidateTest::with_endpoints(2).heir();
    scene.until_next_keep_alive();
    scene.end_watch(&WatchTarget::Lock, CallErrorKind::Compacted);
    scene.pass(Duration::from_millis(50));
    let look = scene.take(Operation::Observe);
    let answer = scene.apply(&look);
    // The header of a keep-alive's answer shows a later revision while the answer to the read is on its way.
    scene.etcd.write_other_key();
    scene.answer(Operation::KeepAlive);
    scene.event(answer);
    assert_eq!(scene.told(|notice| matches!(notice, Notice::StoreReset { .. })), 0);
}

/// The change was in the queue when its watch ended. The candidate still learns the revision from it.
#[test]
fn a_revision_heard_of_too_late_to_be_used_bars_from_a_store_that_shows_less() {
    for hears in [true, false] {
        let mut scene = CandidateTest::new().heir();
        let backup = scene.etcd.clone();
        let watch = scene.watch_on(&WatchTarget::Lock).expect("a standby watches the lock").id;
        scene.etcd.delete_lock();
        scene.etcd.write_other_key();
        scene.rival_claims("web-7", LeaseId(70));
        let lock = scene.etcd.lock().expect("the rival has claimed the lock").clone();
        let news = EtcdEvent::WatchChanged {
            watch,
            header: scene.etcd.header(EndpointId(0)),
            change: WatchedChange::LockPut(lock),
        };
        scene.end_watch(&WatchTarget::Lock, CallErrorKind::Unavailable);
        if hears {
            scene.event(news);
        }
        scene.etcd = backup;
        scene.etcd.revoke(RIVAL_LEASE);
        scene.live(T);
        assert_eq!(scene.leads(), !hears, "only a candidate that knows the later revision can detect the reset");
        assert_eq!(scene.view().not_leading == Some(NotLeading::StoreReset), hears);
    }
}

/// While this candidate received nothing, a backup was restored, and the store's revision grew past every revision that
/// the candidate knew.
#[test]
fn a_lock_key_older_than_the_one_before_it_bars_a_candidate_though_no_revision_went_back() {
    let mut scene = CandidateTest::new();
    scene.etcd.overwrite_lock("old", Some(LeaseId(7)));
    let backup = scene.etcd.lock().expect("the lock key was written").clone();
    scene.etcd.delete_lock();
    scene.etcd.overwrite_lock("new", Some(LeaseId(8)));
    scene.live(R);
    assert_eq!(scene.view().leader.as_ref().map(|leader| leader.identity.as_str()), Some("new"));
    scene.etcd.write_other_key();
    scene.etcd.restore_lock(backup);
    scene.live(T + R);
    assert_eq!(scene.view().not_leading, Some(NotLeading::StoreReset));
    assert_eq!(scene.told(|notice| matches!(notice, Notice::StoreReset { .. })), 1);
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
        let mut scene = CandidateTest::with(TimingsRequest::default(), 3, seed);
        scene.other_cluster = Some((EndpointId(other), same_id()));
        scene.live(K);
        assert!(scene.leads() && scene.my_lock().is_some(), "seed {seed}, endpoint {other}: {:?}", scene.view());
    }
}

/// Both stores are slow, so each call is hedged to the other one. Both are new, so their revisions are the same.
#[test]
fn a_key_that_was_hedged_into_both_stores_does_not_make_them_one() {
    let mut scene = CandidateTest::with_endpoints(2);
    scene.other_cluster = Some((EndpointId(1), same_id()));
    let mut scene = scene.after_probes();
    for operation in [Operation::Grant, Operation::Register] {
        scene.pass(HEDGE);
        let (first, hedge) = (scene.take(operation), scene.take(operation));
        scene.apply(&hedge);
        scene.deliver(&first);
    }
    scene.live(T * 3);
    assert_eq!(scene.view().not_leading, Some(NotLeading::SeveralClusters));
}
