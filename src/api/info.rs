//! What the responses say about the configuration of this sidecar.

use bellwether_election::Participation;
use bellwether_types::ids::Identity;
use bellwether_types::timings::Timings;

use super::config::{Compat, HttpConfig};
use crate::driver::ElectionConfig;

/// The parts of answers that do not change while the process runs.
#[derive(Clone, Debug)]
pub struct SidecarInfo {
    /// The identity of this candidate.
    pub identity: Identity,
    /// `<namespace>/<election>`
    pub election: String,
    /// Whether it is a candidate or an observer.
    pub part: Participation,
    /// Its pod is a copy by `kubectl debug`, which must do no work.
    pub is_copy: bool,
    /// The timings.
    pub timings: Timings,
    /// What the default deputy has given way to.
    pub why_no_deputy: Option<String>,
    /// The URLs of `--etcd-endpoints`, without credentials.
    pub endpoints: Vec<String>,
    /// `--lock` and the place of its record, unless the lock is in etcd or is a Lease.
    pub record: Option<(&'static str, String)>,
    /// `--allow-remote-resign`
    pub allow_remote_resign: bool,
    /// `--compat`
    pub compat: Option<Compat>,
}

impl SidecarInfo {
    /// Takes these parts from the configuration.
    #[must_use]
    pub fn of(
        config: &ElectionConfig,
        http: &HttpConfig,
        compat: Option<Compat>,
        is_copy: bool,
        why_no_deputy: Option<String>,
    ) -> Self {
        Self {
            identity: config.identity.clone(),
            election: config.name().to_string(),
            part: config.part,
            is_copy,
            timings: config.timings,
            why_no_deputy,
            endpoints: config.lock().endpoints().iter().map(|url| without_credentials(url)).collect(),
            record: config.lock().record().map(|(lock, place)| (lock, place.to_owned())),
            allow_remote_resign: http.allow_remote_resign,
            compat,
        }
    }
}

/// Turns `https://user:password@host:2379` into `https://host:2379`. The configuration refuses such URLs. If one gets
/// through nevertheless, its credentials are not shown.
fn without_credentials(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else { return url.to_owned() };
    let (authority, path) = rest.find('/').map_or((rest, ""), |at| rest.split_at(at));
    let host = authority.rsplit_once('@').map_or(authority, |(_, host)| host);
    format!("{scheme}://{host}{path}")
}

#[cfg(test)]
mod tests {
    use super::without_credentials;

    #[test]
    fn urls_are_shown_without_credentials() {
        assert_eq!(without_credentials("https://etcd-0:2379"), "https://etcd-0:2379");
        assert_eq!(without_credentials("https://root:s3cret@etcd-0:2379"), "https://etcd-0:2379");
        assert_eq!(without_credentials("http://a:b@c@etcd-0:2379/x@y"), "http://etcd-0:2379/x@y");
    }
}
