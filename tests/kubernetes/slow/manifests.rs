//! manifests/, applied by real kubectl to a real API server that enforces the restricted standard.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use support::kubernetes::{ApiClient, ApiServer, PodSecurity, kubernetes_binary};
use tempfile::TempDir;

use crate::pods::{nothing_was_refused, only_the_sidecar_has_the_token, wait_for_pods};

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
