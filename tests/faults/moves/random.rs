//! Series of faults of etcd's leader, while three sidecars have an election, named locks and shards.
//!
//! `BELLWETHER_TRIALS=200 make soak DURATION=1s ETCD=etcd-3.6 ONLY=pauses_of_the_etcd_leader` sets the number of faults.

use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use support::amount::trials;
use support::etcd::{EtcdCluster, EtcdOptions};
use support::rig::common::{kill, terminate};
use support::rig::{Fault, Load, Plan, Results, Scenario, block_on, run};
use support::sidecar::Lock;
use support::{DiskStall, Lab, in_parallel, lab, released, skip};

use super::MOVED;

type Rig = support::rig::Rig<Cluster>;

const PAUSED: &str = "etcd leader paused";
const STALLED: &str = "etcd leader disk stalled";
const RESTARTS: [&str; 2] = ["sidecar terminated during a move", "sidecar killed during a move"];
const MOVES: &str = "moves of the election's lock";

/// Longer than the lease of 5 s. So by the clock of the absent leader all leases have expired.
const ABSENCE: (Duration, Duration) = (Duration::from_millis(5500), Duration::from_millis(6500));
/// Longer than any trial. A flush that begins while the disk is stalled ends with the stall.
const STALLED_FOR: Duration = Duration::from_secs(600);
/// A sidecar notices an election in etcd at its next renewal.
const RENEWAL_INTERVAL: Duration = Duration::from_millis(1667);
/// Each 200 is valid up to `until`. So every lease that is revoked while it counts breaks a promise.
const TIMINGS: &[&str] = &["--lease-ttl", "5s", "--answer-validity", "60s", "--drain-timeout", "60s"];
/// A trial mostly waits, so two cores have time for this many clusters.
const CLUSTERS: usize = 3;
/// The faults of each test in a round of `make soak`.
const SOAK_TRIALS: usize = 30;

struct Cluster {
    etcd: EtcdCluster,
    /// The program of the second sidecar.
    second: PathBuf,
}

impl Scenario for Cluster {
    fn faults() -> Vec<Fault<Self>> {
        vec![
            Fault::scripted(PAUSED, pause),
            Fault::scripted(STALLED, stall),
            Fault::scripted(RESTARTS[0], |rig| during_a_move(rig, terminate)),
            Fault::scripted(RESTARTS[1], |rig| during_a_move(rig, kill)),
        ]
    }

    fn begin(rig: &mut Rig) -> Result<()> {
        for name in ["a", "b", "c"] {
            let mut options = rig.options(name).with(&["--lock", &rig.plan.lock.to_string()]);
            options.etcd_endpoints = rig.scenario.etcd.endpoints();
            if name == "b" {
                options.binary.clone_from(&rig.scenario.second);
            }
            if rig.plan.lock == Lock::Etcd {
                options = options.with(&["--state-dir", &rig.state_dir(name)?]);
            }
            rig.join(options, Vec::new())?;
        }
        let version = block_on(rig.scenario.etcd.version())?;
        rig.count(&format!("clusters of etcd {version}"), 1_u8);
        Ok(())
    }

    fn finish(rig: &mut Rig) -> Result<()> {
        (0..rig.candidates.len()).try_for_each(|place| count_moves(rig, place))
    }
}

/// Each process has its own log, so this is due before it ends.
fn count_moves(rig: &mut Rig, place: usize) -> Result<()> {
    let moves = rig.sidecar(place).log().iter().filter(|line| line.contains(MOVED)).count();
    rig.count(MOVES, u64::try_from(moves)?);
    Ok(())
}

fn etcd_leader(rig: &mut Rig) -> Result<usize> {
    let leader = block_on(rig.scenario.etcd.wait_for_leader())?;
    rig.note(format_args!("etcd-{leader}"));
    Ok(leader)
}

/// `wake` ends the absence. The member then sends its revokes before it answers a read.
fn wake_after_a_lease(rig: &mut Rig, wake: impl FnOnce(&EtcdCluster) -> Result<()>) -> Result<()> {
    thread::sleep(rig.random.between(ABSENCE.0, ABSENCE.1));
    wake(&rig.scenario.etcd)?;
    block_on(rig.scenario.etcd.wait_until_ready())
}

fn pause(rig: &mut Rig) -> Result<()> {
    let leader = etcd_leader(rig)?;
    rig.scenario.etcd.freeze(leader)?;
    wake_after_a_lease(rig, |etcd| etcd.thaw(leader))
}

fn stall(rig: &mut Rig) -> Result<()> {
    let leader = etcd_leader(rig)?;
    let stall = DiskStall::begin(rig.scenario.etcd.pid(leader).context("the member is not running")?, STALLED_FOR)?;
    wake_after_a_lease(rig, |_| stall.end())
}

/// In every other case, on average, this ends the leader of the election.
fn during_a_move(rig: &mut Rig, end: fn(&mut Rig, usize) -> Result<()>) -> Result<()> {
    block_on(rig.scenario.etcd.move_leader_on())?;
    rig.pause(RENEWAL_INTERVAL);
    let (any, prefers_leader) = (rig.random.below(rig.candidates.len()), rig.random.below(4) == 0);
    let place = rig.leader().filter(|_| prefers_leader).unwrap_or(any);
    rig.hit(place);
    count_moves(rig, place)?;
    end(rig, place)
}

fn plan(lock: Lock, faults: &[&str]) -> Result<Plan> {
    let plan = Plan::new(lock)?.with_load(Load::LocksAndShards);
    // A process that has resumed a term waits for a whole `--answer-validity` before it releases.
    let flags = if faults == RESTARTS { plan.flags } else { TIMINGS };
    let only = faults.iter().map(ToString::to_string).collect();
    Ok(Plan { flags, only, trials: trials(CLUSTERS, SOAK_TRIALS)?, elections: CLUSTERS, ..plan })
}

/// The members have etcd's default timings.
fn play(plan: &Plan, second: &Path) -> Result<Results> {
    // A stall needs flushes. One that has locked the store is a milder fault, so the store is flushed with each write.
    let flag = if plan.only == [STALLED] { "--backend-batch-limit=1" } else { "--unsafe-no-fsync" };
    let options = EtcdOptions { members: 3, arguments: vec![flag.to_owned()], ..EtcdOptions::default() };
    run(plan, |_| Ok(Cluster { etcd: block_on(EtcdCluster::start(options.clone()))?, second: second.to_owned() }))
}

fn no_answers_overlap(lock: Lock, faults: &[&str], second: impl AsRef<Path>) -> Result<()> {
    ensure!(play(&plan(lock, faults)?, second.as_ref())?.count(MOVES) > 0, "no fault has caused a move");
    Ok(())
}

mod soak {
    use super::*;

    #[test]
    fn pauses_of_the_etcd_leader_cause_no_overlap() -> Result<()> {
        no_answers_overlap(Lock::Etcd, &[PAUSED], support::program())
    }

    #[test]
    fn in_a_queue_such_pauses_cause_no_overlap() -> Result<()> {
        no_answers_overlap(Lock::Queue, &[PAUSED], support::program())
    }

    #[test]
    fn stalls_of_its_disk_cause_no_overlap() -> Result<()> {
        // strace may attach to any process in there. The rig blocks, so it needs a thread outside the runtime.
        lab::inside(async || {
            let _loopback = Lab::new()?;
            in_parallel(0..1, |_| no_answers_overlap(Lock::Etcd, &[STALLED], support::program())).map(drop)
        })
    }

    #[test]
    fn restarts_of_both_versions_during_moves_cause_no_overlap() -> Result<()> {
        let Some(released) = released::program() else { return skip(released::MISSING) };
        [Lock::Etcd, Lock::Queue].into_iter().try_for_each(|lock| no_answers_overlap(lock, &RESTARTS, &released))
    }

    /// The first violation ends a control. A current etcd revokes live leases after about one pause in ten.
    #[cfg(feature = "sabotage")]
    fn pauses_find(protection: &'static str, lock: Lock, violations: &[&str]) -> Result<()> {
        let plan = Plan { sabotage: Some(protection), trials: 200, ..plan(lock, &[PAUSED])? };
        let found = play(&plan, Path::new(support::program())).err().map_or_default(|error| format!("{error:#}"));
        ensure!(violations.iter().any(|it| found.contains(it)), "{protection} has not found {violations:?}. {found}");
        Ok(())
    }

    #[cfg(feature = "sabotage")]
    #[test]
    fn control_without_the_move_a_pause_makes_two_leaders() -> Result<()> {
        let violations = ["two leaders", "a promise was broken"];
        [Lock::Etcd, Lock::Queue].into_iter().try_for_each(|lock| pauses_find("no-lease-move", lock, &violations))
    }

    #[cfg(feature = "sabotage")]
    #[test]
    fn control_without_the_move_of_sessions_a_pause_makes_two_holders() -> Result<()> {
        pauses_find("no-session-move", Lock::Etcd, &[support::rig::TWO_HOLDERS])
    }
}
