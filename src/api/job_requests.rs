//! Lets the calls to a slow store outlive the HTTP request about a job that began them.
//!
//! Clients wait only a few seconds, and then repeat their request. The repeated request never gets the result of the earlier
//! one, because a client counts its time from its own sending. It waits for that result and then needs only one more call.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use bellwether_jobs::{JOBS_MAX, JobName, RunId};
use bellwether_process::mutex::Mutex;
use bellwether_store::StoreError;
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use crate::jobs::{ANSWER_TIMEOUT, JobError, WaitingClients};

/// Each job can have a run that is renewed, and a start that watches it.
const TASKS_MAX: usize = 2 * JOBS_MAX;

/// One per process.
#[derive(Debug, Default)]
pub(super) struct JobRequests {
    starts: Mutex<BTreeMap<(JobName, RunId), Weak<Start>>>,
    tasks: Mutex<JoinSet<()>>,
}

/// What the requests of one start share.
#[derive(Debug, Default)]
pub(super) struct Start {
    pub(super) clients: WaitingClients,
    turn: Arc<tokio::sync::Mutex<()>>,
}

impl JobRequests {
    pub(super) fn start(&self, job: &JobName, run: RunId) -> Arc<Start> {
        let mut starts = self.starts.lock();
        // A search at each request would cost a crowd more than its calls do.
        if starts.len() >= 2 * TASKS_MAX {
            starts.retain(|_, start| start.strong_count() > 0);
        }
        let known = starts.entry((job.clone(), run)).or_default();
        let start = known.upgrade().unwrap_or_default();
        *known = Arc::downgrade(&start);
        start
    }

    /// Makes the calls after those of the same start. If they have begun in time, they go on to their end.
    pub(super) async fn carry_out<T: Send + 'static>(
        &self,
        start: Arc<Start>,
        calls: impl Future<Output = Result<T, JobError>> + Send + 'static,
    ) -> Result<T, JobError> {
        let result = async {
            let (turn, (tell, result)) = (Arc::clone(&start.turn).lock_owned().await, oneshot::channel());
            self.spawn(async move {
                tell.send(calls.await).ok();
                drop((turn, start));
            })?;
            result.await.map_err(|_dropped| StoreError::Bug("the task of a job's request has ended".into()))?
        };
        in_time(result).await
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> Result<(), StoreError> {
        let mut tasks = self.tasks.lock();
        while tasks.try_join_next().is_some() {}
        if tasks.len() >= TASKS_MAX {
            return Err(StoreError::Unavailable(format!("{TASKS_MAX} requests about jobs already wait for it")));
        }
        tasks.spawn(task);
        Ok(())
    }
}

/// Limits the wait of one HTTP request.
pub(super) async fn in_time<T>(result: impl Future<Output = Result<T, JobError>>) -> Result<T, JobError> {
    tokio::time::timeout(ANSWER_TIMEOUT, result).await.map_err(|_elapsed| late())?
}

pub(super) fn late() -> JobError {
    StoreError::Unavailable(format!("the sidecar's store gave no answer within {ANSWER_TIMEOUT:?}")).into()
}
