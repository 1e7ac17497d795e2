//! The whole program as a client of etcd.

use std::fs;
use std::process::{Command, Stdio};

use anyhow::{Result, ensure};
use support::etcd::{ClientTls, EtcdCluster, EtcdOptions};
use support::{Process, SidecarOptions, Wait};

use crate::harness::{metrics_of, sum};

/// The flags with which the program reaches one etcd.
pub struct Program {
    pub endpoints: Vec<String>,
    credentials: Vec<String>,
}

impl Program {
    pub const fn new(endpoints: Vec<String>) -> Self {
        Self { endpoints, credentials: Vec::new() }
    }

    /// Starts an etcd that requires a login.
    pub async fn with_users(options: EtcdOptions) -> Result<(EtcdCluster, Self)> {
        let has_tls = !matches!(options.tls, ClientTls::Off);
        let mut etcd = EtcdCluster::start(options).await?;
        etcd.add_user("web", "secret", "/bellwether/").await?;
        etcd.enable_auth().await?;
        let password = etcd.path("password");
        fs::write(&password, "secret")?;
        let mut credentials = vec!["--etcd-user=web".into(), format!("--etcd-password-file={}", password.display())];
        credentials.extend(has_tls.then(|| format!("--etcd-ca-file={}", etcd.ca_file().display())));
        let endpoints = etcd.endpoints();
        Ok((etcd, Self { endpoints, credentials }))
    }

    pub fn sidecar(&self, identity: &str) -> SidecarOptions {
        SidecarOptions { arguments: self.credentials.clone(), ..SidecarOptions::new(identity, &self.endpoints) }
    }

    pub fn start(&self, subcommand: &str, arguments: &[&str]) -> Result<Process> {
        Process::spawn(self.command(subcommand, &[&["--election", "test"], arguments].concat()))
    }

    fn command(&self, subcommand: &str, arguments: &[&str]) -> Command {
        let mut command = support::bellwether();
        command.args([subcommand, "--etcd-endpoints", &self.endpoints.join(",")]);
        command.args(&self.credentials).args(arguments).stdin(Stdio::null());
        command
    }

    /// Runs a job, which must succeed.
    pub fn once(&self, job: &str) -> Result<()> {
        self.run_command("once", &[job, "--every", "1h"])
    }

    /// Runs a command under a named lock, which must succeed.
    pub fn lock(&self, name: &str) -> Result<()> {
        self.run_command("lock", &[name])
    }

    pub fn status(&self) -> Result<()> {
        self.status_with(&["--election", "test"]).map(drop)
    }

    pub fn status_with(&self, arguments: &[&str]) -> Result<String> {
        let said = support::tools::run_command(self.command("status", arguments), "")?;
        ensure!(!said.contains("cannot be read"), "{said}");
        Ok(said)
    }

    /// The command has an exit code of its own, because a job that is skipped exits with 0.
    fn run_command(&self, subcommand: &str, arguments: &[&str]) -> Result<()> {
        let mut process = self.start(subcommand, &[arguments, &["--", "sh", "-c", "exit 42"]].concat())?;
        // Dozens of these wait at once, and frequent checks would take etcd's core.
        let status = Wait::SELDOM.some("the command's end", || process.exited())?;
        ensure!(status.code() == Some(42), "{subcommand} has not run its command: {status}");
        Ok(())
    }
}

/// With etcd's default cost of a login, which the other tests lower.
pub fn with_costly_logins() -> EtcdOptions {
    EtcdOptions { arguments: vec!["--bcrypt-cost=10".into()], ..EtcdOptions::default() }
}

/// How many logins the members have received since their start.
pub async fn logins(etcd: &EtcdCluster) -> Result<u64> {
    let mut count = 0;
    for member in 0..etcd.endpoints().len() {
        count += sum(&metrics_of(etcd, member).await?, "grpc_server_started_total", "Authenticate")?;
    }
    Ok(count)
}
