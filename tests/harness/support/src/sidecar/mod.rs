//! The real binary, started as a child process.

use std::io::{BufRead, BufReader, Read};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::process::ExitStatus;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use nix::sys::signal::Signal;
use serde_json::Value;

use crate::http::{HttpClient, HttpResponse};
use crate::lab::Host;
use crate::poller::{Poller, PollerOptions};
use crate::ports::free_loopback_address;
use crate::process::Process;
use crate::{Wait, secrets, wait_for, wait_for_some};

mod files;
pub mod memory;
pub mod on_postgres;
mod options;
mod store;
mod worker;

pub use options::SidecarOptions;
pub use store::{Lock, LockStore};
pub use worker::Worker;

/// The product's default ports, for a sidecar that is alone on its host.
const HOST_HTTP: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 4040);
const HOST_TELEMETRY: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 4041);
/// How long a request of these helpers may take. Far more than a sidecar needs that gets no processor time for some
/// seconds.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// How often another pair of ports is tried, if another process has taken one in the meantime.
const PORT_ATTEMPTS: usize = 5;
/// How many lines of the log a failing test shows.
const LOG_TAIL: usize = 60;
/// The exit code for a configuration that is refused.
const EXIT_CONFIG_REFUSED: i32 = 64;

/// A running sidecar. Dropping it kills it. If the test is failing, this shows the end of its log.
#[derive(Debug)]
pub struct Sidecar {
    options: SidecarOptions,
    http: SocketAddr,
    telemetry: SocketAddr,
    process: Process,
    stdout: OutputLines,
    stderr: OutputLines,
}

impl Sidecar {
    /// Starts it and waits until all its ports are open.
    pub fn start(options: &SidecarOptions) -> Result<Self> {
        if options.host.is_some() {
            return Self::start_at(options.clone(), HOST_HTTP, HOST_TELEMETRY);
        }
        let mut failure = None;
        for _ in 0..PORT_ATTEMPTS {
            let (http, telemetry) = (free_loopback_address()?, free_loopback_address()?);
            match Self::start_at(options.clone(), http, telemetry) {
                Err(error) if format!("{error:#}").to_lowercase().contains("in use") => failure = Some(error),
                started => return started,
            }
        }
        Err(failure.context("no attempt was made")?.context("another process took each port first"))
    }

    /// Starts it, and waits until it has read the lock. So the order of the starts is the order in the line.
    pub fn start_in_line(options: &SidecarOptions) -> Result<Self> {
        let sidecar = Self::start(options)?;
        sidecar.wait_until_in_line()?;
        Ok(sidecar)
    }

    /// Starts it, and waits until it leads. Also returns its term.
    pub fn start_leader(options: &SidecarOptions) -> Result<(Self, u64)> {
        let sidecar = Self::start(options)?;
        let term = sidecar.wait_until_leading()?;
        Ok((sidecar, term))
    }

    /// Starts it, and waits until it stands by and knows that `leader` leads.
    pub fn start_standby(options: &SidecarOptions, leader: &str) -> Result<Self> {
        let sidecar = Self::start(options)?;
        sidecar.wait_for(|status, body| status == 503 && body["state"] == "standby" && body["name"] == leader)?;
        Ok(sidecar)
    }

    /// Starts it on these addresses.
    pub fn start_at(options: SidecarOptions, http: SocketAddr, telemetry: SocketAddr) -> Result<Self> {
        let mut process = Process::spawn(options.command(http, telemetry)?)?;
        let stdout = OutputLines::read(process.child_mut().stdout.take().context("stdout is not piped")?)?;
        let stderr = OutputLines::read(process.child_mut().stderr.take().context("stderr is not piped")?)?;
        let mut sidecar = Self { options, http, telemetry, process, stdout, stderr };
        sidecar.wait_until_listening()?;
        Ok(sidecar)
    }

    /// Starts it again, on the same ports, after it has exited or been killed.
    pub fn restart(&mut self) -> Result<()> {
        if self.process.exited()?.is_none() {
            self.process.signal(Signal::SIGKILL)?;
            self.process.wait_exit()?;
        }
        *self = Self::start_at(self.options.clone(), self.http, self.telemetry)?;
        Ok(())
    }

    /// A sidecar binds its ports one after the other, and serves no request before it has bound the last. So a response
    /// proves that all are open, and an accepted connection does not. The request has an unknown path, to have no effect.
    fn wait_until_listening(&mut self) -> Result<()> {
        let listens = wait_for("its local API responds", || {
            if let Some(status) = self.process.exited()? {
                self.stderr.finish();
                let code = if status.code() == Some(EXIT_CONFIG_REFUSED) { " (configuration refused)" } else { "" };
                bail!("it exited at its start, {status}{code}");
            }
            Ok(self.options.within(|| HttpClient::new(self.http, REQUEST_TIMEOUT).get("/unknown"))?.is_ok())
        });
        self.with_log(listens)
    }

    /// Adds its name and the end of its log to an error.
    fn with_log<T>(&self, result: Result<T>) -> Result<T> {
        result.map_err(|error| anyhow!("{}: {error:#}\n{}", self.identity(), self.log_tail()))
    }

    /// Each of its processes is started with these.
    pub const fn options(&self) -> &SidecarOptions {
        &self.options
    }

    pub fn identity(&self) -> &str {
        &self.options.identity
    }

    /// The address of its local API.
    pub const fn http(&self) -> SocketAddr {
        self.http
    }

    /// The address of its telemetry.
    pub const fn telemetry(&self) -> SocketAddr {
        self.telemetry
    }

    pub fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// One request to the local API, on a connection of its own.
    ///
    /// # Errors
    /// When it is not answered.
    pub fn request(&self, method: &str, path: &str, headers: &[(&str, &str)]) -> Result<HttpResponse> {
        self.options
            .within(|| HttpClient::new(self.http, REQUEST_TIMEOUT).request(method, path, headers))?
            .with_context(|| format!("{method} http://{}{path}", self.http))
    }

    /// `GET /leader`: status and body.
    ///
    /// # Errors
    /// When it is not answered.
    pub fn leader(&self) -> Result<(u16, Value)> {
        let response = self.request("GET", "/leader", &[])?;
        Ok((response.status, response.json()))
    }

    /// `GET /status`.
    ///
    /// # Errors
    /// When it is not answered.
    pub fn status(&self) -> Result<Value> {
        Ok(self.request("GET", "/status", &[])?.json())
    }

    /// `POST /resign`: the status code.
    ///
    /// # Errors
    /// When it is not answered.
    pub fn resign(&self, cooldown: &str) -> Result<u16> {
        let path = format!("/resign?cooldown={cooldown}");
        Ok(self.request("POST", &path, &[("content-length", "0")])?.status)
    }

    /// `GET /metrics` as text.
    ///
    /// # Errors
    /// When it is not answered.
    pub fn metrics(&self) -> Result<String> {
        let scrape = || HttpClient::new(self.telemetry, REQUEST_TIMEOUT).get("/metrics");
        let response = self.options.within(scrape)?.context("GET /metrics")?;
        Ok(response.text())
    }

    /// The value of one metric. `series` is its name with labels as printed, without the label `election`, which all
    /// metrics have: `bellwether_renewals_total{result="ok"}`.
    ///
    /// # Errors
    /// When `/metrics` is not answered.
    pub fn metric(&self, series: &str) -> Result<Option<f64>> {
        let text = self.metrics()?;
        let text = without_election(&text);
        Ok(text.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok()))
    }

    /// Waits until `is_it` accepts an answer of `/leader`, and returns its body.
    pub fn wait_for(&self, is_it: impl Fn(u16, &Value) -> bool) -> Result<Value> {
        self.with_log(Wait::OFTEN.ok("an answer of /leader", || {
            let (status, body) = self.leader()?;
            ensure!(is_it(status, &body), "the last one was {status} {body}");
            Ok(body)
        }))
    }

    /// Waits until it has read the lock: it leads, stands by or observes.
    pub fn wait_until_in_line(&self) -> Result<()> {
        self.wait_for(|_, body| body["state"] != "starting").map(drop)
    }

    /// Waits until it leads, and returns its term.
    pub fn wait_until_leading(&self) -> Result<u64> {
        let body = self.wait_for(|status, _| status == 200)?;
        body["term"].as_u64().context("the leader's answer has no term")
    }

    /// Starts polling its `/leader`.
    pub fn poll(&self, options: PollerOptions) -> Result<Poller> {
        let network = self.options.host.as_ref().map(Host::network).transpose()?;
        Poller::start_on(network, self.http, options)
    }

    pub fn signal(&mut self, signal: Signal) -> Result<()> {
        self.process.signal(signal)
    }

    /// SIGSTOP: it does nothing until [`thaw`](Self::thaw), while the kernel keeps its connections open.
    pub fn freeze(&mut self) -> Result<()> {
        self.signal(Signal::SIGSTOP)
    }

    pub fn thaw(&mut self) -> Result<()> {
        self.signal(Signal::SIGCONT)
    }

    /// SIGKILL. Returns when the process has ended.
    ///
    /// # Errors
    /// When it had exited before.
    pub fn kill9(&mut self) -> Result<()> {
        self.signal(Signal::SIGKILL)?;
        self.process.wait_exit()?;
        Ok(())
    }

    /// Its exit status, if it has exited.
    pub fn exited(&mut self) -> Result<Option<ExitStatus>> {
        self.process.exited()
    }

    /// Waits for its exit and the end of its output.
    pub fn wait_exit(&mut self) -> Result<ExitStatus> {
        let status = self.process.wait_exit()?;
        self.stdout.finish();
        self.stderr.finish();
        Ok(status)
    }

    /// The lines on its stdout so far.
    #[must_use]
    pub fn stdout(&self) -> Vec<String> {
        self.stdout.so_far()
    }

    /// The lines of its log so far.
    #[must_use]
    pub fn log(&self) -> Vec<String> {
        self.stderr.so_far()
    }

    /// Waits for a line of the log that contains `text`.
    pub fn wait_for_log(&self, text: &str) -> Result<String> {
        let line = || Ok(self.log().into_iter().find(|line| line.contains(text)));
        self.with_log(wait_for_some(&format!("{text:?} in the log"), line))
    }

    /// The end of its log.
    pub fn log_tail(&self) -> String {
        let lines = self.log();
        lines[lines.len().saturating_sub(LOG_TAIL)..].join("\n")
    }
}

impl Drop for Sidecar {
    fn drop(&mut self) {
        if thread::panicking() {
            eprintln!("--- log of {} (pid {}):\n{}\n---", self.identity(), self.pid(), self.log_tail());
            return;
        }
        let leak = secrets::leak(&[self.log(), self.stdout()].concat());
        assert!(leak.is_none(), "{} has printed a secret: {leak:?}", self.identity());
    }
}

/// The lines of a pipe. A thread reads them, so that the child never blocks on a full pipe.
#[derive(Debug)]
struct OutputLines {
    lines: Arc<Mutex<Vec<String>>>,
    reader: Option<JoinHandle<()>>,
}

impl OutputLines {
    fn read(pipe: impl Read + Send + 'static) -> Result<Self> {
        let lines = Arc::new(Mutex::new(Vec::new()));
        let theirs = Arc::clone(&lines);
        let reader = thread::Builder::new()
            .name("lines of a sidecar".to_owned())
            .spawn(move || {
                for line in BufReader::new(pipe).split(b'\n').map_while(Result::ok) {
                    let line = String::from_utf8_lossy(&line).into_owned();
                    theirs.lock().unwrap_or_else(PoisonError::into_inner).push(line);
                }
            })
            .context("cannot start a thread to read a sidecar's output")?;
        Ok(Self { lines, reader: Some(reader) })
    }

    fn so_far(&self) -> Vec<String> {
        self.lines.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Waits for the end of the pipe. This comes only when the child has exited.
    fn finish(&mut self) {
        if let Some(reader) = self.reader.take() {
            // The thread's own panic has been printed already.
            reader.join().ok();
        }
    }
}

/// The text of a scrape without the label `election`, which every series has.
#[must_use]
pub fn without_election(scrape: &str) -> String {
    let mut text = String::with_capacity(scrape.len());
    for line in scrape.lines() {
        match line.split_once("election=\"") {
            Some((before, rest)) if !line.starts_with('#') => {
                let rest = rest.split_once('"').map_or("", |(_, rest)| rest);
                match (before.strip_suffix('{'), rest.strip_prefix('}')) {
                    (Some(name), Some(value)) => text.extend([name, value]),
                    _ => text.extend([before, rest.strip_prefix(',').unwrap_or(rest)]),
                }
            }
            _ => text.push_str(line),
        }
        text.push('\n');
    }
    text.replace(",}", "}")
}
