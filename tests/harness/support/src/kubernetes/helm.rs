//! The real Helm, and its output.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use serde_json::json;
use tempfile::TempDir;

use super::credentials::write_kubeconfig;
use super::{ApiServer, Manifest, helm_binary, kubernetes_binary, manifests};
use crate::wait_for;

/// The Kubernetes version for rendering without a server. It is the version of the server in these tests.
const KUBE_VERSION: &str = "1.36.3";

/// Gives a release a store, unless its other values name one. The test clusters have no `StorageClass`.
pub const TRIAL_ETCD: &str = "--set=etcd.trial.enabled=true,etcd.trial.persistence.enabled=false";

/// The output of a command.
#[derive(Debug)]
pub struct HelmOutput {
    pub stdout: String,
    /// The standard error output.
    pub stderr: String,
}

impl HelmOutput {
    /// The lines with warnings. Helm's message about the symbolic link between the charts is not one.
    #[must_use]
    pub fn warnings(&self) -> Vec<&str> {
        self.stderr.lines().filter(|line| !line.contains("found symbolic link")).collect()
    }
}

/// One version of Helm, without this machine's configuration.
pub struct Helm {
    binary: PathBuf,
    kubeconfig: PathBuf,
    home: TempDir,
}

impl Helm {
    /// Helm 3 or 4, for this server.
    pub fn new(major: u8, server: &ApiServer) -> Result<Self> {
        let home = TempDir::with_prefix("bellwether-helm-")?;
        let kubeconfig = home.path().join("kubeconfig");
        fs::copy(server.admin_kubeconfig(), &kubeconfig)?;
        Ok(Self { binary: helm_binary(major)?, kubeconfig, home })
    }

    /// From now on, Helm and the shell have only the built-in role `admin` in this namespace.
    pub fn act_as_namespace_admin(&self, server: &ApiServer, namespace: &str) -> Result<()> {
        let (admin, team) = (server.admin(), "team");
        admin.create_service_account(namespace, team)?;
        let binding = json!({
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding", "metadata": {"name": team},
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "admin"},
            "subjects": [{"kind": "ServiceAccount", "name": team, "namespace": namespace}],
        });
        admin.apply_object(namespace, &binding)?.ok()?;
        // This permission is aggregated last: from `view` through `edit`.
        wait_for("the role admin is in force", || admin.may(namespace, team, "list", "", "pods"))?;
        let user = json!({"token": admin.unbound_token(namespace, team)?});
        write_kubeconfig(&self.kubeconfig, &server.url(), &server.ca_file(), namespace, &user)
    }

    /// Runs a command that must succeed.
    pub fn run(&self, namespace: &str, arguments: &[&str]) -> Result<HelmOutput> {
        let home = |name: &str| self.home.path().join(name);
        let mut command = Command::new(&self.binary);
        command
            .args(arguments)
            .args(["--namespace", namespace])
            .env("KUBECONFIG", &self.kubeconfig)
            .env("HELM_CACHE_HOME", home("cache"))
            .env("HELM_CONFIG_HOME", home("config"))
            .env("HELM_DATA_HOME", home("data"))
            .stdin(Stdio::null());
        let output = command.output().with_context(|| format!("cannot start {}", self.binary.display()))?;
        let (stdout, stderr) = (String::from_utf8(output.stdout)?, String::from_utf8(output.stderr)?);
        ensure!(output.status.success(), "helm {}: {}\n{stdout}{stderr}", arguments.join(" "), output.status);
        Ok(HelmOutput { stdout, stderr })
    }

    /// Runs a line for a shell with `helm` and `kubectl`, in the top folder of the repository, and returns its output.
    pub fn shell(&self, line: &str) -> Result<String> {
        let programs = self.home.path().join("programs");
        if !programs.exists() {
            fs::create_dir(&programs)?;
            symlink(&self.binary, programs.join("helm"))?;
            symlink(kubernetes_binary("kubectl")?, programs.join("kubectl"))?;
        }
        let path = format!("{}:{}", programs.display(), std::env::var("PATH")?);
        let mut command = Command::new("sh");
        command.args(["-c", line]).env("PATH", path).env("KUBECONFIG", &self.kubeconfig).stdin(Stdio::null());
        let output = command.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")).output()?;
        ensure!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?)
    }

    /// The objects from `helm template` for the chart as the release `demo`, with these arguments.
    pub fn template(&self, namespace: &str, arguments: &[&str]) -> Result<Vec<Manifest>> {
        let chart = chart();
        let chart = chart.to_str().context("the path is not UTF-8")?;
        let mut all = vec!["template", "demo", chart, "--kube-version", KUBE_VERSION, TRIAL_ETCD];
        all.extend(arguments);
        manifests(&self.run(namespace, &all)?.stdout)
    }
}

/// The chart that installs a workload.
#[must_use]
pub fn chart() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../charts/bellwether")
}

/// The chart's CI values files.
pub fn ci_values() -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(chart().join("ci"))? {
        files.push(entry?.path());
    }
    files.sort();
    ensure!(!files.is_empty(), "there are no CI values");
    Ok(files)
}
