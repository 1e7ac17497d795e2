//! The log lines and the Kubernetes event about the end of a term.

use std::time::Duration;

use bellwether_election::{KnownLeader, Leaderless, Notice, TermEnd};
use bellwether_process::input::{HumanDuration, printable};
use bellwether_process::timestamps::millis;
use bellwether_types::named::Named as _;
use tracing::{info, warn};

use super::handover::hook_failed;

pub(super) fn ended(leader: &KnownLeader, how: TermEnd, is_deputy: bool) {
    let (term, epoch, ended) = (leader.term.token.0, leader.term.epoch.0, how.as_str());
    let sentence = end_sentence(leader, how, is_deputy);
    if how.is_unplanned() {
        warn!(ended, term, epoch, "{sentence}");
    } else {
        info!(ended, term, epoch, "{sentence}");
    }
}

pub(super) fn replaced(former: &KnownLeader, how: TermEnd, time: Option<Leaderless>) {
    let Some(Leaderless { min, max }) = time else { return };
    let (term, epoch) = (former.term.token.0, former.term.epoch.0);
    let (leaderless_min_ms, leaderless_max_ms) = (millis(min), max.map(millis));
    let sentence = format!("after {}, {}", printable(former.identity.as_str()), leaderless_sentence(time));
    if how.is_unplanned() {
        warn!(leaderless_min_ms, leaderless_max_ms, term, epoch, "{sentence}");
    } else {
        info!(leaderless_min_ms, leaderless_max_ms, term, epoch, "{sentence}");
    }
}

pub(super) fn continued(leaderless: Duration) {
    warn!(
        leaderless_max_ms = millis(leaderless),
        "the same term continues, and nobody led for {}",
        rounded(leaderless)
    );
}

/// The text of the Warning event for this notice, if it needs one. Of a failover, only the successor and the deputy create
/// one, so that a thousand standbys do not repeat it. The deputy may be the only one that knows the cause.
#[must_use]
pub fn warning_event(notice: &Notice) -> Option<String> {
    if let Notice::HookFailed { pause } = notice {
        return Some(hook_failed(*pause));
    }
    let Notice::LeaderReplaced { former, how, time, is_successor, is_deputy } = notice else { return None };
    (how.is_unplanned() && (*is_successor || *is_deputy))
        .then(|| format!("{}; {}", end_sentence(former, *how, *is_deputy), leaderless_sentence(*time)))
}

/// `is_deputy`: this sidecar has released the lock. The store does not show others who did.
pub(super) fn end_sentence(leader: &KnownLeader, how: TermEnd, is_deputy: bool) -> String {
    let name = printable(leader.identity.as_str());
    match how {
        TermEnd::Released => format!("{name} released its lock"),
        TermEnd::Expired => {
            format!("the lock of {name} expired: that leader crashed, hung or could not reach the store")
        }
        TermEnd::ReleasedByDeputy if is_deputy => {
            format!("{name} crashed, hung or was cut off, so this sidecar released its lock")
        }
        TermEnd::ReleasedByDeputy => {
            format!(
                "{name} crashed, hung or was cut off, so its deputy released its lock (or somebody ran bellwether force-release)"
            )
        }
        TermEnd::Unknown => format!("the term of {name} is over, and this sidecar could not see how it ended"),
    }
}

pub(super) fn leaderless_sentence(time: Option<Leaderless>) -> String {
    let Some(Leaderless { min, max }) = time else { return "the time without a leader is unknown".into() };
    match (rounded(min), max.map(rounded)) {
        (min, None) => format!("nobody led for an unknown time, of which this sidecar saw the last {min}"),
        (min, Some(max)) if min == max => format!("nobody led for {max}"),
        (_, Some(max)) => format!("nobody led for up to {max}"),
    }
}

pub(super) fn rounded(time: Duration) -> String {
    match time.as_secs() {
        0 => format!("{}ms", time.as_millis()),
        1..60 => format!("{time:.1?}"),
        seconds => HumanDuration(Duration::from_secs(seconds)).to_string(),
    }
}
