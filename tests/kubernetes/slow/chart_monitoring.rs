//! The alerts and the dashboard of both charts, and the warning of a blocked scrape.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use support::kubernetes::manifests;

use super::chart_rendering::helm;
use super::library_workload::{OwnChart, deployment, of_kind};
use crate::helm::chart;

/// The rules of the application chart.
fn rules(values: &str) -> Result<Value> {
    let values = format!("--set=metrics.prometheusRule.enabled=true,lock.kind=lease,fullnameOverride=web,{values}");
    let text = helm("template", "demo", "shop", &[&values, "--show-only=templates/monitoring-prometheusrule.yaml"])?;
    Ok(manifests(&text)?.remove(0).object["spec"]["groups"][0]["rules"].take())
}

#[test]
fn the_packaged_library_has_the_chart_s_alerts_and_dashboard() -> Result<()> {
    let values = json!({"metrics": {"prometheusRule": {"enabled": true, "alertLabels": {"team": "a"}}, "dashboard": {"enabled": true}}});
    let expected = rules("metrics.prometheusRule.alertLabels.team=a")?;
    let source: Value = serde_json::from_slice(&fs::read(chart().join("dashboards/bellwether.json"))?)?;
    for version in [3, 4] {
        let objects = OwnChart::new(version)?.render(&deployment(json!({})), &values)?;
        ensure!(of_kind(&objects, "PrometheusRule")?["spec"]["groups"][0]["rules"] == expected, "Helm {version}");
        let dashboard = of_kind(&objects, "ConfigMap")?;
        ensure!(dashboard["metadata"]["labels"]["grafana_dashboard"] == "1");
        let text = dashboard["data"]["bellwether.json"].as_str().context("the ConfigMap has no dashboard")?;
        ensure!(serde_json::from_str::<Value>(text)? == source, "Helm {version}");
    }
    Ok(())
}

#[test]
fn the_widest_scope_gives_the_rules_file_and_the_default_leaves_no_selector_open() -> Result<()> {
    let source: Value = serde_norway::from_slice(&fs::read(chart().join("rules/bellwether.yaml"))?)?;
    ensure!(rules("metrics.prometheusRule.scope=all,workload.kind=None")? == source["groups"][0]["rules"]);
    let scoped = rules("replicas=3")?.to_string();
    ensure!(!scoped.contains(r#"!=\"\""#), "{scoped}");
    Ok(())
}

#[test]
fn a_release_announces_its_election_unless_it_is_meant_to_have_no_pods() -> Result<()> {
    for (values, workload) in
        [("replicas=null", Some("web")), ("workload.kind=None", Some("jobs")), ("replicas=0", None)]
    {
        let first = &rules(&format!("election.name=jobs,{values}"))?[0];
        let announced = (first["record"] == "bellwether:election_expected:info").then(|| first["labels"].clone());
        let expected = workload.map(|name| json!({"namespace": "shop", "election": "jobs", "workload": name}));
        ensure!(announced == expected, "{values}: {first}");
    }
    Ok(())
}

#[test]
fn the_notes_warn_if_the_network_policy_blocks_the_scrape() -> Result<()> {
    for (values, warns) in [
        ("replicas=3", true),
        ("metrics.scrapeAnnotations=false", false),
        ("networkPolicy.enabled=false", false),
        (r#"networkPolicy.telemetryFrom=[{"podSelector": {}}]"#, false),
        (r#"networkPolicy.extraIngress=[{"from": [{"podSelector": {}}]}]"#, false),
        (r#"networkPolicy.extraIngress=[{"ports": [{"port": 4000, "endPort": 4041}]}]"#, false),
        (
            r#"networkPolicy.extraIngress=[{"ports": [{"port": "http"}, {"port": 80}, {"port": 4041, "protocol": "UDP"}]}]"#,
            true,
        ),
    ] {
        let blocked = "--set-json=networkPolicy.enabled=true,metrics.scrapeAnnotations=true";
        let said = helm("install", "demo", "default", &["--dry-run=server", blocked, "--set-json", values])?;
        ensure!(said.contains("WARNING: networkPolicy.telemetryFrom is empty") == warns, "{values}");
    }
    Ok(())
}
