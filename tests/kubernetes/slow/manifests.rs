//! manifests/, applied by real kubectl to a real API server that enforces the restricted standard.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use support::kubernetes::{
    ApiAnswer, ApiClient, ApiServer, Content, PodOptions, PodSecurity, TokenMount, kubernetes_binary,
};
use support::ports::free_loopback_address;
use support::{Sidecar, SidecarOptions, released, skip, wait_for, wait_for_value};
use tempfile::TempDir;

use crate::admission::REFUSED;
use crate::application::running;
use crate::fixture::{ELECTION, ROLE};
use crate::helm::Helm;
use crate::pods::{nothing_was_refused, only_the_sidecar_has_the_token, wait_for_pods};

/// A workload that knows nothing of the sidecar, and its account.
pub const WORKLOAD: &str = "\
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {replicas: 2, selector: {matchLabels: {app: web}},
  template: {metadata: {labels: {app: web}}, spec: {serviceAccountName: web, containers: [{name: app, image: app}]}}}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: web}}";
const ON_A_LEASE: &str = "components: [components/lease]\n";

/// Runs `kubectl apply` with `--filename` or `--kustomize`, as the files themselves describe it. Runs it twice: the
/// second run must replace no pod. Returns the new namespace.
fn apply(how: &str, what: &str) -> Result<String> {
    let server = ApiServer::shared()?;
    let namespace = server.admin().create_namespace("manifests", PodSecurity::Restricted)?;
    let cache = TempDir::with_prefix("bellwether-kubectl-")?;
    let mut templates = Vec::new();
    for _ in 0..2 {
        let mut kubectl = Command::new(kubernetes_binary("kubectl")?);
        kubectl.arg("--kubeconfig").arg(server.admin_kubeconfig()).arg("--cache-dir").arg(cache.path());
        kubectl.args(["apply", "--namespace", &namespace, how]);
        kubectl.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("manifests").join(what));
        let output = kubectl.output()?;
        let (said, complaint) = (String::from_utf8(output.stdout)?, String::from_utf8(output.stderr)?);
        ensure!(output.status.success() && complaint.is_empty(), "{what}: {said}{complaint}");
        templates.push(generations(server.admin(), &namespace)?);
    }
    ensure!(!templates[0].is_empty() && templates[0] == templates[1], "{what}: {templates:?}");
    Ok(namespace)
}

/// The workloads, each with its generation, which counts the changes.
fn generations(admin: &ApiClient, namespace: &str) -> Result<Vec<String>> {
    let mut found = Vec::new();
    for kind in ["deployments", "statefulsets"] {
        let list = admin.get(&format!("/apis/apps/v1/namespaces/{namespace}/{kind}"))?.ok()?;
        for workload in list["items"].as_array().into_iter().flatten() {
            found.push(format!("{} {}", workload["metadata"]["name"], workload["metadata"]["generation"]));
        }
    }
    Ok(found)
}

#[test]
fn each_manifest_runs_in_a_restricted_namespace_and_only_the_sidecar_has_the_token() -> Result<()> {
    let admin = ApiServer::shared()?.admin();
    // Each has three replicas. Some also have the pod of an etcd.
    for (how, what, election, pods) in [
        ("--filename", "trial.yaml", "=trial-bellwether", 4),
        ("--filename", "external-etcd.yaml", "", 3),
        ("--filename", "lease.yaml", "=lease-bellwether", 3),
        ("--kustomize", "examples/queue-worker", "=queue", 3),
        ("--kustomize", "examples/web", "=web", 3),
        ("--kustomize", "examples/cron-worker", "=reports", 4),
        ("--kustomize", "examples/stateful-set", "=store", 4),
    ] {
        let namespace = apply(how, what)?;
        for pod in wait_for_pods(admin, &namespace, &format!("bellwether.dev/election{election}"), 3).context(what)? {
            only_the_sidecar_has_the_token(admin, &namespace, &pod).context(what)?;
        }
        wait_for_pods(admin, &namespace, "", pods).context(what)?;
        nothing_was_refused(admin, &namespace).context(what)?;
    }
    Ok(())
}

/// The variables that the kubelet would give to this container of the pod, and its flags under the names of their variables.
pub fn settings_of(admin: &ApiClient, pod: &Value, container: &Value) -> Result<BTreeMap<String, String>> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let (metadata, mut settings) = (&pod["metadata"], BTreeMap::new());
    let list = |field: &str| container[field].as_array().into_iter().flatten();
    for source in list("envFrom") {
        let (namespace, name) = (text(&metadata["namespace"]), text(&source["configMapRef"]["name"]));
        let map = admin.get(&format!("/api/v1/namespaces/{namespace}/configmaps/{name}"))?.body;
        settings.extend(map["data"].as_object().into_iter().flatten().map(|(name, value)| (name.clone(), text(value))));
    }
    for variable in list("env") {
        let field = text(&variable["valueFrom"]["fieldRef"]["fieldPath"]);
        let value = match field.split('\'').nth(1) {
            Some(label) => text(&metadata["labels"][label]),
            None if field.is_empty() => settings
                .iter()
                .fold(text(&variable["value"]), |value, (name, known)| value.replace(&format!("$({name})"), known)),
            None => pod.pointer(&format!("/{}", field.replace('.', "/"))).map_or_default(text),
        };
        settings.insert(text(&variable["name"]), value);
    }
    for flag in list("args").map(text).collect::<Vec<_>>().join(" ").split(" --").skip(1) {
        let (name, value) = flag.split_once(['=', ' ']).unwrap_or((flag, "true"));
        settings.insert(format!("BELLWETHER_{}", name.to_uppercase().replace('-', "_")), value.to_owned());
    }
    Ok(settings)
}

/// A namespace, and a folder with `WORKLOAD` and the components.
struct Team {
    server: &'static ApiServer,
    tools: Helm,
    namespace: String,
    folder: TempDir,
}

/// A real sidecar with the settings and the token of a pod.
struct Replica {
    sidecar: Sidecar,
    _files: (TokenMount, TempDir),
}

impl Team {
    fn new() -> Result<Self> {
        let (server, folder) = (ApiServer::shared()?, TempDir::new()?);
        fs::write(folder.path().join("web.yaml"), WORKLOAD)?;
        let namespace = server.admin().create_namespace("components", PodSecurity::Privileged)?;
        let team = Self { server, tools: Helm::new(4, server)?, namespace, folder };
        team.take_components(Path::new("."))?;
        Ok(team)
    }

    /// Replaces the components with those of this checkout or release.
    fn take_components(&self, root: &Path) -> Result<()> {
        let (from, to) = (root.display(), self.folder.path().display());
        self.tools.shell(&format!("rm -rf '{to}/components' && cp -R '{from}/manifests/components' '{to}'")).map(drop)
    }

    fn kubectl(&self, verb: &str, kustomization: &str) -> Result<()> {
        let text = format!("namespace: {}\nresources: [web.yaml]\n{kustomization}", self.namespace);
        fs::write(self.folder.path().join("kustomization.yaml"), text)?;
        self.tools.shell(&format!("cd '{}' && kubectl {verb} --cache-dir cache -k .", self.folder.path().display()))?;
        Ok(())
    }

    fn pods(&self, selector: &str, count: usize) -> Result<Vec<String>> {
        wait_for_pods(self.server.admin(), &self.namespace, selector, count)
    }

    fn token_of(&self, pod: &str) -> Result<ApiClient> {
        self.server.client(&self.server.admin().pod_token(&self.namespace, pod)?)
    }

    fn patch(&self, client: &ApiClient, pod: &str, patch: &Value) -> Result<ApiAnswer> {
        client.patch(
            &format!("/api/v1/namespaces/{}/pods/{pod}?dryRun=All", self.namespace),
            Content::MergePatch,
            patch,
        )
    }

    fn create_lease(&self, client: &ApiClient, metadata: &Value) -> Result<ApiAnswer> {
        let path = format!("/apis/coordination.k8s.io/v1/namespaces/{}/leases?dryRun=All", self.namespace);
        client.post(&path, &json!({"metadata": metadata}))
    }

    /// Waits until the token of this pod gets this status when it replaces the image of a pod outside the election.
    fn replacing_an_image_gets(&self, pod: &str, status: u16) -> Result<()> {
        let admin = self.server.admin();
        if admin.pods(&self.namespace, "app=db")?.is_empty() {
            admin.create_service_account(&self.namespace, "db")?;
            admin.create_pod(&self.namespace, &PodOptions::new("db", "db").labelled("app", "db"))?;
        }
        let (client, path) = (self.token_of(pod)?, format!("/api/v1/namespaces/{}/pods/db", self.namespace));
        let mut containers = admin.get(&path)?.ok()?["spec"]["containers"].take();
        containers[0]["image"] = json!("app:2");
        let change = json!({"spec": {"containers": containers}});
        let replace = || self.patch(&client, "db", &change);
        wait_for_value(&format!("a new image gets {status}"), replace, |it| it.status == status).map(drop)
    }

    fn settings(&self, pod: &str) -> Result<BTreeMap<String, String>> {
        let pod = self.server.admin().pod_object(&self.namespace, pod)?;
        settings_of(self.server.admin(), &pod, &pod["spec"]["initContainers"][0])
    }

    fn start(&self, pod: &str) -> Result<Replica> {
        self.server.admin().write_container_state(&self.namespace, pod, &running(), 0)?;
        let (token, state) = (self.server.mount_token(&self.namespace, pod)?, TempDir::new()?);
        let settings = self.settings(pod)?;
        let options = SidecarOptions {
            election: settings["BELLWETHER_ELECTION"].clone(),
            environment: settings.into_iter().collect(),
            ..SidecarOptions::new(pod, &[])
        };
        let kubeconfig = format!("--kubeconfig={}", token.kubeconfig(self.server.address())?.display());
        let options = options.with(&[&kubeconfig, &format!("--state-dir={}", state.path().display())]);
        Ok(Replica { sidecar: Sidecar::start(&options)?, _files: (token, state) })
    }

    fn has_the_label(&self, election: &str, pod: &str) -> Result<()> {
        let leaders = || self.pods(&format!("{ELECTION}={election},{ROLE}=leader"), 1);
        wait_for_value(&format!("{pod} has the leader's label"), leaders, |it| *it == [pod]).map(drop)
    }
}

/// A block of manifests/README.md.
fn example(name: &str) -> Result<&'static str> {
    let page = include_str!("../../../manifests/README.md");
    let (_, rest) = page.split_once(&format!("```yaml name={name}\n")).context("the page has no such block")?;
    Ok(rest.split_once("```").context("the block has no end")?.0)
}

#[test]
fn the_policies_limit_an_account_from_elsewhere_and_outlast_those_of_another_namespace() -> Result<()> {
    let (team, other) = (Team::new()?, Team::new()?);
    other.kubectl("apply", ON_A_LEASE)?;
    fs::write(team.folder.path().join("web.yaml"), WORKLOAD.split("---").next().context("no workload")?)?;
    team.server.admin().create_service_account(&team.namespace, "web")?;
    team.kubectl("apply", &format!("{ON_A_LEASE}{}", example("allowed-keys")?))?;
    let pod = &team.pods("app=web", 2)?[0];
    let sidecar = team.token_of(pod)?;
    team.replacing_an_image_gets(pod, REFUSED)?;
    let create = || team.create_lease(&sidecar, &json!({"name": "other-lock"}));
    wait_for_value("another Lease is refused", create, |it| it.status == REFUSED)?;
    team.create_lease(&sidecar, &json!({"name": "web-lock"}))?.ok()?;

    // The other namespace's policy does not allow this key.
    let other_pod = &other.pods("app=web", 2)?[0];
    other.replacing_an_image_gets(other_pod, REFUSED)?;
    let labels = json!({"metadata": {"labels": {ROLE: "leader", "example.com/team": "shop"}}});
    team.patch(&sidecar, pod, &labels)?.ok()?;
    ensure!(other.patch(&other.token_of(other_pod)?, other_pod, &labels)?.status == REFUSED);

    other.kubectl("delete", ON_A_LEASE)?;
    // This fails if an object is missing.
    team.kubectl("get", ON_A_LEASE)
}

#[test]
fn the_policies_leave_the_application_what_its_own_role_allows() -> Result<()> {
    let team = Team::new()?;
    team.kubectl("apply", ON_A_LEASE)?;
    let pod = &team.pods("app=web", 2)?[0];
    let application = team.token_of(pod)?;
    let lease_gets = |name: &str, status: u16| {
        let create = || team.create_lease(&application, &json!({"name": name}));
        wait_for_value(&format!("the Lease {name} gets {status}"), create, |it| it.status == status).map(drop)
    };
    let grant = |rule: &str| team.server.admin().grant(&team.namespace, "web", &format!("[{{{rule}}}]"));
    let leases = "apiGroups: [coordination.k8s.io], resources: [leases]";

    // The rule for named locks is the sidecar's.
    grant(&format!("{leases}, verbs: [get, list, watch, create, update, delete]"))?;
    lease_gets("controller", REFUSED)?;
    let annotation = json!({"metadata": {"annotations": {"team": "shop"}}});
    let change = || team.patch(&application, pod, &annotation);
    let of_pod = wait_for_value("the annotation is refused", change, |it| it.status == REFUSED)?;
    for refusal in [team.create_lease(&application, &json!({"name": "controller"}))?.body, of_pod.body] {
        ensure!(refusal.to_string().contains("give it a Role of its own"), "{refusal}");
    }
    grant(&format!("{leases}, resourceNames: [controller], verbs: [get, update]"))?;
    lease_gets("controller", 201)?;
    lease_gets("other", REFUSED)?;
    grant(&format!("{leases}, verbs: [get, create, update, patch]"))?;
    lease_gets("other", 201)?;

    team.replacing_an_image_gets(pod, REFUSED)?;
    grant("apiGroups: [''], resources: [pods], verbs: [update]")?;
    team.replacing_an_image_gets(pod, 200)
}

#[test]
fn the_policies_also_limit_an_election_that_a_label_has_renamed() -> Result<()> {
    let team = Team::new()?;
    team.kubectl("apply", &format!("{ON_A_LEASE}labels: [{{pairs: {{{ELECTION}: mine}}, includeSelectors: true}}]"))?;
    let pod = &team.pods(&format!("{ELECTION}=mine"), 2)?[0];
    team.replacing_an_image_gets(pod, REFUSED)?;
    team.patch(&team.token_of(pod)?, pod, &json!({"metadata": {"labels": {ROLE: "leader"}}}))?.ok().map(drop)
}

#[test]
fn a_namespace_admin_must_turn_the_policies_off() -> Result<()> {
    let team = Team::new()?;
    team.tools.act_as_namespace_admin(team.server, &team.namespace)?;
    let refusal = team.kubectl("apply", ON_A_LEASE).err().context("no policy was applied")?;
    ensure!(refusal.to_string().contains("validatingadmissionpolicies"), "{refusal}");
    team.kubectl("apply", "components: [components/lease, components/no-admission-policy]")?;
    team.replacing_an_image_gets(&team.pods("app=web", 2)?[0], 200)
}

#[test]
fn the_cron_job_may_write_only_the_leases_of_its_own_variant() -> Result<()> {
    let team = Team::new()?;
    let (admin, namespace, folder) = (team.server.admin(), &team.namespace, team.folder.path());
    let overlay = format!("{{namespace: {namespace}, namePrefix: eu-, resources: [examples/cron-job]}}");
    fs::write(folder.join("kustomization.yaml"), overlay)?;
    let folder = folder.display();
    team.tools.shell(&format!(
        "cp -R manifests/examples '{folder}' && cd '{folder}' && kubectl apply --cache-dir cache -k ."
    ))?;
    admin.create_pod(namespace, &PodOptions::new("report", "eu-report"))?;
    let (job, token) = (team.token_of("report")?, team.server.mount_token(namespace, "report")?);
    let foreign = json!({"name": "report.once.report", "labels": {ELECTION: "report", "bellwether.dev/job": "report"}});
    wait_for_value(
        "another variant's Lease is refused",
        || team.create_lease(&job, &foreign),
        |it| it.status == REFUSED,
    )?;

    let cron_job = admin.get(&format!("/apis/batch/v1/namespaces/{namespace}/cronjobs/eu-report"))?.ok()?;
    let mut pod = cron_job["spec"]["jobTemplate"]["spec"]["template"].clone();
    pod["metadata"]["namespace"] = json!(namespace);
    let container = &pod["spec"]["containers"][0];
    let words = container["command"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let mut once = support::bellwether();
    once.envs(settings_of(admin, &pod, container)?).args(words.skip(1).take_while(|it| *it != "--"));
    let output =
        once.arg("--kubeconfig").arg(token.kubeconfig(team.server.address())?).args(["--", "/bin/true"]).output()?;
    ensure!(output.status.success(), "{output:?}");
    admin
        .get(&format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases/eu-report.once.report"))?
        .ok()
        .map(drop)
}

#[test]
fn two_variants_in_a_namespace_each_have_a_leader_behind_their_service() -> Result<()> {
    let (team, mut replicas) = (Team::new()?, Vec::new());
    for variant in ["test", "live"] {
        let labels = format!("labels: [{{pairs: {{variant: {variant}}}, includeSelectors: true}}]");
        team.kubectl("apply", &format!("{ON_A_LEASE}namePrefix: {variant}-\n{labels}"))?;
        let pod = team.pods(&format!("variant={variant}"), 2)?.remove(0);
        replicas.push((variant, team.start(&pod)?));
    }
    for (variant, replica) in &replicas {
        replica.sidecar.wait_until_leading()?;
        let service = format!("/api/v1/namespaces/{}/services/{variant}-web-leader", team.namespace);
        let service = team.server.admin().get(&service)?.ok()?;
        let election = service["spec"]["selector"][ELECTION].as_str().context("the Service selects an election")?;
        team.has_the_label(election, replica.sidecar.identity())?;
    }
    Ok(())
}

#[test]
fn a_standby_leads_when_the_application_of_the_leader_is_in_a_crash_loop() -> Result<()> {
    let team = Team::new()?;
    team.kubectl("apply", ON_A_LEASE)?;
    let pods = team.pods("app=web", 2)?;
    let leader = team.start(&pods[0])?;
    leader.sidecar.wait_until_leading()?;
    let standby = team.start(&pods[1])?;
    let crash_loop = json!({"waiting": {"reason": "CrashLoopBackOff"}});
    team.server.admin().write_container_state(&team.namespace, &pods[0], &crash_loop, 3)?;
    standby.sidecar.wait_until_leading()?;
    team.has_the_label("web", &pods[1])
}

#[test]
fn fast_failover_with_only_a_failover_time_keeps_the_default_lease() -> Result<()> {
    let team = Team::new()?;
    let settings = format!("BELLWETHER_FAILOVER_TIME=3s, 'BELLWETHER_HEARTBEAT_PORT={}'", free_loopback_address()?);
    let settings = format!("configMapGenerator: [{{name: web-bellwether, literals: [{settings}]}}]");
    team.kubectl("apply", &format!("components: [components/lease, components/fast-failover]\n{settings}"))?;
    let (admin, pod) = (team.server.admin(), &team.pods("app=web", 2)?[0]);
    admin.run_pod(&team.namespace, pod, "127.0.0.1")?;
    let leader = team.start(pod)?;
    leader.sidecar.wait_until_leading()?;
    let lease =
        admin.get(&format!("/apis/coordination.k8s.io/v1/namespaces/{}/leases/web-lock", team.namespace))?.ok()?;
    ensure!(lease["spec"]["leaseDurationSeconds"] == 15, "{lease:#}");
    Ok(())
}

/// Applies `before` with the released components, and `after` with today's. Returns the team, the old leader, and a new pod.
fn upgrade(before: &str, after: &str) -> Result<Option<(Team, Replica, String)>> {
    let Some(released) = released::folder() else { return Ok(None) };
    let team = Team::new()?;
    team.take_components(&released)?;
    team.kubectl("apply", before)?;
    let old = team.pods("app=web", 2)?;
    let leader = team.start(&old[0])?;
    leader.sidecar.wait_until_leading()?;
    team.has_the_label("web", &old[0])?;

    team.take_components(Path::new("."))?;
    team.kubectl("apply", after)?;
    let new = team.pods("app=web", 3)?.into_iter().find(|it| !old.contains(it)).context("no pod is new")?;
    team.replacing_an_image_gets(&new, REFUSED)?;
    Ok(Some((team, leader, new)))
}

#[test]
fn an_upgrade_from_the_release_keeps_the_lock() -> Result<()> {
    let (plain, prefixed) =
        ("components: [components/lease, components/node-spread]\n", format!("{ON_A_LEASE}namePrefix: live-\n"));
    for (before, after) in [(plain, plain), (&prefixed, &format!("{prefixed}{}", example("names")?))] {
        let Some((team, mut old, pod)) = upgrade(before, after)? else { return skip(released::MISSING) };
        let new = team.start(&pod)?;
        new.sidecar.wait_for(|status, body| status == 503 && body["name"] == old.sidecar.identity())?;
        let old_token = old.sidecar.wait_until_leading()?;
        old.sidecar.signal(Signal::SIGTERM)?;
        ensure!(new.sidecar.wait_until_leading()? > old_token, "{after}");
        team.has_the_label("web", &pod)?;
    }
    Ok(())
}

#[test]
fn if_an_upgrade_renames_the_election_the_new_pods_wait_until_the_old_ones_have_gone() -> Result<()> {
    let prefixed = format!("{ON_A_LEASE}namePrefix: live-\n");
    let Some((team, old, pod)) = upgrade(&prefixed, &prefixed)? else { return skip(released::MISSING) };
    let new = team.start(&pod)?;
    wait_for("the new pod waits", || Ok(new.sidecar.status()?["not_leading_reason"] == "other_lock"))?;
    let name = old.sidecar.identity().to_owned();
    drop(old);
    team.server.admin().delete_pod(&team.namespace, &name)?;
    new.sidecar.wait_until_leading()?;
    team.has_the_label("live-web", &pod)
}
