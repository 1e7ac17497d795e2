//! An upgrade from the latest release on each route. It keeps its lock, or is refused with values that keep it.

mod slow {
    use std::fs;
    use std::path::Path;

    use anyhow::{Context as _, Result, ensure};
    use serde_json::{Value, json};
    use support::kubernetes::{ApiServer, PodSecurity};
    use support::{released, skip, wait_for_value};
    use tempfile::{NamedTempFile, TempDir};

    use super::super::TRIAL;
    use crate::helm::{Helm, chart};

    const REUSE: &str = "--reuse-values";
    const RESET_THEN_REUSE: &str = "--reset-then-reuse-values";
    /// As Argo CD does it: Helm sees neither the cluster nor an earlier release.
    const TEMPLATE: &str = "template";
    const WAYS: [&str; 3] = [REUSE, RESET_THEN_REUSE, TEMPLATE];
    const WITH_NEW_DEFAULTS: [&str; 2] = [RESET_THEN_REUSE, TEMPLATE];
    const WORKLOAD: &str = r#"
{{- define "web.deployment" }}
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: web, ports: [{name: http, containerPort: 8080}]}]}
{{- end }}
{{- include "bellwether.workload" (dict "root" $ "config" .Values.bellwether "workload" (include "web.deployment" .)) }}
"#;

    /// A namespace with a release `demo`, or with plain manifests.
    struct Installation<'a> {
        server: &'a ApiServer,
        helm: Helm,
        namespace: String,
    }

    impl<'a> Installation<'a> {
        fn new(server: &'a ApiServer, major: u8) -> Result<Self> {
            let namespace = server.admin().create_namespace("upgrade", PodSecurity::Privileged)?;
            server.admin().create_service_account(&namespace, "mine")?;
            Ok(Self { server, helm: Helm::new(major, server)?, namespace })
        }

        fn kubectl(&self, arguments: &str) -> Result<String> {
            self.helm.shell(&format!("kubectl --namespace {} {arguments}", self.namespace))
        }

        /// Installs or upgrades the release in one of the [`WAYS`].
        fn deploy(&self, way: &str, chart: &Path, arguments: &[&str]) -> Result<()> {
            let chart = chart.to_str().context("the path is text")?;
            let helm = |start: &[&str]| self.helm.run(&self.namespace, &[start, arguments].concat());
            if way != TEMPLATE {
                return helm(&["upgrade", "--install", "demo", chart, way]).map(drop);
            }
            let injection = "--api-versions=admissionregistration.k8s.io/v1beta1/MutatingAdmissionPolicy";
            let file = NamedTempFile::new()?;
            fs::write(&file, helm(&[TEMPLATE, "demo", chart, "--no-hooks", "--kube-version=1.34", injection])?.stdout)?;
            self.kubectl(&format!("apply --filename {}", file.path().display())).map(drop)
        }

        /// What chooses the lock of a new pod, and the pod of the trial etcd if there is one.
        fn lock(&self) -> Result<Value> {
            let (admin, namespace) = (self.server.admin(), &self.namespace);
            let deployments = admin.get(&format!("/apis/apps/v1/namespaces/{namespace}/deployments"))?.ok()?;
            let mut pod = deployments["items"][0]["spec"]["template"].clone();
            if pod.is_null() {
                let metadata = json!({"name": "new", "labels": {"bellwether.dev/election": "demo-bellwether"}});
                let spec = json!({"serviceAccountName": "mine", "containers": [{"name": "a", "image": "a"}]});
                let new = json!({"metadata": metadata, "spec": spec});
                let create = || admin.post(&format!("/api/v1/namespaces/{namespace}/pods?dryRun=All"), &new);
                pod =
                    wait_for_value("the sidecar is added", create, |it| it.body["spec"]["initContainers"].is_array())?
                        .body;
            }
            let lists = ["initContainers", "containers"].map(|list| pod["spec"][list].as_array());
            let containers = lists.into_iter().flatten().flatten();
            let words = containers.flat_map(|it| ["command", "args", "env"].map(|list| it[list].as_array()));
            let names =
                ["--lock", "--lease-name", "--election", "_ELECTION", "_NAMESPACE", "_LOCK", "_ETCD_END", "_EPOCH"];
            let settings: Vec<_> =
                words.flatten().flatten().filter(|it| names.iter().any(|name| it.to_string().contains(name))).collect();
            ensure!(!settings.is_empty(), "{pod}");
            let members = usize::from(json!(settings).to_string().contains("etcd-trial"));
            let look = || admin.pods(namespace, TRIAL);
            let pods = wait_for_value("the trial etcd's pod", look, |pods| pods.len() == members)?;
            Ok(json!({"settings": settings, "etcd": pods.first().map(|pod| &pod.uid)}))
        }

        /// Installs `old` with these values, and upgrades to `new`. Pastes the last values that a refusal names, and returns them.
        fn upgrade(&self, way: &str, [old, new]: [&Path; 2], values: &str) -> Result<Option<String>> {
            let values = ["--set", values];
            self.deploy(way, old, &values)?;
            let lock = self.lock()?;
            let repeated = if way == TEMPLATE { &values[..] } else { &[] };
            let mut pasted = None;
            if let Err(refusal) = self.deploy(way, new, repeated) {
                let refusal = refusal.to_string();
                let (_, said) = refusal.split_once("Error: ").context(refusal.clone())?;
                let advice = said.split_whitespace().rfind(|word| word.contains('=')).context(refusal.clone())?;
                self.deploy(way, new, &[repeated, &["--set", advice]].concat())?;
                pasted = Some(advice.to_owned());
            }
            let now = self.lock()?;
            ensure!(now == lock, "{lock:#} has become {now:#}");
            Ok(pasted)
        }
    }

    /// Each case has its values, and the ways in which the new chart needs more.
    fn in_each_way(server: &ApiServer, charts: [&Path; 2], cases: &[(&str, &[&str])]) -> Result<()> {
        for (way, major) in WAYS.into_iter().zip([3, 4, 4]) {
            for (values, refused) in cases {
                let pasted = Installation::new(server, major)?.upgrade(way, charts, values);
                let pasted = pasted.with_context(|| format!("{way} with {values}"))?;
                ensure!(pasted.is_some() == refused.contains(&way), "{way} with {values}: {pasted:?}");
            }
        }
        Ok(())
    }

    /// A user's chart that depends on a chart of this folder `charts` under the name `bellwether`.
    fn own_chart(charts: &Path, dependency: &str, template: &str) -> Result<TempDir> {
        let folder = TempDir::new()?;
        let dependencies = json!([{"name": dependency, "version": "*", "alias": "bellwether"}]);
        let description = json!({"apiVersion": "v2", "name": "web", "version": "1.0.0", "dependencies": dependencies});
        fs::write(folder.path().join("Chart.yaml"), description.to_string())?;
        let (from, to) = (charts.display(), folder.path().display());
        let copy = format!("mkdir '{to}/charts' '{to}/templates' && cp -RL '{from}/{dependency}' '{to}/charts'");
        Helm::new(4, ApiServer::shared()?)?.shell(&copy)?;
        fs::write(folder.path().join("templates/web.yaml"), template)?;
        Ok(folder)
    }

    fn own_charts(released: &Path, dependency: &str, template: &str) -> Result<[TempDir; 2]> {
        let old = own_chart(&released.join("charts"), dependency, template)?;
        Ok([old, own_chart(&chart().join(".."), dependency, template)?])
    }

    #[test]
    fn the_application_chart_keeps_its_lock() -> Result<()> {
        let Some(released) = released::folder() else { return skip(released::MISSING) };
        let cases = [
            ("replicas=1", &WITH_NEW_DEFAULTS[..]),
            ("replicas=1,etcd.trial.persistence.enabled=true", &WITH_NEW_DEFAULTS[..]),
            ("replicas=1,etcd.endpoints={http://etcd:2379},timings.failoverTime=3s,election.epoch=2", &[][..]),
            ("replicas=1,lock.kind=lease,timings.failoverTime=30s", &WAYS),
        ];
        in_each_way(ApiServer::shared()?, [&released.join("charts/bellwether"), &chart()], &cases)
    }

    #[test]
    fn the_application_chart_keeps_its_trial_etcd_in_an_umbrella_chart() -> Result<()> {
        let Some(released) = released::folder() else { return skip(released::MISSING) };
        let [old, new] = own_charts(&released, "bellwether", "")?;
        in_each_way(
            ApiServer::shared()?,
            [old.path(), new.path()],
            &[("bellwether.replicas=1", &WITH_NEW_DEFAULTS[..])],
        )
    }

    #[test]
    fn the_library_chart_keeps_its_lock() -> Result<()> {
        let Some(released) = released::folder() else { return skip(released::MISSING) };
        let [old, new] = own_charts(&released, "bellwether-lib", WORKLOAD)?;
        let cases = [
            ("bellwether.etcd.endpoints={http://etcd:2379}", &[][..]),
            ("bellwether.lock.kind=lease,bellwether.timings.failoverTime=3s", &[][..]),
        ];
        in_each_way(ApiServer::shared()?, [old.path(), new.path()], &cases)
    }

    #[test]
    fn injection_keeps_its_lock() -> Result<()> {
        let Some(released) = released::folder() else { return skip(released::MISSING) };
        let server = ApiServer::start_with(&[
            "--feature-gates=MutatingAdmissionPolicy=true",
            "--runtime-config=admissionregistration.k8s.io/v1beta1=true",
        ])?;
        let values = "workload.kind=None,injection.enabled=true,rbac.serviceAccounts={mine},lock.kind=lease";
        in_each_way(&server, [&released.join("charts/bellwether"), &chart()], &[(values, &[])])
    }

    #[test]
    fn the_plain_manifests_keep_their_lock() -> Result<()> {
        let Some(released) = released::folder() else { return skip(released::MISSING) };
        for file in ["external-etcd", "lease", "exec", "trial"] {
            let installation = Installation::new(ApiServer::shared()?, 4)?;
            let file = format!("manifests/{file}.yaml");
            installation.kubectl(&format!("apply --filename {}", released.join(&file).display()))?;
            let lock = installation.lock()?;
            let apply = || installation.kubectl(&format!("apply --filename {file}"));
            let applied = apply();
            ensure!(installation.lock()? == lock, "{file}");
            if lock["etcd"].is_null() {
                applied?;
                continue;
            }
            // A StatefulSet cannot get a volume, so this etcd stays as it is until the changelog's step replaces it.
            let refusal = applied.err().context("the trial etcd has got no volume")?.to_string();
            ensure!(refusal.contains("updates to statefulset spec"), "{refusal}");
            installation.kubectl(
                "delete --cascade=foreground deployment/trial-bellwether statefulset/trial-bellwether-etcd-trial",
            )?;
            apply()?;
        }
        Ok(())
    }
}
