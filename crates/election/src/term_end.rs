//! How a term ended, and for how long nobody led after it. These facts are for people: no decision depends on them.

use std::time::Duration;

use strum::{IntoStaticStr, VariantArray};

/// How a term ended: the `how` label of `bellwether_term_ends_total`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum TermEnd {
    /// The leader released the lock.
    Released,
    /// The leader stopped renewing the lock, and nobody released it.
    Expired,
    /// The leader fell silent, and its deputy or `bellwether force-release` released the lock. Both write the same.
    ReleasedByDeputy,
    /// What this candidate saw has more than one explanation, or somebody deleted or overwrote the lock.
    Unknown,
}

impl TermEnd {
    /// Whether the leader is known to have failed.
    #[must_use]
    pub const fn is_unplanned(self) -> bool {
        matches!(self, Self::Expired | Self::ReleasedByDeputy)
    }
}

/// For how long nobody led. It is a range, because the store does not show when a failed leader stopped: at once if it
/// crashed, but only near the end of its lease if it was partitioned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Leaderless {
    /// The time from when the term was certainly over.
    pub min: Duration,
    /// The time from when the leader was last known to be alive, if that is known.
    pub max: Option<Duration>,
}
