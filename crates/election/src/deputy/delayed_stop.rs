//! A deputy that is told to stop. It stays while the lock may name it: its leader needs its promises until then, and
//! nobody else can release the lock.
//!
//! It asks for its dismissal and promises on, so a short outage of the store costs no gap. Its last promise ends
//! before it may be killed. Then it releases the lock of a leader that cannot write.

use std::time::Duration;

use bellwether_types::time::Instant;
use bellwether_types::timings::{PING_INTERVAL_MAX, Timings};

use super::pledge::Pledge;
use super::{Activity, Standing};
use crate::contract::{SeenHolder, SeenLeader};

/// In etcd and behind a pooler, only a read shows the dismissal. A usual stop takes this much longer there.
const READ_INTERVAL: Duration = Duration::from_millis(250);
/// The time for a read and the release.
const RELEASE_RESERVE: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StopStage {
    /// The store may be down. A dismissal would wait there, and could leave a lost leader without a deputy.
    Reading,
    /// The store has answered, so it asks for its dismissal.
    Asking,
    /// It has given its last promise.
    Releasing,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct DelayedStop {
    stage: StopStage,
    began: Instant,
    /// The end of the drain timeout. A supervisor may kill the process from then on, unless its pod has another limit.
    drained_at: Instant,
    /// How long a promise lasts.
    promise: Duration,
    gives_up_at: Instant,
    /// When it gives up if neither the leader nor the store is there. `None` with a long lease, whose expiry takes long.
    gives_up_alone_at: Option<Instant>,
    /// How long it tries beyond its promise.
    release_time: Duration,
    next_read: Instant,
}

impl DelayedStop {
    pub(super) fn new(now: Instant, pledge: Option<&Pledge>, timings: &Timings) -> Self {
        let drained_at = now.after(timings.drain_timeout());
        let promise_left = pledge.and_then(Pledge::promised_until).map_or(Duration::ZERO, |until| until.since(now));
        // The first read may meet a dead connection.
        let release_time = timings.attempt_timeout() * 2;
        let mut stop = Self {
            stage: StopStage::Reading,
            began: now,
            drained_at,
            // The leader chooses the length, and the last promise can be a ping old.
            promise: promise_left + PING_INTERVAL_MAX,
            gives_up_at: drained_at,
            gives_up_alone_at: (!timings.has_long_lease()).then(|| now.after(release_time)),
            release_time,
            next_read: now,
        };
        stop.outlast(now, pledge);
        stop
    }

    fn outlast(&mut self, now: Instant, pledge: Option<&Pledge>) {
        let may_release_at = pledge.and_then(Pledge::promised_until).map_or(now, |until| until.max(now));
        self.gives_up_at = self.gives_up_at.max(may_release_at.after(self.release_time));
    }

    /// The leader's connection has ended, so nobody needs its promises, and only the release is left to try.
    pub(super) fn on_leader_gone(&mut self) {
        if let Some(at) = self.gives_up_alone_at.filter(|_| self.stage == StopStage::Reading) {
            self.gives_up_at = self.gives_up_at.min(at);
        }
    }

    /// Only an answered read ends the promises, because without the store it could not release.
    pub(super) fn advance(&mut self, now: Instant, me: Standing, pledge: Option<&Pledge>, seen: &SeenHolder) {
        let SeenHolder::Leader(SeenLeader { read_sent, .. }) = *seen else { return };
        let next_read = read_sent.after(READ_INTERVAL);
        if read_sent < self.began || next_read <= self.next_read {
            return;
        }
        self.next_read = next_read;
        let killed_at = me.ends_by.unwrap_or(self.drained_at);
        let asks_until = killed_at.before(self.promise).min(self.drained_at).before(RELEASE_RESERVE);
        // The read that ends the promises may be slow.
        self.gives_up_at = self.gives_up_at.max(asks_until.after(self.release_time).min(killed_at));
        match self.stage {
            StopStage::Releasing => {}
            StopStage::Reading | StopStage::Asking if now < asks_until => self.stage = StopStage::Asking,
            StopStage::Reading | StopStage::Asking => {
                self.stage = StopStage::Releasing;
                self.outlast(now, pledge);
            }
        }
    }

    pub(super) const fn stage(self) -> StopStage {
        self.stage
    }

    pub(super) const fn next_read(self) -> Instant {
        self.next_read
    }

    pub(super) fn is_due(self, now: Instant, me: Standing, pledge: Option<&Pledge>, seen: &SeenHolder) -> bool {
        let may_be_named = pledge.is_some_and(|pledge| match seen {
            SeenHolder::Leader(leader) => pledge.may_be_named(leader, self.began),
            SeenHolder::Unknown => true,
            SeenHolder::NoOtherLeader => false,
        });
        now >= self.gives_up_at || me.activity != Activity::StandingBy || !may_be_named
    }

    pub(super) const fn deadline(self) -> Instant {
        self.gives_up_at
    }
}
