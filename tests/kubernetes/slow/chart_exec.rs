//! What `exec.container` makes of a container, and what it refuses. Both charts use the same templates for that.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use support::kubernetes::{ApiServer, PodSecurity, manifests};

use super::chart_rendering::helm;
use super::library_workload::{OwnChart, deployment, of_kind};

fn merged(mut object: Value, fields: &Value) -> Value {
    for (field, value) in fields.as_object().into_iter().flatten() {
        object[field] = value.clone();
    }
    object
}

/// A Deployment with a grace period of ten minutes, whose container `app` has these fields.
fn workload(fields: &Value) -> Result<String> {
    let mut workload: Value = serde_json::from_str(&deployment(json!({"terminationGracePeriodSeconds": 600})))?;
    let containers = &mut workload["spec"]["template"]["spec"]["containers"];
    containers[0]["command"] = json!(["serve", "--election=$(OWN)"]);
    *containers = json!([merged(containers[0].take(), fields), {"name": "logs", "image": "logs"}]);
    Ok(workload.to_string())
}

fn wrapped_pod(chart: &OwnChart, fields: &Value, values: &Value) -> Result<Value> {
    let objects = chart.render(&workload(fields)?, &merged(json!({"exec": {"container": "app"}}), values))?;
    Ok(of_kind(&objects, "Deployment")?["spec"]["template"]["spec"].clone())
}

fn arguments(pod: &Value) -> Result<Vec<String>> {
    Ok(serde_json::from_value(pod["containers"][0]["args"].clone())?)
}

fn variable<'a>(pod: &'a Value, name: &str) -> Option<&'a str> {
    pod["containers"][0]["env"].as_array()?.iter().find(|it| it["name"] == name)?["value"].as_str()
}

#[test]
fn the_program_keeps_its_arguments_its_user_and_its_time_to_stop() -> Result<()> {
    let own = json!({"env": [{"name": "OWN", "value": "1"}], "securityContext": {"runAsUser": 1_000_680_000}});
    for version in [3, 4] {
        let pod = wrapped_pod(&OwnChart::new(version)?, &own, &json!({}))?;
        let expected = "exec|--lock=lease|--lease-name=web|--kill-mode=mixed|--|serve|--election=$(OWN)|{{ on }}|007|no|a\n---\nb\n";
        ensure!(arguments(&pod)?.join("|") == expected, "{pod:#}");
        let app = &pod["containers"][0];
        ensure!(app["securityContext"] == own["securityContext"] && app["env"][0] == own["env"][0], "{app:#}");
        ensure!(pod["containers"] == json!([app, {"name": "logs", "image": "logs"}]), "{pod:#}");
        ensure!(variable(&pod, "BELLWETHER_DRAIN_TIMEOUT") == Some("595s"), "{pod:#}");
    }
    Ok(())
}

/// Bellwether refuses to start with a repeated flag, and with `mixed` if the drain timeout is too short.
#[test]
fn only_the_program_gets_sigterm_unless_the_user_sets_a_mode_or_leaves_no_time() -> Result<()> {
    let chart = OwnChart::new(4)?;
    let argument = |flag: &str| json!({"sidecar": {"extraArgs": [flag]}});
    let from_map = json!({"name": "BELLWETHER_KILL_MODE", "valueFrom": {"configMapKeyRef": {"name": "a", "key": "b"}}});
    for (values, expected) in [
        (json!({"timings": {"drainTimeout": "4s1ms"}}), "mixed"),
        (json!({"timings": {"drainTimeout": "4s"}}), ""),
        (argument("--drain-timeout=5s"), "mixed"),
        (argument("--drain-timeout=4s"), ""),
        (json!({"exec": {"container": "app", "killMode": "group"}}), "group"),
        (argument("--kill-mode=group"), "group"),
        (json!({"sidecar": {"extraEnv": [from_map]}}), ""),
    ] {
        let arguments = arguments(&wrapped_pod(&chart, &json!({}), &values)?)?;
        let modes: String = arguments.iter().filter_map(|it| it.strip_prefix("--kill-mode=")).collect();
        ensure!(modes == expected, "{values}: {arguments:?}");
    }
    Ok(())
}

#[test]
fn the_cluster_autoscaler_may_evict_the_volume_of_the_binary_and_those_that_the_user_names() -> Result<()> {
    let key = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes";
    let chart = OwnChart::new(4)?;
    for (own, expected) in [
        (json!({}), "bellwether-binary"),
        (json!({key: "cache,logs"}), "cache,logs,bellwether-binary"),
        (json!({key: "bellwether-binary,cache"}), "bellwether-binary,cache"),
    ] {
        let mut given: Value = serde_json::from_str(&workload(&json!({}))?)?;
        given["spec"]["template"]["metadata"]["annotations"] = own.clone();
        let of_library = chart.render(&given.to_string(), &json!({"exec": {"container": "app"}}))?;
        let values = ["--set=exec.container=poller", "--set-json", &format!("podAnnotations={own}")];
        let of_application = manifests(&helm("template", "demo", "shop", &values)?)?;
        for objects in [of_library, of_application.into_iter().map(|it| it.object).collect()] {
            let annotations = &of_kind(&objects, "Deployment")?["spec"]["template"]["metadata"]["annotations"];
            ensure!(*annotations == json!({key: expected}), "{annotations}");
        }
    }
    Ok(())
}

#[test]
fn a_drain_timeout_raises_the_grace_period_and_an_own_probe_keeps_the_check_of_the_pod() -> Result<()> {
    let flags = ["--command-health=file:/alive", "--app-health-interval=5s"];
    let values = json!({"timings": {"drainTimeout": "20m"}, "sidecar": {"extraArgs": flags}});
    let pod = wrapped_pod(&OwnChart::new(4)?, &json!({}), &values)?;
    ensure!(pod["terminationGracePeriodSeconds"] == 1220 && variable(&pod, "BELLWETHER_DRAIN_TIMEOUT") == Some("20m"));
    ensure!(variable(&pod, "BELLWETHER_APP_HEALTH") == Some("pod"), "{pod:#}");
    Ok(())
}

#[test]
fn the_liveness_probe_becomes_the_health_check_of_the_command() -> Result<()> {
    let chart = OwnChart::new(4)?;
    let tcp = json!({"host": "::1", "port": 81});
    // The target, the interval, the timeout, the failures, the start grace and the delay.
    for (fields, expected) in [
        (
            json!({"livenessProbe": {"httpGet": {"port": "http", "path": "up?$(A)"}, "successThreshold": 1}}),
            "http://[$(COMMAND_HEALTH_HOST)]:8080/up?$$(A) 10s 1s 3 30s",
        ),
        (
            json!({"livenessProbe": {"tcpSocket": tcp, "periodSeconds": 2, "timeoutSeconds": 5, "initialDelaySeconds": 40}}),
            "tcp://[::1]:81/ 5s 5s 3 55s 40s",
        ),
        (
            json!({
                "livenessProbe": {"tcpSocket": tcp, "failureThreshold": 1},
                "startupProbe": {"tcpSocket": tcp, "initialDelaySeconds": 7, "failureThreshold": 120},
            }),
            "tcp://[::1]:81/ 10s 1s 1 1217s 7s",
        ),
        (
            json!({"livenessProbe": {"tcpSocket": tcp}, "startupProbe": {"httpGet": tcp}}),
            "tcp://[::1]:81/ 10s 1s 3 60s 30s",
        ),
        (
            json!({
                "env": [{"name": "A", "value": "\"a\""}],
                "livenessProbe": {"exec": {"command": ["sh", "", "$(A) $$(A) $(date) && $B"]}},
            }),
            r#"exec:["sh","","\"a\" $$(A) $$(date) && $$B"] 10s 1s 3 30s"#,
        ),
    ] {
        let pod = wrapped_pod(&chart, &fields, &json!({}))?;
        let arguments = arguments(&pod)?;
        let flags = arguments.iter().filter_map(|it| it.split_once('=')).filter(|(flag, _)| flag.contains("health"));
        ensure!(flags.map(|(_, value)| value).collect::<Vec<_>>().join(" ") == expected, "{arguments:?}");
        let app = &pod["containers"][0];
        ensure!(app["livenessProbe"]["httpGet"]["path"] == "/livez" && app["startupProbe"]["tcpSocket"].is_null());
    }
    Ok(())
}

#[test]
fn what_cannot_work_under_exec_is_refused() -> Result<()> {
    let chart = OwnChart::new(4)?;
    let probe = json!({"tcpSocket": {"port": 80}});
    let live = |fields: Value| json!({"livenessProbe": merged(probe.clone(), &fields)});
    let get = |fields: Value| json!({"livenessProbe": {"httpGet": merged(json!({"port": 80}), &fields)}});
    for (fields, message) in [
        (json!({"command": null}), "set `command` to the image's ENTRYPOINT"),
        (json!({"command": "serve"}), "is not a list"),
        (json!({"command": ["/bin/bellwether", "exec"]}), "starts Bellwether itself"),
        (json!({"readinessProbe": probe}), "send clients to the leader's Service"),
        (json!({"startupProbe": probe}), "add a livenessProbe"),
        (json!({"lifecycle": {"postStart": {"exec": {}}}}), "has a postStart hook"),
        (json!({"stdin": true}), "remove stdin"),
        (json!({"env": [{"name": "POD_TEMPLATE_HASH", "value": "1"}]}), "remove or rename it"),
        (json!({"env": [{"name": "BELLWETHER_EPOCH", "value": "1"}]}), "move it to sidecar.extraEnv"),
        (json!({"volumeMounts": [{"name": "data", "mountPath": "/bellwether/data"}]}), "use another path"),
        (json!({"ports": [{"containerPort": 4041}]}), "telemetry.port"),
        (json!({"livenessProbe": {"grpc": {"port": 80}}}), "with grpc"),
        (json!({"livenessProbe": {"periodSeconds": 1}}), "exactly one handler"),
        (get(json!({"scheme": "HTTPS"})), "the scheme HTTPS"),
        (get(json!({"httpHeaders": [{"name": "Host"}]})), "with httpHeaders"),
        (get(json!({"port": "admin"})), "the port \"admin\""),
        (get(json!({"path": "/a b"})), "percent-encode"),
        (live(json!({"failureThreshold": 101})), "above 100"),
        (live(json!({"initialDelaySeconds": 3600})), "3630s to start"),
        (live(json!({"periodSeconds": "5s"})), "not a whole number"),
        (live(json!({"terminationGracePeriodSeconds": 5})), "or remove it"),
    ] {
        let refusal = wrapped_pod(&chart, &fields, &json!({})).err().context(message)?;
        ensure!(refusal.to_string().contains(message), "{refusal}");
    }
    let in_parts = wrapped_pod(&chart.including("bellwether.podLabels")?, &json!({}), &json!({}));
    ensure!(in_parts.is_err_and(|refusal| refusal.to_string().contains("would run on every replica")));
    Ok(())
}

/// The program's own `--lease-name` must not count as Bellwether's.
#[test]
fn upgrades_with_exec_must_keep_the_lock_and_the_wrapper() -> Result<()> {
    let namespace = ApiServer::shared()?.admin().create_namespace("exec", PodSecurity::Privileged)?;
    let own = json!({"args": ["--lease-name=other"], "livenessProbe": {"tcpSocket": {"port": 80}}});
    let (chart, web) = (OwnChart::new(3)?, workload(&own)?);
    let upgrade = |container: &str, lease: &str| {
        let lock = json!({"kind": "lease", "leaseName": lease});
        let values = json!({"exec": {"container": container}, "lock": lock, "admissionPolicy": {"enabled": false}});
        chart.upgrade(&namespace, &web, &values)
    };
    upgrade("", "web")?;
    for installed in ["a sidecar", "exec"] {
        let refusal = upgrade("app", "other").err().context("the lock has changed")?;
        ensure!(refusal.to_string().contains("set lock.leaseName to web"), "from {installed}: {refusal}");
        upgrade("app", "web")?;
    }
    for lease in ["web", "other"] {
        let refusal = upgrade("", lease).err().context("the program runs on every replica")?;
        ensure!(refusal.to_string().contains("set exec.container to app"), "{refusal}");
    }
    Ok(())
}
