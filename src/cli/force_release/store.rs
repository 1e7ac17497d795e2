//! The reads and the write of `bellwether force-release`.

use std::time::Duration;

use bellwether_election::etcd::{EtcdEffect, EtcdEvent, Request};
use bellwether_election::{
    BlockingLock, Effect, Event, ForcedWrite, LockKind, RecordAnswer, RecordCall, RecordEffect, RecordEvent,
    RecordRequest, RecordWrite,
};
use bellwether_process::input::HumanDuration;
use bellwether_store::{ElectionState, LockAdapter, LockHolder, LockReport, LockState, Store, StoreError, Surveyor};
use bellwether_types::ids::{EndpointId, Identity, LeaseId, Nonce, OpId};
use bellwether_types::timings::{Timings, TimingsRequest};

/// One read of the leader lock.
pub(super) struct Reading {
    pub(super) holder: Option<LockHolder>,
    /// `None` if there is nothing that this command could release.
    pub(super) blocking: Option<BlockingLock>,
    /// The store has nothing of this election.
    pub(super) is_missing: bool,
}

pub(super) struct LockAccess<'a> {
    store: &'a dyn Store,
    surveyor: Box<dyn Surveyor>,
    timeout: Duration,
}

impl<'a> LockAccess<'a> {
    pub(super) fn new(store: &'a dyn Store, timeout: Duration) -> Self {
        Self { store, surveyor: store.surveyor(timeout), timeout }
    }

    pub(super) async fn read(&mut self) -> Result<Reading, StoreError> {
        let election = self.surveyor.survey_lock().await?.elections.pop();
        let is_missing = election.as_ref().is_none_or(ElectionState::is_missing);
        let state = election.map_or(Ok(LockState::Missing), |election| election.lock)?;
        let blocking = match (&state, self.store.description().kind()) {
            (LockState::Keys(keys), _) => keys.lock.as_ref().and_then(|lock| {
                BlockingLock::of_keys(lock, keys.holder_key.as_ref(), keys.lock_lease_remaining.unwrap_or_default())
            }),
            (LockState::Record { record, server, .. }, LockKind::Record(kind)) => {
                BlockingLock::of_record(record, *server, kind)
            }
            (LockState::MissingAfterFailover(server), _) => Some(BlockingLock::Missing(*server)),
            (LockState::Record { .. } | LockState::Missing, _) => None,
        };
        Ok(Reading { holder: state.holder(), blocking, is_missing })
    }

    /// Sends the write once. Each `attempt` uses another endpoint of etcd. Only the next read shows the result, because
    /// etcd's response does not, and a write can succeed after its timeout.
    ///
    /// The adapter is opened only now, because it would create a missing table or folder.
    pub(super) async fn write(&self, write: ForcedWrite, over: &Reading, attempt: usize) -> Result<(), String> {
        let timings = Timings::new(TimingsRequest::default()).expect("the default timings are valid");
        let nonce = Nonce(bellwether_process::clock::now().wall.unix_nanos().cast_unsigned());
        let mut adapter =
            self.store.lock(&Identity::new("force-release"), nonce, &timings).map_err(|it| it.to_string())?;
        let (id, timeout) = (OpId(0), self.timeout);
        let of_record = |call| Effect::Record(RecordEffect::Request(RecordRequest { id, timeout, call }));
        match write {
            ForcedWrite::Etcd(call) => {
                let endpoint = EndpointId(attempt % self.store.description().endpoints().len());
                let request = Request { id, endpoint, timeout, queued: over.queued(), call: *call };
                send(&mut *adapter, timeout, Effect::Etcd(EtcdEffect::Request(request))).await.map(drop)
            }
            ForcedWrite::Record(write) => {
                // A write replaces the whole object, so the adapter must know the fields that the core does not.
                send(&mut *adapter, timeout, of_record(RecordCall::Read)).await?;
                send(&mut *adapter, timeout, of_record(RecordCall::Write(write))).await.map(drop)
            }
            ForcedWrite::Creation(creation) => {
                send(&mut *adapter, timeout, of_record(RecordCall::Read)).await?;
                let created = send(&mut *adapter, timeout, of_record(RecordCall::Create(creation))).await?;
                let Some(RecordAnswer::Written(record)) = created else {
                    unreachable!("a creation returns its record")
                };
                let release = RecordWrite::over(&record, creation.server);
                send(&mut *adapter, timeout, of_record(RecordCall::Write(Box::new(release)))).await.map(drop)
            }
        }
    }
}

impl Reading {
    /// In a queue, the holder's key is named after its first lease.
    fn queued(&self) -> Option<LeaseId> {
        let Some(BlockingLock::Keys { leader: Some(key), .. }) = &self.blocking else { return None };
        key.name.as_ref().and(i64::from_str_radix(key.identity.as_str(), 16).ok()).map(LeaseId)
    }
}

/// An adapter would wait beyond its attempt timeout, but `--timeout` is a limit.
async fn send(adapter: &mut dyn LockAdapter, limit: Duration, request: Effect) -> Result<Option<RecordAnswer>, String> {
    adapter.carry_out(request);
    let late = |_elapsed| format!("no answer within {}", HumanDuration(limit));
    tokio::time::timeout(limit, response(adapter)).await.map_err(late)?
}

async fn response(adapter: &mut dyn LockAdapter) -> Result<Option<RecordAnswer>, String> {
    loop {
        match adapter.next_report().await.map_err(|error| error.to_string())? {
            LockReport::Event(Event::Etcd(EtcdEvent::Responded { result, .. })) => {
                return result.map(|_| None).map_err(|error| error.message);
            }
            LockReport::Event(Event::Record(RecordEvent::Answered { result, .. })) => {
                return result.map(Some).map_err(|error| error.message.to_string());
            }
            LockReport::Event(_) | LockReport::ApiServer(_) => {}
        }
    }
}
