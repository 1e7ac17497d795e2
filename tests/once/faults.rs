//! The crontabs of three machines fire again and again. Meanwhile, the machine that runs the job is killed, frozen, cut
//! off or shut down, and etcd is killed or frozen. No scheduled time is taken twice, no two commands run at the same
//! time, and a run that may be taken over is lost only after two faults.
//!
//! `BELLWETHER_ONCE_MINUTES=60` sets the duration. `BELLWETHER_ONCE_SEED=<n>` repeats the faults of an earlier run.

use std::time::Duration;

use anyhow::{Context as _, Result};
use support::amount::{self, number};
use support::etcd::{EtcdCluster, EtcdServer};
use support::sidecar::Lock;
use support::{Moment, Random, figure};

use crate::fixture::{CHECK_INTERVAL, OnceFixture};
use crate::group::{JobGroup, JobSettings, RunResult};

/// The duration in a round of `make soak`. In `make test` there is one scheduled time.
const SOAK_TIME: Duration = Duration::from_secs(30);
/// Groups of machines that run in parallel, one of each kind.
const GROUPS: usize = 4;
/// The same in `make soak`, two of each kind. They wait most of the time.
const SOAK_GROUPS: usize = 8;
/// The time from one scheduled time to the next: longer than a command, its takeover and an outage together.
const EVERY: Duration = Duration::from_secs(24);
/// The latest start of an outage: until then, the machines send their requests or a command runs.
const OUTAGE_BEGINS: Duration = Duration::from_secs(4);
const OUTAGE_MAX: Duration = Duration::from_secs(5);

/// What happens to etcd at one scheduled time.
struct Outage {
    kills: bool,
    begins: Duration,
    ends: Duration,
    phase: OutagePhase,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OutagePhase {
    Before,
    Away,
    Over,
}

impl Outage {
    fn draw(random: &mut Random) -> Option<Self> {
        let begins = random.between(Duration::ZERO, OUTAGE_BEGINS);
        let ends = begins + random.between(Duration::from_millis(100), OUTAGE_MAX);
        let outage = Self { kills: random.below(2) == 0, begins, ends, phase: OutagePhase::Before };
        (random.below(3) == 0).then_some(outage)
    }

    fn go_on(&mut self, lasts: Duration, etcd: &mut EtcdServer) -> Result<()> {
        match self.phase {
            OutagePhase::Before if lasts >= self.begins => {
                if self.kills {
                    etcd.kill();
                } else {
                    etcd.freeze()?;
                }
                self.phase = OutagePhase::Away;
            }
            OutagePhase::Away if lasts >= self.ends => {
                if self.kills {
                    // Returns at once, because the crontabs must not wait for etcd.
                    EtcdCluster::restart(etcd, 0)?;
                } else {
                    etcd.thaw()?;
                }
                self.phase = OutagePhase::Over;
            }
            OutagePhase::Before | OutagePhase::Away | OutagePhase::Over => {}
        }
        Ok(())
    }
}

/// The results of all groups together.
#[derive(Debug, Default)]
struct Totals {
    times: usize,
    strikes: usize,
    outages: usize,
    taken_over: usize,
    lost: usize,
}

/// One scheduled time of every group, from the first crontab to the last process.
async fn scheduled_time(
    fixture: &mut OnceFixture,
    groups: &mut [JobGroup],
    random: &mut Random,
    sum: &mut Totals,
    end: Moment,
) -> Result<()> {
    let mut outage = Outage::draw(random);
    for group in groups.iter_mut() {
        group.begin(random);
    }
    let begun = Moment::now();
    loop {
        let lasts = Moment::now().since(begun);
        if let Some(outage) = &mut outage {
            outage.go_on(lasts, fixture.store.etcd_mut()?)?;
        }
        let mut all_ended = outage.as_ref().is_none_or(|outage| outage.phase == OutagePhase::Over);
        for group in groups.iter_mut() {
            all_ended &= group.go_on(lasts)?;
        }
        // If another scheduled time follows, its processes must not meet those of this one.
        if all_ended && (lasts >= EVERY || end.passed()) {
            break;
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
    for group in groups.iter_mut() {
        let RunResult { strikes, starts, is_lost } = group.judge(outage.is_some())?;
        sum.times += 1;
        sum.strikes += strikes;
        sum.taken_over += usize::from(starts > 1);
        sum.lost += usize::from(is_lost);
    }
    sum.outages += usize::from(outage.is_some());
    Ok(())
}

#[tokio::test]
async fn whatever_breaks_no_run_is_doubled_and_few_are_lost() -> Result<()> {
    let seed = number("BELLWETHER_ONCE_SEED")?.unwrap_or_else(Random::new_seed);
    let time = match number("BELLWETHER_ONCE_MINUTES")? {
        Some(minutes) => Duration::from_secs(60 * minutes),
        None => amount::time(Duration::ZERO, SOAK_TIME)?,
    };
    let count = if amount::soak_round()?.is_some() { SOAK_GROUPS } else { GROUPS };
    figure("seed", seed);
    let mut random = Random::seeded(seed);
    let mut fixture = OnceFixture::on(Lock::Etcd).await?;
    let group = |number: usize| {
        let rules = JobSettings {
            every: EVERY,
            take_over: number.is_multiple_of(2),
            by_sidecar: number % 4 < 2,
            sabotage: None,
        };
        JobGroup::new(&fixture, &format!("group-{number}"), rules)
    };
    let mut groups = (0..count).map(group).collect::<Result<Vec<_>>>()?;
    let (mut sum, end) = (Totals::default(), Moment::now().after(time));
    loop {
        let times = sum.times / count;
        let run = scheduled_time(&mut fixture, &mut groups, &mut random, &mut sum, end).await;
        run.with_context(|| format!("scheduled time {times}, seed {seed}"))?;
        if end.passed() {
            break;
        }
    }
    figure("scheduled times", sum.times);
    figure("machines struck", sum.strikes);
    figure("outages of etcd", sum.outages);
    figure("taken over", sum.taken_over);
    figure("lost", sum.lost);
    Ok(())
}

/// Another machine starts the command only after the lease of the first has run out. Without that wait two run at once.
#[cfg(feature = "sabotage")]
#[tokio::test]
async fn control_without_the_wait_two_commands_run_at_once() -> Result<()> {
    let fixture = OnceFixture::on(Lock::Etcd).await?;
    let rules = JobSettings { every: EVERY, take_over: true, by_sidecar: true, sabotage: Some("no-run-wait") };
    let mut group = JobGroup::new(&fixture, "control", rules)?;
    group.begin_with(Duration::from_secs(5), Vec::new());
    let begun = Moment::now();
    while !group.go_on(Moment::now().since(begun))? {
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
    let fault = group.judge(false).err().context("the overlap was not detected")?;
    anyhow::ensure!(fault.to_string().contains("at the same time"), "{fault}");
    Ok(())
}
