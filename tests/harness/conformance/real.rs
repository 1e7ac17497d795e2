//! A real etcd, used through the product's own adapter.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use bellwether_election::etcd::{
    Body, Call, CallError, CallErrorKind, EtcdEvent, Layout, Request, Response, WatchTarget,
};
use bellwether_store::lock_key::LockKeyName;
use bellwether_store_etcd::{Etcd, EtcdConfig};
use bellwether_types::ids::{EndpointId, Identity, LeaseId, OpId, Revision, StreamId, WatchId};
use bellwether_types::timings::{Timings, TimingsRequest};
use simulation::etcd::{Behaviour, OperatorAction};
use support::DiskStall;
use support::etcd::{EtcdCluster, EtcdOptions};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::tested_etcd::{ClusterShape, GrantedLeases, KeepAliveResult, SentCall, TestedEtcd, WatchReport};

const LOCK: &str = "/bellwether/default/web";
/// Two of the values that fill the store fit into this quota.
const SMALL_BYTES: u64 = 1 << 20;

/// Longer than any scenario: a stall ends when the scenario ends it.
const STALL_TIME_MAX: Duration = Duration::from_secs(600);

/// One candidate's adapter, and what it has reported.
struct CandidateClient {
    etcd: Etcd,
    answered: BTreeMap<OpId, Result<Response, CallError>>,
    renewed: BTreeMap<StreamId, VecDeque<KeepAliveResult>>,
    heard: BTreeMap<WatchId, VecDeque<WatchReport>>,
}

impl CandidateClient {
    /// Takes reports until `wanted` finds something in them, or until this time.
    async fn wait<T>(&mut self, until: Instant, wanted: impl Fn(&mut Self) -> Option<T>) -> Result<Option<T>> {
        loop {
            if let Some(found) = wanted(self) {
                return Ok(Some(found));
            }
            match timeout_at(until, self.etcd.next_event()).await {
                Ok(event) => self.take(event?)?,
                Err(_elapsed) => return Ok(None),
            }
        }
    }

    fn take(&mut self, event: EtcdEvent) -> Result<()> {
        match event {
            EtcdEvent::Responded { id, result } => {
                self.answered.insert(id, result);
            }
            EtcdEvent::KeepAliveResponded { stream, header, ttl_seconds } => {
                self.renewed.entry(stream).or_default().push_back(Ok((header, ttl_seconds)));
            }
            EtcdEvent::StreamEnded { stream, error } => self.renewed.entry(stream).or_default().push_back(Err(error)),
            EtcdEvent::WatchCreated { watch, header } => {
                self.heard.entry(watch).or_default().push_back(WatchReport::Created(header));
            }
            EtcdEvent::WatchChanged { watch, header, change } => {
                self.heard.entry(watch).or_default().push_back(WatchReport::Changed(header, change));
            }
            EtcdEvent::WatchEnded { watch, error } => {
                self.heard.entry(watch).or_default().push_back(WatchReport::Ended(error));
            }
            // The model has no connections.
            EtcdEvent::Connected(_) => {}
            EtcdEvent::CredentialsRenewed => bail!("the adapter does not report {event:?}"),
        }
        Ok(())
    }
}

pub struct RealEtcd {
    /// This field comes before the cluster, so that it is dropped first: a process that is traced cannot be ended.
    stalled: BTreeMap<usize, DiskStall>,
    cluster: EtcdCluster,
    behaviour: Behaviour,
    began: Instant,
    clients: BTreeMap<&'static str, CandidateClient>,
    patience: BTreeMap<u64, Instant>,
    /// The open stream of each member and lease.
    streams: BTreeMap<(usize, LeaseId), StreamId>,
    stopped: BTreeSet<usize>,
    layout: Layout,
    leases: GrantedLeases,
    ids: u64,
}

impl RealEtcd {
    pub async fn start(shape: ClusterShape) -> Result<Self> {
        let options = EtcdOptions {
            members: shape.members,
            heartbeat_interval: shape.election_timeout / 10,
            election_timeout: shape.election_timeout,
            quota_bytes: shape.small.then_some(SMALL_BYTES),
            ..EtcdOptions::default()
        };
        let mut cluster = EtcdCluster::start(options).await?;
        cluster.wait_until_ready().await?;
        let mut real = Self {
            cluster,
            behaviour: Behaviour::Current,
            began: Instant::now(),
            clients: BTreeMap::new(),
            patience: BTreeMap::new(),
            streams: BTreeMap::new(),
            stopped: BTreeSet::new(),
            layout: shape.layout,
            leases: GrantedLeases::new(shape.layout),
            stalled: BTreeMap::new(),
            ids: 0,
        };
        let sent = real.send("web-0", 0, Duration::from_secs(10), Call::Probe).await?;
        let answer = real.outcome(sent).await?.map_err(|error| anyhow::anyhow!("{error:?}"))?;
        let Body::Probed { version: Some(version), .. } = answer.body else { bail!("{answer:?}") };
        real.behaviour = behaviour(&version)?;
        Ok(real)
    }

    fn client(&mut self, who: &'static str) -> Result<&mut CandidateClient> {
        if !self.clients.contains_key(who) {
            let config = EtcdConfig { endpoints: self.cluster.endpoints(), tls: None, auth: None };
            let lock: LockKeyName = LOCK.parse().map_err(|fault| anyhow::anyhow!("{LOCK}: {fault}"))?;
            let timings = Timings::new(TimingsRequest::default()).map_err(|faults| anyhow::anyhow!("{faults:?}"))?;
            let etcd = Etcd::new(&config, &lock.with(self.layout), &Identity::new(who), &timings)?;
            let client =
                CandidateClient { etcd, answered: BTreeMap::new(), renewed: BTreeMap::new(), heard: BTreeMap::new() };
            self.clients.insert(who, client);
        }
        self.clients.get_mut(who).context("the client is missing")
    }

    fn next_id(&mut self) -> u64 {
        self.ids += 1;
        self.ids
    }

    /// The members that should answer.
    fn awake(&self) -> impl Iterator<Item = usize> + '_ {
        let awake = |member: &usize| {
            self.cluster.pid(*member).is_some() && !self.stopped.contains(member) && !self.stalled.contains_key(member)
        };
        (0..self.cluster.size()).filter(awake)
    }

    /// The member that these members take for the leader, if they agree and it is one of them.
    async fn agreed_leader(&self) -> Result<Option<usize>> {
        let mut leaders = BTreeSet::new();
        let mut ids = BTreeMap::new();
        for member in self.awake() {
            let status = self.cluster.client(member).await?.status().await?;
            ids.insert(status.header().context("an answer without a header")?.member_id(), member);
            leaders.insert(status.leader());
        }
        Ok(leaders.pop_first().filter(|_| leaders.is_empty()).and_then(|leader| ids.get(&leader).copied()))
    }
}

/// The behaviour that the model must have to be compared with this version.
fn behaviour(version: &str) -> Result<Behaviour> {
    let numbers: Vec<u32> = version.split('.').map_while(|number| number.parse().ok()).collect();
    let [major, minor, patch] = numbers[..] else { bail!("not a version: {version}") };
    let mended = match (major, minor) {
        (3, 4) => patch >= 31,
        (3, 5) => patch >= 13,
        _ => (major, minor) > (3, 5),
    };
    Ok(if mended { Behaviour::Current } else { Behaviour::WithStaleLeases })
}

impl TestedEtcd for RealEtcd {
    fn behaviour(&self) -> Behaviour {
        self.behaviour
    }

    fn clock(&self) -> Duration {
        self.began.elapsed()
    }

    fn slack(&self) -> Duration {
        Duration::from_millis(1500)
    }

    async fn rest(&mut self, time: Duration) -> Result<()> {
        sleep(time).await;
        Ok(())
    }

    async fn send(&mut self, who: &'static str, member: usize, patience: Duration, call: Call) -> Result<SentCall> {
        let id = self.next_id();
        self.patience.insert(id, Instant::now() + 2 * patience);
        let queued = self.leases.queued(who, &call);
        // The adapter gives up after four attempt timeouts.
        let request = Request { id: OpId(id), endpoint: EndpointId(member), timeout: patience / 4, queued, call };
        self.client(who)?.etcd.request(request);
        Ok(SentCall { who, id })
    }

    async fn outcome(&mut self, sent: SentCall) -> Result<Result<Response, CallError>> {
        let until = self.patience.remove(&sent.id).context("the request was not sent")?;
        let client = self.client(sent.who)?;
        let answer = client.wait(until, |client| client.answered.remove(&OpId(sent.id))).await?;
        answer.context("the adapter answers every call within its timeout")
    }

    async fn keep_alive(&mut self, member: usize, patience: Duration, lease: LeaseId) -> Result<KeepAliveResult> {
        let fresh = StreamId(self.next_id());
        let stream = *self.streams.entry((member, lease)).or_insert(fresh);
        let client = self.client("web-0")?;
        client.etcd.keep_alive(stream, EndpointId(member), lease);
        let first = |client: &mut CandidateClient| client.renewed.get_mut(&stream)?.pop_front();
        let renewed = client.wait(Instant::now() + patience, first).await?;
        if renewed.is_none() {
            client.etcd.close_stream(stream);
        }
        let timed_out = Err(CallError { kind: CallErrorKind::Timeout, message: String::new() });
        let renewed = renewed.unwrap_or(timed_out);
        if renewed.is_err() {
            self.streams.remove(&(member, lease));
        }
        Ok(renewed)
    }

    async fn watch(
        &mut self,
        who: &'static str,
        member: usize,
        target: WatchTarget,
        from: Revision,
    ) -> Result<SentCall> {
        let id = self.next_id();
        self.client(who)?.etcd.watch(WatchId(id), EndpointId(member), target, from);
        Ok(SentCall { who, id })
    }

    async fn heard(&mut self, SentCall { who, id }: SentCall, within: Duration) -> Result<Option<WatchReport>> {
        let first = |client: &mut CandidateClient| client.heard.get_mut(&WatchId(id))?.pop_front();
        self.client(who)?.wait(Instant::now() + within, first).await
    }

    async fn operate(&mut self, operation: OperatorAction) -> Result<()> {
        // Like an operator with etcdctl, at a member that answers.
        let mut client = self.cluster.client(self.awake().next().context("no member answers")?).await?;
        match operation {
            OperatorAction::DeleteLock => {
                client.delete(LOCK, None).await?;
            }
            OperatorAction::DeleteHeld => {
                client.delete(format!("{LOCK}/held"), None).await?;
            }
            OperatorAction::DeletePrefix => {
                client.delete(LOCK, Some(etcd_client::DeleteOptions::new().with_prefix())).await?;
            }
            OperatorAction::PutLock { holder, lease } => {
                let lease = lease.map_or(0, |lease| lease.0);
                self.cluster.put(LOCK, holder.as_str(), lease).await?;
            }
            OperatorAction::DeleteCandidate(identity) => {
                let folder = if self.layout == Layout::Queue { "" } else { "/candidates" };
                client.delete(format!("{LOCK}{folder}/{identity}"), None).await?;
            }
            OperatorAction::Revoke(lease) => {
                client.lease_revoke(lease.0).await?;
            }
            OperatorAction::Compact(revision) => self.cluster.compact(revision.0).await?,
            OperatorAction::OtherLayout { is_there: true } => {
                let lease = client.lease_grant(120, None).await?.id();
                self.cluster.put(&format!("{LOCK}/{lease:x}"), "", lease).await?;
            }
            OperatorAction::OtherLayout { is_there: false } => {
                for lease in client.leases().await?.leases() {
                    client.delete(format!("{LOCK}/{:x}", lease.id()), None).await?;
                }
            }
            OperatorAction::PutElsewhere => {
                client.put("/elsewhere", "", None).await?;
            }
        }
        Ok(())
    }

    async fn leader(&mut self) -> Result<usize> {
        let until = Instant::now() + Duration::from_secs(30);
        while Instant::now() < until {
            if let Ok(Ok(Some(leader))) = timeout(Duration::from_secs(5), self.agreed_leader()).await {
                return Ok(leader);
            }
            sleep(Duration::from_millis(50)).await;
        }
        bail!("the cluster has no leader")
    }

    async fn kill(&mut self, member: usize) -> Result<()> {
        self.cluster.kill(member);
        Ok(())
    }

    async fn restart(&mut self, member: usize) -> Result<()> {
        self.cluster.restart(member)?;
        self.cluster.wait_until_ready().await
    }

    async fn stop(&mut self, member: usize) -> Result<()> {
        self.stopped.insert(member);
        self.cluster.freeze(member)
    }

    async fn continue_process(&mut self, member: usize) -> Result<()> {
        ensure!(self.stopped.remove(&member), "the member is not stopped");
        self.cluster.thaw(member)
    }

    async fn stall(&mut self, member: usize) -> Result<()> {
        let pid = self.cluster.pid(member).context("the member is not running")?;
        self.stalled.insert(member, DiskStall::begin(pid, STALL_TIME_MAX)?);
        Ok(())
    }

    async fn end_stall(&mut self, member: usize) -> Result<()> {
        self.stalled.remove(&member).context("the member is not stalled")?.end()
    }

    async fn fill(&mut self) -> Result<()> {
        self.cluster.fill_up().await
    }

    async fn make_room(&mut self) -> Result<()> {
        self.cluster.make_room().await
    }

    async fn wipe(&mut self) -> Result<()> {
        self.cluster.wipe().await
    }
}
