//! One lock key in etcd, whose named locks and shards are used with both `--lock etcd` and `--lock queue`.

use std::fs;
use std::process::Command;

use anyhow::{Result, ensure};
use support::etcd::{EtcdOptions, EtcdServer};
use support::process::Process;
use support::{Sidecar, SidecarOptions, wait_for};
use tempfile::TempDir;

const LOCK: &str = "/locks/name?owner=a&valid_for=1h";
const SHARDS: &str = "/shards/group?owner=a&of=2&valid_for=1h";

fn command(etcd: &EtcdServer, lock: &str, folder: &TempDir, script: &str) -> Result<Process> {
    let mut command = Command::new(support::program());
    command.args(["lock", "name", "--election", "test", "--lease-ttl", "1h", "--lock", lock]).current_dir(folder);
    command.args(["--etcd-endpoints", &etcd.endpoint(), "--", "/bin/sh", "-c", script]);
    Process::spawn(command)
}

/// An observer has no key, so only its claims show its layout.
fn observer(etcd: &EtcdServer, lock: &str) -> SidecarOptions {
    SidecarOptions::new(lock, &[etcd.endpoint()]).with(&["--lock", lock, "--lease-ttl", "1h", "--never-lead"])
}

fn gets(sidecar: &Sidecar, path: &str) -> Result<()> {
    wait_for(path, || {
        let answer = sidecar.request("POST", path, &[])?;
        Ok(answer.status == 200 && answer.json()["shards"].as_array().is_none_or(|shards| !shards.is_empty()))
    })
}

/// `held_with` holds what this path asks for.
fn is_refused(options: &SidecarOptions, path: &str, held_with: &str) -> Result<Sidecar> {
    let sidecar = Sidecar::start(options)?;
    wait_for("the reason", || {
        let answer = sidecar.request("POST", path, &[])?;
        ensure!(answer.status == 503 || answer.json()["shards"] == serde_json::json!([]), "{}", answer.text());
        Ok(answer.text().contains(&format!("held with --lock {held_with}")))
    })?;
    Ok(sidecar)
}

async fn a_sidecar_waits_for_a_command(first: &str, second: &str) -> Result<()> {
    let (etcd, folder) = (EtcdServer::start_with(EtcdOptions::fast()).await?, TempDir::new()?);
    let _holder = command(&etcd, first, &folder, "touch started; until [ -e go ]; do sleep 0.02; done")?;
    wait_for("the command", || Ok(folder.path().join("started").exists()))?;
    let options = SidecarOptions::new("a", &[etcd.endpoint()]).with(&["--lock", second]);
    let sidecar = is_refused(&options, LOCK, first)?;
    fs::write(folder.path().join("go"), "")?;
    gets(&sidecar, LOCK)
}

#[tokio::test]
async fn a_sidecar_of_a_queue_waits_for_a_command_with_the_other_lock() -> Result<()> {
    a_sidecar_waits_for_a_command("etcd", "queue").await
}

#[tokio::test]
async fn a_sidecar_waits_for_a_command_of_a_queue() -> Result<()> {
    a_sidecar_waits_for_a_command("queue", "etcd").await
}

#[tokio::test]
async fn shards_have_no_owner_with_the_other_lock() -> Result<()> {
    let etcd = EtcdServer::start_with(EtcdOptions::fast()).await?;
    for (first, second) in [("etcd", "queue"), ("queue", "etcd")] {
        let options = |lock| SidecarOptions { election: format!("first-{first}"), ..observer(&etcd, lock) };
        let owner = Sidecar::start(&options(first))?;
        gets(&owner, SHARDS)?;
        is_refused(&options(second), SHARDS, first)?;
    }
    Ok(())
}

#[cfg(feature = "sabotage")]
#[tokio::test]
async fn control_without_the_check_each_lock_has_a_holder() -> Result<()> {
    let etcd = EtcdServer::start_with(EtcdOptions::fast()).await?;
    let first = Sidecar::start(&observer(&etcd, "etcd"))?;
    let second = Sidecar::start(&observer(&etcd, "queue").with_env("BELLWETHER_SABOTAGE", "no-claim-layout-check"))?;
    [&first, &second].into_iter().try_for_each(|sidecar| gets(sidecar, LOCK).and_then(|()| gets(sidecar, SHARDS)))
}

#[tokio::test]
async fn first_commands_that_race_with_both_locks_run_in_turn_or_are_refused() -> Result<()> {
    const ALONE: &str = "mkdir running || exit 9; sleep 0.2; rmdir running";
    let (etcd, folder) = (EtcdServer::start_with(EtcdOptions::fast()).await?, TempDir::new()?);
    let commands = ["etcd", "queue"].repeat(3).into_iter().map(|lock| command(&etcd, lock, &folder, ALONE));
    let mut codes = Vec::new();
    for mut command in commands.collect::<Result<Vec<_>>>()? {
        codes.push(command.wait_exit()?.code());
    }
    ensure!(codes.contains(&Some(0)) && codes.iter().all(|code| matches!(code, Some(0 | 64))), "{codes:?}");
    Ok(())
}
