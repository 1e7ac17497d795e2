//! The election, the Lease and the policies follow the names and namespaces of overlays.

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use crate::kustomize::{Objects, build_files, manifests, named, pod_spec};

const ELECTION: &str = "bellwether.dev/election";
const WORKLOAD_LABEL: &str = "bellwether.dev/workload";
const LEASE: &str = "bellwether.dev/lease";
/// A workload whose own objects select its pods by their election. Kustomize could mistake its namesakes for the election.
const WORKLOAD: &str = "
{apiVersion: apps/v1, kind: KIND, metadata: {name: web}, spec: {selector: {matchLabels: {bellwether.dev/election: web}},
  template: {spec: {serviceAccountName: web, containers: [{name: app, image: app}]}}}}
---
{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: web},
  spec: {selector: {matchLabels: {bellwether.dev/election: web}}}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: web}}
---
{apiVersion: v1, kind: Secret, metadata: {name: web}}";

/// Builds the first of these kustomizations, which can use the others and `base`.
fn build(kind: &str, kustomizations: &[(&str, &str)]) -> Result<Objects> {
    let workload = WORKLOAD.replace("KIND", kind);
    let base = [
        ("base/kustomization.yaml", "{resources: [workload.yaml], components: [../lease]}"),
        ("base/workload.yaml", &workload),
    ];
    build_files(&[kustomizations, &base].concat())
}

/// Checks that all objects of the variant with this prefix and suffix name the same election and Lease.
fn has_names(objects: &Objects, kind: &str, (prefix, suffix): (&str, &str), election: &str, lease: &str) -> Result<()> {
    let get = |kind: &str, name: &str| objects.get(kind, &format!("{prefix}{name}{suffix}"));
    let workload = get(kind, "web")?;
    let spread = &pod_spec(workload)["affinity"]["podAntiAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"];
    let (account, binding) = (get("ServiceAccount", "web")?, get("RoleBinding", "web-lease")?);
    for labels in [
        &workload["spec"]["template"]["metadata"]["labels"],
        &workload["spec"]["selector"]["matchLabels"],
        &spread[0]["podAffinityTerm"]["labelSelector"]["matchLabels"],
        &get("Service", "web-leader")?["spec"]["selector"],
        &get("PodDisruptionBudget", "web")?["spec"]["selector"]["matchLabels"],
        &get("RoleBinding", "web-pod-label")?["metadata"]["labels"],
        &account["metadata"]["labels"],
        &binding["metadata"]["labels"],
    ] {
        ensure!(labels[ELECTION] == election, "{labels} does not name {election}");
    }
    let arguments = &named(&pod_spec(workload)["initContainers"], "bellwether")?["args"];
    let role = get("Role", "web-lease")?;
    for name in [
        &arguments[3],
        &role["rules"][0]["resourceNames"][0],
        &account["metadata"]["labels"][LEASE],
        &binding["metadata"]["labels"][LEASE],
    ] {
        ensure!(*name == lease, "{name} is not {lease}");
    }
    ensure!(binding["roleRef"]["name"] == role["metadata"]["name"], "{binding}");
    let selects = |it: &&Value| it["spec"]["paramRef"]["selector"]["matchLabels"][WORKLOAD_LABEL] == election;
    let policies: Vec<_> = objects.all().iter().filter(selects).collect();
    ensure!(policies.len() == 2, "{election}: {:?}", objects.names());
    for policy in policies {
        let name = policy["metadata"]["name"].as_str().context("a binding has a name")?;
        ensure!(name.starts_with(&format!("{prefix}web-")) && policy["spec"]["policyName"] == name, "{policy}");
        objects.get("ValidatingAdmissionPolicy", name)?;
    }
    Ok(())
}

#[test]
fn each_variant_in_a_namespace_is_an_election_of_its_own() -> Result<()> {
    for (kind, namespace) in [("Deployment", ""), ("StatefulSet", "namespace: shop")] {
        let objects = build(
            kind,
            &[
                ("kustomization.yaml", &format!("{{resources: [base, test, eu], {namespace}}}")),
                ("test/kustomization.yaml", "{resources: [../base], namePrefix: test-}"),
                ("live/kustomization.yaml", "{resources: [../base], namePrefix: live-}"),
                ("eu/kustomization.yaml", "{resources: [../live], namePrefix: eu-, nameSuffix: -v2}"),
            ],
        )?;
        has_names(&objects, kind, ("test-", ""), "test-web", "test-web-lock")?;
        has_names(&objects, kind, ("eu-live-", "-v2"), "eu-live-web-v2", "eu-live-web-lock-v2")?;
        has_names(&objects, kind, ("", ""), "web", "web-lock")?;
        ensure!(objects.all().iter().all(|it| it["apiVersion"] != "bellwether.dev/v1"), "{:?}", objects.names());
    }
    Ok(())
}

#[test]
fn one_variant_can_choose_its_names_as_the_manual_says() -> Result<()> {
    let (_, rest) = include_str!("../../manifests/README.md").split_once("```yaml name=names\n").context("no block")?;
    let (block, _) = rest.split_once("```").context("the block has no end")?;
    let objects = build(
        "Deployment",
        &[
            ("kustomization.yaml", "resources: [test, live]"),
            ("test/kustomization.yaml", "{resources: [../base], namePrefix: test-}"),
            ("live/kustomization.yaml", &format!("resources: [../base]\nnamePrefix: live-\n{block}")),
        ],
    )?;
    has_names(&objects, "Deployment", ("test-", ""), "test-web", "test-web-lock")?;
    has_names(&objects, "Deployment", ("live-", ""), "web", "web-lock")
}

#[test]
fn no_two_namespaces_share_a_policy() -> Result<()> {
    let objects = build(
        "Deployment",
        &[
            ("kustomization.yaml", "resources: [shop, moved]"),
            ("shop/kustomization.yaml", "{resources: [../base], namespace: shop}"),
            ("moved/kustomization.yaml", "{resources: [../shop], namespace: '1234'}"),
        ],
    )?;
    let of_kind = |kind: &'static str| objects.all().iter().filter(move |it| it["kind"] == kind);
    let names: BTreeSet<_> = of_kind("ValidatingAdmissionPolicy").map(|it| it["metadata"]["name"].as_str()).collect();
    ensure!(names.len() == 4, "{names:?}");
    for binding in of_kind("RoleBinding") {
        let metadata = &binding["metadata"];
        ensure!(metadata["labels"]["bellwether.dev/namespace"] == metadata["namespace"], "{binding}");
    }
    Ok(())
}

#[test]
fn an_overlay_leaves_other_elections_and_policies_alone() -> Result<()> {
    let others = "
{apiVersion: apps/v1, kind: Deployment, metadata: {name: api}, spec: {template: {metadata: {labels: {bellwether.dev/election: api}}}}}
---
{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy, metadata: {name: limits}}";
    let top = "{resources: [base, others.yaml], namePrefix: eu-, namespace: shop, components: [no-admission-policy], \
               configMapGenerator: [{name: limits, literals: [namespace=mine]}]}";
    let objects = build("Deployment", &[("kustomization.yaml", top), ("others.yaml", others)])?;
    let labels = &objects.get("Deployment", "eu-api")?["spec"]["template"]["metadata"]["labels"];
    ensure!(labels[ELECTION] == "api", "{labels}");
    ensure!(objects.only("ValidatingAdmissionPolicy")?["metadata"]["name"] == "eu-limits");
    ensure!(objects.all().iter().any(|it| it["data"] == json!({"namespace": "mine"})), "{:?}", objects.names());
    Ok(())
}

#[test]
fn the_policy_of_the_cron_job_selects_its_account_whatever_the_label_of_the_election_says() -> Result<()> {
    let read = |file| fs::read_to_string(manifests().join("examples/cron-job").join(file));
    let top = read("kustomization.yaml")?.replace("../../components/", "");
    let objects = build_files(&[
        ("kustomization.yaml", &format!("{top}labels: [{{pairs: {{{ELECTION}: mine}}}}]")),
        ("cron-job.yaml", &read("cron-job.yaml")?),
        ("names.yaml", &read("names.yaml")?),
    ])?;
    let selector = &objects.only("ValidatingAdmissionPolicyBinding")?["spec"]["paramRef"]["selector"]["matchLabels"];
    let labels = &objects.only("RoleBinding")?["metadata"]["labels"];
    ensure!(selector[WORKLOAD_LABEL] == labels[WORKLOAD_LABEL], "{selector} {labels}");
    Ok(())
}
