//! Replicas whose sidecars label their pods and have their lock in a real etcd. Each reaches etcd through its own proxy.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::Signal;
use support::amount::soak_round;
use support::etcd::{EtcdOptions, EtcdServer, KeyTimeline};
pub use support::kubernetes::{ACCOUNT, WAIT_TIMEOUT};
use support::kubernetes::{PodOptions, PodTimeline, Replicas};
use support::{PollerOptions, Proxy, SidecarOptions};
pub use support::{figure, wait_for, wait_until};

mod rest;

pub use rest::SettledState;

/// How long to wait for the repair of a label. It takes less than a second, unless the machine is busy. If no watch had
/// reported the wrong label, the sidecar would find it when its watch ends, which is after 30 to 60 s.
pub const REPAIR_TIMEOUT: Duration = Duration::from_secs(25);
/// The design promises that a wrong label is right within this time, once the API server can be reached. Only `make
/// soak` judges this: see [`judge_repair`].
const REPAIR_PROMISE: Duration = Duration::from_secs(5);
/// The pause between two checks of a condition.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// For how long a release waits for the label.
pub const RELEASE_WAITS: Duration = Duration::from_millis(500);
/// For how long a new leader may delay its own label to remove the label from other pods.
pub const STRIP_FIRST: Duration = Duration::from_millis(500);

/// The label with the role.
pub const ROLE: &str = "bellwether.dev/role";
/// The label with the election's name.
pub const ELECTION: &str = "bellwether.dev/election";
/// The label with the hash of the lock.
pub const LOCK: &str = "bellwether.dev/lock";
/// The annotation with the term.
pub const TERM: &str = "bellwether.dev/term";
/// The annotation by which a `ReplicaSet` chooses the pods that it removes.
pub const COST: &str = "controller.kubernetes.io/pod-deletion-cost";
/// The annotation that says which cost the sidecar has set.
pub const COST_RECEIPT: &str = "bellwether.dev/deletion-cost";
/// The rights that the sidecar needs, and no others.
pub const RULES: &str = "[{apiGroups: [''], resources: [pods], verbs: [get, list, watch, patch]},
    {apiGroups: [events.k8s.io], resources: [events], verbs: [create]}]";

/// A lease that lasts longer than any test: nothing happens because it has expired.
pub const LONG_LEASE: [&str; 2] = ["--lease-ttl", "60s"];
/// The same, but renewed often, so that a test can wait for the next renewal.
pub const OFTEN_RENEWED: [&str; 4] = ["--lease-ttl", "60s", "--keepalive-interval", "500ms"];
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

/// The pods and sidecars of one election, and its etcd.
pub struct PodFixture {
    replicas: Replicas,
    to_etcd: BTreeMap<String, Proxy>,
    arguments: Vec<String>,
    /// Every change of the pods.
    pub timeline: PodTimeline,
    /// Every change of the lock key.
    pub lock: KeyTimeline,
    /// The etcd of the election.
    pub etcd: EtcdServer,
}

impl Deref for PodFixture {
    type Target = Replicas;

    fn deref(&self) -> &Replicas {
        &self.replicas
    }
}

impl DerefMut for PodFixture {
    fn deref_mut(&mut self) -> &mut Replicas {
        &mut self.replicas
    }
}

impl PodFixture {
    /// A fixture on the API server that all tests share. The sidecars are started with these arguments.
    pub async fn shared(arguments: &[&[&str]]) -> Result<Self> {
        Self::of(Replicas::shared(RULES)?, arguments).await
    }

    /// A fixture with its own API server, which the test may break.
    pub async fn alone(arguments: &[&[&str]]) -> Result<Self> {
        Self::of(Replicas::alone(RULES)?, arguments).await
    }

    /// A fixture in which the first of these pods leads, and all labels are right.
    pub async fn settled_with(pods: &[&str]) -> Result<Self> {
        let mut fixture = Self::shared(&[&LONG_LEASE, &SHORT_VALIDITY]).await?;
        for pod in pods {
            fixture.join(pod)?;
        }
        ensure!(fixture.wait_until_settled()?.leader == pods[0]);
        Ok(fixture)
    }

    async fn of(replicas: Replicas, arguments: &[&[&str]]) -> Result<Self> {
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
            to_etcd: BTreeMap::new(),
            arguments: arguments.concat().iter().map(ToString::to_string).collect(),
            timeline: PodTimeline::start(replicas.server(), &replicas.namespace)?,
            lock: KeyTimeline::start(etcd.endpoint(), lock_key(&replicas.namespace))?,
            replicas,
            etcd,
        })
    }

    /// The lock key of the election.
    pub fn lock_key(&self) -> String {
        lock_key(&self.namespace)
    }

    /// Creates a pod as the chart would, and starts its sidecar. Returns when the sidecar stands by or leads. So the
    /// candidates are in line in the order of joining.
    pub fn join(&mut self, pod: &str) -> Result<()> {
        self.join_without(pod, "")
    }

    /// As [`join`](Self::join), with this protection turned off.
    pub fn join_without(&mut self, pod: &str, sabotage: &str) -> Result<()> {
        self.create(&pod_options(pod))?;
        self.start(pod, |options| options.with_env("BELLWETHER_SABOTAGE", sabotage))?;
        self.wait_for(pod, |_, body| body["state"] != "starting").map(drop)
    }

    /// Creates a pod; its sidecar is not started.
    pub fn create(&mut self, pod: &PodOptions) -> Result<()> {
        self.to_etcd.insert(pod.name.clone(), Proxy::start(self.etcd.client_address(0).parse()?)?);
        self.replicas.create(pod)
    }

    /// Starts the sidecar of a pod with changed options. Does not wait for anything.
    pub fn start(&mut self, pod: &str, change: impl FnOnce(SidecarOptions) -> SidecarOptions) -> Result<()> {
        let options = change(self.options(pod)?);
        self.run(&options)
    }

    /// The options with which the sidecar of a pod is started.
    pub fn options(&self, pod: &str) -> Result<SidecarOptions> {
        let place = ["--kubeconfig", &self.kubeconfig(pod)?, "--namespace", &self.namespace, "--pod-name", pod];
        Ok(self.options_for_etcd(pod)?.with(&place))
    }

    /// The same without any settings for the API server.
    pub fn options_for_etcd(&self, pod: &str) -> Result<SidecarOptions> {
        let endpoint = format!("http://{}", self.proxy_to_etcd(pod)?.address());
        let mut options = SidecarOptions::new(env!("CARGO_BIN_EXE_bellwether"), pod, &[endpoint]);
        options.arguments.extend(self.arguments.iter().cloned());
        Ok(options)
    }

    /// Sends SIGTERM.
    pub fn terminate(&mut self, pod: &str) -> Result<()> {
        self.sidecar(pod)?.signal(Signal::SIGTERM)
    }

    /// Sends SIGTERM and waits until the sidecar has exited.
    pub fn stop(&mut self, pod: &str) -> Result<()> {
        self.terminate(pod)?;
        let sidecar = self.sidecar(pod)?;
        let status = sidecar.wait_exit(WAIT_TIMEOUT)?;
        ensure!(status.code() == Some(0), "{pod}: {status}\n{}", sidecar.log_tail());
        Ok(())
    }

    /// Makes a leader resign, and wait for longer than any test before it tries again.
    pub fn resign(&mut self, pod: &str) -> Result<()> {
        ensure!(self.sidecar(pod)?.resign("1h")? == 202);
        Ok(())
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

    /// The proxy between the sidecar of a pod and etcd.
    pub fn proxy_to_etcd(&self, pod: &str) -> Result<&Proxy> {
        self.to_etcd.get(pod).with_context(|| format!("there is no {pod}"))
    }

    /// Starts to poll `/leader` of a pod's sidecar.
    pub fn poll(&mut self, pod: &str, interval: Duration) -> Result<()> {
        self.poll_with(pod, PollerOptions { interval, timeout: WAIT_TIMEOUT, ..PollerOptions::default() })
    }
}

/// A way to end the lead of a pod.
pub type Stop = fn(&mut PodFixture, &str) -> Result<()>;
/// A leader releases its lock when its process ends, and when it resigns.
pub const STOPS: [Stop; 2] = [PodFixture::terminate, PodFixture::resign];

/// A pod as the chart would make it.
pub fn pod_options(name: &str) -> PodOptions {
    PodOptions::new(name, ACCOUNT).labelled(ELECTION, "test")
}

fn lock_key(namespace: &str) -> String {
    format!("/bellwether/{namespace}/test")
}
