//! The output: progress, figures, and a failing run with the command that plays it again.

use std::fmt::Display;
use std::io::{IsTerminal as _, Write as _, stderr, stdout};
use std::time::Duration;

use super::edges::{SEEDS_FOR_ALL, edge_name};
use super::numbers::{grouped, left_out_list};
use super::{Batch, Coverage, FailedRun, Shrunk, Summary};
use crate::scenario::name_of;
use crate::{Control, Lock, Scenario, Simulated};

/// How many lines of the end of a trace are shown.
const TRACE_LINES: usize = 40;
/// The time between two lines of progress on a terminal, where each replaces the one before…
const TERMINAL_INTERVAL: Duration = Duration::from_millis(200);
/// …and elsewhere, so that the log of a run of an hour stays readable.
const LOG_INTERVAL: Duration = Duration::from_secs(5);
const ERASE_LINE: &str = "\r\x1b[K";

/// This fails if no process reads the output any more. The exit code still says the result.
pub(super) fn say(line: impl Display) {
    writeln!(stdout(), "{line}").ok();
}

/// The progress of a batch.
pub(super) struct Progress {
    on_terminal: bool,
    shown_at: Duration,
}

impl Progress {
    pub(super) fn new() -> Self {
        Self { on_terminal: stderr().is_terminal(), shown_at: Duration::ZERO }
    }

    /// It names the oldest run under way. So a run that never ends can be played alone.
    pub(super) fn show(&mut self, batch: &Batch, summary: &Summary, oldest: u64) {
        let (interval, before, after) =
            if self.on_terminal { (TERMINAL_INTERVAL, ERASE_LINE, "") } else { (LOG_INTERVAL, "", "\n") };
        if summary.took >= self.shown_at + interval {
            self.shown_at = summary.took;
            let Scenario { seed, profile, .. } = batch.scenario(oldest);
            let (done, all, seconds) = (grouped(summary.runs()), grouped(batch.runs()), summary.took.as_secs());
            let line = format!("{done} of {all} runs, {seconds} s, at seed {seed} in {}", name_of(&profile));
            write!(stderr(), "{before}{line}{after}").ok();
        }
    }

    pub(super) fn end(&self) {
        if self.on_terminal {
            write!(stderr(), "{ERASE_LINE}").ok();
        }
    }
}

fn figure(name: &str, value: impl Display) {
    say(format!("  {name:<44} {value:>16}"));
}

pub(super) fn figures(batch: &Batch, summary: &Summary) {
    let (total, is_election) = (summary.total(), batch.first.what == Simulated::Election);
    let rest = if summary.runs() == batch.runs() { "" } else { ", not all played" };
    say(format!("{} seeds in {} fault profiles{rest}", grouped(batch.seeds), batch.profiles.len()));
    figure("runs", grouped(summary.runs()));
    figure("duration", format!("{:.1} s", summary.took.as_secs_f64()));
    figure("simulated time", format!("{} h", grouped(total.simulated.as_secs() / 3600)));
    figure(if is_election { "turns of candidates" } else { "turns of processes" }, grouped(total.turns));
    if is_election {
        leaders(batch.first.lock, summary);
    }
    figure("digest", total.digest.to_string());
    for (heading, numbers) in [("Faults by kind", &total.faults), ("Events", &total.counts)] {
        if !numbers.is_empty() {
            say(format!("\n{heading}"));
        }
        for (name, number) in numbers {
            figure(name, grouped(*number));
        }
    }
    if is_election {
        transitions(summary);
    }
}

pub(super) fn excuses(summary: &Summary) {
    let excuses = summary.total().excuses;
    say(if excuses.is_empty() { "\nNo run has used an excuse" } else { "\nRuns that have used an excuse" });
    for (excuse, runs) in excuses {
        say(format!("  {:<44} {:>16}  {}", excuse.name(), grouped(runs), excuse.condition().0));
    }
}

/// Returns whether no check is missing.
pub(super) fn checks(lock: Lock, summary: &Summary) -> bool {
    let (checks, missing) = (summary.total().checks, summary.missing_checks(lock));
    if !checks.is_empty() || !missing.is_empty() {
        say("\nRuns that have had a check after their faults");
    }
    for (check, runs) in checks {
        figure(check.name(), grouped(runs));
    }
    for check in &missing {
        say(format!("  {}: every run has skipped this check, so the batch fails", check.name()));
    }
    missing.is_empty()
}

fn leaders(lock: Lock, summary: &Summary) {
    let total = summary.total();
    figure("transitions", grouped(total.transitions.values().sum()));
    figure("terms led", grouped(total.terms));
    if !total.leaderless_after_heal.is_zero() {
        figure("longest leaderless after repair", format!("{:.3} s", total.leaderless_after_heal.as_secs_f64()));
    }
    let overlap = if lock == Lock::Lease { "longest overlap with client-go" } else { "longest overlap" };
    let is_measured = !matches!(lock, Lock::Postgres | Lock::File);
    for (profile, runs) in summary.profiles.iter().filter(|_| is_measured) {
        figure(&format!("{overlap}, {}", name_of(profile)), format!("{:.6} s", runs.tally.overlap.as_secs_f64()));
    }
}

fn transitions(summary: &Summary) {
    let names: Vec<String> = summary.profiles.keys().map(|profile| format!("{:>12}", name_of(profile))).collect();
    say(format!("\n{:<46} {}", "Transitions", names.join(" ")));
    for edge in summary.total().transitions.keys() {
        let numbers = summary.profiles.values().map(|runs| runs.tally.transitions.get(edge).copied().unwrap_or(0));
        let numbers: Vec<String> = numbers.map(|number| format!("{:>12}", grouped(number))).collect();
        say(format!("  {:<44} {}", edge_name(*edge), numbers.join(" ")));
    }
}

/// Prints the edges that differ from the list. Returns whether that is no failure. Edges that were never taken are one
/// only after enough runs.
pub(super) fn coverage(batch: &Batch, summary: &Summary) -> bool {
    let Some(Coverage { unseen, unlisted }) = Coverage::of(summary, &batch.first) else { return true };
    say("\nEdges");
    for (profile, key, seed) in &unlisted {
        let (name, profile) = (edge_name(*key), name_of(profile));
        say(format!("  {name}: not in the list of src/runner/edges.rs, first taken by seed {seed} in {profile}"));
    }
    if summary.runs() < batch.runs() || batch.seeds < SEEDS_FOR_ALL {
        say(format!("  a run of fewer than {} seeds need not take every edge", grouped(SEEDS_FOR_ALL)));
        return unlisted.is_empty();
    }
    for (profile, edge) in &unseen {
        say(format!("  {}: never taken in {} ({})", edge_name(edge.key), name_of(profile), edge.origin));
    }
    if unseen.is_empty() {
        say("  every edge of the state machine was taken in each of its profiles");
    }
    unlisted.is_empty() && unseen.is_empty()
}

/// Prints whether the control was detected, and returns that.
pub(super) fn detection(control: Control, summary: &Summary) -> bool {
    let proof = summary.failure.as_ref().filter(|failure| failure.is_proof());
    say(match proof {
        Some(it) => format!("\n{} was detected by {} in run {}", control.name(), it.violation.invariant, it.place + 1),
        None => format!("\n{} was not detected in {} runs", control.name(), grouped(summary.runs())),
    });
    proof.is_some()
}

/// Prints what broke, the trace, and the command that plays it again.
pub(super) fn failure(failure: &FailedRun, whole_trace: bool) {
    let FailedRun { scenario, violation, .. } = failure;
    say(format!("\nSeed {} in {} broke {violation}", scenario.seed, name_of(&scenario.profile)));
    trace(&failure.trace, whole_trace);
    say(format!("To repeat: {}", scenario.command()));
}

pub(super) fn shrunk(shrunk: &Shrunk, whole_trace: bool) {
    let (runs, left, planned) = (shrunk.runs, shrunk.faults_left.len(), shrunk.failure.faults_planned);
    let sure = if shrunk.is_minimal { "all of them are needed" } else { "perhaps fewer are enough" };
    say(format!(
        "\nShrunk in {runs} runs to {left} of {planned} faults ({}), {sure}:",
        left_out_list(&shrunk.faults_left)
    ));
    failure(&shrunk.failure, whole_trace);
}

pub(super) fn trace(trace: &[String], is_whole: bool) {
    let skipped = if is_whole { 0 } else { trace.len().saturating_sub(TRACE_LINES) };
    if skipped > 0 {
        say(format!("    … {skipped} lines before (--whole-trace shows them)"));
    }
    for line in &trace[skipped..] {
        say(format!("    {line}"));
    }
}

impl Scenario {
    /// The command that plays it, and shrinks it if it fails.
    pub fn command(&self) -> String {
        let (lock, profile) = (name_of(&self.lock), name_of(&self.profile));
        let mut words = vec!["make simulate".to_owned()];
        words.extend((self.what != Simulated::Election).then(|| format!("WHAT={}", name_of(&self.what))));
        words.extend((self.what.locks().len() > 1).then(|| format!("LOCK={lock}")));
        words.push(format!("SEED={} FAULT_PROFILE={profile}", self.seed));
        words.extend((!self.left_out.is_empty()).then(|| format!("LEAVE_OUT={}", left_out_list(&self.left_out))));
        words.extend(self.control.map(|control| format!("CONTROL={}", control.name())));
        words.extend(self.bare.then(|| "ARGS=--bare".to_owned()));
        words.join(" ")
    }
}
