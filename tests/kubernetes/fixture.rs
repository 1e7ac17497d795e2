//! Pods as objects in their own namespace, and a real sidecar for each. Each sidecar reaches the real API server and
//! the real etcd through its own proxies.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::Signal;
use serde_json::Value;
use support::amount::soak_round;
use support::etcd::{EtcdOptions, EtcdServer, KeyTimeline};
use support::kubernetes::{ApiClient, ApiServer, PodOptions, PodSecurity, PodTimeline, Server, TokenMount};
use support::{Poller, PollerOptions, Proxy, Sidecar, SidecarOptions};
pub use support::{figure, wait_for, wait_until};

mod rest;

pub use rest::SettledState;

/// How long to wait for a condition that must become true. This is far more than a loaded machine needs: only failing
/// tests reach it.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
/// How long to wait for the repair of a label. It takes less than a second, unless the machine is busy. If no watch had
/// reported the wrong label, the sidecar would find it when its watch ends, which is after 30 to 60 s.
pub const REPAIR_TIMEOUT: Duration = Duration::from_secs(25);
/// The design promises that a wrong label is right within this time, once the API server can be reached. Only `make
/// soak` judges this: see [`judge_repair`].
const REPAIR_PROMISE: Duration = Duration::from_secs(5);
/// The pause between two checks of a condition.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// The label with the role.
pub const ROLE: &str = "bellwether.dev/role";
/// The label with the election's name.
pub const ELECTION: &str = "bellwether.dev/election";
/// The annotation with the term.
pub const TERM: &str = "bellwether.dev/term";
/// The service account of every pod of a fixture.
pub const ACCOUNT: &str = "sidecar";
/// The rights that the sidecar needs, and no others.
pub const RULES: &str = "[{apiGroups: [''], resources: [pods], verbs: [get, list, watch, patch]},
    {apiGroups: [events.k8s.io], resources: [events], verbs: [create]}]";

/// A lease that lasts longer than any test: nothing happens because it has expired.
pub const LONG_LEASE: [&str; 2] = ["--lease-ttl", "60s"];
/// The same, but renewed often, so that a test can wait for the next renewal.
pub const OFTEN_RENEWED: [&str; 4] = ["--lease-ttl", "60s", "--keepalive-interval", "500ms"];
/// The shortest lease that etcd's defaults allow.
pub const SHORT_LEASE: [&str; 2] = ["--lease-ttl", "2s"];
/// Answers that are valid for 0 s: only the label can delay a release.
pub const NO_VALIDITY: [&str; 2] = ["--answer-validity", "0s"];
/// Answers are valid for a short time, so a lock is released soon.
pub const SHORT_VALIDITY: [&str; 2] = ["--answer-validity", "50ms"];

/// Checks that a repair took no longer than promised, if this is `make soak`. In `make test` a busy machine may delay it,
/// and unit tests check each wait that is a part of it.
pub fn judge_repair(took: Duration) -> Result<()> {
    ensure!(soak_round()?.is_none() || took < REPAIR_PROMISE, "the label was right only after {took:?}");
    Ok(())
}

/// For how long a new leader may delay its own label to remove the label from other pods.
pub const STRIP_FIRST: Duration = Duration::from_millis(500);

/// How often [`in_one_of_some_tries`] tries.
const TRIES: usize = 5;

/// Repeats a check until it succeeds. This is for limits of half a second, for example the one for which a release waits
/// for the label. On a busy machine a call can take longer, and then another order of events is right. A product that is
/// wrong fails each time.
pub async fn in_one_of_some_tries(check: impl AsyncFn() -> Result<()>) -> Result<()> {
    for _ in 1..TRIES {
        match check().await {
            Ok(()) => return Ok(()),
            Err(error) => figure("one more try, because", format_args!("{error:#}")),
        }
    }
    check().await
}

/// Repeats an action in a thread, until this is dropped.
pub struct Repeater {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Repeater {
    /// Starts to repeat `act`, with this pause after each call.
    pub fn start(every: Duration, act: impl Fn() + Send + 'static) -> Result<Self> {
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let act = move || {
            while !stopped.load(Ordering::Relaxed) {
                act();
                thread::sleep(every);
            }
        };
        let thread = thread::Builder::new().name("again and again".to_owned()).spawn(act)?;
        Ok(Self { stop, thread: Some(thread) })
    }
}

impl Drop for Repeater {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            // The thread's own panic has been printed already.
            thread.join().ok();
        }
    }
}

/// What belongs to one pod.
struct PodSidecar {
    pod: String,
    mount: TokenMount,
    proxy: Arc<Proxy>,
    to_etcd: Proxy,
    poller: Option<Poller>,
    sidecar: Option<Sidecar>,
}

impl PodSidecar {
    fn etcd_endpoint(&self) -> String {
        format!("http://{}", self.to_etcd.address())
    }
}

/// The pods and sidecars of one election.
pub struct PodFixture {
    actors: Vec<PodSidecar>,
    arguments: Vec<String>,
    /// Every change of the pods.
    pub timeline: PodTimeline,
    /// Every change of the lock key.
    pub lock: KeyTimeline,
    /// The namespace of the pods.
    pub namespace: String,
    /// The etcd of the election.
    pub etcd: EtcdServer,
    server: Server,
}

impl PodFixture {
    /// A fixture on the API server that all tests share. The sidecars are started with these arguments.
    pub async fn shared(arguments: &[&[&str]]) -> Result<Self> {
        Self::on(Server::Shared(ApiServer::shared()?), arguments).await
    }

    /// A fixture with its own API server, which the test may break.
    pub async fn alone(arguments: &[&[&str]]) -> Result<Self> {
        Self::on(Server::Own(Box::new(ApiServer::start()?)), arguments).await
    }

    async fn on(server: Server, arguments: &[&[&str]]) -> Result<Self> {
        let api = server.get();
        let namespace = api.admin().create_namespace("fixture", PodSecurity::Restricted)?;
        api.admin().create_service_account(&namespace, ACCOUNT)?;
        api.admin().grant(&namespace, ACCOUNT, RULES)?;
        let etcd = EtcdServer::start_with(EtcdOptions {
            heartbeat_interval: Duration::from_millis(20),
            election_timeout: Duration::from_millis(200),
            // The tests measure how the API server affects a handover. With syncs, etcd would also wait for other
            // writes to the disk, for example for the API server's log of many patches.
            arguments: vec!["--unsafe-no-fsync".to_owned()],
            ..EtcdOptions::default()
        });
        let etcd = etcd.await?;
        Ok(Self {
            actors: Vec::new(),
            arguments: arguments.concat().iter().map(ToString::to_string).collect(),
            timeline: PodTimeline::start(api, &namespace)?,
            lock: KeyTimeline::start(etcd.endpoint(), lock_key(&namespace))?,
            namespace,
            etcd,
            server,
        })
    }

    /// The API server.
    pub fn server(&self) -> &ApiServer {
        self.server.get()
    }

    /// The API server, for tests that break it.
    pub fn server_mut(&mut self) -> Result<&mut ApiServer> {
        self.server.get_mut()
    }

    /// A client that may do everything.
    pub fn admin(&self) -> &ApiClient {
        self.server().admin()
    }

    /// The lock key of the election.
    pub fn lock_key(&self) -> String {
        lock_key(&self.namespace)
    }

    // ---- pods and sidecars

    /// Creates a pod as the chart would, and starts its sidecar. Returns when the sidecar stands by or leads. So the
    /// candidates are in line in the order of joining.
    pub fn join(&mut self, pod: &str) -> Result<()> {
        self.create(&pod_options(pod))?;
        self.start(pod)
    }

    /// Creates a pod; its sidecar is not started.
    pub fn create(&mut self, pod: &PodOptions) -> Result<()> {
        self.admin().create_pod(&self.namespace, pod)?;
        self.adopt(&pod.name)
    }

    /// Adds a pod that exists already, in place of an earlier pod of the same name. Its sidecar is not started.
    pub fn adopt(&mut self, pod: &str) -> Result<()> {
        let mount = self.server().mount_token(&self.namespace, pod)?;
        let proxy = Arc::new(Proxy::start(self.server().address())?);
        let to_etcd = Proxy::start(self.etcd.client_address(0).parse()?)?;
        self.actors.retain(|actor| actor.pod != pod);
        self.actors.push(PodSidecar { pod: pod.to_owned(), mount, proxy, to_etcd, poller: None, sidecar: None });
        Ok(())
    }

    /// Starts the sidecar of a pod and waits until it stands by or leads.
    pub fn start(&mut self, pod: &str) -> Result<()> {
        self.start_with(pod, |options| options)?;
        self.wait_for(pod, |_, body| body["state"] != "starting").map(drop)
    }

    /// Starts the sidecar of a pod with changed options. Does not wait for anything.
    pub fn start_with(&mut self, pod: &str, change: impl FnOnce(SidecarOptions) -> SidecarOptions) -> Result<()> {
        let options = change(self.options(pod)?);
        self.actor_mut(pod)?.sidecar = Some(Sidecar::start(&options)?);
        Ok(())
    }

    /// The options with which the sidecar of a pod is started.
    pub fn options(&self, pod: &str) -> Result<SidecarOptions> {
        let actor = self.actor(pod)?;
        let kubeconfig = actor.mount.kubeconfig(actor.proxy.address())?.display().to_string();
        let mut options = SidecarOptions::new(env!("CARGO_BIN_EXE_bellwether"), pod, &[actor.etcd_endpoint()]).with(&[
            "--kubeconfig",
            &kubeconfig,
            "--namespace",
            &self.namespace,
            "--pod-name",
            pod,
        ]);
        options.arguments.extend(self.arguments.iter().cloned());
        Ok(options)
    }

    /// The options with which the sidecar is started as in a cluster. It gets its settings from the environment and the
    /// mounted service account.
    pub fn options_in_cluster(&self, pod: &str) -> Result<SidecarOptions> {
        let actor = self.actor(pod)?;
        let binary = actor.mount.in_cluster(env!("CARGO_BIN_EXE_bellwether").as_ref(), actor.proxy.address())?;
        let mut options = SidecarOptions::new(binary, pod, &[actor.etcd_endpoint()]);
        options = options.with_env("BELLWETHER_POD_NAME", pod);
        options.arguments.extend(self.arguments.iter().cloned());
        Ok(options)
    }

    /// Sends SIGTERM and waits until the sidecar has exited.
    pub fn stop(&mut self, pod: &str) -> Result<()> {
        let sidecar = self.sidecar(pod)?;
        sidecar.signal(Signal::SIGTERM)?;
        let status = sidecar.wait_exit(WAIT_TIMEOUT)?;
        ensure!(status.code() == Some(0), "{pod}: {status}\n{}", sidecar.log_tail());
        Ok(())
    }

    fn actor(&self, pod: &str) -> Result<&PodSidecar> {
        self.actors.iter().find(|actor| actor.pod == pod).with_context(|| format!("there is no {pod}"))
    }

    fn actor_mut(&mut self, pod: &str) -> Result<&mut PodSidecar> {
        self.actors.iter_mut().find(|actor| actor.pod == pod).with_context(|| format!("there is no {pod}"))
    }

    /// Ends the lease of the leader, as if its time was over. So no test has to wait for that, and leases can be so long
    /// that a busy machine renews them in time.
    pub async fn expire_lease(&self) -> Result<()> {
        let held = self.etcd.get_kv(&self.lock_key()).await?.context("no sidecar holds the lock")?;
        self.etcd.revoke(held.lease()).await
    }

    /// Waits until a sidecar has sent a renewal of its lease from now on, and has got the answer.
    pub fn wait_for_renewal(&mut self, pod: &str) -> Result<()> {
        let sidecar = self.sidecar(pod)?;
        let renewals = || anyhow::Ok(sidecar.metric("bellwether_renewals_total{result=\"ok\"}")?.unwrap_or_default());
        // The answer to an earlier renewal may arrive first.
        let enough = renewals()? + 2.0;
        wait_for(&format!("{pod} renews its lease"), WAIT_TIMEOUT, || Ok(renewals()? >= enough))
    }

    /// The sidecar of a pod.
    pub fn sidecar(&mut self, pod: &str) -> Result<&mut Sidecar> {
        self.actor_mut(pod)?.sidecar.as_mut().with_context(|| format!("{pod} has no sidecar"))
    }

    /// The proxy between the sidecar of a pod and the API server.
    pub fn proxy(&self, pod: &str) -> Result<&Proxy> {
        Ok(&self.actor(pod)?.proxy)
    }

    /// The proxy between the sidecar of a pod and etcd.
    pub fn proxy_to_etcd(&self, pod: &str) -> Result<&Proxy> {
        Ok(&self.actor(pod)?.to_etcd)
    }

    /// Every proxy in front of the API server.
    pub fn proxies(&self) -> Vec<Arc<Proxy>> {
        self.actors.iter().map(|actor| Arc::clone(&actor.proxy)).collect()
    }

    /// What the kubelet mounts into the sidecar of a pod.
    pub fn mount(&self, pod: &str) -> Result<&TokenMount> {
        Ok(&self.actor(pod)?.mount)
    }

    /// The pods, in order of joining.
    pub fn names(&self) -> Vec<String> {
        self.actors.iter().map(|actor| actor.pod.clone()).collect()
    }

    /// Starts to poll `/leader` of a pod's sidecar. The polling continues after a restart, which uses the same ports.
    pub fn poll(&mut self, pod: &str, interval: Duration) -> Result<()> {
        let options = PollerOptions { interval, timeout: WAIT_TIMEOUT, ..PollerOptions::default() };
        let poller = self.sidecar(pod)?.poll(options)?;
        self.actor_mut(pod)?.poller = Some(poller);
        Ok(())
    }

    /// The poller of a pod's sidecar.
    pub fn poller(&self, pod: &str) -> Result<&Poller> {
        self.actor(pod)?.poller.as_ref().with_context(|| format!("{pod} is not polled"))
    }

    /// Waits until `/leader` of a pod's sidecar gives an answer that `is_it` accepts.
    pub fn wait_for(&self, pod: &str, is_it: impl Fn(u16, &Value) -> bool) -> Result<Value> {
        let sidecar = self.actor(pod)?.sidecar.as_ref().with_context(|| format!("{pod} has no sidecar"))?;
        sidecar.wait_for(WAIT_TIMEOUT, is_it)
    }
}

/// A pod as the chart would make it.
pub fn pod_options(name: &str) -> PodOptions {
    PodOptions::new(name, ACCOUNT).labelled(ELECTION, "test")
}

fn lock_key(namespace: &str) -> String {
    format!("/bellwether/{namespace}/test")
}
