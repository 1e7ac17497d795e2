//! One group in one process: passes each event to its members.

mod admission;
mod live;
mod notes;
mod plan;
mod reads;
mod survey;

use std::collections::BTreeMap;
use std::sync::Arc;

use bellwether_types::owner::Owner;
use bellwether_types::records::Stored;
use bellwether_types::time::Instant;

use self::notes::Notes;
use self::reads::Round;
use super::doubts::Doubts;
use super::member::{Admission, Member, Yielding};
use super::places::{Live, Places};
use super::reply;
use super::restarts::Restarts;
use super::schedule::Schedule;
use super::sessions::Sessions;
use super::table::Table;
use crate::calls::{Claim, Subject};
use crate::ids::{GroupName, Slot, Space, Ticket};
use crate::messages::{LockNotice, LockSettings};
use crate::names::Turn;
use crate::shard_messages::{GroupCounts, ListParameters, NoShare, OWNERS_MAX, ShardReply};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Group {
    name: GroupName,
    /// The number of shards. It comes from the members of this process, or else from the oldest member of any process.
    /// Without members it stays as it was.
    of: u16,
    /// Something has happened since the group has [settled](Self::settle).
    pub(super) is_due: bool,

    // What this process has in the group.
    members: BTreeMap<Owner, Member>,
    notes: Notes,
    restarts: Restarts,
    /// How often this process has chosen a slot for a membership or a note.
    slots_chosen: u64,

    // What it reads.
    schedule: Schedule,
    round: Round,
    /// The memberships and notes of all processes as they were last read, oldest first.
    records: Vec<(Slot, Stored<Claim>)>,
    records_read_at: Option<Instant>,
    sessions: Sessions,

    // What it concludes.
    /// The records whose sessions have not ended, oldest first.
    live: Vec<Live>,
    doubts: Doubts,
    places: Places,
    table: Table,
    /// The shards that had no holder at the last read, and since when.
    free_since: BTreeMap<u16, Instant>,
    /// How many shards have had no holder for half a renewal interval, so that moves raise no alert. The shards of members
    /// that seem dead count too.
    unowned: Option<usize>,
    /// How many of those shards this process fails to release. Other processes count them as held, so this one reports
    /// them as failing.
    unreleased: usize,
}

impl Group {
    pub(super) fn new(name: GroupName, of: u16, now: Instant) -> Self {
        Self {
            name,
            of,
            is_due: false,
            members: BTreeMap::new(),
            notes: Notes::default(),
            restarts: Restarts::new(now),
            slots_chosen: 0,
            schedule: Schedule::new(now),
            round: Round::default(),
            records: Vec::new(),
            records_read_at: None,
            sessions: Sessions::default(),
            live: Vec::new(),
            doubts: Doubts::default(),
            places: Places::default(),
            table: Table::default(),
            free_since: BTreeMap::new(),
            unowned: None,
            unreleased: 0,
        }
    }

    /// Whether shards are moving, or have moved a moment ago.
    pub(super) const fn is_changing(&self) -> bool {
        self.schedule.has_unchecked_change()
    }

    pub(super) fn has_members(&self) -> bool {
        !self.members.is_empty()
    }

    pub(super) fn has_member(&self, owner: &Owner) -> bool {
        self.members.contains_key(owner)
    }

    pub(super) fn largest_of(&self) -> u16 {
        self.members.values().map(|member| member.of).max().unwrap_or(0)
    }

    pub(super) fn can_be_forgotten(&self) -> bool {
        self.members.is_empty() && !self.round.awaits_response()
    }

    pub(super) fn counts(&self, now: Instant, settings: &LockSettings) -> GroupCounts {
        let is_current = self.records_read_at.is_some_and(|at| now.since(at) < settings.timings.lease_ttl());
        let held = self.members.values().map(|member| member.shards.len()).sum();
        let unreleased = if is_current { self.unreleased } else { 0 };
        let failing = unreleased + self.members.values().map(|member| member.failing().count()).sum::<usize>();
        GroupCounts {
            group: self.name.clone(),
            of: self.of,
            held,
            failing,
            unowned: self.unowned.filter(|_| is_current),
        }
    }

    pub(super) fn on_request(
        &mut self,
        turn: &mut Turn<'_>,
        versions: &mut u64,
        ticket: Ticket,
        owner: Owner,
        parameters: ListParameters,
    ) {
        let now = turn.now.boot;
        if !self.has_member(&owner) && self.members.len() >= OWNERS_MAX {
            let why = format!(
                "this sidecar already has {OWNERS_MAX} owners in the group, the maximum; send the same owner with each request"
            );
            return reply(turn, ticket, ShardReply::Refused(why.into()));
        }
        let member = self.members.entry(owner).or_insert_with(|| {
            let admission = self.restarts.delay_of_owner(now).map_or(Admission::New, |delay| {
                turn.cx.tell(LockNotice::MemberDelayed(self.name.clone(), NoShare::OwnersRestart(delay)));
                Admission::Delayed(now.after(delay))
            });
            self.schedule.on_members_outdated(now);
            Member::new(self.name.clone(), parameters.of, admission, now)
        });
        if member.of == parameters.of {
            member.on_request(turn, versions, ticket, parameters);
        } else {
            reply(turn, ticket, ShardReply::OtherOf(member.of));
        }
    }

    pub(super) fn on_leave(&mut self, turn: &mut Turn<'_>, owner: &Owner) {
        if let Some(mut member) = self.members.remove(owner) {
            member.answers.refuse(turn, ShardReply::Left);
            self.end(turn, member);
        }
    }

    pub(super) fn on_cancel(&mut self, ticket: Ticket) {
        for member in self.members.values_mut() {
            member.answers.on_cancel(ticket);
        }
    }

    pub(super) fn on_stop(&mut self, turn: &mut Turn<'_>) {
        for member in self.members.values_mut() {
            member.begin_to_leave(turn);
        }
    }

    /// The next read of the members shows whether others can work.
    pub(super) fn on_health(&mut self, turn: &mut Turn<'_>) {
        if let Some(why) = self.restarts.on_health(turn.now.boot, turn.cx.is_healthy).filter(|_| self.has_members()) {
            turn.cx.tell(LockNotice::MemberDelayed(self.name.clone(), why));
        }
        for member in self.members.values_mut() {
            member.yielding = Yielding::No;
        }
        self.schedule.on_members_outdated(turn.now.boot);
    }

    /// Anything may have changed before the watch began.
    pub(super) fn on_watch_began(&mut self, now: Instant) {
        self.schedule.on_members_outdated(now);
        self.schedule.on_shards_outdated(now);
    }

    pub(super) fn on_member_reported(&mut self, now: Instant) {
        self.schedule.on_member_reported(now);
    }

    /// The watch has reported the release of a shard, or of a membership that is not known to be of this session.
    pub(super) fn on_released(&mut self, turn: &mut Turn<'_>, slot: &Slot) {
        if slot.name.space() == Space::Members {
            return self.on_member_reported(turn.now.boot);
        }
        self.table.on_released(slot.index);
        self.round.on_released(slot.index);
        self.schedule.on_change(turn.now.boot);
        self.free_since.remove(&slot.index);
        self.on_free(turn, slot.index);
    }

    fn on_free(&mut self, turn: &mut Turn<'_>, index: u16) {
        self.members.values_mut().for_each(|member| member.on_free(turn, index));
    }

    /// A claim has succeeded or failed, or a term has ended.
    pub(super) fn on_change(&mut self, turn: &mut Turn<'_>, slot: &Slot, refusal: Option<Arc<str>>) {
        // The same claim would be refused again, so that is left to the next regular read.
        let pause = refusal.as_ref().map(|_| turn.cx.settings.timings.keepalive_interval());
        let at = turn.now.boot.after(pause.unwrap_or_default());
        if slot.name.space() == Space::Members && self.on_note_change(turn, slot.index, pause) {
            return;
        }
        for member in self.members.values_mut() {
            let held = member.shards.len();
            if slot.name.space() == Space::Members {
                if member.on_membership_change(turn, slot.index) {
                    self.schedule.on_members_outdated(at);
                }
            } else if member.on_shard_change(turn, slot.index) {
                self.schedule.on_shards_outdated(at);
            } else if member.shards.len() > held {
                self.schedule.on_change(turn.now.boot);
            }
        }
        if let Some(why) = refusal {
            self.on_refused(turn, &why);
        }
    }

    /// Gives the replies that are due, releases what is due, and plans the next step.
    pub(super) fn settle(&mut self, turn: &mut Turn<'_>, versions: &mut u64) {
        let (now, is_running) = (turn.now.boot, turn.cx.is_running());
        let is_planned = !self.awaits_table(turn);
        let is_over = |member: &Member| !is_running && member.has_stopped(now);
        for member in self.members.values_mut() {
            if is_over(member) || member.answer_at(turn, is_planned).is_some_and(|at| at <= now) {
                member.answer(turn, versions);
            }
        }
        let is_silent = |member: &Member| member.answers.silent_at().is_some_and(|at| at <= now);
        for (_, member) in self.members.extract_if(.., |_, it| is_over(it) || is_silent(it)).collect::<Vec<_>>() {
            if is_running {
                turn.cx.tell(LockNotice::MemberSilent(self.name.clone(), member.shards.len()));
            }
            self.end(turn, member);
        }
        for member in self.members.values_mut() {
            if member.withdraw(turn) {
                self.schedule.on_members_outdated(now);
            }
        }
        for index in self.members.values_mut().flat_map(|member| member.release_stopped(turn)).collect::<Vec<_>>() {
            self.on_free(turn, index);
        }
        if is_running && self.has_members() && turn.cx.session.id().is_some() {
            turn.cx.effects.extend(turn.cx.watch.need(now));
        }
        let of_group = [self.settle_notes(turn), self.read(turn)].into_iter().flatten();
        let of_members = self.members.values().flat_map(|member| {
            let stopping = member.stopping.iter().map(|stopping| stopping.until);
            stopping.chain(member.answer_at(turn, is_planned)).chain(member.answers.silent_at())
        });
        let at = of_members.chain(of_group).min();
        turn.cx.schedule.wake(Subject::Group(self.name.clone()), at);
    }

    fn end(&mut self, turn: &mut Turn<'_>, member: Member) {
        self.restarts.on_owner_ended(turn.now.boot, member.answers.life());
        // The release of an own membership is not reported.
        self.schedule.on_members_outdated(turn.now.boot);
        for index in member.end(turn) {
            self.on_free(turn, index);
        }
    }
}
