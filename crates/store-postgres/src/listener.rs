//! Opens connections that listen for notifications.

use std::slice;
use std::sync::Arc;
use std::time::Duration;

use bellwether_process::clock;
use bellwether_process::mutex::Mutex;
use bellwether_store::formats::claim::short_hash;
use bellwether_types::response_time::response_limit;
use bellwether_types::time::Instant;
use tokio::time::timeout;

use super::background::Background;
use super::connector::Connected;
use super::failure::{PostgresError, within};
use super::link::Link;

/// How long the test of notifications waits, on top of one response time. They arrive by then, or never.
const TEST_TIMEOUT: Duration = Duration::from_secs(1);
/// After this many failed tests in a row there is a pause. One can fail because a machine is busy.
const TESTS_MAX: u8 = 3;
/// Each test leaves a `LISTEN` on one of a pooler's connections. PgBouncer replaces them after this time.
const TEST_PAUSE: Duration = Duration::from_hours(1);
/// Connecting and the test take up to ten round trips. The core waits as long for a watch that is silent.
const OPEN_TIMEOUT: Duration = Duration::from_mins(1);
const NOT_PASSED_ON: &str = "notifications do not arrive, as with a pooler in transaction mode; for faster handovers \
                             connect directly, or in session mode";

pub(super) struct Listener {
    test: Arc<PoolerTest>,
    /// The core drops a watch that stays silent. Its next watch takes over the connection that is being opened.
    opening: Mutex<Option<Background<Connected>>>,
}

struct PoolerTest {
    /// A channel that only this listener uses.
    channel: String,
    /// How many tests in a row have not succeeded, and when the last one ended.
    failed_tests: Mutex<Option<(u8, Instant)>>,
}

/// Names of channels have at most 63 bytes, so a hash stands for the name. All versions must agree on it.
pub(super) fn channel(name: &str) -> String {
    format!("bellwether_{}", short_hash(name))
}

impl Listener {
    /// No other listener may have this `id`.
    pub(super) fn new(id: &str) -> Self {
        let test = PoolerTest { channel: channel(id), failed_tests: Mutex::new(None) };
        Self { test: Arc::new(test), opening: Mutex::new(None) }
    }

    /// Returns a connection that listens. All calls must name the same channel.
    pub(super) async fn listen(&self, link: &Link, channel: &str) -> Connected {
        let (test, link, channel) = (Arc::clone(&self.test), link.clone(), channel.to_owned());
        let open = async move { within(OPEN_TIMEOUT, test.open(&link, &channel)).await };
        self.opening.lock().take_if(|opening| opening.has_expired());
        let result = self.opening.lock().get_or_insert_with(|| Background::start(open)).result();
        let result = result.await;
        *self.opening.lock() = None;
        result.unwrap_or_else(|| Err(PostgresError::passing("connection closed")))
    }
}

impl PoolerTest {
    /// Tests whether a notification from another connection arrives. A pooler in transaction mode accepts `LISTEN`, but
    /// then gives the notifications to whoever uses its connection next. So the test has a channel of its own, and
    /// only its own payload counts.
    async fn open(&self, link: &Link, channel: &str) -> Connected {
        let now = clock::now().boot;
        let failed = match *self.failed_tests.lock() {
            Some((TESTS_MAX.., at)) if now.since(at) < TEST_PAUSE => return Err(PostgresError::passing(NOT_PASSED_ON)),
            earlier => earlier.map_or(0, |(count, _)| count),
        };
        let primary = link.connector.second_connection().await?;
        let (session, test, began) = (&primary.session, &self.channel, clock::now().boot);
        let attempt_timeout = link.database.settings.set_up_timeout();
        let limit = response_limit(attempt_timeout);
        within(limit, session.execute(&format!("LISTEN {test}"))).await?;
        let response_time = clock::now().boot.since(began);
        let payload = format!("{test} {}", now.nanos());
        link.notify(test, slice::from_ref(&payload), attempt_timeout).await?;
        let arrives = async {
            while !session.notified().await?.contains(&payload) {}
            Ok::<_, PostgresError>(())
        };
        let Ok(result) = timeout(TEST_TIMEOUT + response_time, arrives).await else {
            *self.failed_tests.lock() = Some((failed.saturating_add(1), clock::now().boot));
            within(limit, session.execute(&format!("UNLISTEN {test}"))).await?;
            return Err(PostgresError::passing(NOT_PASSED_ON));
        };
        result?;
        *self.failed_tests.lock() = None;
        within(limit, session.execute(&format!("LISTEN {channel}; UNLISTEN {test}"))).await?;
        Ok(primary)
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_name_of_a_channel_stays_the_same() {
        assert_eq!(super::channel("default/web"), "bellwether_82b3ade9d00cd1642a4d420e670d6cd9");
    }
}
