//! A leader finds out whether its successor is alive. The key does not show that: it stays until its lease ends.
//!
//! The leader sets `invited` in the successor's key. Each candidate watches its own key, and accepts by clearing that
//! (`line/key_update.rs`). The leader repeats its call until the response shows this. The call writes only once,
//! because it names the version that it replaces.

use crate::backoff::Backoff;
use crate::election::contract::LockUpdate;
use crate::election::etcd::{Call, CandidateKey, CandidateRecord, Operation};
use crate::election::etcd_lock::EtcdLock;
use crate::ids::{Identity, LeaseId, Revision};
use crate::protections::Sabotage;
use crate::time::{ClockReading, Instant};

/// The successor that a leader waits for, with its key as the leader has found it.
#[derive(Clone, Debug)]
pub struct Invitation {
    to: Identity,
    lease: LeaseId,
    place: Revision,
    replaces: Revision,
    record: CandidateRecord,
    ask_at: Instant,
    backoff: Backoff,
}

impl Invitation {
    /// `None` if the owner of the key cannot accept: it is of an older version, or in a queue.
    pub fn of(key: &CandidateKey, now: Instant) -> Option<Self> {
        let record = key.record.clone().filter(|record| record.invited.is_some() && !Sabotage::NoAcceptance.is_on())?;
        Some(Self {
            to: key.identity.clone(),
            lease: key.lease?,
            place: key.create_revision,
            replaces: key.mod_revision,
            record: CandidateRecord { invited: Some(true), ..record },
            ask_at: now,
            backoff: Backoff::STORE,
        })
    }
}

impl EtcdLock {
    pub(super) fn advance_invitation(&mut self, now: ClockReading) {
        self.switchover.invitation.take_if(|invitation| self.link.proposed_successor() != Some(&invitation.to));
        match &self.switchover.invitation {
            None => self.pending.give_up(Operation::Invite),
            Some(Invitation { to, lease, replaces, record, ask_at, .. }) if now.boot >= *ask_at => {
                let call = Call::Invite { to: to.clone(), lease: *lease, replaces: *replaces, record: record.clone() };
                self.request(now, call);
            }
            Some(_) => {}
        }
    }

    pub(super) fn invitation_deadline(&self) -> Option<Instant> {
        self.switchover.invitation.as_ref().filter(|_| !self.pending.is_pending(Operation::Invite)).map(|it| it.ask_at)
    }

    /// `key` is that of the successor, after the call.
    pub fn on_invited(&mut self, now: ClockReading, key: Option<CandidateKey>) {
        let Some(mut invitation) = self.switchover.invitation.take() else { return };
        // If the candidate has left the line or has registered again, the check begins again with a read of the line.
        let Some(key) = key.filter(|key| key.create_revision == invitation.place) else { return };
        if key.is_invited() {
            invitation.ask_at = now.boot.after(invitation.backoff.next_wait());
            self.switchover.invitation = Some(invitation);
            self.link.notify(LockUpdate::SuccessorInvited);
        } else {
            self.link.notify(LockUpdate::SuccessorChecked(Ok(())));
        }
    }
}
