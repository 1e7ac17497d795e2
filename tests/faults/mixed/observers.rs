//! The pollers of the sidecars, one for each. All use the same boot clock, and their samples are condensed while they
//! run.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Context as _, Result};
use support::{Moment, Poller, PollerOptions};

use super::judge::{LeadershipJudgement, judge};
use super::lane::{ObservedState, SidecarLane};

/// The time from one request to the next. With the delay of waking up it stays below 4 ms.
const INTERVAL: Duration = Duration::from_micros(3500);
/// After this time a request counts as unanswered, so a lane shows silence this much late. A request that was under way
/// while its sidecar was stopped does not count as a long interval: the next request shows the state.
const UNANSWERED: Duration = Duration::from_millis(400);
/// How often new samples are condensed. Up to 15 samples of each sidecar wait meanwhile, and a caller that waits for a
/// leader learns of it up to this much later.
const CONDENSE_EVERY: Duration = Duration::from_millis(50);

/// If a sleep is this much too long, the cause is the machine: other programs use the processors.
const OVERSLEPT: Duration = Duration::from_millis(20);
/// How many of these delays are remembered. These are the newest, and far more than one trial can have.
const OVERSLEPT_MAX: usize = 10_000;

/// How the sidecars are polled.
pub fn polling() -> PollerOptions {
    PollerOptions { interval: INTERVAL, timeout: UNANSWERED, ..PollerOptions::default() }
}

struct ObserverData {
    lanes: Vec<SidecarLane>,
    pollers: Vec<Poller>,
    /// When this process was woken too late, and by how much.
    overslept: VecDeque<(Moment, Duration)>,
    stop: bool,
}

impl ObserverData {
    fn condense(&mut self) {
        for (lane, poller) in self.lanes.iter_mut().zip(&self.pollers) {
            lane.extend(&poller.take());
        }
    }
}

fn locked(book: &Mutex<ObserverData>) -> MutexGuard<'_, ObserverData> {
    book.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The pollers and what they saw. Dropping it ends them.
pub struct Observers {
    book: Arc<Mutex<ObserverData>>,
    thread: Option<JoinHandle<()>>,
}

impl Observers {
    /// Takes over these pollers, each with the identity of its sidecar.
    ///
    /// # Errors
    /// When no thread can be started.
    pub fn start(pollers: Vec<(String, Poller)>) -> Result<Self> {
        let (names, pollers): (Vec<_>, Vec<_>) = pollers.into_iter().unzip();
        let lanes = names.iter().map(|name| SidecarLane::new(name)).collect();
        let book = Arc::new(Mutex::new(ObserverData { lanes, pollers, overslept: VecDeque::new(), stop: false }));
        let theirs = Arc::clone(&book);
        let thread = thread::Builder::new()
            .name("condense what was seen".to_owned())
            .spawn(move || condense(&theirs))
            .context("cannot start the condensing thread")?;
        Ok(Self { book, thread: Some(thread) })
    }

    /// Whether a sidecar has answered 200 to a request that was sent at or after this moment.
    pub fn has_led_since(&self, since: Moment) -> bool {
        locked(&self.book).lanes.iter().any(|lane| lane.has_led_since(since))
    }

    /// The latest state of each sidecar, in the order of the lanes.
    pub fn states(&self) -> Vec<(String, Option<ObservedState>)> {
        let book = locked(&self.book);
        book.lanes.iter().map(|lane| (lane.name.clone(), lane.spans.last().map(|span| span.state))).collect()
    }

    /// Waits until `is_so`. Returns false at the deadline.
    pub fn wait_for(&self, deadline: Moment, is_so: impl Fn(&Self) -> bool) -> bool {
        while !is_so(self) {
            if deadline.passed() {
                return false;
            }
            thread::sleep(deadline.remaining().min(CONDENSE_EVERY));
        }
        true
    }

    /// Judges all samples so far.
    pub fn judge(&self) -> LeadershipJudgement {
        let mut book = locked(&self.book);
        book.condense();
        judge(&book.lanes.iter().collect::<Vec<_>>())
    }

    /// For how long in total the machine has let this process wait between these moments. Sidecars and etcd wait
    /// likewise.
    pub fn held_up(&self, since: Moment, until: Moment) -> Duration {
        let book = locked(&self.book);
        book.overslept.iter().filter(|(woken, _)| since < *woken && *woken <= until).map(|(_, by)| *by).sum()
    }

    /// Everything seen so far.
    pub fn lanes(&self) -> Vec<SidecarLane> {
        let mut book = locked(&self.book);
        book.condense();
        book.lanes.clone()
    }
}

impl Drop for Observers {
    fn drop(&mut self) {
        locked(&self.book).stop = true;
        if let Some(thread) = self.thread.take() {
            // The thread's own panic has been printed already.
            thread.join().ok();
        }
    }
}

fn condense(shared: &Mutex<ObserverData>) {
    loop {
        {
            let mut book = locked(shared);
            if book.stop {
                return;
            }
            book.condense();
        }
        let due = Moment::now().after(CONDENSE_EVERY);
        thread::sleep(CONDENSE_EVERY);
        let woken = Moment::now();
        let late = woken.since(due);
        if late > OVERSLEPT {
            let mut book = locked(shared);
            book.overslept.push_back((woken, late));
            if book.overslept.len() > OVERSLEPT_MAX {
                book.overslept.pop_front();
            }
        }
    }
}
