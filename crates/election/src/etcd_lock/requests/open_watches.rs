//! The open watches: at most one for each purpose.

use bellwether_types::ids::{EndpointId, Revision, WatchId};
use bellwether_types::time::Instant;

use crate::effect::Effect;
use crate::etcd::{EtcdEffect, WatchTarget};
use crate::outbox::Outbox;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WatchPurpose {
    /// Who holds the lock.
    Lock,
    /// Which candidate is directly ahead of this one.
    Ahead,
    /// What others write into this candidate's key: a leader that invites it, or a process that replaces this one.
    OwnKey,
    /// When the `held` key of a leader disappears whose lock key somebody has deleted.
    Held,
}

#[derive(Clone, Debug)]
struct Watch {
    id: WatchId,
    purpose: WatchPurpose,
    endpoint: EndpointId,
    target: WatchTarget,
    /// The deadline for etcd's acknowledgement, or for a change that is known to have happened.
    respond_by: Option<Instant>,
}

/// Sorted by purpose, so that requests about the lock key's watch are sent first.
#[derive(Clone, Debug, Default)]
pub struct Watches(Vec<Watch>);

impl Watches {
    /// Watches `target` for changes after the revision `known`, unless a watch for this purpose is open.
    pub fn open(
        &mut self,
        purpose: WatchPurpose,
        endpoint: EndpointId,
        target: WatchTarget,
        known: Revision,
        acknowledge_by: Instant,
        out: &mut Outbox,
    ) {
        if self.0.iter().any(|watch| watch.purpose == purpose) {
            return;
        }
        let (id, from) = (out.next_watch(), Revision(known.0 + 1));
        out.push(Effect::Etcd(EtcdEffect::Watch { watch: id, endpoint, target: target.clone(), from }));
        self.0.push(Watch { id, purpose, endpoint, target, respond_by: Some(acknowledge_by) });
        self.0.sort_by_key(|watch| watch.purpose);
    }

    /// Expects an event by `deadline`. If the watch for this purpose reports nothing by then, it is replaced.
    pub fn expect_response(&mut self, purpose: WatchPurpose, deadline: Instant) {
        if let Some(watch) = self.0.iter_mut().find(|watch| watch.purpose == purpose) {
            watch.respond_by.get_or_insert(deadline);
        }
    }

    pub fn note_response(&mut self, id: WatchId) {
        if let Some(watch) = self.0.iter_mut().find(|watch| watch.id == id) {
            watch.respond_by = None;
        }
    }

    /// The purpose and the endpoint of a watch, if it is open.
    pub fn find(&self, id: WatchId) -> Option<(WatchPurpose, EndpointId)> {
        self.0.iter().find(|watch| watch.id == id).map(|watch| (watch.purpose, watch.endpoint))
    }

    pub fn target(&self, purpose: WatchPurpose) -> Option<&WatchTarget> {
        self.0.iter().find(|watch| watch.purpose == purpose).map(|watch| &watch.target)
    }

    /// Forgets a watch that has ended. Returns its purpose, if it was open.
    pub fn forget(&mut self, id: WatchId) -> Option<WatchPurpose> {
        let place = self.0.iter().position(|watch| watch.id == id)?;
        Some(self.0.remove(place).purpose)
    }

    pub fn close(&mut self, purpose: WatchPurpose, out: &mut Outbox) {
        self.close_where(out, |watch| watch.purpose == purpose);
    }

    /// Closes the watch for this purpose if it watches something else than `target`.
    pub fn close_unless(&mut self, purpose: WatchPurpose, target: &WatchTarget, out: &mut Outbox) {
        self.close_where(out, |watch| watch.purpose == purpose && watch.target != *target);
    }

    /// Closes the watches on this endpoint. If it does not respond in time, its watches may be silent too.
    pub fn close_on(&mut self, endpoint: EndpointId, out: &mut Outbox) {
        self.close_where(out, |watch| watch.endpoint == endpoint);
    }

    pub fn close_all(&mut self, out: &mut Outbox) {
        self.close_where(out, |_| true);
    }

    fn close_where(&mut self, out: &mut Outbox, is_meant: impl Fn(&Watch) -> bool) {
        for watch in self.0.extract_if(.., |watch| is_meant(watch)) {
            out.push(Effect::Etcd(EtcdEffect::Unwatch(watch.id)));
        }
    }

    /// The watches that have not responded in time.
    pub fn overdue(&self, now: Instant) -> Vec<(WatchId, EndpointId)> {
        let late = self.0.iter().filter(|watch| watch.respond_by.is_some_and(|by| now >= by));
        late.map(|watch| (watch.id, watch.endpoint)).collect()
    }

    pub fn deadline(&self) -> Option<Instant> {
        self.0.iter().filter_map(|watch| watch.respond_by).min()
    }
}
