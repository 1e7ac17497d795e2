//! The parts of a cluster besides its nodes.

use std::net::IpAddr;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result};

use super::Family;
use crate::kubernetes::{ApiClient, ApiServer, ControllerManager, node_binary};
use crate::process::{Process, logged};

/// An API server that nodes and pods can reach too. They find it with the Service `kubernetes`, whose endpoint it
/// writes itself.
pub(super) fn start_server(family: Family) -> Result<ApiServer> {
    let advertised = format!("--advertise-address={}", family.server());
    let server = ApiServer::start_with(&[
        "--bind-address=0.0.0.0",
        &advertised,
        &format!("--service-cluster-ip-range={}", family.services()),
        "--endpoint-reconciler-type=lease",
        "--kubelet-preferred-address-types=InternalIP",
        // Kubernetes has this kind by default only from 1.36 on.
        "--feature-gates=MutatingAdmissionPolicy=true",
        "--runtime-config=admissionregistration.k8s.io/v1beta1=true",
    ])?;
    server.write_address()?;
    Ok(server)
}

/// The controllers and the scheduler.
pub(super) fn start_others(server: &ApiServer, folder: &Path) -> Result<(ControllerManager, Process)> {
    let controllers = ControllerManager::start_all(server)?;
    let mut scheduler = Command::new(node_binary("kube-scheduler")?);
    scheduler.arg("--kubeconfig").arg(server.admin_kubeconfig());
    scheduler.args(["--leader-elect=false", "--secure-port=0"]);
    Ok((controllers, Process::spawn(logged(scheduler, &folder.join("kube-scheduler.log"))?)?))
}

/// The address of `<service>.<namespace>.svc.cluster.local`.
pub(super) fn service_address(admin: &ApiClient, name: &str) -> Option<IpAddr> {
    let mut labels = name.strip_suffix(".svc.cluster.local")?.split('.');
    let (Some(service), Some(namespace), None) = (labels.next(), labels.next(), labels.next()) else { return None };
    let service = admin.get(&format!("/api/v1/namespaces/{namespace}/services/{service}")).ok()?.ok().ok()?;
    service["spec"]["clusterIP"].as_str()?.parse().ok()
}

/// Whether this many nodes have reported that pods can run on them, and the scheduler may use them.
pub(super) fn nodes_are_ready(admin: &ApiClient, count: usize) -> Result<bool> {
    let nodes = admin.get("/api/v1/nodes")?.ok()?;
    let nodes = nodes["items"].as_array().context("the answer has no list of nodes")?;
    let is_ready = |node: &serde_json::Value| {
        let mut conditions = node["status"]["conditions"].as_array().into_iter().flatten();
        node["spec"]["taints"].is_null()
            && conditions.any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
    };
    Ok(nodes.iter().filter(|node| is_ready(node)).count() == count)
}
