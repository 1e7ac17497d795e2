//! Sidecars say how each term ended, and for how long nobody led.

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::Signal;
use serde_json::Value;
use support::heartbeat::{behind_proxy, deputy_of};
use support::sidecar::{Lock, LockStore};
use support::{Sidecar, SidecarOptions, wait_for, wait_for_some};

/// A kill costs this lease. The renewals are frequent, so that a busy machine does not make a live leader look silent.
const TIMINGS: [&str; 4] = ["--lease-ttl", "10s", "--keepalive-interval", "1s"];

fn options(store: &LockStore, election: &str, name: &str) -> SidecarOptions {
    SidecarOptions { election: election.to_owned(), ..store.sidecar(name) }
}

/// Waits for the verdict on the term of `former`, and checks that `/status`, the log and the counter agree on it.
fn expect_end(witness: &Sidecar, former: &str, allowed: &[&str]) -> Result<Value> {
    let term = wait_for_some("the end of the term", || {
        let status = witness.status()?;
        let terms = status["recent_terms"].as_array().context("no recent terms")?;
        let term = terms.iter().skip(1).find(|term| term["name"] == former);
        Ok(term.filter(|term| term.get("ended") != Some(&Value::Null)).cloned())
    })?;
    let how = term["ended"].as_str().unwrap_or_default();
    ensure!(allowed.contains(&how), "{term} is not {allowed:?}\n{}", witness.log_tail());
    for text in [format!(r#""ended":"{how}""#), format!("after {former}, ")] {
        let line = witness.wait_for_log(&text)?;
        ensure!(line.contains("WARN") == matches!(how, "expired" | "released_by_deputy"), "{line}");
    }
    ensure!(witness.metric(&format!(r#"bellwether_term_ends_total{{how="{how}"}}"#))? >= Some(1.0));
    Ok(term)
}

pub fn check(store: &LockStore, lock: Lock) -> Result<()> {
    let options = |name| options(store, "ends", name).with(&TIMINGS);
    let (mut stopped, _) = Sidecar::start_leader(&options("stopped"))?;
    let mut killed = Sidecar::start_standby(&options("killed"), "stopped")?;
    let observer = Sidecar::start(&options("observer").with(&["--never-lead"]))?;
    observer.wait_for(|_, answer| answer["name"] == "stopped")?;
    stopped.signal(Signal::SIGTERM)?;
    expect_end(&killed, "stopped", &["released"])?;
    // A reader of a file can miss the moment in which the lock is free.
    expect_end(&observer, "stopped", if lock == Lock::File { &["released", "unknown"] } else { &["released"] })?;

    let last = Sidecar::start_standby(&options("last"), "killed")?;
    killed.kill9()?;
    expect_end(&observer, "killed", &["expired"])?;
    let term = expect_end(&last, "killed", &["expired"])?;
    // In a file, the successor waits only until the dead leader's responses have expired.
    let waited_ms = if lock == Lock::File { 500.0 } else { 10_000.0 };
    ensure!(term["leaderless_max_ms"].as_f64() >= Some(waited_ms), "{term}");
    ensure!(last.metric("bellwether_leaderless_seconds_sum")? >= Some(waited_ms / 1000.0));
    ensure!(observer.metric("bellwether_leaderless_seconds_count")? == Some(0.0));
    Ok(())
}

/// With the long lease, the leader's release and the deputy's are most alike.
pub fn check_with_deputy(store: &LockStore, lock: Lock) -> Result<()> {
    if matches!(lock, Lock::File | Lock::Queue) {
        return Ok(());
    }
    let options = |name| options(store, "deputy-ends", name);
    let candidate = |name| behind_proxy(options(name).with(&["--failover-time", "3s", "--lease-ttl", "5m"]));
    let [first, second, third] = [candidate("stopped")?, candidate("killed")?, candidate("last")?];
    let (mut stopped, _) = Sidecar::start_leader(&first.0)?;
    let mut killed = Sidecar::start_standby(&second.0, "stopped")?;
    let observer = Sidecar::start(&options("observer").with(&["--never-lead"]))?;
    observer.wait_for(|_, answer| answer["name"] == "stopped")?;
    wait_for("the first deputy", || Ok(deputy_of(&stopped)?.is_some()))?;
    stopped.signal(Signal::SIGTERM)?;
    expect_end(&killed, "stopped", &["released"])?;
    expect_end(&observer, "stopped", if lock == Lock::Postgres { &["released", "unknown"] } else { &["released"] })?;

    let last = Sidecar::start_standby(&third.0, "killed")?;
    wait_for("the second deputy", || Ok(deputy_of(&killed)?.is_some()))?;
    killed.kill9()?;
    let term = expect_end(&last, "killed", &["released_by_deputy"])?;
    // The failover time counts from the last ping, and a renewal may have come after that.
    ensure!(term["leaderless_max_ms"].as_u64() >= Some(2000), "{term}");
    let seen: &[&str] = if lock == Lock::Etcd { &["released_by_deputy"] } else { &["released_by_deputy", "unknown"] };
    expect_end(&observer, "killed", seen).map(drop)
}
