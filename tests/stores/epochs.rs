//! The pair (epoch, term) of a lock by name, if its users have different epochs.

use std::process::Command;

use anyhow::{Result, ensure};
use support::sidecar::{Lock, LockStore};
use support::{Sidecar, SidecarOptions, wait_for};

use crate::PATIENCE;

const BINARY: &str = env!("CARGO_BIN_EXE_bellwether");

/// The exit code, the epoch that the command has got, and the messages.
fn lock(store: &LockStore, flags: &[&str], control: Option<&str>) -> Result<(Option<i32>, String, String)> {
    let mut command = Command::new(BINARY);
    command.env_clear().envs(control.map(|name| ("BELLWETHER_SABOTAGE", name)));
    command.args(["lock", "migrate", "--election", "epochs", "--lease-ttl", "60s"]).args(store.arguments()).args(flags);
    let output = command.args(["--", "/bin/sh", "-c", "printf $BELLWETHER_EPOCH"]).output()?;
    Ok((output.status.code(), String::from_utf8(output.stdout)?, String::from_utf8(output.stderr)?))
}

pub async fn check(store: &LockStore, kind: Lock) -> Result<()> {
    let options = store.sidecar(BINARY, "a").with(&["--epoch", "1", "--lease-ttl", "60s"]);
    let mut sidecar = Sidecar::start(&SidecarOptions { election: "epochs".into(), ..options })?;
    sidecar.wait_until_leading(PATIENCE)?;
    let take = |sidecar: &Sidecar| {
        wait_for("a lock", PATIENCE, || Ok(sidecar.request("POST", "/locks/other?owner=a", &[])?.status == 200))
    };
    // A key in a queue has no epoch, so there only a lock shows it.
    if kind == Lock::Queue {
        take(&sidecar)?;
    }
    assert_eq!(lock(store, &[], None)?.1, "1");
    let (code, epoch, said) = lock(store, &["--epoch", "0"], None)?;
    ensure!(code == Some(64) && epoch.is_empty() && said.contains("set --epoch 1"), "{code:?} {said}");

    assert_eq!(lock(store, &["--epoch", "2"], None)?.1, "2");
    if kind != Lock::Queue {
        take(&sidecar)?;
        sidecar.wait_for_log("set --epoch 2", PATIENCE)?;
    }
    sidecar.kill9()?;
    assert_eq!(lock(store, &[], None)?.1, "2");
    if let Ok(etcd) = store.etcd() {
        let mark = if kind == Lock::Queue { ":reset" } else { "/announced" };
        etcd.put(&format!("/bellwether/default/epochs{mark}"), r#"{"version":1,"reset_in_epoch":2}"#, 0).await?;
        assert_eq!(lock(store, &[], None)?.1, "3", "terms of the epoch 2 may repeat");
    }
    if cfg!(feature = "sabotage") {
        assert_eq!(lock(store, &[], Some("no-epoch-check"))?.1, "0");
    }
    Ok(())
}
