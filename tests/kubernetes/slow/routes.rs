//! Every way to get the sidecar gives it the same health check, timings, permissions and policies, if the user names only a store.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use support::kubernetes::{ApiClient, ApiServer, Content, PodSecurity, manifests};
use support::wait_for_value;
use tempfile::TempDir;

use super::manifests::{WORKLOAD, settings_of};
use crate::admission::REFUSED;
use crate::helm::Helm;

const CHART: &str = "the application chart";
const LIBRARY: &str = "the library chart";
const INJECTION: &str = "injection";
const KUSTOMIZE: &str = "Kustomize";
const PLAIN: &str = "the plain manifests";

/// The route, the start of the facts in which it differs from the application chart, and why.
const DIFFERENCES: [(&str, &str, &str); 4] = [
    (KUSTOMIZE, "BELLWETHER_LOG_", "The charts repeat the program's defaults, because they have values for them."),
    (KUSTOMIZE, "BELLWETHER_LABEL_", "The charts repeat the program's defaults, which their Service selects."),
    (KUSTOMIZE, "BELLWETHER_ELECTION_LABEL_KEY", "The charts repeat the program's default, which their policy names."),
    (KUSTOMIZE, "BELLWETHER_TERM_ANNOTATION_KEY", "The charts repeat the program's default, which their policy names."),
];
/// The starts of the settings that only name the store, the election or the pod.
const NAMES: [&str; 7] =
    ["ETCD_", "LEASE_NAME", "NAMESPACE", "POD_NAMESPACE", "POD_ELECTION", "POD_REVISION", "TRIAL_ETCD"];

/// A shell command that prints the route's objects. It may write into the folder `$scratch`.
fn command(route: &str, store: &str) -> String {
    let (value, component, file) = match store {
        "lease" => ("lock.kind=lease", "lease", "lease"),
        _ => ("etcd.endpoints={http://etcd:2379}", "sidecar", "external-etcd"),
    };
    let template = "helm template web --namespace $namespace --kube-version 1.34.0 --skip-tests";
    match route {
        CHART => format!("{template} charts/bellwether --set '{value}'"),
        INJECTION => format!(
            "{template} charts/bellwether --api-versions admissionregistration.k8s.io/v1beta1/MutatingAdmissionPolicy \
             --api-versions admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy \
             --set '{value},workload.kind=None,injection.enabled=true,election.name=web,rbac.serviceAccounts={{web}}' && \
             echo --- && echo '{}'",
            WORKLOAD.replace("labels: {app: web}", "labels: {app: web, bellwether.dev/election: web}")
        ),
        LIBRARY => format!(
            "cp -R charts/bellwether-lib/examples/shop/. $scratch && echo '{{replicas: 1, image: shop}}' >$scratch/values.yaml && \
             helm package charts/bellwether-lib --destination $scratch/charts >&2 && {template} $scratch --set 'bellwether.{value}'"
        ),
        KUSTOMIZE => format!(
            "ln -s \"$PWD/manifests/components\" $scratch && cd $scratch && echo '{WORKLOAD}' >web.yaml && \
             echo \"{{namespace: $namespace, resources: [web.yaml], components: [components/{component}], \
             configMapGenerator: [{{name: web-bellwether}}]}}\" >kustomization.yaml && kubectl kustomize"
        ),
        _ => format!("cat manifests/{file}.yaml"),
    }
}

/// Applies the route's objects to a new namespace. Returns the pod that the API server makes of the Deployment's template.
fn install(server: &ApiServer, route: &str, store: &str) -> Result<Value> {
    let (admin, scratch) = (server.admin(), TempDir::new()?);
    let namespace = admin.create_namespace("route", PodSecurity::Privileged)?;
    let variables = format!("namespace={namespace} scratch={}", scratch.path().display());
    let objects = Helm::new(4, server)?.shell(&format!("{variables}; {}", command(route, store)))?;
    admin.apply(&namespace, &objects)?;
    let workload =
        manifests(&objects)?.into_iter().find(|it| it.object["kind"] == "Deployment").context("no workload")?;
    let name = workload.object["metadata"]["name"].as_str().context("the workload has a name")?;
    let mut pod =
        admin.get(&format!("/apis/apps/v1/namespaces/{namespace}/deployments/{name}"))?.ok()?["spec"]["template"]
            .take();
    pod["metadata"]["name"] = json!("web");
    let path = format!("/api/v1/namespaces/{namespace}/pods");
    let create = || admin.post(&format!("{path}?dryRun=All"), &pod);
    wait_for_value("the pod gets a sidecar", create, |it| it.body["spec"]["initContainers"].is_array())?;
    admin.post(&path, &pod)?.ok()
}

fn permissions(sidecar: &ApiClient, namespace: &str) -> Result<Vec<String>> {
    let review = json!({"spec": {"namespace": namespace}});
    let review = sidecar.post("/apis/authorization.k8s.io/v1/selfsubjectrulesreviews", &review)?.ok()?;
    let mut permissions = Vec::new();
    for rule in review["status"]["resourceRules"].as_array().context("the review has rules")? {
        let all = |field: &str| rule[field].as_array().into_iter().flatten().filter_map(Value::as_str);
        let which = if rule["resourceNames"].is_null() { "all" } else { "named" };
        for (group, resource) in all("apiGroups").flat_map(|group| all("resources").map(move |it| (group, it))) {
            permissions.extend(all("verbs").map(|verb| format!("may {verb} {group}/{resource}: {which}")));
        }
    }
    Ok(permissions)
}

/// What the sidecar of this pod gets, in sentences that are the same for equal routes.
fn facts(server: &ApiServer, pod: &Value, store: &str) -> Result<BTreeSet<String>> {
    let namespace = pod["metadata"]["namespace"].as_str().context("a pod has a namespace")?;
    let sidecar = server.client(&server.admin().pod_token(namespace, "web")?)?;
    let path = format!("/api/v1/namespaces/{namespace}/pods/web?dryRun=All");
    let change = |metadata: &Value| sidecar.patch(&path, Content::MergePatch, &json!({"metadata": metadata}));
    let foreign = json!({"labels": {"team": "x"}});
    wait_for_value("a policy limits changes to pods", || change(&foreign), |it| it.status == REFUSED)?;
    if store == "lease" {
        let path = format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases?dryRun=All");
        let create = || sidecar.post(&path, &json!({"metadata": {"name": "other"}}));
        wait_for_value("a policy limits Leases", create, |it| it.status == REFUSED)?;
    }

    let mut facts = BTreeSet::from_iter(permissions(&sidecar, namespace)?);
    for metadata in [
        json!({"labels": {"bellwether.dev/role": "leader"}}),
        json!({"labels": {"bellwether.dev/election": "other"}}),
        json!({"annotations": {"openshift.io/scc": "restricted-v2"}}),
        json!({"finalizers": ["example.com/stay"]}),
    ] {
        facts.insert(format!("a patch of {metadata} gets {}", change(&metadata)?.status));
    }
    let container = pod["spec"]["initContainers"].as_array().and_then(|it| it.last()).context("no sidecar")?;
    let is_name = |name: &str| name == "ELECTION" || NAMES.iter().any(|start| name.starts_with(start));
    for (variable, value) in settings_of(server.admin(), pod, container)? {
        if variable.strip_prefix("BELLWETHER_").is_some_and(|name| !is_name(name)) {
            facts.insert(format!("{variable}={value}"));
        }
    }
    facts.extend(["livenessProbe", "readinessProbe"].map(|probe| format!("{probe} {}", container[probe])));
    facts.insert(format!("grace period {}", pod["spec"]["terminationGracePeriodSeconds"]));
    Ok(facts)
}

/// On its own server, because injection needs a feature gate.
#[test]
fn every_route_gives_the_sidecar_the_same_but_for_stated_reasons() -> Result<()> {
    let server = ApiServer::start_with(&[
        "--feature-gates=MutatingAdmissionPolicy=true",
        "--runtime-config=admissionregistration.k8s.io/v1beta1=true",
    ])?;
    let (mut unexplained, mut unused) = (Vec::new(), BTreeSet::from(DIFFERENCES));
    for store in ["etcd", "lease"] {
        let mut of_route = BTreeMap::new();
        for route in [CHART, LIBRARY, INJECTION, KUSTOMIZE, PLAIN] {
            let found = install(&server, route, store).and_then(|pod| facts(&server, &pod, store));
            of_route.insert(route, found.with_context(|| format!("{route} with {store}"))?);
        }
        ensure!(of_route[CHART].contains("BELLWETHER_APP_HEALTH=pod"), "{:#?}", of_route[CHART]);
        for (route, facts) in &of_route {
            for fact in facts.symmetric_difference(&of_route[CHART]) {
                if let Some(stated) = DIFFERENCES.iter().find(|it| it.0 == *route && fact.starts_with(it.1)) {
                    unused.remove(stated);
                } else {
                    let verb = if facts.contains(fact) { "has" } else { "lacks" };
                    unexplained.push(format!("{route} with {store} {verb}: {fact}"));
                }
            }
        }
    }
    ensure!(unexplained.is_empty() && unused.is_empty(), "{unexplained:#?}\nNo longer different: {unused:#?}");
    Ok(())
}
