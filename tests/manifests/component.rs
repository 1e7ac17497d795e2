//! components/sidecar can be added to any workload, and changes nothing else in it.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::kustomize::{Objects, build_files, named, names, pod_spec};

const SETTINGS: &str = "
resources: [workload.yaml]
components: [sidecar]
configMapGenerator:
  - name: web-app-bellwether
    literals: [BELLWETHER_ETCD_ENDPOINTS=http://etcd:2379]
";

/// A workload of this kind before the component is added, with these fields in its pod.
fn workload(kind: &str, pod_fields: &str) -> String {
    format!(
        "{{apiVersion: apps/v1, kind: {kind}, metadata: {{name: web-app}}, spec: {{selector: {{matchLabels: {{app: web}}}}, \
         template: {{metadata: {{labels: {{app: web}}, annotations: {{a: b}}}}, \
         spec: {{containers: [{{name: app, image: app}}, {{name: proxy, image: proxy}}], {pod_fields}}}}}}}}}"
    )
}

const ACCOUNT: &str = "serviceAccountName: web";

fn build(kind: &str, pod_fields: &str) -> Result<Objects> {
    build_files(&[("kustomization.yaml", SETTINGS), ("workload.yaml", &workload(kind, pod_fields))])
}

#[test]
fn the_sidecar_is_always_the_last_init_container() -> Result<()> {
    let one_and_two = "initContainers: [{name: one, image: one}, {name: two, image: two}]";
    let before: [(&str, &[&str]); 6] = [
        ("", &["bellwether"]),
        ("initContainers: []", &["bellwether"]),
        ("initContainers: [{name: zero, image: zero}]", &["zero", "bellwether"]),
        (one_and_two, &["one", "two", "bellwether"]),
        // The component's sidecar replaces one that was added by hand, and comes last.
        ("initContainers: [{name: one}, {name: bellwether}, {name: two}]", &["one", "two", "bellwether"]),
        ("initContainers: [{name: mesh, image: mesh, restartPolicy: Always}]", &["mesh", "bellwether"]),
    ];
    for kind in ["Deployment", "StatefulSet"] {
        for (init_containers, expected) in before {
            let objects = build(kind, &format!("{ACCOUNT}, {init_containers}"))?;
            let spec = pod_spec(objects.only(kind)?);
            ensure!(
                names(&spec["initContainers"]) == expected,
                "{kind}, {init_containers}: {}",
                spec["initContainers"]
            );
            ensure!(names(&spec["containers"]) == ["app", "proxy"], "{kind}: {}", spec["containers"]);
        }
    }
    Ok(())
}

#[test]
fn nothing_else_about_the_workload_changes() -> Result<()> {
    for kind in ["Deployment", "StatefulSet"] {
        let fields = format!(
            "{ACCOUNT}, initContainers: [{{name: one, image: one}}], volumes: [{{name: data, emptyDir: {{}}}}], \
             securityContext: {{fsGroup: 7}}, terminationGracePeriodSeconds: 99"
        );
        let mut after = build(kind, &fields)?.only(kind)?.clone();
        let before = Objects::parse(&workload(kind, &fields))?.only(kind)?.clone();
        let template = &mut after["spec"]["template"];
        ensure!(template["spec"]["automountServiceAccountToken"] == json!(false));
        for list in ["initContainers", "volumes"] {
            retain(&mut template["spec"][list], |name| !name.starts_with("bellwether"));
        }
        remove(&mut template["spec"], "automountServiceAccountToken");
        remove(&mut template["spec"], "affinity");
        remove(&mut template["metadata"]["labels"], "bellwether.dev/election");
        ensure!(after == before, "{kind}\n{after:#}\n{before:#}");
    }
    Ok(())
}

fn retain(list: &mut Value, keeps: impl Fn(&str) -> bool) {
    if let Some(items) = list.as_array_mut() {
        items.retain(|item| keeps(item["name"].as_str().unwrap_or_default()));
    }
}

fn remove(map: &mut Value, key: &str) {
    if let Some(map) = map.as_object_mut() {
        map.remove(key);
    }
}

#[test]
fn everything_is_named_after_the_workload_and_refers_to_each_other() -> Result<()> {
    for kind in ["Deployment", "StatefulSet"] {
        let objects = build(kind, ACCOUNT)?;
        let workload = objects.only(kind)?;
        ensure!(workload["spec"]["template"]["metadata"]["labels"]["bellwether.dev/election"] == "web-app");

        let selector = &objects.get("Service", "web-app-leader")?["spec"]["selector"];
        ensure!(
            *selector == json!({"bellwether.dev/election": "web-app", "bellwether.dev/role": "leader"}),
            "{selector}"
        );

        objects.get("Role", "web-app-pod-label")?;
        let binding = objects.get("RoleBinding", "web-app-pod-label")?;
        ensure!(binding["roleRef"]["name"] == "web-app-pod-label");
        // Without a namespace, the subject is in the namespace of the binding.
        ensure!(binding["subjects"] == json!([{"kind": "ServiceAccount", "name": "web"}]), "{binding}");

        let sidecar = named(&pod_spec(workload)["initContainers"], "bellwether")?;
        let [defaults, settings] = config_maps(&objects, sidecar)?;
        ensure!(
            defaults["data"] == json!({"BELLWETHER_APP_HEALTH": "pod", "BELLWETHER_TELEMETRY": "[::]:4041"}),
            "{defaults}"
        );
        let settings = &settings["metadata"]["name"];
        ensure!(settings.as_str().is_some_and(|name| name.starts_with("web-app-bellwether-")), "{settings}: no hash");
        named(&sidecar["volumeMounts"], "bellwether-token")?;
        let election = named(&sidecar["env"], "BELLWETHER_ELECTION")?;
        ensure!(election["valueFrom"]["fieldRef"]["fieldPath"] == "metadata.labels['bellwether.dev/election']");

        let etcd = named(&pod_spec(workload)["volumes"], "bellwether-etcd")?;
        let secret = json!([{"secret": {"name": "web-app-bellwether-etcd", "optional": true}}]);
        ensure!(etcd["projected"]["sources"] == secret, "{etcd}");
        for object in objects.all() {
            ensure!(!object.to_string().contains("WORKLOAD"), "{object:#}");
        }
    }
    Ok(())
}

/// The component's defaults, and the user's settings. The later one takes precedence.
fn config_maps<'a>(objects: &'a Objects, sidecar: &Value) -> Result<[&'a Value; 2]> {
    let name = |index: usize| sidecar["envFrom"][index]["configMapRef"]["name"].as_str().unwrap_or_default();
    Ok([objects.get("ConfigMap", name(0))?, objects.get("ConfigMap", name(1))?])
}

#[test]
fn names_and_namespaces_of_overlays_apply_to_all_objects() -> Result<()> {
    let account = "{apiVersion: v1, kind: ServiceAccount, metadata: {name: web}}";
    let objects = build_files(&[
        ("kustomization.yaml", "{resources: [app], namespace: shop, namePrefix: eu-}"),
        ("app/kustomization.yaml", &SETTINGS.replace("components: [sidecar]", "components: [../sidecar]")),
        ("app/workload.yaml", &format!("{}\n---\n{account}", workload("StatefulSet", ACCOUNT))),
    ])?;
    for object in objects.all() {
        ensure!(object["metadata"]["namespace"] == "shop", "{object:#}");
        ensure!(object["metadata"]["name"].as_str().is_some_and(|name| name.starts_with("eu-")), "{object:#}");
    }
    let binding = objects.only("RoleBinding")?;
    ensure!(
        binding["subjects"] == json!([{"kind": "ServiceAccount", "name": "eu-web", "namespace": "shop"}]),
        "{binding}"
    );
    ensure!(binding["roleRef"]["name"] == objects.only("Role")?["metadata"]["name"], "{binding}");
    let workload = objects.only("StatefulSet")?;
    ensure!(pod_spec(workload)["serviceAccountName"] == "eu-web");
    let sidecar = named(&pod_spec(workload)["initContainers"], "bellwether")?;
    config_maps(&objects, sidecar)?;
    let election = &workload["spec"]["template"]["metadata"]["labels"]["bellwether.dev/election"];
    ensure!(election == "eu-web-app", "{election}");
    ensure!(objects.only("Service")?["spec"]["selector"]["bellwether.dev/election"] == *election);
    ensure!(objects.only("ServiceAccount")?["metadata"]["labels"]["bellwether.dev/election"] == *election);
    Ok(())
}

/// The message of a kustomization that must not build.
fn refusal(kustomization: &str, workloads: &str) -> Result<String> {
    let files = [("kustomization.yaml", kustomization), ("workload.yaml", workloads)];
    match build_files(&files) {
        Ok(objects) => anyhow::bail!("the build must fail, but it returned {:?}", objects.names()),
        Err(error) => Ok(format!("{error:#}")),
    }
}

#[test]
fn the_component_refuses_workloads_that_it_cannot_handle() -> Result<()> {
    let one = workload("Deployment", ACCOUNT);
    let cases = [
        ("two workloads", SETTINGS, format!("{one}\n---\n{}", one.replace("web-app", "other")), "multiple matches"),
        ("two of two kinds", SETTINGS, format!("{one}\n---\n{}", workload("StatefulSet", ACCOUNT)), "multiple matches"),
        ("none", SETTINGS, "{apiVersion: v1, kind: ConfigMap, metadata: {name: x}}".to_owned(), "nothing selected"),
        ("a kind that has no replicas", SETTINGS, workload("DaemonSet", ACCOUNT), "unable to find field"),
        ("no service account", SETTINGS, workload("Deployment", ""), "serviceAccountName"),
        (
            "fast failover before the sidecar",
            &SETTINGS.replace("[sidecar]", "[fast-failover, sidecar]"),
            one.clone(),
            "initContainers",
        ),
        (
            "the component twice",
            &SETTINGS.replace("[sidecar]", "[sidecar, sidecar]"),
            one.clone(),
            "testing value /metadata/name failed",
        ),
    ];
    for (what, kustomization, workloads, reason) in cases {
        let message = refusal(kustomization, &workloads).map_err(|error| error.context(what))?;
        ensure!(message.contains(reason), "{what}: {message}");
    }
    Ok(())
}

#[test]
fn the_component_s_sidecar_is_the_chart_s() -> Result<()> {
    let (component, chart) = (Objects::read("components/sidecar/sidecar.yaml")?, Objects::read("trial.yaml")?);
    let (our_spec, their_spec) = (pod_spec(component.only("Deployment")?), pod_spec(chart.only("Deployment")?));
    let (ours, theirs) =
        (named(&our_spec["initContainers"], "bellwether")?, named(&their_spec["initContainers"], "bellwether")?);
    // The fields that depend on settings are compared below, as far as they are the same for all.
    let fields = |container: &Value| {
        let mut fields = container.as_object().cloned().unwrap_or_default();
        fields.retain(|field, _| !["env", "envFrom", "volumeMounts"].contains(&field.as_str()));
        if let Some(command) = fields["startupProbe"]["exec"]["command"].as_array_mut() {
            command.retain(|word| word != "--telemetry=127.0.0.1:4041");
        }
        fields
    };
    ensure!(fields(ours) == fields(theirs), "{ours:#}\n{theirs:#}");
    for variable in names(&ours["env"]).into_iter().filter(|name| *name != "BELLWETHER_ELECTION") {
        ensure!(named(&ours["env"], variable)? == named(&theirs["env"], variable)?, "{variable}");
    }
    for volume in ["bellwether-token", "bellwether-state"] {
        ensure!(named(&ours["volumeMounts"], volume)? == named(&theirs["volumeMounts"], volume)?);
        ensure!(named(&our_spec["volumes"], volume)? == named(&their_spec["volumes"], volume)?);
    }
    // The state folder is mounted where the program expects it, and is in memory.
    let state = named(&ours["volumeMounts"], "bellwether-state")?;
    ensure!(named(&ours["env"], "BELLWETHER_STATE_DIR")?["value"] == state["mountPath"], "{state}");
    ensure!(named(&our_spec["volumes"], "bellwether-state")?["emptyDir"]["medium"] == "Memory");
    ensure!(Objects::read("components/sidecar/role.yaml")?.only("Role")?["rules"] == chart.only("Role")?["rules"]);
    Ok(())
}

const WITHOUT_ETCD: &str = "{resources: [workload.yaml], components: [lease]}";

#[test]
fn with_a_lease_the_sidecar_is_the_same_but_for_the_lock() -> Result<()> {
    let one_and_two = format!("{ACCOUNT}, initContainers: [{{name: one, image: one}}, {{name: two, image: two}}]");
    for kind in ["Deployment", "StatefulSet"] {
        let files = [("kustomization.yaml", WITHOUT_ETCD), ("workload.yaml", &workload(kind, &one_and_two))];
        let objects = build_files(&files)?;
        for object in objects.all() {
            let text = object.to_string();
            ensure!(!text.contains("etcd") && !text.contains("WORKLOAD"), "{object:#}");
        }
        let spec = pod_spec(objects.only(kind)?);
        ensure!(names(&spec["initContainers"]) == ["one", "two", "bellwether"], "{kind}");
        let sidecar = named(&spec["initContainers"], "bellwether")?;
        ensure!(
            sidecar["args"] == json!(["run", "--lock=lease", "--lease-name", "web-app-lock"]),
            "{}",
            sidecar["args"]
        );
        // The settings are optional.
        let settings = json!([
            {"configMapRef": {"name": "web-app-bellwether-defaults"}},
            {"configMapRef": {"name": "web-app-bellwether", "optional": true}},
        ]);
        ensure!(sidecar["envFrom"] == settings, "{}", sidecar["envFrom"]);
        let with_etcd = build(kind, &one_and_two)?;
        let theirs = named(&pod_spec(with_etcd.only(kind)?)["initContainers"], "bellwether")?;
        for field in ["env", "image", "ports", "resources", "restartPolicy", "securityContext", "startupProbe"] {
            ensure!(sidecar[field] == theirs[field], "{kind}: {field}");
        }
        ensure!(
            objects.get("RoleBinding", "web-app-lease")?["subjects"]
                == json!([{"kind": "ServiceAccount", "name": "web"}])
        );
        ensure!(objects.get("RoleBinding", "web-app-lease")?["roleRef"]["name"] == "web-app-lease");
    }
    Ok(())
}

#[test]
fn a_name_that_looks_like_a_number_stays_text() -> Result<()> {
    let account = "{apiVersion: v1, kind: ServiceAccount, metadata: {name: web}}";
    let both = format!("{}\n---\n{account}", workload("Deployment", ACCOUNT).replace("web-app", "'1234'"));
    let objects = build_files(&[("kustomization.yaml", WITHOUT_ETCD), ("workload.yaml", &both)])?;
    let labels = &objects.only("ServiceAccount")?["metadata"]["labels"];
    ensure!(labels["bellwether.dev/election"] == "1234", "{labels}");
    Ok(())
}

#[test]
fn all_objects_are_in_the_namespace_that_the_workload_names() -> Result<()> {
    let prefixed = WITHOUT_ETCD.replace("components", "namePrefix: eu-, components");
    for kustomization in [WITHOUT_ETCD, &prefixed, &WITHOUT_ETCD.replace("lease", "sidecar")] {
        for namespace in [json!("shop"), json!("default-2"), json!("1234"), Value::Null] {
            let metadata = if namespace.is_null() { String::new() } else { format!("namespace: {namespace}, ") };
            let workload =
                workload("Deployment", ACCOUNT).replace("name: web-app", &format!("{metadata}name: web-app"));
            let objects = build_files(&[("kustomization.yaml", kustomization), ("workload.yaml", &workload)])?;
            for object in objects.all() {
                ensure!(object["metadata"]["namespace"] == namespace, "{object:#}");
                let selected = &object["spec"]["paramRef"]["selector"]["matchLabels"];
                for label in
                    [selected, &object["metadata"]["labels"]].iter().filter_map(|it| it.get("bellwether.dev/namespace"))
                {
                    ensure!(*label == namespace.as_str().unwrap_or("NONE"), "{object:#}");
                }
            }
            let sidecar = named(&pod_spec(objects.only("Deployment")?)["initContainers"], "bellwether")?;
            let defaults = &sidecar["envFrom"][0]["configMapRef"]["name"];
            ensure!(*defaults == objects.only("ConfigMap")?["metadata"]["name"], "{defaults}");
        }
    }
    Ok(())
}

#[test]
fn fast_failover_extends_each_component_and_keeps_the_pod_s_own_constraints() -> Result<()> {
    let constraint = |key: &str| json!({"maxSkew": 2, "topologyKey": key, "whenUnsatisfiable": "DoNotSchedule"});
    let own = ["topology.kubernetes.io/zone", "kubernetes.io/hostname"].map(constraint);
    let fields = format!("{ACCOUNT}, initContainers: [{{name: one}}], topologySpreadConstraints: {}", json!(own));
    for (component, kind) in [("sidecar", "Deployment"), ("etcd-mtls", "StatefulSet"), ("lease", "Deployment")] {
        let settings = SETTINGS.replace("[sidecar]", &format!("[{component}, fast-failover]"));
        let objects = build_files(&[("kustomization.yaml", &settings), ("workload.yaml", &workload(kind, &fields))])?;
        let spec = pod_spec(objects.only(kind)?);
        ensure!(names(&spec["initContainers"]) == ["one", "bellwether"], "{component}: {spec:#}");
        let sidecar = &spec["initContainers"][1];
        ensure!(
            config_maps(&objects, sidecar)?[0]["data"]["BELLWETHER_FAILOVER_TIME"].is_null(),
            "all revisions share the defaults"
        );
        ensure!(names(&sidecar["ports"]) == ["heartbeat", "telemetry"], "{component}: {sidecar:#}");
        assert_eq!(spec["topologySpreadConstraints"], json!(own), "{component}");
    }
    Ok(())
}

#[test]
fn the_pods_prefer_different_nodes_and_keep_their_own_affinity() -> Result<()> {
    const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";
    let term = |key: &str| json!({"labelSelector": {"matchLabels": {"bellwether.dev/election": "web-app"}}, "topologyKey": key});
    let [ours, theirs] =
        ["kubernetes.io/hostname", "rack"].map(|key| json!({"weight": 100, "podAffinityTerm": term(key)}));
    let required = json!({"requiredDuringSchedulingIgnoredDuringExecution": [term("rack")]});
    for (own, terms) in [
        (json!({}), json!([ours])),
        (Value::Null, json!([ours])),
        (json!({"podAntiAffinity": null}), json!([ours])),
        (json!({"podAffinity": required, "podAntiAffinity": required}), json!([ours])),
        (json!({"podAntiAffinity": {PREFERRED: [theirs]}}), json!([theirs, ours])),
    ] {
        let objects = build("Deployment", &format!("{ACCOUNT}, affinity: {own}"))?;
        let spec = pod_spec(objects.only("Deployment")?);
        let mut expected = own;
        expected["podAntiAffinity"][PREFERRED] = terms;
        assert_eq!(spec["affinity"], expected);
        // Any constraint would turn off the scheduler's default spread over zones.
        assert_eq!(spec["topologySpreadConstraints"], Value::Null);
    }
    Ok(())
}
