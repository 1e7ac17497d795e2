//! What a standby has promised, and when it may release the lock.
//!
//! When its promise has ended, it reads the lock. That costs nothing: if the store is away and the pings return, it goes
//! on as the deputy. Only if the read names it does it give up its id, by closing the connection. Then it releases.

use std::time::Duration;

use bellwether_types::ids::{DeputyId, Revision};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;

use crate::contract::{SeenLeader, StandbyLockTask};
use crate::heartbeat::Ping;

/// If no read has named this standby, the leader's write may still be on its way. So it reads this often.
const CHECKS_MAX: u8 = 3;
/// Together the reads cover the longest default of an attempt to write.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// It sends no release before `until`, and needs a read that was sent from then on.
    Promised { until: Instant, checks: u8 },
    /// It never promises for this id again.
    GivenUp,
    /// It never releases for this id. The leader hangs up when it has heard that.
    Dismissed,
}

/// The promises for one id. A leader gives out the next id only when the lock cannot name this one any more, so a
/// standby needs only the last.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pledge {
    token: Revision,
    id: DeputyId,
    stage: Stage,
    was_named: bool,
}

/// What follows for a pledge from the state of the lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Stays,
    /// The connection must be closed now, because the release follows.
    GivesUp,
    /// The lock does not name it any more. It is forgotten, so that a restored copy of the lock is not released.
    Ends,
    /// The lock has never named it, and the pings have stopped.
    Lapses,
}

impl Pledge {
    /// The pledge after a promise for this ping.
    pub(super) fn after(before: Option<Self>, now: Instant, token: Revision, ping: Ping) -> Self {
        let before = before.filter(|before| (before.token, before.id) == (token, ping.deputy));
        let until = if Sabotage::NoPromiseWait.is_on() { now } else { now.after(ping.promise) };
        let stage = match before.map(|before| before.stage) {
            _ if ping.dismisses && !Sabotage::ReleaseAfterDismissal.is_on() => Stage::Dismissed,
            Some(Stage::Dismissed) => Stage::Dismissed,
            Some(Stage::Promised { until: earlier, checks: 0 }) => {
                Stage::Promised { until: until.max(earlier), checks: 0 }
            }
            Some(Stage::Promised { .. } | Stage::GivenUp) | None => Stage::Promised { until, checks: 0 },
        };
        let was_named = before.is_some_and(|before| before.was_named);
        Self { token, id: ping.deputy, stage, was_named }
    }

    /// `read_by`: a deputy that stops also reads while its promise lasts.
    pub(super) fn task(&self, read_by: Option<Instant>) -> StandbyLockTask {
        match self.stage {
            Stage::Promised { until, .. } => StandbyLockTask::Check { from: read_by.map_or(until, |at| at.min(until)) },
            Stage::GivenUp => StandbyLockTask::Release(self.id),
            Stage::Dismissed => StandbyLockTask::None,
        }
    }

    pub(super) const fn promised_until(&self) -> Option<Instant> {
        if let Stage::Promised { until, .. } = self.stage { Some(until) } else { None }
    }

    pub(super) fn is_dismissed(&self) -> bool {
        self.stage == Stage::Dismissed
    }

    /// Whether the lock names it, or no read from `since` on has shown the opposite.
    pub(super) fn may_be_named(&self, leader: &SeenLeader, since: Instant) -> bool {
        leader.token == self.token && (self.is_named(leader) || (!self.was_named && leader.read_sent < since))
    }

    fn is_named(&self, leader: &SeenLeader) -> bool {
        self.id.is_named_by(leader.deputy.as_ref().map(|deputy| deputy.id))
    }

    pub(super) fn judge(&mut self, now: Instant, leader: &SeenLeader) -> Verdict {
        let is_named = self.is_named(leader);
        if leader.token != self.token || (self.was_named && !is_named && !self.is_dismissed()) {
            return Verdict::Ends;
        }
        self.was_named = is_named;
        match self.stage {
            Stage::Promised { until, .. } if leader.read_sent < until => Verdict::Stays,
            Stage::Promised { .. } if is_named => {
                self.stage = Stage::GivenUp;
                Verdict::GivesUp
            }
            Stage::Promised { checks, .. } if checks + 1 >= CHECKS_MAX => Verdict::Lapses,
            Stage::Promised { checks, .. } => {
                self.stage = Stage::Promised { until: now.after(CHECK_INTERVAL), checks: checks + 1 };
                Verdict::Stays
            }
            Stage::GivenUp | Stage::Dismissed => Verdict::Stays,
        }
    }
}
