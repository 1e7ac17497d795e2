//! A leader that was stopped (SIGSTOP) for a whole lease has lost its term when it continues. From then on it must not
//! answer a single 200: not to requests that waited in its sockets, and not to a request that it was processing.
//!
//! `make soak ONLY=a_thawed_leader` is the long run.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use support::amount::trials;
use support::etcd::EtcdServer;
use support::group::{LeadingAnswer, SidecarGroup};
use support::{Moment, PATIENCE, Poller, PollerOptions, Sample, figure, in_parallel, wait_until};

use crate::fixture::{VALID_UNTIL_LEASE_END, one_member};

/// The shortest lease that is allowed.
const TTL: Duration = Duration::from_secs(2);
/// The number of freezes in `make test`: one in each election.
const TRIALS: usize = 2;
/// The number of freezes in a round of `make soak`.
const SOAK_TRIALS: usize = 100;
/// A freeze is not a trial if the leader had lost its term before, because the machine was busy. If there are more
/// freezes than this for each trial, leaders lose their terms for another reason.
const FREEZES_PER_TRIAL: usize = 25;
/// The control ends with the first wrong answer, usually in the first trial.
#[cfg(feature = "sabotage")]
const CONTROL_TRIALS: usize = 20;
/// Elections that run in parallel. Each keeps a processor busy. With more of them, leaders lose their terms before they are frozen.
const ELECTIONS: usize = 2;
/// Connections that keep the leader busy when it is stopped. It has read some of their requests and not read others,
/// and more arrive while it is stopped. An idle leader would handle its timers first when it continues. That would hide
/// a missing check at every request.
const FLOODS: usize = 12;
/// The number of requests in one write on each of these connections.
const PIPELINED: usize = 8;
/// Connections from before the stop that are idle then. They send requests while the leader is stopped.
const LATE: usize = 4;
/// The interval of these requests. Many of them fit into the stop.
const LATE_INTERVAL: Duration = Duration::from_millis(500);

/// The results of all trials.
#[derive(Debug, Default)]
struct FreezeResults {
    trials: usize,
    /// The number of answers after a thaw, with any status.
    answered: usize,
    /// 200s after a thaw, in the old term.
    wrong: Vec<Sample>,
}

impl FreezeResults {
    fn add(&mut self, other: Self) {
        self.trials += other.trials;
        self.answered += other.answered;
        self.wrong.extend(other.wrong);
    }

    /// Adds the answers on one connection.
    fn take_in(&mut self, samples: &[Sample], term: (u64, u64), thawed: Moment) {
        for sample in samples.iter().filter(|sample| sample.received >= thawed) {
            self.answered += 1;
            if sample.leading().is_some_and(|answer| (answer.epoch, answer.term) <= term) {
                self.wrong.push(*sample);
            }
        }
    }
}

/// Stops the leader for one lease while it is busy, and then lets it continue.
fn freeze_and_thaw(group: &mut SidecarGroup, lead: &LeadingAnswer, tally: &mut FreezeResults) -> Result<()> {
    let patient = PollerOptions { timeout: PATIENCE, ..PollerOptions::default() };
    let late = PollerOptions { interval: LATE_INTERVAL, ..patient };
    let flood = PollerOptions { pipelined: PIPELINED, ..late };
    let fresh = PollerOptions { fresh_connections: true, ..patient };
    let all = [&[flood; FLOODS][..], &[late; LATE], &[fresh]].concat();
    let begin = Moment::now();
    let sidecar = group.sidecar(&lead.name)?;
    let pollers = all.into_iter().map(|options| sidecar.poll(options)).collect::<Result<Vec<Poller>>>()?;
    // The flood begins when all connections are open. A flooded sidecar on a busy machine would need its whole lease
    // to accept them.
    pollers.iter().try_for_each(|poller| poller.catch_up(begin))?;
    let (floods, flooded) = (&pollers[..FLOODS], Moment::now());
    for poller in floods {
        poller.set_interval(Duration::ZERO);
    }
    floods.iter().try_for_each(|poller| poller.catch_up(flooded))?;
    group.sidecar(&lead.name)?.freeze()?;
    let frozen = Moment::now();
    wait_until(frozen.after(TTL));
    let thawed = Moment::now();
    group.sidecar(&lead.name)?.thaw()?;
    for poller in pollers.iter().chain([group.poller(&lead.name)?]) {
        poller.catch_up(thawed)?;
    }
    let polled = group.poller(&lead.name)?.samples_since(begin);
    // On a busy machine the leader may have lost its term before the freeze. Then this was not a trial.
    let last_before = polled.iter().rev().find(|sample| sample.received <= frozen);
    let last_term = last_before.and_then(Sample::leading).map(|answer| (answer.epoch, answer.term));
    tally.trials += usize::from(last_term == Some(lead.term));
    tally.take_in(&polled, lead.term, thawed);
    for poller in pollers {
        let samples = poller.stop();
        tally.take_in(&samples, lead.term, thawed);
        group.add_samples(&lead.name, samples);
    }
    Ok(())
}

/// One election of two sidecars. The leader is frozen again and again.
fn one_election(
    etcd: &EtcdServer,
    number: usize,
    trials: usize,
    sabotage: Option<&'static str>,
    enough: &AtomicBool,
) -> Result<FreezeResults> {
    let mut group = SidecarGroup::new(&etcd.endpoints(), &[&["--lease-ttl", "2s"], &VALID_UNTIL_LEASE_END]);
    group = group.in_election(&format!("thaw-{number}")).without(sabotage);
    for name in ["one", "two"] {
        group.join_as(name, &group.options(name))?;
    }
    let mut tally = FreezeResults::default();
    let mut freezes = 0;
    while tally.trials < trials && !enough.load(Ordering::Relaxed) {
        ensure!(
            freezes < trials * FREEZES_PER_TRIAL,
            "only {} of {freezes} leaders led until they were frozen",
            tally.trials
        );
        freezes += 1;
        let lead = group.wait_for_lead_since(Moment::now())?;
        for name in group.names().iter().filter(|name| **name != lead.name) {
            // On a busy machine the other one may lead by now.
            group.wait_for(name, |status, body| status == 200 || body["state"] == "standby")?;
        }
        freeze_and_thaw(&mut group, &lead, &mut tally)?;
        if sabotage.is_some() && !tally.wrong.is_empty() {
            enough.store(true, Ordering::Relaxed);
        }
    }
    if sabotage.is_none() {
        group.end()?;
    }
    Ok(tally)
}

/// Runs all elections in parallel.
fn freezes(etcd: &EtcdServer, trials: usize, sabotage: Option<&'static str>) -> Result<FreezeResults> {
    let enough = AtomicBool::new(false);
    let each = trials.div_ceil(ELECTIONS);
    let mut total = FreezeResults::default();
    for tally in in_parallel(0..ELECTIONS, |number| one_election(etcd, number, each, sabotage, &enough))? {
        total.add(tally);
    }
    Ok(total)
}

mod trials {
    use super::*;

    #[cfg(feature = "sabotage")]
    #[tokio::test]
    async fn control_without_the_check_at_every_request_a_thawed_leader_answers_200() -> Result<()> {
        let etcd = one_member().await?;
        let tally = freezes(&etcd, CONTROL_TRIALS, Some("no-request-check"))?;
        figure(
            "thawed leaders without the check",
            format_args!("{} × 200 in {} trials", tally.wrong.len(), tally.trials),
        );
        ensure!(!tally.wrong.is_empty(), "no wrong answer in {CONTROL_TRIALS} trials without the check: {tally:?}");
        Ok(())
    }

    mod quick {
        use super::*;

        #[tokio::test]
        async fn a_thawed_leader_never_answers_200() -> Result<()> {
            let trials = trials(TRIALS, SOAK_TRIALS)?;
            let etcd = one_member().await?;
            let tally = freezes(&etcd, trials, None)?;
            figure(
                "thawed leaders",
                format_args!(
                    "{} trials, {} answers after the thaw, {} of them 200",
                    tally.trials,
                    tally.answered,
                    tally.wrong.len()
                ),
            );
            ensure!(tally.trials >= trials);
            ensure!(tally.answered >= trials * FLOODS, "the requests that waited were not answered");
            ensure!(tally.wrong.is_empty(), "{:?}", tally.wrong);
            Ok(())
        }
    }
}
