//! The watch for deleted claims and for new members.

use std::time::Duration;

use bellwether_locks::{SessionId, Space, WatchReport};
use bellwether_store::Releases;
use etcd_client::{Event, EventType, WatchFilterType, WatchOptions, WatchStream};
use futures_util::{StreamExt as _, stream};

use super::keys::ClaimKeys;
use crate::pool::{Endpoints, Pool};
use crate::session::Session;
use crate::watch::{next_response, open};

/// A failure moves all calls about names to another endpoint, so a busy one gets as long as for those.
const OPEN_TIMEOUT: Duration = Duration::from_millis(2500);

/// It also ends when calls leave its endpoint. Pings would need eight seconds to show that this one is silent.
pub(super) fn watch<'a>(pool: &'a Pool, keys: &'a ClaimKeys) -> Releases<'a> {
    let next = move |(known, link, [mut deletions, mut joins]): (Endpoints, Session, [WatchStream; 2])| async move {
        let response = tokio::select! {
            response = next_response(&mut deletions) => response,
            response = next_response(&mut joins) => response,
            _ = link.end_of_watches() => return None,
            () = pool.has_left(&known) => return None,
        };
        let response = response.map_err(|error| link.on_failure(error)).ok()?;
        let reports: Vec<_> = response.events().iter().filter_map(|event| report(keys, event)).collect();
        Some((stream::iter(reports), (known, link, [deletions, joins])))
    };
    let reports = move |begun| stream::iter([WatchReport::Began]).chain(stream::unfold(begun, next).flatten());
    stream::once(begin(pool, keys)).flat_map(stream::iter).flat_map(reports).boxed()
}

/// There are two watches, because one for both would also report every claim of a lock or a shard.
async fn begin(pool: &Pool, keys: &ClaimKeys) -> Option<(Endpoints, Session, [WatchStream; 2])> {
    let known = pool.endpoints().await.ok()?;
    let without = |events| WatchOptions::new().with_prefix().with_filters([events]);
    let open = |link: Session| async move {
        // The end of one session can delete more than fits into one response, so etcd may send fragments.
        let deletions = open(&link, &keys.prefix, without(WatchFilterType::NoPut).with_prev_key().with_fragment());
        let members = keys.space(Space::Members);
        let watches = tokio::try_join!(deletions, open(&link, &members, without(WatchFilterType::NoDelete)))?;
        Ok((link, watches.into()))
    };
    match known.in_use().call(OPEN_TIMEOUT, open).await {
        Ok((link, watches)) => Some((known, link, watches)),
        Err(error) => {
            pool.handle_failure(&known, &error).await;
            None
        }
    }
}

fn report(keys: &ClaimKeys, event: &Event) -> Option<WatchReport> {
    let slot = keys.slot_in(event.kv()?.key())?;
    match event.event_type() {
        EventType::Put => WatchReport::of_claim(&slot),
        EventType::Delete => Some(WatchReport::Released(slot, event.prev_kv().map(|kv| SessionId(kv.lease())))),
    }
}
