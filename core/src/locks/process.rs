//! The locks of one process. This file passes each event to the parts that it concerns.

use std::collections::{BTreeMap, BTreeSet};

use super::calls::{Answer, Failure, LISTED_MAX, Operation, Subject, WatchReport};
use super::context::{Context, Phase};
use super::ids::{LockName, SessionId, Slot, Ticket};
use super::messages::{Counts, LockEffect, LockEvent, LockNotice, LockSettings, Reply, Request, Wish};
use super::name::Name;
use super::peers::looks_old;
use super::session::{Change, Need};
use crate::election::{ClockReading, Instant};

/// Besides those that are held, names are remembered until their records are deleted. A slow store must not let them pile up.
const NAMES_PER_HELD_MAX: usize = 3;

/// The state machine. After each input, carry out all effects from [`poll_effect`](Self::poll_effect), then wait no
/// longer than [`poll_timeout`](Self::poll_timeout). It sends nothing before the first request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Locks {
    /// Each is in a box, so that the unused room of the map is small.
    names: BTreeMap<LockName, Box<Name>>,
    cx: Context,
}

impl Locks {
    /// A process without locks and without a session.
    pub fn new(settings: LockSettings) -> Self {
        Self { names: BTreeMap::new(), cx: Context::new(settings) }
    }

    /// Handles one event.
    pub fn handle_event(&mut self, now: ClockReading, event: LockEvent) {
        match event {
            LockEvent::Request(ticket, request) => self.on_request(now, ticket, request),
            LockEvent::Cancel(ticket, name) => self.update(now, &name, |name, _| name.on_cancel(ticket)),
            LockEvent::Answered(subject, result) => self.on_result(now, subject, result),
            LockEvent::Watch(report) => self.on_watch(now, report),
            LockEvent::Stop if self.cx.is_running() => {
                self.cx.phase = Phase::Stopping;
                self.update_all(now, Name::on_stop);
            }
            LockEvent::Stop => {}
        }
        self.handle_timeout(now);
    }

    /// Does what is due by the clock.
    pub fn handle_timeout(&mut self, now: ClockReading) {
        while let Some(subject) = self.cx.schedule.pop_due(now.boot) {
            match subject {
                Subject::Name(name) => self.update(now, &name, |_, _| {}),
                Subject::Peer(id) => self.cx.settle_peer(now.boot, id),
                Subject::Session | Subject::Upkeep => {}
            }
        }
        // The renewal goes first.
        self.advance_session(now);
        while let Some(subject) = self.cx.schedule.dequeue(self.cx.settings.kind.calls_max()) {
            match subject {
                Subject::Name(name) => self.update(now, &name, |name, cx| name.send(now, cx)),
                Subject::Peer(id) => self.cx.send_for_peer(now.boot, id),
                Subject::Session | Subject::Upkeep => unreachable!("these calls wait for no others"),
            }
        }
        self.advance_upkeep(now);
        self.cx.effects.extend(self.cx.watch.close_if_idle(now.boot, self.cx.counts.waiting));
    }

    /// The instant at which [`handle_timeout`](Self::handle_timeout) is due next, if ever.
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.cx.schedule.next_time()
    }

    /// The next thing to do, in order.
    pub fn poll_effect(&mut self) -> Option<LockEffect> {
        self.cx.effects.pop_front()
    }

    /// How many locks are held, and how many requests wait.
    pub const fn counts(&self) -> Counts {
        self.cx.counts
    }

    /// Every change of a name goes through here, so its locks have expired first, and its next step is planned after.
    fn update(&mut self, now: ClockReading, key: &LockName, change: impl FnOnce(&mut Name, &mut Context)) {
        let (Some(name), cx) = (self.names.get_mut(key), &mut self.cx) else { return };
        let (held, waiting) = (name.held().count(), name.waiting());
        name.expire(now, cx);
        change(name, cx);
        name.expire(now, cx);
        let stays = name.settle(now, cx);
        cx.counts.held = cx.counts.held + name.held().count() - held;
        cx.counts.waiting = cx.counts.waiting + name.waiting() - waiting;
        if !stays {
            self.names.remove(key);
        }
    }

    fn update_all(&mut self, now: ClockReading, mut change: impl FnMut(&mut Name, &mut Context)) {
        for key in self.names.keys().cloned().collect::<Vec<_>>() {
            self.update(now, &key, &mut change);
        }
    }

    /// Returns whether the name is known now.
    fn remember(&mut self, now: ClockReading, name: &LockName) -> bool {
        if self.names.len() < NAMES_PER_HELD_MAX * self.cx.settings.kind.held_max() && !self.names.contains_key(name) {
            self.names.insert(name.clone(), Box::new(Name::new(name.clone(), now.boot)));
        }
        self.names.contains_key(name)
    }

    fn on_request(&mut self, now: ClockReading, ticket: Ticket, Request { name, owner, wish }: Request) {
        if self.remember(now, &name) {
            return self.update(now, &name, |name, cx| name.on_request(now, cx, ticket, owner, wish));
        }
        let reply = match wish {
            Wish::Take { .. } => Reply::Unknown(self.cx.store_doubt()),
            Wish::Keep { .. } => Reply::Over,
            Wish::Release => Reply::Released,
        };
        self.cx.reply(ticket, reply);
    }

    fn on_result(&mut self, now: ClockReading, subject: Subject, result: Result<Answer, Failure>) {
        match &result {
            Err(Failure::Unavailable(why) | Failure::Refused(why)) => {
                self.cx.failure = Some(why.clone());
                self.cx.tell(LockNotice::Failed(why.clone()));
            }
            Err(Failure::OtherServer) => self.cx.session.server.read_again(),
            Ok(_) if subject == Subject::Session => self.cx.failure = None,
            Ok(_) => {}
        }
        match subject {
            Subject::Session => self.on_session_result(now, result),
            Subject::Upkeep => self.on_upkeep_result(now, result),
            Subject::Peer(id) => self.on_peer_result(now, id, result),
            Subject::Name(name) => {
                self.cx.schedule.open_calls -= 1;
                self.update(now, &name, |name, cx| name.on_result(now, cx, result));
            }
        }
    }

    fn on_session_result(&mut self, now: ClockReading, result: Result<Answer, Failure>) {
        let state =
            |cx: &Context| (cx.session.valid(now), cx.session.server.allows_claims(), cx.server_wait(now).is_some());
        let before = state(&self.cx);
        let change = self.cx.session.on_result(now, &self.cx.settings, result);
        let after = state(&self.cx);
        if let Some(wait) = self.cx.server_wait(now).filter(|_| !before.2 || matches!(change, Some(Change::Moved(_)))) {
            self.cx.tell(LockNotice::NewServer(wait));
        }
        match change {
            Some(Change::Opened(id)) => {
                self.cx.upkeep.on_opened(now.boot, &self.cx.settings);
                self.cx.tell(LockNotice::SessionOpened(id));
            }
            Some(Change::Lost) => {
                let mut lost = 0;
                self.update_all(now, |name, _| lost += name.on_session_lost());
                self.cx.tell(LockNotice::SessionLost(lost));
            }
            Some(Change::Moved(until)) => {
                self.cx.peers.on_new_server();
                self.update_all(now, |name, _| name.on_new_server(until));
            }
            Some(Change::Refused(why)) => {
                self.update_all(now, |name, cx| name.reply_to_all(cx, &Reply::Refused(why.clone())));
            }
            None => {}
        }
        if after != before {
            self.update_all(now, |_, _| {});
        }
    }

    fn on_peer_result(&mut self, now: ClockReading, id: SessionId, result: Result<Answer, Failure>) {
        self.cx.schedule.open_calls -= 1;
        let news = self.cx.peers.on_result(now, id, result);
        if let Some(identity) = news.ended_here {
            self.cx.upkeep.sweep_soon(now.boot);
            self.cx.tell(LockNotice::PeerEnded(identity));
        }
        for name in &news.names {
            self.update(now, name, |name, _| {
                if news.has_ended {
                    name.on_peer_ended(id);
                }
            });
        }
        self.cx.settle_peer(now.boot, id);
    }

    fn on_upkeep_result(&mut self, now: ClockReading, result: Result<Answer, Failure>) {
        let call = self.cx.upkeep.call.take().filter(|(_, session)| Some(*session) == self.cx.session.id());
        match (call, result) {
            (Some(_), Ok(Answer::Slots(listed))) => self.audit(now, listed.into_iter().collect()),
            (Some((_, me)), Ok(Answer::Sessions(sessions))) => {
                for (id, _) in sessions.iter().filter(|(id, stored)| *id != me && looks_old(&stored.content, now)) {
                    self.cx.peers.follow(*id, None);
                    self.cx.settle_peer(now.boot, *id);
                }
                let others = sessions.into_iter().map(|(id, _)| id).filter(|id| *id != me);
                self.cx.upkeep.listed = Some(others.chain([me]).collect());
            }
            (Some(_), Ok(Answer::Claims(claims))) => {
                if claims.len() >= LISTED_MAX {
                    self.cx.upkeep.sweep_soon(now.boot);
                }
                for (Slot { name, index }, claim) in claims {
                    self.remember(now, &name);
                    self.update(now, &name, |name, cx| name.on_swept(cx, index, claim));
                }
            }
            (Some((Operation::ListOwn(_), _)), Err(failure)) => {
                self.cx.upkeep.audit_by(now.boot.after(failure.pause()));
            }
            _ => {}
        }
    }

    /// Reads each slot that is only in the list, or only held.
    fn audit(&mut self, now: ClockReading, mut listed: BTreeSet<Slot>) {
        let held = self.names.iter().flat_map(|(key, name)| name.held().map(|index| Slot { name: key.clone(), index }));
        let missing: Vec<_> = held.filter(|slot| !listed.remove(slot)).collect();
        for Slot { name, index } in missing.into_iter().chain(listed) {
            self.remember(now, &name);
            self.update(now, &name, |name, _| name.check(index));
        }
    }

    fn on_watch(&mut self, now: ClockReading, report: WatchReport) {
        self.cx.watch.on_report(now.boot);
        match report {
            WatchReport::Began => {
                for id in self.cx.peers.read_again(now.boot) {
                    self.cx.settle_peer(now.boot, id);
                }
                self.update_all(now, |name, _| name.on_watch_began());
            }
            WatchReport::Released(_, by) if by.is_some() && by == self.cx.session.id() => {}
            WatchReport::Released(Slot { name, index }, by) => {
                self.update(now, &name, |name, cx| name.on_released(now, cx, index, by));
            }
            WatchReport::Ended => {
                self.cx.watch.on_ended(now.boot);
                self.update_all(now, |_, _| {});
            }
        }
    }

    fn advance_session(&mut self, now: ClockReading) {
        let cx = &mut self.cx;
        let need = match cx.phase {
            Phase::Running if cx.counts != Counts::default() => Need::Session,
            Phase::Running => Need::Nothing,
            Phase::Stopping if !self.names.is_empty() => Need::Nothing,
            Phase::Stopping | Phase::Stopped => Need::End,
        };
        let next = cx.session.next_call(now, &cx.settings, need);
        if let Some(operation) = cx.send_if_due(now.boot, Subject::Session, next) {
            cx.session.on_sent(now, operation);
        }
        if cx.phase == Phase::Stopping && need == Need::End && !cx.session.exists() {
            cx.phase = Phase::Stopped;
            cx.effects.push_back(LockEffect::Exit);
        }
    }

    fn advance_upkeep(&mut self, now: ClockReading) {
        let cx = &mut self.cx;
        let me = cx.session.valid(now).filter(|_| cx.is_running());
        let sweeps = !cx.settings.kind.ends_sessions() && cx.session.server.allows_claims();
        let next = me.and_then(|me| cx.upkeep.next_call(now.boot, me, cx.counts.held > 0, sweeps));
        if let Some((operation, me)) = cx.send_if_due(now.boot, Subject::Upkeep, next).zip(me) {
            cx.upkeep.on_sent(now.boot, &cx.settings, me, operation);
        }
    }
}
