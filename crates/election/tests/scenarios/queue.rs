//! In a queue, a candidate that may not lead has no key, and no candidate leads with a key that it is deleting.

use bellwether_election::etcd::{EtcdEvent, EtcdKeys, Layout, Operation};
use bellwether_election::{
    AppHealth, AppHealthCheck, Event, LockKind, NotLeading, Notice, PublicState, Reason, Settings,
};
use bellwether_types::ids::{ClusterId, EndpointId, Identity, LeaseId};
use bellwether_types::timings::{Timings, TimingsRequest};

use crate::etcd::EtcdModel;
use crate::scene::{CandidateTest, K, ME, MILLI, Pending, RIVAL, RIVAL_LEASE, T};

/// The id of the first cluster, and another one.
const CLUSTER_IDS: [ClusterId; 2] = [ClusterId(7), ClusterId(13)];

pub fn queued(endpoints: usize, application: AppHealthCheck) -> CandidateTest {
    let timings = Timings::new(TimingsRequest::default()).expect("the default timings are valid");
    let lock = LockKind::Etcd(EtcdKeys { layout: Layout::Queue, ..EtcdKeys::new(endpoints) });
    let mut scene = CandidateTest::of(Settings { application, ..Settings::bare(Identity::new(ME), timings, lock, 1) });
    scene.etcd.is_queue = true;
    scene
}

fn add_store(scene: &mut CandidateTest, endpoint: usize, cluster: ClusterId) {
    let mut other = EtcdModel::new();
    (other.cluster, other.is_queue) = (cluster, true);
    scene.other_cluster = Some((EndpointId(endpoint), other));
}

fn keys_in_both_stores(scene: &CandidateTest) -> usize {
    scene.etcd.candidates_total() + scene.other_cluster.as_ref().map_or(0, |(_, other)| other.candidates_total())
}

#[test]
fn a_candidate_with_endpoints_of_two_stores_has_no_key_until_one_store_is_stopped() {
    for cluster in CLUSTER_IDS {
        for stopped in 0..2 {
            let mut scene = queued(2, AppHealthCheck::NotChecked);
            add_store(&mut scene, 1, cluster);
            for _ in 0..10 {
                scene.live(K);
                assert_eq!(keys_in_both_stores(&scene), 0);
                assert_eq!(scene.view().not_leading, Some(NotLeading::SeveralClusters));
            }
            assert_eq!(scene.told(|notice| matches!(notice, Notice::EndpointReadmitted { .. })), 0);
            scene.is_down = Some(EndpointId(stopped));
            scene.live(T * 3);
            assert!(scene.leads(), "{:?}", scene.view());
        }
    }
}

#[test]
fn a_standby_leaves_the_queue_while_an_endpoint_leads_to_another_store() {
    for is_in_front in [false, true] {
        let mut scene = queued(2, AppHealthCheck::NotChecked);
        scene.rival_registers(RIVAL, RIVAL_LEASE);
        scene.answer_all();
        scene.event(EtcdEvent::Connected(EndpointId(1)));
        if is_in_front {
            scene.rival_dies();
            scene.answer(Operation::Observe);
        }
        add_store(&mut scene, 1, CLUSTER_IDS[0]);
        scene.live(MILLI);
        assert_eq!(keys_in_both_stores(&scene), usize::from(!is_in_front));
        scene.rival_dies();
        scene.other_cluster = None;
        scene.live(T + K);
        assert!(scene.leads(), "{:?}", scene.view());
    }
}

#[test]
fn one_endpoint_of_three_in_another_store_keeps_no_candidate_out() {
    for cluster in CLUSTER_IDS {
        let mut scene = queued(3, AppHealthCheck::NotChecked);
        add_store(&mut scene, 2, cluster);
        scene.live(T * 3);
        assert!(scene.leads(), "{:?}", scene.view());
    }
}

/// A candidate has found its key while its application was unhealthy, and deletes it. The application is healthy again.
/// Returns the answer to the registration, which has not arrived yet, and the delete, which etcd has not received yet.
fn deleting_an_unanswered_registration() -> (CandidateTest, EtcdEvent, Pending) {
    let mut scene = queued(1, AppHealthCheck::Checked);
    scene.rival_registers(RIVAL, RIVAL_LEASE);
    scene.live(T - MILLI);
    scene.event(Event::AppHealth(AppHealth::Healthy));
    let register = scene.take(Operation::Register);
    let registered = scene.apply(&register);
    scene.event(Event::AppHealth(AppHealth::Unhealthy));
    scene.pass(MILLI);
    scene.answer(Operation::Observe);
    let delete = scene.take(Operation::Unregister);
    scene.event(Event::AppHealth(AppHealth::Healthy));
    (scene, registered, delete)
}

/// The key comes to the front and is renewed, while its delete is on its way.
fn in_front_with_a_delete_on_its_way() -> (CandidateTest, Pending) {
    let (mut scene, registered, delete) = deleting_an_unanswered_registration();
    scene.event(registered);
    scene.rival_dies();
    scene.answer(Operation::Observe);
    scene.answer(Operation::KeepAlive);
    if scene.is_pending(Operation::Confirm) {
        scene.answer(Operation::Confirm);
    }
    (scene, delete)
}

#[test]
fn a_key_whose_delete_is_on_its_way_makes_no_leader() {
    let (mut scene, delete) = in_front_with_a_delete_on_its_way();
    assert!(!scene.leads());
    scene.deliver(&delete);
    scene.live(T);
    assert!(scene.leads());
}

#[cfg(feature = "sabotage")]
#[test]
fn control_without_the_check_of_its_place_such_a_key_makes_a_leader() {
    use bellwether_types::protections::Sabotage;
    Sabotage::turn_on(Some(Sabotage::NoPlaceCheck));
    assert!(in_front_with_a_delete_on_its_way().0.leads());
}

#[test]
fn answers_from_before_the_delete_of_a_key_make_no_leader() {
    let (mut scene, registered, delete) = deleting_an_unanswered_registration();
    scene.rival_dies();
    while !scene.is_pending(Operation::Observe) {
        scene.pass(MILLI);
    }
    let read = scene.take(Operation::Observe);
    let in_front = scene.apply(&read);
    scene.deliver(&delete);
    scene.event(registered);
    scene.event(in_front);
    assert!(!scene.leads());
    scene.live(T);
    assert!(scene.leads());
}

#[test]
fn the_next_in_the_queue_leads_after_a_confirmed_renewal_and_the_one_behind_it_moves_up() {
    let mut scene = queued(1, AppHealthCheck::NotChecked).third();
    scene.rival_dies();
    scene.live(K);
    assert!(!scene.leads());
    scene.etcd.revoke(LeaseId(4712));
    scene.catch_up();
    scene.answer(Operation::Observe);
    scene.answer(Operation::KeepAlive);
    assert!(!scene.leads(), "a former leader of etcd may have served the read and the keep-alive");
    scene.answer(Operation::Confirm);
    assert_eq!(scene.transitions(), [(PublicState::Leading, Reason::Claimed)]);
}

#[test]
fn a_candidate_that_resigned_stays_out_for_the_cool_down_unless_the_queue_is_empty() {
    for (has_rival, absence) in [(true, K), (false, MILLI * 1000)] {
        let mut scene = queued(1, AppHealthCheck::NotChecked).leader();
        if has_rival {
            scene.rival_registers(RIVAL, RIVAL_LEASE);
        }
        scene.event(Event::Resign { cooldown: K });
        scene.settle_answers();
        scene.live(absence - MILLI);
        assert_eq!(scene.etcd.candidates_total(), usize::from(has_rival));
        scene.live(MILLI);
        assert_eq!(scene.etcd.candidates_total(), usize::from(has_rival) + 1);
    }
}

#[test]
fn a_late_deletion_of_the_predecessors_key_ends_no_term() {
    let mut scene = queued(1, AppHealthCheck::NotChecked);
    scene.rival_registers(RIVAL, RIVAL_LEASE);
    scene.answer_all();
    scene.etcd.elect_leader(scene.now().boot.nanos());
    scene.pass(K);
    for operation in [Operation::KeepAlive, Operation::Observe, Operation::Grant] {
        scene.answer(operation);
    }
    // The response to a second copy of the move shows the new front before the watch does.
    let moving = scene.take(Operation::Move);
    scene.apply(&moving);
    scene.etcd.revoke(RIVAL_LEASE);
    for request in [Some(moving), None, None] {
        let request = request.unwrap_or_else(|| scene.take_at(0));
        let response = scene.apply(&request);
        scene.event(response);
    }
    let term = scene.lead().term;
    scene.answer_all();
    assert_eq!(scene.view().lead.map(|lead| lead.term), Some(term));
    scene.etcd.delete_lock();
    scene.catch_up();
    assert!(!scene.leads(), "it watches its own key now");
}
