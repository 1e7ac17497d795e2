//! Carries out faults.

use std::time::Duration;

use bellwether_core::election::{
    Event, Holder, RecordErrorKind, RecordEvent, RecordSpec, SharedRecord, Timings, TimingsRequest,
};

use super::faults::{LeaseFault, MachineTarget};
use super::judge::holder_of;
use super::wire::Delay;
use super::{LeaseWorld, LeaseWorldEvent};
use crate::clock::nanos;
use crate::world::{MachineFault, Node, WorldEvent};

impl LeaseWorld {
    fn targets_of(&self, whom: MachineTarget) -> Vec<usize> {
        match whom {
            MachineTarget::Machine(node) => vec![node],
            MachineTarget::Everybody => (0..self.nodes.len()).collect(),
            MachineTarget::Holder => {
                let holder = self.store.data.object().and_then(|object| object.spec.holder.as_ref());
                let holds = |node: &Node| node.process.is_some() && Some(&holder_of(node)) == holder;
                self.nodes.iter().position(holds).into_iter().collect()
            }
        }
    }

    pub(super) fn carry_out_fault(&mut self, fault: LeaseFault) {
        let now = self.now;
        match fault {
            LeaseFault::Machine(whom, MachineFault::StopGuest { lasts }) => {
                self.each(whom, |world, struck| world.guest_stops(struck, lasts));
            }
            LeaseFault::Machine(whom, fault) => self.each(whom, |world, struck| {
                world.strike(struck, fault);
            }),
            LeaseFault::IsCut { whom, to, back, lasts } => self.each(whom, |world, struck| {
                let way = &mut world.store.networks[struck];
                way.cut_to_until = way.cut_to_until.max(if to { now + lasts } else { 0 });
                way.cut_back_until = way.cut_back_until.max(if back { now + lasts } else { 0 });
            }),
            LeaseFault::IsSlow { whom, most, lasts } => {
                self.each(whom, |world, struck| world.store.networks[struck].slow = (now + lasts, most));
            }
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
            LeaseFault::HearsLate { whom, by, lasts } => self.each(whom, |world, struck| {
                // A shorter delay would change the order of a watch's events.
                let late = &mut world.store.networks[struck].late;
                if late.until <= now {
                    *late = Delay { by, until: now + lasts };
                }
            }),
            LeaseFault::WatchesFail { how, lasts } => {
                self.store.watch_fault = Some((how, now + lasts));
                self.each(MachineTarget::Everybody, |world, struck| world.watch_goes_silent(struck, 0));
            }
            LeaseFault::RestartsBriefly { shorter_lease, lives, is_killed } => {
                self.each(MachineTarget::Holder, |world, struck| {
                    world.restarts_briefly(struck, shorter_lease, lives, is_killed);
                });
            }
            LeaseFault::Refuses { lasts } => self.store.refuses_until = now + lasts,
            LeaseFault::ClientStops { client } => self.client_is_stopped(client),
            LeaseFault::Deletes { again } => self.operator_deletes(again),
            LeaseFault::Clears => self.operator_edits(None),
            // A holder never writes the same spec twice: a reader could not tell the two writes apart.
            LeaseFault::Overwrites => self.operator_edits(Some(Holder::new(&format!("operator-{now}")))),
            LeaseFault::Restores { age, bumps_revision, restart_after } => {
                self.operator_restores(age, bumps_revision, restart_after);
            }
            LeaseFault::MovesToAnotherCluster { restart_after } => self.operator_moves(restart_after),
        }
    }

    fn each(&mut self, whom: MachineTarget, strike: impl Fn(&mut Self, usize)) {
        for node in self.targets_of(whom) {
            strike(self, node);
        }
    }

    /// The candidate cannot notice a stop of up to a quarter of its margin. Work and its guardian would stop together
    /// with the guest, and no rule of the lock can help then. So on a machine with work only the process is stopped.
    fn guest_stops(&mut self, node: usize, lasts: Duration) {
        let margin = self.nodes[node].timings.safety_margin();
        let lasts = if lasts > margin * 5 / 4 { lasts } else { lasts.min(margin / 4) };
        if self.nodes[node].features.works || !self.strike(node, MachineFault::StopGuest { lasts }) {
            self.strike(node, MachineFault::Pause { lasts });
        }
    }

    /// The process is killed. The next one starts at once, and ends soon.
    fn restarts_briefly(&mut self, node: usize, shorter_lease: bool, lives: u64, is_killed: bool) {
        self.ends(node);
        if shorter_lease && !self.nodes[node].features.works {
            let request = TimingsRequest { lease_ttl: Some(Duration::from_secs(3)), ..TimingsRequest::default() };
            self.nodes[node].timings = Timings::new(request).expect("this is the shortest valid lease");
        }
        self.starts(node);
        let rest = self.random.between(Duration::ZERO, Duration::from_secs(8));
        let end = if is_killed { MachineFault::Kill { rest } } else { MachineFault::Terminate { rest } };
        self.after(lives, LeaseWorldEvent::FollowUp(node, end));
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
            let error = super::wire::error(RecordErrorKind::Unknown, "connection reset");
            self.ends_watch(watch.machine, watch.life, watch.id, Some(error));
        }
    }

    // ---- operators

    fn takes_away(&mut self, from: &SharedRecord, deleted: bool) {
        let version = self.store.data.version();
        self.store.judge.is_off(self.now, version, from, deleted, &self.nodes);
        self.store.judge.spec_changed(self.now, &self.nodes);
    }

    fn operator_deletes(&mut self, again: bool) {
        let Some(object) = self.store.data.object().cloned() else { return };
        self.store.data.delete();
        self.takes_away(&object, true);
        self.tell_of_change();
        if again {
            self.store.data.create(RecordSpec::default());
            self.store.judge.spec_changed(self.now, &self.nodes);
            self.tell_of_change();
        }
    }

    fn operator_edits(&mut self, holder: Option<Holder>) {
        let Some(object) = self.store.data.object().cloned() else { return };
        let mut edited = object.clone();
        edited.spec.holder = holder;
        if edited == object {
            return;
        }
        self.store.data.put(edited);
        self.takes_away(&object, false);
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
        self.store.judge.restored(self.now);
        if let Some(before) = before {
            self.store.judge.is_off(self.now, self.store.data.version(), &before, false, &self.nodes);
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
        self.store.judge.restored(self.now);
        self.store.backups.clear();
        self.tell_of_change();
        self.after(restart_after, LeaseWorldEvent::RaisesEpoch);
    }
}
