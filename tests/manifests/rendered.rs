//! The files that scripts/render-manifests.sh has taken from the chart and changed.
//!
//! `make lint` checks that they are what the chart renders today, and that no name of a release or namespace is left.

use anyhow::{Context as _, Result, ensure};
use serde_json::json;

use crate::kustomize::{Objects, named, pod_spec};

#[test]
fn the_manifests_work_in_any_namespace() -> Result<()> {
    for file in ["trial.yaml", "external-etcd.yaml", "lease.yaml", "examples/etcd/etcd.yaml"] {
        let objects = Objects::read(file)?;
        for object in objects.all() {
            ensure!(object["metadata"]["namespace"].is_null(), "{file}: {object:#}");
            // Without a namespace, the subject is in the namespace of the binding.
            for subject in object["subjects"].as_array().into_iter().flatten() {
                ensure!(subject["namespace"].is_null(), "{file}: {subject}");
            }
            let kind = object["kind"].as_str().context("an object has no kind")?;
            ensure!(!kind.starts_with("Cluster"), "{file}: {kind} has no namespace");
            ensure!(object["spec"]["matchConstraints"]["namespaceSelector"].is_null(), "{file}: {object:#}");
        }
    }
    Ok(())
}

#[test]
fn the_policy_finds_the_accounts_and_their_elections() -> Result<()> {
    let policy = Objects::read("policy.yaml")?;
    let key = label_of(&policy, "sidecars.bellwether.dev")?;
    for file in ["trial.yaml", "external-etcd.yaml", "lease.yaml"] {
        let objects = Objects::read(file)?;
        let template = &objects.only("Deployment")?["spec"]["template"];
        let account = objects.only("ServiceAccount")?;
        ensure!(template["spec"]["serviceAccountName"] == account["metadata"]["name"], "{file}");
        ensure!(account["metadata"]["labels"][key].is_string(), "{file}: the policy does not see {account}");
        ensure!(account["metadata"]["labels"][key] == template["metadata"]["labels"][key], "{file}");
    }
    Ok(())
}

/// The label by which one of the policies selects service accounts.
fn label_of<'a>(policy: &'a Objects, name: &str) -> Result<&'a str> {
    let binding = policy.get("ValidatingAdmissionPolicyBinding", name)?;
    ensure!(binding["spec"]["policyName"] == name, "{binding:#}");
    binding["spec"]["paramRef"]["selector"]["matchExpressions"][0]["key"].as_str().context("the selector has no key")
}

#[test]
fn the_lease_has_one_name_for_the_sidecar_its_role_and_the_policy() -> Result<()> {
    let (policy, objects) = (Objects::read("policy.yaml")?, Objects::read("lease.yaml")?);
    let account = objects.only("ServiceAccount")?;
    let name = account["metadata"]["labels"][label_of(&policy, "leases.bellwether.dev")?]
        .as_str()
        .context("the label has no value")?;
    let arguments = &named(&pod_spec(objects.only("Deployment")?)["initContainers"], "bellwether")?["args"];
    ensure!(*arguments == json!(["run", "--lock=lease", format!("--lease-name={name}")]), "{arguments}");
    ensure!(objects.only("Role")?["rules"][0]["resourceNames"] == json!([name]));
    Ok(())
}

#[test]
fn the_policies_name_no_account_no_election_no_lease_and_no_namespace() -> Result<()> {
    let policy = Objects::read("policy.yaml")?;
    for (name, label, mentions) in [
        ("sidecars.bellwether.dev", "bellwether.dev/election", 2),
        ("leases.bellwether.dev", "bellwether.dev/lease", 2),
    ] {
        let spec = &policy.get("ValidatingAdmissionPolicy", name)?["spec"];
        ensure!(spec["paramKind"]["kind"] == "ServiceAccount");
        let condition =
            spec["matchConditions"][0]["expression"].as_str().context("the policy has no match condition")?;
        let account = "'system:serviceaccount:' + params.metadata.namespace + ':' + params.metadata.name";
        ensure!(condition == format!("request.userInfo.username == {account}"), "{condition}");
        let text = spec.to_string();
        ensure!(text.matches(&format!("params.metadata.labels['{label}']")).count() == mentions, "{text}");
        ensure!(label_of(&policy, name)? == label);
    }
    Ok(())
}

/// A sidecar logs advice about every earlier 3.5: see crates/store-etcd/src/version.rs.
#[test]
fn the_trial_etcd_has_a_recommended_version() -> Result<()> {
    let objects = Objects::read("trial.yaml")?;
    let image = &named(&pod_spec(objects.only("StatefulSet")?)["containers"], "etcd")?["image"];
    let (_, patch) = image.as_str().and_then(|it| it.split_once(":v3.5.")).context("the image is not etcd 3.5")?;
    ensure!(patch.parse::<u32>()? >= 32, "{image}");
    Ok(())
}
