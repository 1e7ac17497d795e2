//! The clients that wait to learn whether one start may begin. A run that began for nobody would be lost.

use std::time::Duration;

use tokio::sync::watch;

/// `bellwether once` and the libraries repeat a request within a second.
const RETURN_TIME: Duration = Duration::from_millis(1500);

/// Counts them.
#[derive(Debug, Default)]
pub struct WaitingClients(watch::Sender<usize>);

struct Waiting<'a>(&'a WaitingClients);

impl WaitingClients {
    /// One more client waits, until the result is dropped.
    pub fn join(&self) -> impl Sized + '_ {
        self.0.send_modify(|count| *count += 1);
        Waiting(self)
    }

    pub(super) async fn has_any_soon(&self) -> bool {
        tokio::time::timeout(RETURN_TIME, self.0.subscribe().wait_for(|count| *count > 0)).await.is_ok()
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.0.send_modify(|count| *count -= 1);
    }
}
