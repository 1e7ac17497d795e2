//! What a process reads about a group, and when. A round reads the members, then their sessions, and then, if that is due,
//! the shards. At rest a round is two small reads, however many shards there are.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Group;
use crate::locks::calls::PeerOperation::ListSessions;
use crate::locks::calls::{Answer, Claim, Failure, LISTED_MAX, Operation, SessionRecord, Subject};
use crate::locks::ids::{SLOTS_MAX, SessionId, Slot};
use crate::locks::messages::LockNotice;
use crate::locks::names::Turn;
use crate::locks::shards::pace::Pace;
use crate::locks::shards::table::Forecast;
use crate::records::Stored;
use crate::time::Instant;

/// How often the shards of a balanced group are read. Only the metrics need that.
const TABLE_INTERVAL: Duration = Duration::from_mins(1);
/// How often the members are read without a watch, as behind a pooler. The shards of one that leaves have no owner that long.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A busy process needs this long to find that its plan is outdated, and to claim a shard.
const PATIENCE_MIN: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Reads {
    step: Step,
    /// The session that sent the open call. The answer counts only while it does.
    call: Option<SessionId>,
    members_at: Instant,
    table_at: Instant,
    /// When the shards are read after a change. Each further change puts it off, so the reads do not slow down a rollout.
    review_at: Option<Instant>,
    /// A member has died since the last read of the shards. Some of them may be planned for another one that is dead.
    is_review_urgent: bool,
    pace: Pace,
    /// The watch has reported a member since the last read of the members was sent.
    has_report: bool,
    /// That read followed a report, so the changes that it shows are no sign of a silent watch.
    follows_report: bool,
    /// After a failure the next round goes on with it, so a slow store still makes progress.
    table: Option<Table>,
    pub forecast: Option<Forecast>,
    /// While members claim without a read of the shards: when a shard was last released or claimed.
    pub progress_at: Option<Instant>,
    pause_until: Instant,
    /// After the last failure. It doubles until a round succeeds, because reads that time out still load the store.
    pause: Duration,
    /// When the members were read last.
    pub answered_at: Option<Instant>,
    /// What that read has shown.
    pub members: Vec<(Slot, Stored<Claim>)>,
    /// The other sessions that have had a membership or a shard since the last plan.
    pub sessions: BTreeMap<SessionId, Followed>,
}

/// What the last list has shown of a session.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Followed {
    #[default]
    Alive,
    Overdue,
    Ended,
}

/// The call that is open, or is next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Step {
    Members,
    Sessions,
    Table,
}

/// The shards of a group, as far as they are read.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Table {
    pub of: u16,
    pub began: Instant,
    /// The first shard that is not read yet.
    next: u16,
    pub claims: BTreeMap<u16, Stored<Claim>>,
    /// The watch has reported these meanwhile. A report can be newer than the read.
    pub released: BTreeSet<u16>,
}

impl Reads {
    pub const fn new() -> Self {
        let at = Instant::from_nanos(0);
        Self {
            step: Step::Members,
            call: None,
            members_at: at,
            table_at: at,
            review_at: None,
            is_review_urgent: false,
            pace: Pace::NEW,
            has_report: false,
            follows_report: false,
            table: None,
            forecast: None,
            progress_at: None,
            pause_until: at,
            pause: Duration::ZERO,
            answered_at: None,
            members: Vec::new(),
            sessions: BTreeMap::new(),
        }
    }

    pub fn members_by(&mut self, at: Instant) {
        self.members_at = self.members_at.min(at);
    }

    pub fn table_by(&mut self, at: Instant) {
        self.table_at = self.table_at.min(at);
    }

    /// The watch has reported a membership or a note.
    pub fn on_report(&mut self, turn: &Turn<'_>) {
        self.members_by(self.pace.allows(turn.now.boot));
        self.has_report = true;
    }

    /// How long another process may need to learn of a free shard, and to claim it.
    pub fn patience(&self, turn: &Turn<'_>) -> Duration {
        let to_learn = if turn.cx.watch.has_begun() { self.pace.gap } else { POLL_INTERVAL };
        to_learn + PATIENCE_MIN.max(turn.cx.settings.timings.keepalive_interval() / 5)
    }

    pub const fn on_death(&mut self) {
        self.is_review_urgent = true;
    }

    pub fn on_change(&mut self, turn: &Turn<'_>) {
        let interval = turn.cx.settings.timings.keepalive_interval();
        let delay = if self.is_review_urgent { interval.min(self.patience(turn) / 2) } else { interval };
        self.review_at = Some(turn.now.boot.after(delay));
    }

    pub fn has_ended(&self, session: SessionId) -> bool {
        self.sessions.get(&session) == Some(&Followed::Ended)
    }

    pub fn is_overdue(&self, session: SessionId) -> bool {
        self.sessions.get(&session) == Some(&Followed::Overdue)
    }

    pub const fn awaits_review(&self) -> bool {
        self.review_at.is_some()
    }

    fn table_due(&self) -> Instant {
        self.review_at.map_or(self.table_at, |at| at.min(self.table_at))
    }

    /// Nothing that was read before counts.
    pub fn forget(&mut self, now: Instant) {
        *self = Self { call: self.call, pause_until: now, ..Self::new() };
    }

    /// The members that were read name an earlier session of this process. The shards need not be read again.
    pub fn begin_again(&mut self, now: Instant) {
        self.step = Step::Members;
        self.members_by(now);
    }

    pub const fn is_open(&self) -> bool {
        self.call.is_some()
    }

    /// Whether a new plan follows soon.
    pub fn will_plan(&self, now: Instant) -> bool {
        self.table_due() <= now || self.table.is_some()
    }

    /// Puts off the read of the shards.
    pub fn wait_for_releases(&mut self, turn: &Turn<'_>) {
        (self.table_at, self.progress_at) = (turn.now.boot.after(TABLE_INTERVAL), Some(turn.now.boot));
        self.on_change(turn);
    }

    pub fn on_progress(&mut self, turn: &Turn<'_>) {
        self.progress_at = self.progress_at.and(Some(turn.now.boot));
        if self.is_review_urgent {
            self.on_change(turn);
        }
    }

    pub fn on_shard_released(&mut self, now: Instant, index: u16) {
        if let Some(forecast) = &mut self.forecast {
            forecast.on_released(index);
            // If a member here still lacks shards after that, its plan may be outdated. It must know before others doubt it.
            self.progress_at = Some(now);
        }
        if let Some(table) = &mut self.table {
            table.released.insert(index);
        }
    }

    /// Goes on to the shards if they are due, or ends the round.
    fn after_sessions(&mut self, now: Instant, of: u16, is_joining: bool) {
        if self.table.is_none() && self.table_due() <= now && !is_joining {
            (self.table_at, self.review_at, self.is_review_urgent) = (now.after(TABLE_INTERVAL), None, false);
            self.pace.on_read(now);
            self.table = Some(Table { of, began: now, next: 0, claims: BTreeMap::new(), released: BTreeSet::new() });
        }
        if self.table.is_some() {
            self.step = Step::Table;
        } else {
            self.pause = Duration::ZERO;
        }
    }

    /// Returns the table when it is complete.
    fn on_page(&mut self, page: u16, claims: Vec<(Slot, Stored<Claim>)>) -> Option<Table> {
        let table = self.table.as_mut()?;
        table.claims.extend(claims.into_iter().map(|(slot, claim)| (slot.index, claim)));
        (table.next, self.pause) = (table.next + page, Duration::ZERO);
        if table.next < table.of {
            self.step = Step::Table;
        }
        self.table.take_if(|table| table.next >= table.of)
    }
}

impl Group {
    /// Until a member is admitted, a read of the shards would only delay it.
    fn is_joining(&self) -> bool {
        self.has_members() && self.members.values().all(|member| member.admission.is_joining())
    }

    /// Asks for a read if a member has waited in vain without one. Otherwise returns when it will.
    pub fn check_progress(&mut self, turn: &Turn<'_>) -> Option<Instant> {
        let wait = turn.cx.settings.store.limits.poll_interval.min(self.reads.patience(turn) / 2);
        let at = self.reads.progress_at?.after(wait);
        let lacks_shards = self.members.values().any(|member| member.shards.len() < member.quota);
        if lacks_shards && turn.now.boot < at {
            return Some(at);
        }
        if lacks_shards {
            self.reads.table_by(at);
        }
        self.reads.progress_at = None;
        None
    }

    /// Sends the next read if it is due. Otherwise returns when it will be.
    pub fn read(&mut self, turn: &mut Turn<'_>) -> Option<Instant> {
        let is_joining = self.is_joining();
        let (now, cx, reads) = (turn.now.boot, &mut *turn.cx, &mut self.reads);
        // Until a new server allows claims, members may still write their records again.
        let may_read = reads.call.is_none() && cx.is_running() && cx.session.server.allows_claims();
        let me = cx.session.valid(turn.now).filter(|_| may_read)?;
        let operation = match (reads.step, &reads.table) {
            (Step::Members, _) => {
                let for_table = reads.pace.allows(reads.table_due());
                let due = if is_joining { reads.members_at } else { reads.members_at.min(for_table) };
                let at = due.max(reads.pause_until);
                if now < at {
                    return Some(at);
                }
                let interval = cx.settings.timings.keepalive_interval();
                reads.members_at = now.after(if cx.watch.has_begun() { interval } else { interval.min(POLL_INTERVAL) });
                reads.follows_report = std::mem::take(&mut reads.has_report);
                if reads.follows_report {
                    reads.pace.on_read(now);
                }
                self.on_members_read_sent();
                Operation::Read { name: self.name.members(), slots: 0..SLOTS_MAX, waits: false }
            }
            (Step::Sessions, _) => Operation::Peer(ListSessions),
            (Step::Table, Some(Table { of, next, .. })) => {
                let slots = *next..(next + cx.settings.store.limits.shards_per_read).min(*of);
                Operation::Read { name: self.name.shards(), slots, waits: false }
            }
            (Step::Table, None) => unreachable!("the step ends with its table"),
        };
        self.reads.call = Some(me);
        cx.send(Subject::Group(self.name.clone()), operation);
        None
    }

    pub fn on_result(&mut self, turn: &mut Turn<'_>, result: Result<Answer, Failure>) {
        let now = turn.now.boot;
        let Some(me) = self.reads.call.take().filter(|me| Some(*me) == turn.cx.session.id()) else { return };
        match (std::mem::replace(&mut self.reads.step, Step::Members), result) {
            _ if !turn.cx.is_running() => {}
            (Step::Members, Ok(Answer::Claims(members))) => {
                self.on_members(turn, me, members);
                if self.reads.sessions.values().all(|session| *session == Followed::Ended) {
                    self.reads.after_sessions(now, self.of, self.is_joining());
                } else {
                    self.reads.step = Step::Sessions;
                }
            }
            (Step::Sessions, Ok(Answer::Sessions(listed))) => {
                self.on_sessions(turn, listed);
                self.reads.after_sessions(now, self.of, self.is_joining());
            }
            (Step::Table, Ok(Answer::Claims(claims))) => {
                if let Some(table) = self.reads.on_page(turn.cx.settings.store.limits.shards_per_read, claims) {
                    self.plan(turn, table);
                }
            }
            (step, Ok(answer)) => unreachable!("{answer:?} is no answer in {step:?}"),
            (_, Err(failure)) => {
                let pause =
                    (self.reads.pause * 2).min(turn.cx.settings.timings.keepalive_interval()).max(failure.pause());
                (self.reads.pause, self.reads.pause_until) = (pause, now.after(pause));
                self.reads.members_by(now);
                if let Failure::Refused(why) = failure {
                    self.on_refused(turn, &why);
                }
            }
        }
    }

    fn on_members(&mut self, turn: &mut Turn<'_>, me: SessionId, mut members: Vec<(Slot, Stored<Claim>)>) {
        let (now, reads) = (turn.now.boot, &mut self.reads);
        reads.pace.on_members(members.len(), turn.cx.settings.timings.keepalive_interval());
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
        if reads.answered_at.is_some() && !reads.follows_report && others != of_others(&reads.members) {
            turn.cx.effects.extend(turn.cx.watch.on_missed_release(now));
        }
        self.follow(turn, others.into_iter().map(|(session, _)| session));
        (self.reads.members, self.reads.answered_at) = (members, Some(now));
        if let Some(why) = self.restarts.on_members(turn, self.reads.members.iter().map(|(_, it)| &it.content)) {
            turn.cx.tell(LockNotice::MemberDelayed(self.name.clone(), why));
        }
        let has_changed = self.find_live(turn, me) | self.update_places(turn);
        self.admit(turn);
        self.set_quotas(turn, has_changed);
    }

    /// Returns whether one of these sessions is new. etcd deletes the claims of those that end, so there it does nothing.
    pub fn follow(&mut self, turn: &Turn<'_>, sessions: impl Iterator<Item = SessionId>) -> bool {
        let known = self.reads.sessions.len();
        for id in sessions.filter(|_| !turn.cx.settings.store.ends_sessions()) {
            self.reads.sessions.entry(id).or_default();
        }
        self.reads.sessions.len() > known
    }

    /// The list was sent after the claims of all followed sessions were seen. So one that it lacks has ended.
    fn on_sessions(&mut self, turn: &mut Turn<'_>, listed: Vec<(SessionId, Stored<SessionRecord>)>) {
        let is_whole = listed.len() < LISTED_MAX;
        let mut listed: BTreeMap<_, _> = listed.into_iter().collect();
        let mut ended = Vec::new();
        let mut has_changed = false;
        for (&id, session) in self.reads.sessions.iter_mut().filter(|(_, session)| **session != Followed::Ended) {
            match listed.remove(&id) {
                Some(stored) => turn.cx.peers.on_listed(turn.now, &turn.cx.settings.timings, id, stored),
                None if is_whole => ended.push(id),
                None => turn.cx.peers.follow(id, None),
            }
            turn.cx.settle_peer(turn.now.boot, id);
            let state = if turn.cx.peers.is_overdue(id) { Followed::Overdue } else { Followed::Alive };
            has_changed |= std::mem::replace(session, state) != state;
        }
        if has_changed && ended.is_empty() {
            self.set_quotas(turn, false);
        }
        self.on_sessions_ended(turn, ended);
    }

    pub fn on_sessions_ended(&mut self, turn: &mut Turn<'_>, ended: impl IntoIterator<Item = SessionId>) {
        let end = |session: &mut Followed| std::mem::replace(session, Followed::Ended) != Followed::Ended;
        let mark = |id: &SessionId| self.reads.sessions.get_mut(id).is_some_and(end);
        let is_news = ended.into_iter().filter(mark).count() > 0;
        if let Some(me) = turn.cx.session.id().filter(|_| is_news && turn.cx.is_running()) {
            self.find_live(turn, me);
            self.set_quotas(turn, true);
        }
    }
}
