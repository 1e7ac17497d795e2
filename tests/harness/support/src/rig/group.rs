//! Starts and observes the sidecars of a [`Rig`]. Faults and checks are written with these methods.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use std::{fs, mem, thread};

use anyhow::{Result, anyhow, ensure};
use tempfile::TempDir;

use super::fault::{Needs, Strike};
use super::judge::{Findings, Judge};
use super::lane::{Lane, ObservedState, audit_of};
use super::ledger::SharedLedger;
use super::locks::Clients;
use super::shards::Members;
use super::{Load, Plan, Rig, Scenario};
use crate::group::SidecarGroup;
use crate::{
    Audit, Moment, PollerOptions, Proxy, Random, Sidecar, SidecarOptions, WallClock, heartbeat, wait_for_some,
};

/// After this time a request counts as unanswered, so a lane shows silence this much late.
const POLL_TIMEOUT: Duration = Duration::from_millis(400);
/// In a run with bounds, everything must work for this long before a trial begins. It is longer than [`POLL_TIMEOUT`].
const CALM: Duration = Duration::from_millis(600);
/// How often a leader without proxies is asked to resign until one with proxies leads: four times the longest line.
const RESIGNATIONS_MAX: usize = 20;
/// The sleep that measures the machine's delays. It is short against every bound.
const NAP: Duration = Duration::from_millis(50);
/// If a sleep is this much too long, the cause is the machine: other programs use the processors.
const OVERSLEPT: Duration = Duration::from_millis(20);

impl<S: Scenario> Rig<S> {
    /// Starts the sidecars, and waits until everything works.
    pub fn start(plan: &Plan, number: usize, scenario: S) -> Result<Self> {
        let ledger = SharedLedger::default();
        let polling = PollerOptions { interval: plan.poll_interval, timeout: POLL_TIMEOUT, ..Default::default() };
        let mut rig = Self {
            candidates: SidecarGroup::new(&[], &[]).polled(Some(polling)),
            heartbeats: Vec::new(),
            clocks: Vec::new(),
            locks: (plan.amounts().names > 0).then(|| Clients::new(&ledger, plan.amounts())),
            members: Members::default(),
            ledger,
            scenario,
            plan: plan.clone(),
            number,
            random: Random::seeded(!plan.seed.wrapping_add(u64::try_from(number)?)),
            strike: Strike::default(),
            struck: Vec::new(),
            repairs: Vec::new(),
            lanes: Vec::new(),
            counts: BTreeMap::new(),
            longest: BTreeMap::new(),
            judge: Judge::new(plan.lease()?),
            held_up: measure_delays()?,
            folder: TempDir::with_prefix("bellwether-rig-")?,
        };
        S::begin(&mut rig)
            .and_then(|()| rig.settle())
            .map_err(|error| anyhow!("{error:#}\n{}", rig.candidates.logs()))?;
        Ok(rig)
    }

    /// A sidecar of the election `test`. The scenario adds the flags for its store.
    pub fn options(&self, name: &str) -> SidecarOptions {
        self.candidates.options(name)
    }

    /// The `--state-dir` of this sidecar.
    pub fn state_dir(&self, name: &str) -> Result<String> {
        let folder = self.folder.path().join(name);
        fs::create_dir_all(&folder)?;
        Ok(folder.display().to_string())
    }

    /// Starts a sidecar with the plan's flags, and polls it.
    pub fn join(&mut self, options: SidecarOptions, proxies: Vec<Proxy>) -> Result<()> {
        let mut options = self.with_health(options.with(self.plan.flags))?;
        if let Some(protection) = self.plan.sabotage {
            options = options.with_env("BELLWETHER_SABOTAGE", protection);
        }
        if self.plan.has_deputy() {
            let proxy;
            (options, proxy) = heartbeat::behind_proxy(options)?;
            self.heartbeats.push(proxy);
        }
        // A clock needs a C compiler.
        if self.plan.faults::<S>()?.iter().any(|fault| fault.needs == Needs::Clocks) {
            options = self.clocks.push_mut(WallClock::new()?).give_to(options);
        }
        self.candidates.join_behind(&options.identity, &options, proxies)?;
        if let Some(clients) = &mut self.locks {
            clients.add(self.candidates.sidecar(&options.identity)?, &options, &mut self.random)?;
        }
        self.lanes.push(Lane::new(&options.identity));
        Ok(())
    }

    pub fn sidecar(&mut self, place: usize) -> &mut Sidecar {
        &mut self.candidates[place].sidecar
    }

    /// Sleeps for a random time up to `most`.
    pub fn pause(&mut self, most: Duration) {
        thread::sleep(self.random.between(Duration::ZERO, most));
    }

    /// Moves the pollers' new samples to the lanes.
    fn observe(&mut self) {
        for (lane, candidate) in self.lanes.iter_mut().zip(self.candidates.iter()) {
            lane.extend(&candidate.take_samples());
        }
    }

    /// Waits until `look` finds something.
    pub fn wait_for<T>(&mut self, what: &str, mut look: impl FnMut(&mut Self) -> Result<Option<T>>) -> Result<T> {
        let found = wait_for_some(what, || {
            for candidate in self.candidates.iter_mut().filter(|_| S::IS_SUPERVISED) {
                if candidate.sidecar.exited()?.is_some() {
                    candidate.restart()?;
                }
            }
            self.observe();
            look(self)
        });
        let states = || self.lanes.iter().map(|lane| (&lane.name, lane.state())).collect::<Vec<_>>();
        found.map_err(|error| anyhow!("{error:#}; the sidecars: {:?}", states()))
    }

    /// Waits until one sidecar leads and all others stand by, one of them as the deputy if the plan has one.
    pub fn settle(&mut self) -> Result<()> {
        let (begin, calm) = (Moment::now(), if self.plan.has_bounds { CALM } else { Duration::ZERO });
        self.wait_for("one sidecar leads and all others stand by", |rig| {
            let count = |state| rig.lanes.iter().filter(|lane| lane.has_been(state, begin, calm)).count();
            let stand_by = S::IS_SUPERVISED || count(ObservedState::Standby) + 1 == rig.lanes.len();
            let are_well = count(ObservedState::Leading) == 1 && stand_by;
            let must_recover = rig.plan.has_bounds || rig.plan.has_deputy();
            Ok((are_well && rig.has_wanted_deputy() && (!must_recover || rig.scenario.has_recovered()?)).then_some(()))
        })
    }

    /// The sidecar whose last answer was a 200.
    pub fn leader(&mut self) -> Option<usize> {
        self.observe();
        self.lanes.iter().position(|lane| lane.state() == Some(ObservedState::Leading))
    }

    /// Waits until a new request shows a leader in a higher term than this one. Returns its place and its term.
    pub fn leader_after(&mut self, term: u64) -> Result<(usize, u64)> {
        let since = Moment::now();
        self.wait_for(&format!("a sidecar leads in a term after {term}"), |rig| {
            let led = |(place, lane): (usize, &Lane)| Some((place, lane.term_led(since).filter(|led| *led > term)?));
            Ok(rig.lanes.iter().enumerate().find_map(led))
        })
    }

    /// Makes the leader resign. Returns the term that ends.
    pub fn resign(&mut self) -> Result<u64> {
        // On a busy machine, the leader can lose a short lease, or end, just before the request.
        self.wait_for("a leader resigns", |rig| {
            let (leader, term) = rig.leader_after(0)?;
            Ok(rig.sidecar(leader).resign("1s").is_ok_and(|status| status == 202).then_some(term))
        })
    }

    /// Makes leaders resign until one with proxies leads.
    pub fn elect_leader_with_proxies(&mut self) -> Result<()> {
        for resignations in 0.. {
            let (leader, _) = self.leader_after(0)?;
            if !self.candidates[leader].proxies.is_empty() {
                break;
            }
            ensure!(resignations < RESIGNATIONS_MAX, "no sidecar with proxies leads after {resignations} resignations");
            self.resign()?;
            self.settle()?;
        }
        Ok(())
    }

    /// Whether no fault of this trial has hit this sidecar.
    pub(super) fn is_free(&self, place: usize) -> bool {
        !self.struck.iter().any(|strike| strike.sidecars.contains(&self.lanes[place].name))
    }

    /// Records this sidecar as a target of the fault that strikes now.
    pub fn hit(&mut self, place: usize) {
        let role = if self.leader() == Some(place) { "leader" } else { "standby" };
        let name = self.lanes[place].name.clone();
        self.note(format_args!("{name} ({role})"));
        self.strike.sidecars.push(name);
    }

    /// Adds a target or a parameter to the description of the fault that strikes now.
    pub fn note(&mut self, what: impl std::fmt::Display) {
        let whom = &mut self.strike.whom;
        *whom = if whom.is_empty() { what.to_string() } else { format!("{whom}, {what}") };
    }

    /// Ends a fault that has no target at this moment: `return rig.miss("why")`.
    pub fn miss(&mut self, why: &str) -> Result<()> {
        self.strike.has_missed = true;
        self.note(format_args!("missed: {why}"));
        Ok(())
    }

    /// Adds a step that ends the fault when its time is over.
    pub fn repair_by(&mut self, step: impl FnOnce(&mut Self) -> Result<()> + 'static) -> Result<()> {
        self.repairs.push(Box::new(step));
        Ok(())
    }

    /// Adds to a figure of the report.
    pub fn count(&mut self, what: &str, more: impl Into<u64>) {
        *self.counts.entry(what.to_owned()).or_default() += more.into();
    }

    /// Offers a duration to a figure of the report, which keeps the longest.
    pub fn measure(&mut self, what: &str, took: Duration) {
        let longest = self.longest.entry(what.to_owned()).or_default();
        *longest = took.max(*longest);
    }

    /// What all answers so far prove.
    pub fn audit(&mut self) -> Audit {
        self.observe();
        audit_of(&self.lanes)
    }

    /// Judges the answers since the last review. `faults` have struck in this time, and `bound` is for the time without a
    /// leader.
    pub fn review(&mut self, faults: &[Strike], bound: Option<Duration>) -> Findings {
        self.observe();
        let held_up = Duration::from_millis(self.held_up.swap(0, Ordering::Relaxed));
        let mut seen = self.judge.review(&self.lanes, faults, bound, held_up, |term| self.scenario.lock_end(term));
        seen.violations.append(&mut self.ledger.lock().violations);
        seen
    }

    /// Moves the ledger's figures to the report.
    pub(super) fn count_ledger(&mut self) {
        let shared = self.ledger.clone();
        let mut ledger = shared.lock();
        for (what, count) in mem::take(&mut ledger.counts) {
            self.count(&what, count);
        }
        if self.plan.load.is_some() {
            for (what, count) in [("terms", ledger.terms), ("moves", ledger.moves), ("overlaps", ledger.overlaps)] {
                self.count(&format!("owners: {what}"), count);
            }
        }
        // A name is often free because nobody wants it.
        if self.plan.load == Some(Load::Shards) {
            self.measure("shards: without an owner, also during a fault", ledger.longest_gap);
        }
    }
}

/// Adds up for how many milliseconds this process is woken too late. Sidecars and servers wait likewise. The thread ends
/// when the sum is dropped.
fn measure_delays() -> Result<Arc<AtomicU64>> {
    let sum = Arc::new(AtomicU64::new(0));
    let weak = Arc::downgrade(&sum);
    thread::Builder::new().name("measure delays".to_owned()).spawn(move || {
        while let Some(sum) = weak.upgrade() {
            let due = Moment::now().after(NAP);
            thread::sleep(NAP);
            let late = Moment::now().since(due);
            if late > OVERSLEPT {
                sum.fetch_add(late.as_millis().try_into().unwrap_or(u64::MAX), Ordering::Relaxed);
            }
        }
    })?;
    Ok(sum)
}
