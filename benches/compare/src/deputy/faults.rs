//! What the loss of a leader, of the store and of the deputy costs.

use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context as _, Result};
use nix::sys::signal::Signal;
use serde::{Deserialize, Serialize};
use strum::{Display, VariantArray};
use support::sidecar::LockStore;
use support::{Moment, Proxy, Sample, Starvation, Wait, wait_for, wait_for_some};

use super::election::{Election, led_after, longest_gap};
use super::{Amount, Contestant, start_store};
use crate::environment::{Programs, runtime};
use crate::failover::signal_delay;
use crate::group::in_parallel;
use crate::stats::Times;

/// Faults are spread over this time, which holds a renewal of client-go.
const SPREAD: Duration = Duration::from_secs(2);
/// How often replicas that have ended are started again.
const SUPERVISION_INTERVAL: Duration = Duration::from_millis(100);
/// How long a leader is watched after a fault is over. The first renewal, or a late release, comes within it.
const AFTERMATH: Duration = Duration::from_secs(20);
/// Longer than the long lease.
const RECOVERY: Wait = Wait::SELDOM.within(Duration::from_mins(6));
/// How often the packages ask, with the default validity of an answer.
const APPLICATION_INTERVAL: Duration = Duration::from_millis(333);
/// What the charts request for a sidecar, in thousandths of a core.
const CHART_MILLICORES: u32 = 10;

/// How a leader or a store is lost.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq, Serialize, Deserialize, VariantArray)]
#[strum(serialize_all = "lowercase")]
pub enum Loss {
    Killed,
    Frozen,
    #[strum(serialize = "cut off")]
    CutOff,
}

/// What happens to the standbys.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq, Serialize, Deserialize, VariantArray)]
pub enum Change {
    #[strum(serialize = "the deputy is killed")]
    Killed,
    #[strum(serialize = "the deputy is replaced")]
    Replaced,
    #[strum(serialize = "all three standbys are killed and started again")]
    AllKilled,
}

/// What the leader's application has noticed of a fault.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Disturbance {
    /// The longest time between two answers of 200.
    pub gap: Duration,
    /// How often a leader has stopped, however briefly. `None` for a peer, which does not count that.
    pub pauses: Option<u64>,
    /// How many terms followed the first. `None` for a peer, which has none.
    pub new_terms: Option<usize>,
}

impl Disturbance {
    fn of(who: Contestant, election: &Election<'_>, answers: &[Sample]) -> Result<Self> {
        let mut terms: Vec<u64> = answers.iter().filter_map(|answer| Some(answer.leading()?.term)).collect();
        terms.sort_unstable();
        terms.dedup();
        let pauses = who.is_bellwether().then(|| election.pauses()).transpose()?;
        Ok(Self { gap: longest_gap(answers), pauses, new_terms: pauses.map(|_| terms.len().saturating_sub(1)) })
    }
}

/// From the loss of the leader to the first 200 of another replica.
pub fn failovers(who: Contestant, programs: &Programs, amount: Amount) -> Result<Vec<(Loss, Times)>> {
    let store = start_store(who)?;
    let trials = if who.is_slow() { amount.trials.div_ceil(5) } else { amount.trials };
    in_parallel(Loss::VARIANTS.iter().copied(), |loss| {
        let mut election = Election::start(who, programs, &store, &format!("{loss:?}"), 3)?;
        let times = (0..trials).map(|trial| failover(&mut election, &store, loss, trial)).collect::<Result<_>>();
        Ok((loss, times.with_context(|| format!("{who}, {loss}"))?))
    })
}

fn failover(election: &mut Election<'_>, store: &LockStore, loss: Loss, trial: usize) -> Result<Duration> {
    election.settle(store)?;
    sleep(SPREAD / 2 + signal_delay(SPREAD, trial));
    let (leader, struck) = (election.settle(store)?, Moment::now());
    let replica = &mut election.replicas[leader];
    match loss {
        Loss::Killed => replica.process.signal(Signal::SIGKILL)?,
        Loss::Frozen => replica.process.signal(Signal::SIGSTOP)?,
        Loss::CutOff => replica.proxies.iter().for_each(Proxy::black_hole),
    }
    let led = wait_for_some("another replica leads", || {
        let others = election.replicas.iter().enumerate().filter(|(place, _)| *place != leader);
        let answers = others.flat_map(|(_, other)| other.poller.samples_since(struck));
        Ok(answers.filter(|answer| answer.leading().is_some()).map(|answer| answer.received).min())
    })?;
    election.replace(leader, store)?;
    Ok(led.since(struck))
}

/// The longest time from the loss of all replicas to the first 200 of a new one.
pub fn total_loss(who: Contestant, programs: &Programs, amount: Amount) -> Result<Duration> {
    let store = start_store(who)?;
    let mut election = Election::start(who, programs, &store, "all-killed", 3)?;
    let trials = if who == Contestant::LongLease { 1 } else { amount.trials.div_ceil(5) };
    let mut longest = Duration::ZERO;
    for trial in 0..trials {
        election.settle(&store)?;
        sleep(signal_delay(SPREAD, trial));
        let struck = Moment::now();
        election.replicas.iter_mut().try_for_each(|replica| replica.process.signal(Signal::SIGKILL))?;
        (0..election.replicas.len()).try_for_each(|place| election.replace(place, &store).map(drop))?;
        longest = longest.max(wait_for_leader(&election, struck)?.since(struck));
    }
    Ok(longest)
}

/// When the first 200 after this moment was received.
fn wait_for_leader(election: &Election<'_>, since: Moment) -> Result<Moment> {
    RECOVERY.some("a replica leads", || {
        let answers = election.replicas.iter().flat_map(|replica| replica.poller.samples_since(since));
        Ok(answers.filter(|answer| answer.leading().is_some()).map(|answer| answer.received).min())
    })
}

/// Watches an election for this time. Returns the answers of the replicas that have ended.
fn supervise(election: &mut Election<'_>, store: &LockStore, time: Duration) -> Result<Vec<Sample>> {
    let (end, mut ended) = (Moment::now().after(time), Vec::new());
    while !end.passed() {
        ended.extend(election.replace_ended(store)?);
        sleep(SUPERVISION_INTERVAL);
    }
    Ok(ended)
}

/// For how long the leader went on without the store, and what its application has noticed.
pub fn outage(who: Contestant, programs: &Programs, loss: Loss, amount: Amount) -> Result<(Duration, Disturbance)> {
    let mut store = start_store(who)?;
    let mut election = Election::start(who, programs, &store, &format!("outage-{loss:?}"), 3)?;
    let mut ended = supervise(&mut election, &store, SPREAD)?;
    let begun = Moment::now();
    match loss {
        Loss::Killed => store.kill()?,
        Loss::Frozen => store.set_frozen(true)?,
        Loss::CutOff => election.cut_off_from_store(true),
    }
    ended.extend(supervise(&mut election, &store, amount.outage)?);
    match loss {
        Loss::Killed => runtime()?.block_on(store.restart())?,
        Loss::Frozen => store.set_frozen(false)?,
        Loss::CutOff => election.cut_off_from_store(false),
    }
    ended.extend(supervise(&mut election, &store, AFTERMATH)?);
    // A gap counts only when it has ended.
    wait_for_leader(&election, Moment::now())?;
    let answers = [ended, election.answers()].concat();
    Ok((led_after(&answers, begun).min(amount.outage), Disturbance::of(who, &election, &answers)?))
}

/// The longest time until the leader has another deputy, and what its application has noticed.
pub fn change(who: Contestant, programs: &Programs, change: Change, amount: Amount) -> Result<(Duration, Disturbance)> {
    let store = start_store(who)?;
    let mut election = Election::start(who, programs, &store, &format!("change-{change:?}"), 4)?;
    let (leader, mut longest) = (election.settle(&store)?, Duration::ZERO);
    for _ in 0..amount.trials.div_ceil(10) {
        sleep(SPREAD);
        let deputy = wait_for_some("the leader has a deputy", || Ok(election.deputy_of(leader)))?;
        let standbys =
            (0..election.replicas.len()).filter(|it| *it == deputy || (change == Change::AllKilled && *it != leader));
        let (standbys, begun): (Vec<_>, _) = (standbys.collect(), Moment::now());
        for place in &standbys {
            let process = &mut election.replicas[*place].process;
            process.signal(if change == Change::Replaced { Signal::SIGTERM } else { Signal::SIGKILL })?;
            process.wait_exit()?;
        }
        standbys.into_iter().try_for_each(|place| election.replace(place, &store).map(drop))?;
        wait_for("the leader has another deputy", || Ok(election.deputy_of(leader).is_some()))?;
        longest = longest.max(Moment::now().since(begun));
    }
    sleep(SPREAD);
    Ok((longest, Disturbance::of(who, &election, &election.answers())?))
}

/// Each sidecar has the weight that the charts request, while the caller keeps the cores busy.
pub fn starved(who: Contestant, programs: &Programs, time: Duration) -> Result<Disturbance> {
    let store = start_store(who)?;
    let election = Election::start(who, programs, &store, "busy", 3)?;
    let mut groups = Vec::new();
    for replica in &election.replicas {
        replica.poller.set_interval(APPLICATION_INTERVAL);
        groups.push_mut(Starvation::to_request(CHART_MILLICORES)?).starve(replica.process.pid())?;
    }
    sleep(time);
    Disturbance::of(who, &election, &election.answers())
}
