//! Something hinders a standby: a blocked port, a silent watch, or a store that refuses its writes.

use std::time::Duration;

use bellwether_election::etcd::{EtcdEffect, Operation};
use bellwether_election::{
    Effect, Event, HeartbeatEffect, Notice, RecordCall, RecordEffect, RecordEvent, STANDBYS_MAX,
};
use bellwether_types::ids::Server;

use super::stage::{A, B, C, ETCD, K, LEASE, MOMENT, P, ROW, Stage, Store, T};

#[test]
fn a_blocked_heartbeat_port_costs_etcd_ever_fewer_reads() {
    let mut stage = Stage::new(ETCD);
    stage.replicas[A].is_blocked = true;
    stage.join();
    stage.live(T);
    stage.forget();
    stage.live(T);
    let dials = stage.replicas[B].count(|effect| matches!(effect, Effect::Heartbeat(HeartbeatEffect::Dial(..))));
    let reads = stage.replicas[B].count(
        |effect| matches!(effect, Effect::Etcd(EtcdEffect::Request(it)) if it.call.operation() == Operation::ReadLeader),
    );
    assert!(dials >= 10 && reads <= 1, "{reads} reads for {dials} connections");
}

#[test]
fn a_silent_watch_does_not_hide_the_leader_from_a_standby_that_waits_for_a_free_row() {
    let loses_claim: fn(&mut Stage) = |stage| {
        let Store::Row(store) = &mut stage.store else { panic!("the lock is a row") };
        store.change_server(Server { timeline: 2, ..store.server() }, 1);
        stage.join();
    };
    let deletes_row: fn(&mut Stage) = |stage| {
        stage.join();
        stage.store.delete_record();
        stage.live(P);
    };
    for fault in [loses_claim, deletes_row] {
        let mut stage = Stage::new(ROW);
        stage.replicas[A].is_frozen = true;
        fault(&mut stage);
        stage.silence_watches(B);
        stage.replicas[A].is_frozen = false;
        assert!(stage.live_until(K * 2, |stage| stage.store.deputy() == Some("b")).is_some());
    }
}

/// It is an unfit deputy until the store answers it.
#[test]
fn a_refused_standby_that_has_nothing_more_to_write_asks_the_store_again() {
    let mut stage = Stage::new(LEASE);
    stage.join_as(B, |replica| replica.is_refused = true);
    stage.live(K);
    assert!(stage.replicas[B].has_told(|notice| *notice == Notice::StoreRefuses));
    (0..STANDBYS_MAX).for_each(|_| stage.join());
    assert!(stage.replicas[B].has_told(|notice| *notice == Notice::StoreBack));
}

#[test]
fn a_refused_standby_does_not_wait_for_another_turn_to_enter_the_list() {
    let mut stage = Stage::with_standbys(LEASE, STANDBYS_MAX);
    let last = stage.replicas.len();
    stage.join_as(last, |replica| replica.is_refused = true);
    stage.event(C, Event::Stop);
    stage.live_until(T, |stage| stage.replicas[last].writes() > 0).expect("it wants the free place");
    stage.replicas[last].is_refused = false;
    stage.live(MOMENT);
    assert_eq!(stage.store.record().expect("the record exists").note.standbys.len(), STANDBYS_MAX);
}

/// Without a leader it stops repeating its entry. The read is overdue then, and a turn must leave nothing overdue.
#[test]
fn a_refused_standby_reads_in_the_turn_in_which_it_sees_the_lock_free() {
    let mut stage = Stage::new(LEASE);
    // A deputy would have another reason to read.
    stage.replicas[A].is_blocked = true;
    stage.join_as(B, |replica| replica.is_refused = true);
    stage.live(K);
    let watch = stage.replicas[B].effects.iter().rev().find_map(|effect| match effect {
        Effect::Record(RecordEffect::Watch { watch, .. }) => Some(*watch),
        _ => None,
    });
    stage.replicas[B].is_frozen = true;
    stage.live(MOMENT);
    stage.event(A, Event::Resign { cooldown: T });
    stage.live(Duration::ZERO);
    stage.forget();
    let record = stage.store.record().expect("the record exists").clone();
    stage.event(B, Event::Record(RecordEvent::Changed { watch: watch.expect("it watches"), record }));
    let reads =
        |effect: &Effect| matches!(effect, Effect::Record(RecordEffect::Request(it)) if it.call == RecordCall::Read);
    assert_eq!(stage.replicas[B].count(reads), 1);
}
