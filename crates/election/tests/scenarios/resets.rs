//! A store that was wiped or restored.

use std::time::Duration;

use bellwether_election::etcd::{Body, CallErrorKind, EtcdEvent, Operation, Response, WatchTarget, WatchedChange};
use bellwether_election::{Event, NotLeading, Notice, PublicState, Reason};
use bellwether_types::ids::{EndpointId, LeaseId, OpId};

use crate::scene::{CandidateTest, K, MILLI, R, RIVAL_LEASE, T};

#[test]
fn a_store_whose_revision_went_back_bars_a_leader_until_it_is_restarted() {
    let mut scene = CandidateTest::new().leader();
    scene.etcd.wipe();
    let before = scene.now().boot;
    scene.until_next_keep_alive();
    // The lease may have been restored from a backup. Then the keep-alive is answered as usual.
    let lease = EtcdEvent::KeepAliveResponded {
        stream: scene.until_next_keep_alive(),
        header: scene.etcd.header(EndpointId(0)),
        ttl_seconds: 15,
    };
    scene.take(Operation::KeepAlive);
    scene.event(lease);
    scene.answer(Operation::Confirm);
    assert!(!scene.leads());
    assert_eq!(scene.transitions(), [(PublicState::Standby, Reason::StoreReset)]);
    assert_eq!(scene.view().not_leading, Some(NotLeading::StoreReset { is_replicated: false }));
    assert!(!scene.is_releasing(), "earlier answers are still valid, so the lease is left to expire");
    scene.live(T * 5);
    assert!(!scene.leads() && scene.etcd.lock().is_none());
    assert!(scene.now().boot > before);
    assert_eq!(scene.told(|notice| matches!(notice, Notice::StoreReset { .. })), 1);
}

#[test]
fn a_standby_barred_by_a_store_reset_observes_and_names_the_leader() {
    let mut scene = CandidateTest::new().heir();
    scene.etcd.wipe();
    scene.live(T * 2);
    assert_eq!(scene.view().not_leading, Some(NotLeading::StoreReset { is_replicated: false }));
    scene.rival_claims("web-7", LeaseId(70));
    scene.live(T);
    assert_eq!(scene.named_leader(), Some("web-7"));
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
fn who_is_barred_observes_at_its_pace_whatever_it_still_hears_of_before() {
    let mut scene = CandidateTest::new().leader();
    (0..50).for_each(|_| scene.etcd.write_other_key());
    let header = scene.etcd.header(EndpointId(0));
    let late = EtcdEvent::Responded { id: OpId(u64::MAX), result: Ok(Response { header, body: Body::Gone }) };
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
    assert_eq!(scene.named_leader(), Some("web-7"));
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
        let report = EtcdEvent::WatchChanged {
            watch,
            header: scene.etcd.header(EndpointId(0)),
            change: WatchedChange::LockPut(lock),
        };
        scene.end_watch(&WatchTarget::Lock, CallErrorKind::Unavailable);
        if hears {
            scene.event(report);
        }
        scene.etcd = backup;
        scene.etcd.revoke(RIVAL_LEASE);
        scene.live(T);
        assert_eq!(scene.leads(), !hears, "only a candidate that knows the later revision can detect the reset");
        assert_eq!(scene.view().not_leading == Some(NotLeading::StoreReset { is_replicated: false }), hears);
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
    assert_eq!(scene.named_leader(), Some("new"));
    scene.etcd.write_other_key();
    scene.etcd.restore_lock(backup);
    scene.live(T + R);
    assert_eq!(scene.view().not_leading, Some(NotLeading::StoreReset { is_replicated: false }));
    assert_eq!(scene.told(|notice| matches!(notice, Notice::StoreReset { .. })), 1);
}

/// No cluster is known yet to which its revision could belong.
#[test]
fn a_first_answer_that_comes_too_late_bars_from_a_store_that_shows_less() {
    let mut scene = CandidateTest::new();
    (0..50).for_each(|_| scene.etcd.write_other_key());
    let probe = scene.take(Operation::Probe);
    let late = scene.apply(&probe);
    scene.pass(R);
    scene.event(late);
    scene.etcd.wipe();
    scene.live(T);
    assert_eq!(scene.view().not_leading, Some(NotLeading::StoreReset { is_replicated: false }));
}
