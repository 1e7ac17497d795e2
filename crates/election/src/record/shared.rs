//! The record as the election sees it. Its fields have the meanings of a Lease object, in every store.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bellwether_types::ids::{Address, Epoch, Identity, Nonce, PodRevision, Priority, Revision, Server, Uid};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::WallTime;

use crate::heartbeat::{NamedDeputy, Peer};
use crate::readiness::Readiness;

/// The record that all candidates of an election share: a Lease object, a file, or a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedRecord {
    /// Distinguishes it from a record of the same name that was created after it was deleted.
    pub uid: Uid,
    /// It grows with every change, also if the record is deleted and created again.
    pub version: Revision,
    /// The server that carried out the last write.
    pub written_on: Server,
    /// The holder and its times.
    pub spec: RecordSpec,
    /// What only Bellwether reads.
    pub note: RecordNote,
}

impl SharedRecord {
    /// How many failovers the next version counts that `server` writes over the record. The timeline's own number
    /// counts only for a missing record, because `pg_upgrade` sets it back to 1.
    #[must_use]
    pub fn failovers(record: Option<&Self>, server: Server) -> i64 {
        let (version, written_on) = record.map_or((Revision(0), Server::ONLY), |it| (it.version, it.written_on));
        server.failovers_after(version, written_on)
    }
}

/// The part that all clients understand. If it does not change for its `duration`, the lock has expired.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct RecordSpec {
    /// `holderIdentity`; `None` when it is missing or empty.
    pub holder: Option<Holder>,
    /// `leaseDurationSeconds`
    pub duration: Option<Duration>,
    /// `acquireTime`, to the microsecond.
    pub acquired: Option<WallTime>,
    /// `renewTime`, to the microsecond.
    pub renewed: Option<WallTime>,
    /// `leaseTransitions`
    pub transitions: u32,
    /// `strategy` is set in a Lease: the API server chooses the holder.
    pub is_coordinated: bool,
}

/// The value of `holderIdentity`. Each process has a different one, because a client that reads its own value believes
/// that it holds the lock.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Holder(Arc<str>);

impl Holder {
    /// Accepts any text, because another program may have written it. It stays whole, because a standby writes it back.
    /// So show only its [`identity`](Self::identity), which has a limit.
    #[must_use]
    pub fn new(text: &str) -> Self {
        Self(text.into())
    }

    /// The value that a process of a candidate writes.
    #[must_use]
    pub fn of(identity: &Identity, nonce: Nonce) -> Self {
        Self(format!("{identity}_{:016x}", nonce.0).into())
    }

    /// The value as it is in the record.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The name to show, without the part that is different for each process (with client-go, a UUID).
    #[must_use]
    pub fn identity(&self) -> Identity {
        let is_hex = |text: &str| text.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
        let is_unique_part = |text: &str| matches!(text.len(), 16 | 36) && is_hex(text);
        match self.0.rsplit_once('_') {
            Some((name, rest)) if !name.is_empty() && is_unique_part(rest) => Identity::new(name),
            Some(_) | None => Identity::new(&self.0),
        }
    }
}

impl fmt::Display for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// What only Bellwether reads. In a Lease it is an annotation. Other programs do not change that when they take the
/// lock, so it also names the holder of its term.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct RecordNote {
    /// The term of the last holder that was a Bellwether sidecar.
    pub term: Option<NotedTerm>,
    /// The standbys that claim first when the lock is free: the ready ones in this order, then the others. At most [`STANDBYS_MAX`].
    pub standbys: Vec<NotedStandby>,
    /// The candidate that the holder wants to lead next. After a release, it claims first.
    pub successor: Option<NotedSuccessor>,
    /// Only in a [`Replicated`](super::RecordKind::Replicated) store.
    pub lease_change: Option<LeaseChange>,
}

/// The record has named leases of different length lately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct LeaseChange {
    /// No holder leads for longer than this.
    pub shortest: Duration,
    /// Candidates wait this long if the record is old.
    pub longest: Duration,
    /// How long that still applies. Each write of a holder lowers it.
    pub remaining: Duration,
}

/// A term that a sidecar leads.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct NotedTerm {
    /// Its leader. The term is over when the record has another holder.
    pub holder: Holder,
    /// The time of acquisition that its claim wrote. Each release and each later claim writes another one into the spec.
    /// `None` if an older version wrote the record last.
    pub acquired: Option<WallTime>,
    /// The duration that its leader wrote last. An edit of the spec does not change it. `None` as for `acquired`.
    pub lease: Option<Duration>,
    /// `--epoch` of that sidecar.
    pub epoch: Epoch,
    /// The version that its claim wrote. In a Lease, the version that its claim replaced.
    pub token: Revision,
    /// How long an answer of that sidecar is valid at most. Only in a [`Plain`](super::RecordKind::Plain) store.
    pub answer_validity: Option<Duration>,
    /// `--priority` of that sidecar. `None` if an older version wrote the record last.
    pub priority: Option<Priority>,
    /// What it says about its pod.
    pub readiness: Readiness,
    /// Its `--keepalive-interval`, if that is longer than the default. The election does not read it.
    pub keepalive_interval: Option<Duration>,
    /// The address of its leader port.
    pub address: Option<Address>,
    /// Its heartbeat port, if it wants a deputy.
    pub peer: Option<Peer>,
    /// The standby that may release this version of the record. Standbys copy it, and the leader never does.
    pub deputy: Option<NamedDeputy>,
}

impl NotedTerm {
    /// A term with only the fields that every version writes into every store.
    #[must_use]
    pub const fn new(holder: Holder, epoch: Epoch, token: Revision) -> Self {
        Self {
            holder,
            acquired: None,
            lease: None,
            epoch,
            token,
            answer_validity: None,
            priority: None,
            readiness: Readiness::Unknown,
            keepalive_interval: None,
            address: None,
            peer: None,
            deputy: None,
        }
    }
}

/// The candidate that is to lead next.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct NotedSuccessor {
    /// Its name.
    pub identity: Identity,
    /// It has shown that it can lead.
    pub has_accepted: bool,
}

/// A standby that claims before all candidates that are not listed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct NotedStandby {
    /// Its name.
    pub identity: Identity,
    /// `--pod-revision` of that candidate, if it is set.
    pub pod_revision: Option<PodRevision>,
    /// `--priority` of that candidate; 0 while it cannot lead, and during its cool-down.
    pub priority: Priority,
    /// What it says about its pod.
    pub readiness: Readiness,
    /// It has a worker, and can take over from a leader that has none.
    pub has_worker: bool,
    /// Its process. `None` if an older version wrote the record last, or while the leader asks whether it is alive.
    pub nonce: Option<Nonce>,
}

impl NotedStandby {
    /// A standby with only the fields that every version writes.
    #[must_use]
    pub const fn new(identity: Identity, pod_revision: Option<PodRevision>) -> Self {
        Self {
            identity,
            pod_revision,
            priority: Priority(0),
            readiness: Readiness::Unknown,
            has_worker: false,
            nonce: None,
        }
    }
}

/// The longest list of standbys. If the first one has died, there is still a next one. And a thousand standbys cost the
/// store no more than three.
pub const STANDBYS_MAX: usize = 3;
/// The renewal interval of another program is unknown, but known ones renew at least once a minute. After this time without
/// a renewal, such a holder does not count as a leader, although its lock stays held.
pub const FOREIGN_SILENCE_MAX: Duration = Duration::from_mins(3);

impl SharedRecord {
    /// Who holds the lock. If somebody has only emptied the holder, that is still the leader of the term: it may not know
    /// that yet, and its answers and its work may last.
    #[must_use]
    pub fn holder(&self) -> Option<&Holder> {
        let is_unreleased = |term: &&NotedTerm| term.acquired.is_some() && term.acquired == self.spec.acquired;
        let term = self.note.term.as_ref().filter(is_unreleased).filter(|_| !Sabotage::EmptiedHolderIsFree.is_on());
        self.spec.holder.as_ref().or(term.map(|term| &term.holder))
    }

    /// How long a write of the holder holds the lock. An edit cannot shorten that.
    #[must_use]
    pub fn duration(&self) -> Option<Duration> {
        self.spec.duration.max(self.term().and_then(|term| term.lease))
    }

    /// The longest lease that the record has named lately. Candidates wait at least this long if the record is old.
    #[must_use]
    pub fn longest_lease(&self) -> Option<Duration> {
        self.duration().max(self.note.lease_change.map(|change| change.longest))
    }

    /// The term that its holder leads, if that is a Bellwether sidecar.
    #[must_use]
    pub fn term(&self) -> Option<&NotedTerm> {
        self.note.term.as_ref().filter(|term| Some(&term.holder) == self.holder())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_holder_is_shown_without_its_unique_part() {
        for (holder, shown) in [
            ("web-0_3f29b1a2-44c8-4cbd-9f7e-0c1d2e3f4a5b", "web-0"),
            ("web_0_00000000deadbeef", "web_0"),
            ("web_0", "web_0"),
            ("_00000000deadbeef", "_00000000deadbeef"),
            ("worker", "worker"),
        ] {
            assert_eq!(Holder::new(holder).identity().as_str(), shown);
        }
        assert_eq!(Holder::of(&Identity::new("web-0"), Nonce(7)).identity().as_str(), "web-0");
    }
}
