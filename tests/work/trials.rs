//! Three sidecars, with faults at the worst moments again and again: no command is ever alive outside its term.
//!
//! `make soak ONLY=nothing_is_ever_alive` is the long run.

use std::path::PathBuf;
use std::thread;
use std::time::Duration;

#[cfg(feature = "sabotage")]
use anyhow::bail;
use anyhow::{Context as _, Result, anyhow, ensure};
use nix::sys::signal::Signal;
use support::amount::trials;
use support::etcd::{EtcdOptions, EtcdServer};
use support::random::Random;
use support::{Moment, Sidecar, SidecarOptions};
use tempfile::TempDir;

use crate::fixture::{figure, kill_guardian_of, wait_for, wait_until};
use crate::witness::{SigtermBehaviour, WitnessLife, hook, lives, overlaps, witness};

/// How many strikes `make test` has time for.
const TRIALS: usize = 5;
/// The same for a round of `make soak`.
const SOAK_TRIALS: usize = 500;
/// The strike that shows an error without the guardian's own deadline. On a busy machine its term may have ended before.
#[cfg(feature = "sabotage")]
const CONTROL_STRIKE: (StrikeKind, StrikePhase) = (StrikeKind::Freeze, StrikePhase::Steady);
/// So this is tried in rounds until one shows an error, at most this often.
#[cfg(feature = "sabotage")]
const CONTROL_ROUNDS: usize = 6;
/// Elections that run in parallel. More of them would only compete for the processors.
const PARALLEL_ELECTIONS: usize = 5;
const NAMES: [&str; 3] = ["one", "two", "three"];
/// K (keep-alive interval) is 500 ms, R (attempt timeout) 200 ms, M (safety margin) 3.2 s and G (stop timeout) 600 ms. A
/// busy machine may need most of the margin to kill a process, and the rest of the lease to renew.
const TTL: Duration = Duration::from_secs(6);
const MARGIN: Duration = Duration::from_millis(3200);
const STOP_TIME: Duration = Duration::from_millis(600);
const TIMINGS: [&str; 10] = [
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

/// The kind of a strike.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StrikeKind {
    /// SIGKILL to bellwether.
    Kill,
    /// SIGSTOP to bellwether, until another leads.
    Freeze,
    /// SIGKILL to the guardian.
    KillGuardian,
}

/// The moment of a strike.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StrikePhase {
    /// As soon as it leads: around on-lead, and the start of the command.
    Start,
    /// While the command runs.
    Steady,
    /// Around the stop of the command, and on-stand-down.
    Stop,
}

/// One strike, and the term that it hit.
#[derive(Clone, Debug)]
struct Trial {
    kind: StrikeKind,
    phase: StrikePhase,
    term: u64,
    /// When the remaining processes of this term are killed.
    killed_at: Moment,
}

impl Trial {
    fn lateness(&self, life: &WitnessLife) -> Duration {
        life.last.since(self.killed_at)
    }
}

/// An election without a protection.
struct Control {
    protection_taken: &'static str,
    strike: (StrikeKind, StrikePhase),
}

struct TrialElection {
    folder: TempDir,
    sidecars: Vec<Sidecar>,
    random: Random,
    /// The only strike; `None`: they are drawn.
    strike: Option<(StrikeKind, StrikePhase)>,
    trials: Vec<Trial>,
}

impl TrialElection {
    fn begin(etcd: &EtcdServer, number: u64, seed: u64, control: Option<&Control>) -> Result<Self> {
        let folder = TempDir::new()?;
        let book = folder.path().join("book");
        let mut sidecars = Vec::new();
        for name in NAMES {
            let behaviour = if name == "one" { SigtermBehaviour::Ends } else { SigtermBehaviour::Ignores };
            let command = witness(&book, behaviour)?;
            let mut options = SidecarOptions::new(env!("CARGO_BIN_EXE_bellwether"), name, &etcd.endpoints())
                .with(&TIMINGS)
                // The on-stand-down hook may still run after the term, so it is no witness. The on-lead hook may not.
                .with(&["--on-lead", &hook(&book)?, "--on-stand-down", "sleep 0.05"])
                .executing(&command.iter().map(String::as_str).collect::<Vec<_>>());
            options.election = format!("trials-{number}");
            if let Some(control) = control {
                options = options.with_env("BELLWETHER_SABOTAGE", control.protection_taken);
            }
            sidecars.push(Sidecar::start(&options)?);
        }
        let random = Random::seeded(seed.wrapping_add(number));
        Ok(Self { folder, sidecars, random, strike: control.map(|control| control.strike), trials: Vec::new() })
    }

    fn book(&self) -> PathBuf {
        self.folder.path().join("book")
    }

    /// Waits for a leader of a later term than this.
    fn leader_after(&self, term: u64) -> Result<(usize, u64)> {
        wait_for("a sidecar leads in a later term", || {
            for (number, sidecar) in self.sidecars.iter().enumerate() {
                let Ok((200, body)) = sidecar.leader() else { continue };
                let led = body["term"].as_u64().context("a leader has a term")?;
                if led > term {
                    return Ok(Some((number, led)));
                }
            }
            Ok(None)
        })
        .with_context(|| self.logs())
    }

    fn logs(&self) -> String {
        self.sidecars.iter().map(|one| [one.identity(), ":\n", &one.log_tail(), "\n"].concat()).collect()
    }

    fn wait_for_witness_of(&self, is_it: impl Fn(&WitnessLife) -> bool) -> Result<()> {
        wait_for("a witness", || Ok(lives(&self.book())?.iter().any(&is_it).then_some(())))
    }

    /// Waits for a witness of this term. Returns `false` if there will be none: on a busy machine, a short term
    /// can end before its command has started.
    fn witness_of(&self, leader: usize, term: u64) -> Result<bool> {
        wait_for("a witness, or the end of its term", || {
            if lives(&self.book())?.iter().any(|life| life.term == term) {
                return Ok(Some(true));
            }
            let over = self.sidecars.iter().enumerate().any(|(number, sidecar)| match sidecar.leader() {
                Ok((200, body)) => body["term"].as_u64() > Some(term),
                Ok(_) => false,
                Err(_) => number == leader,
            });
            Ok(over.then_some(false))
        })
        .with_context(|| self.logs())
    }

    fn trial(&mut self) -> Result<()> {
        let last_term = self.trials.last().map_or(0, |trial| trial.term);
        let (leader, term) = self.leader_after(last_term)?;
        let drawn_kind = match self.random.number_below(5) {
            0 | 1 => StrikeKind::Kill,
            2 | 3 => StrikeKind::Freeze,
            _ => StrikeKind::KillGuardian,
        };
        let drawn_phase = match self.random.number_below(3) {
            0 => StrikePhase::Start,
            1 => StrikePhase::Steady,
            _ => StrikePhase::Stop,
        };
        let (kind, phase) = self.strike.unwrap_or((drawn_kind, drawn_phase));
        let there = self.wait_for_phase(leader, term, phase)?;
        let struck = Moment::now();
        if !there || !self.strike(leader, kind)? {
            // The process or its term has ended by itself in the meantime. This does not count as a trial.
            return self.heal(leader);
        }
        let grace = match kind {
            StrikeKind::Kill => STOP_TIME,
            StrikeKind::Freeze => TTL - MARGIN,
            // Bellwether itself kills the command at once when its guardian was killed.
            StrikeKind::KillGuardian => Duration::ZERO,
        };
        self.trials.push(Trial { kind, phase, term, killed_at: struck.after(grace) });
        if kind == StrikeKind::Freeze {
            // Until the command of another leader runs. If the frozen leader's command were still alive, the two would
            // overlap.
            self.leader_of_the_others(leader, term)?;
            self.wait_for_witness_of(|life| life.term > term)?;
        }
        self.heal(leader)
    }

    /// Waits until another sidecar leads. Sidecars that were told to stop, or have lost their guardian, may end late.
    /// They are started again here, so that there is a candidate that can lead.
    fn leader_of_the_others(&mut self, frozen: usize, term: u64) -> Result<()> {
        wait_for("another sidecar leads", || {
            self.revive()?;
            let others = self.sidecars.iter().enumerate().filter(|(number, _)| *number != frozen);
            let mut terms = others.filter_map(|(_, other)| match other.leader() {
                Ok((200, body)) => body["term"].as_u64(),
                Ok(_) | Err(_) => None,
            });
            Ok(terms.any(|led| led > term).then_some(()))
        })
    }

    /// Waits for the moment of the strike. Returns `false` if it will not come.
    fn wait_for_phase(&mut self, leader: usize, term: u64, phase: StrikePhase) -> Result<bool> {
        let delay = match phase {
            StrikePhase::Start => self.random.number_below(180),
            StrikePhase::Steady => {
                if !self.witness_of(leader, term)? {
                    return Ok(false);
                }
                self.random.number_below(400)
            }
            StrikePhase::Stop => {
                if !self.witness_of(leader, term)? {
                    return Ok(false);
                }
                if self.random.number_below(2) == 0 {
                    self.sidecars[leader].signal(Signal::SIGTERM).ok();
                } else {
                    self.sidecars[leader].resign("1s").ok();
                }
                self.random.number_below(800)
            }
        };
        wait_until(Moment::now().after(Duration::from_millis(delay)));
        Ok(true)
    }

    /// Applies the strike. Returns whether there was anything to strike.
    fn strike(&mut self, leader: usize, kind: StrikeKind) -> Result<bool> {
        let sidecar = &mut self.sidecars[leader];
        if sidecar.exited()?.is_some() {
            return Ok(false);
        }
        match kind {
            StrikeKind::Kill => Ok(sidecar.kill9().is_ok()),
            StrikeKind::Freeze => Ok(sidecar.freeze().is_ok()),
            StrikeKind::KillGuardian => kill_guardian_of(sidecar),
        }
    }

    /// Thaws the sidecar, and starts all that have ended, for the next trial.
    fn heal(&mut self, struck: usize) -> Result<()> {
        let sidecar = &mut self.sidecars[struck];
        sidecar.thaw().ok();
        self.revive()
    }

    /// Starts all sidecars that have ended.
    fn revive(&mut self) -> Result<()> {
        for sidecar in &mut self.sidecars {
            if sidecar.exited()?.is_some() {
                sidecar.restart()?;
            }
        }
        Ok(())
    }

    /// The processes that were alive outside their term, one sentence each.
    fn judge(&self) -> Result<Vec<String>> {
        let lives = lives(&self.book())?;
        let mut found: Vec<String> =
            overlaps(&lives).iter().map(|(early, late)| format!("{early:?} at the same time as {late:?}")).collect();
        for trial in &self.trials {
            // The margin covers the time that a busy machine needs to kill processes. After it, another may lead.
            for life in lives.iter().filter(|life| life.term == trial.term && trial.lateness(life) >= MARGIN) {
                found.push(format!("{:?} late, {life:?}: {trial:?}", trial.lateness(life)));
            }
        }
        Ok(found)
    }

    /// The longest time for which a process was still seen alive after it should have been killed.
    fn worst_lateness(&self) -> Result<Duration> {
        let lives = lives(&self.book())?;
        let of_term = |trial: &Trial| {
            let lives = lives.iter().filter(|life| life.term == trial.term);
            lives.map(|life| trial.lateness(life)).max().unwrap_or_default()
        };
        Ok(self.trials.iter().map(of_term).max().unwrap_or_default())
    }
}

/// The results of all lanes.
#[derive(Debug, Default)]
struct TrialResults {
    trials: Vec<Trial>,
    witnesses: usize,
    worst_lateness: Duration,
    /// The processes that were alive outside their term, one sentence each.
    outside: Vec<String>,
}

/// Runs all lanes in parallel. Returns the trials, and the processes that were alive outside their term.
fn strikes(trials: usize, etcd: &EtcdServer, seed: u64, control: Option<&Control>) -> Result<TrialResults> {
    let each = trials.div_ceil(PARALLEL_ELECTIONS);
    let lane = |number: u64| -> Result<TrialElection> {
        let mut lane = TrialElection::begin(etcd, number, seed, control)?;
        while lane.trials.len() < each {
            lane.trial().with_context(|| format!("lane {number}, seed {seed}, trials so far: {:#?}", lane.trials))?;
        }
        // Gives a process that is still alive the time to write this while the last leader leads.
        lane.leader_after(lane.trials.last().map_or(0, |trial| trial.term))?;
        Ok(lane)
    };
    let lanes: Vec<Result<TrialElection>> = thread::scope(|scope| {
        let lanes: Vec<_> =
            (0..PARALLEL_ELECTIONS).map(|number| scope.spawn(move || lane(u64::try_from(number)?))).collect();
        lanes.into_iter().map(|lane| lane.join().unwrap_or_else(|_panic| Err(anyhow!("a lane panicked")))).collect()
    });
    let mut tally = TrialResults::default();
    for lane in lanes {
        let lane = lane?;
        tally.witnesses += lives(&lane.book())?.len();
        tally.outside.extend(lane.judge()?);
        tally.worst_lateness = tally.worst_lateness.max(lane.worst_lateness()?);
        tally.trials.extend(lane.trials);
    }
    Ok(tally)
}

#[tokio::test]
async fn nothing_is_ever_alive_outside_its_term_whatever_is_struck_and_when() -> Result<()> {
    let trials = trials(TRIALS, SOAK_TRIALS)?;
    let etcd = EtcdServer::start_with(EtcdOptions::fast()).await?;
    let seed = Moment::now().nanos();
    let TrialResults { trials: all, witnesses, worst_lateness, outside } = strikes(trials, &etcd, seed, None)?;
    for kind in [StrikeKind::Kill, StrikeKind::Freeze, StrikeKind::KillGuardian] {
        let count = |phase| all.iter().filter(|trial| (trial.kind, trial.phase) == (kind, phase)).count();
        let [start, steady, stop] = [StrikePhase::Start, StrikePhase::Steady, StrikePhase::Stop].map(count);
        figure(&format!("{kind:?}"), format_args!("{start} at the start, {steady} while it ran, {stop} at the stop"));
    }
    figure(
        "strikes",
        format_args!("{}, {witnesses} witnesses, {} alive outside their term, seed {seed}", all.len(), outside.len()),
    );
    figure("last seen alive after the kill", format_args!("{worst_lateness:?}; the margin is {MARGIN:?}"));
    ensure!(all.len() >= trials && witnesses > trials, "there were too few strikes or witnesses");
    ensure!(outside.is_empty(), "{outside:#?}");
    Ok(())
}

#[cfg(feature = "sabotage")]
#[tokio::test]
async fn control_without_the_guardians_own_deadline_a_command_is_alive_outside_its_term() -> Result<()> {
    let etcd = EtcdServer::start_with(EtcdOptions::fast()).await?;
    let control = Control { protection_taken: "no-guardian-deadline", strike: CONTROL_STRIKE };
    for _ in 0..CONTROL_ROUNDS {
        let tally = strikes(1, &etcd, Moment::now().nanos(), Some(&control))?;
        figure("without the guardian's deadline", format_args!("{} alive outside their term", tally.outside.len()));
        if !tally.outside.is_empty() {
            return Ok(());
        }
    }
    bail!("no process was alive outside its term in {CONTROL_ROUNDS} rounds")
}
