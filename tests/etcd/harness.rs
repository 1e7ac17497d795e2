//! The adapter under test, with a deadline on every wait.

use std::collections::VecDeque;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use bellwether_election::etcd::{
    Body, Call, CallError, CandidateRecord, ClaimGuard, EtcdEvent, Header, HeldKey, LockKey, Request, Response,
    WatchTarget,
};
use bellwether_store::lock_key::LockKeyName;
use bellwether_store::{ElectionName, ElectionSnapshot, LockState, Store as _, SurveyScope};
use bellwether_store_etcd::{ConfiguredEtcd, Etcd, EtcdConfig};
use bellwether_types::ids::{EndpointId, Epoch, Identity, LeaseId, OpId, PodRevision, Revision, StreamId, WatchId};
use bellwether_types::named::Named as _;
use bellwether_types::time::WallTime;
use bellwether_types::timings::{Timings, TimingsRequest};
use support::PATIENCE;
use support::etcd::{EtcdCluster, EtcdOptions, EtcdServer};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// The adapter notices a silent watch by a ping: it is sent after 6 s, and its answer awaited for 2 s. What takes
/// less time than that needed no ping.
pub const UNTIL_PING: Duration = Duration::from_secs(6);
/// The timeout of calls that are expected to be answered.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(60);

pub const LOCK: &str = "/bellwether/default/web";
pub const ME: &str = "web-0";
pub const LEASE: LeaseId = LeaseId(4711);
pub const TTL: Duration = Duration::from_secs(30);

pub async fn server() -> Result<EtcdServer> {
    EtcdServer::start_with(EtcdOptions::fast()).await
}

pub fn plain(endpoints: Vec<String>) -> EtcdConfig {
    EtcdConfig { endpoints, tls: None, auth: None }
}

/// The default lock key, as the command line would make it.
pub fn lock_key() -> LockKeyName {
    LOCK.parse().expect("the lock key is valid")
}

pub fn record() -> CandidateRecord {
    CandidateRecord {
        pod_revision: Some(PodRevision::new("web-6c5b9d4f8d")),
        ..CandidateRecord::new(Epoch(2), WallTime::from_unix_nanos(1_000_000_000))
    }
}

/// The adapter, and counters for ids.
pub struct Adapter {
    pub etcd: Etcd,
    /// How many connections it has reported.
    pub connections: usize,
    next_id: u64,
    /// Events that arrived while an answer was awaited, in order. A watch may report a write before the write is
    /// answered.
    earlier: VecDeque<EtcdEvent>,
}

impl Adapter {
    pub fn of(server: &EtcdCluster) -> Result<Self> {
        Self::new(&plain(server.endpoints()), ME)
    }

    pub fn named(server: &EtcdCluster, identity: &str) -> Result<Self> {
        Self::new(&plain(server.endpoints()), identity)
    }

    pub fn new(config: &EtcdConfig, identity: &str) -> Result<Self> {
        // Like `main`. If it is already installed, the error does not matter.
        let _installed_already = bellwether_net::crypto::provider().install_default();
        let timings = Timings::new(TimingsRequest::default()).map_err(|faults| anyhow::anyhow!("{faults:?}"))?;
        let etcd = Etcd::new(config, &lock_key(), &Identity::new(identity), &timings)?;
        Ok(Self { etcd, connections: 0, next_id: 0, earlier: VecDeque::new() })
    }

    pub fn send(&mut self, endpoint: usize, timeout: Duration, call: Call) -> OpId {
        self.next_id += 1;
        let id = OpId(self.next_id);
        self.etcd.request(Request { id, endpoint: EndpointId(endpoint), timeout, queued: None, call });
        id
    }

    /// The next event, whatever it is.
    pub async fn event(&mut self) -> Result<EtcdEvent> {
        match self.earlier.pop_front() {
            Some(event) => Ok(event),
            None => self.arrival().await,
        }
    }

    async fn arrival(&mut self) -> Result<EtcdEvent> {
        loop {
            let event = tokio::time::timeout(PATIENCE, self.etcd.next_event()).await.context("no event in time")??;
            if !matches!(event, EtcdEvent::Connected(_)) {
                return Ok(event);
            }
            self.connections += 1;
        }
    }

    /// Checks that there is no unread event, and that none arrives within `quiet`.
    pub async fn silence(&mut self, quiet: Duration) -> Result<()> {
        ensure!(self.earlier.is_empty(), "expected silence, got {:?}", self.earlier);
        match tokio::time::timeout(quiet, self.etcd.next_event()).await {
            Err(_) => Ok(()),
            Ok(event) => bail!("expected silence, got {event:?}"),
        }
    }

    /// The answer to one request; other events are kept for [`event`](Self::event).
    async fn answer(&mut self, wanted: OpId) -> Result<Result<Response, CallError>> {
        loop {
            match self.arrival().await? {
                EtcdEvent::Responded { id, result } if id == wanted => return Ok(result),
                other => self.earlier.push_back(other),
            }
        }
    }

    pub async fn try_call(&mut self, call: Call) -> Result<Result<Response, CallError>> {
        self.try_call_at(0, CALL_TIMEOUT, call).await
    }

    pub async fn try_call_at(
        &mut self,
        endpoint: usize,
        timeout: Duration,
        call: Call,
    ) -> Result<Result<Response, CallError>> {
        let id = self.send(endpoint, timeout, call);
        self.answer(id).await
    }

    pub async fn call(&mut self, call: Call) -> Result<Response> {
        let operation = call.operation().as_str();
        self.try_call(call).await?.map_err(|error| anyhow::anyhow!("{operation}: {error:?}"))
    }

    pub async fn refusal(&mut self, call: Call) -> Result<CallError> {
        match self.try_call(call).await? {
            Ok(answer) => bail!("expected a refusal, got {answer:?}"),
            Err(error) => Ok(error),
        }
    }

    pub async fn grant(&mut self, lease: LeaseId, ttl: Duration) -> Result<Response> {
        self.call(Call::Grant { lease, ttl }).await
    }

    /// Registers with a new lease, and claims the lock with the key `held`. Returns whether it has won, and that key.
    pub async fn guarded_claim(&mut self, lease: LeaseId) -> Result<(bool, Option<HeldKey>)> {
        self.grant(lease, TTL).await?;
        let place = self.call(Call::Register { lease, record: record() }).await?.header.revision;
        match self
            .call(Call::Claim { lease, record: record(), guard: Some(ClaimGuard { place, ttl: TTL }) })
            .await?
            .body
        {
            Body::Claimed { won, blockers, .. } => Ok((won, blockers.held)),
            other => bail!("expected a claim, got {other:?}"),
        }
    }

    /// Grants the lease and claims the lock with it.
    pub async fn claim(&mut self, lease: LeaseId) -> Result<(bool, LockKey, Header)> {
        self.grant(lease, TTL).await?;
        let answer = self.call(Call::Claim { lease, record: record(), guard: None }).await?;
        match answer.body {
            Body::Claimed { won, lock: Some(lock), .. } => Ok((won, lock, answer.header)),
            other => bail!("expected a claim, got {other:?}"),
        }
    }

    /// The lock key as a linearizable read shows it.
    pub async fn lock(&mut self) -> Result<Option<LockKey>> {
        match self.call(Call::Confirm).await?.body {
            Body::Confirmed { lock, .. } => Ok(lock),
            other => bail!("expected the lock, got {other:?}"),
        }
    }

    pub fn keep_alive(&mut self, stream: u64, lease: LeaseId) {
        self.etcd.keep_alive(StreamId(stream), EndpointId(0), lease);
    }

    /// The next event, which must be an answer on this stream. Returns its header and its TTL in seconds.
    pub async fn renewal(&mut self, wanted: u64) -> Result<(Header, i64)> {
        match self.event().await? {
            EtcdEvent::KeepAliveResponded { stream, header, ttl_seconds } if stream == StreamId(wanted) => {
                Ok((header, ttl_seconds))
            }
            other => bail!("expected an answer on stream {wanted}, got {other:?}"),
        }
    }

    /// The next event, which must be the end of this stream.
    pub async fn stream_end(&mut self, wanted: u64) -> Result<CallError> {
        match self.event().await? {
            EtcdEvent::StreamEnded { stream, error } if stream == StreamId(wanted) => Ok(error),
            other => bail!("expected the end of stream {wanted}, got {other:?}"),
        }
    }

    pub fn watch(&mut self, watch: u64, target: WatchTarget, from: i64) {
        self.etcd.watch(WatchId(watch), EndpointId(0), target, Revision(from));
    }

    /// The next event, which must be the creation of this watch.
    pub async fn watch_created(&mut self, wanted: u64) -> Result<Header> {
        match self.event().await? {
            EtcdEvent::WatchCreated { watch, header } if watch == WatchId(wanted) => Ok(header),
            other => bail!("expected watch {wanted} to be created, got {other:?}"),
        }
    }

    /// The next event, which must be the end of this watch.
    pub async fn watch_end(&mut self, wanted: u64) -> Result<CallError> {
        match self.event().await? {
            EtcdEvent::WatchEnded { watch, error } if watch == WatchId(wanted) => Ok(error),
            other => bail!("expected the end of watch {wanted}, got {other:?}"),
        }
    }
}

/// How often etcd has counted this gRPC method in this metric, e.g. `grpc_server_started_total`.
pub async fn metric(server: &EtcdCluster, name: &str, method: &str) -> Result<u64> {
    sum(&metrics(server).await?, name, &format!("grpc_method=\"{method}\""))
}

/// The first member's page of metrics.
pub async fn metrics(server: &EtcdCluster) -> Result<String> {
    metrics_of(server, 0).await
}

pub async fn metrics_of(server: &EtcdCluster, member: usize) -> Result<String> {
    let mut connection = TcpStream::connect(server.client_address(member)).await?;
    connection.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").await?;
    let mut text = String::new();
    connection.read_to_string(&mut text).await?;
    Ok(text)
}

/// The sum of the counters with this name and label.
pub fn sum(text: &str, name: &str, label: &str) -> Result<u64> {
    let counts = text.lines().filter(|line| line.starts_with(name) && line.contains(label));
    counts
        .map(|line| line.rsplit(' ').next().unwrap_or_default().parse::<u64>().context("the count is not a number"))
        .sum()
}

/// The keys of an election, as `bellwether status` reads them.
pub async fn read_election(config: &EtcdConfig, key: &LockKeyName, timeout: Duration) -> Result<ElectionSnapshot> {
    let name = ElectionName { namespace: "default".into(), name: "web".into() };
    let mut survey =
        ConfiguredEtcd::new(name, key.clone(), config.clone()).surveyor(timeout).survey(SurveyScope::Election).await?;
    match survey.elections.remove(0).lock? {
        LockState::Keys(keys) => Ok(keys),
        other => bail!("{other:?}"),
    }
}
