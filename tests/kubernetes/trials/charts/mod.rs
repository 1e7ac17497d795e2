//! The chart, installed by real Helm into a real API server that enforces the restricted standard.
//!
//! Helm 3 and Helm 4 render the same, which `make lint` checks. So most scenarios run with only one of them.
//! `make soak` runs them with both.
//!
//! There is no kubelet, so no container starts. The controllers create the pods, and the server admits them. The test
//! reports what a kubelet would report.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::{Value, json};
use support::amount::soak_round;
use support::kubernetes::{ApiClient, ApiServer, Content, Manifest, PodSecurity};
use support::wait_for_value;
use tempfile::TempDir;

use crate::helm::{Helm, HelmOutput, TRIAL_ETCD, chart, ci_values};
use crate::pods::{nothing_was_refused, only_the_sidecar_has_the_token, wait_for_pods};

mod from_release;
mod injection;
mod lock_changes;
mod namespace_admin;
mod permission_changes;
mod security_contexts;

/// The API versions of the objects that the chart creates.
const VERSIONS: [&str; 7] = [
    "v1",
    "apps/v1",
    "policy/v1",
    "rbac.authorization.k8s.io/v1",
    "networking.k8s.io/v1",
    "discovery.k8s.io/v1",
    "events.k8s.io/v1",
];
/// For objects of an operator that is not installed here. A validator checks them against its schemas.
const NOT_SERVED: &str = "monitoring.coreos.com/v1";
const TRIAL: &str = "app.kubernetes.io/component=etcd-trial";
const REPLICAS: &str = "app.kubernetes.io/component=replica";

/// A release called `demo`.
struct Release {
    helm: Helm,
    chart: PathBuf,
    admin: &'static ApiClient,
    namespace: String,
}

impl Release {
    /// A namespace that enforces the restricted standard, with nothing in it.
    fn new(major: u8) -> Result<Self> {
        Self::of(major, chart(), PodSecurity::Restricted)
    }

    fn of(major: u8, chart: PathBuf, standard: PodSecurity) -> Result<Self> {
        let server = ApiServer::shared()?;
        let admin = server.admin();
        let namespace = admin.create_namespace("charts", standard)?;
        Ok(Self { helm: Helm::new(major, server)?, chart, admin, namespace })
    }

    fn helm(&self, arguments: &[&str]) -> Result<HelmOutput> {
        self.helm.run(&self.namespace, arguments)
    }

    /// Runs `helm install` or `helm upgrade`, which must succeed without a warning. The application chart gets the trial
    /// etcd, unless the arguments name a store.
    fn put(&self, command: &str, arguments: &[&str]) -> Result<HelmOutput> {
        let chart = self.chart.to_str().context("the path is text")?;
        let store = (self.chart == crate::helm::chart()).then_some(TRIAL_ETCD);
        let said = self.helm(&[&[command, "demo", chart], store.as_slice(), arguments].concat())?;
        ensure!(said.warnings().is_empty(), "{said:?}");
        Ok(said)
    }

    /// Waits until this number of replicas is admitted as pods.
    fn replicas(&self, count: usize) -> Result<Vec<String>> {
        self.pods(REPLICAS, count)
    }

    fn pods(&self, selector: &str, count: usize) -> Result<Vec<String>> {
        wait_for_pods(self.admin, &self.namespace, selector, count)
    }

    fn nothing_was_refused(&self) -> Result<()> {
        nothing_was_refused(self.admin, &self.namespace)
    }

    fn only_the_sidecar_has_the_token(&self, pod: &str) -> Result<()> {
        only_the_sidecar_has_the_token(self.admin, &self.namespace, pod)
    }

    /// Waits until the controller of the trial etcd's `StatefulSet` has seen a new template.
    fn wait_for_new_trial_revision(&self) -> Result<Value> {
        let set = format!("/apis/apps/v1/namespaces/{}/statefulsets/demo-bellwether-etcd-trial", self.namespace);
        let status = || anyhow::Ok(self.admin.get(&set)?.ok()?["status"].clone());
        wait_for_value("a new revision of the trial etcd", status, |it| it["updateRevision"] != it["currentRevision"])
    }
}

/// Plays a scenario with the first of these versions of Helm, and in `make soak` also with the second.
fn with_helm(majors: [u8; 2], scenario: fn(u8) -> Result<()>) -> Result<()> {
    let count = if soak_round()?.is_some() { 2 } else { 1 };
    majors[..count].iter().try_for_each(|major| scenario(*major).with_context(|| format!("Helm {major}")))
}

/// The error of an upgrade that must be refused.
fn refusal(upgraded: Result<HelmOutput>) -> Result<String> {
    Ok(upgraded.err().context("the upgrade was accepted")?.to_string())
}

/// Tries each of these values on top of the release's. The upgrade must be refused with the words, or pass if there are
/// none.
fn try_upgrades(release: &Release, cases: &[(&str, &str)]) -> Result<()> {
    for (values, words) in cases {
        let outcome = release.put("upgrade", &["--dry-run=server", "--reuse-values", "--set", values]);
        if words.is_empty() {
            outcome?;
        } else {
            let said = refusal(outcome).with_context(|| (*values).to_owned())?;
            ensure!(said.contains(words), "{values}: {said}");
        }
    }
    Ok(())
}

/// A copy of the library's example with its dependency, and the folder that it is in.
fn library_example() -> Result<(TempDir, PathBuf)> {
    let folder = TempDir::with_prefix("bellwether-shop-")?;
    let library = chart().join("../bellwether-lib");
    let copied = Command::new("cp").arg("-R").arg(library.join("examples/shop")).arg(folder.path()).status()?;
    ensure!(copied.success());
    // What `helm dependency update` would put there.
    let shop = folder.path().join("shop");
    fs::create_dir(shop.join("charts"))?;
    symlink(library.canonicalize()?, shop.join("charts/bellwether-lib"))?;
    Ok((folder, shop))
}

/// Installs, upgrades and uninstalls a release with the chart's own values and the trial etcd.
fn a_bare_install(major: u8) -> Result<()> {
    let release = Release::new(major)?;
    let said = release.put("install", &[])?;
    ensure!(said.stdout.contains("STATUS: deployed"), "{said:?}");
    let pods = release.replicas(3)?;
    // The replicas and the trial etcd.
    release.pods("", 4)?;
    release.nothing_was_refused()?;
    for pod in &pods {
        release.only_the_sidecar_has_the_token(pod)?;
    }

    let trial = || {
        let pods = release.admin.pods(&release.namespace, TRIAL)?;
        anyhow::Ok(pods.into_iter().map(|pod| pod.uid).collect::<Vec<_>>())
    };
    let member = trial()?;
    let everywhere = ["--set", "podAnnotations.changed=yes", "--set", "commonLabels.changed=yes"];
    release.put("upgrade", &[&["--set", "replicas=2", "--set", "timings.leaseTtl=20s"], &everywhere[..]].concat())?;
    // The Deployment creates one pod of the new template. The others stay until it is ready, which it never is here.
    let look = || release.admin.pods(&release.namespace, REPLICAS);
    wait_for_value("a pod of the new template", look, |pods| pods.iter().any(|it| it.annotation("changed").is_some()))?;
    // The StatefulSet's controller must not replace the pod, because the store would be lost with it.
    release.wait_for_new_trial_revision()?;
    ensure!(trial()? == member, "the upgrade has replaced the trial etcd");
    release.nothing_was_refused()?;

    release.helm(&["uninstall", "demo", "--wait"])?;
    let leftover = || {
        let contents = release.admin.contents(&release.namespace, &VERSIONS)?;
        Ok(contents.into_iter().filter(|it| !it.starts_with("events/")).collect::<Vec<_>>())
    };
    wait_for_value("nothing is left", leftover, Vec::is_empty)?;
    let policies = release.admin.get("/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies")?.ok()?;
    ensure!(!policies.to_string().contains(&format!(".{}.", release.namespace)), "{policies}");
    Ok(())
}

#[test]
fn helm_installs_upgrades_and_uninstalls_under_the_restricted_standard() -> Result<()> {
    with_helm([4, 3], a_bare_install)
}

/// Runs the commands that the notes show for the trial etcd, unchanged: for a store that was wiped, and for a volume.
fn the_notes_lead_out(major: u8) -> Result<()> {
    let release = Release::new(major)?;
    let notes = release.put("install", &[])?.stdout;
    let commands: Vec<&str> = notes.lines().filter_map(|line| line.strip_prefix("    ")).collect();
    let [scale, wait, raise, delete, keep] = commands[..] else { bail!("{notes}") };
    release.replicas(3)?;
    let early = refusal(release.put("upgrade", &["--set", "etcd.trial.persistence.enabled=true"]))?;
    ensure!(early.contains("\"The trial etcd\" in docs/kubernetes.md"), "{early}");

    for command in [scale, wait, raise] {
        release.helm.shell(command)?;
    }
    release.replicas(3)?;
    for command in [scale, wait, delete, keep] {
        release.helm.shell(command)?;
    }
    release.replicas(3)?;
    release.pods(TRIAL, 1)?;
    let path = format!("/api/v1/namespaces/{}/persistentvolumeclaims", release.namespace);
    let claims = release.admin.get(&path)?.ok()?;
    ensure!(claims["items"][0]["metadata"]["name"] == "data-demo-bellwether-etcd-trial-0", "{claims}");
    release.nothing_was_refused()
}

/// A copy of the chart with one change in a template, and the folder that it is in.
fn old_chart(template: &str, now: &str, then: &str) -> Result<(TempDir, PathBuf)> {
    let folder = TempDir::with_prefix("bellwether-old-chart-")?;
    let charts = chart().join("..").canonicalize()?;
    let copied = Command::new("cp").arg("-R").arg(charts).arg(folder.path()).status()?;
    ensure!(copied.success());
    let old = folder.path().join("charts/bellwether");
    let template = old.join("templates").join(template);
    let text = fs::read_to_string(&template)?;
    ensure!(text.contains(now));
    fs::write(template, text.replace(now, then))?;
    Ok((folder, old))
}

/// Upgrades a trial etcd whose `StatefulSet` has no update strategy, as in old versions of the chart.
fn an_old_trial_etcd_outlives_an_upgrade(major: u8) -> Result<()> {
    let (_folder, old) =
        old_chart("etcd-trial.yaml", "  updateStrategy:\n    {{- toYaml $strategy | nindent 4 }}\n", "")?;
    let release = Release::new(major)?;
    release.helm(&["install", "demo", old.to_str().context("the path is text")?, TRIAL_ETCD])?;
    let pod = release.pods(TRIAL, 1)?.remove(0);
    let uid = || anyhow::Ok(release.admin.pod_object(&release.namespace, &pod)?["metadata"]["uid"].clone());
    let before = uid()?;
    release.admin.run_pod(&release.namespace, &pod, "10.2.0.9")?;
    release.put("upgrade", &["--set", "commonLabels.changed=yes"])?;
    release.wait_for_new_trial_revision()?;
    ensure!(uid()? == before, "the upgrade has replaced the trial etcd");
    Ok(())
}

/// An upgrade that renames the objects, or omits earlier values, would start a second election until the old pods have
/// ended. The chart refuses it.
fn an_upgrade_keeps_the_election(major: u8) -> Result<()> {
    let release = Release::new(major)?;
    let etcd = "etcd.endpoints={http://etcd:2379}";
    let upgrade = |values: &str| release.put("upgrade", &["--set", etcd, "--set", values]);
    release.put("install", &["--set", etcd])?;
    for name in ["nameOverride=web", "fullnameOverride=web"] {
        let said = refusal(upgrade(name))?;
        ensure!(said.contains("set election.name to demo-bellwether."), "{name}: {said}");
    }
    let said = refusal(release.put("upgrade", &["--set", "replicas=2"]))?;
    ensure!(said.contains("pass the values that the release had"), "{said}");

    upgrade("workload.kind=StatefulSet")?;
    upgrade("fullnameOverride=web,election.name=demo-bellwether")?;
    // Without running pods, there is no election that could be split.
    release.helm.shell(&format!("kubectl -n {} scale deployment/web --replicas=0", release.namespace))?;
    release.replicas(0)?;
    upgrade("fullnameOverride=shop")?;
    let deployments =
        release.admin.get(&format!("/apis/apps/v1/namespaces/{}/deployments", release.namespace))?.ok()?;
    ensure!(deployments["items"].as_array().is_some_and(|it| it.len() == 1), "{deployments}");
    ensure!(deployments["items"][0]["spec"]["replicas"] == 3, "{deployments}");
    Ok(())
}

/// The chart refuses a change from etcd to a Lease while pods run, or if the terms could decrease.
fn an_upgrade_does_not_change_the_lock(major: u8) -> Result<()> {
    let release = Release::new(major)?;
    release.put("install", &[])?;
    release.replicas(3)?;
    let lease = |more: &str| release.put("upgrade", &["--set", &format!("lock.kind=lease{more}")]);
    let said = refusal(lease(",election.epoch=1"))?;
    for words in ["scale to 0", "upgrade with a higher epoch (--set election.epoch=1)", "scales up again"] {
        ensure!(said.contains(words), "{words}: {said}");
    }
    let queue = refusal(release.put("upgrade", &["--set", "lock.kind=queue,election.epoch=1"]))?;
    ensure!(queue.contains("lock.kind is queue, but the running pods use etcd"), "{queue}");
    let scale = format!("kubectl -n {} scale deployment/demo-bellwether --replicas=0", release.namespace);
    ensure!(said.contains(&scale), "{said}");
    release.helm.shell(&scale)?;
    release.replicas(0)?;
    let said = refusal(lease(""))?;
    ensure!(said.contains("--set election.epoch=1"), "{said}");
    lease(",election.epoch=1")?;
    release.replicas(3)?;
    // The trial etcd was deleted.
    release.pods("", 3)?;

    lease(",election.epoch=1,timings.leaseTtl=20s")?;
    let said = refusal(lease(",election.epoch=1,nameOverride=web"))?;
    ensure!(said.contains("set lock.leaseName to demo-bellwether."), "{said}");
    lease(",election.epoch=1,nameOverride=web,lock.leaseName=demo-bellwether")?;
    let said = refusal(release.put("upgrade", &["--set", "election.epoch=2,nameOverride=web"]))?;
    ensure!(said.contains("lock.kind is etcd, but the running pods use lease"), "{said}");
    Ok(())
}

/// A control for the checks of warnings and events above: they notice a violation.
fn a_violation_is_seen(major: u8) -> Result<()> {
    let release = Release::new(major)?;
    let violates = ["--set", "hostNetwork=true"];
    let denied = release.put("install", &violates).err().context("the installation gave no warning")?;
    ensure!(format!("{denied}").contains("would violate PodSecurity"), "{denied}");
    let look = || Ok(release.nothing_was_refused().map_err(|error| error.to_string()));
    let refused = wait_for_value("pods are refused", look, Result::is_err)?;
    ensure!(refused.is_err_and(|events| events.contains("violates PodSecurity")));
    ensure!(release.admin.pods(&release.namespace, REPLICAS)?.is_empty());
    Ok(())
}

fn the_server_finds_nothing_wrong_in_the_expressions_of_the_policies(release: &Release) -> Result<()> {
    for policy in ["demo-bellwether", "lease.demo-bellwether"] {
        let name = format!("{policy}.{}.bellwether.dev", release.namespace);
        let path = format!("/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies/{name}");
        let checked = |policy: &Value| policy["status"]["observedGeneration"] == policy["metadata"]["generation"];
        let policy = wait_for_value("the types are checked", || release.admin.get(&path)?.ok(), checked)?;
        let warnings = &policy["status"]["typeChecking"]["expressionWarnings"];
        ensure!(warnings.is_null(), "{name}: {warnings:#}");
    }
    Ok(())
}

mod slow {
    use super::*;

    #[test]
    fn the_notes_repair_a_wiped_store_and_add_a_volume() -> Result<()> {
        with_helm([4, 3], the_notes_lead_out)
    }

    #[test]
    fn an_upgrade_does_not_start_a_second_election() -> Result<()> {
        with_helm([4, 3], an_upgrade_keeps_the_election)
    }

    #[test]
    fn an_upgrade_does_not_change_the_lock_while_pods_run() -> Result<()> {
        with_helm([4, 3], an_upgrade_does_not_change_the_lock)
    }

    #[test]
    fn a_release_without_etcd_installs_and_uninstalls_under_the_restricted_standard() -> Result<()> {
        let release = Release::new(4)?;
        let said = release.put("install", &["--set", "lock.kind=lease,lock.flowSchema.enabled=true"])?;
        ensure!(!said.stdout.contains("etcd"), "{said:?}");
        for pod in release.replicas(3)? {
            release.only_the_sidecar_has_the_token(&pod)?;
        }
        release.pods("", 3)?;
        // The pod of `helm test`. Only the tests on real nodes can run it.
        release.admin.apply(&release.namespace, &release.helm(&["get", "hooks", "demo"])?.stdout)?;
        release.only_the_sidecar_has_the_token("demo-bellwether-test")?;
        release.nothing_was_refused()?;
        the_server_finds_nothing_wrong_in_the_expressions_of_the_policies(&release)?;
        release.helm(&["uninstall", "demo", "--wait"])?;
        Ok(())
    }

    #[test]
    fn helm_warns_of_violations_of_the_restricted_standard_and_they_are_refused() -> Result<()> {
        with_helm([4, 3], a_violation_is_seen)
    }

    #[test]
    fn the_example_of_the_library_installs_under_the_restricted_standard() -> Result<()> {
        let (_folder, shop) = library_example()?;
        let release = Release::of(4, shop, PodSecurity::Restricted)?;
        release.put("install", &[])?;
        for pod in release.pods("app.kubernetes.io/name=shop", 3)? {
            release.only_the_sidecar_has_the_token(&pod)?;
        }
        release.nothing_was_refused()
    }

    #[test]
    fn an_image_may_run_as_root_where_the_values_say_so_and_the_sidecar_does_not() -> Result<()> {
        let release = Release::of(4, chart(), PodSecurity::Privileged)?;
        let image = r#"containers=[{"name": "web", "image": "web:1"}]"#;
        release.put(
            "install",
            &["--set", "restrictContainers=false,podSecurityContext.runAsUser=0", "--set-json", image],
        )?;
        let pods = release.replicas(3)?;
        release.nothing_was_refused()?;
        let spec = release.admin.pod_object(&release.namespace, &pods[0])?["spec"].clone();
        ensure!(spec["securityContext"]["runAsNonRoot"].is_null(), "{}", spec["securityContext"]);
        ensure!(spec["containers"][0]["securityContext"].is_null(), "{}", spec["containers"]);
        let sidecar = &spec["initContainers"][0]["securityContext"];
        for (field, value) in [("runAsNonRoot", json!(true)), ("runAsUser", json!(65532)), ("runAsGroup", json!(65532))]
        {
            ensure!(sidecar[field] == value, "{sidecar}");
        }
        ensure!(sidecar["capabilities"]["drop"] == json!(["ALL"]), "{sidecar}");
        Ok(())
    }

    #[test]
    fn the_leader_service_leads_to_the_pod_with_the_label_and_to_nobody_without() -> Result<()> {
        let release = Release::new(4)?;
        release.put("install", &[])?;
        let pods = release.replicas(3)?;
        let (admin, namespace) = (release.admin, release.namespace.as_str());
        for (pod, address) in pods.iter().zip(["10.2.0.1", "10.2.0.2", "10.2.0.3"]) {
            admin.run_pod(namespace, pod, address)?;
        }
        // Each with its own token, under the Role and the policy of the release.
        let label = |pod: &str, role: Option<&str>| -> Result<()> {
            let sidecar = ApiServer::shared()?.client(&admin.pod_token(namespace, pod)?)?;
            let patch = json!({"metadata": {
                "labels": {"bellwether.dev/role": role},
                "annotations": {"bellwether.dev/term": "0/1"},
            }});
            let of_pod = format!("/api/v1/namespaces/{namespace}/pods/{pod}");
            sidecar.patch(&of_pod, Content::MergePatch, &patch)?.ok()?;
            Ok(())
        };
        let leads_to = |expected: &[&str]| {
            let look = || admin.service_addresses(namespace, "demo-bellwether-leader");
            wait_for_value(&format!("the Service leads to {expected:?}"), look, |it| it == expected)
        };
        label(&pods[0], Some("leader"))?;
        label(&pods[1], Some("follower"))?;
        leads_to(&["10.2.0.1"])?;
        label(&pods[0], None)?;
        leads_to(&[])?;
        label(&pods[1], Some("leader"))?;
        leads_to(&["10.2.0.2"])?;
        Ok(())
    }
}

mod soak {
    use super::*;

    /// Old versions of the chart have no quotes around names. So this release has an empty label in its selectors.
    #[test]
    fn an_upgrade_by_helm_3_or_4_keeps_the_selectors_of_an_old_release_named_null() -> Result<()> {
        let (_folder, old) = old_chart("_helpers.tpl", " | quote }}", " }}")?;
        for major in [3, 4] {
            let release = Release::new(major)?;
            release.helm(&["install", "null", old.to_str().context("the path is text")?, TRIAL_ETCD])?;
            release.helm(&["upgrade", "null", chart().to_str().context("the path is text")?, TRIAL_ETCD])?;
        }
        Ok(())
    }

    #[test]
    fn an_upgrade_does_not_replace_an_old_trial_etcd() -> Result<()> {
        with_helm([3, 4], an_old_trial_etcd_outlives_an_upgrade)
    }

    /// With another cluster id in the member's next pod, the sidecars would not mark its empty store.
    #[test]
    fn an_upgrade_keeps_the_cluster_token_of_an_old_trial_etcd() -> Result<()> {
        let (_folder, old) = old_chart("etcd-trial.yaml", "- {{ $token }}", "- --initial-cluster-token=old")?;
        let release = Release::new(4)?;
        release.helm(&["install", "demo", old.to_str().context("the path is text")?, TRIAL_ETCD])?;
        release.put("upgrade", &[])?;
        let manifest = release.helm(&["get", "manifest", "demo"])?.stdout;
        ensure!(manifest.contains("- --initial-cluster-token=old\n"), "{manifest}");
        Ok(())
    }

    #[test]
    fn an_autoscaler_s_number_of_replicas_stays() -> Result<()> {
        let release = Release::new(4)?;
        release.put("install", &["--set", "replicas=null"])?;
        release
            .helm
            .shell(&format!("kubectl -n {} scale deployment/demo-bellwether --replicas=4", release.namespace))?;
        release.put("upgrade", &["--set", "replicas=null,workload.minReadySeconds=1"])?;
        release.replicas(4)?;
        Ok(())
    }

    /// The server accepts everything that the CI values render, without unknown fields and without warnings.
    #[test]
    fn what_is_rendered_from_each_ci_file_is_accepted() -> Result<()> {
        let server = ApiServer::shared()?;
        // `make lint` checks that Helm 3 renders the same.
        let helm = Helm::new(4, server)?;
        let mut findings = Vec::new();
        for file in ci_values()? {
            let values = file.to_str().context("the path is text")?;
            let namespace = server.admin().create_namespace("ci", PodSecurity::Restricted)?;
            // The dry runs below store nothing, and the server accepts a pod only if its service account exists.
            server.admin().create_service_account(&namespace, "demo-bellwether")?;
            let rendered = helm.template(&namespace, &["--values", values])?;
            // The tests of the injection have a server with the mutating policies.
            let is_served = |it: &&Manifest| it.api_version() != NOT_SERVED && !it.title().starts_with("Mutating");
            for manifest in rendered.iter().filter(is_served) {
                let answer = server.admin().dry_run(&namespace, manifest)?;
                let expected = |it: &String| values.ends_with("host-network-values.yaml") && it.contains("hostNetwork");
                let warnings: Vec<_> = answer.warnings.iter().filter(|it| !expected(it)).collect();
                if !(200..300).contains(&answer.status) || !warnings.is_empty() {
                    findings.push(format!("{values}: {}: {answer} {warnings:?}", manifest.title()));
                }
            }
        }
        ensure!(findings.is_empty(), "{findings:#?}");
        Ok(())
    }
}
