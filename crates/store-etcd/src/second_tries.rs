//! When a call that is sent only once gives up on its endpoint. Each step has its own limit: connecting, logging in and
//! every request. A read would overtake a call of several steps even in a healthy etcd.

use std::sync::Arc;
use std::time::Duration;

use bellwether_election::etcd::{CallError, CallErrorKind};
use bellwether_net::adaptive_timeout::AdaptiveTimeout;
use bellwether_process::clock;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;

use super::channel::Channel;
use super::connection::Connection;
use super::error::call_error;

/// After a stall, etcd responds to all waiting requests in any order. A read must be this far ahead to have overtaken.
const LEAD_MAX: Duration = Duration::from_millis(100);

/// A member that is busy with logins delays everything, and a login is no faster for being awaited elsewhere. So a member
/// that has sent anything on its connection is left only after a silence of this many attempt timeouts.
const SILENT_TIMEOUTS_MAX: u32 = 3;

/// The gRPC methods that may wait for etcd's disk.
const WRITE_METHODS: [&str; 4] = ["/Txn", "/Put", "/LeaseGrant", "/LeaseRevoke"];

/// The second tries for the calls to one endpoint.
pub(super) struct SecondTries {
    own: Arc<Channel>,
    others: Vec<Arc<Channel>>,
    reads: AdaptiveTimeout,
    writes: AdaptiveTimeout,
}

impl SecondTries {
    pub(super) fn new(own: &Arc<Channel>, all: &[Arc<Channel>]) -> Self {
        let others = all.iter().filter(|it| !Arc::ptr_eq(it, own)).cloned().collect();
        Self { own: Arc::clone(own), others, reads: AdaptiveTimeout::default(), writes: AdaptiveTimeout::default() }
    }

    /// The request's own endpoint gets a second try too: a member loses what it has forwarded to a former leader.
    pub(super) async fn wait_for_response<T>(
        &self,
        attempt_timeout: Duration,
        method: &str,
        response: impl Future<Output = Result<T, CallError>>,
    ) -> Result<T, CallError> {
        let timeout = if WRITE_METHODS.iter().any(|it| method.ends_with(it)) { &self.writes } else { &self.reads };
        let second_try = || is_any_healthy(self.others.iter().chain([&self.own]), attempt_timeout);
        let waited = timeout.wait(attempt_timeout, response, second_try).await;
        waited.map_err(|none| call_error(CallErrorKind::Timeout, none.to_string()))?
    }

    /// Whether the member of this connection seems to be out of order, while another endpoint works.
    pub(super) async fn is_other_better(&self, connection: &Connection, attempt_timeout: Duration) -> bool {
        is_out_of_order(connection, attempt_timeout)
            && is_any_healthy(self.others.iter(), attempt_timeout).await
            && is_out_of_order(connection, attempt_timeout)
    }
}

pub(super) fn is_out_of_order(connection: &Connection, attempt_timeout: Duration) -> bool {
    connection.has_no_leader() || !connection.has_read_within(attempt_timeout.saturating_mul(SILENT_TIMEOUTS_MAX))
}

async fn is_any_healthy(channels: impl Iterator<Item = &Arc<Channel>>, attempt_timeout: Duration) -> bool {
    let began = clock::now().boot;
    // A check that is older than the overdue request would prove nothing by finishing first.
    let checks: FuturesUnordered<_> = channels.map(|channel| channel.is_healthy(attempt_timeout / 4)).collect();
    let is_healthy = checks.any(std::future::ready).await;
    tokio::time::sleep(clock::now().boot.since(began).min(LEAD_MAX)).await;
    is_healthy
}
