//! Pods as objects in their own namespace, and a real sidecar for each. Each sidecar reaches the API server through its
//! own proxy, with the token of its pod.

#![expect(clippy::missing_errors_doc, reason = "each method fails if the server refuses, or if there is no such pod")]

pub mod lease;

use std::ops::{Deref, DerefMut};

use anyhow::{Context as _, Result};

use crate::Proxy;
use crate::group::SidecarGroup;
use crate::kubernetes::{ApiClient, ApiServer, LoggedRequest, PodOptions, PodSecurity, TokenMount};

/// The service account of every replica.
pub const ACCOUNT: &str = "sidecar";

/// The pods and sidecars of one election. Each sidecar joins the group under the name of its pod.
pub struct Replicas {
    group: SidecarGroup,
    pods: Vec<Pod>,
    /// The namespace of the pods.
    pub namespace: String,
    /// `None`: they use the server that all tests share.
    own_server: Option<ApiServer>,
}

struct Pod {
    name: String,
    mount: TokenMount,
    proxy: Proxy,
}

impl Deref for Replicas {
    type Target = SidecarGroup;

    fn deref(&self) -> &SidecarGroup {
        &self.group
    }
}

impl DerefMut for Replicas {
    fn deref_mut(&mut self) -> &mut SidecarGroup {
        &mut self.group
    }
}

impl Replicas {
    /// A namespace on the API server that all tests share. Its service account has a Role with these rules.
    pub fn shared(group: SidecarGroup, rules: &str) -> Result<Self> {
        Ok(Self {
            group,
            pods: Vec::new(),
            namespace: prepare_namespace(ApiServer::shared()?, rules)?,
            own_server: None,
        })
    }

    /// The same on its own API server, which the test may break.
    pub fn alone(group: SidecarGroup, rules: &str) -> Result<Self> {
        let server = ApiServer::start()?;
        Ok(Self { group, pods: Vec::new(), namespace: prepare_namespace(&server, rules)?, own_server: Some(server) })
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
        self.pods.retain(|earlier| earlier.name != pod.name);
        self.pods.push(Pod { name: pod.name.clone(), mount, proxy });
        Ok(())
    }

    /// The path of a kubeconfig with the token and the proxy of a pod.
    pub fn kubeconfig(&self, pod: &str) -> Result<String> {
        Ok(self.mount(pod)?.kubeconfig(self.proxy(pod)?.address())?.display().to_string())
    }

    /// The proxy between the sidecar of a pod and the API server.
    pub fn proxy(&self, pod: &str) -> Result<&Proxy> {
        Ok(&self.pod(pod)?.proxy)
    }

    /// Every proxy in front of the API server.
    pub fn proxies(&self) -> impl Iterator<Item = &Proxy> {
        self.pods.iter().map(|pod| &pod.proxy)
    }

    /// What the kubelet mounts into the sidecar of a pod.
    pub fn mount(&self, pod: &str) -> Result<&TokenMount> {
        Ok(&self.pod(pod)?.mount)
    }

    fn pod(&self, name: &str) -> Result<&Pod> {
        self.pods.iter().find(|pod| pod.name == name).with_context(|| format!("there is no {name}"))
    }
}

fn prepare_namespace(server: &ApiServer, rules: &str) -> Result<String> {
    let namespace = server.admin().create_namespace("replicas", PodSecurity::Restricted)?;
    server.admin().create_service_account(&namespace, ACCOUNT)?;
    server.admin().grant(&namespace, ACCOUNT, rules)?;
    Ok(namespace)
}
