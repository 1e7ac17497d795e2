//! Each example is complete: it contains everything that it refers to.

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use crate::kustomize::{Objects, kustomize, manifests, named, names, pod_spec};

fn examples() -> Result<Vec<(String, Objects)>> {
    let mut examples = Vec::new();
    for entry in fs::read_dir(manifests().join("examples"))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        examples.push((name.clone(), kustomize(&entry.path()).context(name)?));
    }
    ensure!(examples.len() > 2, "there must be at least two examples and their etcd");
    Ok(examples)
}

fn workloads(objects: &Objects) -> impl Iterator<Item = &Value> {
    objects.all().iter().filter(|object| object["kind"] == "Deployment" || object["kind"] == "StatefulSet")
}

#[test]
fn the_examples_contain_all_objects_that_they_refer_to() -> Result<()> {
    for (example, objects) in examples()? {
        for workload in workloads(&objects) {
            let spec = pod_spec(workload);
            if let Some(account) = spec["serviceAccountName"].as_str() {
                objects.get("ServiceAccount", account).context(example.clone())?;
            }
            if let Some(service) = workload["spec"]["serviceName"].as_str() {
                objects.get("Service", service).context(example.clone())?;
            }
            for container in
                ["initContainers", "containers"].iter().flat_map(|list| spec[list].as_array().into_iter().flatten())
            {
                let sources = container["envFrom"].as_array().into_iter().flatten();
                for source in sources.filter(|source| source["configMapRef"]["optional"] != true) {
                    let settings =
                        source["configMapRef"]["name"].as_str().context("the settings are not from a ConfigMap")?;
                    let settings = objects.get("ConfigMap", settings).context(example.clone())?;
                    if settings["metadata"]["name"].as_str().is_some_and(|name| name.ends_with("-defaults")) {
                        continue;
                    }
                    let endpoint = settings["data"]["BELLWETHER_ETCD_ENDPOINTS"]
                        .as_str()
                        .context("the ConfigMap has no etcd endpoints")?;
                    // An etcd with TLS is the user's own.
                    if let Some(host) = endpoint.strip_prefix("http://") {
                        objects.get("Service", host.trim_end_matches(":2379")).context(example.clone())?;
                    }
                }
                let mut volumes: BTreeSet<&str> = names(&spec["volumes"]).into_iter().collect();
                for claim in workload["spec"]["volumeClaimTemplates"].as_array().into_iter().flatten() {
                    volumes.extend(claim["metadata"]["name"].as_str());
                }
                for mount in names(&container["volumeMounts"]) {
                    ensure!(volumes.contains(mount), "{example}: no volume {mount}");
                }
            }
        }
        for service in objects.all().iter().filter(|object| object["kind"] == "Service") {
            let selects = |workload: &Value| {
                let labels = &workload["spec"]["template"]["metadata"]["labels"];
                let selector = service["spec"]["selector"].as_object();
                // The sidecar adds the role.
                selector.is_some_and(|it| {
                    it.iter().all(|(key, value)| key == "bellwether.dev/role" || labels[key] == *value)
                })
            };
            ensure!(workloads(&objects).any(selects), "{example}: {} selects no pod", service["metadata"]["name"]);
        }
    }
    Ok(())
}

#[test]
fn the_application_asks_the_sidecar_that_is_next_to_it() -> Result<()> {
    for (example, workload) in [("cron-worker", "reports"), ("queue-worker", "queue"), ("stateful-set", "store")] {
        let objects = kustomize(&manifests().join("examples").join(example))?;
        let workload = workloads(&objects).find(|it| it["metadata"]["name"] == workload).context(workload)?;
        let spec = pod_spec(workload);
        ensure!(names(&spec["initContainers"]).last() == Some(&"bellwether"));
        let script = spec["containers"][0]["args"][0].as_str().context("the container has no script")?;
        ensure!(script.contains("http://localhost:4040/leader?identity=$POD_NAME"), "{script}");
        let name = named(&spec["containers"][0]["env"], "POD_NAME")?;
        let identity = named(&named(&spec["initContainers"], "bellwether")?["env"], "BELLWETHER_IDENTITY")?;
        ensure!(
            name["valueFrom"] == identity["valueFrom"],
            "the application and the sidecar must get the pod's name from the same field"
        );
    }
    Ok(())
}

#[test]
fn the_stateful_set_s_leader_has_a_service_with_an_address_of_its_own() -> Result<()> {
    let objects = kustomize(&manifests().join("examples/stateful-set"))?;
    let service = objects.get("Service", "store-leader")?;
    ensure!(service["spec"]["clusterIP"].is_null(), "{service:#}");
    let container = &pod_spec(objects.get("StatefulSet", "store")?)["containers"][0];
    let port = named(
        &container["ports"],
        service["spec"]["ports"][0]["targetPort"].as_str().context("the target port has no name")?,
    )?;
    ensure!(port["containerPort"] == 8080, "{port}");
    Ok(())
}

#[test]
fn each_example_passes_the_namespace_of_its_pod() -> Result<()> {
    for (example, objects) in examples()?.into_iter().filter(|(name, _)| name != "etcd") {
        let job = objects.only("CronJob").map(|it| &pod_spec(&it["spec"]["jobTemplate"])["containers"][0]);
        let sidecar = workloads(&objects).find_map(|it| named(&pod_spec(it)["initContainers"], "bellwether").ok());
        let variable =
            named(&job.ok().or(sidecar).context("no sidecar")?["env"], "BELLWETHER_NAMESPACE").context(example)?;
        ensure!(variable["valueFrom"]["fieldRef"]["fieldPath"] == "metadata.namespace", "{variable}");
    }
    Ok(())
}
