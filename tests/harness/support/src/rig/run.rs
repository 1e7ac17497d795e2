//! The loop of trials.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};
use std::{fs, mem, thread};

use anyhow::{Context as _, Result, ensure};

use super::fault::{Area, Needs, Strike, bound};
use super::judge::OverlapTime;
use super::results::{Results, Trial, describe, summary};
use super::{Fault, Plan, Rig, Scenario, report};
use crate::{Deck, Moment, Random, figure, wait_until};

/// In a mixture, each fault strikes at most this long after the one before.
const STAGGER: Duration = Duration::from_millis(1500);
/// A run with a report ends after this many violations. More would show nothing new, and each has a file with logs.
const VIOLATIONS_MAX: usize = 20;
/// If this many trials in a row find no target, the scenario is wrong.
const MISSES_MAX: usize = 30;

/// Plays the plan, reports, and fails if there was a violation. `start` makes the scenario for each act of each election.
/// It gets their number.
pub fn run<S: Scenario>(plan: &Plan, start: impl Fn(usize) -> Result<S> + Sync) -> Result<Results> {
    let faults = plan.faults::<S>()?;
    figure("order of faults", format_args!("BELLWETHER_FAULTS_SEED={}", plan.seed));
    if let Some(folder) = &plan.folder {
        fs::create_dir_all(folder)?;
        // Removes the logs of an earlier run.
        let mut number = 1;
        while fs::remove_file(folder.join(report::log_of(number))).is_ok() {
            number += 1;
        }
    }
    let results = Results {
        begin: Moment::now(),
        trials: Vec::new(),
        between: OverlapTime::default(),
        lanes: Vec::new(),
        counts: BTreeMap::new(),
        longest: BTreeMap::new(),
        violations: Vec::new(),
    };
    let run = Run { plan, results: Mutex::new(results) };
    thread::scope(|scope| {
        for election in 0..plan.elections {
            let (run, start) = (&run, &start);
            scope.spawn(move || {
                run.election(election, start).unwrap_or_else(|error| run.found(&format!("{error:#}"), ""));
            });
        }
    });
    let results = run.results.into_inner().unwrap_or_else(PoisonError::into_inner);
    report::publish(plan, &faults, &results)?;
    ensure!(
        results.violations.is_empty(),
        "{} violations:\n{}",
        results.violations.len(),
        results.violations.join("\n")
    );
    Ok(results)
}

struct Run<'a> {
    plan: &'a Plan,
    results: Mutex<Results>,
}

/// Chooses the faults of each trial. It has its own random numbers, so the order depends on the seed only.
struct Dealer<'a, S> {
    faults: &'a [Fault<S>],
    alone: Deck<&'a Fault<S>>,
    mixed: Deck<&'a Fault<S>>,
    random: Random,
}

impl<'a, S> Dealer<'a, S> {
    fn new(faults: &'a [Fault<S>], seed: u64) -> Self {
        let cards: Vec<_> = faults.iter().collect();
        Self { faults, alone: Deck::of(&cards), mixed: Deck::of(&cards), random: Random::seeded(seed) }
    }

    /// One fault, or two or three that can strike together.
    fn deal(&mut self, mixes: bool, is_secured: bool) -> Vec<&'a Fault<S>> {
        let size = if mixes && self.random.below(3) == 0 { 2 + self.random.below(2) } else { 1 };
        let deck = if size == 1 { &mut self.alone } else { &mut self.mixed };
        let mut hand = Vec::new();
        while hand.len() < size {
            let fault = deck.deal(&mut self.random);
            hand.push(fault);
            let fits = size == 1 || Area::can_be_combined(hand.iter().map(|fault| fault.area));
            if !fits || (fault.needs == Needs::Authentication && !is_secured) {
                hand.pop();
            }
        }
        hand
    }
}

impl Run<'_> {
    fn results(&self) -> MutexGuard<'_, Results> {
        self.results.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn must_stop(&self) -> bool {
        let goes_on = self.plan.folder.is_some() && self.plan.sabotage.is_none();
        self.results().violations.len() >= if goes_on { VIOLATIONS_MAX } else { 1 }
    }

    fn election<S: Scenario>(&self, election: usize, start: impl Fn(usize) -> Result<S>) -> Result<()> {
        let faults = self.plan.faults()?;
        let mut dealer = Dealer::new(&faults, self.plan.seed.wrapping_add(u64::try_from(election)?));
        for number in (election..).step_by(self.plan.elections).take(usize::try_from(self.plan.acts)?) {
            let mut rig = Rig::start(self.plan, number, start(number)?)?;
            let ended = self.trials(&mut rig, &mut dealer).and_then(|()| S::finish(&mut rig));
            let ended = ended.and_then(|()| rig.finish_locks());
            rig.count_ledger();
            if let Err(error) = &ended {
                self.found(&format!("election {number} ended early: {error:#}"), &rig.candidates.logs());
            }
            // After an error, this also judges the trial that has failed.
            let faults = mem::take(&mut rig.struck);
            self.review_between(&mut rig, &faults);
            self.collect(rig);
            if ended.is_err() || self.must_stop() {
                break;
            }
        }
        Ok(())
    }

    fn trials<S: Scenario>(&self, rig: &mut Rig<S>, dealer: &mut Dealer<S>) -> Result<()> {
        rig.settle_locks()?;
        rig.settle_shards()?;
        let over = Moment::now().after(self.plan.duration / self.plan.acts);
        let is_secured = rig.scenario.is_secured();
        // Only some acts can have these, so each of those begins with them.
        let mut first = dealer.faults.iter().filter(|fault| is_secured && fault.needs == Needs::Authentication);
        let (mut hits, mut misses) = (0, 0);
        while (hits * self.plan.elections < self.plan.trials || !over.passed()) && !self.must_stop() {
            let faults = first.next().map_or_else(|| dealer.deal(self.plan.mixes, is_secured), |fault| vec![fault]);
            let names = faults.iter().map(|fault| fault.name.as_str()).collect::<Vec<_>>().join(" + ");
            let trial = self.trial(rig, &faults).with_context(|| format!("{names} ({})", describe(&rig.struck)))?;
            let has_missed = trial.faults.iter().all(|strike| strike.has_missed);
            (hits, misses) = if has_missed { (hits, misses + 1) } else { (hits + 1, 0) };
            ensure!(misses < MISSES_MAX, "{misses} trials in a row have found no target");
            for violation in trial.seen.violations.iter().take(VIOLATIONS_MAX) {
                self.found(&format!("{}: {violation}", describe(&trial.faults)), &rig.candidates.logs());
            }
            let mut results = self.results();
            figure(&format!("after {:.0?}", trial.begin.since(results.begin)), summary(&trial));
            results.trials.push(trial);
        }
        Ok(())
    }

    fn trial<S: Scenario>(&self, rig: &mut Rig<S>, faults: &[&Fault<S>]) -> Result<Trial> {
        if faults.iter().any(|fault| fault.needs == Needs::Proxies) {
            rig.elect_leader_with_proxies()?;
        }
        self.review_between(rig, &[]);
        let begin = Moment::now();
        strike_and_repair(rig, faults)?;
        let healed = Moment::now();
        let unbalanced = rig.wait_for_balance("the last repair")?;
        rig.settle()?;
        rig.settle_locks()?;
        rig.settle_shards()?;
        S::check(rig)?;
        let leaderless: Vec<_> = faults.iter().map(|fault| fault.leaderless).collect();
        let bound = self.plan.has_bounds.then(|| bound(&leaderless, healed.since(begin)));
        let faults = mem::take(&mut rig.struck);
        Ok(Trial { seen: rig.review(&faults, bound), faults, begin, healed, bound, unbalanced })
    }

    /// Judges the answers that no trial has judged.
    fn review_between<S: Scenario>(&self, rig: &mut Rig<S>, faults: &[Strike]) {
        let seen = rig.review(faults, (self.plan.has_bounds && faults.is_empty()).then(|| bound(&[], Duration::ZERO)));
        for violation in seen.violations.iter().take(VIOLATIONS_MAX) {
            self.found(&format!("outside all trials: {violation}"), &rig.candidates.logs());
        }
        self.results().between += seen.together;
    }

    fn collect<S>(&self, rig: Rig<S>) {
        let mut results = self.results();
        results.lanes.extend(rig.lanes);
        for (what, count) in rig.counts {
            *results.counts.entry(what).or_default() += count;
        }
        for (what, took) in rig.longest {
            let longest = results.longest.entry(what).or_default();
            *longest = took.max(*longest);
        }
    }

    /// Records a violation, with all logs of that time. The time of day finds the place in the logs.
    fn found(&self, what: &str, logs: &str) {
        let mut results = self.results();
        let seconds = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        let time = format!("{:02}:{:02}:{:02} UTC", seconds / 3600 % 24, seconds / 60 % 60, seconds % 60);
        let what =
            format!("after {:.1?} ({time}), seed {}: {what}", Moment::now().since(results.begin), self.plan.seed);
        let text = format!("{what}\n\n{logs}");
        let file = self.plan.folder.as_ref().map(|folder| folder.join(report::log_of(results.violations.len() + 1)));
        match file.filter(|file| fs::write(file, &text).is_ok()) {
            Some(file) => figure("VIOLATION", format_args!("{what}; logs: {}", file.display())),
            None if self.plan.sabotage.is_some() => figure("found by the control", &what),
            None => figure("VIOLATION", text),
        }
        results.violations.push(what);
    }
}

/// Causes the faults one after the other, and repairs each when its time is over.
fn strike_and_repair<S: Scenario>(rig: &mut Rig<S>, faults: &[&Fault<S>]) -> Result<()> {
    let mut due = Vec::new();
    for (place, fault) in faults.iter().enumerate() {
        if place > 0 {
            rig.pause(STAGGER);
        }
        let ends_watches = fault.needs == Needs::Authentication;
        rig.strike = Strike { name: fault.name.clone(), ends_watches, ..Strike::default() };
        let struck = (fault.strike)(rig);
        rig.struck.push(mem::take(&mut rig.strike));
        struck?;
        let [least, most] =
            [fault.lasts.0, fault.lasts.1].map(|it| Duration::from_millis(it).min(rig.plan.repairs_within));
        due.push((Moment::now().after(rig.random.between(least, most)), place, mem::take(&mut rig.repairs)));
    }
    due.sort_by_key(|(end, ..)| *end);
    for (end, place, repairs) in due {
        wait_until(end);
        for step in repairs {
            step(rig).with_context(|| format!("cannot repair: {}", faults[place].name))?;
        }
    }
    Ok(())
}
