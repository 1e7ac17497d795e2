//! The standby's side: it keeps a connection to the leader, and answers its pings.
//!
//! The standbys at the front of the line always connect, so that the leader can replace its deputy at once. All others
//! connect only while they are needed, and after a random time. So a thousand standbys cost the leader no more than a few.

use std::sync::Arc;
use std::time::Duration;

use bellwether_types::backoff::Backoff;
use bellwether_types::ids::{DialId, Identity, MachineId, Revision};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;
use bellwether_types::timings::Timings;

use super::callers::OFFER_INTERVAL;
use super::delayed_stop::{DelayedStop, StopStage};
use super::pledge::{Pledge, Verdict};
use super::{Activity, Standing};
use crate::contract::{SeenHolder, SeenLeader, StandbyLockTask};
use crate::effect::Effect;
use crate::heartbeat::{Fitness, HeartbeatEffect, NamedDeputy, Offer, Peer, Ping, StandbyMessage};
use crate::notice::Notice;
use crate::outbox::Outbox;
use crate::view::DeputyView;

/// The waits between connections to one leader. They grow, because a deputy that is dismissed again and again costs two
/// writes each time.
const DIAL_BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));
/// After a connection that has lasted this long, the waits begin again with the shortest.
const STABLE_CONNECTION_MIN: Duration = Duration::from_secs(30);
/// A standby behind the front waits for a random time between these two. The front has connected before the first.
const BACK_DELAYS: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(2));
/// Its waits after failures are this much longer, because there may be a thousand of it.
const BACK_BACKOFF_FACTOR: u32 = 3;
/// A person is told when connections have failed for this long. The first failures are usual when a leader has died.
const REPORT_AFTER: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug)]
enum Dial {
    /// This standby is not needed.
    None,
    Due {
        at: Instant,
        /// The wait is that of a standby at the front.
        is_at_front: bool,
    },
    Open {
        id: DialId,
        opened: Instant,
        /// When it last sent something, and how fit it was then.
        sent: (Instant, Fitness),
        is_chosen: bool,
    },
}

/// Whether the connections to a leader work.
#[derive(Clone, Copy, Debug)]
enum Reach {
    Works,
    FailsSince(Instant),
    /// They fail, and a person was told.
    Reported,
}

/// The leader that this standby calls.
#[derive(Clone, Debug)]
struct Called {
    token: Revision,
    peer: Peer,
    dial: Dial,
    backoff: Backoff,
    /// The connections in a row that have ended without a ping.
    failures: u32,
    reach: Reach,
    /// When a connection ended after which the leader's key is read again. The leader may have been restarted with another
    /// one. The reads become ever rarer, so that a blocked port costs the store nothing.
    doubted_at: Option<Instant>,
}

#[derive(Clone, Debug)]
pub(super) struct StandbySide {
    identity: Identity,
    machine: MachineId,
    called: Option<Called>,
    pledge: Option<Pledge>,
    stop: Option<DelayedStop>,
    /// The deputy that the lock names.
    seen: Option<DeputyView>,
    /// The last term whose leader was reported for lack of a heartbeat port.
    reported: Option<Revision>,
}

impl StandbySide {
    pub(super) const fn new(identity: Identity, machine: MachineId) -> Self {
        Self { identity, machine, called: None, pledge: None, stop: None, seen: None, reported: None }
    }

    fn fitness(&self, me: Standing) -> Fitness {
        match (self.stop.map(DelayedStop::stage), me.reaches_store, me.ends_soon) {
            (Some(StopStage::Asking | StopStage::Releasing), ..) => Fitness::Stops,
            (Some(StopStage::Reading) | None, false, _) => Fitness::WithoutStore,
            (Some(StopStage::Reading) | None, true, true) => Fitness::EndsSoon,
            (Some(StopStage::Reading) | None, true, false) => Fitness::Fit,
        }
    }

    pub(super) fn on_pinged(&mut self, now: Instant, dial: DialId, ping: Ping, me: Standing, out: &mut Outbox) {
        let fitness = self.fitness(me);
        let Some(Called { token, dial: Dial::Open { id, sent, is_chosen, .. }, failures, reach, .. }) =
            &mut self.called
        else {
            return;
        };
        if *id == dial {
            self.pledge = Some(Pledge::after(self.pledge, now, *token, ping));
            (*sent, *is_chosen, *failures, *reach) = ((now, fitness), true, 0, Reach::Works);
            let promise = StandbyMessage::Promise { ping, fitness };
            out.push(Effect::Heartbeat(HeartbeatEffect::Send(dial, promise)));
        }
    }

    pub(super) fn on_closed(&mut self, now: Instant, dial: DialId, why: Arc<str>, out: &mut Outbox) {
        let is_meant = |called: &&mut Called| matches!(called.dial, Dial::Open { id, .. } if id == dial);
        let Some(called) = self.called.as_mut().filter(is_meant) else { return };
        called.on_closed(now);
        // Also if the lock names a deputy: that one may be lost together with the leader.
        match called.reach {
            Reach::Works => called.reach = Reach::FailsSince(now),
            Reach::FailsSince(first) if now.since(first) >= REPORT_AFTER => {
                called.reach = Reach::Reported;
                out.report(Notice::HeartbeatFailed { address: Arc::clone(&called.peer.address), why });
            }
            Reach::FailsSince(_) | Reach::Reported => {}
        }
    }

    pub(super) fn on_stop(&mut self, now: Instant, timings: &Timings) -> Duration {
        self.stop.get_or_insert_with(|| DelayedStop::new(now, self.pledge.as_ref(), timings)).deadline().since(now)
    }

    pub(super) const fn delays_stop(&self) -> bool {
        self.stop.is_some()
    }

    pub(super) fn take_due_stop(&mut self, now: Instant, me: Standing, seen: &SeenHolder, out: &mut Outbox) -> bool {
        self.stop.iter_mut().for_each(|stop| stop.advance(now, me, self.pledge.as_ref(), seen));
        if !self.called.as_ref().is_some_and(|called| matches!(called.dial, Dial::Open { .. })) {
            self.stop.iter_mut().for_each(DelayedStop::on_leader_gone);
        }
        if self.stop.is_some_and(|stop| stop.stage() == StopStage::Releasing) {
            self.close(now, out);
        }
        let due = self.stop.take_if(|stop| stop.is_due(now, me, self.pledge.as_ref(), seen));
        if due.is_some_and(|stop| now >= stop.deadline()) {
            out.report(Notice::DeputyGivesUp);
        }
        due.is_some()
    }

    pub(super) fn advance(&mut self, now: Instant, me: Standing, seen: SeenHolder, out: &mut Outbox) {
        // A leader that has lost its term may still be pinging, and can be the next one's deputy all the same.
        let may_serve = matches!(me.activity, Activity::StandingBy | Activity::Holding);
        match seen {
            SeenHolder::Leader(leader) if may_serve => {
                self.seen = leader.deputy_view();
                self.judge_pledge(now, &leader, out);
                self.close_if_dismissed(now, out);
                self.follow(now, &leader, out);
                self.report_missing_port(&leader, out);
                if self.stop.is_some() {
                    self.called.iter_mut().for_each(Called::postpone);
                } else {
                    self.dial(now, me, &leader, out);
                }
            }
            SeenHolder::Unknown if may_serve => self.called.iter_mut().for_each(Called::postpone),
            SeenHolder::Leader(_) | SeenHolder::Unknown | SeenHolder::NoOtherLeader => {
                self.close(now, out);
                (self.called, self.pledge, self.seen) = (None, None, None);
            }
        }
        self.repeat_offer(now, me, out);
    }

    fn judge_pledge(&mut self, now: Instant, leader: &SeenLeader, out: &mut Outbox) {
        let Some(pledge) = &mut self.pledge else { return };
        let is_chosen = matches!(self.called, Some(Called { dial: Dial::Open { is_chosen: true, .. }, .. }));
        // No other connection gets pings for its id.
        let verdict = if pledge.is_dismissed() && !is_chosen { Verdict::Ends } else { pledge.judge(now, leader) };
        let closes = match verdict {
            // A leader that has no answer to its dismissal yet still needs promises.
            Verdict::Stays | Verdict::Ends => false,
            Verdict::GivesUp => !Sabotage::PromiseAfterRelease.is_on(),
            Verdict::Lapses => true,
        };
        if closes && is_chosen {
            self.close(now, out);
        }
        match verdict {
            Verdict::Stays => {}
            Verdict::GivesUp => out.report(Notice::ReleasingForLeader(leader.identity.clone())),
            Verdict::Ends | Verdict::Lapses => self.pledge = None,
        }
    }

    /// When the pings have stopped too, the leader has hung up. But a proxy can hide that.
    fn close_if_dismissed(&mut self, now: Instant, out: &mut Outbox) {
        if let Some(Called { dial: Dial::Open { is_chosen: true, sent: (at, _), .. }, .. }) = self.called
            && self.pledge.is_none_or(|pledge| pledge.is_dismissed())
            && now >= at.after(OFFER_INTERVAL)
        {
            self.close(now, out);
        }
    }

    /// Begins again with another term or process. A missing `peer` changes nothing: in etcd, it may not have been read yet.
    fn follow(&mut self, now: Instant, leader: &SeenLeader, out: &mut Outbox) {
        let is_same =
            |it: &Called| it.token == leader.token && leader.peer.as_ref().is_none_or(|peer| *peer == it.peer);
        if !self.called.as_ref().is_some_and(is_same) {
            self.close(now, out);
            let (token, dial, backoff) = (leader.token, Dial::None, DIAL_BACKOFF);
            let call = |peer| Called { token, peer, dial, backoff, failures: 0, reach: Reach::Works, doubted_at: None };
            self.called = leader.peer.clone().map(call);
        }
    }

    /// Such a leader has no metric and no warning of its own.
    fn report_missing_port(&mut self, leader: &SeenLeader, out: &mut Outbox) {
        let is_read = leader.is_at_front && leader.read_sent > Instant::from_nanos(0);
        if is_read && self.called.is_none() && self.reported.replace(leader.token) != Some(leader.token) {
            out.report(Notice::LeaderWithoutHeartbeat(leader.identity.clone()));
        }
    }

    fn dial(&mut self, now: Instant, me: Standing, leader: &SeenLeader, out: &mut Outbox) {
        let offer = self.offer(leader.token, me);
        let Some(called) = &mut self.called else { return };
        let leaders = called.peer.machine;
        let is_worse = |it: &NamedDeputy| {
            (it.lacks_store && me.reaches_store) || (it.machine == leaders && self.machine != leaders)
        };
        let is_better = leader.deputy.as_ref().is_none_or(is_worse);
        let is_needed = leader.is_at_front || is_better;
        if !is_needed {
            called.reach = Reach::Works;
        }
        match (called.dial, is_needed) {
            (Dial::Open { is_chosen: true, .. }, _) | (Dial::Open { .. }, true) | (Dial::None, false) => {}
            (Dial::Open { .. }, false) => self.close(now, out),
            (Dial::Due { .. }, false) => called.dial = Dial::None,
            // A new standby enters a record's list a moment after its start.
            (Dial::Due { is_at_front: false, .. }, true) if leader.is_at_front => {
                called.dial = Dial::None;
                self.dial(now, me, leader, out);
            }
            (Dial::None, true) => {
                let (least, most) = BACK_DELAYS;
                let after_failure = called.doubted_at.map(|_| called.backoff.next_random(&mut out.random));
                let delay = if leader.is_at_front {
                    after_failure.unwrap_or_default()
                } else {
                    after_failure.unwrap_or_default() * BACK_BACKOFF_FACTOR + out.random.between(least, most)
                };
                called.dial = Dial::Due { at: now.after(delay), is_at_front: leader.is_at_front };
                self.dial(now, me, leader, out);
            }
            (Dial::Due { at, .. }, true) if now < at => {}
            (Dial::Due { .. }, true) => {
                let id = out.next_dial();
                called.dial = Dial::Open { id, opened: now, sent: (now, offer.fitness), is_chosen: false };
                out.push(Effect::Heartbeat(HeartbeatEffect::Dial(id, called.peer.clone(), offer)));
            }
        }
    }

    fn offer(&self, token: Revision, me: Standing) -> Offer {
        Offer { token, identity: self.identity.clone(), machine: self.machine, fitness: self.fitness(me) }
    }

    fn repeat_offer(&mut self, now: Instant, me: Standing, out: &mut Outbox) {
        let Some(offer) = self.called.as_ref().map(|called| self.offer(called.token, me)) else { return };
        if let Some(Called { dial: Dial::Open { id, sent, .. }, .. }) = &mut self.called
            && (now >= sent.0.after(OFFER_INTERVAL) || sent.1 != offer.fitness)
        {
            *sent = (now, offer.fitness);
            out.push(Effect::Heartbeat(HeartbeatEffect::Send(*id, StandbyMessage::Offer(offer))));
        }
    }

    fn close(&mut self, now: Instant, out: &mut Outbox) {
        if let Some(called) = &mut self.called
            && let Dial::Open { id, .. } = called.dial
        {
            out.push(Effect::Heartbeat(HeartbeatEffect::Close(id)));
            called.on_closed(now);
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        let dial = self.called.as_ref().and_then(|called| match called.dial {
            Dial::None => None,
            Dial::Due { at, .. } => Some(at),
            Dial::Open { sent: (at, _), .. } => Some(at.after(OFFER_INTERVAL)),
        });
        dial.into_iter().chain(self.stop.map(DelayedStop::deadline)).min()
    }

    /// The lock wakes the candidate for the reads that this asks for.
    pub(super) fn task(&self) -> StandbyLockTask {
        let find = || self.called.as_ref()?.doubted_at.map(|from| StandbyLockTask::Find { from });
        self.pledge.map(|pledge| pledge.task(self.stop.map(DelayedStop::next_read))).or_else(find).unwrap_or_default()
    }

    pub(super) fn view(&self) -> Option<DeputyView> {
        self.seen.clone()
    }
}

impl Called {
    fn on_closed(&mut self, now: Instant) {
        if matches!(self.dial, Dial::Open { opened, .. } if now.since(opened) >= STABLE_CONNECTION_MIN) {
            self.backoff.reset();
            (self.failures, self.reach) = (0, Reach::Works);
        }
        (self.dial, self.failures) = (Dial::None, self.failures.saturating_add(1));
        if self.failures.is_power_of_two() {
            self.doubted_at = Some(now);
        }
    }

    /// An open connection stays, and no new one is made.
    const fn postpone(&mut self) {
        if let Dial::Due { .. } = self.dial {
            self.dial = Dial::None;
        }
    }
}

impl SeenLeader {
    fn deputy_view(&self) -> Option<DeputyView> {
        let (deputy, peer) = self.deputy.as_ref().zip(self.peer.as_ref())?;
        Some(DeputyView::named(deputy, peer))
    }
}
