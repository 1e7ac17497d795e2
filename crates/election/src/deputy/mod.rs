//! The deputy: one standby that may release the lock for a silent leader. So the lease can be long, and a failover is
//! still fast.
//!
//! The leader pings its deputy, and each answer promises to send no release for the failover time. A leader whose lock
//! may name a deputy is *bound*: it leads only while its lease and such a promise both last. The deputy releases only
//! after its promise has ended, and only a version of the lock that names it. The leader becomes *free* again by
//! replacing that version. So either the release or the dismissal succeeds, and never both. If the store
//! refuses all writes but still renews the lease, the deputy's word that it will never release frees the leader too.
//!
//! All other candidates still wait for the whole lease, and need no rule.
//!
//! | file | side | job |
//! |---|---|---|
//! | `leader.rs` | leader | chooses the deputy, and replaces it |
//! | `callers.rs` | leader | the standbys that wait to be chosen |
//! | `slow.rs` | leader | the standbys that have missed a ping lately |
//! | `appointment.rs` | leader | pings one standby; when the leader is bound, and until when it may lead |
//! | `store_loss.rs` | leader | whether only the deputy lacks the store |
//! | `standby.rs` | standby | keeps a connection to the leader |
//! | `pledge.rs` | standby | keeps the promise; when it may release |
//! | `delayed_stop.rs` | standby | does not stop while the lock may name it |
//!
//! The wait for the whole lease remains if the leader is lost before it has a deputy. Choosing one takes 3 s if all
//! replicas have just started, and on etcd up to 15 s after a restart of the leader's sidecar if its previous deputy is
//! gone. The wait also remains if a standby is lost just after its claim, or stops before the store has responded to
//! the claim. And it remains if PostgreSQL restarts while nobody leads, while the deputy is lost or releases, or
//! shortly before the leader steps down.
//!
//! A leader that can send but receives nothing is replaced up to a second later, because its last pings still arrive.
//! One that loses its deputy together with etcd's own leader keeps working, unless etcd's election needs a second
//! round. It can take 30 s until a leader sees etcd's CORRUPT alarm. If the deputy crashes before that, the leader
//! stops until etcd is repaired.

mod appointment;
mod callers;
mod delayed_stop;
mod leader;
mod pledge;
mod slow;
mod standby;
mod store_loss;

use std::time::Duration;

use bellwether_types::ids::{DeputyId, Identity, Revision};
use bellwether_types::response_time::ResponseTime;
use bellwether_types::time::{ClockReading, Instant};
use bellwether_types::timings::Timings;

pub use self::callers::CALLERS_MAX;
use self::leader::LeaderSide;
use self::standby::StandbySide;
use super::contract::{DeputyDesiredState, DeputyWrites, SeenHolder};
use super::heartbeat::HeartbeatEvent;
use super::outbox::Outbox;
use super::settings::Settings;
use super::view::DeputyView;

/// What the heartbeat must know about its candidate.
#[derive(Clone, Copy, Debug)]
pub(super) struct Standing {
    pub(super) activity: Activity,
    /// The answers that it has given so far can be valid until then.
    pub(super) relied_until: Instant,
    pub(super) reaches_store: bool,
    /// When the newest request was sent to which the store has responded.
    pub(super) last_round_trip: Option<Instant>,
    pub(super) response_time: ResponseTime,
    pub(super) writes: DeputyWrites,
    /// Its pod is deleted, or is a Job's.
    pub(super) ends_soon: bool,
    /// When the grace period of its pod ends.
    pub(super) ends_by: Option<Instant>,
}

/// What a candidate does with a term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Activity {
    Leading,
    /// It stands down, and keeps the lock for its answers and its work. Its command ends within the stop time.
    Draining,
    /// It does not lead. But it would with a promise, or something may still act on its last term.
    Holding,
    /// Nothing acts, and its lease has ended or it releases the lock. So the deputy may release it too.
    Expired,
    /// It has no term, and is a standby or is starting.
    StandingBy,
    /// It has stopped.
    Absent,
}

impl Activity {
    const fn wants_deputy(self) -> bool {
        matches!(self, Self::Leading | Self::Draining)
    }
}

/// Both sides of the heartbeat of one candidate.
#[derive(Clone, Debug)]
pub(super) struct Heartbeat {
    leader: LeaderSide,
    standby: StandbySide,
}

impl Heartbeat {
    /// `None` without `--failover-time`.
    pub(super) fn new(settings: &Settings) -> Option<Self> {
        let (machine, timings) = (settings.peer()?.machine, settings.timings.promise()?);
        let standby = StandbySide::new(settings.identity.clone(), machine);
        Some(Self { leader: LeaderSide::new(machine, timings), standby })
    }

    pub(super) fn handle_event(&mut self, now: ClockReading, event: HeartbeatEvent, me: Standing, out: &mut Outbox) {
        match event {
            HeartbeatEvent::Heard(caller, message) => self.leader.on_heard(now, caller, message, me, out),
            HeartbeatEvent::CallerGone(caller) => self.leader.on_caller_gone(caller, out),
            HeartbeatEvent::Pinged(dial, ping) => self.standby.on_pinged(now.boot, dial, ping, me, out),
            HeartbeatEvent::Closed(dial, why) => self.standby.on_closed(now.boot, dial, why, out),
        }
    }

    /// Each term begins free, because the write that claims or resumes it names no deputy.
    pub(super) fn on_won(&mut self, now: ClockReading, token: Revision, out: &mut Outbox) {
        self.leader.begin_term(now.boot, token, out);
    }

    /// See [`LockUpdate::DeputyNamed`](super::contract::LockUpdate::DeputyNamed).
    pub(super) fn on_named(&mut self, now: ClockReading, named: Option<DeputyId>, out: &mut Outbox) {
        self.leader.on_named(now.boot, named, out);
    }

    /// The candidate must stop when [`take_due_stop`](Self::take_due_stop) says so. For all but a deputy that is at once.
    /// Returns how long it waits for the store.
    pub(super) fn on_stop(&mut self, now: ClockReading, timings: &Timings) -> Duration {
        self.standby.on_stop(now.boot, timings)
    }

    pub(super) const fn delays_stop(&self) -> bool {
        self.standby.delays_stop()
    }

    pub(super) fn take_due_stop(
        &mut self,
        now: ClockReading,
        me: Standing,
        seen: &SeenHolder,
        out: &mut Outbox,
    ) -> bool {
        self.standby.take_due_stop(now.boot, me, seen, out)
    }

    /// Does what is due by the clock, by the state of the candidate, and by what the lock shows.
    pub(super) fn advance(&mut self, now: ClockReading, me: Standing, seen: SeenHolder, out: &mut Outbox) {
        self.leader.advance(now, me, out);
        self.standby.advance(now.boot, me, seen, out);
    }

    /// When [`advance`](Self::advance) is due next.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.leader.deadline().into_iter().chain(self.standby.deadline()).min()
    }

    /// What the heartbeat wants from the lock.
    pub(super) fn desired_state(&self) -> DeputyDesiredState {
        DeputyDesiredState {
            promised: self.leader.promised(),
            naming: self.leader.naming(),
            task: self.standby.task(),
            tests_store_at: self.leader.tests_store_at(),
            silent_from: self.leader.silent_from(),
        }
    }

    /// Whether a standby with this name has a connection to this candidate.
    pub(super) fn is_called_by(&self, standby: &Identity) -> bool {
        self.leader.is_called_by(standby)
    }

    /// The deputy of this candidate, or else that of the leader.
    pub(super) fn view(&self) -> Option<DeputyView> {
        self.leader.view().or_else(|| self.standby.view())
    }
}
