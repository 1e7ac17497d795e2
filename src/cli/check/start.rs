//! Tests what a sidecar needs from its machine to start: its addresses, its state directory and its command.

use std::io::ErrorKind;
use std::time::Duration;

use bellwether_store::{Findings, Topic, Verdict};
use tokio::time::sleep;

use super::sidecar::SidecarAtAddress;
use crate::api::{HttpError, HttpListen, try_address};
use crate::cli::exec::find_program;
use crate::sidecar::Config;
use crate::sidecar::state_dir::{StateDirError, try_folder};

/// A sidecar waits as long for an address that is in use.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// A service manager can create a directory, give a capability, or stop the sidecar that has an address. This command
/// sees none of that, so such faults are warnings.
pub(super) async fn check(config: &Config, sidecar: Option<&SidecarAtAddress>) -> Findings {
    let mut found = Findings::default();
    let is_running = sidecar.is_some_and(|sidecar| sidecar.is_of(config));
    for (flag, address) in addresses(config) {
        let Err(error) = try_address(&address, flag).await else { continue };
        let kind = if let HttpError::Bind { source, .. } = &error { Some(source.kind()) } else { None };
        match kind {
            Some(ErrorKind::AddrInUse | ErrorKind::PermissionDenied) if is_running => {}
            Some(ErrorKind::AddrInUse) if sidecar.is_none() && flag == "--http" => {
                // Another check may have had the address for a moment.
                sleep(RETRY_DELAY).await;
                if let Err(error) = try_address(&address, flag).await {
                    found.fail(Topic::Start, error);
                }
            }
            Some(ErrorKind::AddrInUse | ErrorKind::PermissionDenied | ErrorKind::NotFound) => {
                found.warn(Topic::Start, error);
            }
            Some(_) | None => found.fail(Topic::Start, error),
        }
    }
    if let Some(path) = &config.state_dir
        && let Err(error) = try_folder(path)
    {
        let may_be_created = matches!(error, StateDirError::NotWritable { .. }) && !path.exists();
        found.add(if may_be_created { Verdict::Warning } else { Verdict::Failed }, Topic::Start, error);
    }
    if let Some(Err(error)) = config.work.as_ref().and_then(|work| work.command.as_deref()).map(find_program) {
        found.fail(Topic::Start, error);
    }
    if found.0.is_empty() {
        found.pass(Topic::Start, "this machine has the addresses and files that the sidecar needs");
    }
    found
}

fn addresses(config: &Config) -> impl Iterator<Item = (&'static str, HttpListen)> {
    let ports = [
        ("--telemetry", Some(config.telemetry)),
        ("--leader-port", config.leader_port.as_ref().map(|it| it.listen)),
        (
            "--heartbeat-port",
            config.heartbeat.as_ref().filter(|_| config.default_heartbeat().is_none()).map(|it| it.listen),
        ),
    ];
    let ports = ports.into_iter().filter_map(|(flag, address)| Some((flag, HttpListen::Tcp(address?))));
    config.http.listen.iter().map(|address| ("--http", address.clone())).chain(ports)
}
