//! A Lease object, or a row in PostgreSQL.

use std::time::Duration;

use bellwether_election::{Event, Holder, RecordCall, RecordEvent, RecordKind, RecordSpec, RecordWrite, SharedRecord};
use bellwether_types::ids::{DeputyId, Server};
use bellwether_types::random::Random;
use bellwether_types::time::{ClockReading, Instant};
use models::{LeaseStore, RowStore};

use super::{Call, Deed, Reply, Watch};

/// The start of a row's log stays in each failover: no row, its creation, and the first claim.
const WRITES_KEPT: usize = 3;

#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "each value is behind a pointer")]
enum Model {
    Lease(LeaseStore),
    Row(RowStore),
}

#[derive(Clone, Debug)]
pub(crate) struct Record {
    model: Model,
    /// When a candidate that sees every change at once has first seen this spec, or this server.
    since: Instant,
}

impl Record {
    pub(super) fn new(kind: RecordKind, now: ClockReading) -> Self {
        let model = match kind {
            RecordKind::Lease => Model::Lease(LeaseStore::new(Random::from_seed(0), true)),
            RecordKind::Plain | RecordKind::Replicated => Model::Row(RowStore::new(Server::ONLY)),
        };
        Self { model, since: now.boot }
    }

    fn record(&self) -> Option<&SharedRecord> {
        match &self.model {
            Model::Lease(store) => store.object(),
            Model::Row(store) => store.record(),
        }
    }

    fn server(&self) -> Server {
        if let Model::Row(store) = &self.model { store.server() } else { Server::ONLY }
    }

    fn is_old(&self) -> bool {
        self.record().is_some_and(|record| record.written_on != self.server())
    }

    pub(super) fn deputy(&self) -> Option<DeputyId> {
        Some(self.record()?.term()?.deputy.as_ref()?.id)
    }

    /// An old row counts as held, whatever it says.
    pub(super) fn lease_end(&self) -> Option<Instant> {
        let record = self.record().filter(|record| record.holder().is_some() || self.is_old())?;
        Some(self.since.after(record.duration()?))
    }

    pub(super) fn losable(&self) -> Option<usize> {
        if let Model::Row(store) = &self.model { Some(store.log().len().saturating_sub(WRITES_KEPT)) } else { None }
    }

    /// A write that would fail now never succeeds.
    pub(super) fn would_accept(&self, call: &Call) -> bool {
        let Call::Record(RecordCall::Write(write)) = call else { return false };
        write.server == self.server() && self.record().is_some_and(|record| record.version == write.version)
    }

    /// Like client-go, it leaves the note as it is.
    pub(super) fn claim_of_stranger(&self, lease: Duration, now: ClockReading) -> Option<Call> {
        let mut write = RecordWrite::over(self.record()?, self.server());
        let (holder, time) = (Some(Holder::new("stranger")), Some(now.wall));
        write.spec = RecordSpec { holder, duration: Some(lease), acquired: time, renewed: time, ..write.spec };
        Some(Call::Record(RecordCall::Write(Box::new(write))))
    }

    /// Also returns whether the record has changed.
    pub(super) fn land(&mut self, call: &Call, now: ClockReading) -> (Reply, bool, Option<Deed>) {
        let Call::Record(call) = call else { unreachable!("{call:?} is for etcd") };
        let (before, was_old) = (self.record().cloned(), self.is_old());
        let reply = Reply::Record(match &mut self.model {
            Model::Lease(store) => store.call(call),
            Model::Row(store) => store.call(call, now.wall),
        });
        let Some(record) = self.record().filter(|record| before.as_ref() != Some(record)) else {
            return (reply, false, None);
        };
        let spec = &record.spec;
        let deed = match &spec.holder {
            _ if !was_old && before.is_some_and(|before| before.spec == *spec) => return (reply, true, None),
            None => Some(Deed::Release),
            Some(_) if spec.acquired == spec.renewed => Some(Deed::Claim),
            Some(_) => was_old.then_some(Deed::Rewrite),
        };
        self.since = now.boot;
        (reply, true, deed)
    }

    pub(super) fn fail_over(&mut self, lost: usize, now: ClockReading) {
        let Model::Row(store) = &mut self.model else { unreachable!("a Lease has no failovers") };
        store.change_server(Server { timeline: store.server().timeline + 1, started: now.wall }, lost);
        self.since = now.boot;
    }

    pub(super) fn report(&self, watch: &mut Watch) -> Vec<Event> {
        let newest = self.record().map_or(watch.reported, |record| record.version);
        let from = std::mem::replace(&mut watch.reported, newest);
        let events = match &self.model {
            Model::Lease(store) => store.watch(watch.id, from).expect("no bound has that many writes"),
            Model::Row(_) if watch.is_new || from != newest => vec![RecordEvent::Notified { watch: watch.id }],
            Model::Row(_) => Vec::new(),
        };
        events.into_iter().map(Event::Record).collect()
    }
}
