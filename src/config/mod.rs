//! The complete, parsed configuration. Its values are valid and consistent with each other.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use crate::election::{Epoch, Identity, Participation, PodRevision, Timings};
use crate::record_store::{RecordStore, StoreDescription};

mod api;
mod app_health;
mod candidate;
mod compat;
mod credentials;
mod duration;
mod endpoints;
mod fault;
mod inherited;
mod kubeconfig;
mod labels;
mod leader_port;
mod listen;
mod lock;
mod lock_label;
mod names;
mod once;
mod own_pod;
mod parse;
mod part;
mod pod_health;
mod preference;
mod sources;
mod state_dir;
#[cfg(test)]
pub(crate) mod testing;
mod text;
mod work;

pub use api::ApiAddress;
pub(crate) use app_health::SHELL;
pub use app_health::{AppHealthConfig, HostPort, ProbeConfig, Target, Thresholds};
pub use compat::Compat;
pub use credentials::read_password;
pub use duration::{COOLDOWN_DEFAULT, HumanDuration, parse_cooldown, parse_duration};
pub use endpoints::ENDPOINTS_MAX;
pub(crate) use fault::Faults;
pub use fault::{ConfigFault, FaultPhrase};
pub use labels::{LabelConfig, LabelOffReason, Labels, PodLabelConfig};
pub use leader_port::LeaderPortConfig;
pub(crate) use listen::parse_http_item;
pub use listen::{HTTP_PORT, TELEMETRY_PORT, default_http, default_telemetry};
pub(crate) use lock::{GivenFlag, parse_lock_and_etcd, settings_of_etcd};
pub(crate) use names::{check_identity, check_lock_key, check_pod_name};
pub use once::{JobTimes, OnceConfig, OnceRun, OnceTarget, OnceTask};
pub use own_pod::{ApiServerAccess, OwnPod};
pub use pod_health::{PodHealthConfig, PodOptions};
pub use preference::Preference;
pub use sources::{
    LOCK_OWNER_VARIABLE, PASSWORD_VARIABLE, POD_ELECTION_VARIABLE, ProcessEnvironment, Sources, VARIABLE_PREFIX,
    variable,
};
pub(crate) use text::{clean, password_of, redacted_path};
pub use work::{Restart, WorkConfig};

pub use crate::etcd::LockKeyName;

/// Everything `bellwether run` needs to know.
#[derive(Clone, Debug)]
pub struct Config {
    /// The election and this candidate.
    pub election: ElectionConfig,
    /// The lock that decides the election.
    pub lock: LockConfig,
    /// The timings, already checked against each other.
    pub timings: Timings,
    /// Whether this sidecar is a candidate or an observer.
    pub part: Participation,
    /// Which candidate should lead.
    pub preference: Preference,
    /// How to check the application's health; `None`: it is not checked, and the application counts as healthy.
    pub app_health: Option<AppHealthConfig>,
    /// The local API.
    pub http: HttpConfig,
    /// Where `/livez`, `/readyz` and `/metrics` listen.
    pub telemetry: SocketAddr,
    /// The leader port; `None`: off.
    pub leader_port: Option<LeaderPortConfig>,
    /// The command of `bellwether exec` and the hooks; `None`: neither is set.
    pub work: Option<WorkConfig>,
    /// `--compat`: the sidecar that this one replaces.
    pub compat: Option<Compat>,
    /// The pod's label and events.
    pub pod_label: PodLabelConfig,
    /// `--state-dir`: an absolute path.
    pub state_dir: Option<PathBuf>,
    /// Format and level of the log.
    pub log: LogConfig,
    /// Settings that are allowed but may cause trouble: one sentence each, to be logged at the start.
    pub warnings: Vec<String>,
}

impl Config {
    /// Whether this is `bellwether exec`. Then stdout and the signals are for the command.
    #[must_use]
    pub fn runs_a_command(&self) -> bool {
        self.work.as_ref().is_some_and(|work| work.command.is_some())
    }
}

/// The name of an election, with its namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ElectionName {
    /// `--election`
    pub name: String,
    /// `--namespace`
    pub namespace: String,
}

/// `--lock`: the lock that decides who leads, and how to reach it.
#[derive(Clone, Debug)]
pub enum LockConfig {
    /// A lock in etcd: `--lock etcd` or `--lock queue`.
    Etcd {
        /// `--lock-key`, default `/bellwether/<namespace>/<election>`.
        key: LockKeyName,
        /// How to reach etcd.
        etcd: EtcdConfig,
    },
    /// A Lease object of Kubernetes.
    Lease(LeaseConfig),
    /// A shared record in another store.
    Record(Arc<dyn RecordStore>),
}

/// The Lease object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaseConfig {
    /// `--lease-name`, default the election's name.
    pub name: String,
    /// `--namespace`
    pub namespace: String,
    /// How to reach the API server.
    pub api_server: ApiServerAccess,
}

impl LockConfig {
    /// How to reach etcd; `None`: the lock is elsewhere.
    #[must_use]
    pub const fn etcd(&self) -> Option<&EtcdConfig> {
        match self {
            Self::Etcd { etcd, .. } => Some(etcd),
            Self::Lease(_) | Self::Record(_) => None,
        }
    }

    /// The names of the lock's keys in etcd; `None`: the lock is elsewhere.
    #[must_use]
    pub const fn key(&self) -> Option<&LockKeyName> {
        match self {
            Self::Etcd { key, .. } => Some(key),
            Self::Lease(_) | Self::Record(_) => None,
        }
    }

    /// The store of the record; `None`: the lock is in etcd, or is a Lease.
    #[must_use]
    pub fn record_store(&self) -> Option<&StoreDescription> {
        match self {
            Self::Record(store) => Some(store.description()),
            Self::Etcd { .. } | Self::Lease(_) => None,
        }
    }

    /// The name of the lock in its store: the etcd key, the name of the Lease, or the place of the record.
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Self::Etcd { key, .. } => key.as_str(),
            Self::Lease(lease) => &lease.name,
            Self::Record(store) => &store.description().place,
        }
    }

    /// The URLs of etcd; empty if the lock is elsewhere.
    #[must_use]
    pub fn endpoints(&self) -> &[String] {
        self.etcd().map_or(&[], |etcd| &etcd.endpoints)
    }
}

/// The election and this candidate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ElectionConfig {
    /// `--election`: a valid Kubernetes label value.
    pub name: String,
    /// `--namespace`
    pub namespace: String,
    /// `--identity`
    pub identity: Identity,
    /// `--epoch`
    pub epoch: Epoch,
    /// `--pod-revision`; `None`: unknown.
    pub pod_revision: Option<PodRevision>,
}

/// How to reach etcd.
#[derive(Clone, Debug)]
pub struct EtcdConfig {
    /// `--etcd-endpoints`, for example `https://etcd-0:2379`: at least one, no duplicates, all `http` or all `https`.
    pub endpoints: Vec<String>,
    /// Present when the endpoints are `https`.
    pub tls: Option<TlsConfig>,
    /// Present when `--etcd-user` is set.
    pub auth: Option<AuthConfig>,
}

/// TLS settings for etcd. The files are read again when they change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsConfig {
    /// `--etcd-ca-file`: PEM. Required for `https`, because no public authority signs etcd's certificates.
    pub ca_file: PathBuf,
    /// `--etcd-cert-file` and `--etcd-key-file`: both or neither.
    pub client: Option<ClientCertificate>,
    /// `--etcd-server-name`: the name to check the server's certificate against.
    pub server_name: Option<String>,
}

/// A client certificate for mutual TLS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientCertificate {
    /// PEM chain.
    pub cert_file: PathBuf,
    /// PEM key.
    pub key_file: PathBuf,
}

/// User and password for etcd.
#[derive(Clone)]
pub struct AuthConfig {
    /// `--etcd-user`
    pub user: String,
    /// `--etcd-password-file` or `BELLWETHER_ETCD_PASSWORD`. Not a flag: every user of the machine can read command
    /// lines.
    pub password: PasswordSource,
}

impl fmt::Debug for AuthConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AuthConfig").field("user", &self.user).finish_non_exhaustive()
    }
}

/// Where the password comes from.
#[derive(Clone)]
pub enum PasswordSource {
    /// Read at every authentication, without a trailing newline.
    File(PathBuf),
    /// From the environment.
    Given(String),
}

/// The local API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpConfig {
    /// `--http`: the addresses to listen on. An `[::1]` from the default or from `localhost` is skipped if the machine
    /// lacks it.
    pub listen: Vec<HttpListen>,
    /// `--allow-remote-resign`: accept `POST /resign`, and changes below `/once/`, also from addresses other than
    /// loopback.
    pub allow_remote_resign: bool,
}

/// One address of the local API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HttpListen {
    /// If the sidecar cannot listen here, the start fails.
    Tcp(SocketAddr),
    /// Skipped if the machine does not have this address, for example because IPv6 is off.
    TcpIfAvailable(SocketAddr),
    /// `unix:<path>`. A stale socket file is replaced. If another process listens on it, the start fails.
    Unix(PathBuf),
}

/// Format and level of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// `--log-format`
    pub format: LogFormat,
    /// `--log-level`
    pub level: LogLevel,
}

/// The format of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// Text on a terminal, JSON elsewhere.
    Auto,
    /// Text for people.
    Text,
    /// One JSON object per line.
    Json,
}

/// Which log lines are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogLevel {
    /// Problems that a person must solve.
    Error,
    /// Also problems that a person should know about.
    Warn,
    /// Also one line per transition. The default.
    Info,
    /// Also every renewal and call.
    Debug,
}
