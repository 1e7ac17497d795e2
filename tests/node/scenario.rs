//! One scenario is one test: a namespace, a release of the chart in it, and pollers that record who leads.

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::{Value, json};
use support::audit::ObservedTerm;
use support::cluster::Cluster;
use support::kubernetes::helm::{Helm, HelmOutput, TRIAL_ETCD, chart};
use support::kubernetes::{ApiClient, ApiServer, PodSecurity, kubernetes_binary};
use support::{Audit, PollerOptions, Wait};
use tempfile::NamedTempFile;

use crate::watching::{PodWatcher, leader, name_of, pods_with_a_sidecar};

/// Longer than the usual patience: containers start within seconds, but they share two processors with other scenarios.
pub const NODE_PATIENCE: Duration = Duration::from_secs(120);
/// The same for Helm.
const HELM_TIMEOUT: &str = "120s";
/// The pod of `helm test` starts two containers in turn, and the kubelet waits before it repeats a failed one. On a busy
/// machine, that can take longer than the chart's default.
const PATIENT_TEST: [&str; 2] = ["--set", "test.timeoutSeconds=240"];
/// What Argo CD tells Helm about the cluster.
const CAPABILITIES: [&str; 2] = [
    "--kube-version=1.34.3",
    "--api-versions=monitoring.coreos.com/v1,monitoring.coreos.com/v1/PodMonitor,monitoring.coreos.com/v1/PrometheusRule",
];
/// Objects without a namespace would also be those of other scenarios.
const PRUNED_KINDS: [&str; 4] = [
    "core/v1/Service",
    "core/v1/ServiceAccount",
    "rbac.authorization.k8s.io/v1/Role",
    "rbac.authorization.k8s.io/v1/RoleBinding",
];
/// The usual interval between requests: short enough to see short times without a leader.
pub const POLL_INTERVAL: Duration = Duration::from_millis(20);
pub const CHECK_INTERVAL: Duration = Duration::from_millis(100);

pub struct Scenario {
    /// What happens now, in the list of times. A test with several steps changes it.
    pub title: &'static str,
    pub namespace: String,
    release: &'static str,
    chart: PathBuf,
    /// The values for the store, unless a test's own values name another.
    lock: &'static [&'static str],
    server: ApiServer,
    helm: Helm,
}

impl Scenario {
    /// `title` names it in the list of times. The release is called `demo`.
    pub fn begin(title: &'static str) -> Result<Self> {
        let server = Cluster::shared()?;
        let namespace = server.admin().create_namespace("scenario", PodSecurity::Privileged)?;
        let helm = Helm::new(4, &server)?;
        Ok(Self { title, namespace, release: "demo", chart: chart(), lock: &[TRIAL_ETCD], server, helm })
    }

    /// Like [`begin`](Self::begin), with these names. No other scenario may use the namespace.
    pub fn begin_as(title: &'static str, release: &'static str, namespace: &str) -> Result<Self> {
        let server = Cluster::shared()?;
        server.admin().post("/api/v1/namespaces", &json!({"metadata": {"name": namespace}}))?.ok()?;
        let helm = Helm::new(4, &server)?;
        Ok(Self { title, namespace: namespace.to_owned(), release, chart: chart(), lock: &[TRIAL_ETCD], server, helm })
    }

    /// Lets the release elect its leader with a Lease object.
    pub fn with_a_lease(mut self) -> Self {
        self.lock = &["--set", "lock.kind=lease"];
        self
    }

    /// Lets the release use this chart, with only the values that the test gives it.
    pub fn with_chart(mut self, chart: PathBuf) -> Self {
        (self.chart, self.lock) = (chart, &[]);
        self
    }

    /// Lets the namespace enforce the restricted Pod Security Standard.
    pub fn restricted(self) -> Result<Self> {
        let label = "pod-security.kubernetes.io/enforce=restricted";
        self.kubectl(&["label", "--overwrite", "namespace", &self.namespace, label])?;
        Ok(self)
    }

    /// Gives Helm and [`shell`](Self::shell) only the built-in role `admin` in the namespace. [`kubectl`](Self::kubectl)
    /// and [`client`](Self::client) keep all permissions.
    pub fn by_a_namespace_admin(self) -> Result<Self> {
        self.helm.act_as_namespace_admin(&self.server, &self.namespace)?;
        Ok(self)
    }

    /// Adds the kinds of the Prometheus Operator to the cluster.
    pub fn with_monitoring_kinds(self) -> Result<Self> {
        let file = concat!("--filename=", env!("CARGO_MANIFEST_DIR"), "/tests/node/prometheus-operator.yaml");
        self.kubectl(&["apply", "--server-side", file])?;
        self.wait_for("the operator's kinds", || Ok(self.shell("kubectl get podmonitors,prometheusrules").ok()))?;
        Ok(self)
    }

    /// Waits for an event whose note contains these words, and returns the note.
    pub fn wait_for_event(&self, words: &str) -> Result<String> {
        self.wait_for(&format!("an event with {words:?}"), || {
            let events = self.client().events(&self.namespace)?;
            Ok(events.iter().filter_map(|it| it["note"].as_str()).find(|it| it.contains(words)).map(str::to_owned))
        })
    }

    pub const fn client(&self) -> &ApiClient {
        self.server.admin()
    }

    /// `helm install` with these arguments; returns when everything is ready.
    pub fn install(&self, arguments: &[&str]) -> Result<HelmOutput> {
        self.install_chart(
            self.chart.to_str().context("the path is text")?,
            &[arguments, self.lock, &PATIENT_TEST].concat(),
        )
    }

    pub fn install_chart(&self, chart: &str, arguments: &[&str]) -> Result<HelmOutput> {
        self.helm(&[&["install", self.release, chart, "--wait", "--timeout", HELM_TIMEOUT], arguments].concat())
    }

    /// `helm upgrade`; returns when every pod is a new one and ready.
    pub fn upgrade(&self, arguments: &[&str]) -> Result<HelmOutput> {
        let chart = self.chart.to_str().context("the path is text")?;
        self.helm(
            &[&["upgrade", self.release, chart, "--wait", "--timeout", HELM_TIMEOUT], arguments, self.lock].concat(),
        )
    }

    /// `helm upgrade` with a mistake that Helm accepts, but with which the new pods do not become ready.
    pub fn upgrade_times_out(&self, arguments: &[&str]) -> Result<()> {
        let upgraded = self.upgrade(&[arguments, &["--timeout=15s"]].concat());
        let error = upgraded.err().with_context(|| format!("Helm succeeds with {arguments:?}"))?;
        ensure!(error.to_string().contains("deadline exceeded"), error);
        Ok(())
    }

    /// Deploys a chart as Argo CD does. Helm does not see the cluster, and objects that the chart no longer has are deleted.
    pub fn apply_rendered(&self, chart: &Path, arguments: &[String]) -> Result<()> {
        let mut template = vec!["template", self.release, chart.to_str().context("the path is text")?, "--no-hooks"];
        template.extend(CAPABILITIES.into_iter().chain(arguments.iter().map(String::as_str)));
        let file = NamedTempFile::new()?;
        fs::write(&file, self.helm(&template)?.stdout)?;
        let pruned = PRUNED_KINDS.map(|kind| format!("--prune-allowlist={kind}")).join(" ");
        let selector = format!("--selector=app.kubernetes.io/instance={}", self.release);
        self.shell(&format!("kubectl apply --filename={} --prune {selector} {pruned}", file.path().display())).map(drop)
    }

    /// Pods reach this machine at the API server's address.
    pub fn address_of_this_machine(&self) -> Result<IpAddr> {
        let address = "--output=jsonpath={.endpoints[0].addresses[0]}";
        Ok(self.kubectl(&["get", "--namespace=default", "endpointslice/kubernetes", address])?.parse()?)
    }

    /// `helm test`. Its error has the log of the test's pod, which Helm leaves out.
    pub fn helm_test(&self) -> Result<()> {
        let Err(error) = self.helm(&["test", self.release, "--timeout", "5m"]) else { return Ok(()) };
        let log = self.kubectl(&["logs", "-l", "app.kubernetes.io/component=test", "--all-containers", "--prefix"]);
        bail!("{error}\n{log:?}\n{}", self.describe()?)
    }

    pub fn helm(&self, arguments: &[&str]) -> Result<HelmOutput> {
        self.helm.run(&self.namespace, arguments)
    }

    /// Runs commands of a user whose current namespace is the scenario's. The first failure ends them.
    pub fn shell(&self, commands: &str) -> Result<String> {
        self.helm
            .shell(&format!("set -e\nkubectl config set-context --current --namespace={}\n{commands}", self.namespace))
    }

    pub fn kubeconfig(&self) -> PathBuf {
        self.server.admin_kubeconfig()
    }

    pub fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        let mut kubectl = Command::new(kubernetes_binary("kubectl")?);
        kubectl.arg("--kubeconfig").arg(self.server.admin_kubeconfig()).args(["--namespace", &self.namespace]);
        let output = kubectl.args(arguments).output()?;
        let said = String::from_utf8_lossy(&output.stdout).into_owned();
        let complained = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "kubectl {}: {}\n{said}{complained}", arguments.join(" "), output.status);
        Ok(said)
    }

    /// Deletes those of the pods that exist, and waits until they are gone. The wait of kubectl 1.34 can hang if a
    /// `StatefulSet` reuses a name at once (kubernetes/kubernetes#135562).
    pub fn delete_pods(&self, names: &[&str]) -> Result<()> {
        let on_pods =
            |verb, flags: &[&str]| self.kubectl(&[&[verb, "pod", "--ignore-not-found"], flags, names].concat());
        let uids = || on_pods("get", &["--no-headers", "--output=custom-columns=UID:.metadata.uid"]);
        let old = uids()?;
        ensure!(!old.is_empty(), "none of {names:?} exists");
        on_pods("delete", &["--wait=false"])?;
        self.wait_for("the end of the deleted pods", || Ok(uids()?.lines().all(|uid| !old.contains(uid)).then_some(())))
    }

    /// Starts to poll `/leader` in every pod.
    pub fn watch(&self, interval: Duration) -> Result<PodWatcher> {
        self.watch_with(interval, "/leader")
    }

    /// Like [`watch`](Self::watch), with this path and query.
    pub fn watch_with(&self, interval: Duration, target: &'static str) -> Result<PodWatcher> {
        let options = PollerOptions { target, interval, ..PollerOptions::default() };
        PodWatcher::start(self.client().clone(), self.namespace.clone(), options)
    }

    /// The pods with a sidecar.
    pub fn pods(&self) -> Result<Vec<Value>> {
        pods_with_a_sidecar(self.client(), &self.namespace)
    }

    /// The same without the pod of `helm test`.
    pub fn replicas(&self) -> Result<Vec<Value>> {
        let mut pods = self.pods()?;
        pods.retain(|pod| pod["metadata"]["labels"]["bellwether.dev/election"].is_string());
        Ok(pods)
    }

    /// The current state of a pod, by its name in another answer.
    pub fn pod(&self, name: &Value) -> Result<Value> {
        self.client().pod_object(&self.namespace, name.as_str().context("a pod has a name")?)
    }

    /// Waits until a pod leads that `is_it` accepts, and returns it.
    pub fn wait_for_leader(&self, is_it: impl Fn(&Value) -> bool) -> Result<Value> {
        self.wait_for("a leader", || Ok(leader(self.client(), &self.namespace)?.filter(&is_it)))
    }

    /// Waits until a pod of this election gets the sidecar. Its service account has the same name.
    pub fn wait_until_injection_is_active(&self, election: &str) -> Result<()> {
        let label = format!("--labels=bellwether.dev/election={election}");
        let account = format!("--overrides={}", json!({"spec": {"serviceAccountName": election}}));
        let probe = ["run", "probe", "--image=none", &label, &account, "--dry-run=server", "--output=yaml"];
        self.wait_for("an active policy", || Ok(self.kubectl(&probe).ok().filter(|pod| pod.contains("BELLWETHER_"))))
            .map(drop)
    }

    /// Calls `look` until it finds something.
    pub fn wait_for<T>(&self, what: &str, look: impl FnMut() -> Result<Option<T>>) -> Result<T> {
        let found = Wait::OFTEN.within(NODE_PATIENCE).every(CHECK_INTERVAL).some(what, look);
        found.with_context(|| self.describe().unwrap_or_else(|error| format!("{error:#}")))
    }

    /// The pods, warnings and logs, for error messages.
    pub fn describe(&self) -> Result<String> {
        let pods = self.kubectl(&["get", "pods", "-o", "wide"])?;
        let events = self.kubectl(&["get", "events", "--field-selector", "type!=Normal"])?;
        let logs =
            ["logs", "-l", "bellwether.dev/election", "--all-containers", "--ignore-errors", "--prefix", "--tail=20"];
        Ok(pods + &events + &self.kubectl(&logs)?)
    }

    /// Stops the polling, and checks that there was never a second leader.
    pub fn audit(&self, watching: PodWatcher) -> Result<Audit> {
        let audit = watching.end()?;
        ensure!(audit.one_leader_at_a_time(), "{}: {audit}", self.title);
        // If a pod ends, another may lead before the last answer of the first has expired, because no application is
        // left that relies on it. The pollers of this test do not count.
        let pods = self.pods()?;
        let lives = |seen: &ObservedTerm| {
            pods.iter().any(|pod| {
                let metadata = &pod["metadata"];
                seen.leader == name_of(pod) && metadata["deletionTimestamp"].is_null()
            })
        };
        ensure!(!audit.broken_promises.iter().any(|(first, _)| lives(first)), "{}: {audit}", self.title);
        Ok(audit)
    }

    /// Like [`audit`](Self::audit), and writes down how long there was no leader.
    pub fn judge(&self, watching: PodWatcher) -> Result<Audit> {
        let audit = self.audit(watching)?;
        let changes = audit.takeovers.len();
        let none = audit.longest_without_leader.as_secs_f64();
        self.write_down(&format!("{changes:>2} handovers, at most {none:.2} s without a leader"))?;
        Ok(audit)
    }

    /// Adds a line to the list of times.
    pub fn write_down(&self, what: &str) -> Result<()> {
        let mut list = OpenOptions::new().append(true).create(true).open(Cluster::list_of_results()?)?;
        Ok(writeln!(list, "{:<60} {what}", self.title)?)
    }
}

impl Drop for Scenario {
    fn drop(&mut self) {
        // This also ends its pods.
        self.client().delete(&format!("/api/v1/namespaces/{}", self.namespace)).ok();
    }
}
