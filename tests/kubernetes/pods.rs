//! Checks for the admitted pods of every installation.

use anyhow::{Result, ensure};
use serde_json::Value;
use support::kubernetes::ApiClient;
use support::wait_for_value;

/// Where the service account's token is mounted in a container.
const TOKEN_MOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// Waits until controllers have created this number of pods that match a selector. Returns their names.
pub fn wait_for_pods(admin: &ApiClient, namespace: &str, selector: &str, count: usize) -> Result<Vec<String>> {
    let look = || admin.pods(namespace, selector);
    let pods = wait_for_value(&format!("{count} pods of {selector:?}"), look, |pods| pods.len() == count)?;
    Ok(pods.into_iter().map(|pod| pod.name).collect())
}

/// Checks that no controller was refused a pod.
pub fn nothing_was_refused(admin: &ApiClient, namespace: &str) -> Result<()> {
    let events = admin.events(namespace)?;
    // The API server sometimes warns about an IP address that it is just assigning, and repairs nothing. This is no
    // refusal.
    let of_the_server = |event: &Value| event["reportingController"] == "ipallocator-repair-controller";
    let warnings = events.iter().filter(|event| event["type"] == "Warning");
    let refused: Vec<&Value> = warnings.filter(|event| !of_the_server(event)).collect();
    ensure!(refused.is_empty(), "{refused:#?}");
    Ok(())
}

/// Checks that the token is mounted into the sidecar and into no other container of this pod.
pub fn only_the_sidecar_has_the_token(admin: &ApiClient, namespace: &str, pod: &str) -> Result<()> {
    let pod = admin.pod_object(namespace, pod)?;
    let containers = ["initContainers", "containers"].map(|list| pod["spec"][list].as_array().cloned());
    let mounts_it = |container: &Value| {
        let mounts = container["volumeMounts"].as_array();
        mounts.is_some_and(|mounts| mounts.iter().any(|mount| mount["mountPath"] == TOKEN_MOUNT))
    };
    let containers = containers.into_iter().flatten().flatten();
    let with_token: Vec<Value> = containers.filter(mounts_it).map(|container| container["name"].clone()).collect();
    ensure!(with_token == ["bellwether"], "{with_token:?} have the token: {:#}", pod["spec"]);
    Ok(())
}
