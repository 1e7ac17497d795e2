//! A switchover to a named successor, and the leader's search for one. This file has the leader's side.
//!
//! The leader reads the candidate keys to see who can lead, and waits until the successor accepts (`invitation.rs`).
//! Before it deletes the lock key, it writes the successor into the announcement, and writes the lock key once more
//! with the same value. The back of the line watches the announcement. The front watches the lock key, and reads the
//! announcement when that key was written again (`successor.rs`). So each candidate knows of the successor before it
//! sees the lock free, and an ordinary failover costs nothing more.

mod invitation;
mod successor;

use std::time::Duration;

use super::EtcdLock;
use super::queue::drop_second_keys;
use crate::election::contract::{LockUpdate, StandbySearch};
use crate::election::etcd::{Call, CandidateKey, Operation};
use crate::election::succession::{HandoverRefusal, Standby};
use crate::ids::Revision;
use crate::time::{ClockReading, Instant};
use invitation::Invitation;
use successor::KnownSuccessor;

/// A leader with `--prefer-after` reads the line this many times during that wait, and at least once per lease TTL.
const SEARCHES_PER_WAIT: u32 = 4;
/// No leader reads more often than this, because etcd loads and sorts all candidate keys for each read.
const SEARCH_INTERVAL_MIN: Duration = Duration::from_secs(1);

#[derive(Clone, Debug)]
pub struct Switchover {
    /// When a leader that looks for a successor reads the line next.
    search_at: Instant,
    invitation: Option<Invitation>,
    successor: KnownSuccessor,
    /// The last `mod_revision` of the lock key that has made this standby read the announcement.
    rewritten_at: Option<Revision>,
}

impl Switchover {
    pub(super) const fn new(now: Instant) -> Self {
        Self { search_at: now, invitation: None, successor: KnownSuccessor::None, rewritten_at: None }
    }

    pub(super) const fn successor(&self) -> &KnownSuccessor {
        &self.successor
    }
}

impl EtcdLock {
    pub(super) fn advance_switchover(&mut self, now: ClockReading) {
        self.advance_invitation(now);
        self.read_successor(now);
        let is_unchecked = self.link.proposed_successor().is_some() && self.switchover.invitation.is_none();
        if self.link.leading_term().is_none() {
            self.switchover.search_at = now.boot;
        } else if is_unchecked || self.search_deadline().is_some_and(|at| now.boot >= at) {
            self.request(now, Call::Find { only: None });
        }
    }

    pub(super) fn switchover_deadline(&self) -> Option<Instant> {
        self.search_deadline().into_iter().chain(self.invitation_deadline()).min()
    }

    /// When a leader that seeks a successor reads the line next. A queue shows only whether somebody waits.
    fn search_deadline(&self) -> Option<Instant> {
        let is_of_use = match self.link.desired.search {
            StandbySearch::None | StandbySearch::Passive => false,
            StandbySearch::Active => !self.is_queue() || self.link.desired.readiness.is_of_job(),
            StandbySearch::AnyStandby => true,
        };
        let is_needed = is_of_use && self.link.leading_term().is_some();
        (is_needed && !self.pending.is_pending(Operation::Find)).then_some(self.switchover.search_at)
    }

    /// Tells leadership of the other candidates, and returns their keys.
    pub(super) fn report_standbys<'a>(&mut self, keys: &'a [CandidateKey]) -> Vec<&'a CandidateKey> {
        let standby = |key: &&CandidateKey| Standby {
            identity: key.owner().clone(),
            priority: key.priority(),
            readiness: key.readiness(),
            has_worker: key.has_worker(),
            registration: key.create_revision.0.cast_unsigned(),
        };
        let own = self.key_name();
        let others: Vec<&CandidateKey> = keys.iter().filter(|key| key.identity != own).collect();
        self.link.notify(LockUpdate::Standbys(others.iter().map(standby).collect()));
        others
    }

    /// Only a candidate that can lead has a key.
    pub(super) fn on_standbys_found(&mut self, now: ClockReading, keys: &[CandidateKey]) {
        let wait = self.settings.prefer_after.filter(|_| !self.link.desired.readiness.is_of_job());
        let interval = wait.unwrap_or_default() / SEARCHES_PER_WAIT;
        self.switchover.search_at = now.boot.after(interval.min(self.lease_ttl()).max(SEARCH_INTERVAL_MIN));
        let mut keys = keys.to_vec();
        drop_second_keys(&mut keys);
        let others = self.report_standbys(&keys);
        let Some(to) = self.link.proposed_successor().filter(|_| self.switchover.invitation.is_none()) else { return };
        let result = match others.iter().position(|key| key.owner() == to) {
            None => Err(HandoverRefusal::NotInLine),
            Some(1..) if self.is_queue() => Err(HandoverRefusal::NotNext(others[0].owner().clone())),
            Some(place) => match Invitation::of(others[place], now.boot) {
                Some(invitation) => return self.switchover.invitation = Some(invitation),
                // It cannot accept, so its key must do.
                None => Ok(()),
            },
        };
        self.link.notify(LockUpdate::SuccessorChecked(result));
    }
}
