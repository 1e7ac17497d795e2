//! Runs the credential plugin of a kubeconfig, for an operator's commands.
//!
//! The library runs the plugin and refreshes its token. But it has no time limit, it would run the plugin twice for each
//! client, and its errors contain the plugin's output and environment.

use std::error::Error;
use std::io::{self, IsTerminal as _};
use std::sync::{OnceLock, mpsc};
use std::time::Duration;
use std::{fs, iter, thread};

use kube::Config;
use kube::client::middleware::AuthLayer;
use kube::client::{AuthError, ConfigExt as _};
use kube::config::{AuthInfo, ExecInteractiveMode};
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, gettid};

use crate::input::{HumanDuration, printable, redacted};

/// The plugins of the cloud providers take a few seconds.
const UNATTENDED_TIMEOUT: Duration = Duration::from_secs(20);
/// On a terminal, a person may have to log in with a browser or a second factor.
const TERMINAL_TIMEOUT: Duration = Duration::from_mins(2);
/// How much of a plugin's standard error a message repeats. That is enough for a cause and its advice.
const STDERR_CHARS_MAX: usize = 500;

/// What adds the plugin's token to requests; `None`: the plugin issues client certificates.
type Login = Result<Option<AuthLayer>, String>;

/// A process has one kubeconfig, and all its clients share the login.
static LOGIN: OnceLock<Login> = OnceLock::new();

/// Runs the plugin, unless this process has done so. A message has the file's name first, then this error.
pub(super) fn log_in(config: Config) -> Result<(), String> {
    let has_terminal = io::stdin().is_terminal();
    let limit = if has_terminal { TERMINAL_TIMEOUT } else { UNATTENDED_TIMEOUT };
    LOGIN.get_or_init(|| run(config, has_terminal, limit)).as_ref().map(drop).map_err(Clone::clone)
}

/// Removes a plugin that has issued a token from the user's settings. The library does not hand out a plugin's
/// certificate, so such a plugin stays, and runs for each client.
pub(super) fn take_from(user: &mut AuthInfo) -> Option<&'static AuthLayer> {
    let layer = LOGIN.get()?.as_ref().ok()?.as_ref()?;
    user.exec.take().map(|_| layer)
}

/// The message for a request that has failed because the plugin did not refresh its token.
pub(super) fn failure_in(error: &kube::Error) -> Option<String> {
    Some(format!("the credential plugin of --kubeconfig {}", explain(auth_error(error)?)))
}

fn run(mut config: Config, has_terminal: bool, limit: Duration) -> Login {
    let Some(plugin) = &mut config.auth_info.exec else { return Ok(None) };
    let (command, hint) = (redacted(plugin.command.as_deref().unwrap_or_default()), plugin.install_hint.clone());
    let failed = |why: &str| format!("has the credential plugin {command}, which {why}");
    if !has_terminal && plugin.interactive_mode.replace(ExecInteractiveMode::Never) == Some(ExecInteractiveMode::Always)
    {
        return Err(failed("has interactiveMode: Always; run this command on a terminal"));
    }
    let ((started, thread_id), (ended, result)) = (mpsc::channel(), mpsc::channel());
    let runner = thread::Builder::new().spawn(move || {
        started.send(gettid()).ok();
        ended.send(config.auth_layer()).ok();
    });
    runner.map_err(|error| failed(&format!("cannot be started: {error}")))?;
    let Ok(result) = result.recv_timeout(limit) else {
        thread_id.try_iter().for_each(kill_children);
        let limit = HumanDuration(limit);
        return Err(failed(&format!("has returned no token within {limit}; log in with kubectl, then try again")));
    };
    result.map_err(|error| match (auth_error(&error), hint) {
        (Some(error @ AuthError::AuthExecStart(_)), Some(hint)) => {
            failed(&format!("{}. {}", explain(error), one_line(&hint)))
        }
        (error, _) => failed(&explain(error.unwrap_or(&AuthError::ExecPluginFailed))),
    })
}

/// The library does not reveal the plugin's process, but the kernel lists the children of each thread.
fn kill_children(thread: Pid) {
    let children = fs::read_to_string(format!("/proc/self/task/{thread}/children")).unwrap_or_default();
    for child in children.split_whitespace().filter_map(|id| id.parse().ok()) {
        kill(Pid::from_raw(child), Signal::SIGKILL).ok();
    }
}

fn auth_error<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a AuthError> {
    iter::successors(Some(error), |error| (*error).source()).find_map(|error| error.downcast_ref())
}

/// Like kubectl, this shows the plugin's standard error. The token is in its standard output.
#[expect(clippy::wildcard_enum_match_arm, reason = "the library's enum, which grows")]
fn explain(error: &AuthError) -> String {
    match error {
        AuthError::AuthExecStart(error) => format!("cannot be started: {error}; install it, or correct its command"),
        AuthError::AuthExecRun { out, .. } => {
            let said = one_line(&String::from_utf8_lossy(&out.stderr));
            let colon = if said.is_empty() { "" } else { ": " };
            format!("has failed ({}){colon}{said}; log in to the cluster's provider again", out.status)
        }
        _ => "has returned no valid ExecCredential; kubectl --kubeconfig <this file> get pods says why".to_owned(),
    }
}

fn one_line(text: &str) -> String {
    printable(&text.split_whitespace().collect::<Vec<_>>().join(" ")).chars().take(STDERR_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plugin_that_hangs_is_given_up() {
        let mut config = Config::new("https://127.0.0.1:1".parse().unwrap());
        config.auth_info.exec = serde_json::from_str(r#"{"command": "sleep", "args": ["60"]}"#).unwrap();
        let said = run(config, false, Duration::from_millis(200)).err().unwrap();
        assert!(said.contains("\"sleep\", which has returned no token within 200ms"), "{said}");
    }
}
