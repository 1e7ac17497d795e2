//! What the library's template `bellwether.workload` adds to a chart's own workload, and what it refuses.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use support::kubernetes::{ApiServer, PodSecurity, manifests};
use tempfile::TempDir;

use crate::helm::{Helm, chart};

const CHART: &str = "{apiVersion: v2, name: shop, version: 1.0.0, dependencies: [{name: bellwether-lib, version: '*', alias: elector}]}";
const TEMPLATE: &str =
    r#"{{- include "bellwether.workload" (dict "root" $ "config" .Values.elector "workload" .Values.workload) }}"#;

pub const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

/// A user's chart with the packaged library, under an unusual alias.
pub struct OwnChart {
    folder: TempDir,
    helm: Helm,
}

impl OwnChart {
    pub fn new(helm_version: u8) -> Result<Self> {
        let (folder, helm) = (TempDir::new()?, Helm::new(helm_version, ApiServer::shared()?)?);
        fs::create_dir(folder.path().join("templates"))?;
        fs::write(folder.path().join("Chart.yaml"), CHART)?;
        fs::write(folder.path().join("templates/workload.yaml"), TEMPLATE)?;
        let destination = format!("--destination={}/charts", folder.path().display());
        helm.run("shop", &["package", &format!("{}-lib", chart().display()), &destination])?;
        Ok(Self { folder, helm })
    }

    /// The objects for this manifest and these values of the library, with a Lease as the store.
    pub fn render(&self, workload: &str, values: &Value) -> Result<Vec<Value>> {
        let mut values = values.clone();
        values["lock"]["kind"] = json!("lease");
        self.render_exactly(workload, &values)
    }

    /// The same with the store that the values name.
    pub fn render_exactly(&self, workload: &str, values: &Value) -> Result<Vec<Value>> {
        let arguments = ["template", "demo", self.with_values(workload, values)?, "--kube-version=1.33.0"];
        Ok(manifests(&self.helm.run("shop", &arguments)?.stdout)?.into_iter().map(|it| it.object).collect())
    }

    /// Installs or upgrades the release `demo`.
    pub fn upgrade(&self, namespace: &str, workload: &str, values: &Value) -> Result<()> {
        self.helm.run(namespace, &["upgrade", "--install", "demo", self.with_values(workload, values)?]).map(drop)
    }

    /// Replaces the call of `bellwether.workload` with another template of the library.
    pub fn including(self, template: &str) -> Result<Self> {
        fs::write(
            self.folder.path().join("templates/workload.yaml"),
            TEMPLATE.replace("bellwether.workload", template),
        )?;
        Ok(self)
    }

    /// Writes the chart's values, and returns its path.
    fn with_values(&self, workload: &str, values: &Value) -> Result<&str> {
        let values = json!({"workload": workload, "elector": values});
        fs::write(self.folder.path().join("values.yaml"), values.to_string())?;
        self.folder.path().to_str().context("the path is text")
    }
}

/// The manifest of a Deployment `web` with these fields in its pod.
pub fn deployment(mut pod: Value) -> String {
    pod["containers"] = json!([{"name": "app", "image": "app", "args": ["{{ on }}", "007", "no", "a\n---\nb\n"], "ports": [{"name": "http", "containerPort": 8080}]}]);
    let template = json!({"metadata": {"labels": {"app": "web"}}, "spec": pod});
    let spec = json!({"selector": {"matchLabels": {"app": "web"}}, "template": template});
    json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": spec}).to_string()
}

/// The preference for a node without a pod of this election.
pub fn apart_from(election: &str) -> Value {
    let pods = json!({"matchLabels": {"bellwether.dev/election": election}});
    json!({"weight": 100, "podAffinityTerm": {"topologyKey": "kubernetes.io/hostname", "labelSelector": pods}})
}

pub fn of_kind<'a>(objects: &'a [Value], kind: &str) -> Result<&'a Value> {
    objects.iter().find(|it| it["kind"] == kind).with_context(|| format!("there is no {kind}"))
}

#[test]
fn the_pod_keeps_everything_of_its_own() -> Result<()> {
    let before = deployment(json!({
        "serviceAccountName": "mine", "automountServiceAccountToken": true, "terminationGracePeriodSeconds": 600,
        "securityContext": {"runAsUser": 1_000_680_000}, "imagePullSecrets": [{"name": "registry"}],
        "initContainers": [{"name": "migrate"}], "volumes": [{"name": "data", "emptyDir": {}}],
        "topologySpreadConstraints": [{"topologyKey": "kubernetes.io/hostname"}],
        "affinity": {"nodeAffinity": {}, "podAntiAffinity": {PREFERRED: [{"weight": 1}]}},
    }));
    let values = json!({"timings": {"failoverTime": "3s"}, "image": {"pullSecrets": [{"name": "registry"}]}});
    for version in [3, 4] {
        let objects = OwnChart::new(version)?.render(&format!("# A comment.\n---\n{before}"), &values)?;
        ensure!(of_kind(&objects, "ServiceAccount").is_err());
        ensure!(of_kind(&objects, "RoleBinding")?["subjects"][0]["name"] == "mine");
        let mut after = of_kind(&objects, "Deployment")?.clone();
        let pod = &mut after["spec"]["template"];
        for list in ["initContainers", "volumes"] {
            let added = pod["spec"][list].as_array_mut().context(list)?.split_off(1);
            ensure!(added[0]["name"].as_str().is_some_and(|name| name.starts_with("bellwether")), "{added:?}");
        }
        let added = pod["spec"]["affinity"]["podAntiAffinity"][PREFERRED].as_array_mut().and_then(Vec::pop);
        ensure!(added == Some(apart_from("web")), "{added:?}");
        let labels = pod["metadata"]["labels"].as_object_mut().context("the pod has no labels")?;
        ensure!(labels.remove("bellwether.dev/election") == Some(json!("web")));
        ensure!(after == serde_json::from_str::<Value>(&before)?, "Helm {version}: {after:#}");
    }
    Ok(())
}

#[test]
fn a_bare_pod_gets_an_account_and_time_to_release_and_no_workload_gets_nothing() -> Result<()> {
    let chart = OwnChart::new(4)?;
    let values = json!({"timings": {"failoverTime": "3s"}, "sidecar": {"mode": "classic"}});
    for pod in
        [json!({}), json!({"serviceAccountName": "default", "volumes": null, "terminationGracePeriodSeconds": 1})]
    {
        let objects = chart.render(&deployment(pod), &values)?;
        let spec = &of_kind(&objects, "Deployment")?["spec"]["template"]["spec"];
        ensure!(
            of_kind(&objects, "ServiceAccount")?["metadata"]["name"] == "web" && spec["serviceAccountName"] == "web"
        );
        ensure!(spec["automountServiceAccountToken"] == false && spec["terminationGracePeriodSeconds"] == 35, "{spec}");
        ensure!(spec["containers"][1]["name"] == "bellwether", "{spec}");
    }
    let quick = chart.render(&deployment(json!({})), &json!({"timings": {"drainTimeout": "3s"}}))?;
    assert_eq!(of_kind(&quick, "Deployment")?["spec"]["template"]["spec"]["terminationGracePeriodSeconds"], 30);
    ensure!(chart.render("\n", &values)?.is_empty());
    Ok(())
}

/// A spread constraint would turn off the scheduler's default spread over zones.
#[test]
fn the_pods_prefer_different_nodes_without_a_spread_constraint() -> Result<()> {
    let chart = OwnChart::new(4)?;
    for values in [json!({}), json!({"timings": {"failoverTime": "3s"}})] {
        let objects = chart.render(&deployment(json!({})), &values)?;
        let spec = &of_kind(&objects, "Deployment")?["spec"]["template"]["spec"];
        ensure!(spec["affinity"] == json!({"podAntiAffinity": {PREFERRED: [apart_from("web")]}}), "{spec}");
        ensure!(spec["topologySpreadConstraints"].is_null(), "{spec}");
    }
    Ok(())
}

#[test]
fn the_leader_service_and_the_leader_port_follow_the_ports_of_the_pod() -> Result<()> {
    let (chart, one) = (OwnChart::new(4)?, deployment(json!({})));
    let mut two: Value = serde_json::from_str(&one)?;
    two["spec"]["template"]["spec"]["containers"][0]["ports"] =
        json!([{"containerPort": 9090}, {"name": "http", "containerPort": 8080}]);
    let named = json!({"leader": {"ports": [{"port": 8080, "targetPort": "http"}]}});
    for (workload, values, target) in [
        (&one, json!({}), "http"),
        (&one, json!({"leaderPort": {"enabled": true}}), "leader-port"),
        (&two.to_string(), json!({"leaderPort": {"enabled": true, "forward": 8080}}), "leader-port"),
        (&two.to_string(), json!({"leaderPort": {"enabled": true}, "service": named}), "leader-port"),
    ] {
        let objects = chart.render(workload, &values)?;
        let ports = &of_kind(&objects, "Service")?["spec"]["ports"];
        ensure!(ports[0]["port"] == 8080 && ports[0]["targetPort"] == target && ports[1].is_null(), "{ports}");
        let forwards = of_kind(&objects, "Deployment")?.to_string().contains("--forward=8080");
        ensure!(forwards == (target == "leader-port"), "{values}");
    }
    Ok(())
}

#[test]
fn one_value_gives_the_workload_a_disruption_budget() -> Result<()> {
    let (chart, web) = (OwnChart::new(4)?, deployment(json!({})));
    ensure!(of_kind(&chart.render(&web, &json!({}))?, "PodDisruptionBudget").is_err());
    let objects = chart.render(&web, &json!({"podDisruptionBudget": {"enabled": true}}))?;
    let budget = &of_kind(&objects, "PodDisruptionBudget")?["spec"];
    ensure!(budget["maxUnavailable"] == 1 && budget["selector"] == json!({"matchLabels": {"app": "web"}}), "{budget}");
    Ok(())
}

#[test]
fn the_pod_of_helm_test_runs_where_the_replicas_do_but_is_in_none_of_their_services() -> Result<()> {
    let own = json!({
        "serviceAccountName": "mine", "nodeSelector": {"pool": "web"}, "tolerations": [{"operator": "Exists"}],
        "imagePullSecrets": [{"name": "registry"}],
    });
    let (chart, web) = (OwnChart::new(4)?, deployment(own.clone()));
    let objects = chart.render(&web, &json!({}))?;
    let pod = of_kind(&objects, "Pod")?;
    ensure!(pod["metadata"]["annotations"]["helm.sh/hook"] == "test", "{pod}");
    ensure!(pod["spec"]["containers"][0]["args"] == json!(["status", "--require-leader"]), "{pod}");
    for (field, value) in own.as_object().into_iter().flatten() {
        ensure!(pod["spec"][field] == *value, "{field}: {pod}");
    }
    // Charts select their pods by the release's name, and the leader's Service by the election's.
    let labels = pod["metadata"]["labels"].to_string();
    ensure!(!labels.contains("demo") && !labels.contains("web"), "{labels}");
    ensure!(of_kind(&chart.render(&web, &json!({"test": {"enabled": false}}))?, "Pod").is_err());
    Ok(())
}

#[test]
fn a_workload_that_conflicts_with_the_sidecar_is_refused() -> Result<()> {
    let (chart, web) = (OwnChart::new(4)?, deployment(json!({})));
    for (workload, message) in [
        (format!("{web}\n---\n{web}"), "has 2 objects"),
        ("kind: Service".to_owned(), "is a Service without"),
        ("kind: [".to_owned(), "is not valid YAML"),
        (web.replace("8080", "4040"), "change Bellwether's http.listen"),
        (web.replace("http", "telemetry"), "rename your port"),
        (web.replace(r#""name":"web""#, r#""name":"web","namespace":"other""#), "in the namespace \"other\""),
        (web.replace(r#""app":"web""#, r#""bellwether.dev/election":"old""#), "change Bellwether's election.name"),
        (deployment(json!({"initContainers": [{"name": "bellwether"}]})), "already has a container"),
        (deployment(json!({"serviceAccountName": "mine"})), "its own service account \"mine\""),
    ] {
        let refusal = chart.render(&workload, &json!({"serviceAccount": {"name": "other"}})).err().context(message)?;
        ensure!(refusal.to_string().contains(message), "{refusal}");
    }
    Ok(())
}

/// The single templates name an election after the release and the chart, but `bellwether.workload` after the workload.
#[test]
fn an_upgrade_to_another_lock_is_refused_until_the_pods_are_stopped() -> Result<()> {
    let namespace = ApiServer::shared()?.admin().create_namespace("library", PodSecurity::Privileged)?;
    let (own, web) = (OwnChart::new(3)?, deployment(json!({})));
    let upgrade = |workload: &str, election: &str| {
        let values =
            json!({"election": {"name": election}, "lock": {"kind": "lease"}, "admissionPolicy": {"enabled": false}});
        own.upgrade(&namespace, workload, &values)
    };
    upgrade(&web, "demo-shop")?;
    for kind in ["Deployment", "StatefulSet"] {
        let refusal = upgrade(&web.replace("Deployment", kind), "").err().context("the lock has changed")?.to_string();
        ensure!(refusal.contains(r#"add "name" "demo-shop""#) && refusal.contains("election.epoch to 1)"), "{refusal}");
    }
    upgrade(&web.replace(r#""selector""#, r#""replicas":0,"selector""#), "demo-shop")?;
    upgrade(&web, "")
}
