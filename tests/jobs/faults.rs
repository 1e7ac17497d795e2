//! The crontabs of three machines fire again and again. Meanwhile, the machine that runs the job is killed, frozen, cut
//! off or shut down, and etcd is killed or frozen. No scheduled time is taken twice, no two commands run at the same
//! time, and a run that may be taken over is lost only after two faults.
//!
//! `BELLWETHER_ONCE_MINUTES=60` sets the duration.

use std::thread;
use std::time::Duration;

use anyhow::{Result, anyhow};
use support::amount::{minutes, soak_round, time};
use support::etcd::EtcdServer;
use support::rig::{Fault, Plan, Rig, Scenario, block_on, run};
use support::sidecar::{Lock, LockStore};
use support::{Moment, Proxy, Random, wait_until};

use crate::group::{EVERY, JobSettings, MACHINE_FAULTS, MACHINES, MachineFault, ScheduledTime};

/// The duration in a round of `make soak`. In `make test-slow` there is one scheduled time.
const SOAK_TIME: Duration = Duration::from_secs(30);
/// Groups of machines that run in parallel, one of each kind.
const GROUPS: usize = 4;
/// The same in `make soak`, two of each kind. They wait most of the time.
const SOAK_GROUPS: usize = 8;
/// The latest start of an outage: until then, the machines send their requests or a command runs.
const OUTAGE_BEGINS: Duration = Duration::from_secs(4);
const OUTAGE_MAX: Duration = Duration::from_secs(5);
/// The sidecars' election is not the subject here, and there are many of them.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// What happens to etcd at one scheduled time.
#[derive(Clone, Copy, Debug)]
struct Outage {
    kills: bool,
    begins: Duration,
    lasts: Duration,
}

impl Outage {
    fn draw(random: &mut Random) -> Option<Self> {
        let begins = random.between(Duration::ZERO, OUTAGE_BEGINS);
        let lasts = random.between(Duration::from_millis(100), OUTAGE_MAX);
        (random.below(3) == 0).then(|| Self { kills: random.below(2) == 0, begins, lasts })
    }

    fn play(self, etcd: &mut EtcdServer) -> Result<()> {
        thread::sleep(self.begins);
        if self.kills {
            etcd.kill();
        } else {
            etcd.freeze()?;
        }
        thread::sleep(self.lasts);
        if self.kills { block_on(etcd.restart()) } else { etcd.thaw() }
    }
}

/// One group of machines. Each trial is one scheduled time.
struct Crontabs {
    store: LockStore,
    rules: JobSettings,
    next_time: Moment,
}

impl Crontabs {
    fn start(plan: &Plan, number: usize) -> Result<Self> {
        let rules = JobSettings { take_over: number.is_multiple_of(2), by_sidecar: number % 4 < 2 };
        Ok(Self { store: plan.start_store()?, rules, next_time: Moment::now() })
    }
}

impl Scenario for Crontabs {
    fn faults() -> Vec<Fault<Self>> {
        let first = |fault| Fault::scripted(&format!("{fault:?}"), move |rig| scheduled_time(rig, vec![fault]));
        let none = Fault::scripted("no fault of a machine", |rig| scheduled_time(rig, Vec::new()));
        MACHINE_FAULTS.map(first).into_iter().chain([none]).collect()
    }

    fn begin(rig: &mut Rig<Self>) -> Result<()> {
        for number in 0..MACHINES {
            let proxy = Proxy::start(rig.scenario.store.etcd()?.client_address(0).parse()?)?;
            let mut options = rig.options(&format!("machine-{number}"));
            options.etcd_endpoints.push(format!("http://{}", proxy.address()));
            rig.join(options, vec![proxy])?;
        }
        Ok(())
    }
}

/// In half of the cases a second fault follows the first.
fn scheduled_time(rig: &mut Rig<Crontabs>, mut faults: Vec<MachineFault>) -> Result<()> {
    if !faults.is_empty() && rig.random.below(2) == 0 {
        faults.push(rig.random.one_of(&MACHINE_FAULTS));
    }
    let (mut time, outage) =
        (ScheduledTime::draw(rig.scenario.rules, &faults, &mut rig.random)?, Outage::draw(&mut rig.random));
    rig.note(format_args!("{faults:?}, {outage:?}"));
    wait_until(rig.scenario.next_time);
    rig.scenario.next_time = Moment::now().after(EVERY);
    let etcd = rig.scenario.store.etcd_mut()?;
    thread::scope(|scope| {
        let outage = scope.spawn(|| outage.map_or(Ok(()), |outage| outage.play(etcd)));
        time.play(&rig.candidates)?;
        outage.join().map_err(|_panic| anyhow!("the outage panicked"))?
    })?;
    rig.count("runs lost", time.judge(outage.is_some())?);
    rig.count("runs taken over", time.starts.len() > 1);
    rig.count("machines struck", time.struck);
    rig.count("outages of etcd", outage.is_some());
    Ok(())
}

fn plan() -> Result<Plan> {
    Ok(Plan { flags: &[], poll_interval: POLL_INTERVAL, ..Plan::new(Lock::Etcd)? })
}

/// Another machine starts the command only after the lease of the first has run out. Without that wait two run at once.
#[cfg(feature = "sabotage")]
#[test]
fn control_without_the_wait_two_commands_run_at_once() -> Result<()> {
    let plan = Plan { sabotage: Some("no-run-wait"), ..plan()? };
    let rig = Rig::start(&plan, 0, Crontabs::start(&plan, 0)?)?;
    let mut time = ScheduledTime::new(JobSettings { take_over: true, by_sidecar: true }, Duration::from_secs(5))?;
    time.play(&rig.candidates)?;
    let found = time.judge(false).err().map(|error| error.to_string());
    anyhow::ensure!(found.as_ref().is_some_and(|error| error.contains("at the same time")), "{found:?}");
    Ok(())
}

mod trials {
    use super::*;

    #[test]
    fn whatever_breaks_no_run_is_doubled_and_few_are_lost() -> Result<()> {
        let duration = minutes("BELLWETHER_ONCE_MINUTES")?.unwrap_or(time(Duration::ZERO, SOAK_TIME)?);
        let elections = if soak_round()?.is_some() { SOAK_GROUPS } else { GROUPS };
        let plan = Plan { duration, elections, ..plan()? };
        run(&plan, |number| Crontabs::start(&plan, number)).map(drop)
    }
}
