//! What the chart makes of unusual names, of values from earlier versions, and of the cluster that it finds.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use support::kubernetes::{ApiServer, Manifest, PodSecurity, manifests};

use super::library_workload::of_kind;
use crate::helm::{Helm, TRIAL_ETCD, chart};

/// The output of `helm COMMAND RELEASE <the chart> ARGUMENT…`, with the trial etcd unless the arguments name a store.
pub fn helm(command: &str, release: &str, namespace: &str, arguments: &[&str]) -> Result<String> {
    let chart = chart();
    let start = [command, release, chart.to_str().context("the path is text")?, TRIAL_ETCD];
    Ok(Helm::new(4, ApiServer::shared()?)?.run(namespace, &[&start, arguments].concat())?.stdout)
}

fn new_namespace() -> Result<String> {
    ApiServer::shared()?.admin().create_namespace("rendering", PodSecurity::Privileged)
}

pub fn native_sidecar(arguments: &[&str]) -> Result<Value> {
    let arguments = [&["--show-only", "templates/workload.yaml"], arguments].concat();
    let workload = manifests(&helm("template", "demo", "shop", &arguments)?)?.remove(0).object;
    Ok(workload["spec"]["template"]["spec"]["initContainers"][0].clone())
}

pub fn variable<'a>(container: &'a Value, name: &str) -> Option<&'a str> {
    container["env"].as_array()?.iter().find(|it| it["name"] == name)?["value"].as_str()
}

/// Without the name of its container, a sidecar always waits until its answers have run out.
#[test]
fn on_kubernetes_1_28_a_native_sidecar_has_no_quick_release() -> Result<()> {
    for (version, name) in [("1.28.9", None), ("1.29.0", Some("bellwether"))] {
        let sidecar = native_sidecar(&["--set", "sidecar.mode=native", "--kube-version", version])?;
        ensure!(variable(&sidecar, "BELLWETHER_APP_HEALTH") == Some("pod"), "{version}");
        ensure!(variable(&sidecar, "BELLWETHER_CONTAINER_NAME") == name, "{version}");
    }
    Ok(())
}

#[test]
fn the_containers_that_count_become_an_option_of_the_health_check() -> Result<()> {
    for (target, expected) in [("pod", "pod?containers=a,b"), ("pod?ready=true", "pod?ready=true&containers=a,b")] {
        let values = format!("lock.kind=lease,appHealth.target={target},appHealth.containers={{a,b}}");
        ensure!(variable(&native_sidecar(&["--set", &values])?, "BELLWETHER_APP_HEALTH") == Some(expected));
    }
    Ok(())
}

/// The rules of docs/kubernetes-rights.md. The tests of the label and of the Lease show that each of them is needed.
#[test]
fn the_sidecar_gets_the_documented_rights_and_no_others() -> Result<()> {
    let pods = json!({"apiGroups": [""], "resources": ["pods"], "verbs": ["get", "list", "watch", "patch"]});
    let events = json!({"apiGroups": [""], "resources": ["events"], "verbs": ["create"]});
    let create = json!({"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["create"]});
    let lock = json!({
        "apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "resourceNames": ["demo-bellwether"],
        "verbs": ["get", "list", "watch", "update"],
    });
    for (kind, rules) in [("etcd", json!([pods, events])), ("lease", json!([lock, create, pods, events]))] {
        let mut rights = manifests(&helm("template", "demo", "shop", &["--set", &format!("lock.kind={kind}")])?)?;
        rights.retain(|it| it.api_version().starts_with("rbac."));
        let kinds: Vec<_> = rights.iter().map(|it| &it.object["kind"]).collect();
        ensure!(kinds == ["Role", "RoleBinding"], "{kinds:?}");
        ensure!(rights[0].object["rules"] == rules, "{}", rights[0].text);
        ensure!(rights[1].object["roleRef"]["kind"] == "Role", "{}", rights[1].text);
    }
    Ok(())
}

#[test]
fn by_default_the_start_needs_no_network_and_telemetry_has_ipv6() -> Result<()> {
    let sidecar = native_sidecar(&[])?;
    ensure!(variable(&sidecar, "BELLWETHER_TELEMETRY") == Some("[::]:4041"));
    let probe = &sidecar["startupProbe"];
    ensure!(probe["exec"].is_object() && probe["httpGet"].is_null(), "{probe}");
    Ok(())
}

/// Kubernetes refuses a probe with two handlers.
#[test]
fn a_startup_probe_from_the_values_replaces_the_command() -> Result<()> {
    for (given, handler, expected) in [
        (json!({"httpGet": {"path": "/livez"}}), "httpGet", json!({"path": "/livez", "port": "telemetry"})),
        (json!({"httpGet": null, "tcpSocket": {"port": 4041}}), "tcpSocket", json!({"port": 4041})),
    ] {
        let probe = &native_sidecar(&["--set-json", &format!("sidecar.startupProbe={given}")])?["startupProbe"];
        let whole = json!({handler: expected, "periodSeconds": 1, "timeoutSeconds": 10, "failureThreshold": 60});
        ensure!(*probe == whole, "{probe}");
    }
    Ok(())
}

#[test]
fn a_name_that_yaml_reads_as_something_else_stays_text_everywhere() -> Result<()> {
    let names = "nameOverride fullnameOverride sidecar.name serviceAccount.name service.leader.name \
                 service.headless.name priorityClassName runtimeClassName etcd.trial.persistence.storageClassName \
                 label.termAnnotationKey";
    let objects = "workload.kind=StatefulSet,networkPolicy.enabled=true,metrics.podMonitor.enabled=true,\
                   metrics.prometheusRule.enabled=true,metrics.dashboard.enabled=true";
    for (lock, key) in [
        ("etcd.trial.persistence.enabled=true", "label.key"),
        ("lock.kind=lease,lock.flowSchema.enabled=true", "label.electionKey"),
    ] {
        let render = |name: &str| -> Result<Vec<Manifest>> {
            let names: Vec<_> = names.split(' ').chain([key]).map(|value| format!("{value}={name}")).collect();
            let arguments = ["--set", objects, "--set", lock, "--set-string", &names.join(",")];
            manifests(&helm("template", name, name, &arguments)?)
        };
        for (odd, plain) in render("null")?.iter().zip(render("xyzzy")?) {
            let expected: Value =
                serde_json::from_str(&plain.object.to_string().replace("xyzzy", "null").replace("XYZZY", "NULL"))?;
            // This parser reads every key as text, but Helm's does not.
            ensure!(odd.object == expected && !odd.text.contains(" null:"), "{}", odd.text);
        }
    }
    Ok(())
}

#[test]
fn a_name_that_no_service_can_have_is_refused() -> Result<()> {
    let render =
        |release, version, values| helm("template", release, "shop", &["--kube-version", version, "--set", values]);
    for (release, version, values, service) in [
        ("7up", "1.35.0", "lock.kind=lease", "7up-bellwether-leader"),
        ("7up", "1.35.0", "label.enabled=false", "7up-bellwether-etcd-trial"),
        ("a.b", "1.36.0", "workload.kind=StatefulSet", "a.b-bellwether-pods"),
    ] {
        let said = render(release, version, values).err().context("the name was accepted")?.to_string();
        ensure!(said.contains(service) && said.contains("use another name for the release"), "{said}");
    }
    render("7up", "1.35.0", "lock.kind=lease,label.enabled=false")?;
    render("7up", "1.36.0", "lock.kind=etcd")?;
    Ok(())
}

#[test]
fn kubectl_diff_is_empty_after_kubectl_apply() -> Result<()> {
    let (server, namespace) = (ApiServer::shared()?, new_namespace()?);
    // A container without ports gives a NetworkPolicy without rules for ingress.
    let values = "networkPolicy.enabled=true,containers[0].name=app,containers[0].image=app";
    let file = server.path(&format!("{namespace}.yaml"));
    fs::write(&file, helm("template", "demo", &namespace, &["--skip-tests", "--set", values])?)?;
    let file = file.display();
    Helm::new(4, server)?.shell(&format!("kubectl apply -f '{file}' && kubectl diff -f '{file}' >&2")).map(drop)
}

#[test]
fn the_notes_warn_of_too_few_nodes_of_a_shared_etcd_and_of_a_mesh() -> Result<()> {
    let values = "hostNetwork=true,etcd.endpoints={http://etcd:2379},podAnnotations.linkerd\\.io/inject=enabled";
    let notes = |values| helm("install", "demo", "default", &["--dry-run=server", "--set", values]);
    let (with, without) = (notes(values)?, notes("replicas=3")?);
    for words in ["needs a node of its own", "its own election.namespace", "sidecar.mode=classic"] {
        ensure!(with.contains(words) && !without.contains(words), "{words}");
    }
    Ok(())
}

#[test]
fn the_notes_of_observers_promise_no_leader() -> Result<()> {
    let values = "lock.kind=lease,replicas=1";
    let notes = |more| helm("install", "demo", "default", &["--dry-run=server", "--set", values, "--set", more]);
    let candidates = notes("election.neverLead=false")?;
    for more in ["election.neverLead=true", "sidecar.extraArgs={--never-lead}"] {
        let observers = notes(more)?;
        ensure!(observers.contains("never lead"), "{more}");
        for words in ["takes part in", "/bellwether resign", "means that it leads", "there is no standby"] {
            ensure!(candidates.contains(words) && !observers.contains(words), "{more}: {words}");
        }
    }
    Ok(())
}

/// An ordinary proxy never ends, and neither does the container that another annotation may add.
#[test]
fn the_pod_of_helm_test_asks_a_mesh_for_a_native_proxy_if_the_replicas_do() -> Result<()> {
    let given = r#"podAnnotations={"sidecar.istio.io/nativeSidecar": "true", "example.com/inject": "true"}"#;
    let rendered = helm("template", "demo", "shop", &["--set-json", given, "-s", "templates/tests/leader.yaml"])?;
    let annotations = &manifests(&rendered)?[0].object["metadata"]["annotations"];
    ensure!(annotations["sidecar.istio.io/nativeSidecar"] == "true", "{annotations}");
    ensure!(annotations["example.com/inject"].is_null(), "{annotations}");
    Ok(())
}

/// The sidecar labels the Leases of its jobs with that name.
#[test]
fn the_policy_for_leases_allows_the_election_that_a_flag_names() -> Result<()> {
    let values = "lock.kind=lease,label.enabled=false,sidecar.extraArgs={--election=web}";
    let rendered = helm("template", "demo", "shop", &["--set", values, "-s", "templates/admissionpolicy.yaml"])?;
    ensure!(rendered.contains("'web'"), "{rendered}");
    Ok(())
}

/// Flux refuses a map that has a key twice.
#[test]
fn a_common_label_replaces_that_of_the_chart() -> Result<()> {
    let given = r#"commonLabels={"app.kubernetes.io/version": "7"}"#;
    for Manifest { text, object } in manifests(&helm("template", "demo", "shop", &["--set-json", given])?)? {
        let labels = text.split("\nspec:").next().unwrap_or_default().matches("app.kubernetes.io/version").count();
        ensure!(labels == 1 && object["metadata"]["labels"]["app.kubernetes.io/version"] == "7", "{text}");
    }
    Ok(())
}

#[test]
fn the_notes_warn_of_each_wide_right_that_no_policy_limits() -> Result<()> {
    let all = ["patch every pod", "create any Lease", "change every Lease", "delete every Lease", "looks like"];
    let [patch, create, change, delete, alike] = all;
    for (values, expected) in [
        ("rbac.locks=true", &[][..]),
        ("admissionPolicy.enabled=false,label.enabled=false,rbac.locks=true", &[create, change, delete]),
        ("admissionPolicy.enabled=false,rbac.jobs=true", &[patch, create, change]),
        ("admissionPolicy.enabled=false,label.enabled=false,lock.kind=etcd,rbac.locks=true", &[]),
        ("rbac.serviceAccounts={web}", &[]),
        ("rbac.serviceAccounts={web},admissionPolicy.allAccounts=false,label.enabled=false", &[create]),
        ("lock.leaseName=web.once.x", &[alike]),
    ] {
        let arguments = ["--dry-run=server", "--set", "lock.kind=lease", "--set", values];
        let said = helm("install", "demo", "default", &arguments)?;
        let (_, notes) = said.split_once("\nNOTES:").context("there are no notes")?;
        let found: Vec<_> = all.into_iter().filter(|words| notes.contains(words)).collect();
        ensure!(found == expected, "{values}: {notes}");
    }
    Ok(())
}

#[test]
fn a_sidecar_with_the_leader_port_resigns_in_its_hook_unless_it_never_leads_or_that_is_off() -> Result<()> {
    let at_its_address = json!(["/bellwether", "resign", "--if-leader", "--api=http://localhost:4400"]);
    for (values, expected) in [
        ("sidecar.extraArgs={--http=localhost:4400}", at_its_address),
        ("leaderPort.resignOnStop=null", json!(["/bellwether", "resign", "--if-leader"])),
        ("leaderPort.resignOnStop=false", Value::Null),
        ("election.neverLead=true", Value::Null),
    ] {
        let sidecar = native_sidecar(&["--set", "leaderPort.enabled=true", "--set", values])?;
        ensure!(sidecar["lifecycle"]["preStop"]["exec"]["command"] == expected, "{values}: {}", sidecar["lifecycle"]);
    }
    Ok(())
}

#[test]
fn the_network_policy_allows_the_ports_that_the_settings_for_postgresql_name() -> Result<()> {
    for (values, expected) in [
        (json!({"postgres": {"url": "postgres://me@[fd00::1]:25060,db-1:5432/shop?sslmode=require"}}), 25060),
        (json!({"postgres": {"url": "postgres://db/shop?port=25061"}}), 25061),
        (json!({"postgres": {"url": "host=db port = 25062 dbname=shop"}}), 25062),
        (json!({"postgres": {"existingSecret": "db"}, "sidecar": {"extraEnv": [{"name": "PGPORT", "value": "7"}]}}), 7),
    ] {
        let more = ["--set", "lock.kind=postgres,networkPolicy.enabled=true", "-s", "templates/networkpolicy.yaml"];
        let rendered = helm("template", "demo", "shop", &[&["--set-json", &values.to_string()], &more[..]].concat())?;
        let ports = [5432, 6432, expected].map(|port| json!({"protocol": "TCP", "port": port}));
        ensure!(manifests(&rendered)?[0].object["spec"]["egress"][0]["ports"] == json!(ports), "{rendered}");
    }
    Ok(())
}

#[test]
fn the_global_registry_and_pull_secrets_apply_to_all_pods_but_a_registry_of_an_image_stays() -> Result<()> {
    let global = r#"global={"imageRegistry": "mirror.example", "imagePullSecrets": ["a", {"name": "b"}]}"#;
    let sidecar = concat!("bellwether:", env!("CARGO_PKG_VERSION"));
    for (own, registry) in [
        ("image.tag=", "mirror.example"),
        ("image.registry=own.example", "own.example"),
        ("image.repository=own.example/bellwether", "own.example"),
    ] {
        let arguments = ["--set-json", global, "--set", "image.pullSecrets[0].name=b", "--set", own];
        let rendered = helm("template", "demo", "shop", &arguments)?;
        let mut images: Vec<_> = rendered.lines().filter_map(|line| line.trim().strip_prefix("image: ")).collect();
        images.retain(|it| !it.starts_with("mirror.example/busybox:") && !it.contains("mirror.example/coreos/etcd:"));
        ensure!(images == vec![format!("\"{registry}/{sidecar}\""); 2], "{own}: {images:?}");
        for manifest in manifests(&rendered)?.iter().filter(|it| it.text.contains(" containers:")) {
            let pod = manifest.object.pointer("/spec/template").unwrap_or(&manifest.object);
            ensure!(pod["spec"]["imagePullSecrets"] == json!([{"name": "b"}, {"name": "a"}]), "{}", manifest.text);
        }
    }
    Ok(())
}

/// `make lint` checks that null is the same as a default or as an empty list for the other values.
#[test]
fn null_removes_the_probes_the_resources_and_the_default_affinity() -> Result<()> {
    let values = json!({
        "sidecar": {"startupProbe": null, "livenessProbe": null, "resources": null, "securityContext": null},
        "affinity": {"podAntiAffinity": null}, "podSecurityContext": {"runAsNonRoot": null},
        "containers": [{"name": "app", "image": "app", "ports": null, "env": null}],
        "extraPodSpec": {"automountServiceAccountToken": null},
    });
    let rendered =
        helm("template", "demo", "shop", &["--set-json", &values.to_string(), "-s", "templates/workload.yaml"])?;
    for default in ["periodSeconds", "memory:", "runAsNonRoot", "topology.kubernetes.io/zone", "AccountToken: false"] {
        ensure!(!rendered.contains(default), "{default}: {rendered}");
    }
    Ok(())
}

#[test]
fn an_image_may_have_a_registry_with_a_port_and_a_tag_with_a_digest() -> Result<()> {
    let [one, other] = ["a", "b"].map(|digit| format!("sha256:{}", digit.repeat(64)));
    let trial = format!("etcd.trial.image.repository=shop:5001/etcd,etcd.trial.image.tag=v3@{one}");
    for (values, expected) in [
        (format!("image.repository=shop.test:5001/a--b,image.tag=1@{one}"), format!("shop.test:5001/a--b:1@{one}")),
        (
            format!("image.repository=shop:5001/a,image.tag=1@{one},image.digest={other}"),
            format!("shop:5001/a@{other}"),
        ),
    ] {
        let arguments = ["--set", "global.imageRegistry=mirror.example", "--set", &trial, "--set", &values];
        let rendered = helm("template", "demo", "shop", &arguments)?;
        for image in [expected, format!("shop:5001/etcd:v3@{one}")] {
            ensure!(rendered.contains(&format!("image: \"{image}\"")), "{image}: {rendered}");
        }
    }
    Ok(())
}

#[test]
fn containers_that_repeat_the_name_or_number_of_a_port_get_valid_services() -> Result<()> {
    let container = |name, port_name, port| json!({"name": name, "image": "a", "ports": [{"name": port_name, "containerPort": port}]});
    let containers = json!([container("a", "http", 8080), container("b", "http", 9090), container("c", "web", 8080)]);
    let (server, namespace) = (ApiServer::shared()?, new_namespace()?);
    let arguments =
        ["--set=workload.kind=StatefulSet,lock.kind=lease", "--set-json", &format!("containers={containers}")];
    let mut services = manifests(&helm("template", "demo", &namespace, &arguments)?)?;
    services.retain(|it| it.object["kind"] == "Service");
    ensure!(services.len() == 2);
    for Manifest { text, object } in services {
        server.admin().apply_object(&namespace, &object)?.ok()?;
        let ports = &object["spec"]["ports"];
        ensure!(ports[0]["targetPort"] == "http" && ports[1]["targetPort"] == 9090, "{text}");
    }
    Ok(())
}

#[test]
fn without_the_label_the_notes_warn_of_the_lost_health_check_and_their_advice_keeps_it() -> Result<()> {
    let advice = "pod?prefer-ready=true";
    let install = |values: &str| {
        let arguments = ["--dry-run=server", "--set=label.enabled=false,networkPolicy.enabled=true", "--set", values];
        helm("install", "demo", "default", &arguments)
    };
    let warning = "does not check your application";
    let said = install("replicas=3")?;
    ensure!(said.contains(warning) && said.contains(advice) && !said.contains("serviceAccountToken"), "{said}");
    for values in [
        "appHealth.target=",
        "lock.kind=lease",
        "election.neverLead=true",
        "sidecar.extraArgs={--app-health=tcp://a:1}",
    ] {
        ensure!(!install(values)?.contains(warning), "{values}");
    }
    for (values, target) in [
        (format!("appHealth.target={advice}"), advice),
        ("appHealth.containers={poller}".to_owned(), "pod?containers=poller"),
    ] {
        let said = install(&values)?;
        let (objects, notes) =
            said.split_once("\nMANIFEST:").and_then(|it| it.1.split_once("\nNOTES:")).context("there are no notes")?;
        ensure!(
            !notes.contains(warning) && objects.contains("port: 6443") && objects.contains("serviceAccountToken"),
            "{said}"
        );
        let objects: Vec<_> = manifests(objects)?.into_iter().map(|it| it.object).collect();
        let reads = json!([{"apiGroups": [""], "resources": ["pods"], "verbs": ["get", "list", "watch"]}]);
        ensure!(of_kind(&objects, "Role")?["rules"] == reads && of_kind(&objects, "RoleBinding").is_ok(), "{said}");
        let sidecar = &of_kind(&objects, "Deployment")?["spec"]["template"]["spec"]["initContainers"][0];
        ensure!(variable(sidecar, "BELLWETHER_APP_HEALTH") == Some(target), "{sidecar}");
    }
    Ok(())
}

mod soak {
    use super::*;

    #[test]
    fn releases_whose_long_names_start_alike_each_keep_their_own_etcd() -> Result<()> {
        let namespace = new_namespace()?;
        let start = "a".repeat(47);
        let (one, two) = (format!("{start}-one"), format!("{start}-two"));
        let values =
            ["--set", "workload.kind=StatefulSet,metrics.dashboard.enabled=true,admissionPolicy.enabled=false"];
        let etcd_after = |command, release: &str| -> Result<String> {
            helm(command, release, &namespace, &values)?;
            let path = format!("/apis/apps/v1/namespaces/{namespace}/statefulsets/{release}");
            let workload = ApiServer::shared()?.admin().get(&path)?.ok()?;
            let sidecar = &workload["spec"]["template"]["spec"]["initContainers"][0];
            Ok(variable(sidecar, "BELLWETHER_ETCD_ENDPOINTS").context("the sidecar has no etcd")?.to_owned())
        };
        let (first, second) = (etcd_after("install", &one)?, etcd_after("install", &two)?);
        // Existing releases have this name. Another name would be another lock.
        ensure!(first == format!("http://{}-etcd-trial.{namespace}.svc:2379", "a".repeat(41)), "{first}");
        ensure!(second != first);
        ensure!(etcd_after("upgrade", &one)? == first);
        Helm::new(4, ApiServer::shared()?)?.run(&namespace, &["uninstall", &one])?;
        ensure!(etcd_after("upgrade", &two)? == second);
        Ok(())
    }
}

#[test]
fn the_notes_warn_if_other_values_turn_the_rollout_gate_off() -> Result<()> {
    for (values, has_gate, warns) in [
        ("replicas=3", true, false),
        ("sidecar.livenessProbe.exec.command={/bellwether,probe,livez}", false, true),
        ("label.enabled=false", false, true),
        ("label.enabled=false,sidecar.rolloutGate=false", false, false),
    ] {
        let said = helm("install", "demo", "default", &["--dry-run=server", "--set", values])?;
        assert_eq!(
            (said.contains("gate=rollout"), said.contains("nothing stops a rollout")),
            (has_gate, warns),
            "{values}"
        );
    }
    Ok(())
}
