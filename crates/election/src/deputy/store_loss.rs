//! A deputy says that it does not reach the store. The store may be down for all, and the deputy is only the first to
//! notice. A dismissal would then wait in the store, and nobody could release the lock if the leader were lost too. So the
//! leader keeps that deputy until it has had another answer from the store, and sends a read for that.

use std::time::Duration;

use bellwether_types::time::Instant;

use super::Standing;

/// A person is told when only the deputy has lacked the store for this long. After an outage it connects sooner.
const REPORT_AFTER: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StoreLoss {
    /// The deputy reaches the store, or the leader does not either.
    None,
    /// The leader heard of the loss at this instant, and no later request has had a response.
    MayBeOutage(Instant),
    /// The store has answered the leader since. The instant is when the leader heard of the loss.
    OfDeputy(Instant),
    /// The same, and a person was told.
    Reported,
}

impl StoreLoss {
    /// Returns whether to tell a person now.
    pub(super) fn advance(&mut self, now: Instant, deputy_lacks_store: bool, me: Standing) -> bool {
        let since = self.in_doubt_since().unwrap_or(now);
        *self = match *self {
            _ if !deputy_lacks_store => Self::None,
            Self::None | Self::MayBeOutage(_) if !me.reaches_store => Self::None,
            Self::None | Self::MayBeOutage(_) if me.last_round_trip >= Some(since) => Self::OfDeputy(since),
            Self::None | Self::MayBeOutage(_) => Self::MayBeOutage(since),
            unchanged @ (Self::OfDeputy(_) | Self::Reported) => unchanged,
        };
        let is_due = self.deadline().is_some_and(|at| now >= at);
        if is_due {
            *self = Self::Reported;
        }
        is_due
    }

    pub(super) const fn in_doubt_since(self) -> Option<Instant> {
        if let Self::MayBeOutage(since) = self { Some(since) } else { None }
    }

    pub(super) const fn is_of_deputy(self) -> bool {
        matches!(self, Self::OfDeputy(_) | Self::Reported)
    }

    pub(super) fn deadline(self) -> Option<Instant> {
        let Self::OfDeputy(since) = self else { return None };
        Some(since.after(REPORT_AFTER))
    }
}
