//! The flags of `bellwether run`. Each group is declared next to its parser, except for the flags of `compat`, whose
//! parser rewrites the other groups.

use bellwether_process::input::{Flag, Takes, flags};

use super::app_health::AppHealthFlags;
use super::candidate::CandidateFlags;
use super::heartbeat::DeputyFlags;
use super::labels::LabelFlags;
use super::leader_port::LeaderPortFlags;
use super::listen::HttpFlags;
use super::log::LogFlags;
use super::part::PartFlags;
use super::preference::PreferenceFlags;
use super::related::RelatedFlags;
use super::state_dir::StateFlags;
use super::timings::TimingFlags;
use super::work::WorkFlags;
use crate::api::Compat;
use crate::stores::LockFlags;

flags! {
    /// All flags of `bellwether run`, in the order of its help.
    pub struct RunFlags {
        lock: LockFlags,
        candidate: CandidateFlags,
        preference: PreferenceFlags,
        part: PartFlags,
        timings: TimingFlags,
        deputy: DeputyFlags,
        app_health: AppHealthFlags,
        http: HttpFlags,
        leader_port: LeaderPortFlags,
        work: WorkFlags,
        compat: CompatFlags,
        label: LabelFlags,
        state: StateFlags,
        log: LogFlags,
    }
}

impl RunFlags {
    pub(super) fn related(&self) -> RelatedFlags<'_> {
        RelatedFlags {
            lock: &self.lock,
            part: &self.part,
            asks_for_deputy: self.deputy.asks_for_deputy(),
            http: &self.http.http,
        }
    }
}

const SIDECARS: [(&str, Compat); 3] =
    [("leader-elector", Compat::LeaderElector), ("instana", Compat::Instana), ("nais", Compat::Nais)];

flags! {
    pub struct CompatFlags under "Compatibility with other election sidecars" {
        /// Imitate the HTTP responses of another leader-election sidecar and accept its flags: leader-elector, instana
        /// or nais. docs/migration.md lists the differences [default: none]
        compat: Flag<Compat> = Takes::word("SIDECAR", SIDECARS),
        /// Accepted with --compat leader-elector and instana, without effect: --lock chooses where the election is
        use_cluster_credentials: Flag<bool> = Takes::switch().hidden(),
        /// Accepted with --compat leader-elector and instana, without effect: no candidate claims a lock that is still
        /// held
        initial_wait: Flag<bool> = Takes::switch().hidden(),
        /// Accepted with --compat nais: the same as --telemetry
        probe_address: Flag<String> = Takes::text("ADDRESS").hidden(),
        /// Accepted with --compat nais: the same as --probe-address
        metrics_address: Flag<String> = Takes::text("ADDRESS").hidden(),
    }
}
