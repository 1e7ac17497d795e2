//! A watch with a limited duration.

use std::pin::Pin;
use std::time::Duration;

use bellwether_process::clock;
use bellwether_types::time::Instant;
use futures_util::{Stream, StreamExt};
use kube::api::{WatchEvent, WatchParams};
use tokio::time::{Sleep, sleep};

use super::backoff::ApiBackoff;

/// The longest duration of a watch. After it, everything is read again and a new watch is opened, because a connection
/// that was dropped silently reports nothing. Each watch lasts a random time between half of this and all of it, so
/// that sidecars do not reconnect at the same moment.
const WATCH_DURATION_MAX: Duration = Duration::from_secs(60);
/// How long the server may be late in ending a watch. After that, the connection counts as dead.
const END_DELAY_MAX: Duration = Duration::from_secs(5);
/// A watch that ends sooner than this was too short to be useful.
const USEFUL_DURATION_MIN: Duration = Duration::from_secs(10);

/// The duration of the next watch.
#[derive(Clone, Copy)]
pub(super) struct WatchDuration(Duration);

impl WatchDuration {
    pub(super) fn choose(backoff: &mut ApiBackoff) -> Self {
        Self(backoff.between(WATCH_DURATION_MAX / 2, WATCH_DURATION_MAX))
    }

    /// Tells the API server when to end the watch.
    pub(super) fn params(self) -> WatchParams {
        WatchParams::default().timeout(u32::try_from(self.0.as_secs()).expect("a minute at most"))
    }
}

type Changes<K> = Pin<Box<dyn Stream<Item = Result<WatchEvent<K>, kube::Error>> + Send>>;

/// An open watch. It ends after a while: then read everything again and open a new one.
pub(super) struct ObjectWatch<K> {
    changes: Changes<K>,
    /// Ends the watch even when the connection reports nothing.
    over: Pin<Box<Sleep>>,
    opened: Instant,
}

/// A change of a watched object.
pub(super) enum ObjectChange<T> {
    /// The object is new or has changed. This is its current state.
    Updated(T),
    /// The object was deleted, or does not match the selector any more.
    Gone(T),
}

impl<K> ObjectWatch<K> {
    pub(super) fn new(
        changes: impl Stream<Item = Result<WatchEvent<K>, kube::Error>> + Send + 'static,
        duration: WatchDuration,
    ) -> Self {
        Self {
            changes: Box::pin(changes),
            over: Box::pin(sleep(duration.0 + END_DELAY_MAX)),
            opened: clock::now().boot,
        }
    }

    /// The next change. `None` when the watch has ended, for any reason. Cancel-safe.
    pub(super) async fn next(&mut self) -> Option<ObjectChange<K>> {
        loop {
            let event = tokio::select! {
                biased;
                event = self.changes.next() => event?,
                () = self.over.as_mut() => return None,
            };
            match event {
                Ok(WatchEvent::Added(it) | WatchEvent::Modified(it)) => return Some(ObjectChange::Updated(it)),
                Ok(WatchEvent::Deleted(it)) => return Some(ObjectChange::Gone(it)),
                Ok(WatchEvent::Bookmark(_)) => {}
                Ok(WatchEvent::Error(_)) | Err(_) => return None,
            }
        }
    }

    /// Whether the watch was too short to be useful. Then wait before you open the next one.
    pub(super) fn was_short(&self) -> bool {
        clock::now().boot.since(self.opened) < USEFUL_DURATION_MIN
    }
}

#[cfg(test)]
mod tests {
    use futures_util::stream;
    use tokio::time::Instant;

    use super::*;

    #[tokio::test]
    async fn a_silent_watch_ends_after_65_s_at_the_latest() {
        let limit = Duration::from_secs(65);
        let before = Instant::now();
        let mut watch = ObjectWatch::<()>::new(stream::pending(), WatchDuration(WATCH_DURATION_MAX));
        let ends = watch.over.deadline();
        // tokio rounds a deadline up to the next millisecond.
        let latest = Instant::now() + limit + Duration::from_millis(1);
        assert!((before + limit..=latest).contains(&ends), "{:?}", ends - before);
        // So that the test need not wait for a minute.
        watch.over.as_mut().reset(before);
        assert!(watch.next().await.is_none());
    }
}
