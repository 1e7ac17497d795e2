//! Where settings came from: the command line or the environment.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use super::compat::NAIS_VARIABLES;
use super::text::clean;

/// What every environment variable of Bellwether starts with.
pub const VARIABLE_PREFIX: &str = "BELLWETHER_";
/// The password for etcd. It has a variable and no flag, because every user of the machine can read command lines.
pub const PASSWORD_VARIABLE: &str = "BELLWETHER_ETCD_PASSWORD";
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

/// The flags that were set by the environment, each with its variable.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sources(BTreeMap<String, String>);

impl Sources {
    /// Takes the flags that the environment set, for example `--lease-ttl`.
    pub fn new(flags: impl IntoIterator<Item = String>) -> Self {
        Self(flags.into_iter().map(|flag| (flag.clone(), variable(&flag))).collect())
    }

    /// Adds a flag that was set by a variable with another name.
    pub(super) fn add(&mut self, flag: &str, variable: &str) {
        self.0.insert(flag.to_owned(), variable.to_owned());
    }

    /// The variable that set this flag, if one did.
    #[must_use]
    pub fn variable_of(&self, flag: &str) -> Option<String> {
        self.0.get(flag).cloned()
    }

    /// The value, cleaned as [`text`](super::text) describes. An empty environment variable counts as not set.
    #[must_use]
    pub fn value<'a>(&self, flag: &str, given: Option<&'a String>) -> Option<&'a str> {
        self.unless_unset(flag, clean(given?))
    }

    /// The same, but the value is not cleaned.
    pub(super) fn raw_value<'a>(&self, flag: &str, given: Option<&'a String>) -> Option<&'a str> {
        self.unless_unset(flag, given?)
    }

    fn unless_unset<'a>(&self, flag: &str, text: &'a str) -> Option<&'a str> {
        Some(text).filter(|text| !(text.is_empty() && self.0.contains_key(flag)))
    }

    /// The values of a flag that can be repeated; an empty environment variable counts as none.
    #[must_use]
    pub fn values<'a>(&self, flag: &str, given: &'a [String]) -> Vec<&'a str> {
        given.iter().filter_map(|text| self.value(flag, Some(text))).collect()
    }
}

/// What the configuration depends on besides the flags: host name, files and variables of this process.
#[derive(Clone)]
pub struct ProcessEnvironment {
    /// `BELLWETHER_ETCD_PASSWORD`
    pub password: Option<OsString>,
    /// The host name: the pod's name, in Kubernetes.
    pub host_name: String,
    /// The path of the file that holds the pod's namespace. The file may be missing.
    pub namespace_file: PathBuf,
    /// The path of the file that holds the pod's token for the API server. The file may be missing.
    pub token_file: PathBuf,
    /// Whether this is a container in Kubernetes.
    pub in_cluster: bool,
    /// The variables of nais' elector that are set, for example `ELECTOR_HTTP`.
    pub elector: Vec<(&'static str, String)>,
}

impl ProcessEnvironment {
    /// Reads them for this process.
    #[must_use]
    pub fn read() -> Self {
        Self {
            password: std::env::var_os(PASSWORD_VARIABLE).filter(|password| !password.is_empty()),
            host_name: nix::unistd::gethostname().unwrap_or_default().to_string_lossy().into_owned(),
            namespace_file: Path::new(NAMESPACE_FILE).to_owned(),
            token_file: Path::new(TOKEN_FILE).to_owned(),
            elector: set_variables(NAIS_VARIABLES.map(|(variable, _)| variable)),
            in_cluster: std::env::var_os(API_SERVER_VARIABLE).is_some_and(|host| !host.is_empty()),
        }
    }
}

/// The variables that are set and not empty. Values that are not UTF-8 are ignored, because none of them can be valid.
fn set_variables(names: impl IntoIterator<Item = &'static str>) -> Vec<(&'static str, String)> {
    names
        .into_iter()
        .filter_map(|name| Some((name, std::env::var(name).ok().filter(|value| !value.is_empty())?)))
        .collect()
}

#[cfg(test)]
impl ProcessEnvironment {
    /// The host `web-0`, which is not in Kubernetes.
    pub(super) fn outside_a_cluster() -> Self {
        Self {
            password: None,
            host_name: "web-0".into(),
            namespace_file: "/nonexistent/namespace".into(),
            token_file: "/nonexistent/token".into(),
            in_cluster: false,
            elector: Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_variable_counts_as_not_set_but_an_empty_flag_does_not() {
        let from_environment = Sources::new(["--election".into()]);
        assert_eq!(from_environment.value("--election", Some(&String::new())), None);
        assert_eq!(from_environment.value("--election", Some(&"web".into())), Some("web"));
        assert_eq!(Sources::default().value("--election", Some(&String::new())), Some(""));
    }
}
