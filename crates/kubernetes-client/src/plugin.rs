//! Runs the credential plugin of a kubeconfig, for an operator's commands.
//!
//! The library is never given the plugin. It would run it several times for each client and without a time limit, panic
//! on a token that ends in a newline, and put the plugin's output and environment into its errors.

use std::io::{self, IsTerminal as _};
use std::process::{Command, Output, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bellwether_process::input::{HumanDuration, printable, redacted};
use bellwether_process::mutex::Mutex;
use bellwether_process::{clock, timestamps};
use bellwether_types::time::WallTime;
use kube::config::{AuthInfo, ExecConfig, ExecInteractiveMode};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde::Deserialize;
use serde_json::json;

/// The plugins of the cloud providers take a few seconds.
const UNATTENDED_TIMEOUT: Duration = Duration::from_secs(20);
/// On a terminal, a person may have to log in with a browser or a second factor.
const TERMINAL_TIMEOUT: Duration = Duration::from_mins(2);
/// How much of a plugin's standard error a message repeats. That is enough for a cause and its advice.
const STDERR_CHARS_MAX: usize = 500;

/// A process has one kubeconfig. All its clients share the login, because each run of a plugin may prompt a person.
static LOGIN: Mutex<Option<Result<Login, String>>> = Mutex::new(None);

#[derive(Deserialize)]
struct ExecCredential {
    status: Credential,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Credential {
    token: Option<String>,
    client_certificate_data: Option<String>,
    client_key_data: Option<String>,
    expiration_timestamp: Option<String>,
}

struct Login {
    credential: Credential,
    /// `None` also if the credential has arrived expired by this machine's clock. Another run would not change that.
    expires_at: Option<WallTime>,
}

/// Replaces the plugin in the user's settings with its token or certificate, and returns when these expire. The plugin
/// runs again only after that time. A message has the file's name first, then this error.
pub(super) fn log_in(user: &mut AuthInfo) -> Result<Option<WallTime>, String> {
    let Some(plugin) = user.exec.take() else { return Ok(None) };
    let mut login = LOGIN.lock();
    login.take_if(|result| result.as_ref().is_ok_and(|login| has_passed(login.expires_at)));
    let has_terminal = io::stdin().is_terminal();
    let limit = if has_terminal { TERMINAL_TIMEOUT } else { UNATTENDED_TIMEOUT };
    let result = login.get_or_insert_with(|| run(&plugin, has_terminal, limit));
    let Login { credential, expires_at } = result.as_ref().map_err(|why| {
        format!("has the credential plugin {}, which {why}", redacted(&plugin.command.unwrap_or_default()))
    })?;
    user.token = credential.token.clone().map(Into::into);
    if let Some(certificate) = credential.client_certificate_data.as_ref().filter(|text| !text.is_empty()) {
        user.client_certificate_data = Some(BASE64_STANDARD.encode(certificate));
        user.client_key_data = credential.client_key_data.as_ref().map(|key| BASE64_STANDARD.encode(key).into());
    }
    Ok(*expires_at)
}

pub(super) fn has_passed(expiry: Option<WallTime>) -> bool {
    expiry.is_some_and(|at| at <= clock::now().wall)
}

fn run(plugin: &ExecConfig, has_terminal: bool, limit: Duration) -> Result<Login, String> {
    if !has_terminal && plugin.interactive_mode == Some(ExecInteractiveMode::Always) {
        return Err("has interactiveMode: Always; run this command on a terminal".into());
    }
    let is_interactive = has_terminal && plugin.interactive_mode != Some(ExecInteractiveMode::Never);
    let output = output_of(plugin, is_interactive, limit)?;
    if !output.status.success() {
        // Like kubectl, this shows the standard error. The token is in the standard output.
        let said = one_line(&String::from_utf8_lossy(&output.stderr));
        let colon = if said.is_empty() { "" } else { ": " };
        return Err(format!("has failed ({}){colon}{said}; log in to the cluster's provider again", output.status));
    }
    let credential = serde_saphyr::from_slice::<ExecCredential>(&output.stdout)
        .ok()
        .map(|parsed| parsed.status)
        .filter(|it| it.token.is_some() || it.client_certificate_data.is_some())
        .ok_or("has returned no valid ExecCredential; kubectl --kubeconfig <this file> get pods says why")?;
    let expires_at = credential.expiration_timestamp.as_deref().and_then(timestamps::parse_time);
    Ok(Login { credential, expires_at: expires_at.filter(|at| !has_passed(Some(*at))) })
}

fn output_of(plugin: &ExecConfig, is_interactive: bool, limit: Duration) -> Result<Output, String> {
    let cannot_start = |error: io::Error| {
        let hint = plugin.install_hint.as_deref().map_or_default(|hint| format!(". {}", one_line(hint)));
        format!("cannot be started: {error}; install it, or correct its command{hint}")
    };
    let child = command(plugin, is_interactive).spawn().map_err(cannot_start)?;
    let (pid, (ended, output)) = (Pid::from_raw(child.id().cast_signed()), mpsc::channel());
    thread::Builder::new().spawn(move || ended.send(child.wait_with_output())).map_err(cannot_start)?;
    let output = output.recv_timeout(limit).map_err(|_elapsed| {
        kill(pid, Signal::SIGKILL).ok();
        format!("has returned no token within {}; log in with kubectl, then try again", HumanDuration(limit))
    })?;
    output.map_err(cannot_start)
}

/// The command with the input that Kubernetes specifies for a plugin.
fn command(plugin: &ExecConfig, is_interactive: bool) -> Command {
    let mut spec = json!({"interactive": is_interactive});
    if plugin.provide_cluster_info {
        spec["cluster"] = json!(plugin.cluster);
    }
    let input = json!({"apiVersion": plugin.api_version, "kind": "ExecCredential", "spec": spec});
    let variables = plugin.env.iter().flatten().filter_map(|it| it.get("name").zip(it.get("value")));
    let mut command = Command::new(plugin.command.as_deref().unwrap_or_default());
    command.args(plugin.args.iter().flatten()).envs(variables).env("KUBERNETES_EXEC_INFO", input.to_string());
    command.stdout(Stdio::piped());
    if !is_interactive {
        command.stdin(Stdio::null()).stderr(Stdio::piped());
    }
    command
}

fn one_line(text: &str) -> String {
    printable(&text.split_whitespace().collect::<Vec<_>>().join(" ")).chars().take(STDERR_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plugin_that_hangs_is_given_up() {
        let plugin = serde_json::from_str(r#"{"command": "sleep", "args": ["60"]}"#).unwrap();
        let said = run(&plugin, false, Duration::from_millis(200)).err().unwrap();
        assert!(said.contains("has returned no token within 200ms"), "{said}");
    }

    #[test]
    fn a_plugin_runs_again_only_when_its_credential_has_expired() {
        let script = r#"echo "{\"status\": {\"token\": \"$$\", \"expirationTimestamp\": \"2100-01-01T00:00:00Z\"}}""#;
        let token = || {
            let exec = serde_json::from_value(json!({"command": "sh", "args": ["-c", script]})).unwrap();
            let mut user = AuthInfo { exec, ..AuthInfo::default() };
            assert!(log_in(&mut user).unwrap().is_some());
            secrecy::ExposeSecret::expose_secret(&user.token.unwrap()).to_owned()
        };
        let first = token();
        assert_eq!(token(), first);
        LOGIN.lock().as_mut().unwrap().as_mut().unwrap().expires_at = Some(clock::now().wall);
        assert_ne!(token(), first);
    }
}
