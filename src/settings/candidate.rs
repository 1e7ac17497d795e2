//! The settings of this candidate: `--identity`, `--epoch`, `--pod-revision`.

use bellwether_process::input::{
    FaultPhrase, Faults, Flag, Takes, check_identity, check_pod_revision, flags, whole_number,
};
use bellwether_types::ids::{Epoch, Identity, PodRevision};

use crate::settings::environment::ProcessEnvironment;
use crate::settings::lock_label::short_hash;

/// A longer `--pod-revision` is shortened to the length of a label's value. A Lease lists the revisions of three standbys in
/// an annotation, whose size the admission policies limit.
const REVISION_BYTES_MAX: usize = 63;

flags! {
    pub struct CandidateFlags under "Election" {
        /// The name of this replica, which must be unique in the election [default: the host name, which in Kubernetes
        /// is the pod's name]
        identity: Flag<Identity> = takes_identity().alias("id"),
        /// A number that keeps fencing tokens increasing. After you restore, wipe or replace the store, terms (fencing
        /// tokens) can repeat, so stop all sidecars and give them the same, higher epoch. The pair (epoch, term) then
        /// still increases [default: 0]
        epoch: Flag<Epoch> = takes_epoch(),
        /// The revision of this pod's workload: pass the pod's label pod-template-hash (Deployment),
        /// controller-revision-hash (StatefulSet, DaemonSet) or rollouts-pod-template-hash (Argo Rollouts). Pods of the
        /// newest revision are preferred as the next leader, so a rolling update usually changes the leader only once or
        /// twice. A text of more than 63 bytes is shortened with a hash [default: unknown]
        pod_revision: Flag<Option<PodRevision>> = Takes::value("TEXT", parse_pod_revision),
    }
}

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
    let identity = faults.read_or_host_name(&flags.identity, &environment.host_name);
    faults.refuse_near_misses(&flags.epoch, &[], &environment.store.variables);
    let epoch = faults.read_or(&flags.epoch, Epoch(0));
    let pod_revision = faults.read_or(&flags.pod_revision, None);
    Some(CandidateConfig { identity: identity?, epoch: epoch?, pod_revision: pod_revision? })
}

pub(super) fn takes_identity() -> Takes<Identity> {
    Takes::value("NAME", |text| check_identity(text).map(|()| Identity::new(text)))
}

pub(super) fn takes_epoch() -> Takes<Epoch> {
    Takes::value("NUMBER", parse_epoch)
}

fn parse_epoch(text: &str) -> Result<Epoch, FaultPhrase> {
    let epoch = whole_number(text).map(Epoch);
    epoch.ok_or_else(|| format!("is not a whole number from 0 to {}; write for example 1", u64::MAX).into())
}

/// The text is empty if the pod has no such label. It can be longer than a label's value, because the charts join several
/// labels, and some controllers set more than one of them.
fn parse_pod_revision(text: &str) -> Result<Option<PodRevision>, FaultPhrase> {
    (!text.is_empty()).then(|| check_pod_revision(text).map(|()| PodRevision::new(&shortened(text)))).transpose()
}

/// Revisions are only compared for equality, so a hash can stand for the end of a long one.
fn shortened(revision: &str) -> String {
    if revision.len() <= REVISION_BYTES_MAX {
        return revision.to_owned();
    }
    let end = format!("-{}", short_hash(revision));
    format!("{}{end}", &revision[..revision.floor_char_boundary(REVISION_BYTES_MAX - end.len())])
}
