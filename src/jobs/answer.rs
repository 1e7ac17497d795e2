//! The answer of `/once`, which the sidecar writes and `bellwether once` reads.

use std::cmp::Ordering;
use std::time::Duration;

use bellwether_jobs::{
    JobName, JobRecord, RefusalReason, Report, RunState, SAME_TIME_WITHIN, StartDecision, StartRequest, Trouble,
    UnknownStartReason, rules,
};
use bellwether_process::input::HumanDuration;
use bellwether_process::timestamps::{millis, parse_time, seconds};
use bellwether_types::ids::Identity;
use bellwether_types::named::Named as _;
use bellwether_types::time::WallTime;
use serde::{Deserialize, Serialize};

use super::StartAnswer;

/// What an application must do if the store does not answer. This text follows the reason.
pub(crate) const ASK_AGAIN: &str = "; do not start, and ask again with the same id";
/// How the warning for a late start begins. It is the last part of `warning`.
const LATE: &str = "this start is skipped, and came long after the first one";
/// A start is late if it comes a twentieth of the interval after the first one, within these limits. Less than a minute
/// is the same minute of a crontab. Ten minutes allow for a random delay before the start.
const LATE_AFTER: (Duration, Duration) = (Duration::from_secs(50), Duration::from_mins(10));

/// A job's last run.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize)]
pub struct RunJson {
    /// The job.
    pub job: String,
    /// The usual time from one run to the next.
    pub every_ms: u64,
    /// The id of the start, from the request.
    pub run: String,
    /// The replica that took the run.
    pub by: String,
    /// The scheduled time.
    pub slot: String,
    /// When the run was taken.
    pub taken_at: String,
    /// How many starts this scheduled time has had: 2 if another replica started the command and died.
    pub starts: u8,
    /// `taken`, `running`, `ended` or `lost`.
    pub state: String,
    /// When it ended or was lost.
    pub ended_at: Option<String>,
    /// The exit code of its command.
    pub exit_code: Option<u8>,
    /// When a run last ended with exit code 0.
    pub last_success: Option<String>,
    /// `failed`, `lost` or `hangs`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trouble: Option<String>,
    /// Since when a success is overdue. Only a list of jobs has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overdue_since: Option<String>,
    /// When a start last reported on the job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reported_at: Option<String>,
    /// When the run was last renewed, if its end is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewed_at: Option<String>,
    /// How long it stays valid after that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl_ms: Option<u64>,
    /// The file name of the program.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program: Option<String>,
}

/// The body of `POST /once/<job>`.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct AnswerJson {
    /// Whether to start.
    pub yours: bool,
    /// Why not, in one sentence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// When it makes sense to ask again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ask_again_in_ms: Option<u64>,
    /// What this start must tell a person. No other start gets it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub report: Option<String>,
    /// Says that the last run had another program, command or schedule, or that a skipped start is late.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// This run, or the one that prevents it.
    #[serde(flatten)]
    pub run: RunJson,
}

impl RunJson {
    /// Whether this start is for an earlier scheduled time than this run, for the same one, or for a later one.
    #[must_use]
    pub fn order_of(&self, start: &StartRequest) -> Option<Ordering> {
        Some(start.compare(start.slot?, parse_time(&self.slot)?))
    }

    /// The run as a list of jobs shows it at `now`.
    #[must_use]
    pub fn listed(job: &JobName, record: &JobRecord, now: WallTime) -> Self {
        let overdue_since = Some(record.late_from()).filter(|from| now > *from).map(seconds);
        Self { overdue_since, ..Self::of(job, record, record.trouble_at(now)) }
    }

    /// Takes it from the record of the job.
    #[must_use]
    pub fn of(job: &JobName, record: &JobRecord, trouble: Option<Trouble>) -> Self {
        let (renewal, ended_at, exit_code) = match record.state {
            RunState::Taken => (None, None, None),
            RunState::Running { keep_alive, renewed_at } => (Some((renewed_at, keep_alive.ttl())), None, None),
            RunState::Ended { exit_code, at } => (None, Some(at), Some(exit_code)),
            RunState::Lost { at, .. } => (None, Some(at), None),
        };
        let state =
            trouble.filter(|trouble| *trouble == Trouble::Lost).map_or(record.state.as_str(), |lost| lost.as_str());
        Self {
            job: job.to_string(),
            every_ms: millis(record.every.interval()),
            run: record.run.to_string(),
            by: record.by.to_string(),
            slot: seconds(record.slot),
            taken_at: seconds(record.taken_at),
            starts: record.starts,
            state: state.to_owned(),
            ended_at: ended_at.map(seconds),
            exit_code,
            last_success: record.last_success.map(seconds),
            trouble: trouble.map(|trouble| trouble.as_str().to_owned()),
            overdue_since: None,
            reported_at: record.report.as_ref().map(|report| seconds(report.at)),
            renewed_at: renewal.map(|(at, _)| seconds(at)),
            ttl_ms: renewal.map(|(_, ttl)| millis(ttl)),
            program: record.program.as_deref().map(str::to_owned),
        }
    }

    /// Whether a start that began at this time came long after the first one for its scheduled time: by hand, to catch
    /// up, or because its scheduler has other times.
    #[must_use]
    pub fn is_long_before(&self, began: WallTime) -> bool {
        let left_out_at = self.reported_at.as_ref().filter(|_| self.trouble.as_deref() == Some("hangs"));
        let late_after = (Duration::from_millis(self.every_ms) / 20).clamp(LATE_AFTER.0, LATE_AFTER.1);
        parse_time(left_out_at.unwrap_or(&self.taken_at)).is_none_or(|first| began.since(first) > late_after)
    }
}

impl AnswerJson {
    /// The warning without the part on a late start.
    #[must_use]
    pub fn difference(&self) -> Option<&str> {
        let before = self.warning.as_deref()?.split(LATE).next()?;
        Some(before.trim_end_matches("; ")).filter(|text| !text.is_empty())
    }

    /// Makes the body from the answer.
    #[must_use]
    pub fn of(job: &JobName, job_answer: &StartAnswer) -> Self {
        Self {
            yours: job_answer.answer == StartDecision::Yours,
            error: job_answer.why_not(),
            ask_again_in_ms: job_answer.ask_again_in().map(millis),
            report: job_answer.report.clone(),
            warning: job_answer.warning.clone(),
            run: RunJson::of(job, &job_answer.record, job_answer.record.trouble()),
        }
    }
}

impl StartAnswer {
    /// When it makes sense to ask again.
    #[must_use]
    pub const fn ask_again_in(&self) -> Option<Duration> {
        match self.answer {
            StartDecision::Yours => None,
            StartDecision::NotYours(why) => why.look_again_in(),
            StartDecision::Unknown(why) => Some(why.ask_again_in()),
        }
    }

    /// Why not to start, in one sentence.
    #[must_use]
    pub fn why_not(&self) -> Option<String> {
        let JobRecord { by, slot, taken_at, .. } = &self.record;
        let (since, its_run) = (seconds(*taken_at), format!("the run for {}", seconds(*slot)));
        Some(match self.answer {
            StartDecision::Yours => return None,
            StartDecision::NotYours(RefusalReason::Taken | RefusalReason::Passed) if self.start.taken_by.is_some() => {
                format!("this start no longer has its run: {}", self.who_has(&its_run))
            }
            StartDecision::NotYours(RefusalReason::Passed) => {
                format!(
                    "this start is for {}, and a later run has begun: {}",
                    seconds(self.slot),
                    self.who_has(&its_run)
                )
            }
            StartDecision::NotYours(RefusalReason::Taken | RefusalReason::TakenForNow(_)) => {
                match self.why_the_same() {
                    Some(why) => format!("{why}: {}", self.who_has(&its_run)),
                    None => self.who_has("this run"),
                }
            }
            StartDecision::NotYours(RefusalReason::OtherSchedule) => format!(
                "the run for {} is left out, because it is too soon after a run with another schedule or time zone: {}",
                seconds(self.slot),
                self.who_has(&its_run)
            ),
            StartDecision::NotYours(RefusalReason::StillRunning) => {
                format!("the last run is still running: {by} began it at {since}; this one is skipped")
            }
            StartDecision::NotYours(RefusalReason::MayRunUntil(until)) => format!(
                "{by} no longer renews its run, but if it is only cut off, its command may run until {}; if you know \
                 that the command is dead, use bellwether once --forget first",
                seconds(until)
            ),
            StartDecision::NotYours(RefusalReason::Over) => "this run has ended; each start needs a new id".into(),
            StartDecision::Unknown(UnknownStartReason::MayStillRun(after)) => format!(
                "{by} started the last run at {since}, and may still run it or may have died; ask again in {} with the \
                 same id",
                HumanDuration(after)
            ),
            StartDecision::Unknown(UnknownStartReason::InFuture) => format!(
                "the last run, by {by}, was for {}, which is in the future: the clock of {by} or of this \
                 machine is wrong; correct it, then delete the record with bellwether once --forget",
                seconds(*slot)
            ),
        })
    }

    fn who_has(&self, run: &str) -> String {
        let (by, since) = (&self.record.by, seconds(self.record.taken_at));
        match self.record.state {
            RunState::Taken => format!("{by} took {run} at {since}"),
            RunState::Running { renewed_at, .. } if self.record.trouble() == Some(Trouble::Lost) => {
                format!("{by} took {run} at {since}; it was lost after {}", seconds(renewed_at))
            }
            RunState::Running { .. } => format!("{by} has had {run} since {since}"),
            RunState::Ended { exit_code, at } => {
                format!("{by} took {run} at {since}; it ended at {} with exit code {exit_code}", seconds(at))
            }
            RunState::Lost { at, .. } => format!("{by} took {run} at {since}; it was stopped at {}", seconds(at)),
        }
    }

    /// Why the last run counts as that of this start, if their times differ by more than clocks do.
    fn why_the_same(&self) -> Option<String> {
        let (mine, its, every) = (self.slot, self.record.slot, self.start.every);
        if mine.since(its).max(its.since(mine)) < SAME_TIME_WITHIN.min(every.half() / 2) {
            return None;
        }
        let rule = match self.start.neighbours {
            Some(it) => format!("any run before its next scheduled time, {},", seconds(it.next)),
            None => format!("any run within half of the interval ({})", HumanDuration(every.interval())),
        };
        Some(format!("this start is for {}, and {rule} counts as the same", seconds(mine)))
    }

    /// The warning for a start that is skipped because its own machine, `me`, has run another command for the same scheduled
    /// time. Between machines or between runs, the arguments of one job may differ.
    pub(super) fn other_command_warning(&self, me: &Identity) -> Option<String> {
        let Self { answer, start, record, .. } = self;
        let is_skipped =
            matches!(answer, StartDecision::NotYours(RefusalReason::Taken | RefusalReason::TakenForNow(_)));
        let differs = record.command_hash.zip(start.command_hash).is_some_and(|(its, mine)| its != mine);
        let is_new_start = !start.again && start.taken_by.is_none();
        (is_skipped && is_new_start && differs && record.by == *me && other_program(record, start).is_none()).then(|| {
            format!(
                "{me} has already started a different command or function under this name for {}; if these are two jobs, \
                 give each its own name",
                seconds(record.slot)
            )
        })
    }

    /// The warning for a skipped start that its scheduler may have meant as a run of its own. A start that names its
    /// time is judged by that, so it does not become late while it waits for the store or for the end of the run.
    pub(super) fn late_warning(&self, job: &JobName, now: WallTime) -> Option<String> {
        let Self { answer, start, record, .. } = self;
        let is_skipped = matches!(
            answer,
            StartDecision::NotYours(RefusalReason::Taken | RefusalReason::TakenForNow(_) | RefusalReason::StillRunning)
        );
        let is_late = || RunJson::of(job, record, record.trouble()).is_long_before(start.named_time.unwrap_or(now));
        if !is_skipped || start.again || start.taken_by.is_some() || !is_late() {
            return None;
        }
        let advice = match start.neighbours {
            Some(it) => format!(
                "it counts for the scheduled time {}, and the next one is {}; if it was due, give the job the times \
                 and the zone of its scheduler (in a crontab, weekday 0 is Sunday)",
                seconds(self.slot),
                seconds(it.next)
            ),
            None => "an interval can take two scheduled times for one; if this start was due, use a schedule".into(),
        };
        Some(format!("{LATE}: {}; {advice}", self.why_not()?))
    }
}

/// What a start must tell a person, in one line.
pub(super) fn report_text(reports: &[Report], record: &JobRecord) -> Option<String> {
    let found: Vec<String> = reports.iter().flat_map(findings).collect();
    (!found.is_empty()).then(|| match record.last_success {
        Some(at) => format!("{}; the last success was at {}", found.join("; "), seconds(at)),
        None => format!("{}; no success is recorded", found.join("; ")),
    })
}

fn findings(report: &Report) -> impl Iterator<Item = String> {
    let (run, up_to) = (format!("the run for {} on {}", seconds(report.slot), report.by), seconds(report.up_to));
    let trouble = report.trouble.map(|trouble| match trouble {
        Trouble::Failed(code) => format!("{run} failed with exit code {code}"),
        Trouble::Lost => {
            format!("{run} was lost: it was stopped, its machine died, or its start or end could not be recorded")
        }
        Trouble::Hangs => format!("{run} is still running, so the run for {up_to} is left out"),
    });
    let missed = report
        .missed_after
        .map(|after| format!("the scheduled times between {} and {up_to} had no run", seconds(after)));
    trouble.into_iter().chain(missed)
}

/// How a start differs from the last run, in one line.
pub(super) fn warning_text(last: &JobRecord, ask: &StartRequest) -> Option<String> {
    let found: Vec<String> = other_program(last, ask).into_iter().chain(other_schedule(last, ask)).collect();
    (!found.is_empty()).then(|| found.join("; "))
}

fn other_schedule(last: &JobRecord, ask: &StartRequest) -> Option<String> {
    let (its, mine) = last.times().zip(ask.times()).filter(|(its, mine)| rules::schedules_differ(*its, *mine))?;
    Some(format!(
        "{} has the scheduled times {}, and this start has {}, so they do not agree on when the job is due; unless \
         the schedule has just been changed, give all machines the same --schedule and --timezone",
        last.by,
        its.map(seconds).join(", "),
        mine.map(seconds).join(", "),
    ))
}

/// The warning for two applications that may have chosen the same name.
fn other_program(last: &JobRecord, ask: &StartRequest) -> Option<String> {
    let (its, mine) = last.program.as_ref().zip(ask.program.as_ref()).filter(|(its, mine)| its != mine)?;
    Some(format!(
        "{} ran {its:?} under this name, and this start has {mine:?}; if these are two jobs, give each its own name",
        last.by
    ))
}
