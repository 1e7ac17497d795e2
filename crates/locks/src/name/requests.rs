//! The requests of clients, and their replies.

use std::time::Duration;

use bellwether_types::ids::{Revision, Term};
use bellwether_types::owner::Owner;
use bellwether_types::protections::Sabotage;
use bellwether_types::records::Version;
use bellwether_types::time::{ClockReading, Instant};

use super::{Away, HeldRecord, Hold, Name, SlotState, Tenure, User, Waiter};
use crate::context::Context;
use crate::ids::{Process, Ticket};
use crate::messages::{Grant, REPLY_TIMEOUT, Reply, Request, RequestKind, WAITERS_MAX};
use crate::peers::SessionState;
use crate::unknown_reason::UnknownReason;

/// An owner keeps its place for so long after a request. A free lock may wait for it, so this is less than the line's patience.
const AWAY_MAX: Duration = Duration::from_millis(500);
const PROBABLY_HELD: &str = "another process has held the lock, and the store is too slow to say whether it still does";

impl Name {
    pub(crate) fn on_request(
        &mut self,
        now: ClockReading,
        cx: &mut Context,
        ticket: Ticket,
        Request { owner, kind, process, .. }: Request,
    ) {
        if matches!(kind, RequestKind::Keep { .. }) && self.waiters.is_empty() {
            // Otherwise each such request would make the process read the sessions that hold the other slots.
            self.slots.retain(|(_, state)| !matches!(state, SlotState::Foreign { .. }));
        }
        let reply = match (kind, self.hold_mut(|_, hold| hold.belongs_to(&owner))) {
            (RequestKind::Release, held) => {
                let held = held.map(|(index, _)| index);
                return self.release(now.boot, cx, ticket, &owner, held);
            }
            (RequestKind::Keep { token, valid_for }, Some((index, hold))) if hold.token == token => {
                hold.answer(now, cx, index, now.boot, valid_for)
            }
            (RequestKind::Keep { .. }, _) => Reply::Over,
            (RequestKind::Take { valid_for, .. }, Some((index, hold))) => {
                hold.answer(now, cx, index, now.boot, valid_for)
            }
            (RequestKind::Take { of, wait, valid_for }, None) => {
                let Some(refusal) = refusal(cx) else {
                    let (arrived, deadline) = (now.boot, now.boot.after(wait));
                    let since = self.away.extract_if(.., |it| it.owner == owner).next().map_or(arrived, |it| it.since);
                    let place = self.waiters.partition_point(|it| it.since <= since);
                    self.waiters
                        .insert(place, Waiter { ticket, owner, process, of, valid_for, arrived, since, deadline });
                    self.width = self.width.max(of);
                    self.must_read |= self.has_foreign(of);
                    return;
                };
                refusal
            }
        };
        cx.reply(ticket, reply);
    }

    /// The reply waits for the store, so that the client can tell another one that the lock is free.
    fn release(&mut self, now: Instant, cx: &mut Context, ticket: Ticket, owner: &Owner, held: Option<u16>) {
        self.reply_to_waiters(cx, |waiter| (waiter.owner == *owner).then_some(Reply::Over));
        self.away.retain(|away| away.owner != *owner);
        match held {
            Some(index) => {
                self.end_hold(index);
                self.releases.push((ticket, index, now.after(REPLY_TIMEOUT)));
            }
            None => cx.reply(ticket, Reply::Released),
        }
    }

    pub(crate) fn on_cancel(&mut self, ticket: Ticket) {
        self.waiters.retain(|waiter| waiter.ticket != ticket);
        self.releases.retain(|(of, ..)| *of != ticket);
    }

    /// From now on a lock is kept only while its answers are valid.
    pub(crate) fn on_drain(&mut self) {
        self.wanted_for = None;
        for (_, state) in &mut self.slots {
            if let SlotState::Held(Hold { user: User::Owner(tenure), .. }) = state {
                (tenure.kept_until, tenure.drains) = (tenure.promised_until, true);
            }
        }
    }

    pub(crate) fn reply_to_all(&mut self, cx: &mut Context, reply: &Reply) {
        self.reply_to_waiters(cx, |_| Some(reply.clone()));
        if let (Some(_), Reply::Refused(why)) = (self.wanted_for.take(), reply) {
            cx.group_changes.push_back((self.key.clone(), Some(why.clone())));
        }
    }

    fn reply_to_waiters(&mut self, cx: &mut Context, reply: impl Fn(&Waiter) -> Option<Reply>) {
        self.waiters.retain(|waiter| reply(waiter).map(|reply| cx.reply(waiter.ticket, reply)).is_none());
    }

    /// A claim has succeeded. It is for the oldest request that can use it, because the record names a process and no owner.
    pub(super) fn grant(
        &mut self,
        now: ClockReading,
        cx: &mut Context,
        (index, process): (u16, Option<Process>),
        version: Version,
        token: Revision,
    ) {
        let first = self.waiters.iter().find(|waiter| index < waiter.of && waiter.process == process);
        let Some(owner) = first.filter(|_| cx.session.valid(now).is_some()).map(|waiter| waiter.owner.clone()) else {
            return self.set(index, Some(SlotState::Unused { version, was_held: false }));
        };
        let user =
            User::Owner(Tenure { owner, process, promised_until: now.boot, kept_until: now.boot, drains: false });
        let mut hold = Hold { user, token, since: now.wall, record: HeldRecord::Written(version) };
        self.waiters.retain(|waiter| {
            let is_owner = hold.belongs_to(&waiter.owner);
            if is_owner {
                let reply = hold.answer(now, cx, index, waiter.arrived, waiter.valid_for);
                cx.reply(waiter.ticket, reply);
            }
            !is_owner
        });
        self.set(index, Some(SlotState::Held(hold)));
    }

    /// Answers the requests whose `wait` is over.
    pub(super) fn answer_waiters(&mut self, now: ClockReading, cx: &mut Context) {
        let mut waiters = std::mem::take(&mut self.waiters);
        waiters.retain(|waiter| {
            let is_late = now.boot >= waiter.deadline.after(REPLY_TIMEOUT);
            let reply = (now.boot >= waiter.deadline).then(|| self.verdict(now, cx, waiter)).flatten();
            let reply = reply.or_else(|| is_late.then(|| self.late_reply(cx, waiter)));
            let asks_again = waiter.has_wait() || matches!(reply, Some(Reply::Unknown(UnknownReason::SilentWaiter(_))));
            if reply.is_some() && asks_again && self.away.len() < WAITERS_MAX {
                self.away.push(Away {
                    owner: waiter.owner.clone(),
                    since: waiter.since,
                    until: now.boot.after(AWAY_MAX),
                });
            }
            reply.map(|reply| cx.reply(waiter.ticket, reply)).is_none()
        });
        // An empty queue keeps its memory.
        if !waiters.is_empty() {
            self.waiters = waiters;
        }
    }

    /// Far from the store, one request is too short to remove dead waiters. An owner that took that for a held lock would give
    /// up, and so would each later one.
    fn late_reply(&self, cx: &Context, waiter: &Waiter) -> Reply {
        let is_full = self.foreign(waiter.of).count() == usize::from(waiter.of) && cx.failure.is_none();
        let line = self.line.as_ref().filter(|line| cx.failure.is_none() && line.has_held_up(waiter.arrived));
        let Some(line) = line else {
            // `bellwether lock` would go on waiting for a store that is merely slow, and so for this holder.
            return Reply::Unknown(if is_full {
                UnknownReason::Store(PROBABLY_HELD.into())
            } else {
                cx.why_no_answer()
            });
        };
        line.live_rival(1, waiter.deadline)
            .map_or(Reply::Unknown(UnknownReason::SilentWaiter(REPLY_TIMEOUT)), Reply::Held)
    }

    /// Why this request cannot have the lock. `None`: it may still get it, or a call will tell.
    fn verdict(&self, now: ClockReading, cx: &Context, waiter: &Waiter) -> Option<Reply> {
        if let Some(reason) = cx.why_no_claim(now) {
            return Some(Reply::Unknown(reason));
        }
        cx.session.valid(now)?;
        let taken = self.slots.iter().take_while(|(index, state)| *index < waiter.of && !state.is_unused());
        if let free @ 1.. = usize::from(waiter.of) - taken.count() {
            // Those in line may have died since a turn early in a long wait.
            let lately = waiter.arrived.max(now.boot.before(AWAY_MAX));
            return self.line.as_ref()?.live_rival(free, lately).map(Reply::Held);
        }
        for (session, identity) in self.foreign(waiter.of) {
            self.last_read.filter(|sent| *sent >= waiter.arrived)?;
            match cx.peers.state_of(session, now.boot) {
                _ if cx.settings.store.ends_sessions() => {}
                SessionState::Alive => {}
                SessionState::Unchecked => return None,
                SessionState::Silent(ends) => {
                    return Some(Reply::Unknown(UnknownReason::SilentHolder(identity.clone(), ends.since(now.boot))));
                }
            }
        }
        Some(Reply::Held(self.foreign(1).next().map_or(&cx.settings.identity, |(_, identity)| identity).clone()))
    }
}

impl Hold {
    fn belongs_to(&self, owner: &Owner) -> bool {
        matches!(&self.user, User::Owner(tenure) if tenure.owner == *owner)
    }

    /// Keeps the lock for `valid_for`, and promises as much of that as the right allows.
    fn answer(&mut self, now: ClockReading, cx: &Context, index: u16, arrived: Instant, valid_for: Duration) -> Reply {
        let valid_for = valid_for.min(cx.time_left(now.boot));
        if valid_for < Duration::from_millis(1) {
            return Reply::Unknown(UnknownReason::Stopping);
        }
        let promised = self.right(now, cx).min(valid_for);
        let User::Owner(tenure) = &mut self.user else { unreachable!("no owner asks for the slot of a group") };
        tenure.promised_until = tenure.promised_until.max(now.boot.after(promised));
        tenure.kept_until = now.boot.after(if cx.is_running() { valid_for } else { promised });
        if !Sabotage::NoAnswerWait.is_on() {
            tenure.kept_until = tenure.kept_until.max(tenure.promised_until);
        }
        if promised < Duration::from_millis(1) {
            return Reply::Unknown(UnknownReason::Jeopardy);
        }
        let term = Term { epoch: cx.settings.epoch, token: self.token };
        Reply::Granted(Grant { index, term, waited: now.boot.since(arrived), valid_for: promised })
    }
}

/// Why no further request may wait.
fn refusal(cx: &Context) -> Option<Reply> {
    let held_max = cx.settings.store.limits.held_max;
    let why = if !cx.grants_locks() {
        return Some(Reply::Unknown(UnknownReason::Stopping));
    } else if cx.counts.waiting >= WAITERS_MAX {
        format!("{WAITERS_MAX} requests already wait for locks in this sidecar, the maximum; send fewer at a time")
    } else if cx.counts.held + cx.counts.waiting >= held_max {
        format!("this sidecar already holds or waits for {held_max} locks, the maximum; release some")
    } else {
        return None;
    };
    Some(Reply::Refused(why.into()))
}
