//! The election and its lock: `--election`, `--namespace`, `--lock`, and the settings of each kind of lock.

mod credentials;
mod endpoints;
mod flags;
mod inherited;
mod kubeconfig;

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use self::credentials::{parse_auth, parse_tls};
use self::endpoints::{Endpoints, parse_endpoints};
pub use self::flags::{EtcdFlags, KindFlags, LockFlags};
use self::inherited::{own_lease_name, own_lock_key};
pub use self::kubeconfig::{LeaseByKubeconfig, NoApiServer, find_api_server};
use crate::contract::{ElectionName, LockAddress, Store, StoreDescription};
use crate::election::{ETCD_ELECTION_SAFE_TTL, Layout, Timings};
use crate::etcd::{EtcdConfig, EtcdStore};
use crate::input::{
    ConfigFault, Faults, GivenFlag, HumanDuration, Sources, StoreEnvironment, check_election, check_lease_name,
    check_lock_key, check_namespace, redacted_path,
};
use crate::lease::LeaseStore;
use crate::lock_key::LockKeyName;

/// One value of `--lock`, with the parser of its settings.
struct StoreChoice {
    name: &'static str,
    /// The flags that only this store uses, with their values. They are refused with another `--lock`.
    flags: fn(&KindFlags) -> Vec<GivenFlag<'_>>,
    /// Adds all faults of these settings. The election's name is `None` if it has a fault.
    parse: StoreParser,
}

type StoreParser = fn(&KindFlags, Option<&ElectionName>, &mut Faults) -> Option<Arc<dyn Store>>;

/// The stores of a shared record, besides the Lease.
const RECORD_STORES: &[StoreChoice] = &[
    StoreChoice { name: "file", flags: |it| it.file.given(), parse: |it, name, faults| it.file.parse(name, faults) },
    StoreChoice {
        name: "postgres",
        flags: |it| it.postgres.given(),
        parse: |it, name, faults| it.postgres.parse(name, faults),
    },
];

/// The flags that name the kind of lock if they are on the command line. Their variables do not: the packaged service
/// sets one for every kind, and a replica that lacks one would elect its own leader elsewhere.
pub const NAMING_FLAGS: [&str; 2] = ["--lock-dir", "--postgres-url"];

/// `--lock`
#[derive(Clone, Copy)]
enum Kind {
    Etcd(Layout),
    Lease,
    Record(&'static StoreChoice),
}

impl Kind {
    const fn name(self) -> &'static str {
        match self {
            Self::Etcd(Layout::Key) => "etcd",
            Self::Etcd(Layout::Queue) => "queue",
            Self::Lease => "lease",
            Self::Record(store) => store.name,
        }
    }
}

/// Parses the election, its lock, and how to reach the lock.
pub fn parse_lock(
    flags: &LockFlags,
    given: &KindFlags,
    etcd: &EtcdFlags,
    kubeconfig: Option<&String>,
    environment: &StoreEnvironment,
    faults: &mut Faults,
) -> Option<Arc<dyn Store>> {
    let lease_name = own_lease_name(given.lease_name.as_ref(), flags, &environment.election, faults);
    let given = &KindFlags { lease_name, ..given.clone() };
    let flags = &LockFlags { lock_key: own_lock_key(flags, &environment.election, faults), ..flags.clone() };
    let kind = parse_or_infer_kind(given, faults);
    let name = parse_name(flags, environment, faults);
    let kind = kind?;
    refuse_settings_of_other_stores(kind, given, faults);
    match kind {
        Kind::Etcd(layout) => {
            let key = parse_lock_key(flags, layout, name.as_ref(), faults);
            let etcd = parse_etcd(etcd, environment, faults);
            Some(Arc::new(EtcdStore::new(name?, key?, etcd?)))
        }
        Kind::Lease => {
            refuse_settings_of_etcd(kind, flags, etcd, faults);
            let lock = parse_lease(given, name.as_ref(), kubeconfig, environment, faults)?;
            if let Some(lease) = LeaseByKubeconfig::of(lock.description()) {
                lease.warn(flags, faults);
            }
            Some(Arc::new(lock))
        }
        Kind::Record(store) => {
            refuse_settings_of_etcd(kind, flags, etcd, faults);
            (store.parse)(given, name.as_ref(), faults)
        }
    }
}

/// The store that these flags name, for a program other than `bellwether`. It also reads their variables.
///
/// # Errors
/// All faults of the settings.
pub fn parse_store(arguments: &[&str]) -> Result<Arc<dyn Store>, Vec<ConfigFault>> {
    #[derive(clap::Parser)]
    #[command(no_binary_name = true)]
    struct Flags {
        #[command(flatten)]
        lock: LockFlags,
        #[command(flatten)]
        kind: KindFlags,
        #[command(flatten)]
        etcd: EtcdFlags,
        #[arg(long)]
        kubeconfig: Option<String>,
    }
    let mut faults = Faults::new(&Sources::default());
    let flags = <Flags as clap::Parser>::try_parse_from(arguments).map_err(|error| faults.push(&[], error.to_string()));
    let store = flags.ok().and_then(|it| {
        parse_lock(&it.lock, &it.kind, &it.etcd, it.kubeconfig.as_ref(), &StoreEnvironment::read(), &mut faults)
    });
    faults.finish(store)
}

fn parse_or_infer_kind(given: &KindFlags, faults: &mut Faults) -> Option<Kind> {
    let typed = |store: &'static StoreChoice| {
        let names_it =
            |(flag, value): &GivenFlag<'_>| NAMING_FLAGS.contains(flag) && faults.typed(flag, *value).is_some();
        (store.flags)(given).into_iter().find(names_it).map(|(flag, _)| (flag, store))
    };
    let named: Vec<_> = RECORD_STORES.iter().filter_map(typed).collect();
    match (faults.value("--lock", given.lock.as_ref()), named.as_slice()) {
        (Some(_), _) | (None, []) => parse_kind(given.lock.as_ref(), faults),
        (None, [(_, store)]) => Some(Kind::Record(store)),
        (None, [(one, _), (other, _), ..]) => {
            faults.push_conflict(one, other);
            None
        }
    }
}

fn parse_kind(given: Option<&String>, faults: &mut Faults) -> Option<Kind> {
    let key = Kind::Etcd(Layout::Key);
    let all = [key, Kind::Etcd(Layout::Queue), Kind::Lease].into_iter().chain(RECORD_STORES.iter().map(Kind::Record));
    let known: Vec<_> = all.map(|kind| (kind.name(), kind)).collect();
    faults.choice("--lock", given, &known, key)
}

/// Whether `--lock` is `queue`, also if other settings of the lock are wrong.
pub fn is_queue(flags: &KindFlags, faults: &mut Faults) -> bool {
    matches!(parse_kind(flags.lock.as_ref(), faults), Some(Kind::Etcd(Layout::Queue)))
}

fn parse_name(flags: &LockFlags, environment: &StoreEnvironment, faults: &mut Faults) -> Option<ElectionName> {
    let name = faults.name_of_lock("--election", flags.election.as_ref(), check_election);
    if name == Ok(None) {
        faults.missing("--election", "name the election, for example --election web");
    }
    let namespace = match faults.name_of_lock("--namespace", flags.namespace.as_ref(), check_namespace) {
        Ok(None) => default_namespace(&environment.namespace_file, faults),
        given => given.ok().flatten(),
    };
    Some(ElectionName { name: name.ok().flatten()?, namespace: namespace? })
}

fn parse_lock_key(
    flags: &LockFlags,
    layout: Layout,
    name: Option<&ElectionName>,
    faults: &mut Faults,
) -> Option<LockKeyName> {
    let key = match faults.name_of_lock("--lock-key", flags.lock_key.as_ref(), check_lock_key) {
        Ok(None) => name.map(|ElectionName { name, namespace }| LockKeyName::default_of(namespace, name)),
        given => given.ok().flatten().map(LockKeyName::new),
    };
    key.map(|key| key.with(layout))
}

/// If the file exists but cannot be read, that is a fault: a guess could put two replicas into two elections.
fn default_namespace(file: &Path, faults: &mut Faults) -> Option<String> {
    let why = match std::fs::read_to_string(file) {
        Ok(text) => match check_namespace(text.trim()) {
            Ok(()) => return Some(text.trim().to_owned()),
            Err(why) => format!("{:?}, its default from the service account, {why}", text.trim()),
        },
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            return Some("default".into());
        }
        Err(error) => format!("{}, which holds its default, cannot be read: {error}", redacted_path(file)),
    };
    faults.push(&[], format!("--namespace: is missing, and {why}; set --namespace"));
    None
}

fn parse_etcd(flags: &EtcdFlags, environment: &StoreEnvironment, faults: &mut Faults) -> Option<EtcdConfig> {
    let endpoints = parse_endpoint_flag(&flags.etcd_endpoints, faults);
    let tls = parse_tls(flags, endpoints.as_ref().map(|endpoints| endpoints.tls), faults);
    let auth = parse_auth(flags, environment, faults);
    if auth.is_some() && tls.is_none() {
        faults
            .warn("--etcd-user: the password goes to etcd in clear text, because --etcd-endpoints is not https".into());
    }
    Some(EtcdConfig { endpoints: endpoints?.urls, tls, auth })
}

fn parse_endpoint_flag(given: &[String], faults: &mut Faults) -> Option<Endpoints> {
    const FLAG: &str = "--etcd-endpoints";
    let lists = faults.values(FLAG, given);
    if lists.iter().all(|list| list.is_empty()) {
        let hint = "list etcd's URLs, for example --etcd-endpoints https://etcd-0:2379,https://etcd-1:2379; in Kubernetes \
                    without an etcd, use --lock lease; elsewhere --lock postgres, or on one machine --lock file";
        faults.missing(FLAG, hint);
        return None;
    }
    match parse_endpoints(&lists) {
        Ok(endpoints) => Some(endpoints),
        Err(found) => {
            for why in found {
                faults.push(&[FLAG], format!("{FLAG}: {why}"));
            }
            None
        }
    }
}

/// Refuses the settings of other stores: most likely the user has forgotten `--lock`.
fn refuse_settings_of_other_stores(kind: Kind, given: &KindFlags, faults: &mut Faults) {
    if !matches!(kind, Kind::Lease) {
        let why = "is for a lock on a Lease, and --lock is not lease; leave it out, or set --lock lease";
        faults.refuse_if_set(&["--lease-name", "--lock"], given.lease_name.as_ref(), why);
    }
    for StoreChoice { name, flags, .. } in RECORD_STORES.iter().filter(|store| store.name != kind.name()) {
        let why = format!("is for --lock {name}, and --lock is {}; leave it out, or set --lock {name}", kind.name());
        for (flag, value) in flags(given) {
            // The packaged service sets the variable of `--lock-dir` for every kind of lock.
            if flag != "--lock-dir" || faults.variable_of(flag).is_none() {
                faults.refuse_if_set(&[flag, "--lock"], value, &why);
            }
        }
    }
}

/// `--lock`, and the settings of all stores but etcd.
pub fn settings_of_kind(given: &KindFlags) -> Vec<GivenFlag<'_>> {
    let of_records = RECORD_STORES.iter().flat_map(|store| (store.flags)(given));
    [("--lock", given.lock.as_ref()), ("--lease-name", given.lease_name.as_ref())]
        .into_iter()
        .chain(of_records)
        .collect()
}

/// The settings that only a lock in etcd has.
pub fn settings_of_etcd<'a>(lock: &'a LockFlags, etcd: &'a EtcdFlags) -> [GivenFlag<'a>; 8] {
    [
        ("--lock-key", lock.lock_key.as_ref()),
        ("--etcd-endpoints", etcd.etcd_endpoints.first()),
        ("--etcd-ca-file", etcd.etcd_ca_file.as_ref()),
        ("--etcd-cert-file", etcd.etcd_cert_file.as_ref()),
        ("--etcd-key-file", etcd.etcd_key_file.as_ref()),
        ("--etcd-server-name", etcd.etcd_server_name.as_ref()),
        ("--etcd-user", etcd.etcd_user.as_ref()),
        ("--etcd-password-file", etcd.etcd_password_file.as_ref()),
    ]
}

/// Refuses the settings of etcd with another lock: most likely the user has not decided which lock to use.
fn refuse_settings_of_etcd(kind: Kind, lock: &LockFlags, etcd: &EtcdFlags, faults: &mut Faults) {
    for (flag, given) in settings_of_etcd(lock, etcd) {
        let why = format!("is for a lock in etcd, and --lock is {}; leave one of them out", kind.name());
        faults.refuse_if_set(&[flag, "--lock"], given, &why);
    }
}

/// Standbys that use client-go tell two renewals of a Lease apart only if their times differ by a second.
const LEASE_RENEWAL_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// Refuses timings that this kind of lock does not support, and warns of those that may cost a leadership.
pub fn check_timings(lock: &StoreDescription, timings: &Timings, faults: &mut Faults) {
    let interval = timings.keepalive_interval();
    let election_in_store = match lock.address {
        LockAddress::Key { .. } => Some("an election inside etcd"),
        LockAddress::Lease { .. } => Some("a change of leader in the API server's store"),
        LockAddress::Record { .. } => None,
    };
    if let Some(election) = election_in_store.filter(|_| !timings.survives_etcd_election()) {
        faults.warn(format!(
            "--lease-ttl {}: below {} a leader cannot keep its lease through {election}, which takes 2 to 3 s",
            HumanDuration(timings.lease_ttl()),
            HumanDuration(ETCD_ELECTION_SAFE_TTL),
        ));
    }
    if matches!(lock.address, LockAddress::Lease { .. }) && interval < LEASE_RENEWAL_INTERVAL_MIN {
        let sentence = format!(
            "--keepalive-interval: {} is too short for --lock lease, whose renewals are at least {} apart; raise it, or \
             --lease-ttl to 3s or more",
            HumanDuration(interval),
            HumanDuration(LEASE_RENEWAL_INTERVAL_MIN)
        );
        faults.push(&["--keepalive-interval", "--lease-ttl"], sentence);
    }
}

fn parse_lease(
    flags: &KindFlags,
    name: Option<&ElectionName>,
    kubeconfig: Option<&String>,
    environment: &StoreEnvironment,
    faults: &mut Faults,
) -> Option<LeaseStore> {
    let lease = match faults.name_of_lock("--lease-name", flags.lease_name.as_ref(), check_lease_name) {
        Ok(None) => name.and_then(|election| {
            let refuse = |why| {
                let sentence = format!("--lease-name: is missing, and {:?}, the election's name, {why}", election.name);
                faults.push(&["--election"], sentence);
            };
            check_lease_name(&election.name).map_err(refuse).ok().map(|()| election.name.clone())
        }),
        given => given.ok().flatten(),
    };
    let Ok(api_server) = find_api_server(kubeconfig, environment, faults)? else {
        faults.push(
            &["--lock"],
            format!(
                "--lock: lease needs the API server of Kubernetes, but {}, the token for it, does not exist; mount \
                 the service account token into this container, or give --kubeconfig",
                redacted_path(&environment.token_file)
            ),
        );
        return None;
    };
    Some(LeaseStore::new(name?.clone(), lease?, api_server))
}
