//! `bellwether status`: shows the leader, since when it leads, the other candidates, and the scheduled jobs.

mod jobs;
mod report;
mod sidecar;
mod store;

use std::time::Duration;

use clap::Args;

use self::sidecar::WantedElection;
use super::client::{ApiFlags, Source, StoreFlags};
use super::exit::Exit;
use super::flags::{EtcdFlags, LockFlags, Switch as _};
use super::output::{no_answer, print};
use super::wanted::WantedSidecar;
use crate::clock;
use crate::config::{
    ApiAddress, ConfigFault, ElectionName, EtcdConfig, Faults, LockKeyName, ProcessEnvironment, Sources,
    parse_lock_and_etcd, settings_of_etcd,
};

/// Examples and exit codes, below the flags.
pub const AFTER_HELP: &str = "\
Roles: the leader holds the lock. The heir claims it first when it is free. The others are standbys. During a \
rolling update, the heir is the first pod of the newest --pod-revision. Observers (--never-lead), and candidates whose \
application is not healthy, do not wait for the lock.

With a lock in etcd, candidates are listed in the order of their registration. A sidecar shows them as it last read \
them, at most one lease TTL ago. etcd shows the current ones.

A Lease, a file and PostgreSQL are read through a sidecar. They name only the leader and up to three standbys.

Exit codes:
  0   the status is on stdout, even if there is no leader
  1   the same, but there is no leader: only with --require-leader
  2   no answer from etcd, or from a sidecar of the election
  64  the command line or the environment is wrong

Examples:
  bellwether status
  bellwether status --api http://localhost:4050
  kubectl exec web-0 -c bellwether -- bellwether status --output json
  bellwether status --election web --etcd-endpoints http://localhost:2379";

/// On loopback an answer takes a millisecond.
const SIDECAR_TIMEOUT: Duration = Duration::from_secs(1);
/// For each endpoint. It includes the connection, TLS and the slow hash of a password, across a network.
const ETCD_TIMEOUT: Duration = Duration::from_secs(3);

/// The flags.
#[derive(Args, Clone, Debug, Default)]
pub struct StatusFlags {
    /// Where to read. api: a running sidecar. etcd: etcd itself, with the flags below [default: etcd when
    /// --etcd-endpoints is on the command line, else api]
    #[arg(long, value_name = "SOURCE", env = "BELLWETHER_FROM")]
    pub from: Option<String>,

    /// table or json [default: table]
    #[arg(long, short, value_name = "FORMAT", env = "BELLWETHER_OUTPUT")]
    pub output: Option<String>,

    /// Exit with 1 if there is no leader, or if it is not known [default: false]
    #[arg(long, env = "BELLWETHER_REQUIRE_LEADER", switch())]
    pub require_leader: Option<String>,

    /// The address of the local API.
    #[command(flatten)]
    pub api: ApiFlags,

    /// How long to wait for an answer [default: 1s; from each etcd endpoint 3s]
    #[arg(long, value_name = "DURATION", env = "BELLWETHER_TIMEOUT")]
    pub timeout: Option<String>,

    /// The kind of lock that the sidecars use. To read etcd: etcd or queue. With file or postgres, the sidecar at --api
    /// must have that lock [default: etcd]
    #[arg(id = "lock", long = "lock", value_name = "KIND", env = "BELLWETHER_LOCK")]
    pub kind: Option<String>,

    /// Which lock, in etcd.
    #[command(flatten)]
    pub lock: LockFlags,

    /// How to reach etcd.
    #[command(flatten)]
    pub etcd: EtcdFlags,
}

/// How to print.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    Table,
    Json,
}

/// How to read and print the status.
struct StatusOptions {
    source: StatusSource,
    timeout: Duration,
    format: Format,
    leader_required: bool,
}

/// Where to read, with the settings for that.
enum StatusSource {
    Sidecar(ApiAddress, Option<WantedElection>),
    Etcd(Box<(ElectionName, LockKeyName, EtcdConfig)>),
}

/// Reads the status and prints it.
///
/// # Errors
/// The faults of the flags.
pub async fn run(flags: &StatusFlags, sources: &Sources) -> Result<Exit, Vec<ConfigFault>> {
    let mut faults = Faults::new(sources);
    let options = parse(flags, &mut faults);
    let StatusOptions { source, timeout, format, leader_required } = faults.finish(options)?;
    let report = match source {
        StatusSource::Sidecar(address, None) => sidecar::read_status(&address, timeout).await,
        StatusSource::Sidecar(address, Some(wanted)) => wanted.read_status(&address, timeout).await,
        StatusSource::Etcd(source) => store::read_status(&source.0, &source.1, &source.2, timeout).await,
    };
    let report = match report {
        Ok(report) => report,
        Err(error) => return Ok(no_answer(format!("{error:#}"))),
    };
    match format {
        Format::Table => print(&report.table(clock::now().wall)),
        Format::Json => print(&report.json()),
    }
    Ok(if leader_required && report.leader.is_none() { Exit::No } else { Exit::Done })
}

fn parse(flags: &StatusFlags, faults: &mut Faults) -> Option<StatusOptions> {
    let formats = [("table", Format::Table), ("json", Format::Json)];
    let format = faults.choice("--output", flags.output.as_ref(), &formats, Format::Table);
    let leader_required = faults.switch("--require-leader", flags.require_leader.as_ref());
    let source = parse_source(flags, faults);
    let default_timeout = if matches!(source, Some(StatusSource::Etcd(_))) { ETCD_TIMEOUT } else { SIDECAR_TIMEOUT };
    let timeout = faults.duration("--timeout", flags.timeout.as_ref(), default_timeout);
    Some(StatusOptions { source: source?, timeout: timeout?, format: format?, leader_required: leader_required? })
}

fn parse_source(flags: &StatusFlags, faults: &mut Faults) -> Option<StatusSource> {
    let all = settings_of_etcd(&flags.lock, &flags.etcd).into();
    let store = StoreFlags { words: &["etcd"], all, selecting: &["--etcd-endpoints"] };
    match flags.api.source(flags.from.as_ref(), &store, faults)? {
        Source::Api => Some(StatusSource::Sidecar(flags.api.parse(faults)?, wanted_election(flags, faults))),
        Source::Store => {
            let environment = ProcessEnvironment::read();
            let etcd = parse_lock_and_etcd(&flags.lock, flags.kind.as_ref(), &flags.etcd, &environment, faults)?;
            Some(StatusSource::Etcd(Box::new(etcd)))
        }
    }
}

fn wanted_election(flags: &StatusFlags, faults: &Faults) -> Option<WantedElection> {
    let lock = faults.typed("--lock", flags.kind.as_ref()).map(str::to_owned);
    let sidecar = WantedSidecar::of(&flags.lock, None, faults);
    (lock.is_some() || !sidecar.is_any()).then_some(WantedElection { lock, sidecar })
}
