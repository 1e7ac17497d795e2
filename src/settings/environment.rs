//! What the configuration depends on besides the flags.

use std::net::IpAddr;

use bellwether_process::input::{StoreEnvironment, text_of};

use crate::survey::TrialEtcd;

/// The election's label of this pod, from the downward API. It has no flag, because an empty value has a meaning.
pub const POD_ELECTION_VARIABLE: &str = "BELLWETHER_POD_ELECTION";
/// The name of this pod's Job, from the downward API. It is empty in other pods.
pub const POD_JOB_VARIABLE: &str = "BELLWETHER_POD_JOB";
/// This pod's address, from the downward API. With it and the node's address, a deputy is the default.
pub const POD_IP_VARIABLE: &str = "BELLWETHER_POD_IP";
/// The address of this pod's node, from the downward API.
pub const NODE_IP_VARIABLE: &str = "BELLWETHER_NODE_IP";
/// The chart sets this if the store is its trial etcd: to the commands for a loss of its data, or to nothing.
pub const TRIAL_ETCD_VARIABLE: &str = "BELLWETHER_TRIAL_ETCD_RECOVERY";
/// The value of `--failover-time` for no deputy.
pub(super) const FAILOVER_TIME_OFF: &str = "off";
/// The variable of a sidecar's `--session-ttl`.
pub(super) const SESSION_TTL_VARIABLE: &str = "BELLWETHER_SESSION_TTL";

/// Host name, files and variables of this process.
#[derive(Clone)]
#[expect(clippy::struct_excessive_bools, reason = "each is a variable of its own")]
pub struct ProcessEnvironment {
    /// The part that the stores need.
    pub store: StoreEnvironment,
    /// The host name: the pod's name, in Kubernetes.
    pub host_name: String,
    /// The text of `BELLWETHER_POD_ELECTION`, which can be empty.
    pub pod_election: Option<String>,
    /// Whether `BELLWETHER_POD_JOB` names a Job.
    pub pod_is_of_job: bool,
    /// The texts of `BELLWETHER_POD_IP` and `BELLWETHER_NODE_IP`, if both are set.
    pub pod_and_node_ip: Option<(String, String)>,
    /// What `BELLWETHER_TRIAL_ETCD_RECOVERY` says.
    pub trial_etcd: Option<TrialEtcd>,
    /// Whether this is a command or a hook of bellwether. `BELLWETHER_EPOCH` then belongs to that term.
    pub has_term: bool,
    /// Whether `BELLWETHER_FAILOVER_TIME` asks for a deputy.
    pub has_failover_time: bool,
    /// Whether `BELLWETHER_COMMAND_HEALTH` is set.
    pub has_command_health: bool,
    /// The text of `BELLWETHER_SESSION_TTL`.
    pub session_ttl: Option<String>,
    /// Reads the IP addresses of all network interfaces.
    pub own_ips: fn() -> Vec<IpAddr>,
    /// Reads a variable of nais' elector, for example `ELECTOR_HTTP`.
    pub elector_variable: fn(&str) -> Option<String>,
}

impl ProcessEnvironment {
    /// Reads them for this process.
    #[must_use]
    pub fn read() -> Self {
        Self {
            store: StoreEnvironment::read(),
            host_name: nix::unistd::gethostname().unwrap_or_default().to_string_lossy().into_owned(),
            pod_election: std::env::var(POD_ELECTION_VARIABLE).ok(),
            pod_is_of_job: text_of(POD_JOB_VARIABLE).is_some(),
            pod_and_node_ip: text_of(POD_IP_VARIABLE).zip(text_of(NODE_IP_VARIABLE)),
            trial_etcd: std::env::var_os(TRIAL_ETCD_VARIABLE)
                .map(|_| TrialEtcd { recovery: text_of(TRIAL_ETCD_VARIABLE) }),
            has_term: text_of("BELLWETHER_TERM").is_some(),
            has_failover_time: text_of("BELLWETHER_FAILOVER_TIME").is_some_and(|time| time != FAILOVER_TIME_OFF),
            has_command_health: text_of("BELLWETHER_COMMAND_HEALTH").is_some(),
            session_ttl: text_of(SESSION_TTL_VARIABLE),
            own_ips,
            elector_variable: text_of,
        }
    }
}

/// Empty if the system does not tell them.
fn own_ips() -> Vec<IpAddr> {
    let addresses = nix::ifaddrs::getifaddrs().into_iter().flatten().filter_map(|interface| interface.address);
    addresses
        .filter_map(|address| {
            let v4 = address.as_sockaddr_in().map(|v4| v4.ip().into());
            v4.or_else(|| address.as_sockaddr_in6().map(|v6| v6.ip().into()))
        })
        .collect()
}
