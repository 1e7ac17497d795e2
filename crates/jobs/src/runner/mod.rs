//! `bellwether once` as a state machine without IO. It asks whether to start, renews the run while the command runs,
//! and reports its end.

mod messages;

use std::collections::VecDeque;
use std::time::Duration;

use bellwether_types::command::{CommandMachine, MaxRun, StopTimes, TIMED_OUT};
use bellwether_types::time::{ClockReading, Instant, Until, WallTime};

pub use self::messages::{
    CommandOutcome, OnceResult, RunGrant, RunLimits, RunnerAction, RunnerReply, RunnerRequest, RunnerWarning,
    StartReply,
};
use super::job::StartRequest;
use super::record::STARTS_MAX;
use super::rules::Ending;

/// The time between a failure and the next attempt. A store in trouble must not get requests more often.
const RETRY_AFTER: Duration = Duration::from_millis(500);
/// The longest outage after which a run is taken over. cron sends its mail only when the process has ended.
const OUTAGE_MAX: Duration = Duration::from_hours(1);
const TOO_SLOW: &str = "each response of the store has come too late; raise --lease-ttl";
/// The terminal has gone. The core depends on no library for signals.
const SIGHUP: i32 = 1;
/// Ctrl-C.
const SIGINT: i32 = 2;

/// One start of a job.
#[derive(Debug)]
pub struct Runner {
    ask: StartRequest,
    limits: RunLimits,
    request: RequestState,
    phase: RunnerPhase,
    /// The signal that told bellwether to stop.
    signal: Option<i32>,
    actions: VecDeque<RunnerAction>,
}

/// The state of the request. There is only one at a time.
#[derive(Clone, Copy, Debug)]
enum RequestState {
    /// It was sent at this time.
    Sent(ClockReading),
    /// The next one is due at this time.
    Due(Instant),
}

#[derive(Debug)]
enum RunnerPhase {
    /// It is not known whether to start.
    Asking(Asking),
    /// The command runs.
    Running(Running),
    /// The command has ended, but this has not been reported yet. Without `exit`, this process then asks for a second
    /// start.
    Ending {
        since: Instant,
        ending: Ending,
        exit: Option<OnceResult>,
    },
    Over,
}

#[derive(Clone, Copy, Debug)]
struct Asking {
    kind: StartKind,
    /// Since when the answer has been unknown.
    unknown_since: Option<Instant>,
    /// The TTL of the last run, if it is not known whether that run is alive.
    watched_ttl: Duration,
    /// This start has the run, but the reply has left too little time.
    is_renewing: bool,
}

/// Why this process asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StartKind {
    FirstStart,
    /// Another machine has the run, and may lose it.
    StandBy,
    /// Its own command was cut short.
    Resume,
}

#[derive(Clone, Copy, Debug)]
struct Running {
    until: Until,
    starts: u8,
    max_run: MaxRun,
    /// Why the command may no longer run.
    lapse: Option<RunnerWarning>,
}

impl RunnerPhase {
    const fn asking(kind: StartKind) -> Self {
        Self::Asking(Asking { kind, unknown_since: None, watched_ttl: Duration::ZERO, is_renewing: false })
    }
}

impl Running {
    /// Notes the reason if the guardian must stop the command now. A late renewal does not undo that.
    fn check_deadline(&mut self, now: ClockReading) {
        let deadline = self.until.corrected_for_jump(now);
        if now.boot >= deadline {
            self.lapse.get_or_insert(match self.until.boot().since(deadline) {
                Duration::ZERO => RunnerWarning::NotRenewed,
                gain => RunnerWarning::ClockJumped(gain),
            });
        }
    }
}

impl Runner {
    /// Begins with a request. A new run without a scheduled time gets the current time, which then stays the same
    /// while this waits.
    #[must_use]
    pub fn new(ask: StartRequest, limits: RunLimits, now: ClockReading) -> Self {
        let slot = ask.slot.or((!ask.again).then_some(now.wall));
        Self {
            ask: StartRequest { slot, keep_alive: Some(limits.keep_alive), ..ask },
            limits,
            request: RequestState::Sent(now),
            phase: RunnerPhase::asking(StartKind::FirstStart),
            signal: None,
            actions: [RunnerAction::Ask(RunnerRequest::Start)].into(),
        }
    }

    /// The request to send.
    #[must_use]
    pub const fn ask(&self) -> &StartRequest {
        &self.ask
    }

    fn on_start_reply(&mut self, now: ClockReading, reply: StartReply) {
        let RequestState::Sent(sent) = self.request else { return };
        match self.phase {
            RunnerPhase::Asking(asking) => self.answered_before(now, sent, asking, reply),
            RunnerPhase::Running(running) => self.answered_while_running(now, sent, running, &reply),
            RunnerPhase::Ending { .. } | RunnerPhase::Over => {}
        }
    }

    fn answered_before(&mut self, now: ClockReading, sent: ClockReading, mut asking: Asking, reply: StartReply) {
        let result = match reply {
            StartReply::Yours(grant) => return self.start(now, sent, asking, grant),
            StartReply::NotYours { look_again_in: Some(after) }
                if asking.kind != StartKind::Resume && !self.is_over(now) =>
            {
                self.phase = RunnerPhase::asking(StartKind::StandBy);
                self.request = RequestState::Due(now.boot.after(after));
                return;
            }
            StartReply::NotYours { .. } => OnceResult::Elsewhere,
            StartReply::Refused(why) => OnceResult::Refused(why),
            StartReply::Unknown { ask_again_in, why, watched_ttl } => {
                let since = *asking.unknown_since.get_or_insert(sent.boot);
                asking.watched_ttl = watched_ttl.unwrap_or(asking.watched_ttl);
                let wait = if asking.kind == StartKind::FirstStart { self.limits.wait } else { self.outage_max(now) };
                // It takes one TTL to see that a run is lost, and another one after an outage.
                let last = since.after(wait).after(asking.watched_ttl.saturating_mul(2));
                if now.boot < last {
                    self.phase = RunnerPhase::Asking(asking);
                    self.request = RequestState::Due(now.boot.after(ask_again_in.max(RETRY_AFTER)).min(last));
                    return;
                }
                OnceResult::Unknown(why)
            }
        };
        self.exit(if asking.kind == StartKind::Resume { OnceResult::CutShort } else { result });
    }

    fn start(&mut self, now: ClockReading, sent: ClockReading, asking: Asking, grant: RunGrant) {
        self.ask.slot.get_or_insert(grant.slot);
        self.ask.again = false;
        let until = self.until(sent, grant.slot);
        let is_short = until.remaining(now) < now.boot.since(sent.boot);
        if until.passed(now) || (is_short && !asking.is_renewing) {
            let since = asking.unknown_since.filter(|_| asking.is_renewing).unwrap_or(sent.boot);
            if asking.is_renewing && now.boot.since(since) >= self.limits.wait {
                self.ask.taken_by = Some(grant.by);
                // Further renewals would only keep other machines from taking over.
                return self.end(now, Ending::Stopped, Some(OnceResult::Unknown(TOO_SLOW.into())));
            }
            // The reply took so long that the command might be stopped at once. Another request renews the run.
            self.phase = RunnerPhase::Asking(Asking { unknown_since: Some(since), is_renewing: true, ..asking });
            self.request = RequestState::Due(now.boot);
            return;
        }
        self.ask.taken_by = Some(grant.by);
        let max_run = MaxRun::starting(now.boot, self.limits.max_run);
        self.phase = RunnerPhase::Running(Running { until, starts: grant.starts, max_run, lapse: None });
        self.request = RequestState::Due(sent.boot.after(self.limits.timings.keepalive_interval()));
        self.actions.push_back(RunnerAction::Start((), self.stop_times(until)));
    }

    fn answered_while_running(
        &mut self,
        now: ClockReading,
        sent: ClockReading,
        mut running: Running,
        reply: &StartReply,
    ) {
        let interval = self.limits.timings.keepalive_interval();
        running.check_deadline(now);
        self.request = RequestState::Due(match reply {
            StartReply::Yours(grant) => {
                running.until = self.until(sent, grant.slot);
                self.actions.push_back(RunnerAction::Extend(self.stop_times(running.until)));
                sent.boot.after(interval)
            }
            StartReply::NotYours { .. } => {
                if running.lapse.replace(RunnerWarning::TakenOver) != Some(RunnerWarning::TakenOver) {
                    self.actions.push_back(RunnerAction::Stop);
                }
                now.boot.after(interval)
            }
            StartReply::Unknown { .. } | StartReply::Refused(_) => now.boot.after(RETRY_AFTER),
        });
        self.phase = RunnerPhase::Running(running);
    }

    fn on_end_reply(&mut self, now: ClockReading, is_written: bool) {
        let RunnerPhase::Ending { since, exit, .. } = &self.phase else { return };
        let exit = exit.clone();
        // If the command was never started, the user does not have to wait for a store that is unavailable.
        if !is_written && !matches!(exit, Some(OnceResult::Signal(_))) {
            if now.boot.since(*since) < self.outage_max(now) {
                self.request = RequestState::Due(now.boot.after(RETRY_AFTER));
                return;
            }
            self.actions.push_back(RunnerAction::Tell(RunnerWarning::EndNotWritten));
        }
        match exit {
            None if is_written && self.signal.is_none() && !self.is_over(now) => self.resume(now),
            None => self.exit(OnceResult::CutShort),
            Some(exit) => self.exit(exit),
        }
    }

    /// Asks for the second start, like any other machine. There may be no other one.
    fn resume(&mut self, now: ClockReading) {
        (self.ask.run, self.ask.taken_by) = (self.ask.run.successor(), None);
        self.phase = RunnerPhase::asking(StartKind::Resume);
        self.send(now, RunnerRequest::Start);
    }

    fn end(&mut self, now: ClockReading, ending: Ending, exit: Option<OnceResult>) {
        self.phase = RunnerPhase::Ending { since: now.boot, ending, exit };
        self.send(now, RunnerRequest::End(ending));
    }

    fn send(&mut self, now: ClockReading, request: RunnerRequest) {
        self.request = RequestState::Sent(now);
        self.actions.push_back(RunnerAction::Ask(request));
    }

    fn exit(&mut self, how: OnceResult) {
        self.phase = RunnerPhase::Over;
        self.actions.push_back(RunnerAction::Exit(how));
    }

    /// How long to wait for the store after the run has begun, here or elsewhere. The machine that ran the command
    /// waits as long as those that can take it over: they must learn if it has ended well.
    fn outage_max(&self, now: ClockReading) -> Duration {
        // A hangup forbids another start, but nobody waits for this process to end.
        let has_time = self.signal.is_none_or(|signal| signal == SIGHUP);
        let can_be_taken_over = self.limits.keep_alive.take_over && has_time && !self.is_over(now);
        if can_be_taken_over { self.limits.wait.max(OUTAGE_MAX) } else { self.limits.wait }
    }

    /// Whether the next scheduled time has come, so that there is no reason to wait for this one.
    fn is_over(&self, now: ClockReading) -> bool {
        let usual = self.ask.slot.map(|slot| slot.after(self.ask.every.interval()));
        self.ask.neighbours.map(|neighbours| neighbours.next).or(usual).is_some_and(|next| now.wall >= next)
    }

    fn stop_times(&self, until: Until) -> StopTimes {
        StopTimes { until, stop_time: self.limits.timings.stop_time() }
    }

    /// Until when the command may run after a renewal that was sent at `sent`. Another machine may start it after it
    /// has seen no change of the record for the TTL. Without `--take-over`, it also waits until half of the interval
    /// has passed since the scheduled time. So this machine may go on for a quarter of the interval while the store is
    /// unavailable. The other quarter is for clocks that differ. A retry with `--every` has a later time than the
    /// record, and the others count from the record's.
    fn until(&self, sent: ClockReading, recorded: WallTime) -> Until {
        let RunLimits { keep_alive, timings, .. } = self.limits;
        let stop_time = timings.stop_time();
        let renewed = Until::from_renewal(sent, keep_alive.ttl(), timings.safety_margin()).earlier(stop_time);
        let Some(slot) = self.ask.slot.filter(|_| !keep_alive.take_over) else { return renewed };
        let left = slot.min(recorded).after(self.ask.every.half() / 2).since(sent.wall);
        // A clock that is set right after the start of its machine can differ by more than the safety margin of a
        // lease.
        let outage = Until::from_renewal(sent, left, left / 4).earlier(stop_time);
        if outage.boot() > renewed.boot() { outage } else { renewed }
    }
}

impl CommandMachine for Runner {
    type Request = RunnerRequest;
    type Reply = RunnerReply;
    type Grant = ();
    type End = CommandOutcome;
    type Notice = RunnerWarning;
    type Result = OnceResult;

    fn poll_action(&mut self) -> Option<RunnerAction> {
        self.actions.pop_front()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let request = match self.request {
            RequestState::Due(at) => Some(at),
            RequestState::Sent(_) => None,
        };
        match self.phase {
            RunnerPhase::Running(running) => running.max_run.timeout_or(request),
            RunnerPhase::Asking(_) | RunnerPhase::Ending { .. } => request,
            RunnerPhase::Over => None,
        }
    }

    fn handle_timeout(&mut self, now: ClockReading) {
        let (request, is_urgent) = match &mut self.phase {
            RunnerPhase::Asking(_) => (RunnerRequest::Start, false),
            RunnerPhase::Running(running) => {
                self.actions.extend(running.max_run.handle_timeout(now.boot, RunnerWarning::TimedOut));
                // The guardian takes the gain of the wall clock from the command's time.
                (RunnerRequest::Start, running.until.clock_jumped(now))
            }
            RunnerPhase::Ending { ending, .. } => (RunnerRequest::End(*ending), false),
            RunnerPhase::Over => return,
        };
        if matches!(self.request, RequestState::Due(at) if at <= now.boot || is_urgent) {
            self.send(now, request);
        }
    }

    fn handle_reply(&mut self, now: ClockReading, reply: RunnerReply) {
        match reply {
            RunnerReply::Start(reply) => self.on_start_reply(now, reply),
            RunnerReply::End { is_written } => self.on_end_reply(now, is_written),
        }
    }

    fn handle_end(&mut self, now: ClockReading, outcome: CommandOutcome) {
        let RunnerPhase::Running(mut running) = self.phase else { return };
        running.check_deadline(now);
        if running.lapse == Some(RunnerWarning::TakenOver) {
            self.actions.push_back(RunnerAction::Tell(RunnerWarning::TakenOver));
            return self.exit(OnceResult::CutShort);
        }
        if running.max_run == MaxRun::Reached {
            return self.end(now, Ending::Exited(TIMED_OUT), Some(OnceResult::Ended(TIMED_OUT)));
        }
        match outcome {
            CommandOutcome::Exited(code) => {
                // SIGTERM comes from a machine that shuts down. Then another machine may run the job, unless it has
                // ended well. SIGINT comes from a person who wants the run to end.
                let is_stopped = code != 0 && self.signal.is_some_and(|signal| signal != SIGINT);
                let ending = if is_stopped { Ending::Stopped } else { Ending::Exited(code) };
                self.end(now, ending, Some(OnceResult::Ended(code)));
            }
            CommandOutcome::CutShort { can_repeat } | CommandOutcome::GuardianDied { can_repeat } => {
                // A renewal can be in time here, and too late for the guardian.
                let has_died = matches!(outcome, CommandOutcome::GuardianDied { .. });
                let cause = if has_died { RunnerWarning::GuardianDied } else { RunnerWarning::NotRenewed };
                self.actions.push_back(RunnerAction::Tell(running.lapse.unwrap_or(cause)));
                let resumes = can_repeat && self.limits.keep_alive.take_over && running.starts < STARTS_MAX;
                self.end(now, Ending::Stopped, (!resumes).then_some(OnceResult::CutShort));
            }
        }
    }

    fn handle_stop_signal(&mut self, now: ClockReading, number: i32) {
        self.signal = self.signal.filter(|_| number == SIGHUP).or(Some(number));
        match (&self.phase, self.request) {
            // The reply that is on its way may give the run to this start.
            (RunnerPhase::Asking(_), RequestState::Sent(_)) => {
                self.end(now, Ending::Stopped, Some(OnceResult::Signal(number)));
            }
            (RunnerPhase::Asking(_), RequestState::Due(_)) => self.exit(OnceResult::Signal(number)),
            (RunnerPhase::Running(_), _) => self.actions.push_back(RunnerAction::Signal(number)),
            (RunnerPhase::Ending { .. } | RunnerPhase::Over, _) => {}
        }
    }
}
