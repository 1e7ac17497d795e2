//! Which pod is this sidecar's, and which labels it gets.

use bellwether_election::{LockCheck, Participation, Role};
use bellwether_kubernetes_client::ApiServerAccess;
use bellwether_process::input::shell_word;

/// The pod of this sidecar.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnPod {
    /// The API server that knows the pod.
    pub api_server: ApiServerAccess,
    /// `--pod-name`
    pub name: String,
    /// `--pod-namespace`, or that of a Lease that is reached with a kubeconfig.
    /// `None`: the namespace of the service account or of the kubeconfig's context.
    pub namespace: Option<String>,
    /// `--container-name`: this sidecar's own container; `None`: unknown.
    pub container: Option<String>,
}

impl OwnPod {
    /// The start of a shell command that runs this program in this container.
    pub fn kubectl_exec(&self) -> String {
        let namespace = self.namespace.as_ref().map_or_default(|name| format!(" -n {}", shell_word(name)));
        // The charts and the component give the container this name.
        let container = shell_word(self.container.as_deref().unwrap_or("bellwether"));
        let program = std::env::current_exe().unwrap_or_else(|_| "bellwether".into());
        let (pod, program) = (shell_word(&self.name), shell_word(&program.to_string_lossy()));
        format!("kubectl{namespace} exec -it {pod} -c {container} -- {program}")
    }
}

/// The pod's label and events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PodLabelConfig {
    /// The pod is not changed.
    Off(LabelOffReason),
    /// The pod is labelled.
    On(Box<LabelConfig>),
}

impl PodLabelConfig {
    /// Whether the pod is labelled.
    #[must_use]
    pub const fn is_on(&self) -> bool {
        matches!(self, Self::On(_))
    }

    /// What holds for the candidate until the first `KubernetesReport::LockChecked`.
    #[must_use]
    pub fn first_lock_check(&self, part: Participation) -> LockCheck {
        if self.is_on() && part == Participation::Candidate { LockCheck::Pending } else { LockCheck::Passed }
    }
}

/// Why the pod is not labelled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LabelOffReason {
    /// `--pod-label off`
    ByUser,
    /// Not in Kubernetes.
    OutsideCluster,
    /// In Kubernetes, without a service account token.
    NoToken,
    /// The pod is no member of the election.
    NoElectionLabel,
}

/// Which pod to label, and how.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LabelConfig {
    /// The pod to label.
    pub pod: OwnPod,
    /// Whether the user requested the label, with `--pod-label on` or `--kubeconfig`.
    pub asked: bool,
    /// Whether the pod had this election's label when its container started, as `BELLWETHER_POD_ELECTION` shows.
    pub started_with_election_label: bool,
    /// The keys and values.
    pub labels: Labels,
}

/// The keys and values that a pod of the election carries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Labels {
    /// The label with the role.
    pub role_key: String,
    /// Its value on the leader.
    pub leader: String,
    /// Its value on the other pods; `None`: they do not have it.
    pub follower: Option<String>,
    /// The label with the election's name.
    pub election_key: String,
    /// The election's name.
    pub election: String,
    /// The annotation with the last term.
    pub term_key: String,
    /// The label that shows which lock the pod uses.
    pub lock_key: String,
    /// Its value on this pod.
    pub lock: String,
    /// The annotation that shows which store the pod uses.
    pub store_key: String,
    /// Its value on this pod; `None`: the store has no address, or is the API server that has the pod.
    pub addresses: Option<String>,
}

impl Labels {
    /// The value of the role label on a pod with this role; `None`: the pod lacks that label.
    #[must_use]
    pub const fn value_of(&self, role: &Role) -> Option<&String> {
        match role {
            Role::Unknown => None,
            Role::Follower => self.follower.as_ref(),
            Role::Leader { .. } => Some(&self.leader),
        }
    }

    /// Selects the pods with the leader's label.
    pub(super) fn of_leader(&self) -> String {
        format!("{}={}", self.role_key, self.leader)
    }

    /// Selects the pods that show another lock.
    pub(super) fn of_other_lock(&self) -> String {
        format!("{0},{0}!={1}", self.lock_key, self.lock)
    }
}
