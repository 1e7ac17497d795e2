//! Plays the events of a plan: processes send requests, a store answers or does not, and commands run.

mod commands;
mod faults;
mod primary;
mod store;

use std::fmt::Display;
use std::time::Duration;

use bellwether_jobs::{
    JobInterval, JobMemory, JobName, JobRecord, JobRequest, JobTask, JobWrite, KeepAlive, OnceResult, Report, RunId,
    RunLimits, Runner, RunnerAction, RunnerRequest, RunnerWarning, StartRequest,
};
use bellwether_types::command::CommandMachine as _;
use bellwether_types::ids::Identity;
use bellwether_types::time::{ClockReading, Until};
use bellwether_types::timings::{StopTime, Timings, TimingsRequest};

use self::primary::Primary;
use super::judge::JobJudge;
use super::judge::lost_writes::Shown;
use super::plan::{JobPlan, PlannedStart};
use crate::agenda::Agenda;
use crate::random::SeededRandom;
use crate::{RunOutcome, panics, trace};

/// How long a run waits for the answer to one request, with all its calls.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// How much longer a slow write takes: too long for [`ANSWER_TIMEOUT`].
const SLOW_WRITE_TIME: Duration = Duration::from_secs(4);
/// The shortest delay of a message: that within one data centre.
const MESSAGE_DELAY_MIN: Duration = Duration::from_micros(200);
/// The longest delay of an ordinary message.
const MESSAGE_DELAY_MAX: Duration = Duration::from_millis(40);
/// The longest delay of a message that may arrive after its sender has given up.
const LATE_MESSAGE_DELAY_MAX: Duration = Duration::from_secs(20);
/// The value of `--wait`.
const WAIT: Duration = Duration::from_secs(60);

/// One `bellwether once`, with its command.
struct JobRun {
    machine: usize,
    start: PlannedStart,
    /// The reports that the store has for it, and that it has not printed.
    unread: Vec<Report>,
    /// It has ended with the answer that another start has the run, or after its own command.
    has_finished: bool,
    runner: Runner,
    /// The process that calls the store for it.
    process: usize,
    request: Option<JobRequest>,
    /// The request writes the end of the run.
    is_ending: bool,
    job: JobName,
    /// The number of the current request. Answers to earlier ones are dropped.
    call: u64,
    is_alive: bool,
    command: Option<RunningCommand>,
}

/// A process that calls the store: one `bellwether once`, or a sidecar.
struct JobProcess {
    memory: JobMemory,
    /// When its last answer arrives.
    answered_at: u64,
}

/// A write on its way to the store.
struct SentWrite {
    write: JobWrite,
    /// The lost write that its process had to keep to, with its number.
    goes_on_from: Option<(u64, JobRecord)>,
}

struct RunningCommand {
    until: Until,
    /// How much of its running time is left.
    left: u64,
    /// Since when it runs; `None` while its machine stands still.
    since: Option<u64>,
    /// The number of the current plan for its end. Earlier plans have no effect.
    plan: u64,
    is_stopping: bool,
}

enum StoreAnswer {
    Read(Box<Shown>),
    Counted,
    Written(Option<Box<Shown>>),
}

enum JobWorldEvent {
    Begins(PlannedStart),
    Wakes {
        run: usize,
    },
    /// A read arrives at the store.
    Reads {
        run: usize,
        call: u64,
    },
    /// A write arrives at the store.
    Writes {
        run: usize,
        call: u64,
        write: Box<SentWrite>,
    },
    /// The store's answer arrives at the machine.
    IsAnswered {
        run: usize,
        call: u64,
        answer: StoreAnswer,
    },
    TimesOut {
        run: usize,
        call: u64,
    },
    /// The guardian looks at the clocks.
    Guards {
        run: usize,
    },
    /// A command ends, by itself or not.
    Ends {
        run: usize,
        plan: u64,
    },
    Breaks {
        fault: usize,
    },
    Thaws {
        machine: usize,
    },
}

struct JobWorld {
    plan: JobPlan,
    random: SeededRandom,
    now: u64,
    agenda: Agenda<JobWorldEvent>,
    primary: Primary,
    runs: Vec<JobRun>,
    processes: Vec<JobProcess>,
    /// The process of each machine's sidecar, while that runs.
    sidecars: Vec<Option<usize>>,
    frozen_until: Vec<u64>,
    cut_until: Vec<u64>,
    down_until: u64,
    slow_until: u64,
    /// The end of the last fault so far.
    calm_since: u64,
    timings: Timings,
    judge: JobJudge,
    trace: Vec<String>,
}

/// Plays a plan to its end, without the faults with these numbers.
pub(super) fn play(plan: JobPlan, left_out: &[usize]) -> RunOutcome {
    let machines = plan.clocks.len();
    let timings = Timings::new(TimingsRequest {
        lease_ttl: Some(plan.lease_ttl),
        stop_time: StopTime::Default,
        ..TimingsRequest::default()
    });
    let mut world = JobWorld {
        random: SeededRandom::of(plan.seed, "once world"),
        judge: JobJudge::new(&plan),
        plan,
        now: 0,
        agenda: Agenda::new(),
        primary: Primary::new(),
        runs: Vec::new(),
        processes: Vec::new(),
        sidecars: vec![None; machines],
        frozen_until: vec![0; machines],
        cut_until: vec![0; machines],
        down_until: 0,
        slow_until: 0,
        calm_since: 0,
        timings: timings.expect("the default timings are valid"),
        trace: Vec::new(),
    };
    world.schedule(left_out);
    if let Err(violation) = panics::catch(|| world.play()) {
        world.judge.broken.get_or_insert(violation);
    }
    let JobWorld { judge: JobJudge { broken, mut tally, .. }, mut trace, now, plan, .. } = world;
    trace.extend(broken.iter().map(|violation| trace::line(now, format_args!("BROKEN {violation}"))));
    (tally.simulated, tally.faults_planned) = (Duration::from_nanos(now), plan.faults.len());
    RunOutcome { verdict: broken.map_or(Ok(()), Err), trace, tally }
}

impl JobWorld {
    fn schedule(&mut self, left_out: &[usize]) {
        for start in std::mem::take(&mut self.plan.starts) {
            self.at(start.at, JobWorldEvent::Begins(start));
        }
        for fault in (0..self.plan.faults.len()).filter(|fault| !left_out.contains(fault)) {
            self.at(self.plan.faults[fault].at, JobWorldEvent::Breaks { fault });
        }
    }

    fn play(&mut self) {
        while self.judge.broken.is_none()
            && let Some((at, event)) = self.agenda.take_first()
        {
            self.now = at;
            self.handle_event(event);
        }
        for report in self.runs.iter().filter(|run| !run.has_finished).flat_map(|run| &run.unread) {
            self.judge.report_lost(report);
        }
        self.judge.finish();
    }

    fn note(&mut self, what: impl Display) {
        self.trace.push(trace::line(self.now, what));
    }

    fn at(&mut self, at: u64, event: JobWorldEvent) {
        self.agenda.add(at.max(self.now), event);
    }

    fn reading(&self, machine: usize) -> ClockReading {
        self.plan.clocks[machine].reading(self.now)
    }

    /// An event on a machine that stands still happens when the machine continues.
    fn waits_for_the_machine(&mut self, run: usize, event: JobWorldEvent) -> Option<JobWorldEvent> {
        let thaws = self.frozen_until[self.runs[run].machine];
        if thaws > self.now {
            self.at(thaws, event);
            return None;
        }
        self.runs[run].is_alive.then_some(event)
    }

    fn handle_event(&mut self, event: JobWorldEvent) {
        match event {
            JobWorldEvent::Begins(start) => self.begins(start),
            JobWorldEvent::Breaks { fault } => self.breaks(fault),
            JobWorldEvent::Thaws { machine } => self.thaws(machine),
            JobWorldEvent::Reads { run, call } => self.reads(run, call),
            JobWorldEvent::Writes { run, call, write } => self.writes(run, call, *write),
            JobWorldEvent::Guards { run } => self.guards(run),
            JobWorldEvent::Ends { run, plan } => self.ends(run, plan),
            JobWorldEvent::Wakes { run }
            | JobWorldEvent::IsAnswered { run, .. }
            | JobWorldEvent::TimesOut { run, .. } => {
                if let Some(event) = self.waits_for_the_machine(run, event) {
                    self.process(event);
                }
            }
        }
    }

    /// An event of a running process.
    fn process(&mut self, event: JobWorldEvent) {
        let run = match event {
            JobWorldEvent::Wakes { run } => {
                let now = self.reading(self.runs[run].machine);
                self.runs[run].runner.handle_timeout(now);
                run
            }
            JobWorldEvent::TimesOut { run, call } => {
                if self.runs[run].call == call {
                    self.times_out(run);
                }
                run
            }
            JobWorldEvent::IsAnswered { run, call, answer } => {
                if self.runs[run].call == call {
                    self.is_answered(run, answer);
                }
                run
            }
            JobWorldEvent::Begins(_)
            | JobWorldEvent::Reads { .. }
            | JobWorldEvent::Writes { .. }
            | JobWorldEvent::Guards { .. }
            | JobWorldEvent::Ends { .. }
            | JobWorldEvent::Breaks { .. }
            | JobWorldEvent::Thaws { .. } => unreachable!("these happen elsewhere"),
        };
        self.acts(run);
    }

    fn begins(&mut self, start: PlannedStart) {
        let machine = start.machine;
        // On a machine that stands still, cron misses the scheduled time.
        if self.frozen_until[machine] > self.now {
            return;
        }
        let now = self.reading(machine);
        let keep_alive =
            KeepAlive::new(self.timings.lease_ttl(), self.plan.take_over).expect("the default timings are valid");
        let bits = u128::from(self.random.next_u64()) << 64 | u128::from(self.random.next_u64());
        let every = JobInterval::new(self.plan.every).expect("the interval is at least a minute");
        let ask = match &self.plan.schedule {
            Some(schedule) => StartRequest::scheduled(RunId::random(bits), schedule.around(now.wall)),
            None => StartRequest::every(RunId::random(bits), every),
        };
        let limits = RunLimits { keep_alive, timings: self.timings, wait: WAIT, max_run: None };
        let (run, process) = (self.runs.len(), self.process_for_a_start(machine));
        self.note(format_args!("run {run} begins on machine {machine}, in process {process}, for time {}", start.time));
        self.runs.push(JobRun {
            machine,
            start,
            unread: Vec::new(),
            has_finished: false,
            runner: Runner::new(
                StartRequest { again: start.again, retry_failed: self.plan.retry_failed, ..ask },
                limits,
                now,
            ),
            process,
            request: None,
            is_ending: false,
            job: JobName::parse("nightly").expect("the name is valid"),
            call: 0,
            is_alive: true,
            command: None,
        });
        self.acts(run);
    }

    /// The scheduler sees that this start has failed or was killed.
    fn is_retried(&mut self, run: usize) {
        if let Some(retry) = self.plan.retry(self.runs[run].start, self.now, &mut self.random) {
            self.at(retry.at, JobWorldEvent::Begins(retry));
        }
    }

    fn process_for_a_start(&mut self, machine: usize) -> usize {
        if let Some(sidecar) = self.sidecars[machine] {
            return sidecar;
        }
        let (process, memory) = (self.processes.len(), JobMemory::new(Identity::new(&format!("host-{machine}"))));
        self.processes.push(JobProcess { memory, answered_at: 0 });
        self.sidecars[machine] = self.plan.has_sidecars.then_some(process);
        process
    }

    /// Carries out what the runner requests.
    fn acts(&mut self, run: usize) {
        self.judge.tally.turns += 1;
        self.judge.tally.digest.note(&(self.now, run));
        while let Some(act) = self.runs[run].runner.poll_action() {
            self.judge.tally.digest.note(&act);
            match act {
                RunnerAction::Ask(RunnerRequest::Start) => {
                    let ask = self.runs[run].runner.ask().clone();
                    self.asks(run, JobTask::Start { ask, may_begin: true });
                }
                RunnerAction::Ask(RunnerRequest::End(ending)) => {
                    let id = self.runs[run].runner.ask().run;
                    self.asks(run, JobTask::End { run: id, taken_by: None, ending });
                }
                RunnerAction::Start((), times) => self.starts(run, times.until),
                RunnerAction::Extend(times) => {
                    if let Some(command) = &mut self.runs[run].command {
                        command.until = times.until;
                    }
                    self.watches(run);
                }
                RunnerAction::Tell(RunnerWarning::TimedOut) => {}
                RunnerAction::Tell(_) => self.judge.complained(self.runs[run].start.time),
                RunnerAction::Stop | RunnerAction::StopWithin(_) => self.stops(run),
                RunnerAction::Signal(_) => {}
                RunnerAction::Exit(how) => {
                    self.note(format_args!("run {run} exits: {how:?}"));
                    self.runs[run].is_alive = false;
                    let PlannedStart { time, at, .. } = self.runs[run].start;
                    self.runs[run].has_finished = matches!(how, OnceResult::Elsewhere | OnceResult::Ended(_));
                    if !self.runs[run].has_finished {
                        self.judge.complained(time);
                    }
                    if !matches!(how, OnceResult::Elsewhere | OnceResult::Ended(0)) {
                        self.is_retried(run);
                    }
                    let had_one_start = self.primary.record().is_some_and(|record| record.starts == 1);
                    if how == OnceResult::Elsewhere && had_one_start {
                        self.judge.gave_up(time, self.now, self.calm_since.max(at));
                    }
                }
            }
        }
        if let Some(at) = self.runs[run].runner.poll_timeout().filter(|_| self.runs[run].is_alive) {
            let at = self.plan.clocks[self.runs[run].machine].true_time(at);
            self.at(at, JobWorldEvent::Wakes { run });
        }
    }
}
