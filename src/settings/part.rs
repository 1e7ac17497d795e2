//! Whether this sidecar is a candidate or an observer.

use bellwether_election::Participation;
use bellwether_kubernetes_pod::{LabelOffReason, PodLabelConfig};
use bellwether_process::input::{Faults, Flag, Setting, Takes, flags};

use super::app_health::AppHealthFlags;
use super::work::{CommandFlags, WorkFlags};
use crate::settings::environment::{POD_ELECTION_VARIABLE, ProcessEnvironment};
use crate::sidecar::Config;

flags! {
    pub struct PartFlags under "Election" {
        /// Run as an observer, which reports who the leader is but never competes for leadership. Give it an identity
        /// that no other replica uses. Its pod gets no role label. If it held the lock before a crash, it releases that
        /// lock only with --state-dir. Not available with bellwether exec [default: false]
        never_lead: Flag<bool> = Takes::switch(),
    }
}

impl PartFlags {
    pub(super) fn refuse_for_observer(&self, flag: &Setting, faults: &mut Faults) {
        faults.refuse_if_set(&[flag, &self.never_lead], "has no effect with --never-lead; leave one of them out");
    }
}

pub(super) fn parse_part(
    flags: &PartFlags,
    app_health: &AppHealthFlags,
    work: &WorkFlags,
    command: Option<&CommandFlags>,
    faults: &mut Faults,
) -> Option<Participation> {
    if !faults.read_or(&flags.never_lead, false)? {
        return Some(Participation::Candidate);
    }
    for of_leaders_only in [&app_health.app_health, &work.on_lead, &work.on_stand_down] {
        flags.refuse_for_observer(of_leaders_only, faults);
    }
    if command.is_some() {
        let why = "is set, and the command of bellwether exec would never run; leave it out, or use bellwether run";
        faults.refuse(&[&flags.never_lead], why);
    }
    Some(Participation::Observer)
}

/// `kubectl debug --copy-to` drops all labels, so that the copy does no work. A pod with a revision is no such copy: it
/// belongs to a workload whose template lacks the label, and its sidecar adds that.
pub(super) fn observe_without_election_label(config: &mut Config, environment: &ProcessEnvironment) {
    if environment.pod_election.as_deref() != Some("") || config.election.pod_revision.is_some() {
        return;
    }
    config.election.part = Participation::Observer;
    config.pod_label = PodLabelConfig::Off(LabelOffReason::NoElectionLabel);
    (config.app_health, config.state_dir, config.heartbeat) = (None, None, None);
    config.warnings.push(format!(
        "{POD_ELECTION_VARIABLE}: is empty, so this pod lacks the election's label, as a copy by kubectl debug does; \
         this sidecar only observes, and takes no job, lock or shard. To let it work, create the pod with that label"
    ));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::testing::{in_a_pod, parse_in};

    #[test]
    fn a_pod_without_any_label_only_observes() {
        let unlabelled = ProcessEnvironment { pod_election: Some(String::new()), ..in_a_pod() };
        let copy = parse_in(&unlabelled, "--app-health pod").expect("the settings are valid");
        assert_eq!((copy.election.part, copy.app_health), (Participation::Observer, None));
        assert_eq!(copy.pod_label, PodLabelConfig::Off(LabelOffReason::NoElectionLabel));
        assert!(copy.warnings[0].contains("only observes"));
        let of_workload = parse_in(&unlabelled, "--pod-revision 6c5b9d4f8d").expect("the settings are valid");
        assert_eq!(of_workload.election.part, Participation::Candidate);
    }
}
