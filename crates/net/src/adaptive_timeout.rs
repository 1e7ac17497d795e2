//! Waits for a store's response by the rule of [`bellwether_types::response_time`].

use std::fmt;
use std::time::Duration;

use bellwether_process::clock;
use bellwether_process::input::HumanDuration;
use bellwether_process::mutex::Mutex;
use bellwether_types::response_time::{OVERTAKEN, ResponseTime, response_limit};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::time::sleep;

/// The pause after a second try has failed, like the longest pause after any failed request.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Remembers the response time of one kind of request. Reads and writes need one each, because a slow disk delays only
/// the writes.
#[derive(Debug, Default)]
pub struct AdaptiveTimeout {
    last: Mutex<ResponseTime>,
}

/// The request was given up. The store may still carry it out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NoResponse {
    waited: Duration,
    is_overtaken: bool,
}

impl AdaptiveTimeout {
    /// Waits for `request`, which is sent only once. While it is overdue, `second_try` looks for another way to the
    /// store, such as a new connection, and returns whether the store has responded there. That gives the request up, so
    /// that the caller can repeat it on the way that works. Several second tries may run at a time.
    pub async fn wait<T, Try: Future<Output = bool>>(
        &self,
        attempt_timeout: Duration,
        request: impl Future<Output = T>,
        second_try: impl FnMut() -> Try,
    ) -> Result<T, NoResponse> {
        let sent = clock::now().boot;
        let (overdue_after, limit) = (self.overdue_after(attempt_timeout), response_limit(attempt_timeout));
        tokio::select! {
            biased;
            response = request => {
                self.last.lock().note(clock::now().boot.since(sent));
                Ok(response)
            }
            () = sleep(limit) => Err(NoResponse { waited: limit, is_overtaken: false }),
            () = get_through(overdue_after, attempt_timeout, second_try) => {
                // The store may be slow for this kind of request alone, so the next one gets more time.
                self.last.lock().note(overdue_after);
                Err(NoResponse { waited: overdue_after, is_overtaken: true })
            }
        }
    }

    /// After which time a request that is sent now is overdue.
    pub fn overdue_after(&self, attempt_timeout: Duration) -> Duration {
        self.last.lock().overdue_after(attempt_timeout)
    }

    /// Whether the last response has taken so long that the next one may well be overdue.
    pub fn is_slow(&self, attempt_timeout: Duration) -> bool {
        self.last.lock().expected_max() > attempt_timeout
    }
}

/// Begins a try after `pause`, and then one in each `interval`, until one of them succeeds.
async fn get_through<Try: Future<Output = bool>>(
    mut pause: Duration,
    interval: Duration,
    mut second_try: impl FnMut() -> Try,
) {
    let mut tries = FuturesUnordered::new();
    loop {
        pause = tokio::select! {
            () = sleep(pause) => {
                tries.push(second_try());
                interval
            }
            Some(has_response) = tries.next() => {
                if has_response {
                    return;
                }
                RETRY_PAUSE.min(interval)
            }
        };
    }
}

impl fmt::Display for NoResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let waited = HumanDuration(Duration::new(self.waited.as_secs(), self.waited.subsec_millis() * 1_000_000));
        write!(f, "no answer within {waited}{}", if self.is_overtaken { OVERTAKEN } else { "" })
    }
}
