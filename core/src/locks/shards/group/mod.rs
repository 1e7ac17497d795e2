//! One group in one process: passes each event to its members.

mod admission;
mod live;
mod notes;
mod plan;
mod quotas;
mod reads;

use std::collections::BTreeMap;
use std::sync::Arc;

use self::notes::Notes;
use self::reads::Reads;
use super::doubts::Doubts;
use super::member::{Admission, Member, Yielding};
use super::places::{Live, Places};
use super::reply;
use super::restarts::Restarts;
use crate::locks::calls::Subject;
use crate::locks::ids::{GroupName, Owner, Slot, Space, Ticket};
use crate::locks::messages::{LockNotice, LockSettings};
use crate::locks::names::Turn;
use crate::locks::shard_messages::{GroupCounts, ListParameters, NoShare, OWNERS_MAX, ShardReply};
use crate::time::Instant;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Group {
    name: GroupName,
    /// That of the members here, or else of the oldest member, or else the last one.
    of: u16,
    /// The members in this process.
    members: BTreeMap<Owner, Member>,
    /// The memberships and notes of all processes, oldest first.
    live: Vec<Live>,
    doubts: Doubts,
    /// Those of the last quotas.
    places: Places,
    notes: Notes,
    /// How often this process has chosen a slot for a membership or a note.
    slots_chosen: u64,
    pub(super) reads: Reads,
    /// The shards that had no owner at the last plan, and since when.
    free_since: BTreeMap<u16, Instant>,
    /// How many of them had none half a renewal interval earlier, so that moves raise no alert. The shards of members that
    /// seem dead count too.
    unowned: Option<usize>,
    /// Those of them whose release by this process fails. The others count them as owned, so they are failing shards here.
    unreleased: usize,
    restarts: Restarts,
    /// Something has happened since it has [settled](Self::settle).
    pub(super) is_due: bool,
}

impl Group {
    pub(super) fn new(name: GroupName, of: u16, now: Instant) -> Self {
        let (members, live, reads) = (BTreeMap::new(), Vec::new(), Reads::new());
        Self {
            name,
            of,
            members,
            live,
            doubts: Doubts::default(),
            places: Places::default(),
            notes: Notes::default(),
            slots_chosen: 0,
            reads,
            free_since: BTreeMap::new(),
            unowned: None,
            unreleased: 0,
            restarts: Restarts::new(now),
            is_due: false,
        }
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
        self.members.is_empty() && !self.reads.is_open()
    }

    pub(super) fn counts(&self, now: Instant, settings: &LockSettings) -> GroupCounts {
        let is_current = self.reads.answered_at.is_some_and(|at| now.since(at) < settings.timings.lease_ttl());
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
            self.reads.members_by(now);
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
        self.reads.members_by(turn.now.boot);
    }

    /// The watch has reported the release of a shard, or of a membership that is not known to be of this session.
    pub(super) fn on_released(&mut self, turn: &mut Turn<'_>, slot: &Slot) {
        if slot.name.space() == Space::Members {
            return self.reads.on_report(turn);
        }
        self.reads.on_shard_released(turn.now.boot, slot.index);
        self.reads.on_progress(turn);
        self.free_since.remove(&slot.index);
        for member in self.members.values_mut().filter(|member| member.admission.is_joining()) {
            member.freed.insert(slot.index);
        }
        self.on_free(turn, slot.index);
        self.reads.on_change(turn);
    }

    pub(super) fn on_free(&mut self, turn: &mut Turn<'_>, index: u16) {
        for member in self.members.values_mut().filter(|member| member.awaited.contains(&index)) {
            member.on_free(turn, index);
        }
    }

    /// A claim has succeeded or failed, or a term has ended.
    pub(super) fn on_change(&mut self, turn: &mut Turn<'_>, slot: &Slot, refusal: Option<Arc<str>>) {
        // The same claim would be refused again, so that is left to the next regular read.
        let pause = refusal.as_ref().map(|_| turn.cx.settings.timings.keepalive_interval());
        let at = turn.now.boot.after(pause.unwrap_or_default());
        if slot.name.space() == Space::Members && self.on_note_change(turn, slot.index, pause) {
            return;
        }
        self.reads.on_progress(turn);
        for member in self.members.values_mut() {
            if slot.name.space() == Space::Members {
                if member.on_membership_change(turn, slot.index) {
                    self.reads.members_by(at);
                }
            } else if member.on_shard_change(turn, slot.index) {
                self.reads.table_by(at);
            }
        }
        if let Some(why) = refusal {
            self.on_refused(turn, &why);
        }
    }

    /// Gives the replies that are due, releases what is due, and plans the next step.
    pub(super) fn settle(&mut self, turn: &mut Turn<'_>, versions: &mut u64) {
        let (now, is_running) = (turn.now.boot, turn.cx.is_running());
        let is_planned = !self.reads.will_plan(now);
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
                self.reads.members_by(now);
            }
        }
        for index in self.members.values_mut().flat_map(|member| member.release_stopped(turn)).collect::<Vec<_>>() {
            self.on_free(turn, index);
        }
        if is_running && self.has_members() && turn.cx.session.id().is_some() {
            turn.cx.effects.extend(turn.cx.watch.need(now));
        }
        let of_group = [self.settle_notes(turn), self.check_progress(turn), self.read(turn)].into_iter().flatten();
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
        self.reads.members_by(turn.now.boot);
        for index in member.end(turn) {
            self.on_free(turn, index);
        }
    }
}
