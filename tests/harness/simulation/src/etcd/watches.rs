//! Watches report the changes that a member has applied, in order.

use bellwether_election::etcd::{CallErrorKind, WatchTarget};
use bellwether_locks::WatchReport;
use bellwether_types::ids::Revision;

use super::agenda::ClusterStep;
use super::members::MemberWatch;
use super::{ClusterOutput, MILLISECOND, ModelledCluster, Ticket, error};

/// How often a server looks for watches that began at an old revision.
const SYNC_INTERVAL: u64 = 100 * MILLISECOND;

impl ModelledCluster {
    /// A watch reaches a running process.
    pub(super) fn open_watch(&mut self, member: usize, ticket: Ticket, target: WatchTarget, from: Revision) {
        if !self.accept_watch(member, ticket) {
            return;
        }
        let synced = from > self.members[member].store.revision;
        self.members[member].watches.insert(ticket, MemberWatch { target, from, synced });
        if !synced {
            let at = self.now + self.random.number(1, SYNC_INTERVAL);
            self.agenda.add(at, ClusterStep::WatchSynced { member, ticket });
        }
    }

    pub(super) fn watch_claims(&mut self, member: usize, ticket: Ticket) {
        if self.accept_watch(member, ticket) {
            self.members[member].claim_watches.insert(ticket);
        }
    }

    /// Returns whether the watch was created.
    fn accept_watch(&mut self, member: usize, ticket: Ticket) -> bool {
        let has_leader = self.members[member].lead.is_some();
        self.outputs.push_back(if has_leader {
            ClusterOutput::WatchCreated { ticket, header: self.header(member) }
        } else {
            ClusterOutput::WatchEnded { ticket, error: error(CallErrorKind::Unavailable, "etcdserver: no leader") }
        });
        has_leader
    }

    pub(super) fn notify_claim_watches(&mut self, member: usize, report: &WatchReport) {
        let tickets = self.members[member].claim_watches.iter();
        self.outputs.extend(tickets.map(|&ticket| ClusterOutput::ClaimsChanged { ticket, report: report.clone() }));
    }

    /// Sends the missed changes to a watch that began at an old revision.
    pub(super) fn sync_watch(&mut self, member: usize, ticket: Ticket) {
        let me = &mut self.members[member];
        let compacted = me.store.compacted;
        let Some(watch) = me.watches.get_mut(&ticket) else { return };
        if watch.from < compacted {
            me.watches.remove(&ticket);
            let words = format!("revisions before {compacted} have been compacted");
            let error = error(CallErrorKind::Compacted, &words);
            self.outputs.push_back(ClusterOutput::WatchEnded { ticket, error });
            return;
        }
        watch.synced = true;
        let (target, from) = (watch.target.clone(), watch.from);
        self.send_changes(member, ticket, &target, from);
    }

    /// Sends the changes that were just applied to the watches that are up to date.
    pub(super) fn notify_watches(&mut self, member: usize, before: Revision) {
        let synced = self.members[member].watches.iter().filter(|(_, watch)| watch.synced);
        let told: Vec<(Ticket, WatchTarget, Revision)> =
            synced.map(|(ticket, watch)| (*ticket, watch.target.clone(), watch.from)).collect();
        for (ticket, target, from) in told {
            self.send_changes(member, ticket, &target, from.max(Revision(before.0 + 1)));
        }
    }

    fn send_changes(&mut self, member: usize, ticket: Ticket, target: &WatchTarget, from: Revision) {
        let header = self.header(member);
        let me = &mut self.members[member];
        for change in me.store.changes(target, from) {
            self.outputs.push_back(ClusterOutput::WatchChanged { ticket, header, change });
        }
        if let Some(watch) = me.watches.get_mut(&ticket) {
            watch.from = watch.from.max(Revision(me.store.revision.0 + 1));
        }
    }
}
