//! A handover to a named successor, in etcd.
//!
//! The leader reads the candidates' keys to see who can lead, and waits until the successor accepts (`invitation.rs`).
//! Before it deletes the lock key, it writes the successor into the announcement, and writes the lock key once more with
//! the same value. The back of the line watches the announcement. The front watches the lock key, and reads the
//! announcement when that key was written again. So each candidate knows of the successor before it sees the lock free,
//! and an ordinary failover costs nothing more.

use std::time::Duration;

use super::EtcdLock;
use super::invitation::Invitation;
use super::queue::drop_second_keys;
use crate::election::contract::{LockUpdate, Search};
use crate::election::etcd::{Call, CandidateKey, Operation};
use crate::election::succession::{HandoverRefusal, Standby};
use crate::ids::{Identity, Revision};
use crate::time::{ClockReading, Instant};

/// A leader with `--prefer-after` reads the line this many times during that wait, and at least once per lease TTL.
const SURVEYS_PER_WAIT: u32 = 4;
/// No leader reads more often than this, because etcd loads and sorts all candidate keys for each read.
const SURVEY_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// What is known about the successor of the last term that this candidate has seen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum KnownSuccessor {
    /// Nothing suggests that there is one.
    None,
    /// The lock key of this term was written again, or may have been, so the announcement may name one.
    Unread { token: Revision },
    /// The announcement is known.
    Read { token: Revision, successor: Option<Identity> },
}

impl KnownSuccessor {
    /// Whether `me` leaves a free lock to another candidate at first.
    pub(super) fn may_be_other_than(&self, me: &Identity) -> bool {
        match self {
            Self::None => false,
            Self::Unread { .. } => true,
            Self::Read { successor, .. } => successor.as_ref().is_some_and(|successor| successor != me),
        }
    }

    pub(super) fn is(&self, me: &Identity) -> bool {
        matches!(self, Self::Read { successor: Some(successor), .. } if successor == me)
    }

    pub(super) const fn is_named(&self) -> bool {
        matches!(self, Self::Read { successor: Some(_), .. })
    }

    const fn token(&self) -> Option<Revision> {
        match self {
            Self::None => None,
            Self::Unread { token } | Self::Read { token, .. } => Some(*token),
        }
    }
}

impl EtcdLock {
    /// The lock key was seen. The successor of an earlier term does not count any more.
    pub(super) fn note_lock_for_successor(&mut self) {
        let Some(lock) = self.observed_lock.lock() else { return };
        let token = lock.create_revision;
        if self.successor.token() != Some(token) {
            self.successor = KnownSuccessor::None;
        }
        // A leader that names a successor keeps the key attached to its lease. A move looks the same.
        let is_signal = !lock.is_unmodified() && lock.lease.is_some() && !self.is_held() && !self.is_queue();
        let version = Some(lock.mod_revision);
        if is_signal && std::mem::replace(&mut self.rewritten_at, version) != version && !self.successor.is_named() {
            self.pending.give_up(Operation::ReadSuccessor);
            self.successor = KnownSuccessor::Unread { token };
        }
    }

    /// A read shows the lock free at this revision. If that was not known, the read has overtaken the watch, which may
    /// not have reported a successor yet.
    pub(super) fn note_free_lock_for_successor(&mut self, at: Revision) {
        let is_new = self.observed_lock.at() < Some(at) && !self.is_held() && !self.is_queue();
        let Some(lock) = self.observed_lock.lock().filter(|lock| is_new && lock.lease.is_some()) else { return };
        if !self.successor.is_named() {
            self.pending.give_up(Operation::ReadSuccessor);
            self.successor = KnownSuccessor::Unread { token: lock.create_revision };
        }
    }

    pub(super) fn on_successor_read(&mut self, token: Revision, successor: Option<Identity>) {
        self.successor = KnownSuccessor::Read { token, successor };
    }

    pub(super) fn advance_successor(&mut self, now: ClockReading) {
        match self.successor {
            KnownSuccessor::Unread { token } if self.place().is_some() => {
                self.request(now, Call::ReadSuccessor { token });
            }
            KnownSuccessor::None | KnownSuccessor::Unread { .. } | KnownSuccessor::Read { .. } => {
                self.pending.give_up(Operation::ReadSuccessor);
            }
        }
        let is_unchecked = self.link.proposed_successor().is_some() && self.invitation.is_none();
        if self.link.leading_term().is_none() {
            self.survey_at = now.boot;
            self.find_leader_address(now);
        } else if is_unchecked || self.survey_deadline().is_some_and(|at| now.boot >= at) {
            self.request(now, Call::Find { only: None });
        }
    }

    /// When a leader that seeks a successor reads the line next. A queue shows only whether somebody waits.
    pub(super) fn survey_deadline(&self) -> Option<Instant> {
        let is_of_use = match self.link.desired.search {
            Search::None | Search::Passive => false,
            Search::Active => !self.is_queue() || self.link.desired.readiness.is_of_job(),
            Search::AnyStandby => true,
        };
        let is_needed = is_of_use && self.link.leading_term().is_some();
        (is_needed && !self.pending.is_pending(Operation::Find)).then_some(self.survey_at)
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
        let interval = wait.unwrap_or_default() / SURVEYS_PER_WAIT;
        self.survey_at = now.boot.after(interval.min(self.lease_ttl()).max(SURVEY_INTERVAL_MIN));
        let mut keys = keys.to_vec();
        drop_second_keys(&mut keys);
        let others = self.report_standbys(&keys);
        let Some(to) = self.link.proposed_successor().filter(|_| self.invitation.is_none()) else { return };
        let result = match others.iter().position(|key| key.owner() == to) {
            None => Err(HandoverRefusal::NotInLine),
            Some(1..) if self.is_queue() => Err(HandoverRefusal::NotNext(others[0].owner().clone())),
            Some(place) => match Invitation::of(others[place], now.boot) {
                Some(invitation) => return self.invitation = Some(invitation),
                // It cannot accept, so its key must do.
                None => Ok(()),
            },
        };
        self.link.notify(LockUpdate::SuccessorChecked(result));
    }
}
