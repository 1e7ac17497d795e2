//! Both servers in this process. The test sets their view and their clock.

use std::cell::Cell;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Error, Result};
use bellwether::api::{Compat, HttpConfig, HttpListen, Limits, LocalApi, Shared, SidecarInfo, StoreClients, Telemetry};
use bellwether::jobs::Jobs;
use bellwether::locks::{self, LockClient, LockDriver};
use bellwether::stores::parse_store;
use bellwether::survey::StoreReader;
use bellwether::telemetry::metrics::{ApiServerUse, Metrics, PushKind};
use bellwether_election::etcd::{CallErrorKind, CandidateRecord, Operation};
use bellwether_election::{
    CandidateView, EndpointHealth, EndpointView, Event, KnownLeader, Lead, NotLeading, Participation, PublicState,
    Readiness, RecentTerm, StoreContact, View,
};
use bellwether_locks::LockSettings;
use bellwether_store::{ClaimsUser, ElectionName, Store as _};
use bellwether_store_etcd::{ConfiguredEtcd, EtcdConfig};
use bellwether_types::ids::{Epoch, Identity, PodRevision, Priority, Revision, Term};
use bellwether_types::time::{ClockReading, Instant, Until, WallTime};
use bellwether_types::timings::{Timings, TimingsRequest};
use futures_util::FutureExt;
use support::eventually;
use support::sidecar::LockStore;
use tempfile::TempDir;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use crate::client::{Answer, Client, request};

pub const ME: &str = "web-1";
pub const OTHER: &str = "web-0";
/// 2026-11-22T07:00:00Z
pub const WALL: i64 = 1_795_330_800;
/// How long a leader may lead after a renewal.
pub const LEAD: Duration = Duration::from_secs(12);
const BOOT: Duration = Duration::from_secs(1000);

// Tests run in parallel. Each has its runtime on its own thread, and so its own clock.
thread_local! {
    static ELAPSED: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    static PAUSE: Cell<(u32, Duration)> = const { Cell::new((0, Duration::ZERO)) };
}

/// The clock of this test.
pub fn clock() -> ClockReading {
    let passed = ELAPSED.get();
    match PAUSE.get() {
        (0, _) => {}
        (1, by) => {
            PAUSE.take();
            advance(by);
        }
        (readings, by) => PAUSE.set((readings - 1, by)),
    }
    let nanos = |duration: Duration| u64::try_from(duration.as_nanos()).expect("the clock of a test does not overflow");
    let wall = i64::try_from(nanos(passed)).expect("the clock of a test does not overflow");
    ClockReading {
        boot: Instant::from_nanos(nanos(BOOT + passed)),
        wall: WallTime::from_unix_nanos(WALL * 1_000_000_000 + wall),
    }
}

pub fn advance(by: Duration) {
    ELAPSED.set(ELAPSED.get() + by);
}

/// Simulates a process that is stopped for this long, right after this many readings of the clock.
pub fn pause_after_readings(readings: u32, by: Duration) {
    PAUSE.set((readings, by));
}

/// The options that a test can set.
pub struct Options<'a> {
    pub limits: Limits,
    pub answer_validity: Duration,
    pub commands: usize,
    pub compat: Option<Compat>,
    /// The etcd that stores the jobs. Nothing listens at the default address.
    pub etcd: String,
    /// The store of the named locks, if that is not the same etcd. They have the real clock.
    pub locks: Option<&'a LockStore>,
}

impl Default for Options<'_> {
    fn default() -> Self {
        Self {
            limits: LocalApi::LIMITS,
            answer_validity: Duration::from_secs(1),
            commands: 4,
            compat: None,
            etcd: "http://127.0.0.1:1".into(),
            locks: None,
        }
    }
}

pub struct Sidecar {
    pub api: SocketAddr,
    pub telemetry: SocketAddr,
    pub socket: PathBuf,
    pub shared: Arc<Shared>,
    pub metrics: Arc<Metrics>,
    pub locks: LockClient,
    pub commands: mpsc::Receiver<Event>,
    view: watch::Sender<Arc<View>>,
    // Dropping it ends both servers.
    _servers: JoinSet<()>,
    _folder: TempDir,
}

impl Client {
    /// Sends a long poll, and returns when the sidecar has counted it as waiting.
    pub async fn wait(&mut self, sidecar: &Sidecar, method: &str, query: &str) -> Result<()> {
        let waiting = sidecar.open(PushKind::Polls);
        self.send(request(method, &format!("/leader?{query}"), &["Host: localhost"]).as_bytes()).await?;
        eventually("the poll waits", async || Ok(sidecar.open(PushKind::Polls) == waiting + 1)).await
    }
}

impl Sidecar {
    pub async fn start() -> Result<Self> {
        Self::showing(starting()).await
    }

    /// Starts one with this view.
    pub async fn showing(view: View) -> Result<Self> {
        Self::start_with(view, Options::default()).await
    }

    /// Starts one with this view and these limits.
    pub async fn limited(view: View, limits: Limits) -> Result<Self> {
        Self::start_with(view, Options { limits, ..Options::default() }).await
    }

    pub async fn start_with(view: View, options: Options<'_>) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let socket = folder.path().join("api.sock");
        let any_port = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let http = HttpConfig {
            listen: vec![HttpListen::Tcp(any_port), HttpListen::Unix(socket.clone())],
            allow_remote_resign: false,
        };
        let local_api = LocalApi::bind(&http).await?.with_limits(options.limits);
        let telemetry = Telemetry::bind(any_port).await?;
        let timings = Timings::new(TimingsRequest {
            answer_validity: Some(options.answer_validity),
            ..TimingsRequest::default()
        })
        .map_err(|faults| anyhow::anyhow!("{faults:?}"))?;
        let about = SidecarInfo {
            why_no_deputy: None,
            identity: Identity::new(ME),
            election: "default/web".into(),
            part: Participation::Candidate,
            is_copy: false,
            timings,
            endpoints: vec!["https://etcd-0:2379".into(), "https://etcd-1:2379".into()],
            record: None,
            allow_remote_resign: false,
            compat: options.compat,
        };
        let (view, seen) = watch::channel(Arc::new(view));
        let (sender, commands) = mpsc::channel(options.commands);
        let metrics = Arc::new(Metrics::new("web", &about.timings, ApiServerUse::Label)?);
        let election = ElectionName { name: "web".into(), namespace: "default".into() };
        let etcd = EtcdConfig { endpoints: vec![options.etcd], tls: None, auth: None };
        let lock = ConfiguredEtcd::new(election, "/bellwether/default/web".parse().map_err(Error::msg)?, etcd);
        let jobs = Jobs::of_sidecar(&lock, &about.identity);
        let (locks, lock_driver) = start_locks(options.locks, &lock, &about)?;
        let reader = StoreReader::new(Arc::new(lock), about.timings, "--election web".into());
        let shared = Shared::new(
            about,
            clock,
            seen,
            sender,
            Arc::clone(&metrics),
            StoreClients { jobs, locks: locks.clone(), reader },
        );
        let api = *local_api.local_addrs().first().context("a TCP address")?;
        let telemetry_address = *telemetry.local_addrs().first().context("a TCP address")?;
        let mut servers = JoinSet::new();
        servers.spawn(lock_driver.run(drop));
        for bound in [local_api, telemetry] {
            let server = bound.serve(Arc::clone(&shared));
            servers.spawn(async { panic!("{}", server.await) });
        }
        let telemetry = telemetry_address;
        Ok(Self { api, telemetry, socket, shared, metrics, locks, commands, view, _servers: servers, _folder: folder })
    }

    /// Publishes a view as the candidate does: each view has a new version, and clients are notified only if
    /// their answers change.
    pub fn publish(&self, view: View) {
        let last = Arc::clone(&self.view.borrow());
        let response_version = last.response_version + u64::from(!view.has_same_response(&last));
        self.view.send_replace(Arc::new(View { version: last.version + 1, response_version, ..view }));
    }

    /// Whether the lock could be released now.
    pub fn all_expired(&self) -> bool {
        self.shared.valid_responses().all_expired().now_or_never().is_some()
    }

    /// Ends the lead, and checks that the release waits exactly as long as the last answer is valid.
    #[track_caller]
    pub fn assert_release_waits(&self, validity: Duration, answer: &str) {
        self.publish(standby());
        advance(validity.saturating_sub(Duration::from_millis(1)));
        assert!(!self.all_expired(), "{answer} is still valid");
        advance(Duration::from_millis(1));
        assert!(self.all_expired(), "{answer} has expired");
    }

    /// The same for the default of `--answer-validity`.
    #[track_caller]
    pub fn assert_release_waits_a_second(&self, answer: &str) {
        self.assert_release_waits(Duration::from_secs(1), answer);
    }

    /// The number of connections that are event streams or waiting long polls.
    pub fn open(&self, push: PushKind) -> i64 {
        self.metrics.push_gauge(push).get()
    }

    pub async fn client(&self) -> Result<Client> {
        Client::tcp(self.api).await
    }

    /// Sends one request on a new connection.
    pub async fn get(&self, target: &str) -> Result<Answer> {
        self.client().await?.get(target).await
    }
}

fn start_locks(
    store: Option<&LockStore>,
    etcd: &ConfiguredEtcd,
    about: &SidecarInfo,
) -> Result<(LockClient, LockDriver)> {
    let claims = match store {
        Some(store) => parse_store(&[&["--election", "web"], &store.arguments()[..]].concat())
            .map_err(|faults| anyhow::anyhow!("{faults:?}"))?
            .claims(ClaimsUser::Sidecar),
        None => etcd.claims(ClaimsUser::Sidecar),
    };
    let (identity, timings, store) = (about.identity.clone(), about.timings, claims.capabilities());
    Ok(locks::start(claims, LockSettings { identity, epoch: Epoch(0), timings, store, seed: 1 }))
}

pub fn term(token: i64) -> Term {
    Term { epoch: Epoch(0), token: Revision(token) }
}

pub fn starting() -> View {
    View::starting(Epoch(0), WallTime::from_unix_nanos(WALL * 1_000_000_000))
}

/// The other sidecar leads, and everything that `/status` can report has a value.
pub fn standby() -> View {
    let wall = WallTime::from_unix_nanos(WALL * 1_000_000_000 + 999_999_999);
    let leader = KnownLeader { identity: Identity::new(OTHER), term: term(48_213) };
    let record = CandidateRecord {
        leading_since: Some(wall),
        pod_revision: Some(PodRevision::new("web-6c5b9d4f8d")),
        ..CandidateRecord::new(Epoch(0), wall)
    };
    let failing = EndpointHealth::Failing { operation: Operation::KeepAlive, kind: CallErrorKind::Timeout };
    View {
        state: PublicState::Standby,
        leader: Some(leader.clone()),
        contact: StoreContact::Connected,
        not_leading: Some(NotLeading::LockHeld(Identity::new(OTHER))),
        candidates: vec![
            CandidateView {
                has_worker: false,
                identity: Identity::new(OTHER),
                priority: Priority(5),
                readiness: Readiness::NotReady,
                leading_since: record.leading_since,
                record: Some(record),
            },
            CandidateView {
                has_worker: true,
                identity: Identity::new(ME),
                priority: Priority(0),
                readiness: Readiness::Unknown,
                leading_since: None,
                record: None,
            },
        ],
        candidates_total: Some(2),
        recent_terms: vec![RecentTerm {
            leader,
            seen_at: wall,
            ended: None,
            leaderless: None,
            is_released_here: false,
        }],
        endpoints: vec![
            EndpointView { health: EndpointHealth::Answering, version: Some("3.6.9".into()) },
            EndpointView { health: failing, version: None },
        ],
        jeopardy_episodes: 3,
        ..starting()
    }
}

/// This candidate leads for [`LEAD`] from now on.
pub fn leading() -> View {
    let margin = Duration::from_secs(3);
    let until = Until::from_renewal(clock(), LEAD + margin, margin);
    View {
        state: PublicState::Leading,
        lead: Some(Lead { term: term(48_300), until }),
        leader: Some(KnownLeader { identity: Identity::new(ME), term: term(48_300) }),
        not_leading: None,
        ..standby()
    }
}

/// etcd is unreachable, and so the leader is unknown.
pub fn jeopardy() -> View {
    View {
        state: PublicState::Jeopardy,
        leader: None,
        contact: StoreContact::Unreachable,
        not_leading: Some(NotLeading::Jeopardy),
        ..standby()
    }
}
