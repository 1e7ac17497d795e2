//! The settings of `bellwether status`.

use std::sync::Arc;
use std::time::Duration;

use super::ApiAddress;
use super::client::{Source, StoreFlags};
use super::flags::StatusFlags;
use super::wanted::WantedSidecar;
use crate::stores::contract::{Store, SurveyScope};
use crate::stores::input::{ConfigFault, Faults, Sources, StoreEnvironment};
use crate::stores::settings::{KindFlags, LockFlags, NAMING_FLAGS, parse_lock, settings_of_etcd, settings_of_kind};

/// On loopback an answer takes a millisecond.
const SIDECAR_TIMEOUT: Duration = Duration::from_secs(1);
/// For each server. It includes the connection, TLS and the slow hash of a password, across a network.
const STORE_TIMEOUT: Duration = Duration::from_secs(3);

/// How to read and print the status.
pub struct StatusConfig {
    /// Where to read.
    pub source: StatusSource,
    /// `--output`
    pub format: StatusFormat,
    /// `--require-leader`
    pub requires_leader: bool,
}

/// How to print.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatusFormat {
    /// For people.
    Table,
    /// For programs.
    Json,
}

/// Where to read, with the settings for that.
pub enum StatusSource {
    /// A running sidecar.
    Sidecar(Box<SidecarQuery>),
    /// The store of the lock.
    Store(StoreQuery),
}

/// A question to a sidecar.
pub struct SidecarQuery {
    /// `--api`
    pub address: ApiAddress,
    /// `--timeout`
    pub timeout: Duration,
    /// `--lock`, if it is typed. The sidecar must have it.
    pub lock: Option<String>,
    /// What else it must have.
    pub wanted: WantedSidecar,
    /// With only `--lock` typed, the store is read if no such sidecar answers. Or why that is impossible.
    pub otherwise: Option<Result<StoreQuery, Vec<ConfigFault>>>,
}

/// A read of a store.
pub struct StoreQuery {
    /// With `--all`, the name of its election means nothing.
    pub store: Arc<dyn Store>,
    /// Which elections.
    pub scope: SurveyScope,
    /// `--timeout`
    pub timeout: Duration,
}

impl StatusConfig {
    /// Parses everything `bellwether status` was given.
    ///
    /// # Errors
    /// All faults, not only the first.
    pub fn parse(flags: &StatusFlags, sources: &Sources) -> Result<Self, Vec<ConfigFault>> {
        let mut faults = Faults::new(sources);
        let formats = [("table", StatusFormat::Table), ("json", StatusFormat::Json)];
        let format = faults.choice("--output", flags.output.as_ref(), &formats, StatusFormat::Table);
        let requires_leader = faults.switch("--require-leader", flags.require_leader.as_ref());
        let source = parse_source(flags, sources, &mut faults);
        let all = source.zip(format).zip(requires_leader);
        faults.finish(all.map(|((source, format), requires_leader)| Self { source, format, requires_leader }))
    }
}

fn parse_source(flags: &StatusFlags, sources: &Sources, faults: &mut Faults) -> Option<StatusSource> {
    let is_all = flags.all.then(String::new);
    let own = [("--kubeconfig", flags.kubeconfig.as_ref()), ("--all", is_all.as_ref())];
    let mut all = [&settings_of_etcd(&flags.lock, &flags.etcd)[..], &settings_of_kind(&flags.kind), &own].concat();
    // A sidecar is checked against it.
    all.retain(|(flag, _)| *flag != "--lock");
    let selecting = [&["--etcd-endpoints", "--lease-name", "--kubeconfig", "--all"][..], &NAMING_FLAGS].concat();
    let store = StoreFlags { words: &["store", "etcd"], all, selecting: &selecting };
    if let Source::Store = flags.api.source(flags.from.as_ref(), &store, faults)? {
        return parse_store(flags, faults).map(StatusSource::Store);
    }
    let lock = faults.typed("--lock", flags.kind.lock.as_ref()).map(str::to_owned);
    let means_sidecar =
        faults.typed("--api", flags.api.api.as_ref()).or(faults.typed("--from", flags.from.as_ref())).is_some();
    let otherwise = (lock.is_some() && !means_sidecar).then(|| {
        let mut of_store = Faults::new(sources);
        let query = parse_store(flags, &mut of_store);
        of_store.finish(query)
    });
    let (address, timeout) =
        (flags.api.parse(faults), faults.duration("--timeout", flags.timeout.as_ref(), SIDECAR_TIMEOUT));
    let wanted = WantedSidecar::of(&flags.lock, None, faults);
    Some(StatusSource::Sidecar(Box::new(SidecarQuery {
        address: address?,
        timeout: timeout?,
        lock,
        wanted,
        otherwise,
    })))
}

fn parse_store(flags: &StatusFlags, faults: &mut Faults) -> Option<StoreQuery> {
    let (mut lock, mut kind, mut scope) = (flags.lock.clone(), flags.kind.clone(), SurveyScope::Election);
    if flags.all {
        for (flag, given) in
            [("--election", &lock.election), ("--lock-key", &lock.lock_key), ("--lease-name", &kind.lease_name)]
        {
            faults.refuse_if_typed(
                flag,
                given.as_ref(),
                "names one election, and --all lists all; leave one of them out",
            );
        }
        let has_namespace = faults.value("--namespace", lock.namespace.as_ref()).is_some();
        scope = if has_namespace { SurveyScope::Namespace } else { SurveyScope::Store };
        lock = LockFlags { election: Some("all".into()), lock_key: None, ..lock };
        kind = KindFlags { lease_name: None, ..kind };
    }
    let timeout = faults.duration("--timeout", flags.timeout.as_ref(), STORE_TIMEOUT);
    let store = parse_lock(&lock, &kind, &flags.etcd, flags.kubeconfig.as_ref(), &StoreEnvironment::read(), faults)?;
    if store.description().api_server().is_none() {
        faults.refuse_if_typed(
            "--kubeconfig",
            flags.kubeconfig.as_ref(),
            "has no effect without --lock lease; leave it out",
        );
    }
    Some(StoreQuery { store, scope, timeout: timeout? })
}
