//! The locks of one process. This file passes each event to the parts that it concerns.

use std::collections::BTreeSet;

use bellwether_types::time::{ClockReading, Instant};

use super::calls::{Answer, Failure, LISTED_MAX, Operation, Subject, WatchReport};
use super::context::{Context, Phase};
use super::ids::{SessionId, Slot, Space, Ticket};
use super::messages::{Counts, LockEffect, LockEvent, LockNotice, LockSettings, Reply, Request, RequestKind};
use super::name::Name;
use super::names::{Names, Turn, locate};
use super::session::{Change, Need};
use super::shard_messages::GroupCounts;
use super::shards::Groups;
use super::unknown_reason::UnknownReason;

/// The state machine. After each input, carry out all effects from [`poll_effect`](Self::poll_effect), then wait no
/// longer than [`poll_timeout`](Self::poll_timeout). It sends nothing before the first request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Locks {
    names: Names,
    groups: Groups,
    cx: Context,
}

impl Locks {
    /// A process without locks and without a session.
    pub fn new(settings: LockSettings) -> Self {
        Self { names: Names::new(), groups: Groups::default(), cx: Context::new(settings) }
    }

    /// Handles one event.
    pub fn handle_event(&mut self, now: ClockReading, event: LockEvent) {
        match event {
            LockEvent::Request(ticket, request) => self.on_request(now, ticket, request),
            LockEvent::Cancel(ticket, name) => self.update(now, &name.slot(0), |name, _| name.on_cancel(ticket)),
            LockEvent::ShardRequest(ticket, request) => {
                self.with_groups(now, |groups, turn| groups.on_request(turn, ticket, request));
            }
            LockEvent::CancelShards(ticket, group) => self.groups.on_cancel(&group, ticket),
            LockEvent::Answered(subject, result) => self.on_result(now, subject, result),
            LockEvent::Watch(report) => self.on_watch(now, report),
            LockEvent::Health(is_healthy) => {
                if std::mem::replace(&mut self.cx.is_healthy, is_healthy) != is_healthy {
                    self.with_groups(now, Groups::on_health);
                }
            }
            LockEvent::Drain => self.drain(now),
            LockEvent::Stop => {
                self.drain(now);
                if self.cx.phase == Phase::Draining {
                    self.cx.phase = Phase::AwaitingOwners;
                }
            }
            LockEvent::EndBy(deadline) => self.cx.end_by(deadline),
        }
        self.handle_timeout(now);
    }

    /// Does what is due by the clock.
    pub fn handle_timeout(&mut self, now: ClockReading) {
        if self.cx.time_left(now.boot).is_zero() {
            self.drain(now);
            self.stop(now);
        }
        while let Some(subject) = self.cx.schedule.pop_due(now.boot) {
            match subject {
                Subject::Name(name) => self.update(now, &name, |_, _| {}),
                Subject::Peer(id) => self.cx.settle_peer(now.boot, id),
                Subject::Group(group) => self.groups.wake(&group),
                Subject::Session | Subject::Upkeep => {}
            }
        }
        self.with_groups(now, Groups::settle);
        // Later locks do not count, or a busy application would keep the process until its deadline.
        let owners_drain = || self.groups.has_members() || self.names.values().any(|name| name.has_draining_owner());
        if self.cx.phase == Phase::AwaitingOwners && !owners_drain() {
            self.stop(now);
        }
        // The renewal goes first.
        self.advance_session(now);
        while let Some(subject) = self.cx.schedule.dequeue(self.cx.settings.store.limits) {
            match subject {
                Subject::Name(name) => self.update(now, &name, |name, cx| name.send(now, cx)),
                Subject::Peer(id) => self.cx.send_for_peer(now.boot, id),
                Subject::Session | Subject::Upkeep | Subject::Group(_) => {
                    unreachable!("these calls wait for no others")
                }
            }
        }
        self.advance_upkeep(now);
        let uses_watch = self.cx.counts.waiting > 0 || self.groups.has_members();
        self.cx.effects.extend(self.cx.watch.close_if_idle(now.boot, uses_watch));
    }

    /// The instant at which [`handle_timeout`](Self::handle_timeout) is due next, if ever.
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.cx.schedule.next_time().into_iter().chain(self.cx.ends_by.filter(|_| self.cx.grants_locks())).min()
    }

    /// The next thing to do, in order.
    pub fn poll_effect(&mut self) -> Option<LockEffect> {
        self.cx.effects.pop_front()
    }

    /// How many locks are held, and how many requests wait.
    pub const fn counts(&self) -> Counts {
        self.cx.counts
    }

    /// The groups that this process has been asked about.
    pub fn group_counts(&self, now: Instant) -> Vec<GroupCounts> {
        self.groups.counts(now, &self.cx.settings)
    }

    fn drain(&mut self, now: ClockReading) {
        if self.cx.is_running() {
            self.cx.phase = Phase::Draining;
            self.cx.end_by(now.boot.after(self.cx.settings.timings.drain_timeout()));
            self.update_all(now, |name, _| name.on_drain());
            self.with_groups(now, Groups::on_stop);
        }
    }

    fn stop(&mut self, now: ClockReading) {
        if self.cx.grants_locks() {
            self.cx.phase = Phase::Stopping;
            self.refuse_waiters(now, &Reply::Unknown(UnknownReason::Stopping));
        }
    }

    fn refuse_waiters(&mut self, now: ClockReading, refusal: &Reply) {
        self.update_all(now, |name, cx| {
            if name.slot(0).name.space() == Space::Locks {
                name.reply_to_all(cx, refusal);
            }
        });
    }

    const fn turn(&mut self, now: ClockReading) -> Turn<'_> {
        Turn { now, names: &mut self.names, cx: &mut self.cx }
    }

    fn with_groups(&mut self, now: ClockReading, change: impl FnOnce(&mut Groups, &mut Turn<'_>)) {
        change(&mut self.groups, &mut Turn { now, names: &mut self.names, cx: &mut self.cx });
    }

    fn update(&mut self, now: ClockReading, key: &Slot, change: impl FnOnce(&mut Name, &mut Context)) {
        self.turn(now).update(key, change);
    }

    fn update_all(&mut self, now: ClockReading, change: impl FnMut(&mut Name, &mut Context)) {
        self.turn(now).update_all(change);
    }

    fn on_request(&mut self, now: ClockReading, ticket: Ticket, request: Request) {
        let key = request.name.slot(0);
        if self.turn(now).remember(&key) {
            return self.update(now, &key, |name, cx| name.on_request(now, cx, ticket, request));
        }
        let reply = match request.kind {
            RequestKind::Take { .. } => Reply::Unknown(self.cx.why_no_answer()),
            RequestKind::Keep { .. } => Reply::Over,
            RequestKind::Release => Reply::Released,
        };
        self.cx.reply(ticket, reply);
    }

    fn on_result(&mut self, now: ClockReading, subject: Subject, result: Result<Answer, Failure>) {
        match &result {
            Err(Failure::Unavailable(why) | Failure::Refused(why)) => self.cx.on_failure(now.boot, &subject, why),
            Err(Failure::OtherServer) => self.cx.session.server.read_again(),
            Ok(_) if subject == Subject::Session => self.cx.on_session_answered(now.boot),
            Ok(_) => {}
        }
        if let Ok(answer) = &result {
            self.cx.deletion.note_leases(answer);
        }
        // A session in jeopardy sends no call about a name. So only a renewal can show that a refusal has become final.
        if let (Subject::Session, Err(Failure::Refused(why))) = (&subject, &result)
            && self.cx.session.id().is_some()
            && self.cx.session.valid(now).is_none()
        {
            self.refuse_waiters(now, &Reply::Refused(why.clone()));
        }
        match subject {
            Subject::Session => self.on_session_result(now, result),
            Subject::Upkeep => self.on_upkeep_result(now, result),
            Subject::Peer(id) => self.on_peer_result(now, id, result),
            Subject::Group(group) => self.with_groups(now, |groups, turn| groups.on_result(turn, &group, result)),
            Subject::Name(name) => self.update(now, &name, |name, cx| name.on_result(now, cx, result)),
        }
    }

    fn on_session_result(&mut self, now: ClockReading, result: Result<Answer, Failure>) {
        let state = |cx: &Context| {
            let server = &cx.session.server;
            (cx.session.valid(now), (server.allows_claims(), server.is_outdated()), cx.server_wait(now).is_some())
        };
        let (before, moves_since) = (state(&self.cx), self.cx.session.moves_since());
        let change = self.cx.session.on_result(now, &self.cx.settings, result);
        let after = state(&self.cx);
        if self.cx.session.take_deletion() {
            let wait = self.cx.deletion.begin(now.boot);
            self.cx.tell(LockNotice::Deletion(wait));
        }
        let is_new_wait = !before.2 || matches!(change, Some(Change::NewServer(_)));
        if let Some(wait) = self.cx.server_wait(now).filter(|wait| is_new_wait && !wait.is_zero()) {
            self.cx.tell(LockNotice::NewServer(wait));
        }
        match change {
            Some(Change::Opened(id)) => {
                self.cx.upkeep.on_opened(now.boot, &self.cx.settings);
                if moves_since.is_some() {
                    self.groups.on_session_replaced(now.boot);
                    // Each answer about shards needs the right of a membership.
                    self.turn(now).wake_memberships();
                } else {
                    self.groups.on_session_opened(now.boot);
                }
                self.cx.tell(LockNotice::SessionOpened(id));
                if let Some(raise) = self.cx.session.server.limit(now.boot, self.cx.settings.timings.lease_ttl()) {
                    self.cx.tell(LockNotice::LeaseLimited(raise));
                }
            }
            Some(Change::Lost) => {
                let mut lost = 0;
                self.update_all(now, |name, _| lost += name.on_session_lost());
                self.cx.tell(LockNotice::SessionLost(lost));
            }
            Some(Change::NewRaftTerm(from)) => self.update_all(now, |name, _| name.on_new_raft_term(from)),
            Some(Change::FormerEnded(id)) if self.cx.moving > 0 => {
                let mut lost = 0;
                self.update_all(now, |name, _| lost += name.on_former_ended(id));
                if lost > 0 {
                    self.cx.tell(LockNotice::SessionLost(lost));
                }
            }
            Some(Change::FormerEnded(_)) => {
                if let (Some(since), None, Some(_)) = (moves_since, self.cx.session.moves_since(), after.0) {
                    self.cx.tell(LockNotice::SessionMoved(now.boot.since(since)));
                }
            }
            Some(Change::NewServer(until)) => {
                self.cx.peers.on_new_server();
                self.update_all(now, |name, _| name.on_new_server(until));
            }
            Some(Change::Refused(why)) => {
                self.update_all(now, |name, cx| name.reply_to_all(cx, &Reply::Refused(why.clone())));
                self.with_groups(now, |groups, turn| groups.on_refused(turn, &why));
            }
            None => {}
        }
        if after != before {
            self.update_all(now, |_, _| {});
            self.groups.wake_all();
        }
    }

    fn on_peer_result(&mut self, now: ClockReading, id: SessionId, result: Result<Answer, Failure>) {
        self.cx.schedule.load -= self.cx.settings.store.limits.shards_per_write;
        let change = self.cx.peers.on_result(now, &self.cx.settings.timings, id, result);
        if let Some(identity) = change.ended_here {
            self.cx.upkeep.sweep_soon(now.boot);
            self.cx.tell(LockNotice::PeerEnded(identity));
        }
        for name in &change.names {
            self.update(now, name, |name, _| {
                if change.has_ended {
                    name.on_peer_ended(id);
                }
            });
        }
        if change.has_ended {
            self.with_groups(now, |groups, turn| groups.on_peer_ended(turn, id));
        }
        self.cx.settle_peer(now.boot, id);
    }

    fn on_upkeep_result(&mut self, now: ClockReading, result: Result<Answer, Failure>) {
        let call = self.cx.upkeep.call.take().filter(|(_, session)| Some(*session) == self.cx.session.id());
        match (call, result) {
            (Some(_), Ok(Answer::Slots(listed))) => self.audit(now, listed.into_iter().collect()),
            (Some((_, me)), Ok(Answer::Sessions(sessions))) => {
                for (id, _) in sessions.iter().filter(|(id, stored)| *id != me && stored.content.looks_old(now.wall)) {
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
                for (slot, claim) in claims {
                    let (key, index) = locate(slot);
                    self.turn(now).remember(&key);
                    self.update(now, &key, |name, cx| name.on_swept(cx, index, claim));
                }
            }
            (Some((Operation::ListOwn(_), _)), Err(failure)) => {
                self.cx.upkeep.on_audit_failed(now.boot.after(failure.pause()));
            }
            _ => {}
        }
    }

    /// Reads each slot that is only in the list, or only held.
    fn audit(&mut self, now: ClockReading, mut listed: BTreeSet<Slot>) {
        self.cx.upkeep.audit_has_failed = false;
        for place in self.names.values().filter_map(|name| name.place_in_line()) {
            listed.remove(&place);
        }
        let held = self.names.values().flat_map(|name| name.held().map(|index| name.slot(index)));
        let missing: Vec<_> = held.filter(|slot| !listed.remove(slot)).collect();
        for (key, index) in missing.into_iter().chain(listed).map(locate) {
            self.turn(now).remember(&key);
            self.update(now, &key, |name, _| name.check(index));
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
                self.groups.on_watch_began(now.boot);
            }
            WatchReport::Released(slot, Some(by)) if self.cx.is_own(by) => {
                if slot.name.space() == Space::Shards {
                    self.with_groups(now, |groups, turn| groups.on_released(turn, &slot));
                }
            }
            WatchReport::Released(slot, by) => {
                let (key, index) = locate(slot);
                self.update(now, &key, |name, cx| name.on_released(now, cx, index, by));
                self.with_groups(now, |groups, turn| groups.on_released(turn, &key));
            }
            WatchReport::Joined(group) => self.with_groups(now, |groups, turn| groups.on_joined(turn, &group)),
            WatchReport::Ended => {
                self.cx.watch.on_ended(now.boot);
                self.groups.wake_all();
                self.update_all(now, |_, _| {});
            }
        }
    }

    fn advance_session(&mut self, now: ClockReading) {
        let cx = &mut self.cx;
        let need = match cx.phase {
            Phase::Running if cx.counts != Counts::default() || self.groups.has_members() => Need::Session,
            Phase::Draining | Phase::AwaitingOwners if cx.counts.waiting > 0 => Need::Session,
            Phase::Running | Phase::Draining | Phase::AwaitingOwners => Need::Nothing,
            Phase::Stopping if !self.names.is_empty() || self.groups.has_members() => Need::Nothing,
            Phase::Stopping | Phase::Stopped => Need::End,
        };
        let next = cx.session.next_call(now, &cx.settings, need, cx.moving > 0);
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
        // An audit would miss each claim that has not moved yet. The move itself finds those that were deleted.
        let holds = cx.counts.held > 0 || self.groups.has_members();
        let me = cx.session.valid(now).filter(|_| (cx.is_running() || holds) && cx.moving == 0);
        // A sweep reads all shards, which would slow down those that move.
        let has_time = cx.upkeep.listed.is_some() || !self.groups.have_changed();
        let sweeps =
            cx.is_running() && has_time && !cx.settings.store.ends_sessions() && cx.session.server.allows_claims();
        let next = me.and_then(|me| cx.upkeep.next_call(now.boot, me, holds, sweeps));
        if let Some((operation, me)) = cx.send_if_due(now.boot, Subject::Upkeep, next).zip(me) {
            cx.upkeep.on_sent(now.boot, &cx.settings, me, operation);
        }
    }
}
