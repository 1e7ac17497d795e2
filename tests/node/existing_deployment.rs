//! A team with only the role `admin` in its namespace follows docs/add-to-a-workload.md, for a Deployment that runs already.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use support::Proxy;
use support::etcd::EtcdOptions;
use support::ports::free_loopback_address;
use tempfile::TempDir;

use crate::deputy::wait_for_deputy;
use crate::document::Document;
use crate::etcd_with_users::EtcdWithUsers;
use crate::scenario::{POLL_INTERVAL, Scenario};
use crate::watching::name_of;

const REPOSITORY: &str = env!("CARGO_MANIFEST_DIR");
/// The nodes lack the web server that `helm create` names.
const SERVER: &str = r#"command: [sh, -c, 'cd /dev/shm; hostname > index.html; httpd -f & trap "kill $!" TERM; wait']"#;
/// A tenth of what Helm's Secret for a release can hold. The rest is for the user's own chart.
const RELEASE_BYTES_MAX: usize = 100 * 1024;

struct Team {
    scenario: Scenario,
    etcd: EtcdWithUsers,
    /// The folder of the application, next to the clone.
    folder: PathBuf,
    _home: TempDir,
}

impl Team {
    /// `setup` is a row of the table of keys in docs/etcd.md.
    fn begin(title: &'static str, setup: &str) -> Result<Self> {
        let scenario = Scenario::begin(title)?.by_a_namespace_admin()?.with_monitoring_kinds()?;
        let home = TempDir::new()?;
        let folder = home.path().join("web");
        fs::create_dir(&folder)?;
        symlink(REPOSITORY, home.path().join("bellwether"))?;
        let etcd = EtcdWithUsers::start(&scenario, setup, home.path(), EtcdOptions::fast())?;
        let team = Self { scenario, etcd, folder, _home: home };
        team.shell(&format!("cd ..\n{}", team.example("secret")?))?;
        Ok(team)
    }

    /// A block of the page, with this team's namespace, etcd and registry, and with the lines that turn the policies off.
    fn example(&self, name: &str) -> Result<String> {
        let text = self.etcd.put_into(Document::read("add-to-a-workload.md")?.example(name)?);
        let text = text.replace("# admissionPolicy", "admissionPolicy").replace("# - ../bellwether", "- ../bellwether");
        Ok(text.replace("shop", &self.scenario.namespace).replace("registry.example.com", "docker.io/library"))
    }

    fn shell(&self, commands: &str) -> Result<String> {
        // Helm would otherwise update the chart repositories of this machine's user.
        let done = self
            .scenario
            .shell(&format!("cd '{}'\nexport HELM_CONFIG_HOME=\"$PWD/..\"\n{commands}", self.folder.display()));
        done.with_context(|| self.scenario.describe().unwrap_or_default())
    }

    fn edit(&self, file: &str, change: impl FnOnce(String) -> String) -> Result<()> {
        let path = self.folder.join(file);
        Ok(fs::write(&path, change(fs::read_to_string(&path)?))?)
    }

    fn has_fast_failover_and_alerts(&self) -> Result<()> {
        let leader = wait_for_deputy(&self.scenario)?;
        let pods = self.scenario.pods()?;
        ensure!(pods[0]["spec"]["nodeName"] != pods[1]["spec"]["nodeName"], "{}", self.scenario.describe()?);
        let check = self.example("check")?;
        self.scenario.wait_for("the label", || Ok(Some(self.shell(&check)?).filter(|it| it.contains(" leader"))))?;
        let name = leader["metadata"]["name"].as_str().context("a pod has a name")?;
        let metrics = self.shell(&format!("kubectl exec {name} -c web -- wget -qO- http://127.0.0.1:4041/metrics"))?;
        for (timing, seconds) in [("failover_time", 4), ("lease_ttl", 15)] {
            let series = format!(r#"{{timing="{timing}",election="web"}} {seconds}"#);
            ensure!(metrics.lines().any(|line| line.trim_end_matches(".0").ends_with(&series)), "{metrics}");
        }
        let monitoring = self.shell("kubectl get podmonitors,prometheusrules --output=yaml")?;
        let scoped = format!(r#"bellwether_leading{{namespace="{}",election="web"}}"#, self.scenario.namespace);
        for part in [&scoped, "bellwether.dev/election: web", "workload: web", "runbook_url: https://"] {
            ensure!(monitoring.contains(part), "{part}: {monitoring}");
        }
        Ok(())
    }

    /// Writes a wrong port into `file`, and runs the page's block `deploy` again.
    fn a_typo_stops_the_rollout(&self, file: &str, deploy: &str) -> Result<()> {
        let scenario = &self.scenario;
        let old: Vec<_> = scenario.pods()?.iter().map(name_of).collect();
        let watching = scenario.watch(POLL_INTERVAL)?;
        let nowhere = Proxy::start_on((self.etcd.address().ip(), 0).into(), free_loopback_address()?)?;
        self.edit(file, |text| text.replace(&self.etcd.address().to_string(), &nowhere.address().to_string()))?;
        // This is longer than the 30 s after which a new pod stops waiting if it has seen no leader.
        let deployed = self.shell(&format!("{} --timeout=45s", self.example(deploy)?.trim_end()));
        let failure = deployed.err().context("the rollout has succeeded")?;

        let pods = scenario.pods()?;
        let is_ready = |pod: &&Value| {
            pod["status"]["conditions"]
                .as_array()
                .into_iter()
                .flatten()
                .any(|it| it["type"] == "Ready" && it["status"] == "True")
        };
        let ready: Vec<_> = pods.iter().filter(is_ready).map(name_of).collect();
        ensure!(pods.len() == old.len() + 1 && ready == old, "{failure:#}");
        scenario.wait_for_leader(|pod| old.contains(&name_of(pod)))?;
        scenario.wait_for_event("which stops its rollout")?;
        scenario.judge(watching).map(drop)
    }
}

#[test]
fn the_library_adds_the_sidecar_to_a_chart_from_helm_create() -> Result<()> {
    let team = Team::begin("the library in an existing chart; a typo in the endpoint", "The library chart")?;
    team.shell("cd ..; helm create web")?;
    team.edit("values.yaml", |text| {
        text.replace("replicaCount: 1", "replicaCount: 2")
            .replace("nginx", "busybox")
            .replace(r#"tag: """#, r#"tag: "1.37""#)
    })?;
    team.edit("templates/deployment.yaml", |text| text.replace("ports:", &format!("{SERVER}\n          ports:")))?;
    team.shell("helm install web . --wait")?;

    for (file, block) in [("Chart.yaml", "dependency"), ("values.yaml", "values"), ("templates/NOTES.txt", "notes")] {
        let block = team.example(block)?;
        team.edit(file, |text| text + &block)?;
    }
    let alerts = Document::read("metrics.md")?.example("values")?.replace('\n', "\n  ");
    team.edit("values.yaml", |text| text + "  " + &alerts)?;
    let template = team.example("template")?;
    team.edit("templates/deployment.yaml", |text| template.replace("# Your Deployment, unchanged.\n", &text))?;
    let notes = team.shell(&team.example("helm")?)?;
    ensure!(notes.contains("no admission policy limits the service account web."), "{notes}");
    let release = team.scenario.kubectl(&[
        "get",
        "secret/sh.helm.release.v1.web.v2",
        "--template={{base64decode .data.release}}",
    ])?;
    ensure!(release.len() < RELEASE_BYTES_MAX, "the release has {} bytes", release.len());
    team.has_fast_failover_and_alerts()?;
    team.a_typo_stops_the_rollout("values.yaml", "helm")
}

#[test]
fn the_components_add_the_sidecar_to_plain_yaml() -> Result<()> {
    let team = Team::begin("the components in plain YAML; a typo in the endpoint", "Kustomize")?;
    team.shell("cp ../bellwether/manifests/examples/web/deployment.yaml .")?;
    team.edit("deployment.yaml", |text| text.replace("replicas: 3", "replicas: 2"))?;
    team.shell("kubectl apply --filename deployment.yaml; kubectl rollout status deployment/web")?;

    fs::write(team.folder.join("kustomization.yaml"), team.example("kustomization")?)?;
    team.shell(&(team.example("kustomize")? + &team.example("alerts")?))?;
    team.has_fast_failover_and_alerts()?;
    team.a_typo_stops_the_rollout("kustomization.yaml", "kustomize")
}
