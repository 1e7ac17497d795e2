//! What an operator, another program or a partly working etcd can do to a candidate.

use std::time::Duration;

use bellwether_election::etcd::{CallErrorKind, Operation, WatchTarget};
use bellwether_election::{Event, PublicState, Reason, StoreContact};
use bellwether_types::ids::ClusterId;

use crate::scene::{CandidateTest, MILLI, NANO, R, T, V};

#[test]
fn a_lease_that_expires_while_it_is_granted_again_is_granted_once_more() {
    let mut scene = CandidateTest::new().after_first_read();
    // The answer to the first grant was lost. The second grant found that the lease exists, and then the lease expired.
    scene.fail(Operation::Grant, CallErrorKind::LeaseNotFound);
    scene.live(Duration::from_secs(1));
    assert!(scene.leads());
}

#[test]
fn an_etcd_rebuilt_under_another_cluster_id_is_not_called_connected_and_its_old_leader_is_forgotten() {
    let mut scene = CandidateTest::new().heir();
    assert!(scene.view().leader.is_some());
    scene.etcd.wipe();
    scene.etcd.cluster = ClusterId(13);
    scene.end_watch(&WatchTarget::Lock, CallErrorKind::Unavailable);
    scene.live(T * 2 + R);
    assert_eq!(scene.view().contact, StoreContact::Unreachable);
    assert_eq!(scene.view().leader, None, "no answer has confirmed this leader for a whole lease TTL");
}

/// A role has lost its permission to read. Before etcd 3.5.28, keep-alives need no permission at all.
#[test]
fn a_candidate_that_can_renew_but_not_read_does_not_keep_the_lock() {
    let mut scene = CandidateTest::new().leader();
    let end = scene.now().boot.after(T * 3);
    while scene.now().boot < end && scene.my_lock().is_some() {
        for operation in [Operation::KeepAlive, Operation::Revoke, Operation::Probe] {
            if scene.is_pending(operation) {
                scene.answer(operation);
            }
        }
        for operation in [Operation::Confirm, Operation::Observe] {
            if scene.is_pending(operation) {
                scene.fail(operation, CallErrorKind::PermissionDenied);
            }
        }
        scene.pass(MILLI * 10);
    }
    assert!(!scene.leads());
    assert!(scene.my_lock().is_none(), "it renews a lock although it cannot lead: {:?}", scene.state());
    assert!(scene.transitions().contains(&(PublicState::Standby, Reason::LeaseLost)));
}

#[test]
fn a_key_that_was_overwritten_is_not_deleted_while_answers_may_be_relied_on() {
    let mut scene = CandidateTest::new().leader();
    scene.etcd.overwrite_lock("operator", Some(scene.my_lease()));
    assert!(scene.leads(), "it leads, so it may just have given an answer that is valid for 1 s");
    scene.catch_up();
    assert!(!scene.leads());
    scene.live(V - NANO);
    assert!(scene.etcd.lock().is_some(), "a client that received 200 still relies on it");
    scene.live(NANO);
    assert!(
        scene.etcd.lock().is_none(),
        "its lease belongs to a candidate that does not lead, so it would block all others"
    );
    scene.live(V * 2);
    assert!(scene.leads());
}

#[test]
fn a_stop_after_the_key_was_overwritten_waits_for_the_answers_too() {
    let mut scene = CandidateTest::new().leader();
    scene.etcd.overwrite_lock("operator", Some(scene.my_lease()));
    scene.catch_up();
    scene.event(Event::Stop);
    assert!(!scene.is_releasing());
    scene.settle_answers();
    scene.answer(Operation::Revoke);
    assert!(scene.has_exited());
}
