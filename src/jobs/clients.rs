//! The clients that wait to learn whether one start may begin. A run that began for nobody would be lost.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bellwether_jobs::JobName;
use tokio::sync::watch;
use tracing::warn;

/// How long a client waits for one response. `bellwether once` gives a sidecar 4 s, and the libraries give it 5 s.
pub const ANSWER_TIMEOUT: Duration = Duration::from_millis(3500);
/// One call to the store must fit into that time, with some room.
const CALL_TIME_MAX: Duration = Duration::from_millis(3300);
/// `bellwether once` and the libraries repeat a request within a second.
const RETURN_TIME: Duration = Duration::from_millis(1500);
/// How a response without a result ends if the run is being taken for its client.
pub const CLAIM_IS_SENT: &str = ", but the run may have been taken for this start";

/// The clients of one start, and whether a claim was sent for them.
#[derive(Debug, Default)]
pub struct WaitingClients {
    count: watch::Sender<usize>,
    is_claimed_for: AtomicBool,
}

struct Waiting<'a>(&'a WaitingClients);

impl WaitingClients {
    /// One more client waits, until the result is dropped.
    pub fn join(&self) -> impl Sized + '_ {
        self.count.send_modify(|count| *count += 1);
        Waiting(self)
    }

    /// Whether a client would learn of a run that begins now, after a read that has taken this long.
    pub(super) async fn can_learn_of_run(&self, job: &JobName, read_time: Duration) -> bool {
        if read_time > CALL_TIME_MAX {
            warn!(%job, "no run begins through this sidecar while a read of its store takes more than {CALL_TIME_MAX:?}");
            return false;
        }
        let has_client =
            tokio::time::timeout(RETURN_TIME, self.count.subscribe().wait_for(|count| *count > 0)).await.is_ok();
        self.is_claimed_for.fetch_or(has_client, Ordering::Relaxed);
        has_client
    }

    /// Whether the run may have been taken for these clients, who must then not give up.
    pub fn is_claimed_for(&self) -> bool {
        self.is_claimed_for.load(Ordering::Relaxed)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.count.send_modify(|count| *count -= 1);
    }
}
