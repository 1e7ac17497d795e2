//! The log lines about the pod's label and the API server. Each problem is logged once while it lasts.

use std::collections::HashSet;

use bellwether_election::{LockCheck, PublicState, Role};
use bellwether_kubernetes_client::{ApiCode, ApiFault, ApiOperation};
use bellwether_kubernetes_pod::{KubernetesReport, LabelConfig, LabelOffReason, PodLabelConfig};
use bellwether_types::named::Named as _;
use tracing::{debug, error, info, warn};

/// Writes these log lines.
#[derive(Default)]
pub(super) struct LabelReporter {
    /// For messages that say how to grant a right. `None` when the pod is not labelled.
    config: Option<Box<LabelConfig>>,
    /// The problems that were logged and still last: at most one per operation and code, and three others.
    logged: HashSet<LoggedProblem>,
    /// The last logged reason why no client could be made. A new reason, such as the next mistake in the same file, is
    /// logged too.
    unusable: Option<String>,
    /// The value of the role label in the last line about it.
    value: Option<String>,
    /// Whether a later line has said that the label may be wrong.
    is_in_doubt: bool,
    /// Whether the log says that this candidate waits for a pod with another lock.
    waits_for_other_lock: bool,
    /// Whether the candidate is standing down. `helm uninstall` removes the rights before it stops the pods: a missing
    /// right is no error then.
    is_ending: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum LoggedProblem {
    Failed(ApiOperation, ApiCode),
    Newer,
    Foreign,
    Replaced,
}

impl LabelReporter {
    pub(super) fn new(config: &PodLabelConfig) -> Self {
        let config = match config {
            PodLabelConfig::Off(_) => None,
            PodLabelConfig::On(config) => Some(config.clone()),
        };
        Self { config, ..Self::default() }
    }

    pub(super) fn report(&mut self, report: &KubernetesReport) {
        match report {
            KubernetesReport::LabelSet(_) | KubernetesReport::PodReady(_) | KubernetesReport::Life(_) => {}
            KubernetesReport::LockChecked(check) => self.lock_checked(check),
            KubernetesReport::LeaderUnlabelled(_) => {
                warn!("{}", report.warning().unwrap_or_default());
            }
            KubernetesReport::Patched(result) => {
                debug!(result = result.map_or("ok", |code| code.as_str()), "a label was patched");
            }
            KubernetesReport::Synced(role) => role.iter().for_each(|role| self.synced(role)),
            KubernetesReport::Failed(fault) => self.failed(fault),
            KubernetesReport::Recovered(operation) => self.recovered(*operation),
            KubernetesReport::LabelRemoved { pod } => info!(%pod, "removed the leader's label from another pod"),
            KubernetesReport::Repaired => info!("another client had changed this pod's label; the label is restored"),
            KubernetesReport::Contended => warn!(
                "another client keeps changing the labels of this election's pods; from now on they are repaired every \
                 few seconds, without a log line: find the client with kubectl get pod --show-managed-fields -o yaml"
            ),
            KubernetesReport::Replaced => {
                if self.logged.insert(LoggedProblem::Replaced) {
                    error!(
                        "a new pod has the same name as this process's pod; this process still runs, but changes no \
                         labels any more"
                    );
                }
            }
            KubernetesReport::Newer { pod, seen, mine } => {
                if self.logged.insert(LoggedProblem::Newer) {
                    warn!(
                        %pod, seen = %format_args!("{}/{}", seen.epoch, seen.token),
                        mine = %format_args!("{}/{}", mine.epoch, mine.token),
                        "a pod has seen a higher term than this sidecar leads, so its label is not changed; if no \
                         other candidate leads, the annotation may be from a store that was lost: give all pods \
                         --epoch {}; if it was written by hand, remove it with kubectl annotate pod {pod} {}-",
                        seen.epoch.0.saturating_add(1),
                        self.config.as_ref().map_or("", |config| &config.labels.term_key),
                    );
                }
            }
            KubernetesReport::Foreign { election } => self.foreign(election),
        }
    }

    fn lock_checked(&mut self, check: &LockCheck) {
        let waited = std::mem::replace(&mut self.waits_for_other_lock, matches!(check, LockCheck::Failed(_)));
        match check {
            LockCheck::Failed(conflict) => {
                warn!(pod = %conflict.pod, "this sidecar does not lead: {}", conflict.sentence());
            }
            LockCheck::Passed | LockCheck::Deferred if waited => {
                info!("no other pod keeps this sidecar from leading any more");
            }
            LockCheck::Passed | LockCheck::Deferred | LockCheck::Pending => {}
        }
    }

    pub(super) const fn on_transition(&mut self, to: PublicState) {
        self.is_ending = matches!(to, PublicState::StandingDown | PublicState::Stopped);
    }

    fn synced(&mut self, role: &Role) {
        let was_refused = [LoggedProblem::Newer, LoggedProblem::Foreign].map(|problem| self.logged.remove(&problem));
        let was_in_doubt = std::mem::take(&mut self.is_in_doubt) || was_refused.contains(&true);
        let Some(LabelConfig { labels, .. }) = self.config.as_deref() else { return };
        let value = labels.value_of(role);
        if value == self.value.as_ref() && !was_in_doubt {
            return;
        }
        self.value = value.cloned();
        if let Some(value) = value {
            info!("this pod has the label {}={value}", labels.role_key);
        } else {
            info!("this pod has no label {} now", labels.role_key);
        }
    }

    fn failed(&mut self, fault: &ApiFault) {
        let (operation, code) = (fault.operation.as_str(), fault.code.as_str());
        if self.is_ending && fault.code == ApiCode::Forbidden {
            debug!(operation, code, error = fault.message, "a right is missing while this sidecar stops");
            return;
        }
        let is_new = self.logged.insert(LoggedProblem::Failed(fault.operation, fault.code));
        if !self.has_new_cause(fault) && !is_new {
            debug!(operation, code, error = fault.message, "the API server failed again");
            return;
        }
        let (what, decides_who_leads) = match fault.operation {
            ApiOperation::Event => ("events are not created", false),
            ApiOperation::DeletionCost => ("a ReplicaSet that shrinks may remove the leader's pod first", false),
            ApiOperation::LockLabel => ("other pods may not see which store or lock this pod uses", false),
            ApiOperation::LockCheck => ("pods with another lock cannot be found", true),
            ApiOperation::Status => ("changes of the pod's state go unnoticed", true),
            ApiOperation::Lease => ("the lock cannot be read, renewed or acquired", true),
            ApiOperation::LeaseWatch => ("the lock cannot be watched, and its changes are noticed late", true),
            ApiOperation::Get | ApiOperation::List | ApiOperation::Watch | ApiOperation::Patch => {
                self.is_in_doubt = true;
                ("the pod's label may be wrong", false)
            }
        };
        let why = match fault.code {
            ApiCode::Forbidden if fault.is_over_quota() => ", because a quota of the namespace is full",
            ApiCode::Forbidden => &format!(", because a permission is missing; {}", self.grant(fault.operation)),
            ApiCode::Unusable => {
                ", because no client for the API server can be created; its files are read again at every attempt"
            }
            ApiCode::Rejected if matches!(fault.operation, ApiOperation::DeletionCost | ApiOperation::LockLabel) => {
                let why = "because the API server refuses the change; if an admission policy is the cause, update the \
                           policy: upgrade the chart, or apply the manifests of this version; the role label \
                           is not affected, and this sidecar tries again later";
                warn!(operation, code, error = fault.message, "{what}, {why}");
                return;
            }
            ApiCode::Rejected if fault.operation != ApiOperation::Patch => ", because the API server refuses the call",
            ApiCode::Rejected => {
                ", because the API server refuses the change; if an admission policy is the cause, allow this sidecar \
                 to change its label and annotation"
            }
            ApiCode::Unauthorized => {
                ", because the API server does not accept the service account token, as after the pod or its account was \
                 deleted; the token is read again at every attempt"
            }
            ApiCode::NotFound => "; check --pod-name and --pod-namespace, or the pod is being deleted",
            ApiCode::Conflict | ApiCode::Throttled | ApiCode::Timeout | ApiCode::Unavailable | ApiCode::Other => {
                let why = "because a request to the API server failed; trying again";
                let note = if decides_who_leads { "" } else { "; leadership and /leader do not depend on that" };
                warn!(operation, code, error = fault.message, "{what}, {why}{note}");
                return;
            }
        };
        error!(operation, code, error = fault.message, "{what}{why}");
    }

    fn has_new_cause(&mut self, fault: &ApiFault) -> bool {
        let is_new = fault.code == ApiCode::Unusable && self.unusable.as_deref() != Some(&fault.message);
        if is_new {
            self.unusable = Some(fault.message.clone());
        }
        is_new
    }

    /// Says how to grant the right that an operation needs.
    fn grant(&self, operation: ApiOperation) -> String {
        operation.grant(self.config.as_ref().and_then(|config| config.pod.namespace.as_deref()))
    }

    fn recovered(&mut self, operation: ApiOperation) {
        self.logged.retain(|logged| !matches!(logged, LoggedProblem::Failed(failed, _) if *failed == operation));
        debug!(operation = operation.as_str(), "this operation succeeds again");
    }

    fn foreign(&mut self, election: &str) {
        if self.logged.insert(LoggedProblem::Foreign) {
            let key = self.config.as_ref().map_or("", |config| &config.labels.election_key);
            error!(
                election,
                "this pod has the label {key} of another election, so its labels are not changed; if it takes part in \
                 both elections, give one sidecar its own --label-key, --election-label-key and --term-annotation-key, \
                 otherwise correct the label or --election"
            );
        }
    }
}

/// Logs at the start whether the pod is labelled, and if not, why.
pub fn announce_label(config: &PodLabelConfig) {
    match config {
        PodLabelConfig::On(config) => {
            let LabelConfig { pod, labels, .. } = &**config;
            debug!(pod = pod.name, label = labels.role_key, leader = labels.leader, "labelling the pod");
        }
        PodLabelConfig::Off(LabelOffReason::ByUser) => info!("the pod is not labelled: --pod-label off"),
        PodLabelConfig::Off(LabelOffReason::OutsideCluster) => debug!("no pod is labelled: this is not Kubernetes"),
        PodLabelConfig::Off(LabelOffReason::NoElectionLabel) => info!("the pod is not labelled: it is in no election"),
        PodLabelConfig::Off(LabelOffReason::NoToken) => {
            info!("the pod is not labelled: no service account token is mounted into this container");
        }
    }
}
