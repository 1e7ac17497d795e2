//! The variables and files of this process that settings depend on.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use super::variable_names::VariableNames;

/// What every environment variable of Bellwether starts with.
pub const VARIABLE_PREFIX: &str = "BELLWETHER_";
/// The password for etcd. It has a variable and no flag, because every user of the machine can read command lines.
pub const PASSWORD_VARIABLE: &str = "BELLWETHER_ETCD_PASSWORD";
/// `<namespace>/<election> <lock>` of the leader that has started this process. A script may have changed the others.
pub const LOCK_OWNER_VARIABLE: &str = "BELLWETHER_LOCK_OWNER";
/// The file in which Kubernetes gives a container the namespace of its pod.
const NAMESPACE_FILE: &str = "/var/run/secrets/kubernetes.io/serviceaccount/namespace";
/// Where Kubernetes mounts the token of a container's service account.
const TOKEN_FILE: &str = "/var/run/secrets/kubernetes.io/serviceaccount/token";
/// The address of the API server. Kubernetes sets this variable in every container.
const API_SERVER_VARIABLE: &str = "KUBERNETES_SERVICE_HOST";

/// The environment variable of a flag: `--lease-ttl` is `BELLWETHER_LEASE_TTL`.
#[must_use]
pub fn variable(flag: &str) -> String {
    format!("{VARIABLE_PREFIX}{}", flag.trim_start_matches('-').replace('-', "_").to_ascii_uppercase())
}

/// What the settings of the stores depend on besides the flags: files and variables of this process.
#[derive(Clone)]
pub struct StoreEnvironment {
    /// `BELLWETHER_ETCD_PASSWORD`
    pub password: Option<OsString>,
    /// The path of the file that holds the pod's namespace. The file may be missing.
    pub namespace_file: PathBuf,
    /// The path of the file that holds the pod's token for the API server. The file may be missing.
    pub token_file: PathBuf,
    /// Whether this is a container in Kubernetes.
    pub in_cluster: bool,
    /// The election that the variables name, even if flags name another.
    pub election: ElectionVariables,
    /// The variables that are set.
    pub variables: VariableNames,
    /// Whether a kubeconfig's credential plugin is run. It can hang, so a process that must renew a lock refuses it.
    pub runs_credential_plugin: bool,
}

impl StoreEnvironment {
    /// Reads them for this process.
    #[must_use]
    pub fn read() -> Self {
        Self {
            password: std::env::var_os(PASSWORD_VARIABLE).filter(|password| !password.is_empty()),
            namespace_file: Path::new(NAMESPACE_FILE).to_owned(),
            token_file: Path::new(TOKEN_FILE).to_owned(),
            in_cluster: std::env::var_os(API_SERVER_VARIABLE).is_some_and(|host| !host.is_empty()),
            election: ElectionVariables::read(text_of),
            variables: VariableNames::read(),
            runs_credential_plugin: false,
        }
    }
}

/// The variables that name an election.
#[derive(Clone, Default)]
pub struct ElectionVariables {
    /// `BELLWETHER_ELECTION`
    pub name: Option<String>,
    /// `BELLWETHER_NAMESPACE`
    pub namespace: Option<String>,
    /// The lock's variable is still as a leader has set it for its command or hook. Then the names are the leader's.
    pub are_inherited: bool,
}

impl ElectionVariables {
    fn read(text_of: impl Fn(&str) -> Option<String>) -> Self {
        let inherited = text_of(LOCK_OWNER_VARIABLE).and_then(|owner| {
            let (election, lock) = owner.split_once(' ')?;
            let (namespace, name) = election.split_once('/')?;
            let is_set = |flag| text_of(&variable(flag)).is_some_and(|value| value == lock);
            let (name, namespace) = (Some(name.to_owned()), Some(namespace.to_owned()));
            (is_set("--lock-key") || is_set("--lease-name")).then_some(Self { name, namespace, are_inherited: true })
        });
        inherited.unwrap_or_else(|| Self {
            name: text_of(&variable("--election")),
            namespace: text_of(&variable("--namespace")),
            are_inherited: false,
        })
    }
}

/// The value of a variable that is set and not empty. A value that is not UTF-8 is ignored, because it cannot be valid.
pub fn text_of(variable: &str) -> Option<String> {
    std::env::var(variable).ok().filter(|value| !value.is_empty())
}
