//! The side of those who ask for locks.

use std::sync::Arc;

use bellwether_locks::{
    Counts, Failure, GroupCounts, GroupName, LockEvent, LockName, REPLY_TIMEOUT, Reply, Request, ShardReply,
    ShardRequest, Ticket, UnknownReason,
};
use bellwether_process::clock;
use bellwether_types::time::Instant;
use tokio::sync::oneshot;

use super::state::SharedLocks;
use super::{GroupsJson, HoldersJson, list_groups, list_holders};

/// Asks the locks of this process. Replies that need the store come only while the [driver](super::LockDriver) runs.
#[derive(Clone, Debug)]
pub struct LockClient(pub(super) Arc<SharedLocks>);

/// Cancels a request that has no reply when this is dropped.
struct OpenRequest<'a> {
    shared: &'a SharedLocks,
    ticket: Ticket,
    cancel: LockEvent,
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
            OpenRequest { shared: &self.0, ticket, cancel: LockEvent::Cancel(ticket, name) }
        });
        reply.await.unwrap_or(Reply::Unknown(UnknownReason::Stopping))
    }

    /// The same about shards.
    pub async fn ask_for_shards(&self, request: ShardRequest) -> ShardReply {
        let (sender, reply) = oneshot::channel();
        let _open = self.0.state().map(move |mut state| {
            state.tickets += 1;
            let (ticket, group) = (Ticket(state.tickets), request.group.clone());
            state.open_for_shards.insert(ticket, sender);
            self.0.turn(&mut state, LockEvent::ShardRequest(ticket, request));
            OpenRequest { shared: &self.0, ticket, cancel: LockEvent::CancelShards(ticket, group) }
        });
        reply.await.unwrap_or(ShardReply::Unknown(UnknownReason::Stopping))
    }

    /// Begins the end, but named locks are still granted until [`stop`](Self::stop).
    pub fn drain(&self) {
        self.send(LockEvent::Drain);
    }

    /// Begins the end, or goes on with it. The driver ends when no answer is valid any more.
    pub fn stop(&self) {
        self.send(LockEvent::Stop);
    }

    /// No further answer outlasts this instant, at which the end begins.
    pub fn end_by(&self, deadline: Instant) {
        self.send(LockEvent::EndBy(deadline));
    }

    /// An application that is not healthy gets no shards while another one is.
    pub fn set_health(&self, is_healthy: bool) {
        self.send(LockEvent::Health(is_healthy));
    }

    fn send(&self, event: LockEvent) {
        if let Some(mut state) = self.0.state() {
            self.0.turn(&mut state, event);
        }
    }

    /// For the metrics. `None` before the first request, and after the driver's end.
    pub fn counts(&self) -> Option<Counts> {
        self.0.state().filter(|state| state.tickets > 0).map(|state| state.locks.counts())
    }

    /// The groups of shards that this process has been asked about.
    pub fn group_counts(&self) -> Vec<GroupCounts> {
        self.0.state().map_or_default(|state| state.locks.group_counts(clock::now().boot))
    }

    /// Reads from the store who holds this lock, or all locks. Ends within [`REPLY_TIMEOUT`].
    ///
    /// # Errors
    /// When the store fails, or other lists take all the time.
    pub async fn holders(&self, name: Option<&LockName>) -> Result<HoldersJson, Failure> {
        self.in_turn(list_holders(&*self.0.claims, name, self.0.attempt_timeout)).await
    }

    /// Reads from the store who has the shards of this group, or of all groups.
    ///
    /// # Errors
    /// As [`holders`](Self::holders).
    pub async fn groups(&self, group: Option<&GroupName>) -> Result<GroupsJson, Failure> {
        self.in_turn(list_groups(&*self.0.claims, group, &self.group_counts(), self.0.attempt_timeout)).await
    }

    async fn in_turn<T>(&self, list: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
        let list = async {
            let _turn = self.0.lists.acquire().await;
            list.await
        };
        let late = |_elapsed| Err(Failure::Unavailable("the store has not answered in time".into()));
        tokio::time::timeout(REPLY_TIMEOUT, list).await.unwrap_or_else(late)
    }
}

impl Drop for OpenRequest<'_> {
    fn drop(&mut self) {
        if let Some(mut state) = self.shared.state()
            && (state.open.remove(&self.ticket).is_some() || state.open_for_shards.remove(&self.ticket).is_some())
        {
            self.shared.turn(&mut state, self.cancel.clone());
        }
    }
}
