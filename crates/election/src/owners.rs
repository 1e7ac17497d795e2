//! Which process of a replica acts while the replica leads. Each process asks with an id of its own, its *owner*.
//!
//! The rule knows nothing of terms: an answer is valid for its time, whatever happens to the term meanwhile.

use bellwether_types::owner::Owner;
use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;

use crate::Recovery;

/// The owner that got the last answer. No other one gets an answer while that one is valid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ActingOwner {
    /// No owner has got an answer, or the last one has given its answers back.
    Nobody,
    /// Any owner may have an answer of the earlier process, whose term this process resumes.
    Unknown {
        /// When such an answer has expired at the latest.
        until: Instant,
    },
    /// This owner got the last answer.
    Known {
        /// Its id.
        owner: Owner,
        /// When all its answers have expired.
        until: Instant,
    },
}

impl ActingOwner {
    /// The state of a process that starts now.
    #[must_use]
    pub fn after(recovery: &Recovery, now: Instant) -> Self {
        if Sabotage::NoInheritedOwner.is_on() {
            return Self::Nobody;
        }
        Self::Unknown { until: recovery.responses_valid_until(now) }
    }

    /// Until when `asking` is refused. `None` if it may get an answer now.
    #[must_use]
    pub fn refuses(&self, asking: &Owner, now: Instant) -> Option<Instant> {
        match self {
            Self::Nobody => None,
            Self::Known { owner, .. } if owner == asking => None,
            Self::Known { until, .. } | Self::Unknown { until } => Some(*until).filter(|until| now < *until),
        }
    }

    /// Lets `asking` act until `end`, unless it is refused. Returns whether it may.
    #[must_use]
    pub fn grant(&mut self, asking: &Owner, now: Instant, end: Instant) -> bool {
        let may_act = self.refuses(asking, now).is_none();
        if may_act {
            // A shorter answer does not shorten an earlier one.
            let until = self.promised().map_or(end, |earlier| earlier.max(end));
            *self = Self::Known { owner: asking.clone(), until };
        }
        may_act
    }

    /// In a drain, lets `asking` finish its work until `end`. Returns whether it may. After its answers have expired
    /// it may not, because the release can be under way.
    #[must_use]
    pub fn prolong(&mut self, asking: &Owner, now: Instant, end: Instant) -> bool {
        let still_acts = self.is(asking) && self.promised() > Some(now);
        still_acts && (Sabotage::NoOwnerDrain.is_on() || self.grant(asking, now, end))
    }

    /// `leaving` relies on none of its answers any more.
    pub fn give_back(&mut self, leaving: &Owner) {
        if self.is(leaving) {
            *self = Self::Nobody;
        }
    }

    /// Whether this owner got the last answer.
    #[must_use]
    pub fn is(&self, other: &Owner) -> bool {
        matches!(self, Self::Known { owner, .. } if owner == other)
    }

    /// When the answers that this process has given to owners have expired.
    #[must_use]
    pub const fn promised(&self) -> Option<Instant> {
        match self {
            Self::Known { until, .. } => Some(*until),
            Self::Nobody | Self::Unknown { .. } => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plays every sequence of so many steps. `valid_until` has the answers of two owners and of the earlier process.
    fn play(acting: &ActingOwner, now: u64, valid_until: [u64; 3], steps: u32) {
        let Some(steps) = steps.checked_sub(1) else { return };
        let at = Instant::from_nanos;
        for (now, index) in [(now, 0), (now, 1), (now + 1, 0), (now + 1, 1)] {
            let owner = Owner::parse(&index.to_string()).expect("a digit is an id");
            let is_free = valid_until.iter().enumerate().all(|(each, until)| each == index || *until <= now);
            for validity in [None, Some(0), Some(2)] {
                let (mut acting, mut valid_until) = (acting.clone(), valid_until);
                if let Some(validity) = validity {
                    assert_eq!(acting.grant(&owner, at(now), at(now + validity)), is_free, "{acting:?} at {now}");
                    if is_free {
                        valid_until[index] = valid_until[index].max(now + validity);
                        assert_eq!(acting.promised(), Some(at(valid_until[index])));
                    }
                } else {
                    acting.give_back(&owner);
                    valid_until[index] = 0;
                }
                play(&acting, now, valid_until, steps);
            }
        }
    }

    #[test]
    fn an_owner_is_refused_exactly_while_another_one_has_a_valid_answer() {
        for inherited in [0, 2] {
            play(&ActingOwner::Unknown { until: Instant::from_nanos(inherited) }, 0, [0, 0, inherited], 4);
        }
    }
}
