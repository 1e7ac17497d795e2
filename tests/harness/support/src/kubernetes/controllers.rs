//! The controllers that create the pods of a Deployment and update `EndpointSlices` when labels change.

use std::process::Command;

use anyhow::{Context as _, Result, bail};
use serde_json::json;

use super::{ApiServer, PodSecurity, kubernetes_binary, tail};
use crate::Wait;
use crate::process::{Process, logged};

/// The controllers that the tests need. Each one costs watches and memory.
const CONTROLLERS: [&str; 11] = [
    "deployment-controller",
    "replicaset-controller",
    "statefulset-controller",
    "disruption-controller",
    "endpointslice-controller",
    "serviceaccount-controller",
    "root-ca-certificate-publisher-controller",
    // Deletes objects whose owner was deleted.
    "garbage-collector-controller",
    "namespace-controller",
    // Fills the built-in role `admin`.
    "clusterrole-aggregation-controller",
    // Checks the types in a policy's expressions, and writes the result to the policy's status.
    "validatingadmissionpolicy-status-controller",
];

/// A kube-controller-manager. Dropping it kills it.
pub struct ControllerManager {
    _process: Process,
}

impl ControllerManager {
    /// Starts one and waits until its controllers work.
    pub fn start(server: &ApiServer) -> Result<Self> {
        Self::start_these(server, &CONTROLLERS)
    }

    /// Starts one with all controllers that a cluster usually has.
    pub fn start_all(server: &ApiServer) -> Result<Self> {
        Self::start_these(server, &["*"])
    }

    fn start_these(server: &ApiServer, controllers: &[&str]) -> Result<Self> {
        let log_file = server.path("kube-controller-manager.log");
        let mut command = Command::new(kubernetes_binary("kube-controller-manager")?);
        command
            .arg(format!("--kubeconfig={}", server.admin_kubeconfig().display()))
            .arg(format!("--root-ca-file={}", server.ca_file().display()))
            .arg(format!("--controllers={}", controllers.join(",")))
            // There is only one, and no client sends requests to it.
            .args(["--leader-elect=false", "--secure-port=0", "--profiling=false"]);
        let mut process = Process::spawn(logged(command, &log_file)?)?;
        let namespace = server.admin().create_namespace("controllers", PodSecurity::Privileged)?;
        let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts/default");
        // One of the controllers creates this service account.
        let work = Wait::SELDOM.until("the controllers work", || {
            if let Some(status) = process.exited()? {
                bail!("kube-controller-manager ended with {status}");
            }
            Ok(server.admin().get(&path)?.status == 200)
        });
        work.with_context(|| tail(&log_file))?;
        Ok(Self { _process: process })
    }
}

/// Like the usual times of a Go program, but shorter.
const ELECTOR_TIMES: [&str; 3] =
    ["--leader-elect-lease-duration=5s", "--leader-elect-renew-deadline=4s", "--leader-elect-retry-period=1s"];
/// client-go logs this when it has won.
const HAS_WON: &str = "Successfully acquired lease";

/// A program of Kubernetes that takes part in an election, like every program that uses client-go. Dropping it kills it.
pub struct Elector {
    process: Process,
    log_file: std::path::PathBuf,
}

impl Elector {
    /// Starts one that takes part in the election with this Lease.
    pub fn start(server: &ApiServer, namespace: &str, lease: &str) -> Result<Self> {
        let mut command = Command::new(kubernetes_binary("kube-controller-manager")?);
        command.arg("--controllers=ttl-controller");
        Self::spawn(command, server, namespace, lease)
    }

    /// The same with a kube-scheduler, which has `ReleaseOnCancel`. `None`: this machine has none.
    pub fn start_releasing(server: &ApiServer, namespace: &str, lease: &str) -> Result<Option<Self>> {
        let Ok(program) = kubernetes_binary("kube-scheduler") else { return Ok(None) };
        // Other tests use this server, and rely on nobody scheduling their pods. No pod asks for a scheduler of this name.
        let settings = json!({
            "apiVersion": "kubescheduler.config.k8s.io/v1",
            "kind": "KubeSchedulerConfiguration",
            "clientConnection": {"kubeconfig": server.admin_kubeconfig()},
            "profiles": [{"schedulerName": "schedules-nothing"}],
        });
        let file = server.admin_kubeconfig().with_file_name(format!("scheduler-{namespace}.json"));
        std::fs::write(&file, settings.to_string())?;
        let mut command = Command::new(program);
        command.arg("--config").arg(file);
        Self::spawn(command, server, namespace, lease).map(Some)
    }

    fn spawn(mut command: Command, server: &ApiServer, namespace: &str, lease: &str) -> Result<Self> {
        static NUMBER: std::sync::atomic::AtomicU32 = std::sync::atomic::AtomicU32::new(0);
        let number = NUMBER.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        let log_file = std::env::temp_dir().join(format!("elector-{}-{number}.log", std::process::id()));
        command
            .arg(format!("--kubeconfig={}", server.admin_kubeconfig().display()))
            .args(["--secure-port=0", "--profiling=false", "--leader-elect=true"])
            .arg(format!("--leader-elect-resource-name={lease}"))
            .arg(format!("--leader-elect-resource-namespace={namespace}"))
            .args(ELECTOR_TIMES);
        Ok(Self { process: Process::spawn(logged(command, &log_file)?)?, log_file })
    }

    /// Whether it has won.
    ///
    /// # Errors
    /// When it has ended, with the end of its log.
    pub fn leads(&mut self) -> Result<bool> {
        if let Some(status) = self.process.exited()? {
            bail!("the Go program ended with {status}:\n{}", tail(&self.log_file));
        }
        Ok(std::fs::read_to_string(&self.log_file)?.to_lowercase().contains(&HAS_WON.to_lowercase()))
    }

    /// Waits until it has won.
    ///
    /// # Errors
    /// When it has ended or has not won in time.
    pub fn wait_until_leading(&mut self) -> Result<()> {
        Wait::SELDOM.until("the Go program leads", || self.leads()).with_context(|| tail(&self.log_file))
    }

    /// # Errors
    /// When it has ended by itself.
    pub fn kill(&mut self) -> Result<()> {
        self.process.signal(nix::sys::signal::Signal::SIGKILL)
    }

    /// Tells it to stop, and waits for its end.
    ///
    /// # Errors
    /// When it has ended by itself, or does not end in time.
    pub fn stop(&mut self) -> Result<()> {
        self.process.signal(nix::sys::signal::Signal::SIGTERM)?;
        self.process.wait_exit().map(drop)
    }
}

impl Drop for Elector {
    fn drop(&mut self) {
        // If this fails, only a temporary file is left.
        std::fs::remove_file(&self.log_file).ok();
    }
}
