//! One way to break a set-up.

use anyhow::Result;
use support::sidecar::Lock;

use crate::set_up::SetUp;

pub const ALL: &[Lock] = &Lock::ALL;
pub const WITH_SERVER: &[Lock] = &[Lock::Postgres, Lock::Queue, Lock::Etcd, Lock::Lease];
pub const WITH_DEPUTY: &[Lock] = &[Lock::Postgres, Lock::Etcd, Lock::Lease];
pub const BUT_QUEUE: &[Lock] = &[Lock::File, Lock::Postgres, Lock::Etcd, Lock::Lease];
pub const IN_ETCD: &[Lock] = &[Lock::Etcd, Lock::Queue];

/// What a tool cannot know.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Limit {
    /// `check` runs no work, and cannot tell a fault from a wait that will end. It must still warn.
    CheckOnlyWarns,
    /// The store shows a holder that renews its lock, and nothing of its work.
    HiddenFromStore,
    /// A sidecar cannot tell a leader with its own name from an earlier process of its own.
    HiddenFromTwin,
}

pub struct Row {
    pub name: &'static str,
    pub locks: &'static [Lock],
    /// Breaks the set-up, and starts the replicas.
    pub arrange: fn(&mut SetUp) -> Result<()>,
    pub limits: &'static [Limit],
    /// A sidecar must give one of these reasons. That proves that the row covers them, and judges no tool.
    pub reasons: &'static [&'static str],
    /// CI tries it with the first of its locks.
    pub is_in_ci: bool,
}

pub fn row(name: &'static str, locks: &'static [Lock], arrange: fn(&mut SetUp) -> Result<()>) -> Row {
    Row { name, locks, arrange, limits: &[], reasons: &[], is_in_ci: false }
}

impl Row {
    pub const fn limits(self, limits: &'static [Limit]) -> Self {
        Self { limits, ..self }
    }

    pub const fn covers(self, reasons: &'static [&'static str]) -> Self {
        Self { reasons, ..self }
    }

    pub const fn in_ci(self) -> Self {
        Self { is_in_ci: true, ..self }
    }
}
