//! One election with its store, its sidecars, and the file (book) to which their commands write.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use support::process::{children_of, stat_of};
use support::sidecar::{Lock, LockStore};
use support::{Moment, Sidecar, SidecarOptions, Wait, wait_for_some};

use crate::witness::{SigtermBehaviour, WitnessLife, lives, overlaps, witness};

/// The lock key of the election `test`.
pub const LOCK_KEY: &str = "/bellwether/default/test";
/// The lease lasts longer than any of these tests. So nothing happens because it expired, and no pause of a busy machine
/// ends a term.
pub const TIMINGS: [&str; 6] = ["--lease-ttl", "10m", "--keepalive-interval", "900ms", "--stop-timeout", "900ms"];
/// For tests in which another sidecar leads when the lease has expired. A busy machine can delay a renewal by 2.4 s, and
/// a kill by the margin, 3.2 s.
pub const EXPIRING: [&str; 10] = [
    "--lease-ttl",
    "7s",
    "--keepalive-interval",
    "500ms",
    "--attempt-timeout",
    "300ms",
    "--safety-margin",
    "3200ms",
    "--stop-timeout",
    "900ms",
];
/// The stop timeout, G.
pub const STOP_TIME: Duration = Duration::from_millis(900);

pub struct WorkFixture {
    pub store: LockStore,
}

impl WorkFixture {
    pub fn new() -> Result<Self> {
        Ok(Self { store: LockStore::file()? })
    }

    pub async fn on_etcd() -> Result<Self> {
        Ok(Self { store: LockStore::start(Lock::Etcd).await? })
    }

    /// The file to which the witnesses write.
    pub fn book(&self) -> PathBuf {
        self.store.path("book")
    }

    /// A sidecar of this election, as `bellwether exec`, with this command.
    pub fn options(&self, identity: &str, command: &[&str]) -> SidecarOptions {
        self.timed(&TIMINGS, identity, command)
    }

    fn timed(&self, timings: &[&str], identity: &str, command: &[&str]) -> SidecarOptions {
        self.store.sidecar(identity).with(timings).executing(command)
    }

    /// A sidecar whose command is a witness.
    pub fn with_witness(&self, identity: &str, behaviour: SigtermBehaviour) -> Result<SidecarOptions> {
        self.with_timed_witness(&TIMINGS, identity, behaviour)
    }

    /// As [`with_witness`](Self::with_witness), with these timings.
    pub fn with_timed_witness(
        &self,
        timings: &[&str],
        identity: &str,
        behaviour: SigtermBehaviour,
    ) -> Result<SidecarOptions> {
        let command = witness(&self.book(), behaviour)?;
        Ok(self.timed(timings, identity, &command.iter().map(String::as_str).collect::<Vec<_>>()))
    }

    /// Waits until the witness of this identity, its child and its orphan write in a later term. Returns the term.
    pub fn wait_for_witnesses(&self, identity: &str, after_term: u64) -> Result<u64> {
        // Each check parses the whole book, which grows by more than a thousand lines a second.
        Wait::SELDOM.some(&format!("the witnesses of {identity} after term {after_term}"), || {
            let lives = lives(&self.book())?;
            let is_it = |life: &&WitnessLife| life.identity == identity && life.term > after_term;
            let Some(term) = lives.iter().filter(is_it).map(|life| life.term).max() else { return Ok(None) };
            let there = |role| lives.iter().any(|life| life.term == term && life.role == role);
            Ok(["command", "child", "orphan"].into_iter().all(there).then_some(term))
        })
    }

    /// The lives of the witnesses of this term.
    pub fn lives_of(&self, term: u64) -> Result<Vec<WitnessLife>> {
        Ok(lives(&self.book())?.into_iter().filter(|life| life.term == term).collect())
    }

    /// The last sign of life of this term so far.
    pub fn last_sign_of_life(&self, term: u64) -> Result<Moment> {
        self.lives_of(term)?.iter().map(|life| life.last).max().context("no witness ran in this term")
    }

    /// Checks that no two commands of different terms were alive at the same time.
    pub fn check_no_overlaps(&self) -> Result<()> {
        let overlaps = overlaps(&lives(&self.book())?);
        ensure!(overlaps.is_empty(), "{overlaps:#?}");
        Ok(())
    }

    /// Waits until no witness of this term exists any more, and returns their last sign of life.
    pub fn wait_for_the_end_of(&self, term: u64) -> Result<Moment> {
        wait_for_some(&format!("the witnesses of term {term} are gone"), || {
            Ok(self.lives_of(term)?.iter().all(|life| !is_there(life.pid)).then_some(()))
        })?;
        self.last_sign_of_life(term)
    }
}

/// Whether a process with this pid exists and is not dead.
pub fn is_there(pid: u32) -> bool {
    state_of(Pid::from_raw(pid.cast_signed())).is_some_and(|state| !"ZX".contains(state))
}

/// The guardian of the command that this sidecar runs at this moment, if there is one.
pub fn guardian_of(sidecar: &Sidecar) -> Option<Pid> {
    children_of(sidecar.pid())
        .find(|pid| fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|line| line.starts_with(b"bellwether\0guard\0")))
}

/// Kills the guardian of what this sidecar runs. Returns `false` if there was none, or if it had nothing left to guard
/// and was about to end by itself.
pub fn kill_guardian_of(sidecar: &Sidecar) -> Result<bool> {
    let Some(guardian) = guardian_of(sidecar) else { return Ok(false) };
    // The guardian must not report an end between this check and the kill.
    if send(guardian, Signal::SIGSTOP).is_err() {
        return Ok(false);
    }
    let stopped = || Ok(state_of(guardian).is_none_or(|state| "TZX".contains(state)).then_some(()));
    wait_for_some("the guardian is stopped", stopped)?;
    let guards = children_of(guardian.as_raw().unsigned_abs()).next().is_some();
    Ok(send(guardian, Signal::SIGKILL).is_ok() && guards)
}

fn state_of(pid: Pid) -> Option<char> {
    stat_of(pid).map(|(state, _)| state)
}

/// Sends a signal to a process that is not ours to wait for.
pub fn send(pid: Pid, signal: Signal) -> Result<()> {
    kill(pid, signal).with_context(|| format!("{signal} to {pid}"))
}
