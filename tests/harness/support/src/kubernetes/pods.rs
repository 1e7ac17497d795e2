//! Pods as objects: nothing runs in them.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use http::Method;
use serde_json::{Value, json};

use super::api::{ApiClient, Content};

/// The node of every pod.
const NODE: &str = "node";

/// A pod to create. It meets the restricted standard.
#[derive(Clone, Debug)]
pub struct PodOptions {
    pub name: String,
    pub service_account: String,
    pub labels: BTreeMap<String, String>,
    pub annotations: BTreeMap<String, String>,
    /// Its init containers that continue to run next to the other containers.
    pub native_sidecars: Vec<String>,
    pub containers: Vec<&'static str>,
    /// The port that each container declares.
    pub port: Option<u16>,
}

impl PodOptions {
    /// A pod without labels.
    #[must_use]
    pub fn new(name: &str, service_account: &str) -> Self {
        Self {
            name: name.to_owned(),
            service_account: service_account.to_owned(),
            labels: BTreeMap::new(),
            annotations: BTreeMap::new(),
            native_sidecars: Vec::new(),
            containers: vec!["app"],
            port: None,
        }
    }

    /// With one more label.
    #[must_use]
    pub fn labelled(mut self, key: &str, value: &str) -> Self {
        self.labels.insert(key.to_owned(), value.to_owned());
        self
    }

    /// With one more annotation.
    #[must_use]
    pub fn annotated(mut self, key: &str, value: &str) -> Self {
        self.annotations.insert(key.to_owned(), value.to_owned());
        self
    }

    /// With one more native sidecar.
    #[must_use]
    pub fn with_native_sidecar(mut self, name: &str) -> Self {
        self.native_sidecars.push(name.to_owned());
        self
    }

    fn object(&self) -> Value {
        let container = |name: &str| {
            json!({
                "name": name,
                "image": "app:1",
                "ports": self.port.map(|port| [json!({"containerPort": port})]),
                "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
            })
        };
        let native_sidecar = |name: &String| {
            let mut container = container(name);
            container["restartPolicy"] = json!("Always");
            container
        };
        let native_sidecars: Vec<Value> = self.native_sidecars.iter().map(native_sidecar).collect();
        json!({
            "metadata": {"name": self.name, "labels": self.labels, "annotations": self.annotations},
            "spec": {
                "nodeName": NODE,
                "serviceAccountName": self.service_account,
                "automountServiceAccountToken": false,
                "securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
                "initContainers": native_sidecars,
                "containers": self.containers.iter().copied().map(container).collect::<Vec<_>>(),
            },
        })
    }
}

/// What the tests of labels need to know about a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodView {
    pub name: String,
    /// It differs from that of an earlier pod with the same name.
    pub uid: String,
    /// Its resourceVersion. On one server these numbers show the order of the changes of all pods.
    pub revision: u64,
    pub labels: BTreeMap<String, String>,
    pub annotations: BTreeMap<String, String>,
}

impl PodView {
    /// The value of a label.
    #[must_use]
    pub fn label(&self, key: &str) -> Option<&str> {
        self.labels.get(key).map(String::as_str)
    }

    /// The value of an annotation.
    #[must_use]
    pub fn annotation(&self, key: &str) -> Option<&str> {
        self.annotations.get(key).map(String::as_str)
    }

    pub(super) fn of(pod: &Value) -> Result<Self> {
        let metadata = &pod["metadata"];
        let text = |field: &str| metadata[field].as_str().with_context(|| format!("a pod without {field}: {pod}"));
        let map = |field: &str| -> BTreeMap<String, String> {
            let pairs = metadata[field].as_object().into_iter().flatten();
            pairs.filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned()))).collect()
        };
        Ok(Self {
            name: text("name")?.to_owned(),
            uid: text("uid")?.to_owned(),
            revision: text("resourceVersion")?.parse()?,
            labels: map("labels"),
            annotations: map("annotations"),
        })
    }
}

/// The path of a pod.
fn path(namespace: &str, name: &str) -> String {
    format!("/api/v1/namespaces/{namespace}/pods/{name}")
}

impl ApiClient {
    /// Creates a pod, bound to its node and pending.
    pub fn create_pod(&self, namespace: &str, options: &PodOptions) -> Result<PodView> {
        PodView::of(&self.post(&format!("/api/v1/namespaces/{namespace}/pods"), &options.object())?.ok()?)
    }

    /// Deletes a pod, at once.
    pub fn delete_pod(&self, namespace: &str, name: &str) -> Result<()> {
        self.delete(&path(namespace, name))?.ok()?;
        Ok(())
    }

    /// Requests the end of a pod in this many seconds. There is no kubelet that ends it, so it stays as long as the
    /// test runs.
    pub fn delete_pod_within(&self, namespace: &str, name: &str, seconds: u32) -> Result<()> {
        let body = json!({"gracePeriodSeconds": seconds}).to_string();
        self.request(Method::DELETE, &path(namespace, name), Content::Json, body)?.ok()?;
        Ok(())
    }

    /// The whole object of a pod.
    ///
    /// # Errors
    /// The error from the server, also when the pod does not exist.
    pub fn pod_object(&self, namespace: &str, name: &str) -> Result<Value> {
        self.get(&path(namespace, name))?.ok()
    }

    /// A pod's labels and annotations.
    ///
    /// # Errors
    /// The error from the server, also when the pod does not exist.
    pub fn pod(&self, namespace: &str, name: &str) -> Result<PodView> {
        PodView::of(&self.pod_object(namespace, name)?)
    }

    /// The pods that a label selector selects; an empty one selects all.
    pub fn pods(&self, namespace: &str, selector: &str) -> Result<Vec<PodView>> {
        let selector = selector.replace('=', "%3D").replace(',', "%2C").replace('!', "%21");
        let list = self.get(&format!("/api/v1/namespaces/{namespace}/pods?labelSelector={selector}"))?.ok()?;
        list["items"].as_array().context("the answer has no list of pods")?.iter().map(PodView::of).collect()
    }

    /// Changes a pod, for example with `{"metadata": {"labels": {…}}}`. `null` removes a value.
    pub fn merge_patch_pod(&self, namespace: &str, name: &str, patch: &Value) -> Result<PodView> {
        PodView::of(&self.patch(&path(namespace, name), Content::MergePatch, patch)?.ok()?)
    }

    /// Does for a pending pod what the scheduler and a kubelet would do: it is bound, runs and is ready at this address.
    pub fn run_pod(&self, namespace: &str, name: &str, address: &str) -> Result<()> {
        // `EndpointSlices` leave out a pod whose node does not exist.
        self.apply_object("", &json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": NODE}}))?.ok()?;
        let binding = json!({"metadata": {"name": name}, "target": {"apiVersion": "v1", "kind": "Node", "name": NODE}});
        self.post(&format!("{}/binding", path(namespace, name)), &binding)?.ok()?;
        let conditions = ["Initialized", "PodScheduled", "ContainersReady", "Ready"];
        let conditions = conditions.map(|kind| json!({"type": kind, "status": "True"}));
        let status = json!({"status": {
            "phase": "Running",
            "podIP": address,
            "podIPs": [{"ip": address}],
            "conditions": conditions,
        }});
        let marked = self.patch(&format!("{}/status", path(namespace, name)), Content::MergePatch, &status)?.ok()?;
        ensure!(marked["status"]["phase"] == "Running", "the pod is not marked as running: {marked}");
        Ok(())
    }

    /// Writes what a kubelet writes about the container `app`: its state, and how often it was restarted.
    pub fn write_container_state(&self, namespace: &str, name: &str, state: &Value, restarts: u32) -> Result<()> {
        let runs = state["running"].is_object();
        let container = json!({
            "name": "app", "image": "app:1", "imageID": "", "state": state, "restartCount": restarts,
            "started": runs, "ready": runs,
        });
        let status = json!({"status": {"containerStatuses": [container]}});
        self.patch(&format!("{}/status", path(namespace, name)), Content::MergePatch, &status)?.ok()?;
        Ok(())
    }

    /// Writes the conditions `ContainersReady` and `Ready`. They differ when the node's kubelet is silent.
    pub fn write_conditions(&self, namespace: &str, name: &str, containers_ready: bool, ready: bool) -> Result<()> {
        let conditions = [("ContainersReady", containers_ready), ("Ready", ready)]
            .map(|(kind, holds)| json!({"type": kind, "status": if holds { "True" } else { "False" }}));
        let status = json!({"status": {"conditions": conditions}});
        self.patch(&format!("{}/status", path(namespace, name)), Content::MergePatch, &status)?.ok()?;
        Ok(())
    }

    /// A token of the pod's service account, as a kubelet requests and projects it. It is valid as long as the pod
    /// exists, and tells the server which pod it belongs to. Each call returns another one; earlier ones stay valid.
    pub fn pod_token(&self, namespace: &str, pod: &str) -> Result<String> {
        let object = self.pod_object(namespace, pod)?;
        let account = object["spec"]["serviceAccountName"].as_str().context("the pod has no service account")?;
        let bound_to = json!({"apiVersion": "v1", "kind": "Pod", "name": pod, "uid": object["metadata"]["uid"]});
        self.token(namespace, account, &json!({"boundObjectRef": bound_to}))
    }

    /// A token of a service account that is bound to nothing else.
    pub fn unbound_token(&self, namespace: &str, service_account: &str) -> Result<String> {
        self.token(namespace, service_account, &json!({}))
    }

    fn token(&self, namespace: &str, service_account: &str, spec: &Value) -> Result<String> {
        let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts/{service_account}/token");
        let answer = self.post(&path, &json!({"spec": spec}))?.ok()?;
        Ok(answer["status"]["token"].as_str().context("the answer has no token")?.to_owned())
    }
}
