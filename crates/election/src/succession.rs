//! A handover to a named candidate, the *successor*. An operator names it, or `--prefer-after` does, or a leader whose
//! pod cannot serve or is a Job's, or that has no worker.
//!
//! The leader first makes sure that the successor can lead. Then it stands down as usual, and its release names the
//! successor. The other candidates let that one claim first. None of this affects safety: the store still lets only one
//! claim win.

use std::time::Duration;

use bellwether_types::ids::{Identity, Priority, Term};
use bellwether_types::protections::Sabotage;
use bellwether_types::response_time::ResponseTime;

use super::readiness::Readiness;

/// How long the other candidates leave a free lock to the successor. A claim takes milliseconds, so after this time the
/// successor has most likely died.
pub(super) fn successor_timeout() -> Duration {
    if Sabotage::NoSuccessorWait.is_on() { Duration::ZERO } else { Duration::from_secs(1) }
}

/// How long a leader tries to find out whether a candidate can lead. A standby without a watch reads once a second.
pub const SUCCESSOR_CHECK_TIMEOUT: Duration = Duration::from_secs(2);
/// The same with a slow store. An operator waits for the result.
pub const SUCCESSOR_CHECK_TIMEOUT_MAX: Duration = Duration::from_secs(20);

/// In PostgreSQL, the invitation and the acceptance each take a write, a notification and a read.
pub(super) fn successor_check_timeout(response_time: ResponseTime) -> Duration {
    response_time.expected_max().saturating_mul(6).clamp(SUCCESSOR_CHECK_TIMEOUT, SUCCESSOR_CHECK_TIMEOUT_MAX)
}

/// The progress of a handover, as far as the lock must know it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Successor {
    /// Find out whether this candidate can lead, and report that.
    Proposed(Identity),
    /// Name this candidate in the release.
    Named(Identity),
}

/// A standby that can lead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Standby {
    pub(super) identity: Identity,
    pub(super) priority: Priority,
    pub(super) readiness: Readiness,
    pub(super) has_worker: bool,
    /// It is another number after the standby was restarted.
    pub(super) registration: u64,
}

/// The answer to [`Event::HandOver`](super::Event::HandOver).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct HandoverAnswer {
    /// The number of that request.
    pub request: u64,
    /// The term that this candidate gives up, or why it does not.
    pub result: Result<Term, HandoverRefusal>,
}

/// Why a leader does not hand over to a candidate.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum HandoverRefusal {
    /// This candidate does not lead.
    NotLeading,
    /// The leader itself was named.
    IsLeader,
    /// etcd has no key of that candidate.
    NotInLine,
    /// In a queue, this other candidate is next.
    NotNext(Identity),
    /// The candidate has not accepted in time.
    NotAccepted,
    /// etcd has not answered in time.
    NoAnswer,
}

impl HandoverRefusal {
    /// The cause and the fix, for people. `to` is the named candidate.
    #[must_use]
    pub fn sentence(&self, to: &Identity) -> String {
        const CAUSES: &str = "no sidecar has that name, or it cannot lead: its application is not healthy, or it has \
                              --never-lead. `bellwether status` in its container says which";
        match self {
            Self::NotLeading => "this sidecar does not lead any more".to_owned(),
            Self::IsLeader => format!("{to} is the leader already; name another candidate"),
            Self::NotInLine => format!("{to} is not in line; {CAUSES}. In a queue, a Job's pod is never in line"),
            Self::NotNext(next) => format!("in a queue only the next in line can take over, and that is {next}"),
            Self::NotAccepted => format!(
                "{to} has not accepted in time; it or this sidecar is cut off from the store, it has \
                 died, it waits after a deletion in the store or for the end of its earlier work, {CAUSES}"
            ),
            Self::NoAnswer => "etcd has not shown the candidates in time; try again".to_owned(),
        }
    }
}
