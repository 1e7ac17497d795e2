//! What a sidecar can know about its lock, and when. Each host watches the lock key through every member. The sidecar's
//! own watch goes through one of them, but no test can see which. So news that has arrived through all of them has also
//! reached the sidecar.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use etcd_client::{EventType, WatchOptions};
use support::Moment;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use crate::access::EtcdAccess;
use crate::group::LOCK_KEY;

/// How long the creation of a watch may take.
const PATIENCE: Duration = Duration::from_millis(800);
/// The pause between the end of a watch and the next one. It is a fraction of the time for which a trial waits until
/// everything works.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// If news arrives this much later through one member than elsewhere, that route is disturbed. The sidecar's own watch
/// may be disturbed, too.
const PROMPT: Duration = Duration::from_millis(250);

/// A deletion of the lock key.
#[derive(Clone, Copy, Debug)]
struct KeyDeletion {
    revision: i64,
    /// When the event was read.
    seen: Moment,
    /// When the watch that reported it was created.
    watched_since: Moment,
}

/// The watches through one member: the current one and those before it.
#[derive(Debug, Default)]
struct Route {
    deletions: Vec<KeyDeletion>,
    /// The revision at which the next watch begins. 0 means now.
    next: i64,
}

impl Route {
    /// The deletion of the lock key that was created at this revision.
    fn end_of(&self, term: i64) -> Option<&KeyDeletion> {
        self.deletions.iter().find(|deletion| deletion.revision > term)
    }
}

/// How the lock key of a reign ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyEnd {
    /// When a watch first reported the deletion. The deletion itself was no later.
    pub gone: Moment,
    /// When all watches on the leader's host had reported it. `None` if one of them was disturbed.
    pub news: Option<Moment>,
}

/// The watches on one host. Dropping it ends them.
pub struct KeyWatcher {
    routes: Arc<Mutex<Vec<Route>>>,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl KeyWatcher {
    /// Watches through each of these endpoints. The sockets belong to the network of the caller.
    ///
    /// # Errors
    /// When no thread can be started.
    pub fn start(endpoints: Vec<String>, access: EtcdAccess) -> Result<Self> {
        let routes = Arc::new(Mutex::new(endpoints.iter().map(|_| Route::default()).collect()));
        let theirs = Arc::clone(&routes);
        let (stop, stopped) = oneshot::channel();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let follow = async move {
            let mut ways = tokio::task::JoinSet::new();
            for (place, endpoint) in endpoints.into_iter().enumerate() {
                ways.spawn(follow(endpoint, access.clone(), Arc::clone(&theirs), place));
            }
            // Ends when the sender is dropped or sends.
            stopped.await.ok();
        };
        let thread = thread::Builder::new()
            .name("witness".to_owned())
            .spawn(move || runtime.block_on(follow))
            .context("cannot start a witness's thread")?;
        Ok(Self { routes, stop: Some(stop), thread: Some(thread) })
    }
}

impl Drop for KeyWatcher {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            // The thread's own panic has been printed already.
            thread.join().ok();
        }
    }
}

/// How the lock key of this term ended. `place` is the index of the witness on the leader's host. `None` if no watch
/// has reported the end.
pub fn end_of(term: u64, place: usize, witnesses: &[&KeyWatcher]) -> Option<KeyEnd> {
    let term = i64::try_from(term).ok()?;
    let routes: Vec<_> = witnesses.iter().map(|witness| locked(&witness.routes)).collect();
    let ends = || routes.iter().flat_map(|routes| routes.iter()).filter_map(|route| route.end_of(term));
    let revision = ends().map(|end| end.revision).min()?;
    let gone = ends().filter(|end| end.revision == revision).map(|end| end.seen).min()?;
    let heard = |route: &Route| {
        let end = route.end_of(term).filter(|end| end.revision == revision)?;
        (end.watched_since < gone && end.seen.since(gone) <= PROMPT).then_some(end.seen)
    };
    let news: Option<Vec<Moment>> = routes[place].iter().map(heard).collect();
    Some(KeyEnd { gone, news: news.and_then(|news| news.into_iter().max()) })
}

fn locked(routes: &Mutex<Vec<Route>>) -> MutexGuard<'_, Vec<Route>> {
    routes.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn follow(endpoint: String, access: EtcdAccess, routes: Arc<Mutex<Vec<Route>>>, place: usize) {
    loop {
        // The cause does not matter: in these tests members die and networks are cut.
        watch(&endpoint, &access, &routes, place).await.ok();
        sleep(RETRY_DELAY).await;
    }
}

/// One watch, until it ends.
async fn watch(endpoint: &str, access: &EtcdAccess, routes: &Mutex<Vec<Route>>, place: usize) -> Result<()> {
    let mut client = access.connect(&[endpoint.to_owned()]).await?;
    let next = locked(routes)[place].next;
    let options = WatchOptions::new().with_start_revision(next);
    let mut stream = timeout(PATIENCE, client.watch(LOCK_KEY, Some(options))).await??;
    let watched_since = Moment::now();
    while let Some(answer) = stream.message().await? {
        let seen = Moment::now();
        let mut routes = locked(routes);
        if answer.canceled() {
            // The most likely cause is a compaction. The missed events are lost.
            routes[place].next = 0;
            bail!("cancelled: {}", answer.cancel_reason());
        }
        for event in answer.events() {
            let revision = event.kv().context("an event without its key")?.mod_revision();
            ensure!(revision > 0, "an event without its revision");
            routes[place].next = revision + 1;
            if event.event_type() == EventType::Delete {
                routes[place].deletions.push(KeyDeletion { revision, seen, watched_since });
            }
        }
    }
    bail!("etcd ended the watch")
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(millis: u64) -> Moment {
        Moment::from_nanos(millis * 1_000_000)
    }

    /// A witness whose routes reported these deletions: the revision, when it was reported, and since when the watch
    /// existed.
    fn witness(ways: &[&[(i64, u64, u64)]]) -> KeyWatcher {
        let deletion = |(revision, seen, since): &(i64, u64, u64)| KeyDeletion {
            revision: *revision,
            seen: at(*seen),
            watched_since: at(*since),
        };
        let route = |way: &&[(i64, u64, u64)]| Route { deletions: way.iter().map(deletion).collect(), next: 0 };
        KeyWatcher { routes: Arc::new(Mutex::new(ways.iter().map(route).collect())), stop: None, thread: None }
    }

    #[test]
    fn news_has_come_when_it_has_come_by_every_way() {
        let (a, b) = (witness(&[&[(9, 1004, 1)], &[(9, 1007, 1)]]), witness(&[&[(9, 1001, 1)], &[(9, 1002, 1)]]));
        assert_eq!(end_of(5, 0, &[&a, &b]), Some(KeyEnd { gone: at(1001), news: Some(at(1007)) }));
        assert_eq!(end_of(5, 1, &[&a, &b]), Some(KeyEnd { gone: at(1001), news: Some(at(1002)) }));
        assert_eq!(end_of(9, 0, &[&a, &b]), None, "that key still exists");
    }

    #[test]
    fn a_way_that_is_late_silent_or_new_brings_no_news() {
        let b = witness(&[&[(9, 1001, 1)], &[(9, 1002, 1)]]);
        for way in [&[(9, 1400, 1)][..], &[], &[(9, 1010, 1003)], &[(12, 1010, 1)]] {
            let a = witness(&[&[(9, 1004, 1)], way]);
            assert_eq!(end_of(5, 0, &[&a, &b]), Some(KeyEnd { gone: at(1001), news: None }), "{way:?}");
        }
    }
}
