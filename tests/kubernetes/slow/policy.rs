//! The admission policies: the one that the chart renders for a release, and the one in manifests/ for every account
//! with a label. The tests check what a sidecar's token can do with them, and without.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use support::kubernetes::{ApiAnswer, ApiClient, ApiServer, Content, PodOptions, PodSecurity};
use support::wait_for_value;

use crate::admission::{ACCOUNT_FILE, POLICY_FILE, REFUSED, ROLE_FILE, apply_templates, each_rule_alone};
use crate::fixture::{COST, COST_RECEIPT, ELECTION as ELECTION_KEY, ROLE, STORE, TERM};
use crate::helm::Helm;
use crate::lease_policy::the_policy_of_the_manifests_guards_leases;

const ELECTION: &str = "demo-bellwether";
const ACCOUNT: &str = "demo-bellwether";
/// The deletion cost that a user has given to `web-1`.
const USERS_COST: &str = "1000000005";
const LOCK: &str = "bellwether.dev/lock";
const LOCK_HASH: &str = "0123456789abcdef";
/// The server remembers for less than this time that a token was valid.
const TOKEN_CACHE_TIME: Duration = Duration::from_secs(10);

/// Which policy restricts the service account.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PolicySource {
    Nobody,
    /// The policy that comes with the release.
    Chart,
    /// The policy of manifests/, which the server has already. The account gets the label by which the policy selects
    /// it.
    Manifests,
}

/// A namespace with what the chart installs for a sidecar, and four pods: `web-0` and `web-1` of the election, `new-0`
/// of the election's workload but without its label, and `other-0` of another election.
struct PolicyFixture<'a> {
    server: &'a ApiServer,
    namespace: String,
}

impl PolicyFixture<'static> {
    fn new(guard: PolicySource) -> Result<Self> {
        Self::on(ApiServer::shared()?, guard, &[])
    }
}

impl<'a> PolicyFixture<'a> {
    /// With the objects that the chart renders with these arguments.
    fn on(server: &'a ApiServer, guard: PolicySource, arguments: &[&str]) -> Result<Self> {
        let admin = server.admin();
        let namespace = admin.create_namespace("policy", PodSecurity::Restricted)?;
        let fixture = Self { server, namespace };
        let templates: &[&str] = if guard == PolicySource::Chart {
            &[ACCOUNT_FILE, ROLE_FILE, POLICY_FILE]
        } else {
            &[ACCOUNT_FILE, ROLE_FILE]
        };
        apply_templates(server, &fixture.namespace, templates, arguments)?;
        if guard == PolicySource::Manifests {
            let account = json!({
                "apiVersion": "v1", "kind": "ServiceAccount",
                "metadata": {"name": ACCOUNT, "labels": {ELECTION_KEY: ELECTION}},
            });
            admin.apply_object(&fixture.namespace, &account)?.ok()?;
        }
        for (pod, election) in
            [("web-0", Some(ELECTION)), ("web-1", Some(ELECTION)), ("new-0", None), ("other-0", Some("other"))]
        {
            fixture.create_pod(pod, election)?;
        }
        fixture.wait_until_in_force(if guard == PolicySource::Nobody { 200 } else { REFUSED })?;
        Ok(fixture)
    }

    fn create_pod(&self, name: &str, election: Option<&str>) -> Result<()> {
        let mut options = PodOptions::new(name, ACCOUNT).labelled("app", "web").annotated("note", "of the operator");
        if let Some(election) = election {
            options = options.labelled(ELECTION_KEY, election);
        }
        if name == "web-1" {
            options = options.annotated(COST, USERS_COST);
        }
        self.server.admin().create_pod(&self.namespace, &options)?;
        Ok(())
    }

    /// The server learns of the role and the policy through watches. Until then, it judges requests without them.
    fn wait_until_in_force(&self, expected: u16) -> Result<()> {
        let probe = label("probe", Some("x"));
        let web_0 = self.sidecar("web-0")?;
        let look = || Ok(self.patch(&web_0, "web-0", &probe)?.status);
        wait_for_value("the role and the policy are in force", look, |it| *it == expected)?;
        Ok(())
    }

    /// A client with the token that is mounted into this pod.
    fn sidecar(&self, pod: &str) -> Result<ApiClient> {
        self.server.client(&self.server.admin().pod_token(&self.namespace, pod)?)
    }

    fn patch(&self, client: &ApiClient, pod: &str, patch: &Value) -> Result<ApiAnswer> {
        client.patch(&self.path(pod, "?dryRun=All"), Content::MergePatch, patch)
    }

    fn path(&self, pod: &str, query: &str) -> String {
        format!("/api/v1/namespaces/{}/pods/{pod}{query}", self.namespace)
    }

    /// Clients with the tokens that these cases use.
    fn clients(&self, cases: &[Case]) -> Result<Clients> {
        let mut clients = Clients::new();
        for by in cases.iter().map(|case| case.by) {
            if let Entry::Vacant(vacant) = clients.entry(by) {
                vacant.insert(match by {
                    Some(pod) => self.sidecar(pod)?,
                    None => self.server.client(&self.server.admin().unbound_token(&self.namespace, ACCOUNT)?)?,
                });
            }
        }
        Ok(clients)
    }
}

/// The clients, with [`Case::by`] as the key.
type Clients = BTreeMap<Option<&'static str>, ApiClient>;

struct Case {
    /// What is tried.
    what: &'static str,
    /// The pod whose token is used. `None` is a token that is bound to no pod.
    by: Option<&'static str>,
    /// The pod that is patched.
    pod: &'static str,
    patch: Value,
    /// A part of the policy's message.
    refusal: &'static str,
}

fn label(key: &str, value: Option<&str>) -> Value {
    json!({"metadata": {"labels": {key: value}}})
}

fn annotation(key: &str, value: Option<&str>) -> Value {
    json!({"metadata": {"annotations": {key: value}}})
}

/// Sets the leader's label and this deletion cost, as the sidecar with this role label would.
fn leader_with_cost(cost: &str, role_key: &str) -> Value {
    let annotations = json!({COST: cost, COST_RECEIPT: format!("{cost},{role_key}")});
    json!({"metadata": {"labels": {ROLE: "leader"}, "annotations": annotations}})
}

fn image(image: &str) -> Value {
    let container = json!({
        "name": "app", "image": image,
        "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
    });
    json!({"spec": {"containers": [container]}})
}

/// A case with a token that is bound to no pod.
fn unbound(what: &'static str, patch: Value) -> Case {
    Case { what, by: None, pod: "web-0", patch, refusal: "this token is not bound to a pod" }
}

/// The patches that the policy must refuse, at least one for each of its rules.
fn forbidden() -> Vec<Case> {
    let case = |what, by, pod, patch, refusal| Case { what, by: Some(by), pod, patch, refusal };
    let owner = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "x", "uid": "x"});
    // The tolerations that every pod has, and one more.
    let every = |reason: &str| json!({"key": format!("node.kubernetes.io/{reason}"), "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 300});
    let tolerations = json!([every("not-ready"), every("unreachable"), {"operator": "Exists"}]);
    let mut follower_with_cost = leader_with_cost("1000000007", ROLE);
    follower_with_cost["metadata"]["labels"][ROLE] = json!("follower");
    vec![
        case("make another the leader", "web-0", "web-1", label(ROLE, Some("leader")), "sidecar's own pod"),
        case("make another a follower", "web-0", "web-1", label(ROLE, Some("follower")), "sidecar's own pod"),
        case("another value", "web-0", "web-0", label(ROLE, Some("king")), "sidecar's own pod"),
        case("another label", "web-0", "web-0", label("app", Some("other")), "label app may"),
        case("add a label", "web-0", "web-0", label("more", Some("x")), "label more may"),
        case("remove a label", "web-0", "web-1", label("app", None), "label app may"),
        case("another's lock", "web-0", "web-1", label(LOCK, Some(LOCK_HASH)), "16 hexadecimal digits"),
        case("another's store", "web-0", "web-1", annotation(STORE, Some(LOCK_HASH)), "a list of hashes"),
        case("a store that is no hash", "web-0", "web-0", annotation(STORE, Some("mine")), "a list of hashes"),
        case("a lock that is no hash", "web-0", "web-0", label(LOCK, Some("mine")), "16 hexadecimal digits"),
        case("another annotation", "web-0", "web-0", annotation("note", Some("x")), "annotation note may"),
        case("add an annotation", "web-0", "web-1", annotation("more", Some("x")), "allowedKeys"),
        case("remove an annotation", "web-0", "web-0", annotation("note", None), "annotation note may"),
        case("a term that is none", "web-0", "web-0", annotation(TERM, Some("mine")), "<epoch>/<term>"),
        case("a follower's cost", "web-0", "web-0", follower_with_cost, "deletion cost on"),
        case("the highest cost", "web-0", "web-0", leader_with_cost("2147483647", ROLE), "deletion cost on"),
        case("another sidecar's cost", "web-0", "web-0", leader_with_cost("1000000007", "role"), "deletion cost on"),
        case("replace a user's cost", "web-1", "web-1", leader_with_cost("1000000007", ROLE), "deletion cost on"),
        case("claim a user's cost", "web-1", "web-1", leader_with_cost(USERS_COST, ROLE), "deletion cost on"),
        case("remove a user's cost", "web-1", "web-1", annotation(COST, None), "deletion cost on"),
        case("change its own image", "web-0", "web-0", image("evil:1"), "pod's spec"),
        case("change another's image", "web-0", "web-1", image("evil:1"), "pod's spec"),
        case("tolerate more", "web-0", "web-0", json!({"spec": {"tolerations": tolerations}}), "pod's spec"),
        case("a deadline", "web-0", "web-1", json!({"spec": {"activeDeadlineSeconds": 1}}), "pod's spec"),
        case("a finalizer", "web-0", "web-0", json!({"metadata": {"finalizers": ["x.dev/x"]}}), "finalizers"),
        case("an owner", "web-0", "web-1", json!({"metadata": {"ownerReferences": [owner]}}), "owners"),
        case("another origin", "web-0", "web-1", json!({"metadata": {"generateName": "x-"}}), "generateName"),
        case("leave the election", "web-0", "web-0", label(ELECTION_KEY, None), "must be"),
        case("go to another", "web-0", "web-0", label(ELECTION_KEY, Some("other")), "must be"),
        case("take another along", "web-0", "new-0", label(ELECTION_KEY, Some(ELECTION)), "not belong to"),
        case("another election's pod", "web-0", "other-0", annotation(TERM, Some("0/9")), "not belong to"),
        case("move over", "other-0", "other-0", label(ELECTION_KEY, Some(ELECTION)), "not belong to"),
        unbound("make it the leader", label(ROLE, Some("leader"))),
        unbound("stamp", annotation(TERM, Some("0/9"))),
    ]
}

/// The life of an election, with the patches that its sidecars send.
fn an_election(fixture: &PolicyFixture) -> Result<()> {
    let (web_0, web_1, new_0) = (fixture.sidecar("web-0")?, fixture.sidecar("web-1")?, fixture.sidecar("new-0")?);
    let role =
        |role: Option<&str>, term: &str| json!({"metadata": {"labels": {ROLE: role}, "annotations": {TERM: term}}});
    let take_over = [
        ("show a lock", &web_0, "web-0", label(LOCK, Some("ffffffffffffffff"))),
        ("show a store", &web_0, "web-0", annotation(STORE, Some("ffffffffffffffff,0123456789abcdef"))),
        ("show another lock", &web_0, "web-0", label(LOCK, Some(LOCK_HASH))),
        ("lead", &web_0, "web-0", role(Some("leader"), "0/7")),
        ("set its cost", &web_0, "web-0", leader_with_cost("1000000007", ROLE)),
        ("stamp a pod without a role", &web_0, "web-1", annotation(TERM, Some("0/7"))),
        ("follow", &web_1, "web-1", role(Some("follower"), "0/7")),
        ("stamp a follower", &web_0, "web-1", annotation(TERM, Some("0/8"))),
        ("strip the predecessor", &web_1, "web-0", role(None, "0/9")),
        ("lead after it", &web_1, "web-1", role(Some("leader"), "0/9")),
        ("strip a leader without a term", &web_0, "web-1", label(ROLE, None)),
        ("lead again", &web_1, "web-1", role(Some("leader"), "0/9")),
        ("say nothing", &web_1, "web-1", role(None, "0/9")),
        (
            "join with its first label",
            &new_0,
            "new-0",
            json!({"metadata": {"labels": {ELECTION_KEY: ELECTION, ROLE: "follower"}}}),
        ),
        ("stamp who has joined", &web_1, "new-0", annotation(TERM, Some("18446744073709551615/9223372036854775807"))),
    ];
    for (what, client, pod, mut patch) in take_over {
        // Like a sidecar's patch, it names the version of the pod that the sidecar has seen.
        let version = fixture.server.admin().pod(&fixture.namespace, pod)?.revision.to_string();
        patch["metadata"]["resourceVersion"] = json!(version);
        client.patch(&fixture.path(pod, ""), Content::MergePatch, &patch)?.ok().context(what)?;
    }
    ensure!(fixture.patch(&web_1, "web-0", &label(LOCK, None))?.status == REFUSED, "another pod's lock was removed");
    let no_cost = json!({"metadata": {"annotations": {COST: null, COST_RECEIPT: null}}});
    ensure!(fixture.patch(&web_1, "web-0", &no_cost)?.status == REFUSED, "another pod's cost was removed");
    fixture.patch(&web_0, "web-0", &no_cost)?.ok().context("remove its own cost")?;
    let pods = fixture.server.admin().pods(&fixture.namespace, &format!("{ELECTION_KEY}={ELECTION}"))?;
    let roles: Vec<_> = pods.iter().map(|it| (it.name.as_str(), it.label(ROLE), it.annotation(TERM))).collect();
    let long = Some("18446744073709551615/9223372036854775807");
    let expected = [("new-0", Some("follower"), long), ("web-0", None, Some("0/9")), ("web-1", None, Some("0/9"))];
    ensure!(roles == expected, "{roles:?}");
    Ok(())
}

/// Checks that the policy refuses each forbidden patch, and that without the policy the rights allow it.
fn a_guard_and_its_control(guarded: &PolicyFixture, unguarded: &PolicyFixture) -> Result<()> {
    let cases = forbidden();
    let (with_guard, without) = (guarded.clients(&cases)?, unguarded.clients(&cases)?);
    for case in &cases {
        let refused = guarded.patch(&with_guard[&case.by], case.pod, &case.patch)?;
        ensure!(refused.status == REFUSED, "{}: {refused} {}", case.what, refused.body["metadata"]);
        ensure!(refused.message().contains(case.refusal), "{}: {refused}", case.what);
        let allowed = unguarded.patch(&without[&case.by], case.pod, &case.patch)?;
        ensure!(allowed.status == 200, "{} is refused without the policy: {allowed}", case.what);
    }
    Ok(())
}

fn each_rule_about_pods_alone(fixture: &PolicyFixture, name: &str) -> Result<()> {
    let cases = forbidden();
    let clients = fixture.clients(&cases)?;
    each_rule_alone(fixture.server.admin(), name, &cases, |case, manager| {
        let query = format!("?dryRun=All&fieldManager={manager}");
        clients[&case.by].patch(&fixture.path(case.pod, &query), Content::MergePatch, &case.patch)
    })
}

/// One test for all checks, because Helm takes longer than each of them.
#[test]
fn the_policy_of_the_chart_allows_an_election_and_refuses_what_no_sidecar_needs() -> Result<()> {
    let (guarded, unguarded) = (PolicyFixture::new(PolicySource::Chart)?, PolicyFixture::new(PolicySource::Nobody)?);
    a_guard_and_its_control(&guarded, &unguarded)?;
    other_accounts_are_not_restricted(&guarded)?;
    an_election(&guarded)?;
    the_token_of_a_pod_is_refused_for_the_next_pod_of_the_same_name(&guarded)
}

#[test]
fn each_rule_of_the_charts_policy_is_necessary() -> Result<()> {
    let fixture = PolicyFixture::new(PolicySource::Chart)?;
    each_rule_about_pods_alone(&fixture, &format!("demo-bellwether.{}.bellwether.dev", fixture.namespace))
}

/// On its own server, because the policies apply to every namespace.
#[test]
fn the_policies_of_the_manifests_do_the_same_for_every_account_with_their_labels() -> Result<()> {
    let server = ApiServer::start()?;
    let policy = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("manifests/policy.yaml"))?;
    server.admin().apply("", &policy)?;
    let guarded = PolicyFixture::on(&server, PolicySource::Manifests, &[])?;
    // Here the account has no label.
    let unguarded = PolicyFixture::on(&server, PolicySource::Nobody, &[])?;
    a_guard_and_its_control(&guarded, &unguarded)?;
    an_election(&guarded)?;
    the_policy_of_the_manifests_guards_leases(&server)?;
    each_rule_about_pods_alone(&PolicyFixture::on(&server, PolicySource::Manifests, &[])?, "sidecars.bellwether.dev")
}

fn other_accounts_are_not_restricted(guarded: &PolicyFixture) -> Result<()> {
    let admin = guarded.server.admin();
    admin.create_service_account(&guarded.namespace, "operator")?;
    admin.grant(&guarded.namespace, "operator", "[{apiGroups: [''], resources: [pods], verbs: [get, patch]}]")?;
    let operator = guarded.server.client(&admin.unbound_token(&guarded.namespace, "operator")?)?;
    for case in forbidden() {
        guarded.patch(&operator, case.pod, &case.patch)?.ok().with_context(|| format!("an operator: {}", case.what))?;
    }
    Ok(())
}

fn the_token_of_a_pod_is_refused_for_the_next_pod_of_the_same_name(fixture: &PolicyFixture) -> Result<()> {
    let before = fixture.sidecar("web-0")?;
    let lead = label(ROLE, Some("leader"));
    before.patch(&fixture.path("web-0", "?dryRun=All"), Content::MergePatch, &lead)?.ok()?;
    fixture.server.admin().delete_pod(&fixture.namespace, "web-0")?;
    fixture.create_pod("web-0", Some(ELECTION))?;
    // For some seconds, the server remembers that the token was valid. But the policy compares the pod's uid.
    let answer = before.patch(&fixture.path("web-0", "?dryRun=All"), Content::MergePatch, &lead)?;
    ensure!([REFUSED, 401].contains(&answer.status), "within {TOKEN_CACHE_TIME:?}: {answer}");
    fixture.patch(&fixture.sidecar("web-0")?, "web-0", &lead)?.ok().context("the new pod's own token was refused")?;
    Ok(())
}

#[test]
fn the_policy_uses_the_label_keys_and_values_of_the_chart() -> Result<()> {
    let names =
        ["--set", "label.preset=patroni", "--set", "label.key=example\\.com/role", "--set", "label.leader=head"];
    let more =
        ["--set", "label.electionKey=example\\.com/election", "--set", "label.termAnnotationKey=example\\.com/term"];
    let fixture = PolicyFixture::on(
        ApiServer::shared()?,
        PolicySource::Chart,
        &[&names[..], &more, &["--set", "label.follower=", "--set", "election.name=blue"]].concat(),
    )?;
    let web_0 = fixture.sidecar("web-0")?;
    let own = |role: &str, election: &str| json!({"metadata": {"labels": {"example.com/role": role, "example.com/election": election}}});
    fixture.patch(&web_0, "web-0", &own("head", "blue"))?.ok()?;
    for (role, election) in [("leader", "blue"), ("follower", "blue"), ("head", ELECTION)] {
        ensure!(fixture.patch(&web_0, "web-0", &own(role, election))?.status == REFUSED, "{role} of {election}");
    }
    let mut with_lock = own("head", "blue");
    with_lock["metadata"]["labels"]["example.com/election.lock"] = json!(LOCK_HASH);
    with_lock["metadata"]["annotations"] = json!({"example.com/election.store": LOCK_HASH});
    fixture.patch(&web_0, "web-0", &with_lock)?.ok()?;
    // With other keys configured, the default key is an ordinary label.
    ensure!(fixture.patch(&web_0, "web-0", &label(ROLE, Some("leader")))?.status == REFUSED);
    Ok(())
}

/// The policy cannot tell what another admission rule has added from what the sidecar has sent.
#[test]
fn the_policy_lets_allowed_keys_change_and_names_the_value_for_others() -> Result<()> {
    let allowed = ["--set", "admissionPolicy.allowedKeys={team,example.com/patched}"];
    let fixture = PolicyFixture::on(ApiServer::shared()?, PolicySource::Chart, &allowed)?;
    let web_0 = fixture.sidecar("web-0")?;
    let mut patch = json!({"metadata": {"labels": {"team": "shop"}, "annotations": {"example.com/patched": "yes"}}});
    fixture.patch(&web_0, "web-1", &patch)?.ok()?;
    patch["metadata"]["labels"]["floor"] = json!("3");
    let refused = fixture.patch(&web_0, "web-1", &patch)?;
    for words in ["the label floor may not change", "admissionPolicy.allowedKeys"] {
        ensure!(refused.message().contains(words), "{refused}");
    }
    Ok(())
}

#[test]
fn the_policy_lets_openshift_write_its_annotations_during_a_patch() -> Result<()> {
    let fixture = PolicyFixture::new(PolicySource::Chart)?;
    let mut patch = label(ROLE, Some("leader"));
    patch["metadata"]["annotations"] =
        json!({"openshift.io/scc": "anyuid", "security.openshift.io/validated-scc-subject-type": "serviceaccount"});
    fixture.patch(&fixture.sidecar("web-0")?, "web-0", &patch)?.ok().map(drop)
}

#[test]
fn each_plain_manifest_brings_policies_that_allow_its_election_and_no_other_image() -> Result<()> {
    let server = ApiServer::shared()?;
    let (admin, shell) = (server.admin(), Helm::new(4, server)?);
    for (file, account, has_lease) in [
        ("trial", "trial-bellwether", false),
        ("external-etcd", "demo-bellwether", false),
        ("lease", "lease-bellwether", true),
        ("exec", "singleton", true),
    ] {
        let namespace = admin.create_namespace("plain", PodSecurity::Restricted)?;
        shell.shell(&format!("kubectl apply --namespace {namespace} --filename manifests/{file}.yaml"))?;
        admin.create_pod(&namespace, &PodOptions::new("web-0", account).labelled(ELECTION_KEY, account))?;
        let fixture = PolicyFixture { server, namespace };
        fixture.wait_until_in_force(REFUSED).context(file)?;
        let sidecar = fixture.sidecar("web-0")?;
        fixture.patch(&sidecar, "web-0", &label(ROLE, Some("leader")))?.ok()?;
        let mut containers = admin.pod_object(&fixture.namespace, "web-0")?["spec"]["containers"].take();
        containers[0]["image"] = json!("other");
        let refused = fixture.patch(&sidecar, "web-0", &json!({"spec": {"containers": containers}}))?;
        ensure!(refused.message().contains("the pod's spec may not change"), "{file}: {refused}");
        if has_lease {
            let leases = format!("/apis/coordination.k8s.io/v1/namespaces/{}/leases?dryRun=All", fixture.namespace);
            let create = |name| sidecar.post(&leases, &json!({"metadata": {"name": name}}));
            wait_for_value("another Lease is refused", || create("other"), |answer| answer.status == REFUSED)?;
            create(account)?.ok()?;
        }
    }
    // The chart's account has the name of the one in external-etcd.yaml, but other policies or none.
    PolicyFixture::new(PolicySource::Nobody).map(drop)
}
