//! `bellwether status` on every store.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use support::ports::free_loopback_address;
use support::sidecar::{Lock, LockStore};
use support::wall_clock::WallClock;
use support::{Sidecar, Wait};

/// The exit code and stdout.
fn run(arguments: &[&[&str]]) -> Result<(i32, String)> {
    let mut command = support::bellwether();
    command.args(arguments.concat());
    if arguments[0][0] == "status" {
        // A variable of another store must not keep it from reading.
        let is_etcd = arguments.concat().contains(&"--etcd-endpoints");
        command.env(if is_etcd { "BELLWETHER_POSTGRES_URL" } else { "BELLWETHER_ETCD_ENDPOINTS" }, "unused");
    }
    let output = command.output()?;
    let code = output.status.code().context("a signal has ended it")?;
    ensure!(code <= 1, "{arguments:?}: {code} {}", String::from_utf8_lossy(&output.stderr));
    Ok((code, String::from_utf8(output.stdout)?))
}

pub fn table(store: &LockStore, flags: &[&str]) -> Result<(i32, String)> {
    run(&[&["status", "--from", "store", "--timeout", "1m"], &store.arguments(), flags])
}

pub fn status(store: &LockStore, flags: &[&str]) -> Result<Value> {
    Ok(serde_json::from_str(&table(store, &[flags, &["-o", "json"]].concat())?.1)?)
}

pub fn table_of(sidecar: &Sidecar, flags: &[&str]) -> Result<(i32, String)> {
    run(&[&["status", "--timeout", "1m", "--api", &format!("http://{}", sidecar.http())], flags])
}

pub fn status_of(sidecar: &Sidecar) -> Result<Value> {
    Ok(serde_json::from_str(&table_of(sidecar, &["-o", "json"])?.1)?)
}

pub fn wait_until_listed(store: &LockStore, standby: &str) -> Result<()> {
    Wait::SELDOM.until("the store lists the standby", || {
        Ok(status(store, &["--election", "test"])?["candidates"][1]["identity"] == standby)
    })
}

pub fn check(store: &LockStore, lock: Lock) -> Result<()> {
    an_election_that_does_not_exist_is_missing(store).context("missing")?;
    let start = |name| Sidecar::start(&store.sidecar(name).with(&["--lease-ttl", "1h"]));
    let leader = start("one")?;
    leader.wait_until_leading()?;
    let since = the_store_names_the_leader(store, &leader, lock).context("leader")?;
    // A standby that begins in a later second shows whether it tells when it has first seen the leader.
    Wait::SELDOM.until("the next second", || Ok(!table(store, &["--election", "test"])?.1.contains("(0s ago)")))?;
    let standby = start("two")?;
    standby.wait_for(|_, body| body["name"] == "one")?;
    assert_eq!(status_of(&standby)?["since"], since);
    assert!(lock == Lock::Queue || status_of(&leader)?["since"] == since);
    wait_until_listed(store, "two")?;
    assert_eq!(status_of(&leader)?["candidates"][1]["identity"], "two");
    all_lists_the_elections_with_their_leaders_and_jobs(store).context("--all")
}

fn an_election_that_does_not_exist_is_missing(store: &LockStore) -> Result<()> {
    for _nothing_is_created in 0..2 {
        let (code, said) = table(store, &["--election", "test"])?;
        assert!(
            code == 0 && said.contains("/test has no entry in the store\n") && said.contains("--app-health"),
            "{said}"
        );
        assert_eq!(status(store, &["--all"])?["elections"], json!([]));
    }
    let report = status(store, &["--election", "test"])?;
    assert_eq!((&report["missing"], &report["leader"]), (&json!(true), &Value::Null));
    for which in [&["--election", "test"][..], &["--all"]] {
        assert_eq!(table(store, &[which, &["--require-leader"]].concat())?.0, 1);
    }
    Ok(())
}

/// Returns since when it leads.
fn the_store_names_the_leader(store: &LockStore, leader: &Sidecar, lock: Lock) -> Result<Value> {
    let report = status(store, &["--election", "test", "--require-leader"])?;
    assert_eq!((&report["leader"]["identity"], &report["missing"]), (&json!("one"), &Value::Null), "{report}");
    assert_eq!(report["leader"]["term"], status_of(leader)?["leader"]["term"]);
    assert_eq!(report["candidates"][0]["role"], "leader");
    // A key in a queue has only the name of its candidate.
    assert_eq!(report["since"].is_string(), lock != Lock::Queue, "{report}");
    Ok(report["since"].clone())
}

fn all_lists_the_elections_with_their_leaders_and_jobs(store: &LockStore) -> Result<()> {
    assert_eq!(table(store, &["--all", "--require-leader"])?.0, 0);
    for (election, job) in [("test", "back_up"), ("only.jobs", "report")] {
        let flags = ["once", job, "--election", election, "--every", "1h", "--identity", "cron"];
        assert_eq!(run(&[&flags, &store.arguments(), &["--", "/bin/sh", "-c", ":"]])?.0, 0);
    }
    let list = status(store, &["--all"])?;
    let row = |it: &Value| {
        let name = it["election"].as_str().and_then(|name| name.split('/').nth(1));
        json!([name, it["leader"]["identity"], it["jobs"][0]["job"], it["notes"]])
    };
    let rows: Vec<_> = list["elections"].as_array().context("no list")?.iter().map(row).collect();
    assert_eq!(list["elections"][0]["lock"], store.arguments()[1]);
    assert_eq!(rows, [json!(["only.jobs", null, "report", []]), json!(["test", "one", "back_up", []])]);
    let (code, said) = table(store, &["--all", "--require-leader"])?;
    assert!(code == 1 && said.starts_with("ELECTION") && said.contains("back_up") && said.contains(" one "), "{said}");
    Ok(())
}

#[test]
fn a_sidecar_shows_the_error_of_its_probe_without_the_query() -> Result<()> {
    let (store, closed) = (LockStore::file()?, free_loopback_address()?);
    let sidecar =
        Sidecar::start(&store.sidecar("one").with(&["--app-health", &format!("http://{closed}/?key=secret")]))?;
    let cause = format!("(--app-health): cannot connect to {closed}");
    Wait::SELDOM.until("the cause", || Ok(table_of(&sidecar, &[])?.1.contains(&cause)))?;
    assert!(!status_of(&sidecar)?.to_string().contains("secret"));
    Ok(())
}

#[test]
fn a_job_is_overdue_after_one_and_a_half_intervals() -> Result<()> {
    let (store, clock) = (LockStore::file()?, WallClock::new()?);
    for (job, hours_ago) in [("a", 35), ("b", 37)] {
        clock.set_ahead_by(-hours_ago * 3_600_000)?;
        let mut once = support::bellwether();
        once.envs(clock.environment()).args(["once", job, "--election", "test", "--every", "24h"]);
        ensure!(once.args(store.arguments()).args(["--", "/bin/true"]).status()?.success());
    }
    let (sidecar, _) = Sidecar::start_leader(&store.sidecar("one"))?;
    for (_, said) in [table(&store, &["--election", "test"])?, table(&store, &["--all"])?, table_of(&sidecar, &[])?] {
        let runs = said.lines().filter(|line| line.contains("exit code 0"));
        assert_eq!(runs.map(|line| line.contains("overdue")).collect::<Vec<_>>(), [false, true], "{said}");
    }
    Ok(())
}

#[test]
fn a_dead_standby_of_a_folder_is_not_listed() -> Result<()> {
    let store = LockStore::file()?;
    let (leader, _) = Sidecar::start_leader(&store.sidecar("one").with(&["--lease-ttl", "1h"]))?;
    let mut standby = Sidecar::start(&store.sidecar("two"))?;
    wait_until_listed(&store, "two")?;
    standby.kill9()?;
    for report in [status(&store, &["--election", "test"])?, status_of(&leader)?] {
        assert_eq!(report["candidates"], json!([{"identity": "one", "role": "leader", "registered_at": null}]));
    }
    Ok(())
}

#[tokio::test]
async fn a_raised_lease_and_a_dead_holder_of_a_named_lock_are_reported() -> Result<()> {
    let store = LockStore::start(Lock::Postgres).await?;
    let flags = ["lock", "migrate", "--election", "raised", "--lease-ttl", "60s"];
    assert_eq!(run(&[&flags, &store.arguments(), &["--", "/bin/true"]])?.0, 0);
    let said = table(&store, &["--election", "raised"])?.1;
    assert!(said.contains("named locks keep to 15s"), "{said}");
    let (mut holder, _) = Sidecar::start_leader(&store.sidecar("one").with(&["--lease-ttl", "3s"]))?;
    Wait::SELDOM
        .until("the lock", || Ok(holder.request("POST", "/locks/a?owner=a&valid_for=1h", &[])?.status == 200))?;
    holder.kill9()?;
    Wait::SELDOM.until("the notes", || {
        let said = table(&store, &["--election", "test"])?.1;
        Ok(said.contains("one has not renewed the named lock a") && said.contains("one (silent)"))
    })
}
