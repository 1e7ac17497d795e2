//! Carries out faults.

use std::time::Duration;

use bellwether_election::{Event, RecordError, RecordErrorKind, RecordEvent, RecordSpec};

use super::faults::LeaseFault;
use super::{LeaseWorld, LeaseWorldEvent};
use crate::Excuse;
use crate::clock::nanos;
use crate::record::{Delay, HolderEdit, MachineTarget};
use crate::world::{Outage, StoreFault, WorldEvent};

impl LeaseWorld {
    pub(super) fn carry_out_fault(&mut self, fault: LeaseFault) {
        let now = self.now;
        match fault {
            LeaseFault::Sidecar(fault) => self.strike_sidecars(fault),
            LeaseFault::WatchGoesSilent { whom, ends_after } => {
                self.each(whom, |world, struck| world.watch_goes_silent(struck, ends_after));
            }
            LeaseFault::CacheLags { server, by } => self.store.servers[server].lag = by,
            LeaseFault::ServerFreezes { server, lasts } => self.store.servers[server].frozen_until = now + lasts,
            LeaseFault::ServerDies { server, lasts } => self.server_dies(server, lasts),
            LeaseFault::StoreIsDown { lasts } => self.store.down_until = now + lasts,
            LeaseFault::Throttles { retry_after, lasts } => {
                (self.store.retry_after, self.store.throttles_until) = (retry_after, now + lasts);
            }
            LeaseFault::WritesAreAnsweredLate { by, lasts } => {
                self.store.late_writes = Delay { by, until: now + lasts }
            }
            LeaseFault::WatchesFail { how, lasts } => {
                self.store.watch_fault = Some((how, now + lasts));
                self.each(MachineTarget::Everybody, |world, struck| world.watch_goes_silent(struck, 0));
            }
            LeaseFault::Refuses { lasts } => self.store.refuses_until = now + lasts,
            LeaseFault::ClientStops { client } => self.client_is_stopped(client),
            LeaseFault::Deletes { again } => self.operator_deletes(again),
            LeaseFault::Edits(edit) => self.operator_edits(edit),
            LeaseFault::Restores { age, bumps_revision, restart_after } => {
                self.operator_restores(age, bumps_revision, restart_after);
            }
            LeaseFault::MovesToAnotherCluster { restart_after } => self.operator_moves(restart_after),
        }
    }

    pub(super) fn carry_out_store_fault(&mut self, node: usize, fault: StoreFault) {
        match fault {
            StoreFault::Outage { kind: Outage::Stopped, lasts } => {
                (0..self.store.servers.len()).for_each(|server| self.server_dies(server, nanos(lasts)));
            }
            StoreFault::Outage { kind: Outage::Frozen, lasts } => self.store.down_until = self.now + nanos(lasts),
            StoreFault::FailsOver { .. } | StoreFault::LosesNextClaim { .. } => {
                self.server_dies(0, nanos(Duration::from_secs(1)));
            }
            StoreFault::Outage { .. } | StoreFault::Cut { .. } | StoreFault::Slow { .. } | StoreFault::Late { .. } => {
                self.strike_network(node, fault);
            }
        }
    }

    fn watch_goes_silent(&mut self, node: usize, ends_after: u64) {
        for server in 0..self.store.servers.len() {
            let open = &mut self.store.servers[server].watches;
            let silent: Vec<_> = open.extract_if(.., |watch| watch.machine == node).collect();
            for watch in silent {
                let event = RecordEvent::WatchEnded { watch: watch.id, error: None };
                self.after(ends_after, WorldEvent::Tells { node, life: watch.life, event: Event::Record(event) });
            }
        }
    }

    fn server_dies(&mut self, server: usize, lasts: u64) {
        self.store.servers[server].down_until = self.now + lasts;
        self.store.servers[server].lag = 0;
        for watch in std::mem::take(&mut self.store.servers[server].watches) {
            let error = RecordError::new(RecordErrorKind::Unknown, "connection reset");
            self.ends_watch(watch.machine, watch.life, watch.id, Some(error));
        }
    }

    // ---- operators

    fn operator_deletes(&mut self, again: bool) {
        let Some(object) = self.store.data.object().cloned() else { return };
        self.store.data.delete();
        let judge = &mut self.store.sidecars.judge;
        judge.record_lock_loss(self.now, self.store.data.version(), &object, Excuse::JoinedAfterDeletion, &self.nodes);
        judge.spec_changed(self.now, &self.nodes);
        self.tell_of_change();
        if again {
            self.store.data.create(RecordSpec::default());
            self.store.sidecars.judge.spec_changed(self.now, &self.nodes);
            self.tell_of_change();
        }
    }

    /// This excuses no sidecar. But client-go takes an empty holder for a release, and its own term has no note.
    fn operator_edits(&mut self, edit: HolderEdit) {
        let Some(edited) = self.edited_record(edit) else { return };
        self.store.data.put(edited);
        self.store.sidecars.judge.facts.taken_away_at = Some(self.now);
        // Within a long lease a second edit can undo the first. A candidate that has missed both counts from the last
        // renewal, which is all that the holder relies on.
        if !self.has_deputies() {
            self.store.sidecars.judge.spec_changed(self.now, &self.nodes);
        }
        self.tell_of_change();
    }

    /// The store goes back to an earlier state. API servers are restarted at once, and sidecars a while later, with a
    /// higher epoch.
    fn operator_restores(&mut self, age: u64, bumps_revision: bool, restart_after: u64) {
        let Some((_, backup)) = self.store.backups.iter().rev().find(|(at, _)| *at + age <= self.now) else { return };
        let backup = backup.clone();
        let before = self.store.data.object().cloned();
        self.store.data.restore(&backup, bumps_revision);
        self.note(format!("the store is back at version {}", self.store.data.version()));
        self.store.sidecars.judge.restored(self.now);
        if let Some(before) = before {
            self.store.sidecars.judge.record_lock_loss(
                self.now,
                self.store.data.version(),
                &before,
                Excuse::RestoredStore,
                &self.nodes,
            );
        }
        self.store.backups.retain(|(at, _)| *at + age <= self.now);
        for server in 0..self.store.servers.len() {
            let down = self.random.nanos(Duration::from_millis(10), Duration::from_secs(2));
            self.server_dies(server, down);
        }
        self.after(restart_after, LeaseWorldEvent::RaisesEpoch);
    }

    /// The operator has stopped all sidecars, and starts them with a higher epoch.
    pub(super) fn raises_epoch(&mut self) {
        for node in 0..self.nodes.len() {
            self.nodes[node].epoch.0 += 1;
            let soon = self.random.nanos(Duration::from_millis(1), Duration::from_secs(3));
            self.restarts(node, soon);
        }
        self.note(format!("all sidecars are restarted with epoch {}", self.nodes[0].epoch));
    }

    /// The object and all sidecars move to another cluster. The operator raises the epoch only a while later.
    fn operator_moves(&mut self, restart_after: u64) {
        let Some(object) = self.store.data.object().cloned() else { return };
        self.each(MachineTarget::Everybody, |world, node| world.restarts(node, nanos(Duration::from_secs(1))));
        self.store.data.move_to_another_cluster(object);
        self.store.sidecars.judge.restored(self.now);
        self.store.backups.clear();
        self.tell_of_change();
        self.after(restart_after, LeaseWorldEvent::RaisesEpoch);
    }
}
