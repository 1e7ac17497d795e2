//! What the charts give somebody who follows no advice, and what they make of umbrella charts, OpenShift and copied pods.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use support::kubernetes::{ApiServer, PodSecurity, manifests};

use super::chart_rendering::helm;
use super::library_workload::{OwnChart, PREFERRED, apart_from, deployment, of_kind};
use crate::helm::{Helm, chart};
use crate::pods::wait_for_pods;

/// The objects of the application chart with exactly these arguments.
fn render(arguments: &[&str]) -> Result<Vec<Value>> {
    let chart = chart();
    let start = ["template", "demo", chart.to_str().context("the path is text")?];
    let rendered = Helm::new(4, ApiServer::shared()?)?.run("shop", &[&start, arguments].concat())?;
    Ok(manifests(&rendered.stdout)?.into_iter().map(|it| it.object).collect())
}

#[test]
fn without_a_store_both_charts_refuse_and_name_the_choices_but_lint_passes() -> Result<()> {
    let application = render(&[]).err().context("the chart has chosen a store")?.to_string();
    let library = OwnChart::new(3)?.upgrade("default", &deployment(json!({})), &json!({}));
    let library = library.err().context("the library has chosen a store")?.to_string();
    for choice in ["etcd.endpoints=", "lock.kind=lease", "lock.kind=postgres"] {
        ensure!(application.contains(choice) && library.contains(choice), "{application}\n{library}");
    }
    ensure!(application.contains("etcd.trial.enabled=true") && !library.contains("trial"), "{application}\n{library}");
    for major in [3, 4] {
        Helm::new(major, ApiServer::shared()?)?.shell("helm lint --strict charts/bellwether")?;
    }
    Ok(())
}

#[test]
fn the_trial_etcd_has_a_volume_and_admits_only_its_namespace() -> Result<()> {
    let objects = render(&["--set=etcd.trial.enabled=true"])?;
    let (etcd, policy) = (&of_kind(&objects, "StatefulSet")?["spec"], &of_kind(&objects, "NetworkPolicy")?["spec"]);
    ensure!(etcd["volumeClaimTemplates"][0]["metadata"]["name"] == "data", "{etcd}");
    ensure!(policy["podSelector"] == etcd["selector"], "{policy}");
    ensure!(policy["ingress"] == json!([{"from": [{"podSelector": {}}]}]), "{policy}");
    // No selector matches a replica on its node's network.
    ensure!(of_kind(&render(&["--set=etcd.trial.enabled=true,hostNetwork=true"])?, "NetworkPolicy").is_err());
    Ok(())
}

#[test]
fn the_policies_cover_each_account_with_the_role_unless_that_is_turned_off() -> Result<()> {
    for (values, expected) in [("replicas=3", 2), ("admissionPolicy.allAccounts=false", 0)] {
        let mut objects = render(&["--set=lock.kind=lease,rbac.serviceAccounts={web}", "--set", values])?;
        objects.retain(|it| it["spec"]["matchConditions"].to_string().contains("'system:serviceaccount:shop:web'"));
        ensure!(objects.len() == expected, "{values}: {objects:?}");
        ensure!(objects.iter().all(|it| it.to_string().contains("set admissionPolicy.allAccounts to false")));
    }
    render(&["--set=lock.kind=lease,rbac.serviceAccounts={web},admissionPolicy.enabled=false"]).map(drop)
}

#[test]
fn a_template_in_an_address_or_the_name_of_a_secret_is_filled_in_and_other_texts_stay() -> Result<()> {
    let secret = json!({"existingSecret": "NAME-secret"});
    let common = json!({
        "image": {"registry": "NAME.example", "pullSecrets": [{"name": "NAME-pull"}]},
        "global": {"imagePullSecrets": ["NAME-global"]},
        "appHealth": {"target": "http://NAME:80/healthz"},
        "sidecar": {"extraEnv": [
            {"name": "A", "valueFrom": {"secretKeyRef": {"name": "NAME-variable", "key": "a"}}},
            {"name": "B", "value": "{{ .Id }}"},
        ]},
    });
    let etcd = json!({"etcd": {
        "endpoints": ["https://NAME-etcd:2379"], "auth": secret,
        "tls": {"ca": {"existingConfigMap": "NAME-ca"}, "client": secret, "serverName": "NAME-etcd"},
    }});
    let postgres = |mut values: Value| {
        values["auth"] = secret.clone();
        values["tls"] = json!({"ca": secret});
        json!({"lock": {"kind": "postgres"}, "postgres": values})
    };
    let library = OwnChart::new(3)?;
    for store in [etcd, postgres(json!({"url": "postgres://NAME-db/shop"})), postgres(secret.clone())] {
        let mut values = common.clone();
        for (key, value) in store.as_object().into_iter().flatten() {
            values[key] = value.clone();
        }
        let rendered = |name: &str| {
            let values = values.to_string().replace("NAME", name);
            let of_library = library.render_exactly(&deployment(json!({})), &serde_json::from_str(&values)?)?;
            anyhow::Ok([render(&["--set-json", &values])?, of_library])
        };
        let filled_in = rendered("{{ .Release.Name }}")?;
        ensure!(filled_in == rendered("demo")?, "{filled_in:?}");
        ensure!(filled_in.iter().all(|objects| json!(objects).to_string().contains("{{ .Id }}")));
    }
    Ok(())
}

/// The constraint `anyuid` refuses a pod with any profile.
#[test]
fn on_openshift_only_a_seccomp_profile_of_the_user_stays() -> Result<()> {
    let on_openshift = |values| {
        let arguments = ["--api-versions=security.openshift.io/v1", "--set=restrictContainers=false", "--set", values];
        helm("template", "demo", "shop", &arguments)
    };
    let as_root = "podSecurityContext.runAsUser=0,containers[0].name=app,containers[0].image=app";
    for values in ["replicas=3", as_root, "exec.container=poller,lock.kind=lease"] {
        let rendered = on_openshift(values)?;
        ensure!(!rendered.contains("seccompProfile"), "{values}: {rendered}");
    }
    ensure!(on_openshift("sidecar.securityContext.seccompProfile.type=Localhost")?.contains("type: Localhost"));
    Ok(())
}

/// Velero and vCluster create a pod from one that the API server has completed.
#[test]
fn the_api_server_accepts_a_copy_of_a_pod() -> Result<()> {
    let admin = ApiServer::shared()?.admin();
    let namespace = admin.create_namespace("copies", PodSecurity::Privileged)?;
    let spread =
        r#"topologySpreadConstraints=[{"maxSkew": 1, "topologyKey": "a", "whenUnsatisfiable": "ScheduleAnyway"}]"#;
    helm("install", "bare", &namespace, &["--set=lock.kind=lease,replicas=1"])?;
    helm("install", "spread", &namespace, &["--set=lock.kind=lease,replicas=1", "--set-json", spread])?;
    let values = json!({"lock": {"kind": "lease"}, "timings": {"failoverTime": "3s"}});
    OwnChart::new(4)?.upgrade(&namespace, &deployment(json!({})), &values)?;
    for name in wait_for_pods(admin, &namespace, "", 3)? {
        let pod = admin.pod_object(&namespace, &name)?;
        let copy = json!({"metadata": {"name": "copy", "labels": pod["metadata"]["labels"]}, "spec": pod["spec"]});
        admin.post(&format!("/api/v1/namespaces/{namespace}/pods?dryRun=All"), &copy)?.ok().context(name)?;
    }
    Ok(())
}

#[test]
fn the_application_chart_adds_the_preference_for_different_nodes_to_the_rules_of_the_user() -> Result<()> {
    let own = json!({"affinity": {"podAntiAffinity": {PREFERRED: [{"weight": 1}]}}});
    let objects = render(&["--set=lock.kind=lease", "--set-json", &own.to_string()])?;
    let spec = &of_kind(&objects, "Deployment")?["spec"]["template"]["spec"];
    let expected = json!([{"weight": 1}, apart_from("demo-bellwether")]);
    ensure!(spec["affinity"]["podAntiAffinity"][PREFERRED] == expected, "{spec}");
    ensure!(spec["topologySpreadConstraints"].is_null(), "{spec}");
    Ok(())
}
