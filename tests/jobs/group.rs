//! Three machines with the same crontab line, and their faults at one scheduled time. Each machine is a candidate of the
//! rig: it has a sidecar, and a proxy to etcd.

use std::num::ParseIntError;
use std::process::Command;
use std::time::Duration;
use std::{fs, thread};

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use support::group::Member;
use support::process::Process;
use support::{Direction, Flow, Moment, Proxy, Random};
use tempfile::NamedTempFile;

use crate::fixture::{CHECK_INTERVAL, TTL, begin, once};

/// The time from one scheduled time to the next: longer than a command, its takeover and an outage together.
pub const EVERY: Duration = Duration::from_secs(24);
pub const MACHINES: usize = 3;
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
/// The command. It and all its descendants lock the book. If the lock is taken, another command is still alive.
const WORK: &str = r#"
exec 9>>"$BOOK"
flock --nonblock 9 || echo "overlap $BELLWETHER_START $MACHINE $(date +%T.%N)" >>"$BOOK"
echo "begun $BELLWETHER_START $MACHINE $(date +%T.%N)" >>"$BOOK"
sleep "$WORK"
echo "done $BELLWETHER_START $MACHINE $(date +%T.%N)" >>"$BOOK"
"#;

/// How a group runs its job.
#[derive(Clone, Copy, Debug)]
pub struct JobSettings {
    pub take_over: bool,
    /// The requests go to the machine's sidecar, and not to etcd.
    pub by_sidecar: bool,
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

pub const MACHINE_FAULTS: [MachineFault; 5] =
    [MachineFault::Kill, MachineFault::Freeze, MachineFault::Terminate, MachineFault::Cut, MachineFault::LoseAnswers];

/// When a fault begins.
#[derive(Clone, Copy, Debug)]
enum FaultTime {
    /// This long after this machine's crontab has fired: it requests to start.
    Asking(usize, Duration),
    /// This long after this start of the command, on the machine that runs it.
    Running(usize, Duration),
}

#[derive(Default)]
struct Crontab {
    fires_at: Duration,
    misses: bool,
    once: Option<Process>,
}

/// One scheduled time, from the first crontab to the last process.
pub struct ScheduledTime {
    rules: JobSettings,
    /// How long a command runs.
    work: Duration,
    crontabs: [Crontab; MACHINES],
    planned: Vec<(FaultTime, MachineFault)>,
    /// The file to which the commands write.
    book: NamedTempFile,
    /// For each start of the command: its machine, and when it was seen.
    pub starts: Vec<(usize, Duration)>,
    /// How many faults have hit a process.
    pub struck: u8,
}

impl ScheduledTime {
    /// All crontabs fire at once, and no fault strikes.
    pub fn new(rules: JobSettings, work: Duration) -> Result<Self> {
        let (crontabs, book) = (Default::default(), NamedTempFile::new()?);
        Ok(Self { rules, work, crontabs, planned: Vec::new(), book, starts: Vec::new(), struck: 0 })
    }

    /// These faults strike at random moments.
    pub fn draw(rules: JobSettings, faults: &[MachineFault], random: &mut Random) -> Result<Self> {
        let mut time = Self::new(rules, random.between(Duration::from_millis(50), WORK_MAX))?;
        for (number, &fault) in faults.iter().enumerate() {
            // A process that is frozen before it has read its clock would request a later scheduled time.
            let least = if fault == MachineFault::Freeze { CLOCK_READ_DELAY } else { Duration::ZERO };
            let when = match random.below(3) {
                0 => FaultTime::Asking(random.below(MACHINES), random.between(least, least + REQUEST_TIME_MAX)),
                _ => FaultTime::Running(number, random.between(Duration::ZERO, time.work)),
            };
            time.planned.push((when, fault));
        }
        for crontab in &mut time.crontabs {
            crontab.fires_at = random.between(Duration::ZERO, SKEW);
        }
        Ok(time)
    }

    /// Returns when every process has ended.
    pub fn play(&mut self, machines: &[Member]) -> Result<()> {
        let begun = Moment::now();
        loop {
            let lasts = Moment::now().since(begun);
            ensure!(lasts < END_DEADLINE, "a process has not ended after {lasts:?}");
            self.fire(machines, lasts)?;
            for (_, machine) in self.lines("begun")?.into_iter().skip(self.starts.len()) {
                self.starts.push((machine, lasts));
                // The faults end now. So an earlier command that is still alive would run at the same time as the new one.
                self.mend(machines)?;
            }
            self.strike(machines, lasts)?;
            if lasts >= REPAIR_DEADLINE {
                self.mend(machines)?;
            }
            if self.crontabs.iter_mut().try_fold(true, |all, crontab| anyhow::Ok(crontab.has_ended()? && all))? {
                return self.mend(machines);
            }
            thread::sleep(CHECK_INTERVAL);
        }
    }

    /// Starts the processes that are due.
    fn fire(&mut self, machines: &[Member], lasts: Duration) -> Result<()> {
        for (number, machine) in machines.iter().enumerate() {
            let crontab = &self.crontabs[number];
            if crontab.once.is_some() || crontab.misses || lasts < crontab.fires_at {
                continue;
            }
            if lasts < crontab.fires_at + START_DELAY_MAX {
                self.crontabs[number].once = Some(begin(self.crontab_line(machine))?);
            } else {
                self.crontabs[number].misses = true;
                self.struck += 1;
            }
        }
        Ok(())
    }

    fn crontab_line(&self, Member { sidecar, .. }: &Member) -> Command {
        let options = sidecar.options();
        let mut line = once(&["job", "--every", &format!("{}s", EVERY.as_secs()), "--lease-ttl", TTL]);
        if self.rules.by_sidecar {
            line.args(["--api", &format!("http://{}", sidecar.http())]);
        } else {
            line.args(["--election", &options.election, "--identity", &options.identity]);
            line.args(["--etcd-endpoints", &options.etcd_endpoints.join(",")]);
        }
        line.args(self.rules.take_over.then_some("--take-over"));
        line.env("WORK", self.work.as_secs_f64().to_string()).env("BOOK", self.book.path());
        line.env("MACHINE", &options.identity).args(["--", "/bin/sh", "-c", WORK]);
        line
    }

    /// Applies the faults that are due.
    fn strike(&mut self, machines: &[Member], lasts: Duration) -> Result<()> {
        for (when, fault) in std::mem::take(&mut self.planned) {
            let due = match when {
                FaultTime::Asking(machine, delay) => Some((machine, self.crontabs[machine].fires_at + delay)),
                FaultTime::Running(number, delay) => self.starts.get(number).map(|&(on, seen)| (on, seen + delay)),
            };
            match due.filter(|(_, at)| *at <= lasts) {
                Some((machine, _)) => {
                    self.struck += u8::from(self.crontabs[machine].suffer(fault, &machines[machine])?);
                }
                None => self.planned.push((when, fault)),
            }
        }
        Ok(())
    }

    fn mend(&mut self, machines: &[Member]) -> Result<()> {
        machines.iter().flat_map(|machine| &machine.proxies).for_each(Proxy::heal);
        self.crontabs.iter_mut().try_for_each(|crontab| crontab.signal(Signal::SIGCONT))
    }

    /// Checks what the commands have written. An outage of the store counts as a fault. Returns whether the run is lost:
    /// no command ran to its end.
    pub fn judge(&self, outage: bool) -> Result<bool> {
        let who = || format!("{:?}: {:?}", self.rules, fs::read_to_string(self.book.path()));
        ensure!(self.lines("overlap")?.is_empty(), "two commands ran at the same time: {}", who());
        let mut starts: Vec<usize> = self.lines("begun")?.into_iter().map(|(number, _)| number).collect();
        let begun = starts.len();
        starts.dedup();
        let most = if self.rules.take_over { 2 } else { 1 };
        ensure!(starts.len() == begun && begun <= usize::from(most), "started too often: {}", who());
        let is_lost = self.lines("done")?.is_empty();
        // Without `--take-over`, a command continues during an outage.
        let faults = self.struck + u8::from(outage && self.rules.take_over);
        ensure!(!is_lost || faults >= most, "lost after {faults} faults: {}", who());
        Ok(is_lost)
    }

    /// The number of the start and the number of the machine, in each line of this kind.
    fn lines(&self, kind: &str) -> Result<Vec<(usize, usize)>> {
        let text = fs::read_to_string(self.book.path())?;
        // The last line may be incomplete.
        let lines = text.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n'));
        let read = |line: &str| {
            let (start, machine) = line.strip_prefix(kind)?.trim().split_once(" machine-")?;
            let (machine, _time) = machine.split_once(' ')?;
            Some(start.parse().and_then(|start| Ok((start, machine.parse()?))))
        };
        Ok(lines.filter_map(read).collect::<Result<_, ParseIntError>>()?)
    }
}

impl Crontab {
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
    fn suffer(&mut self, fault: MachineFault, machine: &Member) -> Result<bool> {
        if self.has_ended()? {
            return Ok(false);
        }
        match fault {
            MachineFault::Kill => self.signal(Signal::SIGKILL)?,
            MachineFault::Freeze => self.signal(Signal::SIGSTOP)?,
            MachineFault::Terminate => self.signal(Signal::SIGTERM)?,
            MachineFault::Cut => machine.proxies[0].black_hole(),
            MachineFault::LoseAnswers => machine.proxies[0].set(Direction::ToClient, Flow::Silent),
        }
        Ok(true)
    }
}
