//! `bellwether status`.

use clap::Args;

use super::Switch as _;
use crate::settings::client::ApiFlags;
use crate::stores::settings::{EtcdFlags, KindFlags, LockFlags};

/// All flags of `bellwether status`.
#[derive(Args, Clone, Debug, Default)]
pub struct StatusFlags {
    /// List all elections of the store, with their leaders and jobs. --namespace limits the list. In etcd it has only
    /// the elections with the default --lock-key
    #[arg(long)]
    pub all: bool,

    /// Where to read. api: a running sidecar. store: the store of the lock, with the flags below [default: store when
    /// --all or a flag of a store is on the command line, else api; with only --lock, a sidecar and then the store]
    #[arg(long, value_name = "SOURCE", env = "BELLWETHER_FROM")]
    pub from: Option<String>,

    /// table or json [default: table]
    #[arg(long, short, value_name = "FORMAT", env = "BELLWETHER_OUTPUT")]
    pub output: Option<String>,

    /// Exit with 1 if there is no leader, or if it is not known. With --all: if that holds for any election [default: false]
    #[arg(long, env = "BELLWETHER_REQUIRE_LEADER", switch())]
    pub require_leader: Option<String>,

    /// The address of the local API.
    #[command(flatten)]
    pub api: ApiFlags,

    /// How long to wait for an answer [default: 1s; from each server of a store 3s]
    #[arg(long, value_name = "DURATION", env = "BELLWETHER_TIMEOUT")]
    pub timeout: Option<String>,

    /// Which election.
    #[command(flatten)]
    pub lock: LockFlags,

    /// Which store.
    #[command(flatten)]
    pub kind: KindFlags,

    /// How to reach etcd.
    #[command(flatten)]
    pub etcd: EtcdFlags,

    /// The kubeconfig file for the API server [default: the pod's service account]
    #[arg(long, value_name = "FILE", env = "BELLWETHER_KUBECONFIG", help_heading = "Kubernetes")]
    pub kubeconfig: Option<String>,
}
