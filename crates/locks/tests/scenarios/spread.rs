//! Moves, small groups and reads are spread over many members.

use std::collections::BTreeSet;
use std::time::Duration;

use bellwether_locks::PeerOperation::{ListSessions, ReadSession};
use bellwether_locks::{GroupName, LockEvent, Operation};
use models::StoreKind;

use super::stage::{LEASE, SECOND, Stage, list};

const VALID_FOR: Duration = Duration::from_secs(10);

#[test]
fn a_rollout_of_ten_moves_no_shard_more_than_seven_times() {
    let (mut stage, mut terms) = (Stage::new(StoreKind::Etcd, 20), vec![BTreeSet::new(); 256]);
    let mut settle = |stage: &mut Stage| {
        stage.play(SECOND * 2);
        let all: Vec<_> = (0..20).flat_map(|process| stage[process].shards.clone()).collect();
        assert_eq!(all.len(), 256);
        for (index, token) in all {
            terms[usize::from(index)].insert(token);
        }
    };
    for old in 0..10 {
        stage.join(old, list(256, VALID_FOR));
    }
    stage.play(LEASE);
    settle(&mut stage);
    for old in 0..10 {
        stage.join(old + 10, list(256, VALID_FOR));
        settle(&mut stage);
        stage.tell(old, LockEvent::Stop);
        settle(&mut stage);
    }
    let moves = terms.iter().map(|terms| terms.len() - 1);
    let (most, all) = (moves.clone().max(), moves.sum::<usize>());
    // Each step moves the share of one of eleven members in, and another one out.
    assert!(most <= Some(7) && all <= 10 * (23 + 24), "{most:?} of {all}");
}

#[test]
fn groups_of_one_shard_go_to_all_replicas() {
    let mut counts = [0; 3];
    for number in 0..48 {
        let mut stage = Stage::new(StoreKind::Etcd, 3);
        stage.group = GroupName::parse(&format!("group-{number}")).unwrap();
        for process in 0..3 {
            stage.join(process, list(1, VALID_FOR));
            stage.play(SECOND);
        }
        counts.iter_mut().zip(stage.shares::<3>()).for_each(|(count, share)| *count += share);
    }
    assert!(counts.iter().sum::<usize>() == 48 && counts.iter().all(|count| *count >= 8), "{counts:?}");
}

/// The reads and all calls until so many sidecars, which start within two seconds, have equal shares.
fn cost_of_a_cold_start(kind: StoreKind, members: u16, of: u16) -> [usize; 2] {
    let mut stage = Stage::new(kind, members.into());
    for process in 0..members {
        stage.join(process.into(), list(of, VALID_FOR));
        stage.play(SECOND * 2 / members.into());
    }
    let took = stage.play_until(|stage| {
        let shares = (0..members).map(|process| stage[process.into()].shards.len());
        shares.clone().sum::<usize>() == of.into() && shares.clone().max() <= shares.min().map(|least| least + 1)
    });
    let reads = stage.count(|it| matches!(it, Operation::Read { .. } | Operation::Peer(ReadSession(_) | ListSessions)));
    println!("{kind:?}, {members} members: {reads} reads, {} calls, equal shares after {took:.1?}", stage.calls.len());
    [reads, stage.calls.len()]
}

#[test]
fn ten_times_the_members_cost_fifteen_times_the_calls_at_most() {
    for kind in [StoreKind::Etcd, StoreKind::Postgres] {
        let [[_, few], [_, many]] = [12, 120].map(|members| cost_of_a_cold_start(kind, members, 120));
        assert!(many <= few * 15, "{kind:?}: {few} and {many}");
    }
}

mod soak {
    use super::*;

    #[test]
    #[ignore = "it takes minutes; `make soak` runs it"]
    fn a_thousand_members_cost_fifteen_times_the_reads_of_a_hundred_at_most() {
        for kind in [StoreKind::Etcd, StoreKind::Postgres] {
            let [few, many] = [100, 1000].map(|members| cost_of_a_cold_start(kind, members, 1024));
            assert!(many[0] <= few[0] * 15 && many[1] <= few[1] * 15, "{kind:?}: {few:?} and {many:?}");
        }
    }
}
