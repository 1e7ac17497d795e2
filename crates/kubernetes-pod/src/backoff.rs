//! How long to wait before trying again.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use bellwether_kubernetes_client::{ApiCode, ApiFault};
use bellwether_types::backoff::Backoff;
use bellwether_types::random::Random;

use super::OwnPod;

/// The wait after the first failure. It is short, because most failures are one broken connection.
const FIRST_DELAY: Duration = Duration::from_millis(100);
/// The longest normal wait. The label must be right within 5 s after the API server is back. That time includes two
/// calls, one of which may be lost.
const DELAY_MAX: Duration = Duration::from_secs(1);
/// The longest wait when only a person can solve the problem, or when the API server asks for fewer calls.
const SLOW_DELAY_MAX: Duration = Duration::from_secs(4);
/// The longest wait when a right is missing and that may be intended, for example because labelling is on by default.
const UNREQUESTED_DELAY_MAX: Duration = Duration::from_secs(30);

/// Chooses the waits after failed calls.
pub(super) struct ApiBackoff {
    random: Random,
    asked: bool,
    /// One for each of the three longest waits above. An API server that has just started refuses calls for a moment. A
    /// long outage before that must not lead to a wait of half a minute.
    backoffs: BTreeMap<Duration, Backoff>,
}

impl ApiBackoff {
    /// The pod's name is the random seed, so that two pods do not wait equally long.
    pub(super) fn of(pod: &OwnPod, asked: bool) -> Self {
        let mut hasher = DefaultHasher::new();
        pod.name.hash(&mut hasher);
        Self { random: Random::from_seed(hasher.finish()), asked, backoffs: BTreeMap::new() }
    }

    pub(super) fn after(&mut self, fault: &ApiFault) -> Duration {
        let most = if fault.code == ApiCode::Forbidden && !self.asked {
            UNREQUESTED_DELAY_MAX
        } else if fault.code.needs_a_person() || fault.code == ApiCode::Throttled {
            SLOW_DELAY_MAX
        } else {
            DELAY_MAX
        };
        let wait = self.next(most);
        fault.retry_after.map_or(wait, |asked| wait.max(asked.min(SLOW_DELAY_MAX)))
    }

    /// The wait after a watch that was too short to be useful.
    pub(super) fn next_slow(&mut self) -> Duration {
        self.next(SLOW_DELAY_MAX)
    }

    pub(super) fn reset(&mut self) {
        self.backoffs.clear();
    }

    pub(super) fn between(&mut self, least: Duration, most: Duration) -> Duration {
        self.random.between(least, most)
    }

    fn next(&mut self, max: Duration) -> Duration {
        let backoff = self.backoffs.entry(max).or_insert(Backoff::new(FIRST_DELAY, max));
        backoff.next_random(&mut self.random)
    }
}

#[cfg(test)]
mod tests {
    use bellwether_kubernetes_client::{ApiOperation, ApiServerAccess};

    use super::*;

    fn backoff(asked: bool) -> ApiBackoff {
        let (api_server, name) = (ApiServerAccess::InCluster, "web-0".to_owned());
        ApiBackoff::of(&OwnPod { api_server, name, namespace: None, container: None }, asked)
    }

    fn fault(code: ApiCode) -> ApiFault {
        ApiFault::new(ApiOperation::Patch, code, "no")
    }

    /// The longest of many waits after the same failure. Also checks that the later waits are at least half as long.
    fn longest(backoff: &mut ApiBackoff, code: ApiCode) -> Duration {
        let waits: Vec<_> = (0..50).map(|_| backoff.after(&fault(code))).collect();
        let longest = waits.iter().copied().max().expect("there are fifty waits");
        assert!(waits[20..].iter().all(|wait| *wait >= longest / 2 - FIRST_DELAY), "{waits:?}");
        longest
    }

    #[test]
    fn a_missing_right_is_retried_twice_a_minute_if_the_label_was_not_requested() {
        let unasked = longest(&mut backoff(false), ApiCode::Forbidden);
        assert!((UNREQUESTED_DELAY_MAX * 3 / 4..=UNREQUESTED_DELAY_MAX).contains(&unasked), "{unasked:?}");
        let asked = longest(&mut backoff(true), ApiCode::Forbidden);
        assert!((SLOW_DELAY_MAX * 3 / 4..=SLOW_DELAY_MAX).contains(&asked), "{asked:?}");
        let unavailable = longest(&mut backoff(false), ApiCode::Unavailable);
        assert!((DELAY_MAX * 3 / 4..=DELAY_MAX).contains(&unavailable), "{unavailable:?}");
    }

    #[test]
    fn a_right_that_is_missing_briefly_after_an_outage_is_retried_soon() {
        let mut backoff = backoff(false);
        longest(&mut backoff, ApiCode::Unavailable);
        // An API server that has just started answers like this, until it has read the roles.
        let refused: Duration = (0..4).map(|_| backoff.after(&fault(ApiCode::Forbidden))).sum();
        assert!(refused <= FIRST_DELAY * 15, "{refused:?}");
    }

    #[test]
    fn alternating_faults_do_not_shorten_the_delays() {
        let mut backoff = backoff(true);
        longest(&mut backoff, ApiCode::Unavailable);
        longest(&mut backoff, ApiCode::Throttled);
        let next = backoff.after(&fault(ApiCode::Unavailable)).min(backoff.after(&fault(ApiCode::Throttled)));
        assert!(next >= DELAY_MAX / 2, "{next:?}");
        backoff.reset();
        assert!(
            backoff.after(&fault(ApiCode::Unavailable)) <= FIRST_DELAY,
            "after a reset, the first delay is short again"
        );
    }

    #[test]
    fn the_delay_from_the_server_is_respected_up_to_the_limit() {
        let asks_for = |seconds| {
            let mut fault = fault(ApiCode::Throttled);
            fault.retry_after = Some(Duration::from_secs(seconds));
            fault
        };
        assert!(backoff(true).after(&asks_for(2)) >= Duration::from_secs(2));
        assert!(
            backoff(true).after(&asks_for(3600)) <= SLOW_DELAY_MAX,
            "the label must be corrected soon after the throttling ends"
        );
    }
}
