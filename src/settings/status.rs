//! The settings of `bellwether status`.

use std::sync::Arc;
use std::time::Duration;

use bellwether_process::input::{ConfigFault, Faults, Flag, Setting, StoreEnvironment, Takes, flags};
use bellwether_store::{Store, SurveyScope};

use super::ApiAddress;
use super::client::{ApiFlags, SIDECAR_TIMEOUT};
use super::source::{Source, StoreSigns, refuse_unused_kubeconfig, takes_source};
use super::wanted::WantedSidecar;
use crate::stores::StoreFlags;

/// For each server. It includes the connection, TLS, the slow hash of a password, and 5 s for a silent name server.
pub(super) const STORE_TIMEOUT: Duration = Duration::from_secs(10);
/// A sidecar that reads its store can wait 4 s for one server, and then still try another.
const SIDECARS_READ_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) const FORMATS: [(&str, StatusFormat); 2] = [("table", StatusFormat::Table), ("json", StatusFormat::Json)];

flags! {
    /// The command line of `bellwether status`.
    pub struct StatusFlags {
        /// List all elections in the store, with their leaders and jobs. Add --namespace to list only one namespace. In
        /// etcd, elections with a custom --lock-key are not listed
        all: Flag<bool> = Takes::nothing(),
        /// Whether to read the status from a running sidecar (api) or directly from the store (store). If you pass only
        /// --lock, the command tries a sidecar first and then the store [default: store if --all or a store's address,
        /// such as --etcd-endpoints, is on the command line, else api]
        from: Flag<Source> = takes_source(),
        /// The output format: table or json [default: table]
        output: Flag<StatusFormat> = Takes::word("FORMAT", FORMATS).with(|it| it.short('o')),
        /// Exit with 1 unless a leader is known to be alive, and no failure of its work is known. With --all, this must hold
        /// for every listed election [default: false]
        require_leader: Flag<bool> = Takes::switch(),
        /// Refresh the status every 2s until you press Ctrl-C. If the output is a pipe, print the status only when it
        /// changes. JSON output has one line for each status
        watch: Flag<bool> = Takes::nothing().with(|it| it.short('w')),
        api: ApiFlags,
        /// How long to wait for a response [default: 1s for a sidecar, 5s if it reads its store, 10s for each server of a
        /// store]
        timeout: Flag<Duration> = Takes::duration(),
        store: StoreFlags,
    }
}

/// How to read and print the status.
pub struct StatusConfig {
    /// Where to read.
    pub source: StatusSource,
    /// `--output`
    pub format: StatusFormat,
    /// `--require-leader`
    pub requires_leader: bool,
    /// `--watch`
    pub watches: bool,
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
    /// The same for a request for which the sidecar must connect to its store.
    pub store_timeout: Duration,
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
    /// The flags that name it, for advice.
    pub flags: Box<StoreFlags>,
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
    pub fn parse(flags: &StatusFlags) -> Result<Self, Vec<ConfigFault>> {
        let mut faults = Faults::default();
        let format = faults.read_or(&flags.output, StatusFormat::Table);
        let requires_leader = faults.read_or(&flags.require_leader, false);
        let watches = flags.watch.is_set();
        if watches {
            faults.refuse_if_typed(
                &flags.require_leader,
                "sets the exit code, and --watch never ends; leave one of them out",
            );
        }
        let source = parse_source(flags, &mut faults);
        let all = source.zip(format).zip(requires_leader);
        faults.finish(all.map(|((source, format), requires_leader)| Self { source, format, requires_leader, watches }))
    }
}

fn parse_source(flags: &StatusFlags, faults: &mut Faults) -> Option<StatusSource> {
    let StoreFlags { lock, cluster } = &flags.store;
    let mut signs = StoreSigns::of(&flags.store, &[&lock.stores.lease.lease_name, &cluster.kubeconfig, &flags.all]);
    signs.all.push(&flags.all);
    // A sidecar is checked against it.
    signs.all.retain(|flag| **flag != *lock.lock);
    if let Source::Store = signs.source(&flags.from, &flags.api, faults)? {
        return parse_store(flags, faults).map(StatusSource::Store);
    }
    let mut wanted = WantedSidecar::of(lock, None);
    wanted.store_variable =
        signs.selecting().chain([&*lock.lock]).filter(|it| it.is_set()).find_map(Setting::origin).map(str::to_owned);
    let lock = lock.lock.typed().map(str::to_owned);
    let means_sidecar = flags.api.api.is_typed() || flags.from.is_typed();
    let otherwise = (lock.is_some() && !means_sidecar).then(|| {
        let mut of_store = Faults::default();
        let query = parse_store(flags, &mut of_store);
        of_store.finish(query)
    });
    let (address, timeout) = (flags.api.parse(faults), faults.read_or(&flags.timeout, SIDECAR_TIMEOUT));
    Some(StatusSource::Sidecar(Box::new(SidecarQuery {
        address: address?,
        timeout: timeout?,
        store_timeout: if flags.timeout.is_set() { timeout? } else { SIDECARS_READ_TIMEOUT },
        lock,
        wanted,
        otherwise,
    })))
}

fn parse_store(flags: &StatusFlags, faults: &mut Faults) -> Option<StoreQuery> {
    let (mut of_store, mut scope) = (flags.store.clone(), SurveyScope::Election);
    if flags.all.is_set() {
        let (lock, why) = (&mut of_store.lock, "names one election, and --all lists all; leave one of them out");
        faults.refuse_if_typed(&lock.election, why);
        lock.election.set("all");
        for flag in lock.lock_names() {
            faults.refuse_if_typed(flag, why);
            flag.unset();
        }
        scope = if lock.namespace.is_set() { SurveyScope::Namespace } else { SurveyScope::Store };
    }
    let timeout = faults.read_or(&flags.timeout, STORE_TIMEOUT);
    let store = of_store.parse_to_read(&StoreEnvironment::read(), faults)?;
    refuse_unused_kubeconfig(&of_store, &*store, faults);
    Some(StoreQuery { store, flags: Box::new(of_store), scope, timeout: timeout? })
}
