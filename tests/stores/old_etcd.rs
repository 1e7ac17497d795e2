//! Commands without a sidecar judge etcd's version as the election does.

use std::process::Command;

use anyhow::{Result, ensure};
use support::sidecar::{Lock, LockStore};
use support::{Sidecar, wait_for};

const WARNING: &str = "can answer a read with old data";

#[tokio::test]
async fn lock_and_once_warn_of_an_old_etcd_only_on_a_terminal_and_if_the_election_does() -> Result<()> {
    let store = LockStore::start(Lock::Etcd).await?;
    let version = store.etcd()?.version().await?;
    let sidecar = Sidecar::start(&store.sidecar("a").with(&["--log-level", "debug"]))?;
    let advice = || sidecar.log().into_iter().filter(|line| line.contains(&version)).collect::<String>();
    wait_for("the election's advice", || Ok(!advice().is_empty()))?;
    let expected = usize::from(advice().contains(WARNING));
    for report in [crate::status::status(&store, &["--all"])?, crate::status::status_of(&sidecar)?] {
        ensure!(report["warnings"].to_string().matches(WARNING).count() == expected, "{report}");
    }
    for words in [&["lock", "migrate", "--lease-ttl", "60s"][..], &["once", "nightly", "--every", "24h"]] {
        let command = |election| {
            let mut command = Command::new(support::program());
            command
                .env_clear()
                .args(words)
                .args(["--election", election])
                .args(store.arguments())
                .args(["--", "/bin/true"]);
            command
        };
        let from_cron = command("cron").output()?;
        ensure!(from_cron.status.success() && from_cron.stderr.is_empty(), "{from_cron:?}");
        let said = support::terminal::stderr_of(command("terminal"))?;
        let warnings = said.lines().filter(|line| line.contains(WARNING) && line.contains(&version)).count();
        ensure!(warnings == expected, "{words:?} on etcd {version}: {said}");
    }
    Ok(())
}
