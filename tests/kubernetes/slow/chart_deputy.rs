//! What `timings.failoverTime` changes in the charts, and what it must leave alone.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use support::kubernetes::manifests;

use super::chart_rendering::{helm, native_sidecar};

const ON: &str = "lock.kind=lease,timings.failoverTime=3s";

#[test]
fn the_lease_keeps_the_default_of_the_program_unless_the_user_has_set_one() -> Result<()> {
    for (values, expected) in [
        ("replicas=3", &[][..]),
        ("lock.kind=postgres,postgres.url=postgres://db/shop", &[]),
        ("timings.leaseTtl=1m", &["1m"]),
        ("sidecar.extraEnv[0].name=BELLWETHER_LEASE_TTL,sidecar.extraEnv[0].value=2m", &["2m"]),
        ("sidecar.extraArgs={--lease-ttl=10m},timings.failoverTime=6m", &[]),
    ] {
        let sidecar = native_sidecar(&["--set", ON, "--set", values])?;
        let variables = sidecar["env"].as_array().context("the sidecar has no variables")?;
        let leases: Vec<_> = variables.iter().filter(|it| it["name"] == "BELLWETHER_LEASE_TTL").collect();
        ensure!(leases.iter().map(|it| &it["value"]).eq(expected), "{values}: {leases:?}");
    }
    Ok(())
}

/// `helm upgrade --reuse-values` from an older chart has no `heartbeat`.
#[test]
fn only_a_candidate_opens_the_port_and_older_values_give_the_default() -> Result<()> {
    for (values, expected) in [
        ("heartbeat=null", Some("[::]:4043")),
        ("telemetry.host=0.0.0.0,heartbeat.port=14043", Some("0.0.0.0:14043")),
        ("election.neverLead=true", None),
    ] {
        let sidecar = native_sidecar(&["--set", ON, "--set", values])?;
        let mut arguments = sidecar["args"].as_array().into_iter().flatten().filter_map(Value::as_str);
        ensure!(arguments.find_map(|it| it.strip_prefix("--heartbeat-port=")) == expected, "{values}: {sidecar}");
        for part in ["\"heartbeat\"", "BELLWETHER_ADVERTISE", "BELLWETHER_MACHINE"] {
            ensure!(sidecar.to_string().contains(part) == expected.is_some(), "{values}: {sidecar}");
        }
    }
    Ok(())
}

#[test]
fn the_default_passes_two_addresses_unless_it_is_off_or_the_sidecar_could_take_a_declared_port() -> Result<()> {
    let declared = "containers[0].name=web,containers[0].image=web,containers[0].ports[0].containerPort=4043";
    let without_label = format!("{declared},label.enabled=false");
    for (values, is_passed) in [
        (&["--set", "heartbeat=null,timings.failoverTime=null"][..], true),
        (&["--set", declared], true),
        (&["--set", &without_label], false),
        (&["--set", "election.neverLead=true"], false),
        (&["--set", "timings.failoverTime=off"], false),
        (&["--set", "timings.failoverTime=false"], false),
    ] {
        let sidecar = native_sidecar(&[&["--set", "etcd.endpoints={http://etcd:2379}"], values].concat())?.to_string();
        ensure!(["_POD_IP", "_NODE_IP"].map(|it| sidecar.contains(it)) == [is_passed; 2], "{values:?}: {sidecar}");
        // The sidecar of 0.6.0 refuses `off`, and a heartbeat port without a failover time.
        ensure!(!sidecar.to_lowercase().contains("failover") && !sidecar.contains("eartbeat"), "{sidecar}");
    }
    Ok(())
}

/// A policy cuts all traffic that no policy allows, in each direction that it names.
#[test]
fn a_network_policy_has_only_the_directions_that_the_values_name() -> Result<()> {
    let pods = json!({"matchLabels": {"bellwether.dev/election": "web"}});
    let rule = |peers: &str| json!([{"ports": [{"protocol": "TCP", "port": 4043}], peers: [{"podSelector": pods}]}]);
    let ingress = json!({"podSelector": pods, "policyTypes": ["Ingress"], "ingress": rule("from")});
    let both = json!({"podSelector": pods, "policyTypes": ["Ingress", "Egress"], "ingress": rule("from"), "egress": rule("to")});
    for (directions, expected) in
        [("[]", vec![]), (r#"["Ingress"]"#, vec![ingress]), (r#"["Ingress","Egress"]"#, vec![both])]
    {
        let directions = format!("heartbeat.networkPolicy={directions}");
        let arguments = ["--set", ON, "--set", "workload.kind=None,election.name=web", "--set-json", &directions];
        let objects = manifests(&helm("template", "demo", "shop", &arguments)?)?;
        let policies = objects.iter().filter(|it| it.object["kind"] == "NetworkPolicy");
        let policies: Vec<_> = policies.map(|it| it.object["spec"].clone()).collect();
        ensure!(policies == expected, "{directions}: {policies:#?}");
    }
    Ok(())
}

#[test]
fn the_notes_say_what_a_deputy_needs() -> Result<()> {
    let all = ["run on different nodes", "bypass the mesh", "for an hour"];
    let [spread, mesh, raised] = all;
    for (values, expected) in [
        ("timings.failoverTime=,replicas=1", &[][..]),
        ("replicas=2", &[spread]),
        ("workload.kind=None", &[spread]),
        ("podAnnotations.linkerd\\.io/inject=enabled", &[spread, mesh]),
        ("lock.kind=postgres,postgres.url=postgres://db/shop", &[spread]),
        ("lock.kind=postgres,postgres.url=postgres://db/shop,timings.leaseTtl=1m", &[spread, raised]),
    ] {
        let said = helm("install", "demo", "default", &["--dry-run=server", "--set", ON, "--set", values])?;
        let (_, notes) = said.split_once("\nNOTES:").context("there are no notes")?;
        let found: Vec<_> = all.into_iter().filter(|words| notes.contains(words)).collect();
        ensure!(found == expected, "{values}: {notes}");
    }
    Ok(())
}
