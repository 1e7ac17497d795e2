//! Writes and releases the [notes](Note) about the members of this process.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;

use super::Group;
use crate::calls::Purpose;
use crate::member_records::{Failing, MemberState, Note};
use crate::name::Progress;
use crate::names::Turn;
use crate::shards::member::{Admission, Member, give_up};

/// Most members that leave have gone by then, and a note would only make all others read twice.
const LEAVING_DELAY: Duration = Duration::from_millis(100);
/// After a claim has failed, most likely because another process took the slot.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The notes that this process has or claims.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Notes {
    /// The slot and the content of each note, oldest first.
    own: Vec<(u16, Note)>,
    /// A new list of failing shards waits until then, because each note makes all members read.
    quiet_until: Option<Instant>,
    retry_at: Option<Instant>,
}

impl Notes {
    pub(super) fn slots(&self) -> impl Iterator<Item = u16> {
        self.own.iter().map(|(index, _)| *index)
    }

    fn newest(&self, member: Option<u16>) -> Option<(u16, Note)> {
        self.own.iter().rfind(|(_, note)| note.member == member).copied()
    }
}

impl Member {
    fn leaving_note_at(&self) -> Option<Instant> {
        self.leaves_since.map(|since| since.after(LEAVING_DELAY))
    }

    fn note(&self, turn: &Turn<'_>) -> Option<Note> {
        let Admission::Admitted(membership) = self.admission else { return None };
        let state = match self.leaving_note_at() {
            Some(at) if at <= turn.now.boot => MemberState::Leaving,
            _ if turn.cx.is_healthy => MemberState::Working,
            _ => MemberState::Unhealthy,
        };
        let note = Note { member: Some(membership.index), state, failing: self.failing().collect() };
        (state != MemberState::Working || note.failing.count > 0).then_some(note)
    }
}

impl Group {
    /// The record in this slot has changed. Returns whether it is a note of this process.
    pub(super) fn on_note_change(&mut self, turn: &Turn<'_>, index: u16, pause: Option<Duration>) -> bool {
        let Some(at) = self.notes.slots().position(|own| own == index) else { return false };
        match turn.progress(&self.name.members().slot(index)) {
            Progress::Claiming => {}
            Progress::Held(_) => self.schedule.on_members_outdated(turn.now.boot),
            Progress::Nothing => {
                self.notes.own.remove(at);
                self.notes.retry_at = Some(turn.now.boot.after(pause.unwrap_or(RETRY_PAUSE)));
            }
        }
        true
    }

    /// Returns when it must run again.
    pub(super) fn settle_notes(&mut self, turn: &mut Turn<'_>) -> Option<Instant> {
        let (now, members, wanted) = (turn.now.boot, self.name.members(), self.wanted_notes(turn));
        // The old note stays until the new one is written.
        let is_written = |index| matches!(turn.progress(&members.slot(index)), Progress::Held(_));
        let is_outdated = |(index, note): &(u16, Note)| {
            let is_replaced = self.notes.newest(note.member).is_some_and(|(new, _)| new != *index && is_written(new));
            is_replaced || !wanted.contains_key(&note.member)
        };
        for (index, _) in self.notes.own.iter().copied().filter(is_outdated).collect::<Vec<_>>() {
            self.notes.own.retain(|(own, _)| *own != index);
            turn.update(&members.slot(index), |name, _| give_up(name));
            self.schedule.on_members_outdated(now);
        }
        let mut due: Vec<_> = self.members.values().filter_map(Member::leaving_note_at).collect();
        let Notes { quiet_until, retry_at, .. } = self.notes;
        for note in wanted.into_values() {
            let last = self.notes.newest(note.member);
            if last
                .is_some_and(|(index, last)| last == note || turn.progress(&members.slot(index)) == Progress::Claiming)
            {
                continue;
            }
            let is_urgent = note.member.is_none() || last.map_or_default(|(_, last)| last.state) != note.state;
            if let Some(at) = retry_at.max(quiet_until.filter(|_| !is_urgent)).filter(|at| now < *at) {
                due.push(at);
            } else if let Some(index) = self.free_slot(turn) {
                turn.claim(
                    &members.slot(index),
                    Purpose::Note { of: self.of, mark: self.restarts.mark(turn), note: Box::new(note) },
                );
                self.notes.own.push((index, note));
                self.notes.quiet_until = Some(now.after(turn.cx.settings.timings.keepalive_interval()));
            }
        }
        due.into_iter().filter(|at| now < *at).min()
    }

    fn wanted_notes(&self, turn: &Turn<'_>) -> BTreeMap<Option<u16>, Note> {
        if Sabotage::NoNotes.is_on() {
            return BTreeMap::new();
        }
        let waits = self.restarts.waits_after_crashes(turn.now.boot).is_some()
            && self.members.values().any(|member| matches!(member.admission, Admission::Delayed(_)));
        let of_crashes = Note { member: None, state: MemberState::Unhealthy, failing: Failing::default() };
        let all = self.members.values().filter_map(|member| member.note(turn)).chain(waits.then_some(of_crashes));
        all.map(|note| (note.member, note)).collect()
    }
}
