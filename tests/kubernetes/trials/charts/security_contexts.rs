//! Containers that have a security context of their own, in namespaces with and without the restricted standard.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use support::kubernetes::PodSecurity;
use support::wait_for_value;

use super::Release;
use crate::helm::chart;

const NOTE: &str = "completeSecurityContexts=always";

/// The value `field`, with one container for each context.
fn containers(field: &str, contexts: &[Value]) -> String {
    let name = field.to_lowercase();
    let container = |(index, it)| json!({"name": format!("{name}-{index}"), "image": "web:1", "securityContext": it});
    format!("{field}={}", contexts.iter().enumerate().map(container).collect::<Value>())
}

fn deployment(release: &Release) -> Result<Value> {
    release.admin.get(&format!("/apis/apps/v1/namespaces/{}/deployments/demo-bellwether", release.namespace))?.ok()
}

fn installed_contexts(release: &Release) -> Result<Vec<Value>> {
    let deployment = deployment(release)?;
    let containers = deployment["spec"]["template"]["spec"]["containers"].as_array().context("a list is missing")?;
    Ok(containers.iter().map(|it| it["securityContext"].clone()).collect())
}

mod slow {
    use super::*;

    #[test]
    fn a_restricted_namespace_admits_containers_that_name_only_their_user() -> Result<()> {
        let release = Release::new(4)?;
        let complete = json!({"runAsUser": 1000, "allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}});
        let low_ports = json!({"capabilities": {"add": ["NET_BIND_SERVICE"]}});
        let given = [json!({"runAsUser": 1000}), complete.clone(), json!({}), low_ports];
        let (main, init) = (containers("containers", &given), containers("initContainers", &given));
        // The standard does not require a read-only file system, and these containers may write to theirs.
        let values = "lock.kind=lease,containerSecurityContext.readOnlyRootFilesystem=true";
        let said = release.put("install", &["--set-json", &main, "--set-json", &init, "--set", values])?;
        ensure!(!said.stdout.contains(NOTE), "{said:?}");
        release.replicas(3)?;
        release.put("upgrade", &["--reuse-values"])?;
        let installed = installed_contexts(&release)?;
        ensure!(installed[0] == complete && installed[1] == complete, "{installed:?}");
        release.nothing_was_refused()
    }

    /// An image with `sudo` or with file capabilities needs what the restricted standard forbids.
    #[test]
    fn in_other_namespaces_a_context_stays_as_it_is_and_an_upgrade_need_not_read_the_namespace() -> Result<()> {
        let release = Release::of(3, chart(), PodSecurity::Privileged)?;
        let given = [json!({"runAsUser": 1000}), json!({}), json!({"runAsUser": 0, "runAsNonRoot": false})];
        let values = "lock.kind=lease,admissionPolicy.enabled=false,rbac.create=false";
        let said = release.put("install", &["--set-json", &containers("containers", &given), "--set", values])?;
        ensure!(installed_contexts(&release)? == given);
        ensure!(said.stdout.contains(NOTE), "{said:?}");

        wait_for_value("admitted pods", || deployment(&release), |it| it["status"]["updatedReplicas"] == 3)?;
        release.helm.shell(&format!(
            "kubectl -n {0} create role ci --verb='*' --resource=secrets,services,serviceaccounts,deployments,pdb && \
             kubectl -n {0} create rolebinding ci --role=ci --user=ci",
            release.namespace
        ))?;
        release.put("upgrade", &["--reuse-values", "--kube-as-user=ci"])?;
        ensure!(installed_contexts(&release)? == given);
        Ok(())
    }
}
