//! What `bellwether once` tells a person, and its exit code. cron sends a mail if there is any output.

use std::cell::Cell;
use std::cmp::Ordering;
use std::io::{self, IsTerminal as _};

use bellwether_jobs::{JobName, OnceResult, RunnerWarning, StartReply, StartRequest};
use bellwether_process::input::{HumanDuration, printable};
use bellwether_process::timestamps::parse_time;
use bellwether_types::time::WallTime;

use crate::cli::exit::Exit;
use crate::cli::output::print_error;
use crate::cli::standalone::timed_out;
use crate::jobs::{AnswerJson, RunJson};
use crate::settings::{JobTimes, OnceRun};

/// The messages of one process.
pub(super) struct Messages<'a> {
    job: &'a JobName,
    run: &'a OnceRun,
    began: WallTime,
    /// The last answer with a record.
    answer: Option<Box<AnswerJson>>,
    /// Whether that record shows that this start's scheduled time needs no further try.
    is_done: bool,
    /// Why the last request got no answer.
    fault: Option<String>,
    /// The last report that was printed.
    report: Option<String>,
    has_started: bool,
    has_spoken: Cell<bool>,
}

impl<'a> Messages<'a> {
    pub(super) const fn new(job: &'a JobName, run: &'a OnceRun, began: WallTime) -> Self {
        Self {
            job,
            run,
            began,
            answer: None,
            is_done: false,
            fault: None,
            report: None,
            has_started: false,
            has_spoken: Cell::new(false),
        }
    }

    pub(super) fn warn_of_settings(&self, warnings: &[String]) {
        for warning in warnings {
            self.say(&format!("warning: {warning}"));
        }
    }

    /// Prints what is new in an answer.
    pub(super) fn answered(&mut self, start: &StartRequest, reply: &StartReply, body: Option<Box<AnswerJson>>) {
        if let (StartReply::Unknown { why, .. }, None, None, None) = (reply, &body, &self.answer, &self.fault)
            && io::stderr().is_terminal()
        {
            self.say(&format!("trying again for --wait {}: {why}", HumanDuration(self.run.limits.wait)));
        }
        self.fault = match reply {
            StartReply::Unknown { why, .. } | StartReply::Refused(why) => Some(why.clone()),
            StartReply::Yours(_) | StartReply::NotYours { .. } => None,
        };
        let Some(body) = body else { return };
        // Only this process knows when it began, so `skipped` says whether it is late.
        if let Some(warning) = body.difference()
            && self.answer.as_ref().is_none_or(|last| last.difference().is_none())
        {
            self.say(&format!("warning: {warning}"));
        }
        if let Some(report) = body.report.as_ref().filter(|_| body.report != self.report) {
            self.say(report);
            self.report = Some(report.clone());
        }
        if self.answer.is_none() && body.ask_again_in_ms.is_some() && io::stderr().is_terminal() {
            self.say(&format!("waiting to see what becomes of the run on {}", body.run.by));
        }
        self.is_done = is_done(start, &body.run);
        self.answer = Some(body);
    }

    pub(super) fn end_failed(&mut self, why: String) {
        self.fault = Some(why);
    }

    /// Notes that the command starts, and returns its run.
    pub(super) fn starts(&mut self) -> &RunJson {
        let run = &self.answer.as_ref().expect("a command starts only after an answer").run;
        if std::mem::replace(&mut self.has_started, true) {
            self.say("the command starts again");
        } else if self.report.is_some() {
            self.say(&format!("the run for {} starts now", run.slot));
        }
        run
    }

    pub(super) fn warn(&self, warning: RunnerWarning) {
        let fault = self.fault.as_deref().unwrap_or("no answer came in time");
        let because = match warning {
            RunnerWarning::NotRenewed => format!("its run could not be renewed: {fault}"),
            RunnerWarning::ClockJumped(gain) => format!(
                "the clock jumped forward by {}, as it does after a pause of the machine; a longer --lease-ttl allows \
                 a longer jump",
                HumanDuration(gain)
            ),
            RunnerWarning::TakenOver => "another start has the run now".to_owned(),
            RunnerWarning::GuardianDied => "the process bw-guardian has ended".to_owned(),
            RunnerWarning::TimedOut => return self.say(&format!("the command {}", timed_out(self.run.limits.max_run))),
            RunnerWarning::EndNotWritten => {
                let lost = "the end of the run could not be recorded, so other starts will take it as lost";
                return self.say(&format!("{lost}: {fault}"));
            }
        };
        self.say(&format!("the command was stopped, because {because}"));
    }

    /// Says how it ended, if a person must know.
    pub(super) fn exit(&self, how: OnceResult) -> Exit {
        let exit = self.result(how);
        // The other messages have times in UTC, which do not show that this machine reads the schedule in another zone.
        if let (true, JobTimes::Schedule(schedule)) = (self.has_spoken.get(), &self.run.times)
            && let Some([_, slot, _]) = schedule.around(self.began)
        {
            self.say(&format!("this start was for the scheduled time {}", schedule.in_its_zone(slot)));
        }
        exit
    }

    fn result(&self, how: OnceResult) -> Exit {
        match how {
            OnceResult::Elsewhere => self.skipped(),
            // Whoever uses --again knows of the earlier run, and asks about this one. A scheduler that retries would
            // take 75 for a failure of this run.
            OnceResult::Ended(0) if self.report.is_some() && !self.run.again && !self.run.retry_failed => {
                Exit::CannotStart
            }
            OnceResult::Ended(code) => Exit::Command(code),
            OnceResult::Signal(number) => Exit::of_signal(number),
            OnceResult::CutShort => Exit::CannotStart,
            OnceResult::Unknown(why) => {
                self.say(&format!("was not started, because it is not known whether another machine runs it: {why}"));
                Exit::CannotStart
            }
            OnceResult::Refused(why) => {
                self.say(&format!("was not started: {why}"));
                Exit::Configuration
            }
        }
    }

    fn skipped(&self) -> Exit {
        let answer = self.answer.as_ref().expect("only an answer says that another start has the run");
        let why = answer.error.as_deref().unwrap_or_default();
        let advice = match (answer.run.trouble.as_deref(), answer.run.state.as_str()) {
            (Some("hangs"), _) => "; stop that command, and limit later ones with --max-run",
            (_, "running") => "",
            (_, _) => "; to repeat the run, add --again",
        };
        if self.run.again {
            self.say(&format!("was not started again: {why}"));
            return Exit::CannotStart;
        }
        let must_fail = if self.run.retry_failed { !self.is_done } else { self.report.is_some() };
        if must_fail {
            let why = match (&self.report, answer.ask_again_in_ms) {
                (Some(_), _) => String::new(),
                (None, Some(_)) => format!(", and the next scheduled time came before the end of the run: {why}"),
                (None, None) => format!(": {why}"),
            };
            self.say(&format!("was not started{why}{advice}"));
            return Exit::CannotStart;
        }
        let is_late = answer.run.is_long_before(self.began);
        if is_late || answer.difference().is_some() || io::stderr().is_terminal() {
            self.say(&format!("was not started: {why}{advice}"));
        }
        if is_late && matches!(self.run.times, JobTimes::Every(_)) {
            self.say("--every can take two scheduled times for one; if this start was due, use --schedule");
        }
        Exit::Command(self.run.skipped_exit_code)
    }

    pub(super) fn say(&self, text: &str) {
        self.has_spoken.set(true);
        print_error(&format!("{}: {}\n", self.job, printable(text)));
    }
}

/// A scheduler stops retrying after a skip.
fn is_done(start: &StartRequest, run: &RunJson) -> bool {
    match run.order_of(start) {
        // The end of a run that is only taken is never reported.
        Some(Ordering::Equal) => run.state == "taken" || run.exit_code == Some(0),
        // The next run can begin between two looks.
        Some(Ordering::Less) => run.last_success.as_deref().and_then(parse_time) >= start.slot,
        Some(Ordering::Greater) | None => false,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bellwether_jobs::{JobInterval, RunId};

    use super::*;

    #[test]
    fn a_retry_that_finds_a_later_run_is_done_only_if_one_has_succeeded_since_its_own_time() {
        let every = JobInterval::new(Duration::from_hours(1)).expect("an hour is allowed");
        let start =
            StartRequest { slot: parse_time("2026-12-20T02:00:00Z"), ..StartRequest::every(RunId::random(1), every) };
        for (success, expected) in [(None, false), (Some("01:05"), false), (Some("02:55"), true)] {
            let last_success = success.map(|time| format!("2026-12-20T{time}:00Z"));
            let later = RunJson { slot: "2026-12-20T03:00:00Z".into(), last_success, ..RunJson::default() };
            assert_eq!(is_done(&start, &later), expected, "{success:?}");
        }
    }
}
