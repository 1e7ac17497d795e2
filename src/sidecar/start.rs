//! Builds the process from its configuration.

use std::os::fd::{BorrowedFd, OwnedFd};
use std::sync::Arc;

use bellwether_election::{AppHealthCheck, Participation, Recovery, Settings};
use bellwether_kubernetes_pod::{CandidateInfo, PodFollower, PodLabel, PodLabelConfig};
use bellwether_process::clock;
use bellwether_process::input::{HumanDuration, LOCK_OWNER_VARIABLE};
use bellwether_process::signals::{Signals, restore_default_sigchld};
use bellwether_proxy::{LeaderPort, LeaderPortConfig};
use bellwether_supervisor::{OrphanReaper, Work, WorkError};
use bellwether_types::ids::{Address, Nonce};
use tokio::net::TcpListener;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinSet;
use tracing::{info, warn};

use super::heartbeat_port::open_heartbeat_port;
use super::leader_port::PortSidecar;
use super::locks::SidecarLocks;
use super::random::random;
use super::rollout_gate::{FirstProbe, RolloutGate};
use super::state_dir::StateDir;
use super::{Config, Preference, Process, SidecarError};
use crate::api::{
    BoundServer, HttpError, LocalApi, Shared, SidecarInfo, StoreClients, Telemetry, follow_jobs,
    install_sigcont_handler, listen_on, raise_open_file_limit,
};
use crate::driver::{Election, ElectionConfig};
use crate::health::{AppHealthConfig, AppProbes, CommandProbes};
use crate::heartbeat::{Heartbeat, SilentLeader};
use crate::jobs::Jobs;
use crate::stores::child_environment;
use crate::survey::{Obstacles, StoreReader, Suspicion, warn_of_long_waits, warn_of_missing_holder};
use crate::telemetry::metrics::{ApiServerUse, Metrics};
use crate::telemetry::report::{LeadEvents, Reporter, announce_label};

/// Resignations that wait for the loop, which handles each in microseconds. Further ones are refused.
const COMMANDS_MAX: usize = 4;

pub(super) async fn start(config: &mut Config) -> Result<Process, SidecarError> {
    let signals = listen_for_signals(config).map_err(SidecarError::Signals)?;
    let mut state_dir = StateDir::of(config).await?;
    let (local_api, port_files) = bind_local_api(config).await?;
    let telemetry = Telemetry::bind(config.telemetry).await?;
    let port_listener = bind_leader_port(config).await?;
    let (peer, heartbeat_port) = open_heartbeat_port(config).await?.unzip();
    let (config, me) = (&*config, &config.election);
    let silent_leader = SilentLeader::new(me.timings.lease_ttl());
    let nonce = Nonce(random()?);
    let lock = me.store.lock(&me.identity, nonce, &me.timings)?;
    let work = new_work(config, locked_files(state_dir.as_ref(), lock.sign_of_life())?)?;
    let recovery = state_dir.as_mut().map_or(Recovery::Nothing, StateDir::inherit);
    let (saves_state, key) = (state_dir.is_some(), peer.as_ref().map(|peer| peer.key));
    let settings = Settings { nonce, recovery: recovery.clone(), saves_state, heartbeat: peer, ..settings(config)? };
    let election = Election::new(lock, settings);
    let metrics = Metrics::new(&me.name().name, &me.timings, api_server_use(config));
    let metrics = Arc::new(metrics.expect("each metric has a name of its own"));
    let heartbeat = heartbeat_port.zip(key).zip(metrics.heartbeat_refusals());
    let (commander, commands) = mpsc::channel(COMMANDS_MAX);
    let info = SidecarInfo::of(me, &config.http, config.compat, config.is_copy(), config.why_no_deputy.clone());
    let jobs = Jobs::of_sidecar(&*me.store, &me.identity);
    let locks = SidecarLocks::start(me, random()?, Arc::clone(&metrics));
    locks.client.set_health(config.app_health.is_none());
    let reader = StoreReader::new(Arc::clone(&me.store), me.timings, config.lock_flags.clone());
    let clients = StoreClients { jobs, locks: locks.client.clone(), reader: Arc::clone(&reader) };
    let shared = Shared::new(info, clock::now, election.views(), commander, Arc::clone(&metrics), clients);
    shared.valid_responses().inherit(&recovery);
    let mut follower = follower_of_own_pod(config);
    let pod_label = PodLabel::start(&config.pod_label, candidate_info(config, &shared), follower.as_mut());
    let app_probes = start_probes(config, &recovery, follower.as_mut());
    log_start(config, &local_api, &telemetry);
    let mut listeners = serve(local_api, telemetry, &shared);
    listeners.extend(follower.map(PodFollower::run));
    let first_probe = start_gate(config, &shared, state_dir.as_ref(), &pod_label, &mut listeners);
    let leader_port = port_listener.zip(config.leader_port.clone()).map(|(listener, port)| {
        let sidecar = PortSidecar { shared: Arc::clone(&shared), silent_leader: silent_leader.clone() };
        let metrics = metrics.add_leader_port().expect("each metric has a name of its own");
        let view = Arc::clone(&election.views().borrow());
        LeaderPort::serve(listener, port, me.name().to_string(), Box::new(sidecar), metrics, view, port_files)
    });
    let silent_leader = leader_port.is_some().then_some(silent_leader);
    Ok(Process {
        suspicion: start_warnings(config, &election, &pod_label, reader, &mut listeners),
        election,
        heartbeat: heartbeat.map(|((port, key), refusals)| Heartbeat::start(port, key, refusals, silent_leader)),
        pod_label,
        own_pod: if let PodLabelConfig::On(label) = &config.pod_label { Some(label.pod.name.clone()) } else { None },
        work,
        has_work: config.work.is_some(),
        orphans: OrphanReaper::new(clock::now().boot),
        app_probes,
        command_probes: config.command_health.as_ref().map(|(probe, delay)| CommandProbes::new(probe, *delay)),
        first_probe,
        may_await_own_command: config.runs_a_command() && matches!(config.app_health, Some(AppHealthConfig::Probed(_))),
        locks,
        shared,
        metrics,
        reporter: Reporter::new(me, &config.pod_label, config.prints_leaders()),
        lead_events: LeadEvents::new(me.identity.clone()),
        unlogged: Vec::new(),
        signals,
        commands,
        listeners,
        leader_port,
        expiry_waits: JoinSet::new(),
        expired_at_once: None,
        state_dir,
    })
}

/// Copies of the descriptors whose file locks must last as long as the work does.
fn locked_files(
    state_dir: Option<&StateDir>,
    sign_of_life: Option<BorrowedFd<'_>>,
) -> Result<Vec<OwnedFd>, SidecarError> {
    let sign_of_life = sign_of_life.map(|file| file.try_clone_to_owned());
    let copies = state_dir.into_iter().map(StateDir::try_clone_lock).chain(sign_of_life);
    copies.collect::<Result<_, _>>().map_err(SidecarError::Descriptors)
}

fn listen_for_signals(config: &Config) -> std::io::Result<Signals> {
    restore_default_sigchld()?;
    let signals = Signals::listen(config.runs_a_command())?;
    install_sigcont_handler()?;
    Ok(signals)
}

fn serve(local_api: BoundServer, telemetry: BoundServer, shared: &Arc<Shared>) -> JoinSet<HttpError> {
    let mut listeners = JoinSet::new();
    listeners.spawn(local_api.serve(Arc::clone(shared)));
    listeners.spawn(telemetry.serve(Arc::clone(shared)));
    listeners.spawn(follow_jobs(Arc::clone(shared)));
    listeners
}

fn start_gate(
    config: &Config,
    shared: &Arc<Shared>,
    state_dir: Option<&StateDir>,
    pod_label: &PodLabel,
    tasks: &mut JoinSet<HttpError>,
) -> watch::Sender<FirstProbe> {
    let first_probe = FirstProbe::of(config);
    if let Some(gate) = RolloutGate::new(config, Arc::clone(shared), state_dir, first_probe.subscribe()) {
        tasks.spawn(gate.run(pod_label.warner()));
    }
    first_probe
}

/// Starts the tasks that explain why nobody leads.
fn start_warnings(
    config: &Config,
    election: &Election,
    pod_label: &PodLabel,
    reader: Arc<StoreReader>,
    tasks: &mut JoinSet<HttpError>,
) -> Suspicion {
    let (me, check) = (&config.election, Arc::new(Notify::new()));
    let pod = if let PodLabelConfig::On(label) = &config.pod_label {
        let obstacles = Obstacles {
            me: me.clone(),
            reader: Arc::clone(&reader),
            views: election.views(),
            trial_etcd: config.trial_etcd.clone(),
        };
        tasks.spawn(obstacles.warn(pod_label.warner()));
        tasks.spawn(warn_of_missing_holder(me.clone(), (**label).clone(), Arc::clone(&reader), pod_label.warner()));
        Some(label.pod.clone())
    } else {
        None
    };
    tasks.spawn(Arc::clone(&reader).close_when_idle());
    tasks.spawn(warn_of_long_waits(Arc::clone(&reader), Arc::clone(&check), pod, pod_label.warner()));
    Suspicion::new(reader, me.identity.clone(), check, clock::now().boot)
}

fn follower_of_own_pod(config: &Config) -> Option<PodFollower> {
    let is_asked_for = matches!(&config.pod_label, PodLabelConfig::On(label) if label.asked);
    config.readable_pod().map(|pod| PodFollower::new(pod, is_asked_for))
}

fn start_probes(config: &Config, recovery: &Recovery, follower: Option<&mut PodFollower>) -> AppProbes {
    let resumed = recovery.saved_state().and_then(|_| config.app_health.clone()).map(AppHealthConfig::of_resumed_term);
    AppProbes::start(resumed.as_ref().or(config.app_health.as_ref()), follower)
}

/// Also raises the limit of open files, and returns how many of them the leader port may open.
async fn bind_local_api(config: &Config) -> Result<(BoundServer, u64), SidecarError> {
    let local_api = LocalApi::bind(&config.http).await?;
    let for_port = if config.leader_port.is_some() { bellwether_proxy::FILES_WANTED } else { 0 };
    let for_api: u64 = local_api.addresses().iter().map(|_| LocalApi::MORE_FILES_PER_ADDRESS).sum();
    let allowed = raise_open_file_limit(for_port + for_api).unwrap_or_else(|error| {
        warn!(%error, "cannot raise the limit of open files: fewer connections are possible");
        0
    });
    Ok((local_api.with_more_files(allowed.saturating_sub(for_port)), allowed.min(for_port)))
}

async fn bind_leader_port(config: &Config) -> Result<Option<TcpListener>, HttpError> {
    let Some(port) = &config.leader_port else { return Ok(None) };
    listen_on(port.listen, "--leader-port").await.map(Some)
}

/// Writes the first lines of the log: the version, the election, the addresses of the listeners and of the store, and
/// whether the pod is labelled.
fn log_start(config: &Config, local_api: &BoundServer, telemetry: &BoundServer) {
    let begins = match config.election.part {
        Participation::Candidate => "campaigning",
        Participation::Observer => "observing",
    };
    let lock = config.election.lock();
    info!(
        version = env!("CARGO_PKG_VERSION"),
        election = %lock.election,
        identity = %config.election.identity,
        epoch = config.election.epoch.0,
        lock_key = lock.key().map(|_| lock.name()),
        lease = lock.api_server().map(|_| format!("{}/{}", lock.election.namespace, lock.name())),
        lock = lock.record().map(|(lock, _)| lock),
        record = lock.record().map(|(_, place)| place),
        lease_ttl = %HumanDuration(config.election.timings.lease_ttl()),
        failover_time = config.election.timings.promise().map(|it| HumanDuration(it.failover_time).to_string()),
        heartbeat = config.heartbeat.as_ref().map(|port| &*port.advertise),
        etcd_endpoints = lock.key().map(|_| lock.endpoints().join(" ")),
        local_api = local_api.addresses().join(" "),
        telemetry = telemetry.addresses().join(" "),
        leader_port = config.leader_port.as_ref().map(|port| port.listen.to_string()),
        advertise = config.leader_port.as_ref().and_then(|port| port.advertise.as_ref()).map(Address::as_str),
        app_health = config.app_health.as_ref().map(ToString::to_string),
        "{begins}"
    );
    if let Some(why) = &config.why_no_deputy {
        let lease_ttl = HumanDuration(config.election.timings.lease_ttl());
        info!("running without a deputy, because {why}; replacing a lost leader can take the lease TTL of {lease_ttl}");
    }
    announce_label(&config.pod_label);
}

fn candidate_info(config: &Config, shared: &Shared) -> CandidateInfo {
    let ElectionConfig { identity, part, epoch, store, .. } = config.election.clone();
    let (views, lock_check_demand) = (shared.views(), Arc::clone(shared.lock_check_demand()));
    CandidateInfo { identity, part, epoch, runs_command: config.runs_a_command(), store, views, lock_check_demand }
}

fn settings(config: &Config) -> Result<Settings, SidecarError> {
    let application = match &config.app_health {
        None => AppHealthCheck::NotChecked,
        // Under `bellwether exec` the command is the leader's work, and what is probed runs on standbys too.
        Some(AppHealthConfig::Probed(_)) if !config.runs_a_command() => AppHealthCheck::Checked,
        Some(AppHealthConfig::Probed(_) | AppHealthConfig::Pod(_)) => AppHealthCheck::Watched,
    };
    let Preference { priority, prefer_after } = config.preference;
    Ok(Settings {
        lock_check: config.pod_label.first_lock_check(config.election.part),
        is_of_job: config.pod_is_of_job,
        priority,
        prefer_after,
        address: config.leader_port.as_ref().map(LeaderPortConfig::address),
        labels_pod: config.pod_label.is_on(),
        works: config.work.is_some(),
        application,
        ..config.election.settings(random()?)
    })
}

fn api_server_use(config: &Config) -> ApiServerUse {
    if config.pod_label.is_on() {
        ApiServerUse::Label
    } else if matches!(config.app_health, Some(AppHealthConfig::Pod(_)))
        || config.election.lock().api_server().is_some()
    {
        ApiServerUse::Calls
    } else {
        ApiServerUse::Nothing
    }
}

/// The command and the hooks, with the variables that tell them their election.
fn new_work(config: &Config, locked_files: Vec<OwnedFd>) -> Result<Work, WorkError> {
    let election = &config.election;
    let lock = election.lock();
    let name_of_lock = lock.variable().map(|variable| (variable, lock.name().to_owned()));
    let mut variables = vec![
        ("BELLWETHER_EPOCH", election.epoch.0.to_string()),
        ("BELLWETHER_ELECTION", lock.election.name.clone()),
        ("BELLWETHER_NAMESPACE", lock.election.namespace.clone()),
        ("BELLWETHER_IDENTITY", election.identity.as_str().to_owned()),
    ];
    variables.extend(lock.variable().map(|_| (LOCK_OWNER_VARIABLE, format!("{} {}", lock.election, lock.name()))));
    variables.extend(name_of_lock);
    // `lock` and `once` below must not inherit the long lease.
    let session_ttl = format!("{}s", election.timings.of_sessions().lease_ttl().as_secs());
    variables.extend(election.timings.promise().map(|_| ("BELLWETHER_SESSION_TTL", session_ttl)));
    Work::new(config.work.as_ref(), child_environment().with(variables), election.timings.stop_time(), locked_files)
}
