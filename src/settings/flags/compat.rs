//! The flags for users who replace another sidecar.

use clap::Args;

use super::Switch as _;

/// How to replace another sidecar.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "In place of another sidecar")]
pub struct CompatFlags {
    /// Answer like another sidecar, and accept its flags: leader-elector, instana or nais. See docs/migration.md for
    /// what stays and what changes [default: none]
    #[arg(long, value_name = "SIDECAR", env = "BELLWETHER_COMPAT")]
    pub compat: Option<String>,

    /// Accepted with --compat leader-elector and instana, without effect: --lock chooses where the election is
    #[arg(long, env = "BELLWETHER_USE_CLUSTER_CREDENTIALS", hide = true, switch())]
    pub use_cluster_credentials: Option<String>,

    /// Accepted with --compat leader-elector and instana, without effect: no candidate claims a lock that is still held
    #[arg(long, env = "BELLWETHER_INITIAL_WAIT", hide = true, switch())]
    pub initial_wait: Option<String>,

    /// Accepted with --compat nais: the same as --telemetry
    #[arg(long, value_name = "ADDRESS", env = "BELLWETHER_PROBE_ADDRESS", hide = true)]
    pub probe_address: Option<String>,

    /// Accepted with --compat nais: the same as --probe-address
    #[arg(long, value_name = "ADDRESS", env = "BELLWETHER_METRICS_ADDRESS", hide = true)]
    pub metrics_address: Option<String>,
}
