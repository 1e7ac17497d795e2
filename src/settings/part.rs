//! Whether this sidecar is a candidate or an observer.

use crate::election::Participation;
use crate::pod::{LabelOffReason, PodLabelConfig};
use crate::settings::environment::{POD_ELECTION_VARIABLE, ProcessEnvironment};
use crate::settings::flags::{AppHealthFlags, PartFlags, WorkFlags};
use crate::sidecar::Config;
use crate::stores::input::Faults;

pub(super) fn parse_part(
    flags: &PartFlags,
    app_health: &AppHealthFlags,
    work: &WorkFlags,
    faults: &mut Faults,
) -> Option<Participation> {
    if !faults.switch("--never-lead", flags.never_lead.as_ref())? {
        return Some(Participation::Candidate);
    }
    let of_leaders_only = [
        ("--app-health", app_health.app_health.as_ref()),
        ("--on-lead", work.on_lead.as_ref()),
        ("--on-stand-down", work.on_stand_down.as_ref()),
    ];
    for (flag, given) in of_leaders_only {
        faults.refuse_if_set(&[flag, "--never-lead"], given, "has no effect with --never-lead; leave one of them out");
    }
    Some(Participation::Observer)
}

/// `kubectl debug --copy-to` drops all labels, so that the copy does no work. A pod with a revision is no such copy: it
/// belongs to a workload whose template lacks the label, and its sidecar adds that.
pub(super) fn observe_without_election_label(config: &mut Config, environment: &ProcessEnvironment) {
    if !environment.pod_lacks_election_label || config.election.pod_revision.is_some() {
        return;
    }
    config.election.part = Participation::Observer;
    config.pod_label = PodLabelConfig::Off(LabelOffReason::NoElectionLabel);
    (config.app_health, config.state_dir) = (None, None);
    config.warnings.push(format!(
        "{POD_ELECTION_VARIABLE}: is empty, so this pod lacks the election's label, as a copy by kubectl debug does; \
         this sidecar only observes. To let it lead, create the pod with that label"
    ));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::testing::{in_a_pod, parse_in};

    #[test]
    fn a_pod_without_any_label_only_observes() {
        let unlabelled = ProcessEnvironment { pod_lacks_election_label: true, ..in_a_pod() };
        let copy = parse_in(&unlabelled, "--app-health pod").expect("the settings are valid");
        assert_eq!((copy.election.part, copy.app_health), (Participation::Observer, None));
        assert_eq!(copy.pod_label, PodLabelConfig::Off(LabelOffReason::NoElectionLabel));
        assert!(copy.warnings[0].contains("only observes"));
        let of_workload = parse_in(&unlabelled, "--pod-revision 6c5b9d4f8d").expect("the settings are valid");
        assert_eq!(of_workload.election.part, Participation::Candidate);
    }
}
