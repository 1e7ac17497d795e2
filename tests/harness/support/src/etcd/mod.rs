//! Real etcd servers: one, or a cluster of them, on free ports of the loopback interface.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tempfile::TempDir;
use tokio::time::timeout;

use crate::certificates::Authority;
use crate::lab::Host;
use crate::ports::free_loopback_address;
use crate::process::Process;
use crate::{Moment, Wait};

mod key_timeline;
mod membership;
mod options;
pub mod security;
mod single;
mod store;

pub use key_timeline::{KeyChange, KeyTimeline};
pub use options::{ClientTls, EtcdOptions, ProxiedPeer, Tokens, etcd_binary};
pub use single::EtcdServer;

/// How long the first check whether a member answers may take. etcd drops some of the reads that arrive before its members
/// have elected a leader, so they are repeated soon. On a busy machine the later checks get more time.
const FIRST_ANSWER_TIMEOUT: Duration = Duration::from_millis(300);
/// Most tests start with these waits, and an etcd is ready after some dozen milliseconds.
const ON_ETCD: Wait = Wait::OFTEN.every(Duration::from_millis(20));
/// A start is tried again if another process has taken the port before etcd could bind it.
const START_ATTEMPTS: usize = 5;
/// etcd's own ports, for a member that has a host to itself.
const CLIENT_PORT: u16 = 2379;
const PEER_PORT: u16 = 2380;
/// The URL that etcd advertises to other members without any flags.
const DEFAULT_PEER_URL: &str = "http://localhost:2380";
/// The bytes of a member's log that an error message shows.
const LOG_TAIL: usize = 4000;

/// The members of one cluster. Dropping it kills them and deletes their data.
pub struct EtcdCluster {
    options: EtcdOptions,
    binary: PathBuf,
    members: Vec<MemberProcess>,
    /// With TLS: the authority that both sides trust.
    pub authority: Option<Authority>,
    root: Option<(String, String)>,
    directory: TempDir,
}

struct MemberProcess {
    /// The host on which it runs; `None` without a lab.
    host: Option<Host>,
    client: SocketAddr,
    peer: SocketAddr,
    /// The address for other members, if it is not `peer`.
    advertised: Option<String>,
    process: Option<Process>,
    /// The cluster when this member joined, for `--initial-cluster`; `None` if all members began together.
    joined: Option<String>,
    /// Counts starts, each with a log of its own.
    starts: usize,
}

impl MemberProcess {
    fn new(host: Option<Host>) -> Result<Self> {
        let (client, peer) = match &host {
            Some(host) => ((host.address(), CLIENT_PORT).into(), (host.address(), PEER_PORT).into()),
            None => (free_loopback_address()?, free_loopback_address()?),
        };
        Ok(Self { host, client, peer, advertised: None, process: None, joined: None, starts: 0 })
    }

    fn peer_url(&self) -> String {
        self.advertised.clone().unwrap_or_else(|| format!("http://{}", self.peer))
    }
}

impl EtcdCluster {
    /// Starts the members and waits until each answers a linearizable read.
    pub async fn start(options: EtcdOptions) -> Result<Self> {
        ensure!(options.members > 0, "a cluster needs at least one member");
        ensure!(options.hosts.is_empty() || options.hosts.len() == options.members, "each member needs a host");
        let mut failure = anyhow!("no attempt was made");
        for _ in 0..START_ATTEMPTS {
            let mut cluster = Self::prepare(options.clone())?;
            for member in 0..options.members {
                cluster.restart(member)?;
            }
            match cluster.wait_until_ready().await {
                Ok(()) => return Ok(cluster),
                Err(error) if format!("{error:#}").contains("address already in use") => failure = error,
                Err(error) => return Err(error),
            }
        }
        Err(failure)
    }

    fn prepare(options: EtcdOptions) -> Result<Self> {
        let directory = match &options.folder {
            Some(folder) => TempDir::with_prefix_in("bellwether-etcd-", folder)?,
            None => TempDir::with_prefix("bellwether-etcd-")?,
        };
        let authority = match options.tls {
            ClientTls::Off => None,
            ClientTls::Server | ClientTls::Mutual => Some(Authority::new("etcd test authority")?),
        };
        let binary = match &options.binary {
            Some(binary) => binary.clone(),
            None => etcd_binary()?,
        };
        let mut members = Vec::new();
        for member in 0..options.members {
            members.push(MemberProcess::new(options.hosts.get(member).cloned())?);
        }
        for (member, peer) in members.iter_mut().zip(&options.proxied_peers) {
            (member.peer, member.advertised) = (peer.listens, Some(format!("http://{}", peer.advertised)));
        }
        if let [alone] = members.as_mut_slice()
            && alone.host.is_none()
            && !options.own_id
        {
            // etcd computes the cluster id from this address and the token.
            alone.advertised = Some(DEFAULT_PEER_URL.to_owned());
        }
        let cluster = Self { options, binary, members, authority, root: None, directory };
        fs::write(cluster.path("jwt.key"), cluster.directory.path().as_os_str().as_encoded_bytes())?;
        if let Some(authority) = &cluster.authority {
            fs::write(cluster.ca_file(), &authority.cert_pem)?;
            let hosts = cluster.members.iter().map(|member| member.client.ip().to_string());
            let names: Vec<String> =
                ["127.0.0.1".to_owned(), "localhost".to_owned()].into_iter().chain(hosts).collect();
            let server = authority.server(&names.iter().map(String::as_str).collect::<Vec<_>>())?;
            fs::write(cluster.path("server.crt"), server.cert_pem)?;
            fs::write(cluster.path("server.key"), server.key_pem)?;
            let client = authority.client("bellwether")?;
            fs::write(cluster.client_cert_file(), client.cert_pem)?;
            fs::write(cluster.client_key_file(), client.key_pem)?;
        }
        Ok(cluster)
    }

    /// The client URL of one member.
    pub fn endpoint(&self, member: usize) -> String {
        format!("{}://{}", self.scheme(), self.members[member].client)
    }

    /// The client URLs of all members, in order.
    #[must_use]
    pub fn endpoints(&self) -> Vec<String> {
        (0..self.members.len()).map(|member| self.endpoint(member)).collect()
    }

    /// `<address>:<port>` of one member, for a proxy in front of it.
    pub fn client_address(&self, member: usize) -> String {
        self.members[member].client.to_string()
    }

    /// The process id of a running member.
    #[must_use]
    pub fn pid(&self, member: usize) -> Option<u32> {
        self.members[member].process.as_ref().map(Process::pid)
    }

    /// The certificate of the authority that signed the server's, with TLS.
    pub fn ca_file(&self) -> PathBuf {
        self.path("ca.crt")
    }

    /// A client certificate that the server accepts, with TLS.
    pub fn client_cert_file(&self) -> PathBuf {
        self.path("client.crt")
    }

    /// The key of the client certificate.
    pub fn client_key_file(&self) -> PathBuf {
        self.path("client.key")
    }

    /// The path of a test's own file, which is deleted with the cluster.
    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// SIGKILL. Returns when the process has ended.
    pub fn kill(&mut self, member: usize) {
        self.members[member].process = None;
    }

    /// Starts a killed member again with the same ports and data. Does not wait until it answers.
    pub fn restart(&mut self, member: usize) -> Result<()> {
        ensure!(self.members[member].process.is_none(), "member {member} is running");
        self.members[member].starts += 1;
        let log = File::create(self.log_file(member))?;
        let mut command = match &self.members[member].host {
            Some(host) => host.command(&self.binary)?,
            None => Command::new(&self.binary),
        };
        command.args(self.arguments(member)).stdin(std::process::Stdio::null());
        command.stdout(log.try_clone()?).stderr(log);
        // Variables like `ETCD_…` in the environment would be options too.
        command.env_clear().env("GOMAXPROCS", "2");
        self.members[member].process = Some(Process::spawn(command)?);
        Ok(())
    }

    /// Kills every member, deletes all data and starts again on the same ports: the store has lost its history.
    pub async fn wipe(&mut self) -> Result<()> {
        for member in 0..self.members.len() {
            self.kill(member);
            fs::remove_dir_all(self.data_directory(member))?;
            self.members[member].joined = None;
        }
        self.root = None;
        for member in 0..self.members.len() {
            self.restart(member)?;
        }
        self.wait_until_ready().await
    }

    /// SIGSTOP: the kernel still accepts connections, but nothing answers.
    pub fn freeze(&self, member: usize) -> Result<()> {
        self.signal(member, Signal::SIGSTOP)?;
        let pid = self.pid(member).context("the member is not running")?;
        // The threads stop one after the other, a moment after the signal was sent.
        while !all_threads_stopped(pid)? {
            std::thread::yield_now();
        }
        Ok(())
    }

    pub fn thaw(&self, member: usize) -> Result<()> {
        self.signal(member, Signal::SIGCONT)
    }

    fn signal(&self, member: usize, signal: Signal) -> Result<()> {
        let pid = self.pid(member).with_context(|| format!("member {member} is not running"))?;
        Ok(kill(Pid::from_raw(i32::try_from(pid)?), signal)?)
    }

    /// Waits until every running member answers a linearizable read.
    pub async fn wait_until_ready(&mut self) -> Result<()> {
        let begun = Moment::now();
        for member in 0..self.members.len() {
            while let Some(process) = &mut self.members[member].process {
                if let Some(status) = process.exited()? {
                    bail!("etcd {member} ended with {status}:\n{}", self.log_tail(member));
                }
                if self.answers(member, FIRST_ANSWER_TIMEOUT.max(Moment::now().since(begun) / 2)).await {
                    break;
                }
                ON_ETCD.pause(&format!("etcd {member} answers"), begun).await.with_context(|| self.log_tail(member))?;
            }
        }
        Ok(())
    }

    async fn answers(&self, member: usize, within: Duration) -> bool {
        let read = async { self.client(member).await?.get("ready", None).await.map_err(anyhow::Error::from) };
        matches!(timeout(within, read).await, Ok(Ok(_)))
    }

    /// The last lines of what a member has logged since its last start.
    pub fn log_tail(&self, member: usize) -> String {
        let log = fs::read(self.log_file(member)).unwrap_or_default();
        String::from_utf8_lossy(&log[log.len().saturating_sub(LOG_TAIL)..]).into_owned()
    }

    fn scheme(&self) -> &'static str {
        match self.options.tls {
            ClientTls::Off => "http",
            ClientTls::Server | ClientTls::Mutual => "https",
        }
    }

    fn log_file(&self, member: usize) -> PathBuf {
        self.path(&format!("etcd-{member}.{}.log", self.members[member].starts))
    }

    fn data_directory(&self, member: usize) -> PathBuf {
        self.path(&format!("etcd-{member}.data"))
    }

    /// `--initial-cluster` of members that begin together. A member that has data ignores it.
    fn initial_cluster(&self) -> String {
        let members = self.members.iter().enumerate();
        members.map(|(it, member)| format!("etcd-{it}={}", member.peer_url())).collect::<Vec<_>>().join(",")
    }

    fn arguments(&self, member: usize) -> Vec<String> {
        let (state, cluster) = match &self.members[member].joined {
            Some(cluster) => ("existing", cluster.clone()),
            None => ("new", self.initial_cluster()),
        };
        let peer = format!("http://{}", self.members[member].peer);
        let mut arguments: Vec<String> = [
            ("--name", format!("etcd-{member}")),
            ("--data-dir", self.data_directory(member).display().to_string()),
            ("--listen-client-urls", self.endpoint(member)),
            ("--advertise-client-urls", self.endpoint(member)),
            ("--listen-peer-urls", peer),
            ("--initial-advertise-peer-urls", self.members[member].peer_url()),
            ("--initial-cluster", cluster),
            ("--initial-cluster-state", state.to_owned()),
            ("--heartbeat-interval", self.options.heartbeat_interval.as_millis().to_string()),
            ("--election-timeout", self.options.election_timeout.as_millis().to_string()),
            // The lowest cost: the passwords of tests need no protection, and each request of a test itself logs in.
            ("--bcrypt-cost", "4".to_owned()),
        ]
        .into_iter()
        .flat_map(|(flag, value)| [flag.to_owned(), value])
        .collect();
        let mut add = |flag: &str, value: String| arguments.extend([flag.to_owned(), value]);
        if self.options.tls != ClientTls::Off {
            add("--cert-file", self.path("server.crt").display().to_string());
            add("--key-file", self.path("server.key").display().to_string());
        }
        if self.options.tls == ClientTls::Mutual {
            add("--trusted-ca-file", self.ca_file().display().to_string());
            arguments.push("--client-cert-auth".to_owned());
        }
        let mut add = |flag: &str, value: String| arguments.extend([flag.to_owned(), value]);
        if let Some(ttl) = self.options.auth_token_ttl {
            add("--auth-token-ttl", ttl.as_secs().to_string());
        }
        if self.options.tokens == Tokens::Jwt {
            let ttl = self.options.auth_token_ttl.map_or_default(|ttl| format!(",ttl={}s", ttl.as_secs()));
            add("--auth-token", format!("jwt,sign-method=HS256,priv-key={}{ttl}", self.path("jwt.key").display()));
        }
        if let Some(bytes) = self.options.quota_bytes {
            add("--quota-backend-bytes", bytes.to_string());
        }
        arguments.extend(self.options.arguments.iter().cloned());
        arguments
    }
}

/// Whether a SIGSTOP has reached every thread of a process.
pub(crate) fn all_threads_stopped(pid: u32) -> Result<bool> {
    for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
        let stat = fs::read_to_string(thread?.path().join("stat"))?;
        // The format is `pid (name) state …`, and the name may contain anything.
        let state = stat.rsplit(") ").next().unwrap_or_default();
        if !state.starts_with('T') {
            return Ok(false);
        }
    }
    Ok(true)
}
