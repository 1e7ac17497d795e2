//! The settings of this candidate: `--identity`, `--epoch`, `--pod-revision`.

use crate::election::{Epoch, Identity, PodRevision};
use crate::settings::environment::ProcessEnvironment;
use crate::settings::flags::CandidateFlags;
use crate::stores::input::{FaultPhrase, Faults, check_identity, check_pod_revision, whole_number};

/// The settings that describe this candidate.
pub(super) struct CandidateConfig {
    pub(super) identity: Identity,
    pub(super) epoch: Epoch,
    pub(super) pod_revision: Option<PodRevision>,
}

pub(super) fn parse_candidate(
    flags: &CandidateFlags,
    environment: &ProcessEnvironment,
    faults: &mut Faults,
) -> Option<CandidateConfig> {
    let identity = parse_identity(flags.identity.as_ref(), environment, faults);
    let epoch = faults.parsed_or("--epoch", flags.epoch.as_ref(), 0, parse_epoch);
    // The value is empty if the pod has no such label.
    let pod_revision = match faults.value("--pod-revision", flags.pod_revision.as_ref()) {
        Some("") | None => Some(None),
        Some(text) => faults.name("--pod-revision", text, check_pod_revision).map(Some),
    };
    Some(CandidateConfig {
        identity: identity?,
        epoch: Epoch(epoch?),
        pod_revision: pod_revision?.as_deref().map(PodRevision::new),
    })
}

fn parse_epoch(text: &str) -> Result<u64, FaultPhrase> {
    whole_number(text)
        .ok_or_else(|| format!("is not a whole number from 0 to {}; write for example 1", u64::MAX).into())
}

pub(super) fn parse_identity(
    given: Option<&String>,
    environment: &ProcessEnvironment,
    faults: &mut Faults,
) -> Option<Identity> {
    let name = match faults.value("--identity", given) {
        Some(name) => faults.name("--identity", name, check_identity),
        None => faults.host_name("--identity", &environment.host_name, check_identity),
    };
    name.as_deref().map(Identity::new)
}
