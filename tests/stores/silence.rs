//! `bellwether status` and a standby's log when nobody renews the lock. A holder with a long lease is silent only after
//! 21 s, so these tests mostly sleep.

use std::process::Command;
use std::time::Duration;

use anyhow::Result;
use serde_json::{Value, json};
use support::ports::free_loopback_address;
use support::sidecar::{Lock, LockStore};
use support::wall_clock::WallClock;
use support::{Sidecar, SidecarOptions, Wait};

use crate::status::{status, status_of, table, table_of, wait_until_listed};

const REMEDY: &str = "end the wait with: bellwether force-release";
/// Each look starts a process.
const WAIT: Wait = Wait::SELDOM.every(Duration::from_secs(2));

fn with_long_lease(store: &LockStore, name: &str) -> Result<SidecarOptions> {
    let port = free_loopback_address()?.to_string();
    let flags = ["--lease-ttl", "1h", "--failover-time", "3s", "--heartbeat-port", &port, "--advertise", "127.0.0.1"];
    Ok(store.sidecar(name).with(&flags))
}

async fn only_a_holder_that_has_stopped_renewing_is_silent(lock: Lock) -> Result<()> {
    let store = LockStore::start(lock).await?;
    let clock = WallClock::new()?;
    clock.set_ahead_by(-7_200_000)?;
    let slow = with_long_lease(&store, "slow")?.with(&["--keepalive-interval", "10m"]);
    let _healthy = Sidecar::start_leader(&clock.give_to(SidecarOptions { election: "slow".into(), ..slow }))?;
    let (mut leader, term) = Sidecar::start_leader(&with_long_lease(&store, "one")?)?;
    leader.freeze()?;
    let required = |election| table(&store, &["--election", election, "--require-leader"]);
    WAIT.until("--require-leader fails", || Ok(required("test")?.0 == 1))?;

    // A new standby writes itself into a record, which must not count as a renewal.
    let standby = Sidecar::start_standby(&with_long_lease(&store, "two")?, "one")?;
    wait_until_listed(&store, "two")?;
    for report in [status(&store, &["--election", "test"])?, status_of(&standby)?] {
        let wait = &report["wait"];
        let found =
            json!([report["leader"], wait["reason"], wait["holder"], wait["term"], report["candidates"][0]["role"]]);
        assert_eq!(found, json!([null, "silent_holder", "one", term, "silent"]), "{report}");
        assert!(wait["silent_for_s"].as_u64() >= Some(21), "{report}");
    }
    let (code, said) = table_of(&standby, &["--require-leader"])?;
    for text in
        ["Leader    one (silent)", "\nSilent    since 2", "assumed renewal interval: 10s", "lock ends in ", REMEDY]
    {
        assert!(code == 1 && said.contains(text), "{text}: {said}");
    }
    let (code, said) = table(&store, &["--all", "--require-leader"])?;
    assert!(code == 1 && said.contains(" one (silent) "), "{said}");
    assert!(standby.wait_for_log(&format!("{REMEDY} --leader one"))?.contains("WARN"));
    assert_eq!(required("slow")?.0, 0, "neither a long interval nor a wrong clock is a silence");

    leader.thaw()?;
    WAIT.until("the holder leads again", || Ok(table_of(&standby, &["--require-leader"])?.0 == 0))?;
    assert_eq!(standby.log().iter().filter(|line| line.contains(REMEDY)).count(), 1);
    Ok(())
}

#[tokio::test]
async fn the_wait_after_a_restart_of_postgres_is_explained() -> Result<()> {
    let mut store = LockStore::start(Lock::Postgres).await?;
    let (mut leader, _) = Sidecar::start_leader(&with_long_lease(&store, "one")?)?;
    leader.signal(nix::sys::signal::Signal::SIGTERM)?;
    leader.wait_exit()?;
    store.kill()?;
    store.restart().await?;
    let (_, said) = table(&store, &["--election", "test"])?;
    assert!(
        said.contains("each standby waits 1h")
            && said.contains(&format!("{REMEDY} --election test --namespace default --lock postgres ")),
        "{said}"
    );
    let standby = Sidecar::start(&with_long_lease(&store, "two")?)?;
    assert!(!standby.wait_for_log(REMEDY)?.contains("--leader"));
    let report = status_of(&standby)?;
    assert_eq!((&report["leader"], &report["wait"]["reason"]), (&Value::Null, &json!("server_changed")));
    assert!(report["wait"]["remaining_s"].as_u64().is_some_and(|left| (1..3600).contains(&left)), "{report}");
    Ok(())
}

/// A folder has no deputy, and frees the lock of a process that has ended. An observer does not take the lock over.
#[test]
fn a_frozen_holder_of_a_file_is_silent() -> Result<()> {
    let store = LockStore::file()?;
    let (mut leader, _) = Sidecar::start_leader(&store.sidecar("one").with(&["--lease-ttl", "3s"]))?;
    leader.freeze()?;
    WAIT.until("the silence", || Ok(table(&store, &["--election", "test"])?.1.contains("one (silent)")))?;
    let checked =
        Command::new(support::program()).args(["check", "--election", "test"]).args(store.arguments()).output()?;
    assert!(String::from_utf8(checked.stdout)?.contains("one holds the lock, but has not renewed it"));
    let observer = Sidecar::start_in_line(&store.sidecar("two").with(&["--never-lead"]))?;
    let (code, said) = table_of(&observer, &["--require-leader"])?;
    assert!(code == 1 && said.contains("one (silent)"), "{said}");
    Ok(())
}

mod slow {
    use super::{Lock, Result, only_a_holder_that_has_stopped_renewing_is_silent as check};

    #[tokio::test]
    async fn a_silent_holder_is_reported_in_etcd() -> Result<()> {
        check(Lock::Etcd).await
    }

    #[tokio::test]
    async fn a_silent_holder_is_reported_in_a_lease() -> Result<()> {
        check(Lock::Lease).await
    }

    #[tokio::test]
    async fn a_silent_holder_is_reported_in_postgres() -> Result<()> {
        check(Lock::Postgres).await
    }
}
