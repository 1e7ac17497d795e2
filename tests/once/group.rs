//! Three machines with the same crontab line, and their faults at one scheduled time.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use support::process::Process;
use support::{Direction, Flow, Proxy, Random, Sidecar, SidecarOptions};

use crate::fixture::{BINARY, OnceFixture, TTL, begin, once};

const MACHINES: usize = 3;
/// The maximum difference between the clocks of the machines.
const SKEW: Duration = Duration::from_secs(2);
/// A machine that is too busy to start a process within this time misses the run. Later starts prove nothing: the
/// promise holds only while clocks differ by less than a quarter of the interval.
const START_DELAY_MAX: Duration = Duration::from_secs(3);
/// By then, all faults are ended, so that every process ends before the next scheduled time.
const REPAIR_DEADLINE: Duration = Duration::from_secs(18);
/// No process may live longer than this.
const END_DEADLINE: Duration = Duration::from_secs(60);
/// How long the request whether to start usually takes.
const REQUEST_TIME_MAX: Duration = Duration::from_millis(200);
/// After this time, a process knows its scheduled time.
const CLOCK_READ_DELAY: Duration = Duration::from_secs(1);
/// The longest duration of a command.
const WORK_MAX: Duration = Duration::from_millis(1500);
/// The command. It and all its descendants hold a file lock. If the lock is taken, another command is still alive.
const WORK: &str = r#"
exec 9>>"$BOOK.lock"
flock --nonblock 9 || echo "overlap $BELLWETHER_START $MACHINE $(date +%T.%N)" >>"$BOOK"
echo "begun $BELLWETHER_START $MACHINE $(date +%T.%N)" >>"$BOOK"
sleep "$WORK"
echo "done $BELLWETHER_START $MACHINE $(date +%T.%N)" >>"$BOOK"
"#;

/// How a group runs its job.
#[derive(Clone, Copy, Debug)]
pub struct JobSettings {
    pub every: Duration,
    pub take_over: bool,
    /// The requests go to the machine's sidecar, and not to etcd.
    pub by_sidecar: bool,
    /// The protection that is switched off in the sidecars.
    pub sabotage: Option<&'static str>,
}

/// What happens to the machine that runs the command, or is about to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MachineFault {
    /// SIGKILL to `bellwether once`.
    Kill,
    /// SIGSTOP to it.
    Freeze,
    /// SIGTERM, as when the machine shuts down.
    Terminate,
    /// Nothing passes between the machine and etcd.
    Cut,
    /// Requests arrive, and no answer does.
    LoseAnswers,
}

const MACHINE_FAULTS: [MachineFault; 5] =
    [MachineFault::Kill, MachineFault::Freeze, MachineFault::Terminate, MachineFault::Cut, MachineFault::LoseAnswers];

/// When a fault begins.
#[derive(Clone, Copy, Debug)]
pub enum FaultTime {
    /// This long after this machine's crontab has fired: it requests to start.
    Asking(usize, Duration),
    /// This long after this start of the command, on the machine that runs it.
    Running(usize, Duration),
}

struct JobMachine {
    name: String,
    proxy: Proxy,
    sidecar: Option<Sidecar>,
    fires_at: Duration,
    misses: bool,
    once: Option<Process>,
}

/// A start of the command.
#[derive(Clone, Copy, Debug)]
struct CommandStart {
    machine: usize,
    seen_at: Duration,
}

pub struct JobGroup {
    election: String,
    rules: JobSettings,
    machines: Vec<JobMachine>,
    folder: PathBuf,
    /// How many scheduled times there were.
    times: usize,
    work: Duration,
    planned: Vec<(FaultTime, MachineFault)>,
    starts: Vec<CommandStart>,
    struck: usize,
}

/// The result of one scheduled time.
#[derive(Clone, Copy, Debug)]
pub struct RunResult {
    pub strikes: usize,
    pub starts: usize,
    /// No command ran to its end.
    pub is_lost: bool,
}

impl JobGroup {
    pub fn new(fixture: &OnceFixture, election: &str, rules: JobSettings) -> Result<Self> {
        let folder = fixture.path(election);
        fs::create_dir(&folder)?;
        let machine = |number: usize| {
            let (name, proxy) =
                (format!("machine-{number}"), Proxy::start(fixture.store.etcd()?.client_address(0).parse()?)?);
            let mut options = SidecarOptions::new(BINARY, &name, &[format!("http://{}", proxy.address())]);
            election.clone_into(&mut options.election);
            if let Some(protection) = rules.sabotage {
                options = options.with_env("BELLWETHER_SABOTAGE", protection);
            }
            let sidecar = rules.by_sidecar.then(|| Sidecar::start(&options)).transpose()?;
            Ok(JobMachine { name, proxy, sidecar, fires_at: Duration::ZERO, misses: false, once: None })
        };
        let machines = (0..MACHINES).map(machine).collect::<Result<_>>()?;
        let election = election.to_owned();
        Ok(Self {
            election,
            rules,
            machines,
            folder,
            times: 0,
            work: WORK_MAX,
            planned: Vec::new(),
            starts: Vec::new(),
            struck: 0,
        })
    }

    /// Begins a scheduled time with random faults.
    pub fn begin(&mut self, random: &mut Random) {
        let work = random.between(Duration::from_millis(50), WORK_MAX);
        let strikes = random.below(3);
        let draw = |number| {
            let strike = random.one_of(&MACHINE_FAULTS);
            // A process that is frozen before it has read its clock would request a later scheduled time.
            let least = if strike == MachineFault::Freeze { CLOCK_READ_DELAY } else { Duration::ZERO };
            let when = match random.below(3) {
                0 => {
                    FaultTime::Asking(random.below(MACHINES), least + random.between(Duration::ZERO, REQUEST_TIME_MAX))
                }
                _ => FaultTime::Running(number, random.between(Duration::ZERO, work)),
            };
            (when, strike)
        };
        let planned = (0..strikes).map(draw).collect();
        self.begin_with(work, planned);
        for machine in &mut self.machines {
            machine.fires_at = random.between(Duration::ZERO, SKEW);
        }
    }

    /// Begins a scheduled time with these faults.
    pub fn begin_with(&mut self, work: Duration, planned: Vec<(FaultTime, MachineFault)>) {
        self.times += 1;
        (self.work, self.planned, self.struck) = (work, planned, 0);
        self.starts.clear();
        for machine in &mut self.machines {
            (machine.misses, machine.once) = (false, None);
        }
    }

    /// Does what is due this long after the beginning. Returns `true` when every process has ended.
    pub fn go_on(&mut self, lasts: Duration) -> Result<bool> {
        ensure!(lasts < END_DEADLINE, "{}: a process has not ended after {lasts:?}", self.election);
        for number in 0..self.machines.len() {
            let machine = &self.machines[number];
            if machine.once.is_some() || machine.misses || lasts < machine.fires_at {
                continue;
            }
            if lasts < machine.fires_at + START_DELAY_MAX {
                self.machines[number].once = Some(begin(self.crontab_line(machine))?);
            } else {
                self.machines[number].misses = true;
                self.struck += 1;
            }
        }
        let begun: Vec<usize> = self.book("begun")?.into_iter().map(|(_, machine)| machine).collect();
        for machine in begun.into_iter().skip(self.starts.len()).collect::<Vec<_>>() {
            self.starts.push(CommandStart { machine, seen_at: lasts });
            // The faults end now. So an earlier command that is still alive would run at the same time as the new one.
            self.mend()?;
        }
        self.strike(lasts)?;
        if lasts >= REPAIR_DEADLINE {
            self.mend()?;
        }
        let mut all_ended = true;
        for machine in &mut self.machines {
            all_ended &= machine.has_ended()?;
        }
        Ok(all_ended)
    }

    fn crontab_line(&self, machine: &JobMachine) -> Command {
        let every = format!("{}s", self.rules.every.as_secs());
        let mut line = once(&["job", "--every", &every, "--lease-ttl", TTL]);
        if let Some(sidecar) = &machine.sidecar {
            line.args(["--api", &format!("http://{}", sidecar.http())]);
        } else {
            let etcd = format!("http://{}", machine.proxy.address());
            line.args(["--election", &self.election, "--identity", &machine.name, "--etcd-endpoints", &etcd]);
        }
        line.args(self.rules.take_over.then_some("--take-over"));
        line.env("WORK", self.work.as_secs_f64().to_string()).env("BOOK", self.path()).env("MACHINE", &machine.name);
        line.args(["--", "/bin/sh", "-c", WORK]);
        line
    }

    /// Applies the faults that are due.
    fn strike(&mut self, lasts: Duration) -> Result<()> {
        for (when, strike) in std::mem::take(&mut self.planned) {
            let due = match when {
                FaultTime::Asking(machine, delay) => Some((machine, self.machines[machine].fires_at + delay)),
                FaultTime::Running(number, delay) => self.starts.get(number).map(|it| (it.machine, it.seen_at + delay)),
            };
            match due {
                Some((machine, at)) if at <= lasts => {
                    self.struck += usize::from(self.machines[machine].suffer(strike)?);
                }
                Some(_) | None => self.planned.push((when, strike)),
            }
        }
        Ok(())
    }

    fn mend(&mut self) -> Result<()> {
        for machine in &mut self.machines {
            machine.proxy.heal();
            machine.signal(Signal::SIGCONT)?;
        }
        Ok(())
    }

    /// Checks what the commands of this scheduled time have written. An outage of the store counts as a fault.
    pub fn judge(&self, outage: bool) -> Result<RunResult> {
        let who = || format!("{}, {:?}: {:?}", self.election, self.rules, fs::read_to_string(self.path()));
        ensure!(self.book("overlap")?.is_empty(), "two commands ran at the same time: {}", who());
        let mut starts: Vec<usize> = self.book("begun")?.into_iter().map(|(number, _)| number).collect();
        let begun = starts.len();
        starts.dedup();
        let most = if self.rules.take_over { 2 } else { 1 };
        ensure!(starts.len() == begun && begun <= most, "started too often: {}", who());
        let is_lost = self.book("done")?.is_empty();
        // Without `--take-over`, a command continues during an outage.
        let faults = self.struck + usize::from(outage && self.rules.take_over);
        ensure!(!is_lost || faults >= most, "lost after {faults} faults: {}", who());
        Ok(RunResult { strikes: self.struck, starts: begun, is_lost })
    }

    /// The file to which the commands of this scheduled time write.
    fn path(&self) -> PathBuf {
        self.folder.join(self.times.to_string())
    }

    /// The number of the start and the number of the machine, in each line of this kind.
    fn book(&self, kind: &str) -> Result<Vec<(usize, usize)>> {
        // The file may not exist yet, and the last line may be incomplete.
        let text = fs::read_to_string(self.path()).unwrap_or_default();
        let lines = text.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n'));
        let read = |line: &str| {
            let (start, machine) = line.strip_prefix(kind)?.trim().split_once(" machine-")?;
            let (machine, _time) = machine.split_once(' ')?;
            Some(start.parse().and_then(|start| Ok((start, machine.parse()?))))
        };
        Ok(lines.filter_map(read).collect::<Result<_, std::num::ParseIntError>>()?)
    }
}

impl JobMachine {
    fn has_ended(&mut self) -> Result<bool> {
        Ok(match &mut self.once {
            Some(once) => once.exited()?.is_some(),
            None => self.misses,
        })
    }

    /// Sends a signal to the process. It is no error if the process has just ended.
    fn signal(&mut self, signal: Signal) -> Result<()> {
        let Some(once) = &mut self.once else { return Ok(()) };
        once.signal(signal).or_else(|fault| if once.exited()?.is_some() { Ok(()) } else { Err(fault) })
    }

    /// Applies a fault. Returns `false` if the process had ended already.
    fn suffer(&mut self, strike: MachineFault) -> Result<bool> {
        if self.has_ended()? {
            return Ok(false);
        }
        match strike {
            MachineFault::Kill => self.signal(Signal::SIGKILL)?,
            MachineFault::Freeze => self.signal(Signal::SIGSTOP)?,
            MachineFault::Terminate => self.signal(Signal::SIGTERM)?,
            MachineFault::Cut => self.proxy.black_hole(),
            MachineFault::LoseAnswers => self.proxy.set(Direction::ToClient, Flow::Silent),
        }
        Ok(true)
    }
}
