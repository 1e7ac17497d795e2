//! Kubeconfigs as people have them, and kubeconfigs that change while a sidecar runs.

use std::fs;
use std::path::PathBuf;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use support::certificates::Authority;
use support::kubernetes::{ApiServer, PodOptions, PodSecurity};
use support::process::write_program;
use support::replicas::lease::LONG;
use support::{Proxy, Sidecar, SidecarOptions, wait_for};
use tempfile::TempDir;

/// A machine outside the cluster, with a kubeconfig of two contexts. Both lead to the shared API server, each through
/// its own proxy. So a test sees which of them a sidecar uses.
struct Machine {
    server: &'static ApiServer,
    namespace: String,
    ours: Proxy,
    other: Proxy,
    token: String,
    kubeconfig: Value,
    folder: TempDir,
}

impl Machine {
    fn new() -> Result<Self> {
        let server = ApiServer::shared()?;
        let namespace = server.admin().create_namespace("kubeconfig", PodSecurity::Restricted)?;
        let (ours, other) = (Proxy::start(server.address())?, Proxy::start(server.address())?);
        let admin: Value = serde_json::from_slice(&fs::read(server.admin_kubeconfig())?)?;
        let token: String = serde_json::from_value(admin["users"][0]["user"]["token"].clone())?;
        let cluster = |name: &str, proxy: &Proxy| {
            let url = format!("https://{}", proxy.address());
            json!({"name": name, "cluster": {"server": url, "certificate-authority": server.ca_file()}})
        };
        let context = |name: &str| json!({"name": name, "context": {"cluster": name, "user": "me"}});
        let kubeconfig = json!({
            "clusters": [cluster("ours", &ours), cluster("other", &other)],
            "contexts": [context("ours"), context("other")],
            "users": [{"name": "me", "user": {"token": token}}],
            "current-context": "ours",
        });
        Ok(Self { server, namespace, ours, other, token, kubeconfig, folder: TempDir::new()? })
    }

    /// Replaces a file in one step.
    fn write(&self, name: &str, content: &str) -> Result<PathBuf> {
        let (new, file) = (self.folder.path().join("new"), self.folder.path().join(name));
        fs::write(&new, content)?;
        fs::rename(new, &file)?;
        Ok(file)
    }

    fn save(&self) -> Result<String> {
        Ok(self.write("config", &self.kubeconfig.to_string())?.display().to_string())
    }

    fn options(&self) -> Result<SidecarOptions> {
        let options = SidecarOptions::new("web-1", &[]).with(&LONG);
        Ok(options
            .with(&["--lock", "lease", "--keepalive-interval", "1s"])
            .with_env("BELLWETHER_NAMESPACE", &self.namespace)
            .with_env("BELLWETHER_KUBECONFIG", &self.save()?))
    }

    /// Saves the kubeconfig and cuts the connections, so that the sidecar reads it. Waits until the sidecar has renewed
    /// the Lease afterwards.
    fn reconnect(&self) -> Result<()> {
        self.save()?;
        let accepted = || self.ours.accepted() + self.other.accepted();
        let before = accepted();
        self.ours.cut_and_refuse();
        wait_for("the sidecar connects again", || Ok(accepted() > before))?;
        let path = format!("/apis/coordination.k8s.io/v1/namespaces/{}/leases/test", self.namespace);
        let renewed = || anyhow::Ok(self.server.admin().get(&path)?.ok()?["spec"]["renewTime"].clone());
        let before = renewed()?;
        self.ours.heal();
        wait_for("the sidecar renews the Lease", || Ok(renewed()? != before))
    }
}

fn lead(options: &SidecarOptions) -> Result<Sidecar> {
    let (sidecar, _) = Sidecar::start_leader(options)?;
    Ok(sidecar)
}

#[test]
fn a_sidecar_stays_with_its_cluster_when_the_current_context_changes() -> Result<()> {
    let mut machine = Machine::new()?;
    let sidecar = lead(&machine.options()?)?;
    machine.kubeconfig["current-context"] = json!("other");
    machine.reconnect()?;
    ensure!(machine.other.accepted() == 0, "the sidecar has moved to the other cluster");
    sidecar.wait_for_log("has several clusters").map(drop)
}

#[test]
fn a_context_that_gets_another_server_is_refused_until_the_server_is_back() -> Result<()> {
    let mut machine = Machine::new()?;
    let sidecar = lead(&machine.options()?)?;
    machine.kubeconfig["contexts"][0]["context"]["cluster"] = json!("other");
    machine.save()?;
    machine.ours.cut_and_refuse();
    wait_for("the sidecar says why it refuses", || {
        ensure!(machine.other.accepted() == 0, "the sidecar has moved to the other cluster");
        Ok(sidecar.log().iter().any(|line| line.contains("names another API server")))
    })?;
    machine.kubeconfig["contexts"][0] = json!({"name": "renamed", "context": {"cluster": "ours", "user": "me"}});
    machine.kubeconfig["current-context"] = json!("renamed");
    machine.reconnect()
}

#[test]
fn a_token_may_end_in_a_newline() -> Result<()> {
    let mut machine = Machine::new()?;
    machine.kubeconfig["users"][0]["user"] = json!({"token": format!("{}\n", machine.token)});
    let _sidecar = lead(&machine.options()?)?;
    machine.write("token", &format!("\u{feff}{}\r\n", machine.token))?;
    machine.kubeconfig["users"][0]["user"] = json!({"token": "", "tokenFile": "token"});
    machine.reconnect()
}

#[test]
fn a_kubeconfig_may_come_from_a_pipe() -> Result<()> {
    let machine = Machine::new()?;
    let binary = machine.folder.path().join("start");
    let tested = support::program();
    let script = format!("#!/bin/bash\nexec {tested} \"$@\" --kubeconfig <(cat \"$BELLWETHER_KUBECONFIG\")\n");
    write_program(&binary, &script)?;
    lead(&SidecarOptions { binary, ..machine.options()? }).map(drop)
}

/// If the context chose the namespace, this sidecar and one of release 0.2 would each have a Lease.
#[test]
fn the_context_does_not_choose_the_namespace_of_the_lease() -> Result<()> {
    let mut machine = Machine::new()?;
    let name = machine.namespace.clone();
    machine.kubeconfig["contexts"][0]["context"]["namespace"] = json!(name);
    let sidecar = lead(&machine.options()?.with_env("BELLWETHER_NAMESPACE", "").with(&["--lease-name", &name]))?;
    machine.server.admin().get(&format!("/apis/coordination.k8s.io/v1/namespaces/default/leases/{name}"))?.ok()?;
    sidecar.wait_for_log("--namespace: is missing, so the Lease is in").map(drop)
}

#[test]
fn the_pod_is_in_the_namespace_of_the_lease() -> Result<()> {
    let machine = Machine::new()?;
    let admin = machine.server.admin();
    admin.create_service_account(&machine.namespace, "web")?;
    admin.create_pod(&machine.namespace, &PodOptions::new("web-1", "web"))?;
    let sidecar = lead(&machine.options()?.with(&["--pod-name", "web-1"]))?;
    wait_for("the pod has the label", || {
        ensure!(!sidecar.log_tail().contains("there is no pod"), "{}", sidecar.log_tail());
        let pod = admin.get(&format!("/api/v1/namespaces/{}/pods/web-1", machine.namespace))?.ok()?;
        Ok(pod["metadata"]["labels"]["bellwether.dev/role"] == "leader")
    })
}

#[test]
fn a_machine_outside_the_cluster_looks_for_no_pod() -> Result<()> {
    let machine = Machine::new()?;
    let sidecar = lead(&machine.options()?.with_env("KUBERNETES_SERVICE_HOST", "").with(&["--log-level", "debug"]))?;
    wait_for("the label is off", || {
        let log = sidecar.log().join("\n");
        ensure!(!log.contains("there is no pod"), "the sidecar has looked for a pod");
        Ok(log.contains("no pod is labelled"))
    })
}

#[test]
fn an_operators_commands_run_the_credential_plugin_and_never_show_its_token() -> Result<()> {
    let mut machine = Machine::new()?;
    let plugin = json!({"command": "./plugin", "installHint": "See the wiki.", "args": [machine.token]});
    machine.kubeconfig["users"][0]["user"] = json!({"exec": plugin});
    let (kubeconfig, folder) = (machine.save()?, machine.folder.path());
    let expect = |subcommand: &str, code: i32, words: &str| {
        let mut command = std::process::Command::new(support::program());
        command.env_clear().env("BELLWETHER_TIMEOUT", "1m").args([subcommand, "--lock=lease", "--election=test"]);
        let output = command.args(["--kubeconfig", &kubeconfig, "--namespace", &machine.namespace]).output()?;
        let said = String::from_utf8([output.stdout, output.stderr].concat())?;
        ensure!(output.status.code() == Some(code) && said.contains(words), "{}: {said}", output.status);
        ensure!(!said.contains(&machine.token), "{subcommand} shows the token");
        Ok(())
    };
    let install = |script: &str| write_program(&folder.join("plugin"), &format!("#!/bin/sh\n{script}\n"));
    expect("status", 64, "install it, or correct its command. See the wiki.")?;

    install(r#"echo >> "$0.runs"; printf '{"status": {"token": "%s\\n"}}' "$1""#)?;
    expect("run", 64, "runs a program to get a token")?;
    expect("status", 0, "/test")?;
    assert_eq!(fs::read_to_string(folder.join("plugin.runs"))?, "\n", "one login serves all requests");
    expect("check", 1, "which bellwether run, exec, once and lock refuse")?;
    expect("check", 1, "may update the Lease")?;

    let fails = "echo $1; echo the session has expired >&2; exit 3";
    install(fails)?;
    expect("status", 64, "has failed (exit status: 3): the session has expired")?;
    install(r#"echo "{\"status\": \"$1""#)?;
    expect("status", 64, "no valid ExecCredential")?;
    install(r#"printf '{"status": {"token": "%s\\nmore"}}' "$1""#)?;
    expect("status", 64, "is not one line of text")
}

mod slow {
    use std::process::Command;

    use super::*;

    /// Such a plugin may ask for a PIN or a touch of a security key at each run.
    #[test]
    fn a_slow_plugin_issues_one_client_certificate_for_all_requests() -> Result<()> {
        let (folder, authority) = (TempDir::new()?, Authority::new("clients")?);
        let (file, client) = (|name| folder.path().join(name), authority.client("system:kube-controller-manager")?);
        fs::write(file("ca"), &authority.cert_pem)?;
        let server = ApiServer::start_with(&[&format!("--client-ca-file={}", file("ca").display())])?;
        let status = json!({"clientCertificateData": client.cert_pem, "clientKeyData": client.key_pem});
        fs::write(file("plugin.json"), json!({"status": status}).to_string())?;
        write_program(&file("plugin"), "#!/bin/sh\necho >> \"$0.runs\"; sleep 4; cat \"$0.json\"\n")?;
        let mut kubeconfig: Value = serde_json::from_slice(&fs::read(server.admin_kubeconfig())?)?;
        kubeconfig["users"][0]["user"] = json!({"exec": {"command": file("plugin")}});
        fs::write(file("config"), kubeconfig.to_string())?;

        let mut status = Command::new(support::program());
        status.args(["status", "--lock=lease", "--election=test", "--timeout=1m", "--kubeconfig"]).arg(file("config"));
        support::tools::run_command(status, "")?;
        assert_eq!(fs::read_to_string(file("plugin.runs"))?, "\n");
        Ok(())
    }
}
