//! The program needs no rights: its user is only a number, and it has no capabilities, nothing writable, no /proc and
//! no /dev.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::Signal;
use support::etcd::EtcdServer;
use support::{Sidecar, SidecarOptions};
use tempfile::TempDir;

use crate::dockerfile::Dockerfile;
use crate::empty_root::{EmptyRoot, PodFiles, in_own_network, run};

/// One line of /proc/<pid>/status.
fn status(sidecar: &Sidecar, field: &str) -> Result<String> {
    let text = fs::read_to_string(format!("/proc/{}/status", sidecar.pid()))?;
    let line = text.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    Ok(line.with_context(|| format!("no {field}"))?.trim().to_owned())
}

#[test]
fn it_leads_and_hands_over_without_any_rights() -> Result<()> {
    in_own_network(async || {
        let etcd = EtcdServer::start().await?;
        let root = EmptyRoot::with(&PodFiles::default())?;
        let (mut sidecar, _) =
            Sidecar::start_leader(&SidecarOptions::of(root.entrypoint()?, "web-0", &etcd.endpoints()))?;

        // Without these conditions, the rest of the test would prove nothing.
        let users = fs::read_to_string(format!("/proc/{}/uid_map", sidecar.pid()))?;
        let users: Vec<&str> = users.split_whitespace().collect();
        ensure!(users == [Dockerfile::read()?.user()?.0.to_string().as_str(), "0", "1"], "{users:?}");
        for set in ["CapPrm", "CapEff", "CapAmb"] {
            ensure!(status(&sidecar, set)?.trim_start_matches('0').is_empty(), "{set} {}", status(&sidecar, set)?);
        }
        ensure!(status(&sidecar, "NoNewPrivs")? == "1");
        ensure!(!fs::exists(format!("/proc/{}/root/proc", sidecar.pid()))?, "its root has a /proc");

        ensure!(sidecar.metric("bellwether_leading")? == Some(1.0), "{}", sidecar.metrics()?);
        sidecar.signal(Signal::SIGTERM)?;
        let exit = sidecar.wait_exit()?;
        ensure!(exit.success(), "{exit}: {}", sidecar.log_tail());
        ensure!(etcd.get("/bellwether/default/test").await?.is_none(), "the lock was not released");
        Ok(())
    })
}

/// As in examples/compose.
#[test]
fn containers_elect_a_leader_in_a_shared_volume_and_none_leads_without_it() -> Result<()> {
    in_own_network(async || {
        let start = |root: &EmptyRoot, name| {
            let options = SidecarOptions::of(root.entrypoint()?, name, &[]);
            Sidecar::start(&options.with(&["--lock", "file", "--lock-dir", "/locks", "--lease-ttl", "10m"]))
        };
        let volume = TempDir::new()?;
        let pod = PodFiles { volumes: vec![("locks", volume.path().to_owned())], ..PodFiles::default() };
        let roots = [EmptyRoot::with(&pod)?, EmptyRoot::with(&pod)?, EmptyRoot::with(&PodFiles::default())?];
        let mut one = start(&roots[0], "web-1")?;
        let term = one.wait_until_leading()?;
        let two = start(&roots[1], "web-2")?;
        two.wait_for(|status, body| status == 503 && body["name"] == "web-1")?;
        one.kill9()?;
        ensure!(two.wait_until_leading()? > term);

        let alone =
            run(roots[2].entrypoint()?, &["run", "--election", "test", "--lock", "file", "--lock-dir", "/locks"])?;
        ensure!(!alone.status.success() && String::from_utf8_lossy(&alone.stderr).contains("--lock-dir"), "{alone:?}");
        Ok(())
    })
}

#[test]
fn a_program_that_is_not_static_does_not_start_there() -> Result<()> {
    in_own_network(async || {
        let usual = PathBuf::from(support::program());
        ensure!(run(usual.clone(), &["--version"])?.status.success());
        let root = EmptyRoot::with(&PodFiles { files: vec![("usual", usual)], ..PodFiles::default() })?;
        let output = run(root.entry("/usual")?, &["--version"])?;
        let message = String::from_utf8_lossy(&output.stderr);
        ensure!(!output.status.success() && message.contains("No such file or directory"), "{output:?}");
        ensure!(run(root.entrypoint()?, &["--version"])?.status.success());
        Ok(())
    })
}

#[test]
fn the_image_s_program_can_be_asked_where_there_is_no_shell() -> Result<()> {
    in_own_network(async || {
        let etcd = EtcdServer::start().await?;
        let root = EmptyRoot::with(&PodFiles::default())?;
        let (sidecar, _) = Sidecar::start_leader(&SidecarOptions::of(root.entrypoint()?, "web-0", &etcd.endpoints()))?;
        let ask = |address: String| run(root.entrypoint()?, &["probe", "leader", "--api", &address]);
        let yes = ask(format!("http://{}", sidecar.http()))?;
        ensure!(yes.status.code() == Some(0), "{yes:?}");
        let nobody = ask("http://127.0.0.1:9".to_owned())?;
        ensure!(nobody.status.code() == Some(2), "{nobody:?}");
        Ok(())
    })
}

#[test]
fn the_image_s_command_without_settings_says_what_is_missing() -> Result<()> {
    in_own_network(async || {
        let root = EmptyRoot::with(&PodFiles::default())?;
        let command: Vec<String> = serde_json::from_str(Dockerfile::read()?.last("CMD")?)?;
        let output = run(root.entrypoint()?, &command.iter().map(String::as_str).collect::<Vec<_>>())?;
        let message = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.code() == Some(64), "{output:?}");
        ensure!(message.contains("--election") && message.contains("--etcd-endpoints"), "{message}");
        Ok(())
    })
}
