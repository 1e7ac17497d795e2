//! What a group can do with the name of one membership or of one shard.

use std::time::Duration;

use bellwether_types::ids::Revision;
use bellwether_types::records::Version;
use bellwether_types::time::ClockReading;

use super::{HeldRecord, Hold, Name, SlotState, User};
use crate::calls::Purpose;
use crate::context::Context;

/// How far a group has got with a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    Nothing,
    Claiming,
    Held(Revision),
}

impl Name {
    pub(crate) fn progress(&self) -> Progress {
        match (self.get(0), &self.wanted_for) {
            (Some(SlotState::Held(Hold { user: User::Group(_), token, .. })), _) => Progress::Held(*token),
            (_, Some(_)) => Progress::Claiming,
            (_, None) => Progress::Nothing,
        }
    }

    /// For how long an answer that lists this term may be valid.
    pub(crate) fn right(&self, now: ClockReading, cx: &Context, token: Revision) -> Duration {
        match self.get(0) {
            Some(SlotState::Held(hold)) if hold.token == token => hold.right(now, cx),
            Some(_) | None => Duration::ZERO,
        }
    }

    /// Claims the slot, unless a read shows that another session has it. The group has just seen it free.
    pub(crate) fn claim_for(&mut self, purpose: Purpose) {
        self.slots.retain(|(_, state)| !matches!(state, SlotState::Foreign { .. }));
        self.wanted_for = Some(purpose);
    }

    pub(crate) fn stop_claiming(&mut self) {
        self.wanted_for = None;
    }

    /// Releases the slot if it still has this term.
    pub(crate) fn end_term(&mut self, token: Revision) {
        if self.progress() == Progress::Held(token) {
            self.end_hold(0);
        }
    }

    /// A claim has succeeded. Its record names one member, so no other one can use it.
    pub(super) fn grant_to_group(
        &mut self,
        now: ClockReading,
        cx: &Context,
        purpose: Purpose,
        version: Version,
        token: Revision,
    ) {
        let state = match self.wanted_for.take_if(|wanted| *wanted == purpose && cx.session.valid(now).is_some()) {
            Some(_) => {
                let (user, record) = (User::Group(purpose), HeldRecord::Written(version));
                SlotState::Held(Hold { user, token, since: now.wall, record })
            }
            None => SlotState::Unused { version, was_held: false },
        };
        self.set(0, Some(state));
    }
}
