//! The election and the choice of its store: `--election`, `--namespace` and `--lock`.

mod inherited;

use std::fs::File;
use std::io::{self, ErrorKind, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bellwether_process::input::{
    ConfigFault, Faults, Flag, Setting, StoreEnvironment, Takes, check_election, check_namespace, flags, redacted_path,
    shell_word,
};
use bellwether_store::store_settings::{StoreRequest, StoreSettings};
use bellwether_store::{ElectionName, Store};
use bellwether_store_lease::KubeconfigFlags;
use bellwether_supervisor::Environment;
use clap::{Args as _, FromArgMatches as _};

use self::inherited::drop_lock_of_other_election;

/// The name of `--namespace` in the sidecars that `--compat` replaces.
const NAMESPACE_ALIAS: &str = "election-namespace";

macro_rules! stores {
    ($($store:ident: $flags:ty,)*) => {
        flags! {
            /// The flags of each store.
            pub struct Stores under "Election" { $($store: $flags,)* }
        }

        impl Stores {
            fn all(&self) -> Vec<&dyn StoreSettings> {
                vec![$(&self.$store),*]
            }

            fn all_mut(&mut self) -> Vec<&mut dyn StoreSettings> {
                vec![$(&mut self.$store),*]
            }
        }
    };
}

// The first is the default.
stores! {
    etcd: bellwether_store_etcd::EtcdFlags,
    lease: bellwether_store_lease::LeaseFlags,
    file: bellwether_store_file::FileFlags,
    postgres: bellwether_store_postgres::PostgresFlags,
}

flags! {
    /// Which election, and in which store.
    pub struct LockFlags under "Election" {
        /// The name of the election: up to 63 letters, digits, '-', '_' and '.'. Use the same name on all replicas
        /// [required, except when once, lock or status uses a running sidecar, and with status --all]
        election: Flag<String> = Takes::name_of_lock("NAME", check_election),
        /// The namespace of the election. Elections with the same name in different namespaces are independent
        /// [default: the pod's namespace, read from its service account; required in a container without a service
        /// account token; "default" outside Kubernetes]
        namespace: Flag<String> = Takes::name_of_lock("NAME", check_namespace).alias(NAMESPACE_ALIAS),
        /// Its help comes from the stores.
        lock: Flag<&'static str> = Takes::word("KIND", kinds()).with(|it| it.help(lock_help())),
        stores: Stores,
    }
}

flags! {
    /// All that reaches a store without a sidecar.
    pub struct StoreFlags under "Kubernetes" {
        lock: LockFlags,
        cluster: KubeconfigFlags,
    }
}

/// The values of `--lock`. The first is the default.
pub fn lock_words() -> Vec<&'static str> {
    Stores::default().all().into_iter().flat_map(StoreSettings::kinds).map(|kind| kind.word).collect()
}

fn kinds() -> Vec<(&'static str, &'static str)> {
    lock_words().into_iter().map(|word| (word, word)).collect()
}

fn lock_help() -> String {
    let stores = Stores::default();
    let all = stores.all();
    let kinds = all.iter().flat_map(|store| store.kinds()).map(|kind| format!("{}: {}", kind.word, kind.help));
    let (default, others) = all.split_first().expect("there are stores");
    let by_address = others.iter().filter_map(|store| Some((store.kinds()[0].word, store.address()?)));
    let defaults = by_address.enumerate().map(|(at, (word, address))| {
        format!("{word} if {address} is{}", if at == 0 { " on the command line" } else { "" })
    });
    format!(
        "The store that holds the election, which must be the same for all replicas. {} [default: {}, else {}]",
        kinds.collect::<Vec<_>>().join(". "),
        defaults.collect::<Vec<_>>().join(", "),
        default.kinds()[0].word
    )
}

/// What commands, hooks and probes inherit: the environment of this process without the passwords of any store.
pub fn child_environment() -> Environment {
    Environment::without(Stores::default().all().into_iter().flat_map(StoreSettings::variables_for_children).collect())
}

/// The store that these flags name, for a program other than `bellwether`. It also reads their variables.
///
/// # Errors
/// All faults of the settings.
pub fn parse_store(arguments: &[&str]) -> Result<Arc<dyn Store>, Vec<ConfigFault>> {
    let mut faults = Faults::default();
    let command = StoreFlags::augment_args(clap::Command::new("store").no_binary_name(true));
    let flags = command.try_get_matches_from(arguments).and_then(|matches| StoreFlags::from_arg_matches(&matches));
    let flags = flags.map_err(|error| faults.push(&[], error.to_string())).ok();
    let store = flags.and_then(|flags| flags.parse(&StoreEnvironment::read(), &mut faults));
    faults.finish(store)
}

impl StoreFlags {
    /// `None`: a fault was added.
    pub fn parse(&self, environment: &StoreEnvironment, faults: &mut Faults) -> Option<Arc<dyn Store>> {
        self.lock.parse(&self.cluster.kubeconfig, environment, faults)
    }

    /// The same for a command that only reads. A wrong store does no harm then, so the variables of others are ignored.
    /// It waits for a kubeconfig's credential plugin.
    pub fn parse_to_read(&self, environment: &StoreEnvironment, faults: &mut Faults) -> Option<Arc<dyn Store>> {
        let environment = &StoreEnvironment { runs_credential_plugin: true, ..environment.clone() };
        self.lock.parse_refusing(Setting::is_typed, &self.cluster.kubeconfig, environment, faults)
    }

    /// The flags that choose a store or reach it: all but the election's name and namespace.
    pub fn of_stores(&self) -> Vec<&Setting> {
        let mut all: Vec<_> = self.lock.stores.all().into_iter().map(|store| store.settings()).collect();
        // Messages name the first that is set. The default store needs no `--lock`, so its flags come before that.
        all.insert(1, vec![&self.lock.lock]);
        all.push(vec![&self.cluster.kubeconfig]);
        all.concat()
    }

    /// The flags with which another command reaches the lock of this election, as words for a shell. Variables are left
    /// out, because they can contain a password.
    pub fn of_lock(&self, election: &ElectionName) -> String {
        let typed = self.of_stores().into_iter().filter(|flag| flag.is_typed());
        let typed = typed.flat_map(|flag| flag.texts().map(move |text| format!(" {flag} {}", shell_word(text))));
        std::iter::once(election.flags()).chain(typed).collect()
    }

    /// The flags that say where a store is.
    pub fn addresses(&self) -> Vec<&Setting> {
        self.lock.stores.all().into_iter().filter_map(StoreSettings::address).collect()
    }
}

impl LockFlags {
    /// The election, its lock, and how to reach the lock. `None`: a fault was added.
    pub fn parse(
        &self,
        kubeconfig: &Flag<PathBuf>,
        environment: &StoreEnvironment,
        faults: &mut Faults,
    ) -> Option<Arc<dyn Store>> {
        self.refuse_guesses(kubeconfig, environment, faults);
        self.parse_refusing(Setting::is_set, kubeconfig, environment, faults)
    }

    /// Adds a fault wherever a default would take the place of what the other replicas most likely have. Every command
    /// that changes a lock needs this.
    pub fn refuse_guesses(&self, kubeconfig: &Setting, environment: &StoreEnvironment, faults: &mut Faults) {
        let mut own = self.clone();
        let names: Vec<&Setting> = own.lock_names().into_iter().map(|flag| &*flag).collect();
        let addresses = self.stores.all().into_iter().filter_map(StoreSettings::address);
        for flag in [&*self.election, &*self.lock, kubeconfig].into_iter().chain(names).chain(addresses) {
            faults.refuse_near_misses(flag, &[], &environment.variables);
        }
        faults.refuse_near_misses(&self.namespace, &[NAMESPACE_ALIAS], &environment.variables);
        let is_named = self.namespace.is_set() || self.stores.etcd.lock_key.is_set();
        if environment.in_cluster && !is_named && !environment.namespace_file.exists() {
            faults.missing(
                &self.namespace,
                "this container has no service account token to read it from, so set it to the namespace that the other \
                 replicas use: their pod's if they have a token, or else \"default\"",
            );
        }
    }

    /// `is_refused` judges the flags of the stores that are not chosen.
    fn parse_refusing(
        &self,
        is_refused: fn(&Setting) -> bool,
        kubeconfig: &Flag<PathBuf>,
        environment: &StoreEnvironment,
        faults: &mut Faults,
    ) -> Option<Arc<dyn Store>> {
        let mut own = self.stores.clone();
        let mut stores = own.all_mut();
        // The faults of the default store come last.
        stores.rotate_left(1);
        for lock_name in stores.iter_mut().filter_map(|store| store.lock_name()) {
            drop_lock_of_other_election(lock_name, self, &environment.election, faults);
        }
        let kind = self.parse_kind(faults);
        let name = self.parse_name(environment, faults);
        let kind = kind?;
        let (chosen, others): (Vec<_>, Vec<_>) =
            stores.into_iter().partition(|store| store.kinds().iter().any(|it| it.word == kind));
        for other in others {
            let Some(why) = other.refusal(kind) else { continue };
            for flag in other.settings().into_iter().filter(|flag| is_refused(flag)) {
                faults.refuse_if_set(&[flag, &self.lock], &why);
            }
        }
        let Self { lock, election, namespace, .. } = self;
        let request = StoreRequest { kind, name: name.as_ref(), lock, election, namespace, kubeconfig, environment };
        chosen.first().expect("each kind has its store").parse(&request, faults)
    }

    /// The flags that give a lock another name than that of its election.
    pub fn lock_names(&mut self) -> Vec<&mut Setting> {
        self.stores.all_mut().into_iter().filter_map(|store| Some(store.lock_name()?.flag)).collect()
    }

    fn parse_kind(&self, faults: &mut Faults) -> Option<&'static str> {
        if let Some(kind) = faults.read(&self.lock).ok()? {
            return Some(kind);
        }
        let stores = self.stores.all();
        let (default, others) = stores.split_first().expect("there are stores");
        let mut named =
            others.iter().filter_map(|store| Some((store.address().filter(|flag| flag.is_typed())?, store)));
        match (named.next(), named.next()) {
            (None, _) => Some(default.kinds()[0].word),
            (Some((_, store)), None) => Some(store.kinds()[0].word),
            (Some((one, _)), Some((other, _))) => {
                faults.push_conflict(one, other);
                None
            }
        }
    }

    fn parse_name(&self, environment: &StoreEnvironment, faults: &mut Faults) -> Option<ElectionName> {
        let name = faults.read(&self.election);
        if name == Ok(None) {
            faults.missing(&self.election, "name the election, for example --election web");
        }
        let namespace = faults.read(&self.namespace).ok()?;
        let namespace =
            namespace.or_else(|| default_namespace(&self.namespace, &environment.namespace_file, faults))?;
        Some(ElectionName { name: name.ok()??, namespace })
    }
}

/// If the file exists but cannot be read, that is a fault: a guess could put two replicas into two elections.
fn default_namespace(flag: &Setting, file: &Path, faults: &mut Faults) -> Option<String> {
    // A namespace has at most 63 bytes, so this is enough to refuse a longer text.
    const BYTES_MAX: u64 = 256;
    let why = match File::open(file).and_then(|file| io::read_to_string(file.take(BYTES_MAX))) {
        Ok(text) => match check_namespace(text.trim()) {
            Ok(()) => return Some(text.trim().to_owned()),
            Err(why) => format!("{:?}, its default from the service account, {why}", text.trim()),
        },
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            return Some("default".into());
        }
        Err(error) => format!("{}, which holds its default, cannot be read: {error}", redacted_path(file)),
    };
    faults.push(&[], format!("{flag}: is missing, and {why}; set {flag}"));
    None
}
