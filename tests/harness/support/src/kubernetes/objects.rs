//! Objects of any kind, from YAML, and the few kinds that every test needs.

use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context as _, Result};
use http::Method;
use serde_json::{Value, json};

use super::api::{ApiAnswer, ApiClient, Content};
use crate::Wait;

/// What pod security admission does in a namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodSecurity {
    /// No restriction.
    Privileged,
    /// Refuses pods that do not meet the restricted standard, and warns of templates that do not.
    Restricted,
}

/// A document of a YAML text. The server gets the text, because it reads an older version of YAML, in which `0444` is
/// octal.
#[derive(Clone, Debug, PartialEq)]
pub struct Manifest {
    /// The text as it was written.
    pub text: String,
    /// The object as it is read here: numbers with a leading zero are strings.
    pub object: Value,
}

impl Manifest {
    pub fn api_version(&self) -> &str {
        self.object["apiVersion"].as_str().unwrap_or_default()
    }

    /// `Kind name`.
    pub fn title(&self) -> String {
        let text = |value: &Value| value.as_str().unwrap_or("?").to_owned();
        format!("{} {}", text(&self.object["kind"]), text(&self.object["metadata"]["name"]))
    }
}

/// The documents of a YAML text, which are separated by lines of `---`; empty ones are left out.
pub fn manifests(yaml: &str) -> Result<Vec<Manifest>> {
    let mut documents = vec![String::new()];
    for line in yaml.lines() {
        if line.trim_end() == "---" {
            documents.push(String::new());
        } else if let Some(last) = documents.last_mut() {
            last.push_str(line);
            last.push('\n');
        }
    }
    let mut manifests = Vec::new();
    for text in documents {
        let object: Value = serde_norway::from_str(&text).with_context(|| format!("not YAML: {text}"))?;
        if !object.is_null() {
            manifests.push(Manifest { text, object });
        }
    }
    Ok(manifests)
}

impl ApiClient {
    /// Creates a namespace with a unique name that begins with `prefix`. Returns the name.
    pub fn create_namespace(&self, prefix: &str, security: PodSecurity) -> Result<String> {
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        // Other processes use the same server.
        let name = format!("{prefix}-{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
        let labels = match security {
            PodSecurity::Privileged => json!({}),
            PodSecurity::Restricted => json!({
                "pod-security.kubernetes.io/enforce": "restricted",
                "pod-security.kubernetes.io/warn": "restricted",
            }),
        };
        self.post("/api/v1/namespaces", &json!({"metadata": {"name": name, "labels": labels}}))?.ok()?;
        Ok(name)
    }

    /// Creates a service account.
    pub fn create_service_account(&self, namespace: &str, name: &str) -> Result<()> {
        let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts");
        self.post(&path, &json!({"metadata": {"name": name}}))?.ok()?;
        Ok(())
    }

    /// Binds a Role with these rules (a list, as in YAML) to a service account. They replace the rules of an earlier
    /// [`grant`](Self::grant). Waits until the server checks requests with them. An empty list removes all rights.
    ///
    /// # Errors
    /// The error from the server, or when the rights do not come into force.
    pub fn grant(&self, namespace: &str, service_account: &str, rules: &str) -> Result<()> {
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        let mut rules: Value = serde_norway::from_str(rules).context("the rules are not a list")?;
        // A change takes time to come into force, and the server does not report it. So each change has a right that no
        // other change has, and this right is waited for.
        let sign = format!("sign-{}", COUNT.fetch_add(1, Ordering::Relaxed));
        let signs = json!({"apiGroups": ["test.bellwether.dev"], "resources": [sign], "verbs": ["get"]});
        rules.as_array_mut().context("the rules are not a list")?.push(signs);
        let name = format!("{service_account}-granted");
        let role = json!({
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role",
            "metadata": {"name": name}, "rules": rules,
        });
        let binding = json!({
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
            "metadata": {"name": name},
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name},
            "subjects": [{"kind": "ServiceAccount", "name": service_account, "namespace": namespace}],
        });
        self.apply_object(namespace, &role)?.ok()?;
        self.apply_object(namespace, &binding)?.ok()?;
        // The server's authorizer follows a watch.
        let are_in_force = || self.may(namespace, service_account, "get", "test.bellwether.dev", &sign);
        Wait::SELDOM.until(&format!("the rights of {service_account} are in force"), are_in_force)
    }

    /// Whether a service account has a right in its namespace.
    pub fn may(&self, namespace: &str, service_account: &str, verb: &str, group: &str, resource: &str) -> Result<bool> {
        let review = json!({"spec": {
            "user": format!("system:serviceaccount:{namespace}:{service_account}"),
            "groups": ["system:serviceaccounts", format!("system:serviceaccounts:{namespace}"), "system:authenticated"],
            "resourceAttributes": {"namespace": namespace, "verb": verb, "group": group, "resource": resource},
        }});
        let review = self.post("/apis/authorization.k8s.io/v1/subjectaccessreviews", &review)?.ok()?;
        Ok(review["status"]["allowed"] == true)
    }

    /// Applies every document of a YAML text. Objects of namespaced kinds that name no namespace go to this one.
    ///
    /// # Errors
    /// When one is refused.
    pub fn apply(&self, namespace: &str, yaml: &str) -> Result<()> {
        for manifest in manifests(yaml)? {
            self.apply_with(namespace, &manifest, "")?.ok().with_context(|| manifest.title())?;
        }
        Ok(())
    }

    /// Server-side apply of one object. Fields that the server does not know are an error.
    ///
    /// # Errors
    /// When it is not answered, or the server does not know the kind.
    pub fn apply_object(&self, namespace: &str, object: &Value) -> Result<ApiAnswer> {
        let manifest = Manifest { text: object.to_string(), object: object.clone() };
        self.apply_with(namespace, &manifest, "")
    }

    /// The answer that applying it would get. The server checks everything and stores nothing.
    ///
    /// # Errors
    /// When it is not answered, or the server does not know the kind.
    pub fn dry_run(&self, namespace: &str, manifest: &Manifest) -> Result<ApiAnswer> {
        self.apply_with(namespace, manifest, "&dryRun=All")
    }

    fn apply_with(&self, namespace: &str, manifest: &Manifest, more: &str) -> Result<ApiAnswer> {
        let path = self.path_of(namespace, &manifest.object)?;
        let query = format!("?fieldManager=test&force=true&fieldValidation=Strict{more}");
        self.request(Method::PATCH, &format!("{path}{query}"), Content::Apply, manifest.text.clone())
    }

    /// The path of an object, from its kind and name. The server says what the kind is called in paths.
    fn path_of(&self, namespace: &str, object: &Value) -> Result<String> {
        let version = object["apiVersion"].as_str().with_context(|| format!("no apiVersion: {object}"))?;
        let name = object["metadata"]["name"].as_str().with_context(|| format!("no name: {object}"))?;
        let namespace = object["metadata"]["namespace"].as_str().unwrap_or(namespace);
        let (root, resources) = self.resources(version)?;
        let resource = resources.iter().find(|resource| resource["kind"] == object["kind"]);
        let resource = resource.with_context(|| format!("{version} has no {}", object["kind"]))?;
        let plural = resource["name"].as_str().context("the resource has no name")?;
        Ok(if resource["namespaced"] == true {
            format!("{root}/namespaces/{namespace}/{plural}/{name}")
        } else {
            format!("{root}/{plural}/{name}")
        })
    }

    /// The path of an API version, and its resources without their sub-resources.
    fn resources(&self, version: &str) -> Result<(String, Vec<Value>)> {
        let root = if version.contains('/') { format!("/apis/{version}") } else { format!("/api/{version}") };
        let known = self.get(&root)?.ok().with_context(|| format!("the server does not serve {version}"))?;
        let mut resources = known["resources"].as_array().cloned().context("the answer has no list of resources")?;
        resources.retain(|resource| resource["name"].as_str().is_some_and(|name| !name.contains('/')));
        Ok((root, resources))
    }

    /// The names of everything in a namespace, as `kind/name`, without what the control plane itself creates there.
    pub fn contents(&self, namespace: &str, versions: &[&str]) -> Result<Vec<String>> {
        let mut found = Vec::new();
        for version in versions {
            let (root, resources) = self.resources(version)?;
            for resource in resources {
                let plural = resource["name"].as_str().context("the resource has no name")?;
                let verbs = resource["verbs"].as_array();
                let listed = verbs.is_some_and(|verbs| verbs.contains(&json!("list")));
                if listed && resource["namespaced"] == true {
                    let list = self.get(&format!("{root}/namespaces/{namespace}/{plural}"))?.ok()?;
                    let items = list["items"].as_array().cloned().unwrap_or_default();
                    found.extend(
                        items
                            .iter()
                            .filter_map(|item| Some(format!("{plural}/{}", item["metadata"]["name"].as_str()?))),
                    );
                }
            }
        }
        found.retain(|it| it != "serviceaccounts/default" && it != "configmaps/kube-root-ca.crt");
        Ok(found)
    }

    /// The ready addresses of a Service, from its `EndpointSlices`, sorted.
    pub fn service_addresses(&self, namespace: &str, service: &str) -> Result<Vec<String>> {
        let selector = format!("labelSelector=kubernetes.io/service-name%3D{service}");
        let path = format!("/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices?{selector}");
        let list = self.get(&path)?.ok()?;
        let slices = list["items"].as_array().context("the answer has no list of slices")?;
        let endpoints = slices.iter().filter_map(|slice| slice["endpoints"].as_array()).flatten();
        let ready = endpoints.filter(|endpoint| endpoint["conditions"]["ready"] == true);
        let addresses = ready.filter_map(|endpoint| endpoint["addresses"].as_array()).flatten();
        let mut addresses: Vec<String> = addresses.filter_map(|it| it.as_str().map(str::to_owned)).collect();
        addresses.sort();
        Ok(addresses)
    }

    /// The events of a namespace, as `events.k8s.io/v1` has them, oldest first.
    pub fn events(&self, namespace: &str) -> Result<Vec<Value>> {
        let list = self.get(&format!("/apis/events.k8s.io/v1/namespaces/{namespace}/events"))?.ok()?;
        let mut events = list["items"].as_array().cloned().context("the answer has no list of events")?;
        events.sort_by_key(|event| event["metadata"]["resourceVersion"].as_str().and_then(|it| it.parse::<u64>().ok()));
        Ok(events)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn documents_keep_their_text_and_what_holds_nothing_is_left_out() {
        let yaml =
            "---\n# only a comment\n---\nkind: A\nmetadata: {name: a}\nmode: 0444\n--- \ntext: |\n  ---\n  more\n";
        let found = manifests(yaml).unwrap();
        let [first, second] = found.as_slice() else { panic!("expected two documents: {found:?}") };
        assert_eq!(first.text, "kind: A\nmetadata: {name: a}\nmode: 0444\n");
        assert_eq!(first.title(), "A a");
        assert_eq!(second.object["text"], "---\nmore\n");
    }
}
