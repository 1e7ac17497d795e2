//! Bellwether, started in the pod of another sidecar: with the arguments of that sidecar, and with its own settings in
//! the environment.

use std::fs::File;
use std::net::SocketAddr;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use support::etcd::EtcdServer;
use support::ports::free_loopback_address;
use support::{HttpClient, HttpResponse, PATIENCE, Process, wait_for};
use tempfile::TempDir;

/// The exit code for a configuration that is refused.
pub const REFUSED: i32 = 64;

pub struct CompatSidecar {
    pub http: SocketAddr,
    pub telemetry: SocketAddr,
    pub process: Process,
    folder: TempDir,
}

/// The settings of a pod. `{http}` and `{telemetry}` stand for ports.
#[derive(Clone, Copy)]
pub struct PodSettings<'a> {
    pub compat: &'a str,
    pub args: &'a [&'a str],
    pub env: &'a [(&'a str, &'a str)],
}

impl PodSettings<'_> {
    fn command(&self, endpoint: &str, http: SocketAddr, telemetry: SocketAddr) -> Command {
        let fill = |text: &str| {
            text.replace("{http}", &http.port().to_string()).replace("{telemetry}", &telemetry.port().to_string())
        };
        let mut command = bellwether();
        command
            .args(self.args.iter().map(|text| fill(text)))
            .env("BELLWETHER_COMPAT", self.compat)
            .env("BELLWETHER_ETCD_ENDPOINTS", endpoint)
            .envs(self.env.iter().map(|(name, value)| (name, fill(value))));
        if !self.args.iter().any(|text| text.starts_with("--probe-address")) {
            command.env("BELLWETHER_TELEMETRY", telemetry.to_string());
        }
        command
    }
}

/// The binary, without environment variables that configure an election.
pub fn bellwether() -> Command {
    let mut command = Command::new(support::program());
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("BELLWETHER_") || text.starts_with("ELECTOR_") {
            command.env_remove(name);
        }
    }
    command.stdin(Stdio::null());
    command
}

impl CompatSidecar {
    pub fn start(pod: &PodSettings<'_>, etcd: &EtcdServer) -> Result<Self> {
        let (http, telemetry, folder) = (free_loopback_address()?, free_loopback_address()?, TempDir::new()?);
        let mut command = pod.command(&etcd.endpoint(), http, telemetry);
        let file = |name: &str| File::create(folder.path().join(name));
        command.stdout(file("out")?).stderr(file("log")?);
        let process = Process::spawn(command)?;
        let mut peer = Self { http, telemetry, process, folder };
        wait_for("it responds", || {
            ensure!(peer.process.exited()?.is_none(), "it exited at its start:\n{}", peer.log()?);
            Ok(HttpClient::new(http, PATIENCE).get("/").is_ok())
        })?;
        Ok(peer)
    }

    pub fn log(&self) -> Result<String> {
        Ok(std::fs::read_to_string(self.folder.path().join("log"))?)
    }

    pub fn out(&self) -> Result<String> {
        Ok(std::fs::read_to_string(self.folder.path().join("out"))?)
    }

    pub fn get(&self, path: &str) -> Result<HttpResponse> {
        HttpClient::new(self.http, PATIENCE).get(path).with_context(|| format!("GET {path}"))
    }

    /// Waits until `/` names this candidate.
    pub fn wait_for_name(&self, name: &str) -> Result<()> {
        let is_named = || Ok(self.get("/").is_ok_and(|answer| answer.json()["name"] == name));
        wait_for(&format!("{name} is named"), is_named).with_context(|| self.log().unwrap_or_default())
    }
}
