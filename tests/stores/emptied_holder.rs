//! An operator empties the holder in the record of an election.

use anyhow::{Result, ensure};
use support::sidecar::LockStore;
use support::{Sidecar, SidecarOptions, wait_for};

/// No lease ends during the test.
fn options(store: &LockStore, election: &str, name: &str) -> SidecarOptions {
    let options = store.sidecar(name).with(&["--lease-ttl", "1h"]);
    SidecarOptions { election: election.to_owned(), ..options }
}

/// A leader that cannot learn of the edit, and its term.
fn frozen_leader(store: &LockStore, election: &str) -> Result<(Sidecar, u64)> {
    let (mut leader, term) = Sidecar::start_leader(&options(store, election, "one"))?;
    leader.freeze()?;
    store.empty_holder(election)?;
    Ok((leader, term))
}

pub fn check(store: &LockStore) -> Result<()> {
    let (mut leader, term) = frozen_leader(store, "emptied")?;
    let next = Sidecar::start(&options(store, "emptied", "two"))?;
    // Its entry is its first write. With a free lock, that would have been a claim.
    wait_for("two is listed", || {
        let (status, answer) = next.leader()?;
        ensure!(status == 503, "{answer}");
        Ok(answer["name"] == "one" && next.status()?["candidates"][1]["identity"] == "two")
    })?;
    leader.thaw()?;
    next.wait_for(|_, answer| answer["term"].as_u64() > Some(term))?;

    if cfg!(feature = "sabotage") {
        let _leader = frozen_leader(store, "control")?;
        let careless = options(store, "control", "two").with_env("BELLWETHER_SABOTAGE", "emptied-holder-is-free");
        Sidecar::start(&careless)?.wait_until_leading()?;
    }
    Ok(())
}
