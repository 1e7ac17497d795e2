//! The side of those who ask for locks.

use std::sync::Arc;

use tokio::sync::oneshot;

use super::state::SharedLocks;
use super::{
    Counts, Doubt, Failure, HoldersJson, LockEvent, LockName, REPLY_TIMEOUT, Reply, Request, Ticket, list_holders,
};

/// Asks the locks of this process. Replies that need the store come only while the [driver](super::LockDriver) runs.
#[derive(Clone, Debug)]
pub struct LockClient(pub(super) Arc<SharedLocks>);

/// Cancels a request that has no reply when this is dropped.
struct OpenRequest<'a> {
    shared: &'a SharedLocks,
    ticket: Ticket,
    name: LockName,
}

impl LockClient {
    /// Waits for the reply. To drop the future cancels the request.
    pub async fn ask(&self, request: Request) -> Reply {
        let (sender, reply) = oneshot::channel();
        let _open = self.0.state().map(move |mut state| {
            state.tickets += 1;
            let (ticket, name) = (Ticket(state.tickets), request.name.clone());
            state.open.insert(ticket, sender);
            self.0.turn(&mut state, LockEvent::Request(ticket, request));
            OpenRequest { shared: &self.0, ticket, name }
        });
        reply.await.unwrap_or(Reply::Unknown(Doubt::Stopping))
    }

    /// Begins the end. The driver ends when no answer is valid any more.
    pub fn stop(&self) {
        if let Some(mut state) = self.0.state() {
            self.0.turn(&mut state, LockEvent::Stop);
        }
    }

    /// For the metrics. `None` before the first request, and after the driver's end.
    pub fn counts(&self) -> Option<Counts> {
        self.0.state().filter(|state| state.tickets > 0).map(|state| state.locks.counts())
    }

    /// Reads from the store who holds this lock, or all locks. Ends within [`REPLY_TIMEOUT`].
    ///
    /// # Errors
    /// When the store fails, or other lists take all the time.
    pub async fn holders(&self, name: Option<&LockName>) -> Result<HoldersJson, Failure> {
        let list = async {
            let _turn = self.0.lists.acquire().await;
            list_holders(&*self.0.claims, name, self.0.attempt_timeout).await
        };
        let late = |_elapsed| Err(Failure::Unavailable("the store has not answered in time".into()));
        tokio::time::timeout(REPLY_TIMEOUT, list).await.unwrap_or_else(late)
    }
}

impl Drop for OpenRequest<'_> {
    fn drop(&mut self) {
        if let Some(mut state) = self.shared.state()
            && state.open.remove(&self.ticket).is_some()
        {
            self.shared.turn(&mut state, LockEvent::Cancel(self.ticket, self.name.clone()));
        }
    }
}
