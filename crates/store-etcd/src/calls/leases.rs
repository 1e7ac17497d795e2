//! Grants and revokes leases.

use std::time::Duration;

use bellwether_election::etcd::{Body, CallError, CallErrorKind, CallResult, Header, Response};
use bellwether_types::ids::LeaseId;
use etcd_client::{Client, GetOptions, LeaseGrantOptions};

use crate::error::{call_error, from_client_error, is_lease_exists};
use crate::keys::{ElectionKeys, header};

pub(super) async fn grant(mut client: Client, keys: &ElectionKeys, lease: LeaseId, ttl: Duration) -> CallResult {
    let seconds = i64::try_from(ttl.as_secs()).unwrap_or(i64::MAX);
    match client.lease_grant(seconds, Some(LeaseGrantOptions::new().with_id(lease.0))).await {
        Ok(granted) => granted_answer(header(granted.header())?, granted.ttl()),
        Err(error) if is_lease_exists(&error) => {
            let existing = client.lease_time_to_live(lease.0, None).await.map_err(from_client_error)?;
            granted_answer(linearizable_header(&mut client, keys).await?, existing.granted_ttl())
        }
        Err(error) => Err(from_client_error(error)),
    }
}

/// If the lease has expired in the meantime, `seconds` is not positive.
fn granted_answer(header: Header, seconds: i64) -> CallResult {
    match u64::try_from(seconds) {
        Ok(seconds) if seconds > 0 => {
            Ok(Response { header, body: Body::Granted { ttl: Duration::from_secs(seconds) } })
        }
        _ => Err(call_error(CallErrorKind::LeaseNotFound, "the lease expired while it was granted again")),
    }
}

/// The header of a linearizable read, for answers without a usable revision: errors have no header, and etcd answers a
/// lease's time to live from local state.
async fn linearizable_header(client: &mut Client, keys: &ElectionKeys) -> Result<Header, CallError> {
    let options = GetOptions::new().with_count_only();
    let read = client.get(keys.lock(), Some(options)).await.map_err(from_client_error)?;
    header(read.header())
}

pub(super) async fn revoke(mut client: Client, keys: &ElectionKeys, lease: LeaseId) -> CallResult {
    let header = match client.lease_revoke(lease.0).await {
        Ok(response) => header(response.header())?,
        Err(error) => {
            let error = from_client_error(error);
            if error.kind != CallErrorKind::LeaseNotFound {
                return Err(error);
            }
            linearizable_header(&mut client, keys).await?
        }
    };
    Ok(Response { header, body: Body::Gone })
}
