//! The membership of one owner, from its claim to its release.

use bellwether_types::ids::Revision;
use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;

use super::{Member, Yielding, give_up};
use crate::name::Progress;
use crate::names::Turn;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Admission {
    /// It has no membership. It joins from this time on if it is healthy, or as soon as no other member can work.
    Delayed(Instant),
    /// The next read of the members gives it a slot.
    New,
    Claiming(u16),
    Written(Membership),
    /// The open read of the members was sent after its write.
    Checking(Membership),
    Admitted(Membership),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Membership {
    pub index: u16,
    pub token: Revision,
}

impl Admission {
    /// The slot that it has or claims.
    pub const fn index(self) -> Option<u16> {
        match self {
            Self::Delayed(_) | Self::New => None,
            Self::Claiming(index) => Some(index),
            Self::Written(it) | Self::Checking(it) | Self::Admitted(it) => Some(it.index),
        }
    }
}

impl Member {
    /// Returns whether the members must be read.
    pub fn on_membership_change(&mut self, turn: &mut Turn<'_>, index: u16) -> bool {
        self.admission = match (self.admission, turn.progress(&self.group.members().slot(index))) {
            (admission, _) if admission.index() != Some(index) => return false,
            (Admission::Claiming(_), Progress::Held(token)) => Admission::Written(Membership { index, token }),
            (_, Progress::Nothing) => {
                self.stop_all(turn);
                Admission::New
            }
            (_, Progress::Claiming | Progress::Held(_)) => return false,
        };
        true
    }

    pub fn set_admission(&mut self, now: Instant, admission: Admission) {
        if let (Admission::Checking(_), Admission::Admitted(_)) = (self.admission, admission) {
            self.answers.on_admitted(now);
        }
        self.admission = admission;
    }

    /// A member that gets no share gives up its membership. It does so only with its last
    /// shard, because the membership keeps another `of` out. Returns whether it has.
    pub fn withdraw(&mut self, turn: &mut Turn<'_>) -> bool {
        let has_stopped = self.has_stopped(turn.now.boot) || Sabotage::EarlyMembershipRelease.is_on();
        let is_due = has_stopped && self.withdraws() && self.admission.index().is_some();
        if is_due {
            self.release_membership(turn);
            (self.admission, self.yielding) = (Admission::Delayed(turn.now.boot), Yielding::No);
        }
        is_due
    }

    pub fn release_membership(&mut self, turn: &mut Turn<'_>) {
        if let Some(index) = std::mem::replace(&mut self.admission, Admission::New).index() {
            turn.update(&self.group.members().slot(index), |name, _| give_up(name));
        }
    }
}
