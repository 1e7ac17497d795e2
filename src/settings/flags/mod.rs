//! The flags that several subcommands or parts of the configuration need, grouped as `--help` shows them.
//!
//! Every value is text here. The configuration parses it, so that all faults are reported at once.

#![expect(clippy::doc_markdown, reason = "these comments are shown on a terminal, where backticks are noise")]

use std::ffi::OsString;

use clap::{Arg, Args};

mod application;
mod compat;
mod leader_port;
mod once;
mod status;

use crate::stores::settings::{EtcdFlags, KindFlags, LockFlags};

pub use application::{AppHealthFlags, PartFlags};
pub use compat::CompatFlags;
pub use leader_port::LeaderPortFlags;
pub use once::OnceFlags;
pub use status::StatusFlags;

/// Adds `#[arg(switch())]` to the attributes of clap.
pub(crate) trait Switch {
    /// The flag is written `--flag`, `--flag=true` or `--flag=false`.
    fn switch(self) -> Self;
}

impl Switch for Arg {
    fn switch(self) -> Self {
        self.value_name("true|false").num_args(0..=1).require_equals(true).default_missing_value("true")
    }
}

/// All flags of `bellwether run`.
#[derive(Args, Clone, Debug, Default)]
pub struct RunFlags {
    /// Which lock.
    #[command(flatten)]
    pub lock: LockFlags,
    /// Which kind of lock.
    #[command(flatten)]
    pub kind: KindFlags,
    /// This candidate.
    #[command(flatten)]
    pub candidate: CandidateFlags,
    /// Whether it may lead.
    #[command(flatten)]
    pub part: PartFlags,
    /// How to reach etcd.
    #[command(flatten)]
    pub etcd: EtcdFlags,
    /// The timings.
    #[command(flatten)]
    pub timings: TimingFlags,
    /// How to check the application's health.
    #[command(flatten)]
    pub app_health: AppHealthFlags,
    /// The addresses to listen on.
    #[command(flatten)]
    pub http: HttpFlags,
    /// The leader port.
    #[command(flatten)]
    pub leader_port: LeaderPortFlags,
    /// What runs only while this candidate leads.
    #[command(flatten)]
    pub work: WorkFlags,
    /// How to replace another sidecar.
    #[command(flatten)]
    pub compat: CompatFlags,
    /// The pod's label and events.
    #[command(flatten)]
    pub kubernetes: KubernetesFlags,
    /// What is saved for the next process.
    #[command(flatten)]
    pub state: StateFlags,
    /// The log.
    #[command(flatten)]
    pub log: LogFlags,
}

/// This candidate.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Election")]
pub struct CandidateFlags {
    /// The name of this replica, unique in the election [default: the host name, which is the pod's name]
    #[arg(long, value_name = "NAME", env = "BELLWETHER_IDENTITY", visible_alias = "id")]
    pub identity: Option<String>,

    /// Raise this number on every sidecar after the lock's store was restored, wiped or changed. Then (epoch, term)
    /// still only grows [default: 0]
    #[arg(long, value_name = "NUMBER", env = "BELLWETHER_EPOCH")]
    pub epoch: Option<String>,

    /// The revision of this pod's workload, from the pod's label pod-template-hash (Deployment) or
    /// controller-revision-hash (StatefulSet, DaemonSet). Pods of the newest revision claim the lock first, so a
    /// rolling update changes the leader at most twice [default: unknown]
    #[arg(long, value_name = "TEXT", env = "BELLWETHER_POD_REVISION")]
    pub pod_revision: Option<String>,

    /// From 0 to 1000. When the lock is free, the healthy candidate with the highest priority claims it first. A newer
    /// --pod-revision counts more [default: 0]
    #[arg(long, value_name = "NUMBER", env = "BELLWETHER_PRIORITY")]
    pub priority: Option<String>,

    /// A leader hands over to a candidate with a higher --priority that has been ready for this long: 1s to 24h. Set it
    /// on all replicas [default: off, the leader stays]
    #[arg(long, value_name = "DURATION", env = "BELLWETHER_PREFER_AFTER")]
    pub prefer_after: Option<String>,
}

/// The timings.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Timings (written as 15s, 500ms, 1m30s)")]
pub struct TimingFlags {
    /// How long the lock stays after the last renewal: whole seconds, 2s to 1h. With a lock in etcd and less than 8s,
    /// the leader loses its lease whenever the etcd members elect their own leader [default: 15s]
    #[arg(long, value_name = "DURATION", env = "BELLWETHER_LEASE_TTL", visible_alias = "ttl")]
    pub lease_ttl: Option<String>,

    /// The time from one renewal to the next. Two attempts must fit into the lease: interval + 2 × attempt timeout +
    /// margin ≤ TTL [default: a third of the TTL, 5s]
    #[arg(long, value_name = "DURATION", env = "BELLWETHER_KEEPALIVE_INTERVAL")]
    pub keepalive_interval: Option<String>,

    /// How long one attempt to renew may take [default: a sixth of the TTL, at most 3s: 2s500ms]
    #[arg(long, value_name = "DURATION", env = "BELLWETHER_ATTEMPT_TIMEOUT")]
    pub attempt_timeout: Option<String>,

    /// A leader that cannot renew stops leading this long before its lease ends, because clocks run at different rates
    /// [default: a fifth of the TTL, at least 500ms: 3s]
    #[arg(long, value_name = "DURATION", env = "BELLWETHER_SAFETY_MARGIN")]
    pub safety_margin: Option<String>,

    /// With a lock in etcd: how long a leader still leads after it has lost the connection to etcd, but never longer
    /// than its lease. 0s: not at all [default: 5s]
    #[arg(long, value_name = "DURATION", env = "BELLWETHER_RECONNECT_WINDOW")]
    pub reconnect_window: Option<String>,

    /// How long an application may rely on a 200, at most. A release of the lock waits until that time is over
    /// [default: 1s]
    #[arg(long, value_name = "DURATION", env = "BELLWETHER_ANSWER_VALIDITY")]
    pub answer_validity: Option<String>,

    /// How long a release of the lock may wait for earlier answers to expire and for the application [default: 10s]
    #[arg(long, value_name = "DURATION", env = "BELLWETHER_DRAIN_TIMEOUT")]
    pub drain_timeout: Option<String>,
}

/// The addresses to listen on.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Local API and telemetry")]
pub struct HttpFlags {
    /// The addresses where the application asks who leads: <ip>:<port>, localhost:<port> or unix:<path>. Separate them
    /// with commas, or repeat the flag [default: localhost:4040, IPv4 and, where there is one, IPv6]
    #[arg(long, value_name = "ADDRESS,…", env = "BELLWETHER_HTTP")]
    pub http: Vec<String>,

    /// Accept POST /resign, POST /once/<job> and DELETE /once/<job> from other machines too [default: only from
    /// loopback and unix sockets]
    #[arg(long, env = "BELLWETHER_ALLOW_REMOTE_RESIGN", switch())]
    pub allow_remote_resign: Option<String>,

    /// The address of /livez, /readyz and /metrics [default: 0.0.0.0:4041]
    #[arg(long, value_name = "ADDRESS", env = "BELLWETHER_TELEMETRY")]
    pub telemetry: Option<String>,
}

/// What runs only while this candidate leads.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Work: what runs only while this candidate leads")]
pub struct WorkFlags {
    /// Command line for /bin/sh. It runs when this candidate becomes the leader, before the command. If it does not
    /// exit with 0 in time, this candidate gives up the leadership
    #[arg(long, value_name = "COMMAND LINE", env = "BELLWETHER_ON_LEAD")]
    pub on_lead: Option<String>,

    /// Command line for /bin/sh. It runs when this candidate no longer leads: after the command has ended, and before
    /// the lock is released
    #[arg(long, value_name = "COMMAND LINE", env = "BELLWETHER_ON_STAND_DOWN")]
    pub on_stand_down: Option<String>,

    /// How long --on-lead and --on-stand-down may each take before they are stopped [default: 10s]
    #[arg(long, value_name = "DURATION", env = "BELLWETHER_HOOK_TIMEOUT")]
    pub hook_timeout: Option<String>,

    /// How long the command and the hooks may take to end after SIGTERM, before SIGKILL. Every lease keeps this time in
    /// reserve, so that they have ended before another candidate can lead. Interval + 2 × attempt timeout + stop
    /// timeout + margin ≤ TTL [default: the rest of the TTL, at most 10s: 2s]
    #[arg(long, value_name = "DURATION", env = "BELLWETHER_STOP_TIMEOUT")]
    pub stop_timeout: Option<String>,
}

/// All flags of `bellwether exec`.
#[derive(Args, Clone, Debug)]
pub struct ExecFlags {
    /// All of `bellwether run`.
    #[command(flatten)]
    pub run: RunFlags,
    /// The command.
    #[command(flatten)]
    pub command: CommandFlags,
}

/// The command of `bellwether exec`.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Work: what runs only while this candidate leads")]
pub struct CommandFlags {
    /// What happens when the command ends by itself. never: bellwether stands down and exits with the command's exit
    /// code. on-failure: the same after exit code 0, otherwise the command runs again. always: the command runs again
    /// [default: never]
    #[arg(long, value_name = "POLICY", env = "BELLWETHER_RESTART")]
    pub restart: Option<String>,

    /// The command that runs only while this candidate leads, with its arguments
    #[arg(last = true, required = true, value_name = "COMMAND", help_heading = "Arguments")]
    pub command: Vec<OsString>,
}

/// The pod's label and events.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Kubernetes: the pod's label and events")]
pub struct KubernetesFlags {
    /// Label the pod with the role of this candidate: auto, on or off. auto is on in a pod with a mounted service
    /// account token, and with --kubeconfig; outside a pod, --lock lease also needs --pod-name for that [default: auto]
    #[arg(long, value_name = "MODE", env = "BELLWETHER_POD_LABEL")]
    pub pod_label: Option<String>,

    /// The kubeconfig file for the API server [default: the pod's service account]
    #[arg(long, value_name = "FILE", env = "BELLWETHER_KUBECONFIG")]
    pub kubeconfig: Option<String>,

    /// The name of this sidecar's pod [default: the identity if it can be a pod's name, else the host name]
    #[arg(long, value_name = "NAME", env = "BELLWETHER_POD_NAME")]
    pub pod_name: Option<String>,

    /// The pod's namespace [default: the service account's; with --kubeconfig, that of the Lease or, for a lock in
    /// etcd, of the context]
    #[arg(long, value_name = "NAME", env = "BELLWETHER_POD_NAMESPACE")]
    pub pod_namespace: Option<String>,

    /// The name of this sidecar's container. --app-health pod checks all other containers of the pod [default:
    /// unknown; it is checked like the others]
    #[arg(long, value_name = "NAME", env = "BELLWETHER_CONTAINER_NAME")]
    pub container_name: Option<String>,

    /// Use the role label of another tool: bellwether, leader-labeler (is-leader: true|false), leader-elector (role:
    /// leader|follower), patroni (role: primary|replica), spilo (spilo-role: master|replica), vault (vault-active:
    /// true|false) [default: bellwether (bellwether.dev/role: leader|follower)]
    #[arg(long, value_name = "NAME", env = "BELLWETHER_LABEL_PRESET")]
    pub label_preset: Option<String>,

    /// The key of the role label [default: the preset's]
    #[arg(long, value_name = "KEY", env = "BELLWETHER_LABEL_KEY")]
    pub label_key: Option<String>,

    /// The value of the role label on the leader [default: the preset's]
    #[arg(long, value_name = "VALUE", env = "BELLWETHER_LABEL_LEADER")]
    pub label_leader: Option<String>,

    /// The value of the role label on all others. Empty (--label-follower=): they do not have this label [default: the
    /// preset's]
    #[arg(long, value_name = "VALUE", env = "BELLWETHER_LABEL_FOLLOWER")]
    pub label_follower: Option<String>,

    /// The key of the label with the election's name [default: bellwether.dev/election]
    #[arg(long, value_name = "KEY", env = "BELLWETHER_ELECTION_LABEL_KEY")]
    pub election_label_key: Option<String>,

    /// The key of the annotation with the last term, written as <epoch>/<term> [default: bellwether.dev/term]
    #[arg(long, value_name = "KEY", env = "BELLWETHER_TERM_ANNOTATION_KEY")]
    pub term_annotation_key: Option<String>,
}

/// What is saved for the next process.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Restart without a failover")]
pub struct StateFlags {
    /// Folder in which lease and term are saved. A sidecar that has died and starts again before its lease has expired
    /// resumes the same term. Only one sidecar at a time may use the folder. It must be on this machine: an emptyDir,
    /// or a folder in /run [default: none]
    #[arg(long, value_name = "DIR", env = "BELLWETHER_STATE_DIR")]
    pub state_dir: Option<String>,
}

/// The log.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Logs")]
pub struct LogFlags {
    /// auto, text or json. auto means text on a terminal and JSON elsewhere [default: auto]
    #[arg(long, value_name = "FORMAT", env = "BELLWETHER_LOG_FORMAT")]
    pub log_format: Option<String>,

    /// error, warn, info (one line per change of state) or debug (every request for the lock) [default: info]
    #[arg(long, value_name = "LEVEL", env = "BELLWETHER_LOG_LEVEL")]
    pub log_level: Option<String>,
}
