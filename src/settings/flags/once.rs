//! `bellwether once`.

use std::ffi::OsString;

use clap::Args;

use super::Switch as _;
use crate::settings::client::ApiFlags;
use crate::stores::settings::{EtcdFlags, KindFlags, LockFlags};

/// All flags of `bellwether once`.
#[derive(Args, Clone, Debug, Default)]
pub struct OnceFlags {
    /// The name of the job, the same on all machines: up to 63 lower-case letters, digits, '-' and '_'
    #[arg(value_name = "JOB")]
    pub job: String,

    /// When the job runs: the five fields of its line in the crontab, in quotes, or a name such as @daily
    #[arg(long, value_name = "SCHEDULE", env = "BELLWETHER_SCHEDULE")]
    pub schedule: Option<String>,

    /// The time zone of the schedule, such as Europe/Berlin [default: that of this machine]
    #[arg(long, value_name = "ZONE", env = "BELLWETHER_TIMEZONE")]
    pub timezone: Option<String>,

    /// Instead of --schedule: how often the job runs, such as 90s or 1d. A start is a new run if half of that has
    /// passed, so a late start can use up the next run
    #[arg(long, value_name = "DURATION", env = "BELLWETHER_EVERY")]
    pub every: Option<String>,

    /// Run the last scheduled time once more. The next one is not affected
    #[arg(long)]
    pub again: bool,

    /// Stop the command after this time, and exit with 124 [default: no limit]
    #[arg(long, value_name = "DURATION", env = "BELLWETHER_MAX_RUN")]
    pub max_run: Option<String>,

    /// The exit code if another start has the run: 0 to 255 [default: 0]
    #[arg(long, value_name = "NUMBER", env = "BELLWETHER_SKIPPED_EXIT_CODE")]
    pub skipped_exit_code: Option<String>,

    /// If the machine that runs the command dies, another machine runs the command again, from its beginning. With this
    /// flag, an outage of the store stops the command, and it starts again afterwards [default: false]
    #[arg(long, env = "BELLWETHER_TAKE_OVER", switch())]
    pub take_over: Option<String>,

    /// How long to retry if the store or the sidecar does not answer [default: 1m]
    #[arg(long, value_name = "DURATION", env = "BELLWETHER_WAIT")]
    pub wait: Option<String>,

    /// Run no command, but delete the record of the job: its next run may start at once
    #[arg(long)]
    pub forget: bool,

    /// Where to ask. api: a running sidecar. store: the store of the lock, with the flags below [default: store when
    /// --etcd-endpoints, --lock, --lock-dir or --postgres-url is on the command line, else api]
    #[arg(long, value_name = "SOURCE", env = "BELLWETHER_FROM")]
    pub from: Option<String>,

    /// The address of the local API.
    #[command(flatten)]
    pub api: ApiFlags,

    /// How long the run stays with this machine after its last renewal: whole seconds, 2s to 1h [default: 15s]
    #[arg(long, value_name = "DURATION", env = "BELLWETHER_LEASE_TTL")]
    pub lease_ttl: Option<String>,

    /// The name of this machine, unique in the election [default: the host name]
    #[arg(long, value_name = "NAME", env = "BELLWETHER_IDENTITY")]
    pub identity: Option<String>,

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

    /// The command to run, with its arguments
    #[arg(last = true, value_name = "COMMAND", help_heading = "Arguments")]
    pub command: Vec<OsString>,
}
