//! Probes one target, one probe after the other.

use std::time::Duration;

use super::connect::{NameResolver, connect_unix};
use super::exec::CommandRunner;
use super::file::FileChecks;
use super::probe_failure::ProbeFailure;
use super::{ProbeConfig, ProbeTarget, http};

/// Probes the target. It keeps track of calls to the kernel or to a name server that last longer than a probe.
#[derive(Debug)]
pub(super) struct Prober {
    target: ProbeTarget,
    timeout: Duration,
    names: NameResolver,
    commands: CommandRunner,
    checks: FileChecks,
}

impl Prober {
    pub(super) fn new(config: &ProbeConfig) -> Self {
        Self {
            target: config.target.clone(),
            timeout: config.timeout,
            names: NameResolver::default(),
            commands: CommandRunner::default(),
            checks: FileChecks::default(),
        }
    }

    /// Probes once. Dropping the future cancels the probe.
    ///
    /// # Errors
    /// When the application is not healthy, or does not answer in time.
    pub(super) async fn probe(&mut self) -> Result<(), ProbeFailure> {
        let timeout = self.timeout;
        tokio::time::timeout(timeout, self.ask()).await.unwrap_or(Err(ProbeFailure::TimedOut(timeout)))
    }

    async fn ask(&mut self) -> Result<(), ProbeFailure> {
        match &self.target {
            ProbeTarget::Http { host, path } => {
                http::get(self.names.connect(host).await?, &host.to_string(), path).await
            }
            ProbeTarget::Unix { socket, path } => http::get(connect_unix(socket).await?, "localhost", path).await,
            ProbeTarget::Tcp(host) => self.names.connect(host).await.map(drop),
            ProbeTarget::Exec(command) => self.commands.run(command).await,
            ProbeTarget::Program { program, arguments } => self.commands.run_program(program, arguments).await,
            ProbeTarget::File { path, max_age } => self.checks.check(path, *max_age).await,
        }
    }
}
