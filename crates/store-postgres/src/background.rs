//! Work that goes on while no call waits for it.

use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// How long a result waits for a caller, because it may hold a connection. The core repeats a watch within 10 s.
const RESULT_AGE_MAX: Duration = Duration::from_secs(15);

/// Dropping it cancels the work.
pub(super) struct Background<T> {
    result: watch::Receiver<Option<T>>,
    _task: JoinSet<()>,
}

impl<T: Clone + Send + Sync + 'static> Background<T> {
    pub(super) fn start(work: impl Future<Output = T> + Send + 'static) -> Self {
        let ((sender, result), mut task) = (watch::channel(None), JoinSet::new());
        task.spawn(async move {
            sender.send_replace(Some(work.await));
            sleep(RESULT_AGE_MAX).await;
            sender.send_replace(None);
        });
        Self { result, _task: task }
    }

    /// Whether no result can be had any more.
    pub(super) fn has_expired(&self) -> bool {
        self.result.has_changed().is_err()
    }

    /// Any number of callers can wait. They get `None` if the work is cancelled.
    pub(super) fn result(&self) -> impl Future<Output = Option<T>> + use<T> {
        let mut result = self.result.clone();
        async move { result.wait_for(Option::is_some).await.ok()?.clone() }
    }
}
