//! One run for each seed: processes, their clients, a network and a store. All of them fail, except in the last phases.

mod clients;
mod faults;
mod machines;
mod network;
mod phases;
mod plan;
mod shard_phases;
mod workers;
mod world;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use bellwether_core::model::StoreKind;
use bellwether_core::protections::Protection;

use crate::{Promise, Violation, turn_off};

/// All stores, with the names that `--lock` has for them.
pub const STORES: [(&str, StoreKind); 4] = [
    ("file", StoreKind::File),
    ("postgres", StoreKind::Postgres),
    ("lease", StoreKind::Lease),
    ("etcd", StoreKind::Etcd),
];

/// Each protection, and the store and the seed of a run that breaks a promise without it.
pub const CONTROLS: [(Protection, StoreKind, u64); 23] = [
    (Protection::NoSessionEnd, StoreKind::Lease, 33),
    (Protection::NoSessionWait, StoreKind::File, 0),
    (Protection::SessionReadFirst, StoreKind::Lease, 117),
    (Protection::NoServerWait, StoreKind::Postgres, 20),
    (Protection::NoLongestLease, StoreKind::Postgres, 158),
    (Protection::NoRewrite, StoreKind::Postgres, 57),
    (Protection::RewriteOnOpenServer, StoreKind::Postgres, 268),
    (Protection::LocksOutliveSession, StoreKind::Etcd, 33),
    (Protection::NoAnswerWait, StoreKind::File, 0),
    (Protection::NoAudit, StoreKind::Etcd, 44),
    (Protection::NoMargin, StoreKind::Etcd, 17),
    (Protection::LatestSend, StoreKind::Etcd, 30),
    (Protection::NoRaftTermCheck, StoreKind::Etcd, 26),
    (Protection::NoConfirm, StoreKind::Etcd, 27),
    (Protection::NoSessionMove, StoreKind::Etcd, 3),
    (Protection::RightBeforeMove, StoreKind::Etcd, 180),
    (Protection::RevokeBeforeMove, StoreKind::Etcd, 17),
    (Protection::NoShortestLease, StoreKind::Postgres, 234),
    (Protection::NoDeletionWait, StoreKind::Postgres, 1),
    (Protection::NoDeletionWait, StoreKind::File, 1),
    (Protection::NoDeletionWait, StoreKind::Etcd, 1),
    (Protection::OwnLeaseAfterDeletion, StoreKind::Etcd, 194),
    (Protection::ClaimWithoutSession, StoreKind::File, 12),
];

/// The same for runs with shards.
pub const SHARD_CONTROLS: [(Protection, StoreKind, u64); 11] = [
    (Protection::NoShardWait, StoreKind::Etcd, 0),
    (Protection::NoStoppedVersion, StoreKind::Etcd, 0),
    (Protection::NoSecondMemberRead, StoreKind::Lease, 6),
    (Protection::NoRestartDelay, StoreKind::File, 0),
    (Protection::NoAnswerWait, StoreKind::File, 10),
    (Protection::NoRewrite, StoreKind::Postgres, 21),
    (Protection::NoSessionMove, StoreKind::Etcd, 14),
    (Protection::RightBeforeMove, StoreKind::Etcd, 274),
    (Protection::RevokeBeforeMove, StoreKind::Etcd, 9),
    (Protection::NoShortestLease, StoreKind::Postgres, 625),
    (Protection::NoDeletionWait, StoreKind::Postgres, 1),
];

/// How often each thing has happened. It shows that the runs reach what they are meant to test.
pub type Tally = BTreeMap<&'static str, u64>;

/// One run. The same values give the same events.
#[derive(Clone, Copy, Debug)]
pub struct Run {
    /// The store.
    pub kind: StoreKind,
    /// Whether the machines also share the shards of a group.
    pub has_shards: bool,
    /// Chooses everything else.
    pub seed: u64,
    /// The protection to turn off.
    pub control: Option<Protection>,
}

impl Run {
    /// Plays it, and adds to the tally.
    ///
    /// # Errors
    /// The first promise that was broken.
    pub fn play(self, tally: &mut Tally) -> Result<(), Violation> {
        self.play_with(tally, None)
    }

    /// Plays it, and gives one line for each event.
    pub fn events(self) -> Vec<String> {
        let mut lines = Vec::new();
        self.play_with(&mut Tally::new(), Some(&mut lines)).ok();
        lines
    }

    fn play_with(self, tally: &mut Tally, lines: Option<&mut Vec<String>>) -> Result<(), Violation> {
        turn_off(self.control);
        catch_unwind(AssertUnwindSafe(|| world::World::new(self, tally, lines).play()))
            .unwrap_or_else(|_| Promise::NoPanic.unless(false, || "its message is on standard error".into()))
    }
}
