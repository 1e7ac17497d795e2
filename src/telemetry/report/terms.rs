//! The log lines and the Kubernetes event about the end of a term.

use std::time::Duration;

use bellwether_election::{KnownLeader, Leaderless, Notice, TermEnd};
use bellwether_process::input::{HumanDuration, printable};
use bellwether_process::timestamps::millis;
use bellwether_types::named::Named as _;
use tracing::{info, warn};

use super::handover::hook_failed;

pub(super) fn ended(leader: &KnownLeader, how: TermEnd) {
    let (term, epoch, ended) = (leader.term.token.0, leader.term.epoch.0, how.as_str());
    let sentence = end_sentence(leader, how);
    if how.is_unplanned() {
        warn!(ended, term, epoch, "{sentence}");
    } else {
        info!(ended, term, epoch, "{sentence}");
    }
}

pub(super) fn replaced(former: &KnownLeader, how: TermEnd, time: Option<Leaderless>) {
    let (term, epoch) = (former.term.token.0, former.term.epoch.0);
    let (leaderless_min_ms, leaderless_max_ms) =
        (time.map(|it| millis(it.min)), time.and_then(|it| it.max).map(millis));
    let sentence = format!("after {}, {}", printable(former.identity.as_str()), leaderless_sentence(how, time));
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
        .then(|| format!("{}; {}", end_sentence(former, *how), leaderless_sentence(*how, *time)))
}

pub(super) fn end_sentence(leader: &KnownLeader, how: TermEnd) -> String {
    let name = printable(leader.identity.as_str());
    match how {
        TermEnd::Released => format!("{name} released its lock"),
        TermEnd::Expired => {
            format!("the lock of {name} expired: that leader crashed, hung or could not reach the store")
        }
        TermEnd::ReleasedByDeputy => {
            format!("{name} fell silent, and its lock was released by a deputy or by bellwether force-release")
        }
        TermEnd::Unknown => format!("the term of {name} is over, and this sidecar could not see how it ended"),
    }
}

pub(super) fn leaderless_sentence(how: TermEnd, time: Option<Leaderless>) -> String {
    let Some(Leaderless { min, max }) = time else { return "the time without a leader is unknown".into() };
    match (rounded(min), max.map(rounded)) {
        (min, None) => format!("nobody led for an unknown time, of which this sidecar saw the last {min}"),
        (min, Some(max)) if min == max => format!("nobody led for {max}"),
        (min, Some(max)) if how.is_unplanned() => {
            format!("nobody led for up to {max} (since that leader's last sign of life), and for at least {min}")
        }
        (min, Some(max)) => format!("nobody led for {min} to {max}"),
    }
}

pub(super) fn rounded(time: Duration) -> String {
    match time.as_secs() {
        0 => format!("{}ms", time.as_millis()),
        1..60 => format!("{time:.1?}"),
        seconds => HumanDuration(Duration::from_secs(seconds)).to_string(),
    }
}
