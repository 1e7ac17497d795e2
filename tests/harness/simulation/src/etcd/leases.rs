//! How the cluster renews leases, and revokes those that have expired.

use bellwether_types::ids::LeaseId;

use super::lessor::Lessor;
use super::log::{LogCommand, Proposal};
use super::members::{RaftRole, Timer};
use super::{Behaviour, LeaseExtension, ModelledCluster, SECOND, nanos};

/// How often a server looks for expired leases.
pub(super) const EXPIRY_INTERVAL: u64 = SECOND / 2;

/// A revoke that has not been committed is proposed again after this time.
const REVOKE_RETRY_DELAY: u64 = 3 * SECOND;

/// A lessor's answer to a keep-alive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RenewalResult {
    /// Renewed, for this many seconds.
    For(i64),
    NotFound,
    /// It has expired, and is about to be revoked: wait until that is done.
    Expired,
    /// This server does not lead, so it cannot renew.
    NotPrimary,
}

impl ModelledCluster {
    /// Renews a lease at a member, without a check with the other members.
    pub(super) fn renew(&mut self, member: usize, lease: LeaseId) -> RenewalResult {
        let now = self.now;
        let me = &self.members[member];
        if !me.lessor.primary {
            return RenewalResult::NotPrimary;
        }
        let Some(ttl) = me.store.leases.get(&lease).copied() else { return RenewalResult::NotFound };
        if me.lessor.expiry_of(lease).is_none_or(|at| at <= now) {
            return RenewalResult::Expired;
        }
        self.members[member].lessor.set(lease, now + nanos(ttl));
        if self.leads_a_majority(member) {
            self.checkpoints.insert(lease, now);
        }
        RenewalResult::For(i64::try_from(ttl.as_secs()).expect("a TTL in seconds fits"))
    }

    /// The leader has applied all earlier entries. From now on it keeps the lifetimes of leases.
    pub(super) fn promote(&mut self, member: usize) {
        let now = self.now;
        let me = &mut self.members[member];
        me.lessor = Lessor { primary: true, ..Lessor::default() };
        for (lease, ttl) in &me.store.leases {
            let renewed = self.checkpoints.get(lease).copied().unwrap_or(now);
            let expires = match self.options.extension {
                LeaseExtension::Full => now + nanos(*ttl) + nanos(self.options.election_timeout),
                LeaseExtension::Checkpointed => renewed + nanos(*ttl),
            };
            me.lessor.set(*lease, expires);
        }
        let within = self.random.number(0, EXPIRY_INTERVAL);
        self.members[member].timers.insert(Timer::Expiry, now + within);
    }

    /// The member does not lead any more, and forgets all lifetimes.
    pub(super) fn demote(&mut self, member: usize) {
        let me = &mut self.members[member];
        me.lessor = Lessor::default();
        me.timers.remove(&Timer::Expiry);
    }

    /// A leader hears from a majority. Renewals that it made before, without a majority or with a stalled disk, count
    /// now.
    pub(super) fn note_renewals(&mut self, member: usize) {
        let me = &self.members[member];
        for (lease, expires) in &me.lessor.expiry {
            if let Some(ttl) = me.store.leases.get(lease) {
                let renewed = expires.saturating_sub(nanos(*ttl)).min(self.now);
                let known = self.checkpoints.entry(*lease).or_insert(renewed);
                *known = renewed.max(*known);
            }
        }
    }

    /// Proposes to revoke expired leases.
    pub(super) fn revoke_expired_leases(&mut self, member: usize) {
        self.members[member].timers.insert(Timer::Expiry, self.now + EXPIRY_INTERVAL);
        let expired = self.members[member].lessor.expired(self.now);
        for lease in expired {
            self.members[member].lessor.proposed.insert(lease, self.now + REVOKE_RETRY_DELAY);
            self.revoke_expired_lease(member, lease);
        }
    }

    fn revoke_expired_lease(&mut self, member: usize, lease: LeaseId) {
        let me = &mut self.members[member];
        if me.is_raft_active() && !me.must_check_quorum {
            self.propose_revoke(member, lease, false);
            return;
        }
        match self.options.behaviour {
            // Raft accepts the proposal, but cannot send it yet.
            Behaviour::WithStaleLeases => me.queued_revokes.push(lease),
            // A current server finds that it may no longer lead, and proposes nothing.
            Behaviour::Current => {}
        }
    }

    pub(super) fn propose_revoke(&mut self, member: usize, lease: LeaseId, stale: bool) {
        let command = LogCommand::Revoke { lease, stale };
        self.propose(member, Proposal { command, origin: None, over_quota: false });
    }

    /// Sends the revokes that a server has queued to the current leader.
    pub(super) fn send_queued_revokes(&mut self, member: usize) {
        let stale = self.members[member].role == RaftRole::Follower;
        for lease in std::mem::take(&mut self.members[member].queued_revokes) {
            self.propose_revoke(member, lease, stale);
        }
    }

    /// A server that led is no longer stopped. It may send revokes for leases that have expired by its clock before it
    /// learns that another member leads. A current server does so too: it skips its check after a recent tick.
    pub(super) fn queue_stale_revokes(&mut self, member: usize) {
        let replaced = self.members[member].term < self.term;
        if replaced && self.random.once_in(2) {
            let expired = self.members[member].lessor.expired(self.now);
            self.members[member].queued_revokes.extend(expired);
        }
    }
}
