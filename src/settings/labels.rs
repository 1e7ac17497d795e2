//! The label of the pod: its key, its values, and the API server that stores it.

use bellwether_kubernetes_client::ApiServerAccess;
use bellwether_kubernetes_pod::{LabelConfig, LabelOffReason, Labels, PodLabelConfig};
use bellwether_process::input::{
    FaultPhrase, Faults, Flag, Takes, check_election, check_label_key, flags, redacted_path,
};
use bellwether_store::StoreDescription;
use bellwether_store_lease::{NoApiServer, find_api_server};

use super::lock_label::{ELECTION_KEY, key_of, lock_label_value, store_annotation_value};
use super::own_pod::{PodFlags, PodNames, PodSettings};

const TERM_KEY: &str = "bellwether.dev/term";

/// The role label of Bellwether, or of another tool that users may migrate from.
#[derive(Clone, Copy)]
pub struct Preset {
    key: &'static str,
    leader: &'static str,
    follower: &'static str,
}

const BELLWETHER: Preset = Preset { key: "bellwether.dev/role", leader: "leader", follower: "follower" };

const PRESETS: [(&str, Preset); 6] = [
    ("bellwether", BELLWETHER),
    ("leader-labeler", Preset { key: "is-leader", leader: "true", follower: "false" }),
    ("leader-elector", Preset { key: "role", leader: "leader", follower: "follower" }),
    ("patroni", Preset { key: "role", leader: "primary", follower: "replica" }),
    ("spilo", Preset { key: "spilo-role", leader: "master", follower: "replica" }),
    ("vault", Preset { key: "vault-active", leader: "true", follower: "false" }),
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    Auto,
    On,
    Off,
}

flags! {
    pub struct LabelFlags under "Kubernetes pod labels and events" {
        /// Whether to label the pod with its role, leader or standby: auto, on or off. auto sets the label if the pod
        /// has a service account token, or if you pass --kubeconfig. With --lock lease outside a pod, auto also needs
        /// --pod-name [default: auto]
        pod_label: Flag<Mode> = Takes::word("MODE", [("auto", Mode::Auto), ("on", Mode::On), ("off", Mode::Off)]),
        pod: PodFlags,
        /// Use the same label key and values for the pod's role as this tool: bellwether, leader-labeler (is-leader:
        /// true|false), leader-elector (role: leader|follower), patroni (role: primary|replica), spilo (spilo-role:
        /// master|replica) or vault (vault-active: true|false) [default: bellwether (bellwether.dev/role:
        /// leader|follower)]
        label_preset: Flag<Preset> = Takes::word("NAME", PRESETS),
        /// The key of the label that shows the pod's role [default: set by --label-preset]
        label_key: Flag<String> = Takes::name("KEY", check_label_key),
        /// The value of the role label on the leader's pod [default: set by --label-preset]
        label_leader: Flag<String> = Takes::name("VALUE", check_election),
        /// The value of the role label on standby pods. With an empty value (--label-follower=), standbys get no role
        /// label [default: set by --label-preset]
        label_follower: Flag<Option<String>> = Takes::value("VALUE", parse_follower),
        /// The key of the pod label that holds the election's name [default: bellwether.dev/election]
        election_label_key: Flag<String> = Takes::name("KEY", check_label_key),
        /// The key of the pod annotation that records the last term (fencing token), as <epoch>/<term> [default:
        /// bellwether.dev/term]
        term_annotation_key: Flag<String> = Takes::name("KEY", check_label_key),
    }
}

pub(super) fn parse_pod_label(
    flags: &LabelFlags,
    pod: PodSettings<'_>,
    lock: Option<&StoreDescription>,
    faults: &mut Faults,
) -> Option<PodLabelConfig> {
    let PodSettings { lease, environment, .. } = pod;
    let mode = faults.read_or(&flags.pod_label, Mode::Auto);
    let labels = parse_labels(flags, lock, faults);
    let names = PodNames::parse(&flags.pod, faults);
    let found = match mode? {
        Mode::Off => Err(LabelOffReason::ByUser),
        // A kubeconfig that the lock needs is no sign that there is a pod.
        Mode::Auto if lease.is_some() && !environment.store.in_cluster && !mentions_a_pod(flags) => {
            Err(LabelOffReason::OutsideCluster)
        }
        Mode::Auto | Mode::On => {
            find_api_server(&flags.pod.cluster.kubeconfig, &environment.store, faults)?.map_err(|why| match why {
                NoApiServer::NoToken => LabelOffReason::NoToken,
                NoApiServer::OutsideCluster => LabelOffReason::OutsideCluster,
            })
        }
    };
    let api_server = match found {
        Ok(api_server) => api_server,
        Err(_) if mode == Some(Mode::On) => {
            let why = format!(
                "on, but {}, the token for the API server, does not exist; mount the service account token into this \
                 container, or give --kubeconfig",
                redacted_path(&environment.store.token_file)
            );
            faults.refuse(&[&flags.pod_label], &why);
            return None;
        }
        Err(off) => return labels.zip(names).map(|_| PodLabelConfig::Off(off)),
    };
    let asked = mode == Some(Mode::On) || matches!(api_server, ApiServerAccess::Kubeconfig(_));
    let pod = pod.pod_at(api_server, names, faults)?;
    let labels = labels?;
    let started_with_election_label = environment.pod_election.as_ref() == Some(&labels.election);
    Some(PodLabelConfig::On(Box::new(LabelConfig { pod, asked, started_with_election_label, labels })))
}

/// Whether a setting names the pod or its label.
fn mentions_a_pod(flags: &LabelFlags) -> bool {
    let LabelFlags { pod, label_preset, label_key, label_leader, label_follower, .. } = flags;
    [&*pod.pod_name, &pod.pod_namespace, label_preset, label_key, label_leader, label_follower]
        .iter()
        .any(|flag| flag.is_set())
}

fn parse_follower(text: &str) -> Result<Option<String>, FaultPhrase> {
    (!text.is_empty()).then(|| check_election(text).map(|()| text.to_owned())).transpose()
}

fn parse_labels(flags: &LabelFlags, lock: Option<&StoreDescription>, faults: &mut Faults) -> Option<Labels> {
    let preset = faults.read_or(&flags.label_preset, BELLWETHER);
    let own = preset.unwrap_or(BELLWETHER);
    let role_key = faults.read_or(&flags.label_key, own.key.into());
    let election_key = faults.read_or(&flags.election_label_key, ELECTION_KEY.into());
    let term_key = faults.read_or(&flags.term_annotation_key, TERM_KEY.into());
    let leader = faults.read_or(&flags.label_leader, own.leader.into());
    let follower = faults.read_or(&flags.label_follower, Some(own.follower.into()));
    if let Some((role_key, _)) = role_key.as_ref().zip(election_key.as_ref()).filter(|(one, other)| one == other) {
        let why = "is also the value of --election-label-key; choose another for one of them";
        faults.refuse(&[&flags.label_key, &flags.election_label_key], &format!("{role_key:?} {why}"));
        return None;
    }
    if let Some(leader) = leader.as_ref().filter(|leader| follower.as_ref().and_then(Option::as_ref) == Some(leader)) {
        let why =
            "is also the value of --label-leader, so the label does not show who leads; choose another for one of them";
        faults.refuse(&[&flags.label_follower, &flags.label_leader], &format!("{leader:?} {why}"));
        return None;
    }
    let [lock_key, store_key] = ["lock", "store"].map(|name| election_key.as_ref().map(|key| key_of(name, key)));
    let (lock_key, store_key) = (lock_key?, store_key?);
    if role_key.as_ref() == Some(&lock_key) {
        faults.refuse(&[&flags.label_key], &format!("{lock_key:?} is the label that shows the lock; choose another"));
        return None;
    }
    if term_key.as_ref() == Some(&store_key) {
        let why = format!("{store_key:?} is the annotation that shows the store; choose another");
        faults.refuse(&[&flags.term_annotation_key], &why);
        return None;
    }
    preset?;
    let lock = lock?;
    Some(Labels {
        role_key: role_key?,
        leader: leader?,
        follower: follower?,
        election_key: election_key?,
        election: lock.election.name.clone(),
        term_key: term_key?,
        lock_key,
        lock: lock_label_value(lock),
        store_key,
        addresses: store_annotation_value(lock),
    })
}

#[cfg(test)]
mod tests {
    use bellwether_kubernetes_pod::OwnPod;

    use super::*;
    use crate::settings::environment::ProcessEnvironment;
    use crate::settings::testing::{fault, faults, in_a_pod, outside_a_cluster, parse_in};

    fn labelled(environment: &ProcessEnvironment, flags: &str) -> LabelConfig {
        match parse_in(environment, flags).map(|config| config.pod_label) {
            Ok(PodLabelConfig::On(config)) => *config,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn in_a_pod_with_a_token_the_pod_is_labelled() {
        let LabelConfig { pod, labels, .. } = labelled(&in_a_pod(), "");
        let own =
            OwnPod { api_server: ApiServerAccess::InCluster, name: "web-0".into(), namespace: None, container: None };
        assert_eq!(pod, own);
        assert_eq!((labels.role_key.as_str(), labels.leader.as_str()), ("bellwether.dev/role", "leader"));
        assert_eq!(labels.follower.as_deref(), Some("follower"));
        assert_eq!((labels.election_key.as_str(), labels.election.as_str()), ("bellwether.dev/election", "web"));
        assert_eq!(labels.term_key, "bellwether.dev/term");
    }

    #[test]
    fn the_label_is_off_without_an_api_server_or_on_request() {
        for (environment, flags, reason) in [
            (outside_a_cluster(), "", LabelOffReason::OutsideCluster),
            (
                crate::settings::testing::outside_with(|it| it.in_cluster = true),
                "--namespace shop",
                LabelOffReason::NoToken,
            ),
            (in_a_pod(), "--pod-label off", LabelOffReason::ByUser),
        ] {
            assert_eq!(parse_in(&environment, flags).map(|config| config.pod_label), Ok(PodLabelConfig::Off(reason)));
        }
        assert_eq!(
            parse_in(&outside_a_cluster(), "--pod-label on").expect_err("there is no API server"),
            ["--pod-label: on, but \"/nonexistent/token\", the token for the API server, does not exist; mount the \
              service account token into this container, or give --kubeconfig"]
        );
    }

    #[test]
    fn the_pod_is_the_one_named_by_the_identity_if_that_can_be_a_pods_name() {
        let on = |host_name: &str| ProcessEnvironment { host_name: host_name.into(), ..in_a_pod() };
        // On the host network, the host name is the name of the node.
        assert_eq!(labelled(&on("node-7"), "--identity web-0").pod.name, "web-0");
        assert_eq!(labelled(&on("web-0"), "--identity Berlin").pod.name, "web-0");
        assert_eq!(labelled(&on("web-0"), "--pod-name web-1").pod.name, "web-1");
        assert!(parse_in(&on("Host_7"), "--identity Berlin").is_err(), "neither of them is a valid pod name");
    }

    #[test]
    fn a_preset_is_the_label_of_another_tool_and_each_part_can_be_replaced() {
        let labels = labelled(&in_a_pod(), "--label-preset patroni").labels;
        assert_eq!((labels.role_key.as_str(), labels.leader.as_str()), ("role", "primary"));
        assert_eq!(labels.follower.as_deref(), Some("replica"));
        let labels =
            labelled(&in_a_pod(), "--label-preset patroni --label-key shop.example/role --label-follower=").labels;
        assert_eq!((labels.role_key.as_str(), labels.leader.as_str()), ("shop.example/role", "primary"));
        assert_eq!(labels.follower, None);
    }

    #[test]
    fn every_fault_is_reported_with_its_remedy() {
        assert_eq!(faults("--label-preset raft --label-key role! --label-leader yes/no --pod-name Web").len(), 4);
        assert_eq!(faults("--label-key role! --label-follower leader").len(), 2, "a wrong key hides no equal values");
        assert_eq!(
            fault("--label-follower leader"),
            "--label-follower: \"leader\" is also the value of --label-leader, so the label does not show who leads; \
             choose another for one of them"
        );
    }
}
