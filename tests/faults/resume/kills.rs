//! Kills a leader with kill -9 at the worst moments and restarts it on the same folder, again and again.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use support::amount::{soak_round, trials};
use support::judged::{Trial, until_judged_blocking};
use support::rig::{Fault, Plan, Scenario, run};
use support::sidecar::{Lock, LockStore};
use support::state_dir::is_resumable;
use support::{Moment, Sidecar};

type Rig = support::rig::Rig<Restarts>;

/// Before each trial, a leader must have run for a whole lease. So the lease is short.
const TIMINGS: &[&str] = &["--lease-ttl", "3s", "--answer-validity", "1s"];
/// The longest time until a restart: a third more than the lease.
const DEAD_MAX: Duration = Duration::from_secs(4);
/// The longest time from a start to the first confirmed renewal, on a machine that is not loaded.
const START: Duration = Duration::from_millis(300);
/// A little longer than the answers are valid, so that the release is included.
const STAND_DOWN: Duration = Duration::from_millis(1300);
/// The number of trials in `make test-slow`: as many as there are kinds of kills.
const TRIALS: usize = 6;
/// The number of trials in a round of `make soak`.
const SOAK_TRIALS: usize = 102;
/// Elections that run in parallel. More of them would only compete for the processors.
const ELECTIONS: usize = 3;
const RESUMED: &str = "terms that were resumed";

/// Kills the leader at this place and starts it again. Returns when it was killed for the last time.
type Kill = fn(&mut Rig, usize) -> Result<Moment>;

struct Restarts {
    /// All elections share it.
    store: Arc<LockStore>,
    has_resumed: bool,
}

impl Scenario for Restarts {
    fn faults() -> Vec<Fault<Self>> {
        let kills: [(_, Kill); 6] = [
            ("killed while it leads", leading),
            ("killed again while it resumes", resuming),
            ("killed while the next process waits", awaited),
            ("killed while it resigns", resigning),
            ("killed while it stands down", standing_down),
            ("all killed twice", everybody),
        ];
        kills.map(|(name, kill)| Fault::scripted(name, move |rig| strike(rig, kill))).into()
    }

    fn begin(rig: &mut Rig) -> Result<()> {
        // Elections of two and of three sidecars differ: with three, one standby is not the heir.
        for name in ["one", "two", "three"].into_iter().take(2 + rig.number % 2) {
            let mut options = rig.options(name).with(&rig.scenario.store.arguments());
            options.election = format!("kills-{}", rig.number);
            rig.join(options.with(&["--state-dir", &rig.state_dir(name)?]), Vec::new())?;
        }
        Ok(())
    }

    /// Chance may have dealt only kills after which another sidecar leads.
    fn finish(rig: &mut Rig) -> Result<()> {
        if rig.scenario.has_resumed { Ok(()) } else { strike(rig, awaited) }
    }
}

fn strike(rig: &mut Rig, kill: Kill) -> Result<()> {
    let before = rig.wait_for("a leader whose term the next process would resume", |rig| {
        let (leader, term) = rig.leader_after(0)?;
        let folder = rig.state_dir(&rig.candidates[leader].name)?;
        Ok(is_resumable(folder.as_ref()).then_some((leader, term)))
    })?;
    rig.hit(before.0);
    let dead = kill(rig, before.0)?;
    if rig.leader_after(0)? == before {
        rig.scenario.has_resumed = true;
        rig.count(RESUMED, 1_u8);
        rig.measure("from the death to the 200 in the same term", Moment::now().since(dead));
    }
    Ok(())
}

/// Waits for up to this long, then kills the sidecar and starts it again.
fn restart_within(rig: &mut Rig, place: usize, most: Duration) -> Result<Moment> {
    rig.pause(most);
    let dead = Moment::now();
    rig.candidates[place].restart()?;
    Ok(dead)
}

/// It is restarted before or after its lease has expired.
fn leading(rig: &mut Rig, leader: usize) -> Result<Moment> {
    rig.sidecar(leader).kill9()?;
    let dead = Moment::now();
    restart_within(rig, leader, DEAD_MAX).map(|_| dead)
}

/// The second kill comes while the next process starts, reads the state, sends its first requests and resumes.
fn resuming(rig: &mut Rig, leader: usize) -> Result<Moment> {
    rig.candidates[leader].restart()?;
    restart_within(rig, leader, START)
}

fn awaited(rig: &mut Rig, leader: usize) -> Result<Moment> {
    let former = &rig.candidates[leader];
    let next = Sidecar::start_at(former.sidecar.options().clone(), former.sidecar.http(), former.sidecar.telemetry())?;
    // In most cases this is long enough for the new process to reach the folder.
    rig.pause(START);
    rig.sidecar(leader).kill9()?;
    *rig.sidecar(leader) = next;
    Ok(Moment::now())
}

/// While answers expire, the lock is deleted and the state is removed.
fn resigning(rig: &mut Rig, leader: usize) -> Result<Moment> {
    rig.sidecar(leader).resign("1s")?;
    restart_within(rig, leader, STAND_DOWN)
}

fn standing_down(rig: &mut Rig, leader: usize) -> Result<Moment> {
    rig.sidecar(leader).signal(Signal::SIGTERM)?;
    restart_within(rig, leader, STAND_DOWN)
}

/// The second kills come while the sidecars start: between grant, registration and claim.
fn everybody(rig: &mut Rig, leader: usize) -> Result<Moment> {
    let all = 0..rig.candidates.len();
    for place in all.clone() {
        rig.candidates[place].restart()?;
        rig.pause(START);
    }
    all.filter(|place| *place != leader).try_for_each(|place| rig.candidates[place].restart())?;
    restart_within(rig, leader, Duration::ZERO)
}

mod trials {
    use super::*;

    #[test]
    fn whenever_a_leader_is_killed_and_started_again_never_two_lead_and_terms_only_grow() -> Result<()> {
        let plan = Plan::new(Lock::Etcd)?.polled_fast();
        let plan = Plan { flags: TIMINGS, trials: trials(TRIALS, SOAK_TRIALS)?, elections: ELECTIONS, ..plan };
        let store = Arc::new(plan.start_store()?);
        let start = |_| Ok(Restarts { store: Arc::clone(&store), has_resumed: false });
        until_judged_blocking(|| {
            let resumed = run(&plan, start)?.count(RESUMED);
            ensure!(soak_round()?.is_none() || resumed > plan.trials / 10, "only {resumed} terms were resumed");
            // On a busy machine each restart may be too slow.
            Ok(if resumed == 0 {
                Trial::Undecided("no restarted leader resumed its term".to_owned())
            } else {
                Trial::Shown
            })
        })
    }
}
