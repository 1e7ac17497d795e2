//! What a sidecar can know about its lock, and when. Each host watches the lock through every member. The sidecar's own
//! watch goes through one of them, but no test can see which. So an event that has arrived through all of them has also
//! reached the sidecar.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use etcd_client::{EventType, WatchOptions};
use tokio::time::{sleep, timeout};

use super::client::{Client, REQUEST_TIMEOUT};
use crate::etcd::security::LOCK_KEY;
use crate::rig::LockEnd;
use crate::sidecar::Lock;
use crate::{Background, Moment};

/// The pause between the end of a watch and the next one. It is a fraction of the time for which a trial waits until
/// everything works.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// If an event arrives this much later through one member than elsewhere, that route is disturbed. The sidecar's own
/// watch may be disturbed, too.
const PROMPT: Duration = Duration::from_millis(250);

/// The deletion of a key.
#[derive(Clone, Copy, Debug)]
struct Deletion {
    /// The key's `create_revision`.
    term: u64,
    /// When the event was read.
    seen: Moment,
    /// When the watch that reported it was created.
    watched_since: Moment,
}

/// What the watches through one member have reported.
type Route = Arc<Mutex<Vec<Deletion>>>;

/// The watches on one host. Dropping it ends them.
pub struct KeyWatcher {
    routes: Vec<Route>,
    _watches: Vec<Background>,
}

impl KeyWatcher {
    pub fn start(client: &Client) -> Result<Self> {
        let routes: Vec<_> = client.endpoints.iter().map(|_| Route::default()).collect();
        let start = |(endpoint, route): (&String, &Route)| {
            client.spawn(follow(Client { endpoints: vec![endpoint.clone()], ..client.clone() }, Arc::clone(route)))
        };
        Ok(Self { _watches: client.endpoints.iter().zip(&routes).map(start).collect::<Result<_>>()?, routes })
    }
}

/// How the lock of this term ended. `place` is that of the watcher on the leader's host. `None` if no watch has reported
/// the end.
pub fn end_of(term: u64, place: usize, watchers: &[KeyWatcher]) -> Option<LockEnd> {
    let end = |route: &Route| locked(route).iter().find(|deletion| deletion.term == term).copied();
    let gone = watchers.iter().flat_map(|watcher| &watcher.routes).filter_map(end).map(|end| end.seen).min()?;
    let is_prompt = |end: &Deletion| end.watched_since < gone && end.seen.since(gone) <= PROMPT;
    let reports: Option<Vec<_>> = watchers[place].routes.iter().map(|route| end(route).filter(is_prompt)).collect();
    Some(LockEnd { gone, reported: reports.and_then(|reports| reports.iter().map(|end| end.seen).max()) })
}

fn locked(route: &Route) -> MutexGuard<'_, Vec<Deletion>> {
    route.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn follow(client: Client, route: Route) {
    let mut next = 0;
    loop {
        // The cause does not matter: in these tests members die and networks are cut.
        watch(&client, &route, &mut next).await.ok();
        sleep(RETRY_DELAY).await;
    }
}

/// One watch, until it ends. It begins at the revision `next`, and 0 means now.
async fn watch(client: &Client, route: &Route, next: &mut i64) -> Result<()> {
    let options = WatchOptions::new().with_start_revision(*next).with_prev_key();
    let options = if client.lock == Lock::Queue { options.with_prefix() } else { options };
    let mut client = client.connect().await?;
    let mut stream = timeout(REQUEST_TIMEOUT, client.watch(LOCK_KEY, Some(options))).await??;
    let watched_since = Moment::now();
    while let Some(answer) = stream.message().await? {
        let seen = Moment::now();
        if answer.canceled() {
            // The most likely cause is a compaction. The missed events are lost.
            *next = 0;
            bail!("cancelled: {}", answer.cancel_reason());
        }
        for event in answer.events() {
            *next = event.kv().context("an event without its key")?.mod_revision() + 1;
            if let Some(deleted) = event.prev_kv().filter(|_| event.event_type() == EventType::Delete) {
                locked(route).push(Deletion { term: deleted.create_revision().try_into()?, seen, watched_since });
            }
        }
    }
    bail!("etcd ended the watch")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::audit::tests::at;

    /// For each route, its deletions: the term, when it was reported, and since when the watch existed.
    fn watcher(routes: [&[(u64, u64, u64)]; 2]) -> KeyWatcher {
        let deletion = |&(term, seen, since): &_| Deletion { term, seen: at(seen), watched_since: at(since) };
        let routes = routes.map(|route| Arc::new(Mutex::new(route.iter().map(deletion).collect())));
        KeyWatcher { routes: routes.into(), _watches: Vec::new() }
    }

    #[test]
    fn an_event_has_arrived_when_it_has_arrived_by_every_route() {
        let both = [watcher([&[(5, 1004, 1)], &[(5, 1007, 1)]]), watcher([&[(5, 1001, 1)], &[(5, 1002, 1)]])];
        assert_eq!(end_of(5, 0, &both), Some(LockEnd { gone: at(1001), reported: Some(at(1007)) }));
        assert_eq!(end_of(5, 1, &both), Some(LockEnd { gone: at(1001), reported: Some(at(1002)) }));
        assert_eq!(end_of(9, 0, &both), None, "that key still exists");
    }

    #[test]
    fn a_route_that_is_late_silent_or_new_reports_nothing() {
        for route in [&[(5, 1400, 1)][..], &[], &[(5, 1010, 1003)], &[(12, 1010, 1)]] {
            let both = [watcher([&[(5, 1004, 1)], route]), watcher([&[(5, 1001, 1)], &[(5, 1002, 1)]])];
            assert_eq!(end_of(5, 0, &both), Some(LockEnd { gone: at(1001), reported: None }), "{route:?}");
        }
    }
}
