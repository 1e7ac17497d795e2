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

use bellwether_types::time::Instant;

use super::facts::Facts;
use super::queue::drop_second_keys;
use super::requests::Requests;
use crate::contract::{LockUpdate, StandbySearch};
use crate::etcd::{Call, CandidateKey, Operation};
use crate::succession::{HandoverRefusal, Standby};
use invitation::Invitation;
pub use successor::KnownSuccessor;

/// A leader with `--prefer-after` reads the line this many times during that wait, and at least once per lease TTL.
const SEARCHES_PER_WAIT: u32 = 4;
/// No leader reads more often than this, because etcd loads and sorts all candidate keys for each read.
const SEARCH_INTERVAL_MIN: Duration = Duration::from_secs(1);

#[derive(Clone, Debug)]
pub struct Switchover {
    /// When a leader that looks for a successor reads the line next.
    search_at: Instant,
    invitation: Option<Invitation>,
}

impl Switchover {
    pub const fn new(now: Instant) -> Self {
        Self { search_at: now, invitation: None }
    }

    /// The call that invites the proposed successor, while one is due. It stays due until its response has arrived.
    pub fn advance_invitation(&mut self, now: Instant, facts: &Facts) -> Option<Call> {
        self.invitation.take_if(|invitation| !invitation.is_for(facts.link.proposed_successor()));
        self.invitation.as_ref().filter(|invitation| now >= invitation.due_at()).map(Invitation::call)
    }

    /// The read of the line with which a leader looks for a successor, if one is due.
    pub fn advance_search(&mut self, now: Instant, facts: &Facts, requests: &Requests) -> Option<Call> {
        if facts.link.leading_term().is_none() {
            self.search_at = now;
            return None;
        }
        let is_unchecked = facts.link.proposed_successor().is_some() && self.invitation.is_none();
        let is_due = self.search_deadline(facts, requests).is_some_and(|at| now >= at);
        (is_unchecked || is_due).then_some(Call::Find { only: None })
    }

    /// Returns what leadership must be told. Only a candidate that can lead has a key.
    pub fn on_standbys_found(&mut self, now: Instant, facts: &Facts, mut keys: Vec<CandidateKey>) -> Vec<LockUpdate> {
        let wait = facts.settings.prefer_after.filter(|_| !facts.link.desired.readiness.is_of_job());
        let interval = wait.unwrap_or_default() / SEARCHES_PER_WAIT;
        self.search_at = now.after(interval.min(facts.lease_ttl()).max(SEARCH_INTERVAL_MIN));
        drop_second_keys(&mut keys);
        let checked = self.check_successor(now, facts, &others(facts, &keys)).map(LockUpdate::SuccessorChecked);
        [standbys(facts, &keys)].into_iter().chain(checked).collect()
    }

    /// `key` is that of the successor, after the invitation. Returns what leadership must be told.
    pub fn on_invited(&mut self, now: Instant, key: Option<CandidateKey>) -> Option<LockUpdate> {
        let mut invitation = self.invitation.take()?;
        // If the candidate has left the line or has registered again, the check begins again with a read of the line.
        if !key.filter(|key| invitation.is_same_registration(key))?.is_invited() {
            return Some(LockUpdate::SuccessorChecked(Ok(())));
        }
        invitation.ask_again_later(now);
        self.invitation = Some(invitation);
        Some(LockUpdate::SuccessorInvited)
    }

    pub fn deadline(&self, facts: &Facts, requests: &Requests) -> Option<Instant> {
        let invitation = self.invitation.as_ref().filter(|_| !requests.is_pending(Operation::Invite));
        self.search_deadline(facts, requests).into_iter().chain(invitation.map(Invitation::due_at)).min()
    }

    /// When a leader that seeks a successor reads the line next. A queue shows only whether somebody waits.
    fn search_deadline(&self, facts: &Facts, requests: &Requests) -> Option<Instant> {
        let is_of_use = match facts.link.desired.search {
            StandbySearch::None | StandbySearch::Passive => false,
            StandbySearch::Active => facts.layout().has_ranks() || facts.link.desired.readiness.is_of_job(),
            StandbySearch::AnyStandby => true,
        };
        let is_needed = is_of_use && facts.link.leading_term().is_some();
        (is_needed && !requests.is_pending(Operation::Find)).then_some(self.search_at)
    }

    /// Whether the proposed successor can lead next. `None` if there is none, or if it must accept an invitation first.
    fn check_successor(
        &mut self,
        now: Instant,
        facts: &Facts,
        others: &[&CandidateKey],
    ) -> Option<Result<(), HandoverRefusal>> {
        let to = facts.link.proposed_successor().filter(|_| self.invitation.is_none())?;
        match others.iter().position(|key| key.owner() == to) {
            None => Some(Err(HandoverRefusal::NotInLine)),
            Some(1..) if facts.layout().is_queue() => Some(Err(HandoverRefusal::NotNext(others[0].owner().clone()))),
            Some(place) => {
                self.invitation = Invitation::of(others[place], now);
                // If the successor cannot accept, its key must do.
                self.invitation.is_none().then_some(Ok(()))
            }
        }
    }
}

/// The update that tells leadership of the other candidates among these keys.
pub fn standbys(facts: &Facts, keys: &[CandidateKey]) -> LockUpdate {
    let standby = |key: &CandidateKey| Standby {
        identity: key.owner().clone(),
        priority: key.priority(),
        readiness: key.readiness(),
        has_worker: key.has_worker(),
        registration: key.create_revision.0.cast_unsigned(),
    };
    LockUpdate::Standbys(others(facts, keys).into_iter().map(standby).collect())
}

fn others<'a>(facts: &Facts, keys: &'a [CandidateKey]) -> Vec<&'a CandidateKey> {
    let own = facts.key_name();
    keys.iter().filter(|key| key.identity != own).collect()
}
