//! How a candidate knows who holds the lock: reads, watches, and what it does when they fail.

use std::time::Duration;

use bellwether_election::etcd::{CallErrorKind, EtcdEvent, FRONT_SIZE, Operation, WatchTarget, WatchedChange};
use bellwether_election::{Event, Notice, PublicState, RECENT_TERMS_MAX, StoreContact};
use bellwether_types::ids::{Identity, LeaseId, WatchId};

use crate::scene::{CandidateTest, ME, MILLI, NANO, Pending, R, RIVAL, RIVAL_LEASE, T};

#[test]
fn a_watch_starts_right_after_the_look_it_rests_on() {
    let mut scene = CandidateTest::new().after_probes();
    let look = scene.take(Operation::Observe);
    let answer = scene.apply(&look);
    let seen = scene.etcd.header(look.endpoint()).revision;
    scene.event(answer);
    let watch = scene.watch_on(&WatchTarget::Lock).expect("the candidate watches the lock");
    assert_eq!(watch.from.0, seen.0 + 1);
}

#[test]
fn the_lock_is_looked_at_again_every_ttl() {
    let mut scene = CandidateTest::new().heir();
    let looked = scene.now().boot;
    while !scene.is_pending(Operation::Observe) {
        scene.pass(MILLI * 10);
        for operation in [Operation::KeepAlive, Operation::Probe] {
            if scene.is_pending(operation) {
                scene.answer(operation);
            }
        }
    }
    assert!(scene.now().boot.since(looked) >= T - MILLI * 10 && scene.now().boot.since(looked) <= T + MILLI * 10);
}

#[test]
fn a_deletion_the_watch_has_lost_is_found_by_the_next_look() {
    let mut scene = CandidateTest::new().heir();
    let watch = scene.watch_on(&WatchTarget::Lock).expect("the candidate watches the lock");
    scene.silence_watches();
    scene.etcd.revoke(RIVAL_LEASE);
    scene.live(T);
    assert!(scene.leads());
    let rebuilt = scene.watch_on(&WatchTarget::Lock).expect("the candidate watches the lock");
    assert_ne!(rebuilt.id, watch.id, "a watch that contradicts a read is replaced");
}

#[test]
fn a_watch_that_ends_is_rebuilt_from_a_fresh_look() {
    for kind in [CallErrorKind::Compacted, CallErrorKind::Unavailable, CallErrorKind::Unauthenticated] {
        let mut scene = CandidateTest::new().heir();
        let old = scene.watch_on(&WatchTarget::Lock).expect("the candidate watches the lock");
        scene.end_watch(&WatchTarget::Lock, kind);
        scene.etcd.revoke(RIVAL_LEASE);
        assert!(!scene.is_pending(Operation::Observe), "it reads only after a short wait");
        scene.pass(Duration::from_millis(50));
        assert!(scene.watch_on(&WatchTarget::Lock).is_none(), "the new watch starts only after the read");
        scene.answer(Operation::Observe);
        scene.answer(Operation::ReadSuccessor);
        assert!(scene.is_pending(Operation::Claim));
        assert!(scene.watch_on(&WatchTarget::Lock).expect("the candidate watches the lock").from > old.from);
    }
}

#[test]
fn a_watch_that_ends_at_once_every_time_is_tried_ever_more_slowly() {
    let mut scene = CandidateTest::new().heir();
    let end = scene.now().boot.after(Duration::from_secs(10));
    let mut ends = 0;
    while scene.now().boot < end {
        if scene.watch_on(&WatchTarget::Lock).is_some() {
            scene.end_watch(&WatchTarget::Lock, CallErrorKind::PermissionDenied);
            ends += 1;
        }
        scene.live(MILLI * 5);
    }
    assert!((20..=45).contains(&ends), "expected 2 to 4 attempts a second after the backoff: {ends} in 10 s");
}

#[test]
fn a_watch_that_etcd_does_not_acknowledge_is_rebuilt() {
    let mut scene = CandidateTest::new().after_probes();
    scene.answer(Operation::Observe);
    let silent = scene.watch_on(&WatchTarget::Lock).expect("the candidate watches the lock");
    scene.pass(R - NANO);
    assert!(scene.watch_on(&WatchTarget::Lock).is_some_and(|watch| watch.id == silent.id));
    scene.pass(NANO);
    assert!(scene.watch_on(&WatchTarget::Lock).is_none_or(|watch| watch.id != silent.id));
    scene.live(Duration::from_secs(1));
    assert!(scene.leads());
}

#[test]
fn an_endpoint_that_times_out_is_not_trusted_with_a_watch() {
    let mut scene = CandidateTest::with_endpoints(2).heir();
    let old = scene.watch_on(&WatchTarget::Lock).expect("the candidate watches the lock");
    scene.until_next_keep_alive();
    let slow = scene.take(Operation::KeepAlive);
    assert_eq!(slow.endpoint(), old.endpoint);
    scene.pass(Duration::from_millis(500));
    scene.take(Operation::KeepAlive);
    scene.pass(R);
    let new = scene.watch_on(&WatchTarget::Lock).expect("the candidate watches the lock");
    assert!(new.id != old.id && new.from >= old.from);
}

#[test]
fn a_watch_that_has_missed_the_own_release_is_rebuilt() {
    let mut scene = CandidateTest::new().leader();
    scene.silence_watches();
    scene.event(Event::Resign { cooldown: T });
    scene.settle_answers();
    scene.answer(Operation::DeleteLock);
    scene.rival_claims(RIVAL, RIVAL_LEASE);
    scene.live(T * 2);
    assert_eq!(scene.named_leader(), Some(RIVAL));
    scene.rival_dies();
    assert!(scene.is_pending(Operation::Claim), "the watch reports the deletion");
}

#[test]
fn what_ended_watches_report_is_ignored() {
    let mut scene = CandidateTest::new().heir();
    let old = scene.watch_on(&WatchTarget::Lock).expect("the candidate watches the lock");
    scene.event(EtcdEvent::CredentialsRenewed);
    let new = scene.watch_on(&WatchTarget::Lock).expect("the candidate watches the lock again");
    assert_ne!(new.id, old.id);
    let header = scene.etcd.header(old.endpoint);
    for watch in [old.id, WatchId(0), WatchId(u64::MAX)] {
        scene.event(EtcdEvent::WatchChanged { watch, header, change: WatchedChange::Deleted(header.revision) });
        scene.event(EtcdEvent::WatchEnded { watch, error: crate::etcd::error(CallErrorKind::Other) });
    }
    assert!(!scene.is_pending(Operation::Claim));
    assert_eq!(scene.watch_on(&WatchTarget::Lock).map(|watch| watch.id), Some(new.id));
}

#[test]
fn an_older_answer_does_not_undo_newer_knowledge() {
    let mut scene = CandidateTest::new().heir();
    scene.live(T - MILLI);
    scene.pass(MILLI);
    let look = scene.take(Operation::Observe);
    let stale = scene.apply(&look);
    // While its answer is on its way, the watch reports that the rival died.
    scene.rival_dies();
    scene.answer(Operation::Claim);
    assert!(scene.leads());
    scene.event(stale);
    assert!(scene.leads(), "the late answer shows an earlier state");
}

#[test]
fn a_standby_names_the_leader_and_forgets_it_when_it_is_gone() {
    let mut scene = CandidateTest::new().heir();
    assert_eq!(scene.named_leader(), Some(RIVAL));
    scene.rival_dies();
    assert_eq!(scene.named_leader(), None);
    scene.answer(Operation::Claim);
    assert_eq!(scene.named_leader(), Some(ME));
}

#[test]
fn nobody_is_named_once_etcd_has_been_silent_for_a_ttl() {
    let mut scene = CandidateTest::new().heir();
    scene.until_next_keep_alive();
    let heard = scene.now().boot;
    scene.answer_all();
    while scene.now().boot < heard.after(T - MILLI) {
        scene.lose_all();
        scene.pass(MILLI * 100);
    }
    assert_eq!(scene.view().contact, StoreContact::Unreachable);
    scene.pass(MILLI * 200);
    assert_eq!(scene.named_leader(), None, "its lease would have expired by now");
    scene.lose_all();
    scene.live(T);
    assert_eq!(scene.named_leader(), Some(RIVAL));
    assert_eq!(scene.told(|notice| *notice == Notice::StoreSilent), 1);
    assert_eq!(scene.told(|notice| *notice == Notice::StoreBack), 1);
}

#[test]
fn a_candidate_never_names_itself_unless_it_leads() {
    let mut scene = CandidateTest::new().heir();
    scene.etcd.raft_term += 1;
    scene.rival_dies();
    scene.answer(Operation::Claim);
    assert!(scene.my_lock().is_some() && !scene.leads());
    assert_eq!(scene.named_leader(), None, "the key names it, but no renewal is confirmed");
    scene.answer_move();
    scene.answer(Operation::Confirm);
    assert_eq!(scene.named_leader(), Some(ME));
}

#[test]
fn recent_terms_are_kept_newest_first_and_bounded() {
    let mut scene = CandidateTest::new().heir();
    for round in 0..40 {
        scene.etcd.delete_lock();
        scene.rival_claims(&format!("web-{round}"), LeaseId(1000 + round));
        scene.catch_up();
        scene.answer_all();
    }
    let recent = &scene.view().recent_terms;
    assert_eq!(recent.len(), RECENT_TERMS_MAX);
    assert!(recent.windows(2).all(|pair| pair[0].leader.term > pair[1].leader.term));
}

#[test]
fn the_view_changes_its_version_only_when_it_changes() {
    let mut scene = CandidateTest::new().heir();
    let version = scene.view().version;
    scene.wake();
    assert_eq!(scene.view().version, version);
    scene.rival_dies();
    assert!(scene.view().version > version);
}

#[test]
fn in_front_more_candidates_cost_no_more_calls() {
    let mut calls = Vec::new();
    // The leader and this candidate come in addition to these.
    for others in [1, i64::try_from(FRONT_SIZE).expect("a small number") - 2] {
        let mut scene = CandidateTest::new();
        for other in 0..others {
            scene.rival_registers(&format!("web-{other}b"), LeaseId(100 + other));
        }
        scene.rival_claims(RIVAL, RIVAL_LEASE);
        scene.answer_all();
        scene.rival_dies();
        scene.pass(Duration::from_millis(200));
        let mut count = 0;
        while scene.is_pending(Operation::Claim) || scene.is_pending(Operation::Observe) {
            let next = if scene.is_pending(Operation::Claim) { Operation::Claim } else { Operation::Observe };
            scene.answer(next);
            count += 1;
        }
        assert!(scene.leads());
        calls.push(count);
    }
    assert_eq!(calls[0], calls[1]);
}

#[test]
fn a_hedged_look_is_answered_once() {
    let mut scene = CandidateTest::with_endpoints(2).after_probes();
    scene.pass(Duration::from_millis(500));
    assert_eq!(scene.count_pending(Operation::Observe), 2);
    let (first, second) = (scene.take(Operation::Observe), scene.take(Operation::Observe));
    assert_ne!(first.endpoint(), second.endpoint());
    scene.deliver(&second);
    scene.deliver(&first);
    assert_eq!(scene.watches().len(), 1);
    assert!(matches!(first, Pending::Call(_)));
    assert_eq!(scene.state(), PublicState::Starting);
    assert_eq!(scene.etcd.candidate(&Identity::new(ME)), None);
}

#[test]
fn a_read_that_agrees_with_the_watch_keeps_it() {
    let mut scene = CandidateTest::new().third();
    let ids = |scene: &CandidateTest| scene.watches().iter().map(|open| open.id).collect::<Vec<_>>();
    let before = ids(&scene);
    scene.live(T * 2);
    assert_eq!(ids(&scene), before);
}

#[test]
fn a_timeout_closes_the_watches_on_its_endpoint() {
    let mut scene = CandidateTest::new().heir();
    let watch = scene.watches()[0].id;
    scene.until_next_keep_alive();
    scene.pass(R);
    assert!(scene.watches().iter().all(|open| open.id != watch));
}
