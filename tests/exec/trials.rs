//! Three sidecars, with faults at the worst moments again and again: no command is ever alive outside its term.
//!
//! `make soak ONLY=nothing_is_ever_alive` is the long run.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use support::Moment;
use support::amount::trials;
use support::rig::{Fault, Plan, Results, Scenario, run};
use support::sidecar::{Lock, LockStore};
use tempfile::TempDir;

use crate::fixture::kill_guardian_of;
use crate::witness::{SigtermBehaviour, hook, lives, overlaps, witness};

type Rig = support::rig::Rig<Commands>;

/// How many strikes `make test-slow` has time for.
const TRIALS: usize = 5;
/// The same for a round of `make soak`.
const SOAK_TRIALS: usize = 500;
/// Elections that run in parallel. More of them would only compete for the processors.
const ELECTIONS: usize = 5;
/// The witnesses need most of the processor time, and they are the closer check.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const WITNESSES: &str = "witnesses";
/// K (keep-alive interval) is 500 ms, R (attempt timeout) 200 ms, M (safety margin) 3.2 s and G (stop timeout) 600 ms. A
/// busy machine may need most of the margin to kill a process, and the rest of the lease to renew.
const TTL: Duration = Duration::from_secs(6);
const MARGIN: Duration = Duration::from_millis(3200);
const STOP_TIME: Duration = Duration::from_millis(600);
const TIMINGS: &[&str] = &[
    "--lease-ttl",
    "6s",
    "--keepalive-interval",
    "500ms",
    "--attempt-timeout",
    "200ms",
    "--safety-margin",
    "3200ms",
    "--stop-timeout",
    "600ms",
];

#[derive(Clone, Copy, Debug)]
enum Strike {
    Kill,
    /// SIGSTOP to bellwether, until the command of another leader runs.
    Freeze,
    KillGuardian,
}

/// The moment of a strike.
#[derive(Clone, Copy, Debug)]
enum Phase {
    /// As soon as it leads: around on-lead, and the start of the command.
    Start,
    /// While the command runs.
    Steady,
    /// Around the stop of the command, and on-stand-down.
    Stop,
}

struct Commands {
    /// All elections share it.
    store: Arc<LockStore>,
    folder: TempDir,
    /// The terms that were struck, and when the remaining processes of each are killed.
    deadlines: Vec<(u64, Moment)>,
}

impl Commands {
    fn book(&self) -> PathBuf {
        self.folder.path().join("book")
    }

    fn has_witness(&self, of_term: impl Fn(u64) -> bool) -> Result<bool> {
        Ok(lives(&self.book())?.iter().any(|life| of_term(life.term)))
    }
}

impl Scenario for Commands {
    /// Sidecars that were told to stop, or have lost their guardian, may end late.
    const IS_SUPERVISED: bool = true;

    fn faults() -> Vec<Fault<Self>> {
        let at = |phase| {
            let fault = |how| Fault::scripted(&format!("{how:?} at {phase:?}"), move |rig| strike(rig, how, phase));
            [Strike::Kill, Strike::Freeze, Strike::KillGuardian].map(fault)
        };
        [Phase::Start, Phase::Steady, Phase::Stop].into_iter().flat_map(at).collect()
    }

    fn begin(rig: &mut Rig) -> Result<()> {
        for name in ["one", "two", "three"] {
            let behaviour = if name == "one" { SigtermBehaviour::Ends } else { SigtermBehaviour::Ignores };
            let mut options = rig.options(name).with(&rig.scenario.store.arguments());
            options.election = format!("trials-{}", rig.number);
            options.command = witness(&rig.scenario.book(), behaviour)?;
            // The on-stand-down hook may still run after the term, so it is no witness. The on-lead hook may not.
            let hooks = ["--on-lead", &hook(&rig.scenario.book())?, "--on-stand-down", "sleep 0.05"];
            rig.join(options.with(&hooks), Vec::new())?;
        }
        Ok(())
    }

    fn check(rig: &mut Rig) -> Result<()> {
        let lives = lives(&rig.scenario.book())?;
        let together = overlaps(&lives);
        ensure!(together.is_empty(), "alive outside its term, at the same time as a later one: {together:#?}");
        for (term, killed) in rig.scenario.deadlines.clone() {
            for life in lives.iter().filter(|life| life.term == term) {
                // The margin covers the time that a busy machine needs to kill processes. After it, another may lead.
                let late = life.last.since(killed);
                ensure!(late < MARGIN, "alive outside its term, {late:?} after it had to be killed: {life:?}");
                rig.measure("last seen alive after the kill", late);
            }
        }
        Ok(())
    }

    fn finish(rig: &mut Rig) -> Result<()> {
        rig.count(WITNESSES, u64::try_from(lives(&rig.scenario.book())?.len())?);
        Ok(())
    }
}

/// Waits for the moment of the strike. Returns the leader and its term, or `None` if the moment will not come: on a busy
/// machine, a short term can end before its command has started.
fn wait_for_phase(rig: &mut Rig, phase: Phase) -> Result<Option<(usize, u64)>> {
    let (mut leader, mut term) = rig.leader_after(0)?;
    if matches!(phase, Phase::Start) {
        let former = rig.resign()?;
        (leader, term) = rig.leader_after(former)?;
    } else {
        let has_started = rig.wait_for("a witness, or the end of its term", |rig| {
            let has_started = rig.scenario.has_witness(|its_term| its_term == term)?;
            Ok((has_started || rig.leader_after(0)?.1 > term).then_some(has_started))
        })?;
        if !has_started {
            return Ok(None);
        }
    }
    // The process or its term may have ended by itself.
    match phase {
        Phase::Stop if rig.random.below(2) == 0 => drop(rig.sidecar(leader).signal(Signal::SIGTERM)),
        Phase::Stop => drop(rig.sidecar(leader).resign("1s")),
        Phase::Start | Phase::Steady => {}
    }
    rig.pause(Duration::from_millis(match phase {
        Phase::Start => 180,
        Phase::Steady => 400,
        Phase::Stop => 800,
    }));
    Ok(Some((leader, term)))
}

fn strike(rig: &mut Rig, how: Strike, phase: Phase) -> Result<()> {
    let Some((leader, term)) = wait_for_phase(rig, phase)? else { return rig.miss("the term has ended") };
    let (struck, sidecar) = (Moment::now(), rig.sidecar(leader));
    let (has_hit, grace) = match how {
        _ if sidecar.exited()?.is_some() => (false, Duration::ZERO),
        Strike::Kill => (sidecar.kill9().is_ok(), STOP_TIME),
        Strike::Freeze => (sidecar.freeze().is_ok(), TTL.saturating_sub(MARGIN)),
        // Bellwether itself kills the command at once when its guardian was killed.
        Strike::KillGuardian => (kill_guardian_of(sidecar)?, Duration::ZERO),
    };
    if !has_hit {
        return rig.miss("the process has ended");
    }
    rig.scenario.deadlines.push((term, struck.after(grace)));
    // A process that is still alive has the time to write this while another one leads.
    rig.leader_after(term)?;
    rig.wait_for("a later witness", |rig| Ok(rig.scenario.has_witness(|later| later > term)?.then_some(())))?;
    if matches!(how, Strike::Freeze) {
        rig.sidecar(leader).thaw().ok();
    }
    Ok(())
}

fn plan() -> Result<Plan> {
    Ok(Plan { flags: TIMINGS, poll_interval: POLL_INTERVAL, ..Plan::new(Lock::Etcd)? })
}

fn play(plan: &Plan) -> Result<Results> {
    let store = Arc::new(plan.start_store()?);
    run(plan, |_| Ok(Commands { store: Arc::clone(&store), folder: TempDir::new()?, deadlines: Vec::new() }))
}

#[test]
fn nothing_is_ever_alive_outside_its_term_whatever_is_struck_and_when() -> Result<()> {
    let plan = Plan { trials: trials(TRIALS, SOAK_TRIALS)?, elections: ELECTIONS, ..plan()? };
    ensure!(play(&plan)?.count(WITNESSES) >= plan.trials, "there were too few witnesses");
    Ok(())
}

#[cfg(feature = "sabotage")]
#[test]
fn control_without_the_guardians_own_deadline_a_command_is_alive_outside_its_term() -> Result<()> {
    // On a busy machine the term may have ended just before the strike. The first strike that shows the error ends the run.
    const STRIKES_MAX: usize = 10;
    let only = vec!["Freeze at Steady".to_owned()];
    let found = play(&Plan { sabotage: Some("no-guardian-deadline"), only, trials: STRIKES_MAX, ..plan()? }).err();
    let found = found.map(|error| error.to_string());
    ensure!(found.as_ref().is_some_and(|error| error.contains("alive outside its term")), "{found:?}");
    Ok(())
}
