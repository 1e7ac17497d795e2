//! The store of a stage: it answers at once, or fails at once.

use bellwether_election::etcd::{Call, CallErrorKind, EtcdEffect, EtcdEvent, EtcdKeys, WatchTarget};
use bellwether_election::{
    Event, LockKind, RecordEffect, RecordError, RecordErrorKind, RecordEvent, RecordKind, STANDBYS_MAX, SharedRecord,
};
use bellwether_types::ids::{EndpointId, Identity, Revision, Server, StreamId, WatchId};
use bellwether_types::random::Random;
use bellwether_types::time::ClockReading;
use models::{CandidateCall, LeaseStore, OperatorAction, RowStore};

use crate::etcd::{EtcdModel, error};
use crate::lease::test_store::TestStore as _;

/// As many standbys are at its front as a record lists.
pub const ETCD: LockKind = LockKind::Etcd(EtcdKeys { front: 1 + STANDBYS_MAX, ..EtcdKeys::new(1) });
pub const LEASE: LockKind = LockKind::Record(RecordKind::Lease);
pub const ROW: LockKind = LockKind::Record(RecordKind::Replicated);
pub const STORES: [LockKind; 3] = [ETCD, LEASE, ROW];

#[expect(clippy::large_enum_variant, reason = "a stage has one")]
pub enum Store {
    Etcd(Box<EtcdModel>),
    Lease(LeaseStore),
    Row(RowStore),
}

/// What one process has open.
#[derive(Default)]
pub struct Connection {
    /// In etcd with the key. Each goes on from this revision.
    watches: Vec<(WatchId, Option<WatchTarget>, Revision)>,
    streams: Vec<StreamId>,
}

fn unreachable_store() -> RecordError {
    RecordError::new(RecordErrorKind::Unknown, "the store is away")
}

const fn only_reads(call: &Call) -> bool {
    matches!(call, Call::Probe | Call::Observe { .. } | Call::Confirm | Call::ReadOwnKeys | Call::ReadLeader(_))
}

impl Connection {
    pub fn silence_watches(&mut self) {
        self.watches.clear();
    }

    /// Everything ends, because the store is away.
    pub fn end(&mut self) -> Vec<Event> {
        let error = || error(CallErrorKind::Unavailable);
        let watches = self.watches.drain(..).map(|(watch, target, _)| match target {
            Some(_) => EtcdEvent::WatchEnded { watch, error: error() }.into(),
            None => Event::Record(RecordEvent::WatchEnded { watch, error: Some(unreachable_store()) }),
        });
        watches
            .chain(self.streams.drain(..).map(|stream| EtcdEvent::StreamEnded { stream, error: error() }.into()))
            .collect()
    }
}

impl Store {
    pub fn new(kind: LockKind) -> Self {
        match kind {
            LockKind::Etcd(_) => Self::Etcd(Box::new(EtcdModel::new())),
            LEASE => Self::Lease(LeaseStore::new(Random::from_seed(1), true)),
            LockKind::Record(_) => Self::Row(RowStore::new(Server::ONLY)),
        }
    }

    pub fn etcd(&self) -> &EtcdModel {
        let Self::Etcd(etcd) = self else { panic!("the lock is not in etcd") };
        etcd
    }

    pub fn operate(&mut self, action: &OperatorAction) {
        let Self::Etcd(etcd) = self else { panic!("the lock is not in etcd") };
        etcd.operate(action).expect("the action is possible");
    }

    pub fn record(&self) -> Option<&SharedRecord> {
        match self {
            Self::Etcd(_) => None,
            Self::Lease(store) => store.object(),
            Self::Row(store) => store.record(),
        }
    }

    /// The deputy that the lock names.
    pub fn deputy(&self) -> Option<&str> {
        let named = match self {
            Self::Etcd(etcd) => etcd.candidate(&etcd.lock()?.holder)?.deputy(),
            Self::Lease(_) | Self::Row(_) => self.record()?.term()?.deputy.as_ref(),
        };
        named.map(|deputy| deputy.identity.as_str())
    }

    pub fn delete_record(&mut self) {
        match self {
            Self::Etcd(_) => panic!("the lock is in etcd"),
            Self::Lease(store) => store.delete(),
            Self::Row(store) => store.put(None),
        }
    }

    /// Its server starts again. etcd then has a new raft term, and a row is old.
    pub fn restart(&mut self, now: ClockReading) {
        match self {
            Self::Etcd(etcd) => etcd.elect_leader(now.boot.nanos()),
            Self::Lease(_) => {}
            Self::Row(store) => store.change_server(Server { started: now.wall, ..store.server() }, 0),
        }
    }

    /// `open` is `None` if the process does not reach the store.
    pub fn carry_out_record(
        &mut self,
        now: ClockReading,
        open: Option<&mut Connection>,
        effect: RecordEffect,
    ) -> Option<RecordEvent> {
        match (effect, open) {
            (RecordEffect::Request(request), open) => {
                let result = match self {
                    _ if open.is_none() => Err(RecordErrorKind::Unknown),
                    Self::Lease(store) => store.call(&request.call),
                    Self::Row(store) => store.call(&request.call, now.wall),
                    Self::Etcd(_) => unreachable!("the lock is in etcd"),
                };
                Some(RecordEvent::Answered {
                    id: request.id,
                    result: result.map_err(|kind| RecordError::new(kind, "no")),
                })
            }
            (RecordEffect::Watch { watch, from }, Some(open)) => {
                open.watches.push((watch, None, from));
                matches!(self, Self::Row(_)).then_some(RecordEvent::Notified { watch })
            }
            (RecordEffect::Watch { watch, .. }, None) => {
                Some(RecordEvent::WatchEnded { watch, error: Some(unreachable_store()) })
            }
            (RecordEffect::Unwatch(watch), open) => {
                open?.watches.retain(|(id, ..)| *id != watch);
                None
            }
        }
    }

    /// The same for etcd.
    pub fn carry_out_etcd(
        &mut self,
        now: ClockReading,
        (identity, open): (Identity, Option<&mut Connection>),
        effect: EtcdEffect,
    ) -> Option<EtcdEvent> {
        let corrupt = error(CallErrorKind::Corrupt);
        let (Self::Etcd(etcd), error) = (self, error(CallErrorKind::Unavailable)) else { unreachable!("{effect:?}") };
        match (effect, open) {
            (EtcdEffect::Request(request), Some(_)) if etcd.alarms.corrupt && !only_reads(&request.call) => {
                return Some(EtcdEvent::Responded { id: request.id, result: Err(corrupt) });
            }
            (EtcdEffect::Request(request), open) => {
                let call = CandidateCall { identity, queued: request.queued, call: request.call };
                let result = open.map_or(Err(error), |_| etcd.answer(now.boot.nanos(), request.endpoint, &call));
                return Some(EtcdEvent::Responded { id: request.id, result });
            }
            (EtcdEffect::KeepAlive { stream, endpoint, lease }, Some(open)) => {
                open.streams.retain(|other| *other != stream);
                open.streams.push(stream);
                let (header, ttl_seconds) = (etcd.header(endpoint), etcd.keep_alive(now.boot.nanos(), lease));
                return Some(EtcdEvent::KeepAliveResponded { stream, header, ttl_seconds });
            }
            (EtcdEffect::Watch { watch, endpoint, target, from }, Some(open)) => {
                open.watches.push((watch, Some(target), from));
                return Some(EtcdEvent::WatchCreated { watch, header: etcd.header(endpoint) });
            }
            (EtcdEffect::KeepAlive { stream, .. }, None) => return Some(EtcdEvent::StreamEnded { stream, error }),
            (EtcdEffect::Watch { watch, .. }, None) => return Some(EtcdEvent::WatchEnded { watch, error }),
            (EtcdEffect::CloseStream(stream), open) => open?.streams.retain(|other| *other != stream),
            (EtcdEffect::Unwatch(watch), open) => open?.watches.retain(|(id, ..)| *id != watch),
            (EtcdEffect::Redial(_), _) => {}
        }
        None
    }

    /// The next change that a watch has not reported yet.
    pub fn report(&self, open: &mut Connection) -> Option<Event> {
        open.watches.iter_mut().find_map(|(watch, target, from)| {
            let (event, next) = match self {
                Self::Etcd(etcd) => {
                    let (at, change) = etcd.changes_with_revisions(target.as_ref()?, *from).next()?;
                    let (header, change) = (etcd.header(EndpointId(0)), change.clone());
                    (EtcdEvent::WatchChanged { watch: *watch, header, change }.into(), Revision(at.0 + 1))
                }
                Self::Lease(store) if store.last_change()?.version <= *from => return None,
                Self::Lease(store) => {
                    let change = store.changes_after(*from)?.into_iter().next()?;
                    let version = change.version;
                    (Event::Record(change.into_event(*watch)), version)
                }
                Self::Row(store) => store.report(*watch, *from).map(|(event, at)| (Event::Record(event), at))?,
            };
            *from = next;
            Some(event)
        })
    }
}
