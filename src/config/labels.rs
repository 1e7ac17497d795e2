//! The label of the pod: its key, its values, and the API server that stores it.

use super::fault::Faults;
use super::kubeconfig::LeaseByKubeconfig;
use super::names::{check_election, check_label_key};
use super::own_pod::{ApiServerAccess, OwnPod, PodNames, find_api_server, pod_at};
use super::sources::ProcessEnvironment;
use super::text::redacted_path;
use crate::cli::flags::KubernetesFlags;

const ELECTION_KEY: &str = "bellwether.dev/election";
const TERM_KEY: &str = "bellwether.dev/term";

/// The pod's label and events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PodLabelConfig {
    /// The pod is not changed.
    Off(LabelOffReason),
    /// The pod is labelled.
    On(Box<LabelConfig>),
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
}

/// Which pod to label, and how.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LabelConfig {
    /// The pod to label.
    pub pod: OwnPod,
    /// Whether the user requested the label, with `--pod-label on` or `--kubeconfig`.
    pub asked: bool,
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
}

/// The role label of Bellwether, or of another tool that users may migrate from.
#[derive(Clone, Copy)]
struct Preset {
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
enum Mode {
    Auto,
    On,
    Off,
}

pub(super) fn parse_pod_label(
    flags: &KubernetesFlags,
    election: Option<&str>,
    identity: Option<&str>,
    lease: Option<LeaseByKubeconfig<'_>>,
    environment: &ProcessEnvironment,
    faults: &mut Faults<'_>,
) -> Option<PodLabelConfig> {
    let modes = [("auto", Mode::Auto), ("on", Mode::On), ("off", Mode::Off)];
    let mode = faults.choice("--pod-label", flags.pod_label.as_ref(), &modes, Mode::Auto);
    let labels = parse_labels(flags, election, faults);
    let names = PodNames::parse(flags, faults);
    let mode = mode?;
    // A kubeconfig that the lock needs is no sign that there is a pod.
    if mode == Mode::Auto && lease.is_some() && !environment.in_cluster && !mentions_a_pod(flags, faults) {
        return labels.zip(names).map(|_| PodLabelConfig::Off(LabelOffReason::OutsideCluster));
    }
    let api_server = match find_where_to_label(flags, mode, environment, faults)? {
        Ok(api_server) => api_server,
        Err(off) => return labels.zip(names).map(|_| PodLabelConfig::Off(off)),
    };
    let asked = mode == Mode::On || matches!(api_server, ApiServerAccess::Kubeconfig(_));
    let pod = pod_at(api_server, names, flags, identity, lease, environment, faults)?;
    Some(PodLabelConfig::On(Box::new(LabelConfig { pod, asked, labels: labels? })))
}

/// Whether a setting names the pod or its label.
fn mentions_a_pod(flags: &KubernetesFlags, faults: &Faults<'_>) -> bool {
    let settings = [
        ("--pod-name", &flags.pod_name),
        ("--pod-namespace", &flags.pod_namespace),
        ("--label-preset", &flags.label_preset),
        ("--label-key", &flags.label_key),
        ("--label-leader", &flags.label_leader),
        ("--label-follower", &flags.label_follower),
    ];
    settings.iter().any(|(flag, given)| faults.value(flag, given.as_ref()).is_some())
}

/// The API server to use for the label, or why the pod is not labelled. `None`: a fault was added.
fn find_where_to_label(
    flags: &KubernetesFlags,
    mode: Mode,
    environment: &ProcessEnvironment,
    faults: &mut Faults<'_>,
) -> Option<Result<ApiServerAccess, LabelOffReason>> {
    if mode == Mode::Off {
        return Some(Err(LabelOffReason::ByUser));
    }
    let found = find_api_server(flags, environment, faults)?;
    if mode == Mode::On && found.is_err() {
        let token_file = &environment.token_file;
        faults.push(
            &["--pod-label"],
            format!(
                "--pod-label: on, but {}, the token for the API server, does not exist; mount the service \
                 account token into this container, or give --kubeconfig",
                redacted_path(token_file)
            ),
        );
        return None;
    }
    Some(found)
}

fn parse_labels(flags: &KubernetesFlags, election: Option<&str>, faults: &mut Faults<'_>) -> Option<Labels> {
    let preset = faults.choice("--label-preset", flags.label_preset.as_ref(), &PRESETS, BELLWETHER);
    let mut key = |flag: &'static str, given: &Option<String>, default: &str| match faults.value(flag, given.as_ref()) {
        Some(key) => faults.name(flag, key, check_label_key),
        None => Some(default.to_owned()),
    };
    let own = preset.unwrap_or(BELLWETHER);
    let role_key = key("--label-key", &flags.label_key, own.key);
    let election_key = key("--election-label-key", &flags.election_label_key, ELECTION_KEY);
    let term_key = key("--term-annotation-key", &flags.term_annotation_key, TERM_KEY);
    let leader = match faults.value("--label-leader", flags.label_leader.as_ref()) {
        Some(value) => faults.name("--label-leader", value, check_election),
        None => Some(own.leader.to_owned()),
    };
    let follower = match faults.value("--label-follower", flags.label_follower.as_ref()) {
        Some("") => Some(None),
        Some(value) => faults.name("--label-follower", value, check_election).map(Some),
        None => Some(Some(own.follower.to_owned())),
    };
    if let Some((role_key, _)) = role_key.as_ref().zip(election_key.as_ref()).filter(|(one, other)| one == other) {
        let why = "is also the value of --election-label-key; choose another for one of them";
        faults.push(&["--label-key", "--election-label-key"], format!("--label-key: {role_key:?} {why}"));
        return None;
    }
    if let Some(leader) = leader.as_ref().filter(|leader| follower.as_ref().and_then(Option::as_ref) == Some(leader)) {
        let why =
            "is also the value of --label-leader, so the label does not show who leads; choose another for one of them";
        faults.push(&["--label-follower", "--label-leader"], format!("--label-follower: {leader:?} {why}"));
        return None;
    }
    preset?;
    Some(Labels {
        role_key: role_key?,
        leader: leader?,
        follower: follower?,
        election_key: election_key?,
        election: election?.to_owned(),
        term_key: term_key?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::sources::Sources;

    struct Pod {
        folder: tempfile::TempDir,
    }

    impl Pod {
        fn new() -> Self {
            let folder = tempfile::tempdir().expect("a temporary folder");
            std::fs::write(folder.path().join("token"), "t").expect("a token can be written");
            Self { folder }
        }

        fn environment(&self) -> ProcessEnvironment {
            ProcessEnvironment { token_file: self.folder.path().join("token"), in_cluster: true, ..outside() }
        }
    }

    fn outside() -> ProcessEnvironment {
        ProcessEnvironment::outside_a_cluster()
    }

    fn parse(flags: &KubernetesFlags, environment: &ProcessEnvironment) -> Result<PodLabelConfig, Vec<String>> {
        let sources = Sources::default();
        let mut faults = Faults::new(&sources);
        let parsed = parse_pod_label(flags, Some("web"), Some("web-0"), None, environment, &mut faults);
        faults.finish(parsed).map_err(|faults| faults.iter().map(ToString::to_string).collect())
    }

    fn labels_of(flags: &KubernetesFlags) -> Labels {
        match parse(flags, &Pod::new().environment()) {
            Ok(PodLabelConfig::On(config)) => config.labels,
            other => panic!("{other:?}"),
        }
    }

    #[expect(clippy::unnecessary_wraps, reason = "it is what a flag that is given holds")]
    fn set(text: &str) -> Option<String> {
        Some(text.to_owned())
    }

    #[test]
    fn in_a_pod_with_a_token_the_pod_is_labelled() {
        let pod = Pod::new();
        let PodLabelConfig::On(config) =
            parse(&KubernetesFlags::default(), &pod.environment()).expect("the flags are valid")
        else {
            panic!("the pod label is off")
        };
        let own =
            OwnPod { api_server: ApiServerAccess::InCluster, name: "web-0".into(), namespace: None, container: None };
        assert_eq!(config.pod, own);
        let labels = config.labels;
        assert_eq!((labels.role_key.as_str(), labels.leader.as_str()), ("bellwether.dev/role", "leader"));
        assert_eq!(labels.follower.as_deref(), Some("follower"));
        assert_eq!((labels.election_key.as_str(), labels.election.as_str()), ("bellwether.dev/election", "web"));
        assert_eq!(labels.term_key, "bellwether.dev/term");
    }

    #[test]
    fn outside_a_cluster_the_label_is_off_by_default() {
        let default = KubernetesFlags::default();
        assert_eq!(parse(&default, &outside()), Ok(PodLabelConfig::Off(LabelOffReason::OutsideCluster)));
        let no_token = ProcessEnvironment { in_cluster: true, ..outside() };
        assert_eq!(parse(&default, &no_token), Ok(PodLabelConfig::Off(LabelOffReason::NoToken)));
        let on = KubernetesFlags { pod_label: set("on"), ..default };
        let faults = parse(&on, &outside()).expect_err("there is no API server");
        assert_eq!(
            faults,
            ["--pod-label: on, but \"/nonexistent/token\", the token for the API server, does not exist; mount the \
              service account token into this container, or give --kubeconfig"]
        );
    }

    #[test]
    fn off_is_off_in_a_pod_too() {
        let off = KubernetesFlags { pod_label: set("off"), ..KubernetesFlags::default() };
        assert_eq!(parse(&off, &Pod::new().environment()), Ok(PodLabelConfig::Off(LabelOffReason::ByUser)));
    }

    #[test]
    fn a_kubeconfig_that_cannot_be_used_is_a_fault() {
        let flags = KubernetesFlags { kubeconfig: set("/nonexistent/config"), ..KubernetesFlags::default() };
        let faults = parse(&flags, &outside()).expect_err("there is no such file");
        assert!(
            faults[0].starts_with("--kubeconfig: \"/nonexistent/config\" cannot be read: No such file"),
            "{faults:?}"
        );
    }

    /// The faults of a kubeconfig with this server, these other fields of the cluster, and this user.
    fn faults_of_kubeconfig(server: &str, cluster: &str, user: &str) -> Vec<String> {
        let file = tempfile::NamedTempFile::new().expect("a temporary file");
        let text = format!(
            "{{apiVersion: v1, kind: Config, current-context: c, contexts: [{{name: c, context: {{cluster: k, user: u}}}}], \
             clusters: [{{name: k, cluster: {{server: '{server}'{cluster}}}}}], users: [{{name: u, user: {user}}}]}}"
        );
        std::fs::write(file.path(), text).expect("a file can be written");
        let flags =
            KubernetesFlags { kubeconfig: set(&file.path().display().to_string()), ..KubernetesFlags::default() };
        parse(&flags, &outside()).err().unwrap_or_default()
    }

    #[test]
    fn a_kubeconfig_that_could_block_the_sidecar_is_refused() {
        let url = "https://10.0.0.1:6443";
        let exec = "{exec: {apiVersion: client.authentication.k8s.io/v1, command: cloud, args: [token]}}";
        let provider = "{auth-provider: {name: gcp, config: {cmd-path: cloud}}}";
        let cases = [
            (url, "", exec, "use a token, a tokenFile or a client certificate"),
            (url, "", provider, "use a token, a tokenFile or a client certificate"),
            ("10.0.0.1:6443", "", "{token: t}", "is no URL; write for example https://10.0.0.1:6443"),
            ("/api", "", "{token: t}", "is no URL; write for example https://10.0.0.1:6443"),
            ("grpc://10.0.0.1:6443", "", "{token: t}", "is no URL; write for example https://10.0.0.1:6443"),
            (url, ", proxy-url: 'http://proxy:3128'", "{token: t}", "behind a proxy"),
        ];
        for (server, cluster, user, said) in cases {
            let faults = faults_of_kubeconfig(server, cluster, user);
            assert!(faults.len() == 1 && faults[0].contains(said), "{server} {user}: {faults:?}");
            assert!(faults[0].starts_with("--kubeconfig: "), "{faults:?}");
        }
        assert_eq!(faults_of_kubeconfig(url, "", "{token: t}"), [""; 0]);
    }

    fn pod_of(flags: &KubernetesFlags, identity: Option<&str>, host_name: &str) -> Result<String, String> {
        let pod = Pod::new();
        let environment = ProcessEnvironment { host_name: host_name.into(), ..pod.environment() };
        let sources = Sources::default();
        let mut faults = Faults::new(&sources);
        let parsed = parse_pod_label(flags, Some("web"), identity, None, &environment, &mut faults);
        match faults.finish(parsed).map_err(|faults| faults[0].to_string())? {
            PodLabelConfig::On(config) => Ok(config.pod.name),
            PodLabelConfig::Off(off) => panic!("{off:?}"),
        }
    }

    #[test]
    fn the_pod_is_the_one_named_by_the_identity_if_that_can_be_a_pods_name() {
        let default = KubernetesFlags::default();
        assert_eq!(
            pod_of(&default, Some("web-0"), "node-7").as_deref(),
            Ok("web-0"),
            "on the host network, the host name is the name of the node"
        );
        assert_eq!(pod_of(&default, Some("Web of Berlin"), "web-0").as_deref(), Ok("web-0"));
        assert_eq!(pod_of(&default, None, "web-0").as_deref(), Ok("web-0"));
        let named = KubernetesFlags { pod_name: set("web-1"), ..KubernetesFlags::default() };
        assert_eq!(pod_of(&named, Some("web-0"), "web-0").as_deref(), Ok("web-1"));
        assert!(pod_of(&default, Some("Web of Berlin"), "Host_7").is_err(), "neither of them is a valid pod name");
    }

    #[test]
    fn a_preset_is_the_label_of_another_tool_and_each_part_can_be_replaced() {
        let patroni = KubernetesFlags { label_preset: set("patroni"), ..KubernetesFlags::default() };
        let labels = labels_of(&patroni);
        assert_eq!((labels.role_key.as_str(), labels.leader.as_str()), ("role", "primary"));
        assert_eq!(labels.follower.as_deref(), Some("replica"));
        let replaced = KubernetesFlags { label_key: set("shop.example/role"), label_follower: set(""), ..patroni };
        let labels = labels_of(&replaced);
        assert_eq!((labels.role_key.as_str(), labels.leader.as_str()), ("shop.example/role", "primary"));
        assert_eq!(labels.follower, None);
    }

    #[test]
    fn an_invalid_key_does_not_hide_equal_values() {
        let flags =
            KubernetesFlags { label_key: set("ro le"), label_follower: set("leader"), ..KubernetesFlags::default() };
        assert_eq!(parse(&flags, &outside()).expect_err("two faults").len(), 2);
    }

    #[test]
    fn every_fault_is_reported_with_its_remedy() {
        let flags = KubernetesFlags {
            label_preset: set("raft"),
            label_key: set("ro le"),
            label_leader: set("yes/no"),
            pod_name: set("Web"),
            ..KubernetesFlags::default()
        };
        let faults = parse(&flags, &Pod::new().environment()).expect_err("four faults");
        assert_eq!(faults.len(), 4, "{faults:?}");
        let same = KubernetesFlags { label_follower: set("leader"), ..KubernetesFlags::default() };
        let faults = parse(&same, &outside()).expect_err("leader and follower have the same label value");
        assert_eq!(
            faults,
            ["--label-follower: \"leader\" is also the value of --label-leader, so the label does not show who \
              leads; choose another for one of them"]
        );
    }
}
