//! The bodies of `/locks`, which the sidecar writes, and `bellwether lock` and `bellwether status` read.

use std::time::Duration;

use bellwether_locks::{Claim, Grant, LockName, Process, Slot, UnknownReason};
use bellwether_process::timestamps::{millis, seconds};
use bellwether_types::ids::{Epoch, Identity, Revision, Term};
use serde::{Deserialize, Serialize};

/// 200: the owner holds the lock. Both times are rounded down.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct GrantJson {
    /// The lock.
    pub name: String,
    /// The slot. It is 0 without `of`.
    pub index: u16,
    /// The token of the term.
    pub term: i64,
    /// The epoch of the term.
    pub epoch: u64,
    /// From the arrival of the request to the reply.
    pub waited_ms: u64,
    /// The right to act ends `waited_ms` and this long after the request was sent.
    pub valid_for_ms: u64,
}

/// 409: others hold the lock.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct HeldJson {
    /// The lock.
    pub name: String,
    /// The replica that holds the first slot.
    pub holder: String,
    /// The same as a sentence.
    pub error: String,
}

/// 503: it is not known who holds the lock. It also reads the body of every other refusal.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct UnknownJson {
    /// Why, in one sentence.
    pub error: String,
    /// The result is known after this time without anybody's help.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub known_in_ms: Option<u64>,
}

/// The body of `GET /locks` and of `GET /locks/<name>`.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize)]
pub struct HoldersJson {
    /// Sorted by name and index.
    pub locks: Vec<HolderJson>,
    /// More locks may be held than one answer lists.
    pub is_cut: bool,
    /// Lasting conditions, one sentence each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// One held slot.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct HolderJson {
    /// The lock.
    pub name: String,
    /// The slot.
    pub index: u16,
    /// The replica through which it is held.
    pub holder: String,
    /// The token of the term.
    pub term: i64,
    /// The epoch of the term.
    pub epoch: u64,
    /// When it was taken, by the holder's clock.
    pub since: String,
    /// The id of the process that holds it, in its own container or on its machine. `None` if it has not said so.
    pub pid: Option<u32>,
    /// The name of that process's program.
    pub program: Option<String>,
}

impl GrantJson {
    /// Makes the body from the grant.
    pub fn of(name: &LockName, grant: &Grant) -> Self {
        Self {
            name: name.to_string(),
            index: grant.index,
            term: grant.term.token.0,
            epoch: grant.term.epoch.0,
            waited_ms: millis(grant.waited),
            valid_for_ms: millis(grant.valid_for),
        }
    }

    /// The grant that a client may rely on.
    pub const fn grant(&self) -> Grant {
        Grant {
            index: self.index,
            term: Term { epoch: Epoch(self.epoch), token: Revision(self.term) },
            waited: Duration::from_millis(self.waited_ms),
            valid_for: Duration::from_millis(self.valid_for_ms),
        }
    }
}

impl HeldJson {
    /// Makes the body from the holder.
    pub fn of(name: &LockName, holder: &Identity) -> Self {
        Self { name: name.to_string(), holder: holder.to_string(), error: format!("{holder} holds the lock") }
    }
}

impl UnknownJson {
    /// Makes the body from the reason.
    pub fn of(reason: &UnknownReason) -> Self {
        Self { error: reason.to_string(), known_in_ms: reason.ends_in().map(millis) }
    }
}

impl HolderJson {
    pub(super) fn of(slot: &Slot, claim: &Claim) -> Self {
        Self {
            name: slot.name.to_string(),
            index: slot.index,
            holder: claim.by.identity.to_string(),
            term: claim.token.0,
            epoch: claim.by.epoch.0,
            since: seconds(claim.by.since),
            pid: claim.by.process.as_ref().map(Process::pid),
            program: claim.by.process.as_ref().map(|process| process.program().to_owned()),
        }
    }
}
