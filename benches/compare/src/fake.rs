//! Invented results, for the tests: a real run takes an hour.

use std::time::Duration;

use crate::api_load::ApiLoad;
use crate::cost::{Costs, IdleCost, Role};
use crate::deletion::Deletion;
use crate::deputy::{Change, Contestant, Deputies, Disturbance, Idle, Loss};
use crate::elector::Elector::{
    Bellwether, BellwetherAtOnce, BellwetherLease, BellwetherLeaseAtOnce, BellwetherPostgres, ClientGo, ClientGoFast,
    EtcdElection, EtcdRecipe,
};
use crate::environment::Storage;
use crate::failover::{CleanStops, Failover, Trial, Trials};
use crate::floor::Floor;
use crate::growth::{GrowthResult, Size};
use crate::load::Connections;
use crate::locks::{LockResult, Locks};
use crate::names::{FreeLock, HeldNames, Names, Rate};
use crate::poll::{HighestRate, Polls, RateLatencies, Server};
use crate::port::PortResult;
use crate::postgres::DatabaseLoad;
use crate::process_cost::HeldResources;
use crate::results::Results;
use crate::shards::{self, Moves, Rest, Shards};
use crate::stats::Times;

const UNDISTURBED: Disturbance = Disturbance { gap: Duration::from_millis(30), pauses: Some(0), new_terms: Some(0) };

fn deputies() -> Deputies {
    let idle = |requests| Idle { leader_cpu_percent: 0.1, standby_cpu_percent: 0.05, leader_memory: 1 << 20, requests };
    let all = [Loss::Killed, Loss::Frozen, Loss::CutOff];
    let losses = |median| all.map(|loss| (loss, times(median))).to_vec();
    let outages = |(who, led)| all.map(|loss| (who, loss, (Duration::from_secs(led), UNDISTURBED)));
    Deputies {
        failovers: vec![
            (Contestant::Lease, losses(1500.0)),
            (Contestant::ClientGo, losses(16000.0)),
            (Contestant::ClientGoShort, losses(3000.0)),
        ],
        total_losses: vec![
            (Contestant::Etcd, Duration::from_secs(14)),
            (Contestant::Lease, Duration::from_secs(16)),
            (Contestant::ClientGo, Duration::from_secs(17)),
        ],
        outages: [(Contestant::Lease, 180), (Contestant::ClientGo, 9), (Contestant::ClientGoShort, 2)]
            .map(outages)
            .concat(),
        changes: vec![(Contestant::Etcd, Change::Killed, (Duration::from_secs(2), UNDISTURBED))],
        idle: vec![(Contestant::Etcd, 3, [idle(60.0), idle(30.0)])],
    }
}

pub fn results() -> Results {
    let on_a_lease =
        |candidates, per_hour| ApiLoad { elector: BellwetherLeaseAtOnce, candidates, per_hour, per_failover: 5.0 };
    Results {
        failover: failover(),
        deletion: Deletion { to_event: times(2.0), to_503: times(3.0) },
        dead_heir: vec![(Bellwether, times(600.0))],
        locks: Some(locks()),
        names: Some(names()),
        shards: vec![shards()],
        deputies: deputies(),
        busy: vec![(Contestant::Etcd, UNDISTURBED)],
        polls: Some(polls()),
        costs: Some(costs()),
        growth: vec![growth(1, 3, 4.0), growth(1, 1000, 14.0), growth(1000, 3, 9.0)],
        api_load: vec![on_a_lease(3, 700.0), on_a_lease(1000, 770.0)],
        port: vec![PortResult {
            protocol: "tcp".into(),
            has_two_hops: false,
            rates: vec![("load".into(), [2.0, 1.0])],
            newcomers: Default::default(),
        }],
        ..Results::default()
    }
}

/// Three times with this median in milliseconds. The longest is twice as long.
fn times(median: f64) -> Times {
    [0.5, 1.0, 2.0].map(|factor| Duration::from_secs_f64(median * factor / 1e3)).into_iter().collect()
}

/// Trials with this median from the signal, and one of 3 ms from the release.
fn trials(median: f64) -> Trials {
    let both = times(median).sorted().into_iter().zip(times(3.0).sorted());
    Trials(both.map(|(from_signal, release)| Trial { from_signal, from_release: Some(release) }).collect())
}

fn failover() -> Failover {
    let medians = [
        (BellwetherAtOnce, 5.0),
        (Bellwether, 1006.0),
        (BellwetherLeaseAtOnce, 15.0),
        (BellwetherLease, 1014.0),
        (EtcdElection, 7.0),
        (EtcdRecipe, 8.0),
        (ClientGo, 1200.0),
        (ClientGoFast, 120.0),
    ];
    let all = |more| medians.map(|(who, median)| (who, trials(median + more))).to_vec();
    let floor = |median| Floor { settled: times(median), busy: times(1.0) };
    let clean = [(Storage::Memory, 2.0), (Storage::Disk, 4.0), (Storage::SlowDisk, 15.0)];
    let clean = clean.map(|(storage, median)| CleanStops { storage, floor: floor(median), trials: all(0.0) });
    Failover { clean: clean.into(), crash: all(14_000.0) }
}

fn locks() -> Locks {
    let result = |elector| LockResult {
        elector,
        starts: times(40.0),
        stops: times(1020.0),
        stops_at_once: times(20.0),
        crashes: times(12_000.0),
        floor: times(1.0),
        resident: 8 << 20,
        load: Some(DatabaseLoad { connections: 6, statements: 500.0, commits: 12.0 }),
    };
    Locks { postgres_version: "15".into(), results: [Bellwether, BellwetherPostgres].map(result).into() }
}

fn names() -> Names {
    let rate = |per_second| Rate { per_second, smallest_share: 0.9 };
    let held = |(names, seconds, kibibytes, requests_per_minute): (_, _, u64, _)| HeldNames {
        names,
        took: Duration::from_secs(seconds),
        bytes: kibibytes << 10,
        requests_per_minute,
    };
    Names {
        free: vec![FreeLock { name: "Bellwether on etcd".into(), times: times(1.2), floor: Some(times(1.0)) }],
        a_name_each: [3000.0, 2000.0].map(rate),
        one_name: [300.0, 400.0].map(rate),
        commands: [10.0, 20.0].map(times),
        held: [(1, 0, 0, 50.0), (1000, 1, 1250, 55.0), (10_000, 11, 10_000, 60.0)].map(held),
    }
}

fn shards() -> Shards {
    let moves = |median, moved| Moves { times: times(median), floor: times(10.0), moved, must: 128 };
    let size = |(of, join, leave, bytes)| shards::Size { of, joins: times(join), leaves: times(leave), bytes };
    Shards {
        store: shards::Kind::Etcd,
        of: 1024,
        joins: moves(20.0, 128),
        leaves: moves(25.0, 128),
        kills: moves(30.0, 192),
        rest: Rest { sessions: 8, others: 0 },
        sizes: [(1024, 20.0, 10.0, 1 << 20), (10_240, 180.0, 110.0, 8 << 20)].map(size),
    }
}

fn polls() -> Polls {
    let mut polls = Polls::default();
    for (server, connections, per_cpu_second, latency) in [
        (Server::Bellwether, Connections::Kept, 80_000.0, 0.06),
        (Server::GoHandler, Connections::Kept, 40_000.0, 0.12),
        (Server::Bellwether, Connections::Fresh, 16_000.0, 0.45),
        (Server::GoHandler, Connections::Fresh, 10_000.0, 0.5),
    ] {
        polls.most.push(HighestRate { server, connections, per_second: 9000.0, per_cpu_second });
        for (part, latency) in [(25, 0.05), (50, latency)] {
            let rounds = vec![times(latency)];
            polls.at_rate.push(RateLatencies { server, connections, part, rate: 400 * part, rounds });
        }
    }
    polls
}

fn costs() -> Costs {
    let idle = |(elector, role, mebibytes): (_, _, u64)| {
        let held = HeldResources { resident: mebibytes << 20, anonymous: 2 << 20, threads: 8, connections: 2 };
        IdleCost { elector, role, held, cpu_percent: 0.02, context_switches: 3.25 }
    };
    let leaders = [(Bellwether, Role::Leader, 6), (EtcdRecipe, Role::Leader, 18), (ClientGo, Role::Leader, 25)];
    let standbys = [(Bellwether, Role::Standby, 5), (ClientGo, Role::Standby, 17)];
    Costs {
        idle: leaders.into_iter().chain(standbys).map(idle).collect(),
        ended: Vec::new(),
        idle_time: Duration::from_mins(5),
        programs: Vec::new(),
        image_bytes: None,
    }
}

fn growth(elections: u16, candidates: usize, median: f64) -> GrowthResult {
    GrowthResult {
        size: Size { elections: elections.into(), candidates },
        trials: trials(median),
        transactions: 8.0,
        watch_events: 10.0,
        keep_alives: 0.6,
        idle_transactions: 0.4 * f64::from(elections),
        etcd_cpu_percent: 0.9,
        etcd: HeldResources::default(),
        candidate_resident: 6 << 20,
    }
}
