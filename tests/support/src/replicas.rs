//! Pods as objects in their own namespace, and a real sidecar for each. Each sidecar reaches the API server through its
//! own proxy, with the token of its pod.

#![expect(clippy::missing_errors_doc, reason = "each method fails if the server refuses, or if there is no such pod")]

use std::fmt::Write as _;

use anyhow::{Context as _, Result, bail};
use serde_json::Value;

use crate::kubernetes::{ApiClient, ApiServer, LoggedRequest, PodOptions, PodSecurity, TokenMount, WAIT_TIMEOUT};
use crate::{Audit, Poller, PollerOptions, Proxy, Sidecar, SidecarOptions, audit};

/// The service account of every replica.
pub const ACCOUNT: &str = "sidecar";

/// The pods and sidecars of one election.
pub struct Replicas {
    all: Vec<Replica>,
    /// The namespace of the pods.
    pub namespace: String,
    /// `None`: they use the server that all tests share.
    own_server: Option<ApiServer>,
}

struct Replica {
    pod: String,
    mount: TokenMount,
    proxy: Proxy,
    poller: Option<Poller>,
    sidecar: Option<Sidecar>,
}

impl Replicas {
    /// A namespace on the API server that all tests share. Its service account has a Role with these rules.
    pub fn shared(rules: &str) -> Result<Self> {
        Ok(Self { all: Vec::new(), namespace: prepare_namespace(ApiServer::shared()?, rules)?, own_server: None })
    }

    /// The same on its own API server, which the test may break.
    pub fn alone(rules: &str) -> Result<Self> {
        let server = ApiServer::start()?;
        Ok(Self { all: Vec::new(), namespace: prepare_namespace(&server, rules)?, own_server: Some(server) })
    }

    pub fn server(&self) -> &ApiServer {
        self.own_server.as_ref().unwrap_or_else(|| ApiServer::shared().expect("the namespace was created on it"))
    }

    /// The API server, for tests that break it.
    pub fn server_mut(&mut self) -> Result<&mut ApiServer> {
        self.own_server.as_mut().context("a test must not break the API server that all tests share")
    }

    /// A client that may do everything.
    pub fn admin(&self) -> &ApiClient {
        self.server().admin()
    }

    /// Replaces the rules of the service account's Role.
    pub fn grant(&self, rules: &str) -> Result<()> {
        self.admin().grant(&self.namespace, ACCOUNT, rules)
    }

    /// The requests of the sidecars to the API server so far.
    pub fn requests(&self) -> Result<Vec<LoggedRequest>> {
        self.server().requests(&self.namespace)
    }

    /// Creates a pod. Its sidecar is not started.
    pub fn create(&mut self, pod: &PodOptions) -> Result<()> {
        self.admin().create_pod(&self.namespace, pod)?;
        let mount = self.server().mount_token(&self.namespace, &pod.name)?;
        let proxy = Proxy::start(self.server().address())?;
        self.all.push(Replica { pod: pod.name.clone(), mount, proxy, poller: None, sidecar: None });
        Ok(())
    }

    /// The path of a kubeconfig with the token and the proxy of a pod.
    pub fn kubeconfig(&self, pod: &str) -> Result<String> {
        Ok(self.mount(pod)?.kubeconfig(self.proxy(pod)?.address())?.display().to_string())
    }

    /// Starts the sidecar of the pod whose name is the identity in the options. Does not wait for anything.
    pub fn run(&mut self, options: &SidecarOptions) -> Result<()> {
        self.replica_mut(&options.identity)?.sidecar = Some(Sidecar::start(options)?);
        Ok(())
    }

    /// The sidecar of a pod.
    pub fn sidecar(&mut self, pod: &str) -> Result<&mut Sidecar> {
        self.replica_mut(pod)?.sidecar.as_mut().with_context(|| format!("{pod} has no sidecar"))
    }

    /// All sidecars that were started, in the order of their pods.
    pub fn sidecars(&self) -> impl Iterator<Item = &Sidecar> {
        self.all.iter().filter_map(|replica| replica.sidecar.as_ref())
    }

    /// Waits until `/leader` of a pod's sidecar gives an answer that `is_it` accepts.
    pub fn wait_for(&self, pod: &str, is_it: impl Fn(u16, &Value) -> bool) -> Result<Value> {
        let Some(sidecar) = &self.replica(pod)?.sidecar else { bail!("{pod} has no sidecar") };
        sidecar.wait_for(WAIT_TIMEOUT, is_it)
    }

    /// How many lines in the log of a pod's sidecar contain this text.
    pub fn times_logged(&mut self, pod: &str, text: &str) -> Result<usize> {
        Ok(self.sidecar(pod)?.log().iter().filter(|line| line.contains(text)).count())
    }

    /// The proxy between the sidecar of a pod and the API server.
    pub fn proxy(&self, pod: &str) -> Result<&Proxy> {
        Ok(&self.replica(pod)?.proxy)
    }

    /// Every proxy in front of the API server.
    pub fn proxies(&self) -> impl Iterator<Item = &Proxy> {
        self.all.iter().map(|replica| &replica.proxy)
    }

    /// What the kubelet mounts into the sidecar of a pod.
    pub fn mount(&self, pod: &str) -> Result<&TokenMount> {
        Ok(&self.replica(pod)?.mount)
    }

    /// Starts to poll `/leader` of a pod's sidecar. The polling continues after a restart, which uses the same ports.
    pub fn poll_with(&mut self, pod: &str, options: PollerOptions) -> Result<()> {
        let poller = self.sidecar(pod)?.poll(options)?;
        self.replica_mut(pod)?.poller = Some(poller);
        Ok(())
    }

    /// The poller of a pod's sidecar.
    pub fn poller(&self, pod: &str) -> Result<&Poller> {
        self.replica(pod)?.poller.as_ref().with_context(|| format!("{pod} is not polled"))
    }

    /// What the pollers have seen since the last call.
    pub fn audit(&self) -> Audit {
        let polled = self.all.iter().filter_map(|it| Some((it.pod.as_str(), it.poller.as_ref()?.take())));
        let polled: Vec<_> = polled.collect();
        audit(polled.iter().map(|(pod, samples)| (*pod, samples.as_slice())))
    }

    /// The answers and logs of all sidecars, for error messages.
    pub fn describe_answers(&self) -> String {
        let mut text = String::new();
        for sidecar in self.sidecars() {
            write!(text, "\n{}: {:?}\n{}", sidecar.identity(), sidecar.leader(), sidecar.log_tail()).ok();
        }
        text
    }

    fn replica(&self, pod: &str) -> Result<&Replica> {
        self.all.iter().find(|replica| replica.pod == pod).with_context(|| format!("there is no {pod}"))
    }

    fn replica_mut(&mut self, pod: &str) -> Result<&mut Replica> {
        self.all.iter_mut().find(|replica| replica.pod == pod).with_context(|| format!("there is no {pod}"))
    }
}

fn prepare_namespace(server: &ApiServer, rules: &str) -> Result<String> {
    let namespace = server.admin().create_namespace("replicas", PodSecurity::Restricted)?;
    server.admin().create_service_account(&namespace, ACCOUNT)?;
    server.admin().grant(&namespace, ACCOUNT, rules)?;
    Ok(namespace)
}
