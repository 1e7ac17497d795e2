//! Which of the stored members are alive, and which of those get a share.

use std::collections::BTreeSet;

use bellwether_types::records::Stored;

use super::Group;
use crate::calls::{Claim, Claimant};
use crate::ids::{SessionId, Slot};
use crate::member_records::MemberState;
use crate::names::Turn;
use crate::shards::balance::Weights;
use crate::shards::places::{Live, MemberId, Places};

fn working(all: &[Live]) -> BTreeSet<MemberId> {
    all.iter().filter(|live| live.state == Some(MemberState::Working)).map(|live| live.id).collect()
}

impl Group {
    /// Whether a record gives nobody a right.
    pub(super) fn is_dead(&self, turn: &Turn<'_>, claim: &Stored<Claim>) -> bool {
        claim.version.written_on != turn.cx.session.server.server() || self.sessions.has_ended(claim.content.by.session)
    }

    /// Deletes the records that are dead, and lists the others. Returns whether that list has changed.
    pub(super) fn find_live(&mut self, turn: &mut Turn<'_>, me: SessionId) -> bool {
        let (own, records) = (self.own_slots(), &self.records);
        // This process knows better than the read which records it still has.
        let counts = |slot: &Slot, by: &Claimant| by.session != me || own.contains(&slot.index);
        let is_note = |slot, by: &Claimant| by.purpose.note().is_some() && counts(slot, by);
        let notes: Vec<_> = records.iter().filter(|(slot, it)| is_note(slot, &it.content.by)).collect();
        let mut live = Vec::new();
        for (slot, claim) in records {
            let by = &claim.content.by;
            if self.is_dead(turn, claim) {
                turn.delete_dead(slot, claim.clone());
            } else if let Some(of) = by.purpose.of().filter(|_| counts(slot, by)) {
                let notes = notes.iter().map(|(_, note)| &note.content);
                let state = claim.content.note_in(slot.index, notes).map_or_default(|note| note.state);
                live.push(Live {
                    id: (by.session, slot.index),
                    identity: by.identity.clone(),
                    of,
                    process: by.purpose.mark().map(|mark| mark.process),
                    state: by.purpose.note().is_none().then_some(state),
                });
            }
        }
        let has_changed = live != self.live;
        if has_changed {
            self.doubts.on_change(turn, &self.live, &live);
            // In etcd a member that has died looks like one that has left.
            let may_have_died = |(session, _): &MemberId| {
                turn.cx.settings.store.ends_sessions()
                    || self.sessions.has_ended(*session)
                    || self.sessions.is_overdue(*session)
            };
            if working(&self.live).difference(&working(&live)).any(may_have_died) {
                self.schedule.on_death();
            }
        }
        self.live = live;
        has_changed
    }

    /// A member with another `of` is about to be refused.
    pub(super) fn find_places(&self) -> Places {
        let live = self.live.iter().filter(|live| live.of == self.of);
        let with = |(state, may_stall): (MemberState, bool)| -> Vec<_> {
            let sharing = live.clone().filter(|live| live.state == Some(state) && !self.sessions.is_overdue(live.id.0));
            let sharing = sharing
                .filter(|live| !self.doubts.has_other(live.id) && (may_stall || !self.doubts.has_stalled(live.id)));
            sharing
                .filter_map(|live| Some((live.id, Weights::of_member(&self.name, live.process?, live.id.1))))
                .collect()
        };
        // A shard that nobody can claim makes all members look stalled. That must give no work to those that cannot do it.
        let best_first = [MemberState::Working, MemberState::Unhealthy].map(|state| [(state, false), (state, true)]);
        Places::new(best_first.into_iter().flatten().map(with).find(|sharing| !sharing.is_empty()).unwrap_or_default())
    }
}
