//! Finds out whether the endpoints belong to one etcd. Two etcds would each give out the same run.
//!
//! Ids prove nothing: all etcds with default flags have the same ones. So a new key, the mark, is written through one
//! endpoint and read from the others. The reads are linearizable, so a member that lags cannot miss it.

use std::sync::Arc;

use etcd_client::PutOptions;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;

use super::call::call_at;
use crate::election::{CallError, CallErrorKind};
use crate::etcd::endpoint::Endpoint;
use crate::etcd::error::call_error;
use crate::random::random;

/// Longer than a request about a job may take. Then etcd removes the mark, also if this process has died.
const MARK_TTL_SECONDS: i64 = 10;

/// An endpoint that belongs to another etcd than the first one. Endpoints that fail are left out.
///
/// As in the election, it is enough that more than half of the endpoints belong to the first one's etcd: only one etcd
/// can have that many. So a silent member delays no start.
pub(super) async fn foreign_endpoint<'a>(
    endpoints: &'a [Arc<Endpoint>],
    prefix: &str,
) -> Result<Option<&'a Endpoint>, CallError> {
    let Some((first, others)) = endpoints.split_first().filter(|(_, others)| !others.is_empty()) else {
        return Ok(None);
    };
    let mark = &write_mark(first, prefix).await?;
    let mut reads: FuturesUnordered<_> =
        others.iter().map(|other| async move { (other, has_key(other, mark).await) }).collect();
    let (mut with_mark, mut foreign) = (1, None);
    while let Some((other, read)) = reads.next().await {
        match read {
            Ok(true) => with_mark += 1,
            Ok(false) => foreign = Some(other.as_ref()),
            Err(_down) => {}
        }
        if with_mark * 2 > endpoints.len() {
            return Ok(None);
        }
    }
    // The mark expires if this machine is paused.
    if foreign.is_some() && !has_key(first, mark).await? {
        return Err(call_error(CallErrorKind::Timeout, "the comparison of the endpoints took too long"));
    }
    Ok(foreign)
}

/// Returns the key. It is among the jobs, because the user may have no other permission. With `~` it is no job's name
/// and sorts after all of them, so it pushes none out of a list. Two etcds can grant the same lease, so it also has a random number.
async fn write_mark(endpoint: &Endpoint, prefix: &str) -> Result<String, CallError> {
    let granted = call_at(endpoint, |mut client| async move { client.lease_grant(MARK_TTL_SECONDS, None).await });
    let lease = granted.await?.id();
    let mark = format!("{prefix}~{:016x}-{lease:x}", random());
    let (key, options) = (mark.as_str(), || Some(PutOptions::new().with_lease(lease)));
    call_at(endpoint, |mut client| async move { client.put(key, "", options()).await }).await?;
    Ok(mark)
}

async fn has_key(endpoint: &Endpoint, key: &str) -> Result<bool, CallError> {
    let found = call_at(endpoint, |mut client| async move { client.get(key, None).await }).await?;
    Ok(!found.kvs().is_empty())
}
