//! A rolling update from the first release, which knows neither priorities nor the leader port.

use std::env;
use std::path::Path;

use anyhow::{Result, ensure};
use support::etcd::EtcdOptions;
use support::sidecar::{Lock, LockStore};
use support::{Sidecar, SidecarOptions, wait_for};

use crate::fixture::{BINARY, PATIENCE, Replica};

#[tokio::test]
async fn the_lead_goes_from_a_released_sidecar_to_new_ones_and_back() -> Result<()> {
    let Some(folder) = env::var_os("BELLWETHER_RELEASED") else {
        eprintln!("skipped: a clone without the whole history has no first release");
        return Ok(());
    };
    let store = LockStore::start(Lock::Etcd, EtcdOptions::fast()).await?;
    let options = SidecarOptions::new(Path::new(&folder).join("bellwether"), "old", &[store.etcd()?.endpoint()]);
    let old = Sidecar::start(&options)?;
    let first_term = old.wait_until_leading(PATIENCE)?;
    let low = Replica::start(&store, "low", &["--priority", "1"])?;
    let high = Replica::start(&store, "high", &["--priority", "2"])?;
    let observer = Replica::without_application(store.sidecar(BINARY, "observer").with(&["--never-lead"]))?;
    for replica in [&low, &high] {
        replica.sidecar.wait_for(PATIENCE, |_, answer| answer["name"] == "old" && answer["state"] == "standby")?;
    }
    low.closes_after_the_wait("the leader old has no leader port")?;

    // The released sidecar keeps out for the cool-down. On a busy machine `low` may claim before `high`.
    old.resign("1h")?;
    let name = low.ask()?;
    ensure!(high.ask()? == name && observer.ask()? == name);
    old.wait_for(PATIENCE, |status, answer| status == 503 && answer["name"] == name.as_str())?;

    wait_for("the released sidecar leads", PATIENCE, || {
        for replica in [&low, &high] {
            if replica.is("leading")? {
                replica.sidecar.resign("1h")?;
            }
        }
        Ok(old.leader()?.0 == 200)
    })?;
    ensure!(old.wait_until_leading(PATIENCE)? > first_term);
    // The address of the last leader must not count for this one.
    high.closes_after_the_wait("the leader old has no leader port")
}
