//! The rounds of reads. A round reads the members, then their sessions, and then the shards if they are due. At rest a round
//! is two small reads, however many shards there are.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_types::records::Stored;
use bellwether_types::time::Instant;

use super::Group;
use crate::calls::PeerOperation::ListSessions;
use crate::calls::{Answer, Claim, Failure, Operation, Subject};
use crate::ids::{SLOTS_MAX, SessionId, Slot};
use crate::messages::LockNotice;
use crate::names::Turn;
use crate::shards::member::{Admission, Member};
use crate::shards::schedule::{Need, Schedule, Situation};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Round {
    step: Step,
    /// The session that sent the request under way. The response counts only while that session does.
    sent_by: Option<SessionId>,
    /// The round follows a report of the watch, so the changes that it shows are no sign of a silent watch.
    follows_report: bool,
    /// After a failure the next round continues this read, so a slow store still makes progress.
    shards: Option<ShardsRead>,
}

/// The request that is under way, or is next.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Step {
    #[default]
    Members,
    Sessions,
    Shards,
}

/// A read of all shards, which can take several requests.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct ShardsRead {
    pub(super) of: u16,
    pub(super) began: Instant,
    /// The first shard that is not read yet.
    next: u16,
    pub(super) claims: BTreeMap<u16, Stored<Claim>>,
    /// The shards whose release the watch has reported meanwhile. A report can be newer than the read.
    pub(super) released: BTreeSet<u16>,
}

impl Round {
    pub(super) const fn awaits_response(&self) -> bool {
        self.sent_by.is_some()
    }

    pub(super) fn on_released(&mut self, index: u16) {
        if let Some(read) = &mut self.shards {
            read.released.insert(index);
        }
    }

    /// Returns the read when it is complete.
    fn on_page(&mut self, page_size: u16, claims: Vec<(Slot, Stored<Claim>)>) -> Option<ShardsRead> {
        let read = self.shards.as_mut()?;
        read.claims.extend(claims.into_iter().map(|(slot, claim)| (slot.index, claim)));
        read.next += page_size;
        if read.next < read.of {
            self.step = Step::Shards;
        }
        self.shards.take_if(|read| read.next >= read.of)
    }
}

impl Group {
    /// The new session may be on another server, so nothing that was read before counts.
    pub fn on_session_opened(&mut self, now: Instant) {
        self.round = Round { sent_by: self.round.sent_by, ..Round::default() };
        self.schedule = Schedule::new(now);
        (self.records, self.records_read_at, self.sessions, self.table) = Default::default();
    }

    /// The members that were read name an earlier session of this process. The shards need not be read again.
    pub fn on_session_replaced(&mut self, now: Instant) {
        self.round.step = Step::Members;
        self.schedule.on_members_outdated(now);
    }

    pub(super) fn situation<'a>(&self, turn: &'a Turn<'_>) -> Situation<'a> {
        Situation {
            settings: &turn.cx.settings,
            has_watch: turn.cx.watch.has_begun(),
            has_room: self.members.values().any(Member::has_room),
            awaits_release: self.members.values().any(|member| !member.awaited.is_empty()),
            oldest_lag: self.doubts.oldest_lag(),
        }
    }

    /// Whether a read of the shards is due or under way, so that a new table follows soon.
    pub(super) fn awaits_table(&self, turn: &Turn<'_>) -> bool {
        self.round.shards.is_some() || self.schedule.shards_due(self.situation(turn)) <= turn.now.boot
    }

    fn need(&self) -> Need {
        let of_member = |member: &Member| match member.admission {
            Admission::Claiming(_) => Need::RegularOnly,
            Admission::New | Admission::Written(_) | Admission::Checking(_) => Need::Members,
            Admission::Delayed(_) | Admission::Admitted(_) => Need::MembersAndShards,
        };
        self.members.values().map(of_member).max().unwrap_or(Need::MembersAndShards)
    }

    /// Sends the next read if it is due. Otherwise returns when it will be.
    pub(super) fn read(&mut self, turn: &mut Turn<'_>) -> Option<Instant> {
        // Until a new server allows claims, members may still write their records again.
        let may_read = !self.round.awaits_response() && turn.cx.is_running() && turn.cx.session.server.allows_claims();
        let me = turn.cx.session.valid(turn.now).filter(|_| may_read)?;
        let operation = match (self.round.step, &self.round.shards) {
            (Step::Members, _) => {
                let decisions = self.members.values().filter_map(Member::end_of_delay).chain(self.doubts.next_end());
                let due = self.schedule.members_due(self.situation(turn), decisions, self.need());
                if turn.now.boot < due {
                    return Some(due);
                }
                self.round.follows_report = self.schedule.on_members_read_sent(turn.now.boot);
                self.on_members_read_sent();
                Operation::Read { name: self.name.members(), slots: 0..SLOTS_MAX, waits: false, holds: false }
            }
            (Step::Sessions, _) => Operation::Peer(ListSessions),
            (Step::Shards, Some(ShardsRead { of, next, .. })) => {
                let slots = *next..(next + turn.cx.settings.store.limits.shards_per_read).min(*of);
                Operation::Read { name: self.name.shards(), slots, waits: false, holds: false }
            }
            (Step::Shards, None) => unreachable!("the step ends with its read"),
        };
        self.round.sent_by = Some(me);
        turn.cx.send(Subject::Group(self.name.clone()), operation);
        None
    }

    pub fn on_result(&mut self, turn: &mut Turn<'_>, result: Result<Answer, Failure>) {
        let Some(me) = self.round.sent_by.take().filter(|me| Some(*me) == turn.cx.session.id()) else { return };
        match (std::mem::take(&mut self.round.step), result) {
            _ if !turn.cx.is_running() => {}
            (Step::Members, Ok(Answer::Claims(members))) => {
                self.on_members(turn, me, members);
                if self.sessions.have_all_ended() {
                    self.continue_with_shards(turn);
                } else {
                    self.round.step = Step::Sessions;
                }
            }
            (Step::Sessions, Ok(Answer::Sessions(listed))) => {
                let (has_changed, ended) = self.sessions.on_listed(turn, listed);
                if has_changed && ended.is_empty() {
                    self.plan(turn, false);
                }
                self.on_sessions_ended(turn, ended);
                self.continue_with_shards(turn);
            }
            (Step::Shards, Ok(Answer::Claims(claims))) => {
                self.schedule.on_success();
                if let Some(read) = self.round.on_page(turn.cx.settings.store.limits.shards_per_read, claims) {
                    self.on_shards(turn, read);
                }
            }
            (step, Ok(answer)) => unreachable!("{answer:?} is no answer in {step:?}"),
            (_, Err(failure)) => {
                self.schedule.on_failure(turn.now.boot, failure.pause(), &turn.cx.settings);
                if let Failure::Refused(why) = failure {
                    self.on_refused(turn, &why);
                }
            }
        }
    }

    /// Ends the round if the shards are not due.
    fn continue_with_shards(&mut self, turn: &Turn<'_>) {
        if self.round.shards.is_none() {
            if self.need() < Need::MembersAndShards || !self.awaits_table(turn) {
                return self.schedule.on_success();
            }
            let (began, claims, released) = (turn.now.boot, BTreeMap::new(), BTreeSet::new());
            self.schedule.on_shards_read_sent(began);
            self.round.shards = Some(ShardsRead { of: self.of, began, next: 0, claims, released });
        }
        self.round.step = Step::Shards;
    }

    fn on_members(&mut self, turn: &mut Turn<'_>, me: SessionId, mut members: Vec<(Slot, Stored<Claim>)>) {
        let now = turn.now.boot;
        self.schedule.on_members_read(members.len(), &turn.cx.settings);
        // A membership that has not moved yet keeps its place.
        for (_, claim) in members.iter_mut().filter(|(_, claim)| turn.cx.is_own(claim.content.by.session)) {
            claim.content.by.session = me;
        }
        // A store of files shows a claim a moment before its token, and that claim is the youngest.
        members.sort_unstable_by_key(|(slot, claim)| (claim.content.token.0 == 0, claim.content.token, slot.index));
        let of_others = |members: &[(Slot, Stored<Claim>)]| -> BTreeSet<_> {
            let all = members.iter().map(|(slot, claim)| (claim.content.by.session, slot.index));
            all.filter(|(session, _)| !turn.cx.is_own(*session)).collect()
        };
        let others = of_others(&members);
        if self.records_read_at.is_some() && !self.round.follows_report && others != of_others(&self.records) {
            turn.cx.effects.extend(turn.cx.watch.on_missed_release(now));
        }
        self.sessions.follow(turn, others.into_iter().map(|(session, _)| session));
        (self.records, self.records_read_at) = (members, Some(now));
        if let Some(why) = self.restarts.on_members(turn, self.records.iter().map(|(_, it)| &it.content)) {
            turn.cx.tell(LockNotice::MemberDelayed(self.name.clone(), why));
        }
        let has_changed = self.find_live(turn, me) | self.update_places(turn);
        self.admit(turn);
        self.plan(turn, has_changed);
    }

    pub fn on_sessions_ended(&mut self, turn: &mut Turn<'_>, ended: impl IntoIterator<Item = SessionId>) {
        let is_news = ended.into_iter().filter(|id| self.sessions.on_ended(*id)).count() > 0;
        if let Some(me) = turn.cx.session.id().filter(|_| is_news && turn.cx.is_running()) {
            self.find_live(turn, me);
            self.plan(turn, true);
        }
    }
}
