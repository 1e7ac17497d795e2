//! The runs that this sidecar renews. When it stops, it waits for their ends, so that these can be recorded.

use std::collections::BTreeMap;

use bellwether_jobs::{JobName, RunId};
use bellwether_process::input::HumanDuration;
use bellwether_types::time::Instant;
use tokio::sync::watch;
use tracing::{info, warn};

use super::clock::Clock;

/// JSON logs show this name and users filter by it, so it does not follow the path of the module.
const LOG_TARGET: &str = "bellwether::api::once::running";

/// One per process.
#[derive(Debug)]
pub struct RunningJobs {
    clock: Clock,
    state: watch::Sender<State>,
}

#[derive(Debug, Default)]
struct State {
    /// Each run, and when it is lost without a renewal. Only a job with a record gets here, so their limit applies.
    runs: BTreeMap<JobName, (RunId, Instant)>,
    /// Requests that have no answer yet. Each may begin or end a run.
    requests: usize,
}

/// A request about a run. It has its answer when this is dropped.
pub(super) struct OpenRequest<'a>(&'a RunningJobs);

impl RunningJobs {
    pub(super) fn new(clock: Clock) -> Self {
        Self { clock, state: watch::Sender::default() }
    }

    pub(super) fn open_request(&self) -> OpenRequest<'_> {
        self.state.send_modify(|state| state.requests += 1);
        OpenRequest(self)
    }

    pub(super) fn keep(&self, job: &JobName, run: RunId, until: Instant) {
        let now = (self.clock)().boot;
        self.state.send_modify(|state| {
            state.runs.retain(|_, (_, until)| now < *until);
            state.runs.insert(job.clone(), (run, until));
        });
    }

    pub(super) fn forget(&self, job: &JobName, run: RunId) {
        self.state.send_modify(|state| state.runs.retain(|name, (id, _)| (name, *id) != (job, run)));
    }

    /// Whether [`Self::ended`] would wait.
    pub(super) fn any(&self) -> bool {
        let (now, state) = ((self.clock)().boot, self.state.borrow());
        state.requests > 0 || state.runs.values().any(|(_, until)| now < *until)
    }

    /// Waits until each run has ended or is no longer renewed, but not beyond `deadline`.
    pub async fn ended(&self, deadline: Instant) {
        let (mut changes, mut has_told) = (self.state.subscribe(), false);
        loop {
            let now = (self.clock)().boot;
            let (jobs, wait_until) = {
                let state = changes.borrow_and_update();
                let alive = || state.runs.iter().filter(|(_, (_, until))| now < *until);
                let last = alive().map(|(_, (_, until))| *until).chain((state.requests > 0).then_some(deadline)).max();
                (alive().map(|(job, _)| job.as_str()).collect::<Vec<_>>().join(" "), last)
            };
            let Some(wait_until) = wait_until else { return };
            if now >= deadline {
                if !jobs.is_empty() {
                    warn!(target: LOG_TARGET, jobs, "these jobs have not ended; each is lost unless a new sidecar renews its run in time");
                }
                return;
            }
            if !jobs.is_empty() && !std::mem::replace(&mut has_told, true) {
                info!(target: LOG_TARGET, jobs, "waiting up to {} for running jobs to end", HumanDuration(deadline.since(now)));
            }
            tokio::time::timeout(wait_until.min(deadline).since(now), changes.changed()).await.ok();
        }
    }
}

impl Drop for OpenRequest<'_> {
    fn drop(&mut self) {
        self.0.state.send_modify(|state| state.requests -= 1);
    }
}
