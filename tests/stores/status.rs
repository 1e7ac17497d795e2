//! `bellwether status` without a sidecar.

use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use support::sidecar::{Lock, LockStore};
use support::{Sidecar, Wait};

const PROGRAM: &str = env!("CARGO_BIN_EXE_bellwether");

/// The exit code and stdout.
fn run(arguments: &[&[&str]]) -> Result<(i32, String)> {
    let mut command = Command::new(PROGRAM);
    command.env_clear().args(arguments.concat());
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

fn table(store: &LockStore, flags: &[&str]) -> Result<(i32, String)> {
    run(&[&["status", "--from", "store", "--timeout", "1m"], &store.arguments(), flags])
}

pub fn status(store: &LockStore, flags: &[&str]) -> Result<Value> {
    Ok(serde_json::from_str(&table(store, &[flags, &["-o", "json"]].concat())?.1)?)
}

fn status_of(sidecar: &Sidecar) -> Result<Value> {
    let api = format!("http://{}", sidecar.http());
    Ok(serde_json::from_str(&run(&[&["status", "--timeout", "1m", "-o", "json", "--api", &api]])?.1)?)
}

pub fn check(store: &LockStore, lock: Lock) -> Result<()> {
    an_election_that_does_not_exist_is_missing(store).context("missing")?;
    let start = |name| Sidecar::start(&store.sidecar(PROGRAM, name).with(&["--lease-ttl", "1h"]));
    let leader = start("one")?;
    leader.wait_until_leading()?;
    let since = the_store_names_the_leader(store, &leader, lock).context("leader")?;
    // A standby that begins in a later second shows whether it tells when it has first seen the leader.
    Wait::SELDOM.until("the next second", || Ok(!table(store, &["--election", "test"])?.1.contains("(0s ago)")))?;
    let standby = start("two")?;
    standby.wait_for(|_, body| body["name"] == "one")?;
    assert_eq!(status_of(&standby)?["since"], since);
    assert!(lock == Lock::Queue || status_of(&leader)?["since"] == since);
    all_lists_the_elections_with_their_leaders_and_jobs(store).context("--all")
}

fn an_election_that_does_not_exist_is_missing(store: &LockStore) -> Result<()> {
    for _nothing_is_created in 0..2 {
        let (code, said) = table(store, &["--election", "test"])?;
        assert!(code == 0 && said.contains("/test is missing\n"), "{said}");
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
