//! A real kube-apiserver with an etcd of its own, and what tests do with it.
//!
//! There is no kubelet and no scheduler: a pod is an object, which the test binds and marks as ready. Everything else
//! is real: role-based access control, pod security admission, admission policies, service account tokens bound to
//! pods, priority and fairness, watches. [`ControllerManager`] adds the controllers that create the pods of a
//! Deployment and update `EndpointSlices` when labels change.
//!
//! Calls block, also within an async runtime of the test: the clients run on threads of their own.

use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use nix::sys::signal::Signal;
use rcgen::KeyPair;
use tempfile::TempDir;

use crate::Wait;
use crate::certificates::Authority;
use crate::etcd::{EtcdOptions, EtcdServer, all_threads_stopped};
use crate::ports::free_loopback_address;
use crate::process::{Process, logged};

mod api;
mod audit_log;
mod binaries;
mod controllers;
mod credentials;
pub mod helm;
mod janitor;
mod objects;
mod pods;
mod runtime;
mod shared;
mod timeline;

pub use api::{ApiAnswer, ApiClient, Content};
pub use audit_log::LoggedRequest;
pub use binaries::{helm_binary, kubernetes_binary, node_binary};
pub use controllers::{ControllerManager, Elector};
pub use credentials::TokenMount;
pub use objects::{Manifest, PodSecurity, manifests};
pub use pods::{PodOptions, PodView};
pub use shared::SharedServers;
pub use timeline::{LabelChange, PodChange, PodTimeline};

/// A start is tried again if another process has taken the port before the server could bind it.
const START_ATTEMPTS: usize = 5;
/// The bytes of a log that an error message shows.
const LOG_TAIL: usize = 4000;
/// The admin's token. Only processes on this machine can use it, and only while the test runs.
const ADMIN_TOKEN: &str = "the-admin-of-a-test";
/// The kubeconfig with this token, in the server's folder.
const ADMIN_KUBECONFIG: &str = "admin.kubeconfig";
/// The names and addresses that clients use for the server: on this machine, on the nodes of a
/// [`Cluster`](crate::cluster::Cluster), and in their pods.
const SERVER_NAMES: [&str; 7] =
    ["127.0.0.1", "localhost", "kubernetes.default.svc", "10.0.0.1", "10.42.0.1", "fd43::1", "fd42::1"];
/// The issuer in the server's tokens.
const ISSUER: &str = "https://kubernetes.default.svc";

/// Which requests the server logs: those of service accounts, with the body that was sent. See [`ApiServer::requests`].
const AUDIT_POLICY: &str = r#"{
  "apiVersion": "audit.k8s.io/v1",
  "kind": "Policy",
  "omitStages": ["RequestReceived"],
  "rules": [
    {"level": "Request", "userGroups": ["system:serviceaccounts"], "omitManagedFields": true},
    {"level": "None"}
  ]
}"#;

/// A kube-apiserver. When the process that has started it drops it, this kills the server and its etcd, and deletes
/// their data.
pub struct ApiServer {
    address: SocketAddr,
    admin: ApiClient,
    /// Certificates, keys and logs.
    folder: PathBuf,
    /// Counts starts, each with a log of its own.
    starts: usize,
    /// `None` if another process has started the server and will stop it.
    own: Option<OwnServer>,
}

/// What belongs to the process that has started a server.
struct OwnServer {
    arguments: Vec<String>,
    process: Option<Process>,
    etcd: EtcdServer,
    /// Dropping it deletes the folder.
    _directory: TempDir,
}

impl ApiServer {
    /// Starts one and waits until it is ready.
    pub fn start() -> Result<Self> {
        Self::start_with(&[])
    }

    /// Starts one with further arguments.
    pub fn start_with(arguments: &[&str]) -> Result<Self> {
        let etcd_options = EtcdOptions {
            // A single member elects itself. Short times make the start faster.
            heartbeat_interval: Duration::from_millis(20),
            election_timeout: Duration::from_millis(200),
            // Tests kill only the API server. What it has written to etcd survives that without a sync to disk.
            arguments: vec!["--unsafe-no-fsync".to_owned()],
            ..EtcdOptions::default()
        };
        let mut etcd = runtime::block_on(EtcdServer::start_with(etcd_options))?;
        let mut failure = anyhow!("no attempt was made");
        for _ in 0..START_ATTEMPTS {
            let mut server = Self::prepare(etcd, arguments)?;
            server.spawn()?;
            match server.wait_until_ready() {
                Ok(()) => return Ok(server),
                Err(error) if format!("{error:#}").contains("address already in use") => failure = error,
                Err(error) => return Err(error),
            }
            etcd = server.own.context("this process has not prepared the server")?.etcd;
        }
        Err(failure)
    }

    fn prepare(etcd: EtcdServer, arguments: &[&str]) -> Result<Self> {
        let directory = TempDir::with_prefix("bellwether-kubernetes-")?;
        let file = |name: &str| directory.path().join(name);
        let authority = Authority::new("Kubernetes test authority")?;
        let certificate = authority.server(&SERVER_NAMES)?;
        fs::write(file("ca.crt"), &authority.cert_pem)?;
        fs::write(file("server.crt"), certificate.cert_pem)?;
        fs::write(file("server.key"), certificate.key_pem)?;
        write_service_account_keys(directory.path())?;
        fs::write(file("tokens.csv"), format!("{ADMIN_TOKEN},admin,admin,system:masters\n"))?;
        fs::write(file("audit-policy.yaml"), AUDIT_POLICY)?;
        let address = free_loopback_address()?;
        let admin = ApiClient::new(address, &file("ca.crt"), ADMIN_TOKEN)?;
        let user = serde_json::json!({"token": ADMIN_TOKEN});
        let url = format!("https://{address}");
        credentials::write_kubeconfig(&file(ADMIN_KUBECONFIG), &url, &file("ca.crt"), "default", &user)?;
        let arguments = arguments.iter().map(ToString::to_string).collect();
        let folder = directory.path().to_owned();
        let own = OwnServer { arguments, process: None, etcd, _directory: directory };
        Ok(Self { address, admin, folder, starts: 0, own: Some(own) })
    }

    /// The address on which it listens.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    pub fn url(&self) -> String {
        format!("https://{}", self.address)
    }

    /// The certificate of the authority that signed the server's.
    pub fn ca_file(&self) -> PathBuf {
        self.path("ca.crt")
    }

    /// Requests of a user who may do everything.
    pub const fn admin(&self) -> &ApiClient {
        &self.admin
    }

    /// Requests of the user that the token belongs to.
    pub fn client(&self, token: &str) -> Result<ApiClient> {
        ApiClient::new(self.address, &self.ca_file(), token)
    }

    /// A kubeconfig for helm and kubectl, with a user who may do everything.
    pub fn admin_kubeconfig(&self) -> PathBuf {
        self.path(ADMIN_KUBECONFIG)
    }

    /// Writes a kubeconfig with a user who may do everything, and with another address of the server than this process
    /// uses.
    pub(crate) fn write_admin_kubeconfig(&self, file: &Path, host: IpAddr) -> Result<()> {
        let user = serde_json::json!({"token": ADMIN_TOKEN});
        let url = format!("https://{}", SocketAddr::new(host, self.address.port()));
        credentials::write_kubeconfig(file, &url, &self.ca_file(), "default", &user)
    }

    /// The path of a test's own file, which is deleted with the server.
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    /// SIGKILL. Returns when the process has ended.
    pub fn kill(&mut self) {
        if let Some(own) = &mut self.own {
            own.process = None;
        }
    }

    /// Starts it again after [`kill`](Self::kill), with the same port and data, and waits until it is ready.
    pub fn restart(&mut self) -> Result<()> {
        self.spawn()?;
        self.wait_until_ready()
    }

    /// SIGSTOP: the kernel still accepts connections, but nothing answers.
    pub fn freeze(&mut self) -> Result<()> {
        let process = self.running()?;
        process.signal(Signal::SIGSTOP)?;
        // The threads stop one after the other, a moment after the signal was sent.
        while !all_threads_stopped(process.pid())? {
            thread::yield_now();
        }
        Ok(())
    }

    pub fn thaw(&mut self) -> Result<()> {
        self.running()?.signal(Signal::SIGCONT)
    }

    fn running(&mut self) -> Result<&mut Process> {
        let process = self.own.as_mut().and_then(|own| own.process.as_mut());
        process.ok_or_else(|| anyhow!("this process runs no API server"))
    }

    fn spawn(&mut self) -> Result<()> {
        ensure!(self.running().is_err(), "the API server is running");
        self.starts += 1;
        let mut command = Command::new(kubernetes_binary("kube-apiserver")?);
        let own = self.own.as_ref().context("another process runs this API server")?;
        command.args(self.command_line(own));
        let process = Process::spawn(logged(command, &self.log_file())?)?;
        if let Some(own) = &mut self.own {
            own.process = Some(process);
        }
        Ok(())
    }

    fn wait_until_ready(&mut self) -> Result<()> {
        let is_ready = Wait::SELDOM.until("kube-apiserver is ready", || {
            if let Some(status) = self.running()?.exited()? {
                bail!("kube-apiserver ended with {status}");
            }
            Ok(self.admin.get("/readyz").is_ok_and(|answer| answer.status == 200))
        });
        is_ready.map_err(|error| anyhow!("{error:#}\n{}", self.log_tail()))
    }

    /// The end of its log since its last start.
    pub fn log_tail(&self) -> String {
        tail(&self.log_file())
    }

    fn log_file(&self) -> PathBuf {
        self.path(&format!("kube-apiserver.{}.log", self.starts))
    }

    fn command_line(&self, own: &OwnServer) -> Vec<String> {
        let file = |name: &str| self.path(name).display().to_string();
        [
            ("etcd-servers", own.etcd.endpoint()),
            ("bind-address", self.address.ip().to_string()),
            ("secure-port", self.address.port().to_string()),
            ("tls-cert-file", file("server.crt")),
            ("tls-private-key-file", file("server.key")),
            ("authorization-mode", "RBAC".to_owned()),
            ("token-auth-file", file("tokens.csv")),
            ("service-account-issuer", ISSUER.to_owned()),
            ("service-account-key-file", file("service-accounts.pub")),
            ("service-account-signing-key-file", file("service-accounts.key")),
            ("service-cluster-ip-range", "10.0.0.0/24".to_owned()),
            // Off by default. Every real cluster switches it on, and leaves the decision to pod security.
            ("allow-privileged", "true".to_owned()),
            ("audit-policy-file", file("audit-policy.yaml")),
            ("audit-log-path", file(audit_log::FILE)),
            // There is only one server, and no client uses the Service `kubernetes`.
            ("endpoint-reconciler-type", "none".to_owned()),
            ("profiling", "false".to_owned()),
        ]
        .into_iter()
        .map(|(flag, value)| format!("--{flag}={value}"))
        .chain(own.arguments.iter().cloned())
        .collect()
    }
}

/// Writes the keys with which tokens are signed and checked.
fn write_service_account_keys(folder: &Path) -> Result<()> {
    let key = KeyPair::generate()?;
    fs::write(folder.join("service-accounts.key"), key.serialize_pem())?;
    fs::write(folder.join("service-accounts.pub"), key.public_key_pem())?;
    Ok(())
}

/// The end of a log.
fn tail(file: &Path) -> String {
    let log = fs::read(file).unwrap_or_default();
    String::from_utf8_lossy(&log[log.len().saturating_sub(LOG_TAIL)..]).into_owned()
}
