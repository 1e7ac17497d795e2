//! The complete, parsed configuration. Its values are valid and consistent with each other.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use bellwether_kubernetes_pod::{LabelOffReason, OwnPod, PodLabelConfig};
use bellwether_proxy::LeaderPortConfig;
use bellwether_supervisor::WorkConfig;
use bellwether_types::ids::Priority;

use crate::api::{Compat, HttpConfig};
use crate::driver::ElectionConfig;
use crate::health::{AppHealthConfig, ProbeConfig};
use crate::heartbeat::HeartbeatConfig;
use crate::survey::TrialEtcd;
use crate::telemetry::logs::LogConfig;

/// Everything `bellwether run` needs to know.
#[derive(Clone, Debug)]
pub struct Config {
    /// The election and this candidate.
    pub election: ElectionConfig,
    /// The flags with which a command in advice reaches the same lock.
    pub lock_flags: String,
    /// Which candidate should lead.
    pub preference: Preference,
    /// The environment says that the pod is a Job's.
    pub pod_is_of_job: bool,
    /// The environment says that the store is the chart's trial etcd.
    pub trial_etcd: Option<TrialEtcd>,
    /// How to check the application's health; `None`: it is not checked, and the application counts as healthy.
    pub app_health: Option<AppHealthConfig>,
    /// How to probe the command of `bellwether exec` while it runs, and the delay of the first probe.
    pub command_health: Option<(ProbeConfig, Duration)>,
    /// The local API.
    pub http: HttpConfig,
    /// Where `/livez`, `/readyz` and `/metrics` listen.
    pub telemetry: SocketAddr,
    /// The leader port; `None`: off.
    pub leader_port: Option<LeaderPortConfig>,
    /// The heartbeat port; `None`: this sidecar has no deputy and is none.
    pub heartbeat: Option<HeartbeatConfig>,
    /// What the default deputy has given way to.
    pub why_no_deputy: Option<String>,
    /// The command of `bellwether exec` and the hooks; `None`: neither is set.
    pub work: Option<WorkConfig>,
    /// `--compat`: the sidecar that this one replaces.
    pub compat: Option<Compat>,
    /// The pod's label and events.
    pub pod_label: PodLabelConfig,
    /// `--state-dir`: an absolute path.
    pub state_dir: Option<PathBuf>,
    /// Format and level of the log.
    pub log: LogConfig,
    /// Settings that are allowed but may cause trouble: one sentence each, to be logged at the start.
    pub warnings: Vec<String>,
}

impl Config {
    /// Whether the pod is a copy by `kubectl debug`.
    #[must_use]
    pub const fn is_copy(&self) -> bool {
        matches!(self.pod_label, PodLabelConfig::Off(LabelOffReason::NoElectionLabel))
    }

    /// This sidecar's pod, if a setting needs the permission to read it.
    #[must_use]
    pub fn readable_pod(&self) -> Option<&OwnPod> {
        match (&self.pod_label, &self.app_health) {
            (PodLabelConfig::On(label), _) => Some(&label.pod),
            (PodLabelConfig::Off(_), Some(AppHealthConfig::Pod(health))) => Some(&health.pod),
            (PodLabelConfig::Off(_), Some(AppHealthConfig::Probed(_)) | None) => None,
        }
    }

    /// The heartbeat port, if it is that of the default deputy.
    #[must_use]
    pub fn default_heartbeat(&self) -> Option<&HeartbeatConfig> {
        self.heartbeat.as_ref().filter(|_| !self.election.timings.asks_for_deputy())
    }

    /// Goes on without the default deputy.
    pub fn drop_deputy(&mut self, why: String) {
        (self.heartbeat, self.why_no_deputy) = (None, Some(why));
        self.election.timings = self.election.timings.without_deputy();
    }

    /// Whether each new leader is named on stdout, where programs may read it from the sidecar that this one replaces.
    pub(super) fn prints_leaders(&self) -> bool {
        matches!(self.compat, Some(Compat::LeaderElector | Compat::Instana)) && !self.runs_a_command()
    }

    /// Whether this is `bellwether exec`. Then stdout and the signals are for the command.
    #[must_use]
    pub fn runs_a_command(&self) -> bool {
        self.work.as_ref().is_some_and(|work| work.command.is_some())
    }
}

/// Which candidate should lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Preference {
    /// `--priority`
    pub priority: Priority,
    /// `--prefer-after`; `None`: a leader does not hand over because of priorities.
    pub prefer_after: Option<Duration>,
}
