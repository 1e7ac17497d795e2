//! The watch for deleted claims.

use std::time::Duration;

use etcd_client::{Event, WatchFilterType, WatchOptions, WatchStream};
use futures_util::{StreamExt as _, stream};

use super::keys::ClaimKeys;
use crate::contract::Releases;
use crate::etcd::endpoint::Session;
use crate::etcd::pool::{Endpoints, Pool};
use crate::etcd::watch::{next_response, open};
use crate::locks::{SessionId, WatchReport};

/// A failure moves all calls about names to another endpoint, so a busy one gets as long as for those.
const OPEN_TIMEOUT: Duration = Duration::from_millis(2500);

/// It also ends when calls leave its endpoint. Pings would need eight seconds to show that this one is silent.
pub(super) fn watch<'a>(pool: &'a Pool, keys: &'a ClaimKeys) -> Releases<'a> {
    let next = move |(known, mut deletions): (Endpoints, WatchStream)| async move {
        let response = tokio::select! {
            response = next_response(&mut deletions) => response.ok()?,
            () = pool.has_left(&known) => return None,
        };
        let reports: Vec<_> = response.events().iter().filter_map(|event| released(keys, event)).collect();
        Some((stream::iter(reports), (known, deletions)))
    };
    let reports = move |begun| stream::iter([WatchReport::Began]).chain(stream::unfold(begun, next).flatten());
    stream::once(begin(pool, keys)).flat_map(stream::iter).flat_map(reports).boxed()
}

async fn begin(pool: &Pool, keys: &ClaimKeys) -> Option<(Endpoints, WatchStream)> {
    let known = pool.endpoints().await.ok()?;
    // The end of one session can delete more than fits into one response, so etcd may send fragments.
    let options =
        &WatchOptions::new().with_prefix().with_filters([WatchFilterType::NoPut]).with_prev_key().with_fragment();
    let open = |link: Session| async move { open(&link, &keys.names, options.clone()).await };
    match known.in_use().call(OPEN_TIMEOUT, open).await {
        Ok(deletions) => Some((known, deletions)),
        Err(error) => {
            pool.handle_failure(&known, &error).await;
            None
        }
    }
}

fn released(keys: &ClaimKeys, event: &Event) -> Option<WatchReport> {
    let by = event.prev_kv().map(|kv| SessionId(kv.lease()));
    Some(WatchReport::Released(keys.slot_in(event.kv()?.key())?, by))
}
