//! One name in one process: its owners, its waiters, and what is known of its records. It has one open call at most, so
//! each answer is newer than all earlier ones.
//!
//! Each membership and each shard is a name of its own with one slot, so that their calls run side by side.

mod calls;
mod for_group;
mod line;
mod requests;
mod turns;
mod waiting;

use std::collections::VecDeque;
use std::time::Duration;

use bellwether_types::ids::{Identity, Revision};
use bellwether_types::owner::Owner;
use bellwether_types::protections::Sabotage;
use bellwether_types::records::{Stored, Version};
use bellwether_types::time::{ClockReading, Instant, Until, WallTime};

use self::calls::OpenCall;
pub(super) use self::for_group::Progress;
use self::line::Line;
use self::turns::Turns;
use super::calls::{Claim, Purpose, Subject};
use super::context::Context;
use super::ids::{Process, SessionId, Slot, Space, Ticket};
use super::messages::{LockNotice, REPLY_TIMEOUT, Reply};
use super::peers::SessionState;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Name {
    /// The first slot. All indexes here count from it.
    key: Slot,
    /// Sorted by index. A slot that is not here may be free. A map would take ten times the memory for one slot.
    slots: Vec<(u16, SlotState)>,
    /// How many slots a read covers.
    width: u16,
    /// The longest wait first.
    waiters: VecDeque<Waiter>,
    /// Owners whose request has just ended without the lock.
    away: Vec<Away>,
    /// What a group wants the slot for, until it is claimed or found taken.
    wanted_for: Option<Purpose>,
    /// Requests that are answered when their slot's record is deleted, or at this time.
    releases: Vec<(Ticket, u16, Instant)>,
    call: Option<OpenCall>,
    /// After a failure: no call before this instant.
    pause_until: Instant,
    /// The records may differ from `slots`, so nothing is claimed before they are read.
    must_read: bool,
    /// A slot was released during the last read. Waiters first try the free ones, or a distant process would only ever read.
    missed_release: bool,
    /// When the last successful read was sent.
    last_read: Option<Instant>,
    /// A jump of the wall clock has ended a hold early. Its answers can be valid until then, so the process must not exit.
    answers_until: Instant,
    turns: Turns,
    /// It is in a box, because most names never meet another process.
    line: Option<Box<Line>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum SlotState {
    Held(Hold),
    /// Another session has claimed it on this server.
    Foreign {
        version: Version,
        session: SessionId,
        identity: Identity,
    },
    /// Its record gives nobody a right, and is to be deleted.
    Unused {
        version: Version,
        was_held: bool,
    },
}

/// A claim that this process has seen succeed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Hold {
    user: User,
    token: Revision,
    since: WallTime,
    record: HeldRecord,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum User {
    Owner(Tenure),
    /// The group gives the answers, and says when to release.
    Group(Purpose),
}

/// How long an owner has its lock.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Tenure {
    owner: Owner,
    process: Option<Process>,
    /// When the last valid answer ends.
    promised_until: Instant,
    /// When the lock is released if its owner stays silent.
    kept_until: Instant,
    /// The lock is from before the drain, and its owner may need another one to finish.
    drains: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum HeldRecord {
    /// It names the current session, whose right applies.
    Written(Version),
    /// It was written on an earlier server, whose right ends at `until`. This server has the record `found`.
    Old { until: Until, found: Option<Version> },
    /// It names a session of an earlier raft term, whose right applies. The hold outlasts that right, as in jeopardy.
    Moving { from: SessionId, version: Version },
}

/// A request to take the lock.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Waiter {
    ticket: Ticket,
    owner: Owner,
    process: Option<Process>,
    of: u16,
    valid_for: Duration,
    arrived: Instant,
    /// When its owner began to wait, perhaps with an earlier request.
    since: Instant,
    /// The end of its `wait`.
    deadline: Instant,
}

/// An owner that keeps its place if it asks again in time. Clients split a long wait into short requests.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Away {
    owner: Owner,
    since: Instant,
    until: Instant,
}

impl Name {
    pub(super) const fn new(key: Slot, now: Instant) -> Self {
        Self {
            key,
            slots: Vec::new(),
            width: 1,
            waiters: VecDeque::new(),
            away: Vec::new(),
            wanted_for: None,
            releases: Vec::new(),
            call: None,
            pause_until: now,
            must_read: false,
            missed_release: false,
            last_read: None,
            answers_until: Instant::from_nanos(0),
            turns: Turns::new(now),
            line: None,
        }
    }

    pub(super) fn held(&self) -> impl Iterator<Item = u16> {
        self.slots.iter().filter(|(_, state)| matches!(state, SlotState::Held(_))).map(|(index, _)| *index)
    }

    /// How many held claims must move.
    pub(super) fn moving(&self) -> usize {
        self.slots.iter().filter(|(_, state)| state.moves_from().is_some()).count()
    }

    pub(super) fn waiting(&self) -> usize {
        self.waiters.len()
    }

    pub(super) fn has_draining_owner(&self) -> bool {
        self.slots.iter().any(|(_, it)| matches!(it, SlotState::Held(Hold { user: User::Owner(it), .. }) if it.drains))
    }

    /// When the process ends, shards stop before named locks.
    fn may_claim(&self, cx: &Context) -> bool {
        if self.key.name.space() == Space::Locks { cx.grants_locks() } else { cx.is_running() }
    }

    /// Ends the locks whose time is over. It must run before any other step.
    pub(super) fn expire(&mut self, now: ClockReading, cx: &mut Context) {
        let notice = |(index, state): &(u16, SlotState)| match state {
            SlotState::Held(hold) if hold.kept_until().is_some_and(|at| now.boot >= at) => {
                Some((*index, LockNotice::OwnerSilent(self.slot(*index))))
            }
            SlotState::Held(Hold { record: HeldRecord::Old { until, .. }, .. }) if until.passed(now) => {
                Some((*index, LockNotice::NotRewritten(self.slot(*index))))
            }
            SlotState::Held(_) | SlotState::Foreign { .. } | SlotState::Unused { .. } => None,
        };
        for (index, notice) in self.slots.iter().filter_map(notice).collect::<Vec<_>>() {
            if let Some(SlotState::Held(Hold { record: HeldRecord::Old { until, .. }, .. })) = self.get(index)
                && until.clock_jumped(now)
            {
                self.answers_until = self.answers_until.max(until.boot());
            }
            self.end_hold(index);
            if cx.is_running() {
                cx.tell(notice);
            }
        }
    }

    /// Gives the replies that are due, and plans the next step. Returns whether the name must be remembered.
    pub(super) fn settle(&mut self, now: ClockReading, cx: &mut Context) -> bool {
        if self.has_foreign(1) {
            // One read of the group replaces the polls of all its names.
            self.wanted_for = None;
        }
        if !self.may_claim(cx) {
            // Other processes delete the rest.
            let can_delete = cx.session.valid(now).is_some() && self.pause_until.max(cx.deletion.until) <= now.boot;
            self.slots.retain(|(_, it)| matches!(it, SlotState::Held(_)) || (can_delete && it.is_unused()));
            self.must_read = self.must_read && (self.held().count() > 0 || self.wanted_for.is_some());
            self.line.take_if(|_| !can_delete || !cx.session.server.is_ready_for_claims());
        }
        self.answer_waiters(now, cx);
        self.settle_line(now.boot, cx);
        for (ticket, index, at) in std::mem::take(&mut self.releases) {
            if now.boot < at && self.pause_until <= now.boot && self.get(index).is_some_and(SlotState::is_unused) {
                self.releases.push((ticket, index, at));
            } else {
                cx.reply(ticket, Reply::Released);
            }
        }
        let awaits_peer = self.follow_holders(now, cx);
        let subject = Subject::Name(self.key.clone());
        let call_at = cx.queue_if_due(now.boot, &subject, self.next_call(now, cx).map(|(at, _)| at));
        let has_work = now.boot < self.answers_until
            || self.slots.iter().any(|(_, state)| !matches!(state, SlotState::Foreign { .. }));
        let is_in_line = !self.away.is_empty() || self.line.as_ref().is_some_and(|line| line.has_records());
        let is_busy =
            has_work || awaits_peer || is_in_line || self.must_read || self.call.is_some() || self.is_wanted();
        let forget_at = Some(self.turns.keep_until).filter(|at| !is_busy && self.may_claim(cx) && now.boot < *at);
        cx.schedule.wake(subject, self.deadlines().filter(|at| *at > now.boot).chain(call_at).chain(forget_at).min());
        is_busy || forget_at.is_some()
    }

    fn deadlines(&self) -> impl Iterator<Item = Instant> {
        let holds = self.slots.iter().flat_map(|(_, state)| match state {
            SlotState::Held(hold @ Hold { record: HeldRecord::Old { until, .. }, .. }) => {
                [hold.kept_until(), Some(until.boot())]
            }
            SlotState::Held(hold) => [hold.kept_until(), None],
            SlotState::Foreign { .. } | SlotState::Unused { .. } => [None, None],
        });
        let waiters = self.waiters.iter().flat_map(|waiter| [waiter.deadline, waiter.deadline.after(REPLY_TIMEOUT)]);
        let others = self.releases.iter().map(|(_, _, at)| *at).chain(self.away.iter().map(|away| away.until));
        holds.flatten().chain(waiters).chain(others).chain([self.answers_until])
    }

    /// Finds out when other processes release or die. Returns whether it awaits the read of a session.
    fn follow_holders(&self, now: ClockReading, cx: &mut Context) -> bool {
        let mut sessions: Vec<_> = self.foreign(self.width).map(|(session, _)| session).collect();
        let waits = !sessions.is_empty() && self.waits(now.boot);
        if waits {
            cx.effects.extend(cx.watch.need(now.boot));
        }
        sessions.retain(|id| {
            !cx.settings.store.ends_sessions() && (waits || cx.peers.state_of(*id, now.boot) == SessionState::Unchecked)
        });
        sessions.sort_unstable();
        sessions.dedup();
        for id in &sessions {
            cx.peers.follow(*id, Some(&self.key));
            cx.settle_peer(now.boot, *id);
        }
        !sessions.is_empty()
    }

    /// The session has ended. Returns how many locks have ended with it.
    pub(super) fn on_session_lost(&mut self) -> usize {
        let held = self.held().count();
        self.leave_line();
        self.slots.retain(|(_, state)| {
            state.moves_from().is_some()
                || (matches!(state, SlotState::Held(_)) && Sabotage::LocksOutliveSession.is_on())
        });
        held - self.held().count()
    }

    /// etcd is in another raft term than this session, which was the current one.
    pub(super) fn on_new_raft_term(&mut self, from: SessionId) {
        self.leave_line();
        for (_, state) in &mut self.slots {
            if let SlotState::Held(Hold { record, .. }) = state
                && let HeldRecord::Written(version) = record
            {
                *record = HeldRecord::Moving { from, version: version.clone() };
            }
        }
    }

    /// A session of an earlier raft term has ended. Returns how many locks have ended with it.
    pub(super) fn on_former_ended(&mut self, id: SessionId) -> usize {
        self.slots.extract_if(.., |(_, state)| state.moves_from() == Some(id)).count()
    }

    /// Another server answers. The right from the old one ends at `until`.
    pub(super) fn on_new_server(&mut self, until: Option<Until>) {
        self.leave_line();
        self.slots.retain_mut(|(_, state)| {
            let SlotState::Held(Hold { record, .. }) = state else { return false };
            if let (HeldRecord::Written(_), Some(until), false) = (&record, until, Sabotage::NoRewrite.is_on()) {
                *record = HeldRecord::Old { until, found: None };
            }
            true
        });
        self.must_read = !self.slots.is_empty() && !Sabotage::NoRewrite.is_on();
    }

    pub(super) fn on_peer_ended(&mut self, ended: SessionId) {
        for (_, state) in &mut self.slots {
            if let SlotState::Foreign { version, session, .. } = state
                && *session == ended
            {
                *state = SlotState::Unused { version: version.clone(), was_held: false };
            }
        }
    }

    /// The watch has reported that another session, or an unknown one, has released a slot.
    pub(super) fn on_released(&mut self, now: ClockReading, cx: &mut Context, index: u16, by: Option<SessionId>) {
        let known = match self.get(index) {
            Some(SlotState::Foreign { session, .. }) => Some(*session),
            // The report is late, or is about the own release.
            Some(SlotState::Held(_) | SlotState::Unused { .. }) => return,
            None => None,
        };
        self.set(index, None);
        // The answer of an open read can be older than this report.
        self.missed_release |= self.call.as_ref().is_some_and(OpenCall::is_read);
        self.must_read |= self.missed_release && self.waiters.is_empty();
        if let Some(me) = cx.session.id() {
            self.turns.on_other_release(now.boot, cx.settings.store.limits, me, by.or(known));
        }
        if let Some(line) = &mut self.line {
            line.on_release(now.boot, by.or(known), self.width == 1);
        }
        if self.waits(now.boot) {
            cx.effects.extend(cx.watch.need(now.boot));
        }
    }

    /// The watch may have missed a release.
    pub(super) fn on_watch_began(&mut self) {
        let is_reading = self.call.as_ref().is_some_and(OpenCall::is_read);
        self.must_read |= !self.waiters.is_empty() && (is_reading || self.has_foreign(self.width));
    }

    /// A list differs from what is known of this slot. It can be older, so a read decides.
    pub(super) fn check(&mut self, index: u16) {
        (self.width, self.must_read) = (self.width.max(index + 1), true);
    }

    /// A sweep has found this claim, but not its session. The session may have begun in between, so it is read again.
    pub(super) fn on_swept(&mut self, cx: &Context, index: u16, claim: Stored<Claim>) {
        let session = claim.content.by.session;
        if self.call.is_none() && self.get(index).is_none() && !cx.is_own(session) {
            self.width = self.width.max(index + 1);
            self.set(index, Some(SlotState::of_record(cx, claim)));
            if Sabotage::SessionReadFirst.is_on() {
                self.on_peer_ended(session);
            }
        }
    }

    fn end_hold(&mut self, index: u16) {
        let unused = match self.get(index) {
            Some(SlotState::Held(Hold {
                record: HeldRecord::Written(version) | HeldRecord::Moving { version, .. },
                ..
            })) => Some(SlotState::Unused { version: version.clone(), was_held: true }),
            Some(_) | None => None,
        };
        self.set(index, unused);
    }

    fn is_wanted(&self) -> bool {
        !self.waiters.is_empty() || self.wanted_for.is_some()
    }

    /// Whether a request is still within its `wait`.
    fn waits(&self, now: Instant) -> bool {
        self.waiters.iter().any(|waiter| now < waiter.deadline)
    }

    /// The other sessions that have one of the first `of` slots.
    fn foreign(&self, of: u16) -> impl Iterator<Item = (SessionId, &Identity)> {
        self.slots.iter().take_while(move |(index, _)| *index < of).filter_map(|(_, state)| match state {
            SlotState::Foreign { session, identity, .. } => Some((*session, identity)),
            SlotState::Held(_) | SlotState::Unused { .. } => None,
        })
    }

    fn has_foreign(&self, of: u16) -> bool {
        self.foreign(of).next().is_some()
    }

    pub(super) fn slot(&self, index: u16) -> Slot {
        self.key.name.slot(self.key.index + index)
    }

    fn get(&self, index: u16) -> Option<&SlotState> {
        self.slots.binary_search_by_key(&index, |(index, _)| *index).ok().map(|at| &self.slots[at].1)
    }

    fn hold_mut(&mut self, is_wanted: impl Fn(u16, &Hold) -> bool) -> Option<(u16, &mut Hold)> {
        self.slots.iter_mut().find_map(|(index, state)| match state {
            SlotState::Held(hold) if is_wanted(*index, hold) => Some((*index, hold)),
            SlotState::Held(_) | SlotState::Foreign { .. } | SlotState::Unused { .. } => None,
        })
    }

    fn set(&mut self, index: u16, state: Option<SlotState>) {
        match (self.slots.binary_search_by_key(&index, |(index, _)| *index), state) {
            (Ok(at), Some(state)) => self.slots[at].1 = state,
            (Ok(at), None) => drop(self.slots.remove(at)),
            (Err(at), Some(state)) => {
                // Most names have one slot, and the first insertion would make room for four.
                self.slots.reserve_exact(usize::from(self.slots.is_empty()));
                self.slots.insert(at, (index, state));
            }
            (Err(_), None) => {}
        }
    }
}

impl Waiter {
    fn has_wait(&self) -> bool {
        self.deadline > self.arrived
    }
}

impl Hold {
    const fn kept_until(&self) -> Option<Instant> {
        if let User::Owner(tenure) = &self.user { Some(tenure.kept_until) } else { None }
    }

    /// For how long an answer about it may be valid.
    fn right(&self, now: ClockReading, cx: &Context) -> Duration {
        let until = match self.record {
            HeldRecord::Written(_) => cx.session.until(),
            HeldRecord::Old { until, .. } => Some(until),
            HeldRecord::Moving { .. } if Sabotage::RightBeforeMove.is_on() => cx.session.until(),
            HeldRecord::Moving { from, .. } => cx.session.until_of_former(from),
        };
        until.map_or(Duration::ZERO, |until| until.remaining(now))
    }

    fn process(&self) -> Option<Process> {
        if let User::Owner(tenure) = &self.user { tenure.process.clone() } else { None }
    }

    fn purpose(&self) -> Purpose {
        if let User::Group(purpose) = &self.user { purpose.clone() } else { Purpose::Lock }
    }
}

impl HeldRecord {
    /// The record of a held claim that is known to be on this session. `None`: that session has ended.
    fn on(cx: &Context, session: SessionId, version: Version) -> Option<Self> {
        if cx.session.id() == Some(session) {
            return Some(Self::Written(version));
        }
        cx.session.until_of_former(session).map(|_| Self::Moving { from: session, version })
    }
}

impl SlotState {
    /// What a record means that no owner of this process holds. One from an earlier server counts no more, because such
    /// records are only looked at when the wait for the new server is over.
    fn of_record(cx: &Context, Stored { version, content: Claim { by, .. } }: Stored<Claim>) -> Self {
        if cx.is_own(by.session) || version.written_on != cx.session.server.server() {
            Self::Unused { version, was_held: false }
        } else {
            Self::Foreign { version, session: by.session, identity: by.identity }
        }
    }

    const fn moves_from(&self) -> Option<SessionId> {
        if let Self::Held(Hold { record: HeldRecord::Moving { from, .. }, .. }) = self { Some(*from) } else { None }
    }

    const fn is_unused(&self) -> bool {
        matches!(self, Self::Unused { .. })
    }
}
