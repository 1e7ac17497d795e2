//! The faults of PostgreSQL and of a file, and how they are carried out.

use std::time::Duration;

use bellwether_election::SharedRecord;

use super::RowWorld;
use super::failovers::{Failover, Loss, Replica};
use super::wire::WatchFault;
use crate::Excuse;
use crate::clock::nanos;
use crate::record::{HolderEdit, MachineTarget, SidecarFault};
use crate::world::{MachineFault, Outage, StoreFault};

/// One fault. Times are nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) enum RowFault {
    Sidecar(SidecarFault),
    FailsOver(Failover),
    FailsOverAfterClaim {
        delay: u64,
        failover: Failover,
    },
    ServerRestarts {
        down: u64,
    },
    Upgrades {
        down: u64,
    },
    /// The process is killed, and the next one has this lease.
    ChangesLease {
        whom: MachineTarget,
        lease: Duration,
        rest: u64,
    },
    /// The server or the disk. Requests wait.
    Freezes {
        lasts: u64,
    },
    WritesFail {
        lasts: u64,
    },
    /// A transaction of an application has locked the term.
    ClaimsWait {
        lasts: u64,
    },
    WatchesBreak {
        how: WatchFault,
        lasts: u64,
    },
    /// The one wall clock of all processes.
    WallJumps {
        by: i64,
    },
    /// The row is deleted, or the folder is emptied. The processes that start then do not know the holder.
    Deletes {
        restarts_others: bool,
    },
    /// An `UPDATE` of the column, or an editor. The version stays, so a write that was decided before still succeeds.
    Edits(HolderEdit),
    /// The row is lost, and the server's clock is behind by so much: a new cluster, with as many failovers.
    StartsAnew {
        behind: u64,
    },
    /// A former primary or a new cluster answers.
    Misleads {
        whom: MachineTarget,
        is_new_cluster: bool,
        lasts: u64,
    },
    /// It leads to another schema.
    SearchPathChanges {
        whom: MachineTarget,
        has_table: bool,
        lasts: u64,
    },
    /// The file gets the content that it had so many writes ago.
    PutsBack {
        age: usize,
    },
}

impl RowFault {
    /// Its name in the summary.
    pub(super) const fn kind(self) -> &'static str {
        match self {
            Self::Sidecar(fault) => fault.kind(),
            Self::FailsOver(_) => "failover",
            Self::FailsOverAfterClaim { .. } => "failover after the next claim",
            Self::ServerRestarts { .. } => "server restarted",
            Self::Upgrades { .. } => "pg_upgrade",
            Self::ChangesLease { .. } => "restart with another lease",
            Self::Freezes { .. } => "server or disk frozen",
            Self::WritesFail { .. } => "disk full",
            Self::ClaimsWait { .. } => "claims blocked",
            Self::WatchesBreak { how: WatchFault::Fails, .. } => "watches fail",
            Self::WatchesBreak { how: WatchFault::IsSilent, .. } => "watches silent",
            Self::WallJumps { .. } => "wall clock set",
            Self::Deletes { .. } => "record deleted",
            Self::Edits(edit) => edit.kind(),
            Self::StartsAnew { .. } => "row lost, and clock behind",
            Self::Misleads { is_new_cluster: true, .. } => "new cluster answers",
            Self::Misleads { is_new_cluster: false, .. } => "former primary answers",
            Self::SearchPathChanges { .. } => "search_path changed",
            Self::PutsBack { .. } => "older copy put back",
        }
    }
}

impl RowWorld {
    /// Returns whether the fault took place.
    pub(super) fn carry_out_fault(&mut self, fault: RowFault) -> bool {
        let now = self.now;
        match fault {
            RowFault::Sidecar(fault) => self.strike_sidecars(fault),
            RowFault::FailsOver(failover) => self.fails_over(failover),
            RowFault::FailsOverAfterClaim { delay, failover } => {
                self.store.replication.after_claim = Some((delay, failover));
            }
            RowFault::ServerRestarts { down } => self.server_restarts(down),
            RowFault::Upgrades { down } => return self.upgrades(down),
            RowFault::ChangesLease { whom, lease, rest } => self.each(whom, |world, node| {
                if world.strike(node, MachineFault::Kill { rest: Duration::from_nanos(rest) }) {
                    world.set_lease(node, lease);
                }
            }),
            RowFault::Freezes { lasts } => self.store.frozen_until = now + lasts,
            RowFault::WritesFail { lasts } => self.store.writes_fail_until = now + lasts,
            RowFault::ClaimsWait { lasts } => self.store.claims_wait_until = now + lasts,
            RowFault::WatchesBreak { how, lasts } => {
                self.store.watch_fault = Some((how, now + lasts));
                self.break_watches(how);
            }
            RowFault::WallJumps { by } => self.nodes.iter_mut().for_each(|node| node.clock.wall_jumps(by)),
            RowFault::Deletes { restarts_others } => {
                if restarts_others {
                    self.each(MachineTarget::Others, |world, node| world.restarts(node, 0));
                }
                return self.operator_replaces(None);
            }
            RowFault::Edits(edit) => {
                let Some(edited) = self.edited_record(edit) else { return false };
                self.operator_puts(Some(edited));
            }
            RowFault::StartsAnew { behind } => {
                if !self.operator_replaces(None) {
                    return false;
                }
                self.store.replication.set_clock_back(behind);
                self.store.sidecars.judge.restored(now);
            }
            RowFault::Misleads { whom, is_new_cluster, lasts } => {
                let nodes = self.targets_of(whom);
                return self.misleads(&nodes, is_new_cluster, lasts);
            }
            RowFault::SearchPathChanges { whom, has_table, lasts } => {
                let nodes = self.targets_of(whom);
                return self.changes_search_path(&nodes, has_table, lasts);
            }
            RowFault::PutsBack { age } => return self.operator_replaces(Some(age)),
        }
        true
    }

    pub(super) fn carry_out_store_fault(&mut self, node: usize, fault: StoreFault) {
        let failover = |loses, isolates_holder: Option<Duration>| Failover {
            replica: Replica::Follower,
            loses,
            down: 0,
            isolates_holder: isolates_holder.map(nanos),
        };
        match fault {
            StoreFault::Outage { kind: Outage::Stopped, lasts } => self.server_restarts(nanos(lasts)),
            StoreFault::Outage { kind: Outage::Frozen, lasts } => self.store.frozen_until = self.now + nanos(lasts),
            StoreFault::FailsOver { lost, isolates_holder } => {
                self.fails_over(failover(Loss::Writes(lost), isolates_holder));
            }
            StoreFault::LosesNextClaim { and, isolates_holder } => {
                let failover = failover(Loss::LastClaimAnd(and), Some(isolates_holder));
                self.store.replication.after_claim = Some((nanos(Duration::from_millis(100)), failover));
            }
            StoreFault::Outage { .. } | StoreFault::Cut { .. } | StoreFault::Slow { .. } | StoreFault::Late { .. } => {
                self.strike_network(node, fault);
            }
        }
    }

    /// An operator puts back the record of this age, or deletes the record.
    fn operator_replaces(&mut self, age: Option<usize>) -> bool {
        let store = &mut self.store;
        let Some(before) = store.data.record().cloned() else { return false };
        let copy = age.and_then(|age| store.data.log().iter().rev().nth(age).cloned().flatten());
        store.takings.0 += 1;
        let excuse = if copy.is_some() { Excuse::RestoredStore } else { Excuse::JoinedAfterDeletion };
        store.sidecars.judge.record_lock_loss(self.now, store.takings, &before, excuse, &self.nodes);
        if let Some(copy) = &copy {
            store.sidecars.judge.put_back(copy);
        }
        self.operator_puts(copy);
        true
    }

    fn operator_puts(&mut self, record: Option<SharedRecord>) {
        self.store.data.put(record);
        // PostgreSQL reports only the writes of Bellwether.
        if self.store.is_file() {
            self.notify_listeners();
        }
    }
}
