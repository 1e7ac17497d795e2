//! Restores of the store: slow ones, after which there is no leader, and fast ones under a leader.

use std::time::Duration;

use bellwether_election::etcd::Layout;
use bellwether_types::ids::Epoch;

use super::MemberTurn;
use super::RestoreSource;
use crate::Excuse;
use crate::clock::nanos;
use crate::etcd::OperatorAction;
use crate::etcd_lock::{EtcdWorld, EtcdWorldEvent};

/// How long after one candidate the next one is restarted, if all are restarted one after the other.
const RESTART_INTERVAL: Duration = Duration::from_millis(700);

impl EtcdWorld {
    /// All members are down for as long as it takes to restore the store. A leader must have stopped by then.
    pub(super) fn wipes(&mut self, down: Duration, restart_after: Duration, to_backup: bool) -> bool {
        let with = if to_backup { RestoreSource::EarlyBackup } else { RestoreSource::Nothing };
        self.store_is_down_for(down, with);
        for node in 0..self.nodes.len() {
            let place = u32::try_from(node).expect("the number of nodes is small");
            self.restarts_later(node, down + restart_after + RESTART_INTERVAL * place);
        }
        true
    }

    /// Takes a backup. The store continues for a while before it is restored.
    pub(super) fn restores(&mut self, age: Duration, down: Duration, restart_after: Duration) -> bool {
        self.store.backup = Some(self.store.cluster.backup());
        self.turns_later(age, MemberTurn::StoreGoes { down, restart_after });
        self.store.cluster.operate(self.now, OperatorAction::PutElsewhere) && self.store.cluster.lock().is_some()
    }

    /// A backup is restored under a leader only if it has the current lock key. Then the leader keeps its lock, and
    /// every promise must hold. With another key, or none, the restore would take the lock away, and an operator must
    /// stop the sidecars before such a restore. All candidates are restarted together, so that none leads with the old
    /// epoch after another one has led with the new epoch.
    pub(super) fn store_goes(&mut self, down: Duration, restart_after: Duration) {
        let lock = self.store.backup.as_ref().and_then(|backup| backup.lock());
        if lock.is_none() || lock != self.store.cluster.lock() {
            self.note("etcd: the lock is another than in the backup, which is not restored");
            return;
        }
        self.note("etcd: the store is down, to be restored");
        self.store_is_down_for(down, RestoreSource::BackupWithCurrentLock);
        for node in 0..self.nodes.len() {
            self.restarts_later(node, down + restart_after);
        }
    }

    fn store_is_down_for(&mut self, down: Duration, with: RestoreSource) {
        for member in 0..self.store.setup.cluster.members {
            self.kills_member(member);
        }
        self.store.store_is_away = true;
        self.turns_later(down, MemberTurn::StoreIsBack { with });
    }

    fn restarts_later(&mut self, node: usize, later: Duration) {
        let epoch = self.store.epoch + 1;
        self.after(nanos(later), EtcdWorldEvent::RestartsWithEpoch { node, epoch });
    }

    pub(crate) fn restarts_with_epoch(&mut self, node: usize, epoch: u64) {
        if self.nodes[node].epoch.0 >= epoch {
            return;
        }
        if let Some(pause) = self.nodes[node].pause.filter(|pause| pause.guest) {
            return self.at(pause.until + 1, EtcdWorldEvent::RestartsWithEpoch { node, epoch });
        }
        self.note(format!("{node} is restarted with epoch {epoch}"));
        self.nodes[node].epoch = Epoch(epoch);
        self.nodes[node].pause = None;
        self.restarts(node, 1);
    }

    pub(super) fn store_is_back(&mut self, with: RestoreSource) {
        self.store.store_is_away = false;
        self.store.epoch += 1;
        let backup = self.store.backup.as_ref().filter(|_| with != RestoreSource::Nothing);
        self.store.judge.record_restore();
        // A backup of the current term has the current lock key, and all later keys get later revisions. For the judge
        // the history continues.
        if with != RestoreSource::BackupWithCurrentLock {
            self.store.judge.record_store_wipe(self.now);
        }
        match backup {
            Some(backup) => self.store.cluster.restore(self.now, backup),
            None => self.store.cluster.wipe(self.now),
        }
        // The backup may be from just after an operator had deleted the key `held`.
        let lacks_held = self.store.setup.cluster.layout == Layout::Key && self.store.cluster.blockers().held.is_none();
        if let Some(lock) = self.store.cluster.lock().filter(|_| lacks_held) {
            self.store.judge.record_exposure(lock.create_revision, Excuse::DeletedHeldKey);
        }
        self.note("etcd: the store is back, with less than it had");
    }
}
