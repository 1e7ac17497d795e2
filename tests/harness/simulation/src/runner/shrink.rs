//! Finds the fewest faults with which a failing run still breaks the same invariant.

use std::sync::atomic::{AtomicBool, Ordering};

use super::{FailedRun, Play};
use crate::Scenario;

/// How many runs shrinking may take. A plan has some dozens of faults, of which two or three matter. To find them by
/// halving takes about twice as many runs as there are faults. Then one run for each fault that is left shows that it
/// is needed. This limit is several times that, and takes some seconds.
const RUNS_MAX: u32 = 400;

/// A failing run with fewer faults.
#[derive(Clone, Debug)]
pub struct Shrunk {
    /// The same violation, with as many faults left out as possible.
    pub failure: FailedRun,
    /// The faults that are left, by number.
    pub faults_left: Vec<usize>,
    /// How many runs it took.
    pub runs: u32,
    /// Whether each fault that is left is known to be necessary. If not, there were not enough runs, or shrinking was
    /// stopped.
    pub is_minimal: bool,
}

/// Leaves out faults of a failing run, many at once first, as long as the same invariant breaks.
pub fn shrink(play: Play<'_>, failure: &FailedRun, stop: &AtomicBool) -> Shrunk {
    let given = &failure.scenario.left_out;
    let left = (0..failure.faults_planned).filter(|fault| !given.contains(fault)).collect();
    let mut shrinking = Shrinking { play, stop, runs: 0, best: failure.clone(), left };
    let mut width = shrinking.left.len();
    let mut is_minimal = width == 0;
    while width > 0 {
        let Some(shorter) = shrinking.leave_out_each(width) else { break };
        // Without one fault, another one may not be needed any more. So the last round is one that changes nothing.
        is_minimal = width == 1 && !shorter;
        width = if width == 1 { usize::from(shorter) } else { width / 2 };
    }
    Shrunk { failure: shrinking.best, faults_left: shrinking.left, runs: shrinking.runs, is_minimal }
}

struct Shrinking<'a> {
    play: Play<'a>,
    stop: &'a AtomicBool,
    runs: u32,
    best: FailedRun,
    left: Vec<usize>,
}

impl Shrinking<'_> {
    /// Tries to leave out each group of `width` neighbours. Returns whether any could go; `None` if no run is left.
    fn leave_out_each(&mut self, width: usize) -> Option<bool> {
        let (mut at, mut shorter) = (0, false);
        while at < self.left.len() {
            let end = (at + width).min(self.left.len());
            if self.breaks_without(at..end)? {
                self.left.drain(at..end);
                shorter = true;
            } else {
                at = end;
            }
        }
        Some(shorter)
    }

    fn breaks_without(&mut self, places: std::ops::Range<usize>) -> Option<bool> {
        if self.runs == RUNS_MAX || self.stop.load(Ordering::Relaxed) {
            return None;
        }
        self.runs += 1;
        let mut left_out = self.best.scenario.left_out.clone();
        left_out.extend(&self.left[places]);
        left_out.sort_unstable();
        let scenario = Scenario { left_out, ..self.best.scenario.clone() };
        let outcome = (self.play)(&scenario);
        let Err(violation) = outcome.verdict else { return Some(false) };
        let same = violation.invariant == self.best.violation.invariant;
        if same {
            self.best = FailedRun { scenario, violation, trace: outcome.trace, ..self.best.clone() };
        }
        Some(same)
    }
}
