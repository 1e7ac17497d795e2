//! Flags and variables: what is typed is obeyed or refused, and never ignored.

use std::fs;
use std::process::Command;

use anyhow::{Result, ensure};
use support::sidecar::{Lock, LockStore};
use support::{Sidecar, SidecarOptions, expect, finish};

use crate::fixture::{IDS, once, sidecar};

/// A daily job that does nothing.
fn line(flags: &str, variables: &[(&str, &str)]) -> Command {
    let mut line = once(&["report", "--every", "24h"]);
    line.args(flags.split_whitespace()).args(["--", "true"]).envs(variables.iter().copied());
    line
}

/// Nothing listens there.
fn no_sidecar(store: &LockStore) -> String {
    format!("unix:{}", store.path("no-sidecar").display())
}

#[tokio::test]
async fn below_exec_a_job_of_another_election_does_not_use_the_inherited_lock() -> Result<()> {
    let store = LockStore::start(Lock::Etcd).await?;
    let endpoints = format!("--etcd-endpoints {}", store.etcd()?.endpoint());
    let below_exec = |flags: &str, job: &str| {
        let mut exec = support::bellwether();
        exec.args(["exec", "--election", "web", "--namespace", "default", "--telemetry", "127.0.0.1:0"]);
        exec.args(["--http", &no_sidecar(&store)]).args(format!("{endpoints} {flags}").split_whitespace());
        let (variable, job) = if job.contains('=') { (job, "") } else { ("A=", job) };
        exec.args(["--", "/usr/bin/env", variable, support::program(), "once", "report", "--every", "24h"]);
        exec.args(format!("{endpoints} {job} -- /bin/true").split_whitespace());
        finish(exec)
    };
    for (job, key) in [
        ("--election billing", "default/billing"),
        ("--namespace shop", "shop/web"),
        ("--election web", "default/web"),
        ("BELLWETHER_ELECTION=mail", "default/mail"),
    ] {
        let (code, _, said) = below_exec("", job)?;
        let record = store.etcd()?.get(&format!("/bellwether/{key}/once/report")).await?;
        ensure!(code == 0 && record.is_some(), "{job}: {code} {said}");
    }
    for job in ["--election billing", "BELLWETHER_ELECTION=billing"] {
        let (code, _, said) = below_exec("--lock-key /own", job)?;
        ensure!(code == 64 && said.contains("BELLWETHER_LOCK_KEY"), "{job}: {code} {said}");
    }
    Ok(())
}

#[test]
fn a_typed_folder_or_url_names_the_kind_of_lock_and_a_variable_does_not() -> Result<()> {
    let store = LockStore::file()?;
    let (api, folder) = (no_sidecar(&store), store.path("").display().to_string());
    let (api, election) = (("BELLWETHER_API", api.as_str()), "--wait 0s --namespace default --election");
    let has_record = |election| store.path(&format!("default.{election}@report.json")).exists();
    expect(line(&format!("{election} a --lock-dir {folder}"), &[api]), 0, "")?;
    expect(line(&format!("{election} b --lock-dir {folder}"), &[api, ("BELLWETHER_FROM", "api")]), 0, "")?;
    let advice = "running there? BELLWETHER_LOCK_DIR is used only with --from store";
    expect(line(&format!("{election} c"), &[api, ("BELLWETHER_LOCK_DIR", &folder)]), 75, advice)?;
    assert_eq!(["a", "b", "c"].map(has_record), [true, true, false]);
    let url = format!("--postgres-url postgresql://app@/shop?host={folder}");
    expect(line(&format!("{election} d {url}"), &[api]), 75, "PostgreSQL")
}

#[test]
fn a_typed_flag_without_an_effect_is_refused() -> Result<()> {
    let store = LockStore::file()?;
    let (api, folder) = (no_sidecar(&store), store.path("").display().to_string());
    let file = format!("--election web --lock-dir {folder}");
    for (flags, message) in [
        ("--lock-key /web".to_owned(), "--lock-key: has no effect"),
        ("--lease-name web".to_owned(), "--lease-name: has no effect"),
        ("--kubeconfig /none".to_owned(), "--kubeconfig: has no effect"),
        ("--etcd-user cron".to_owned(), "--etcd-user: has no effect"),
        ("--postgres-password-file /none".to_owned(), "--postgres-password-file: has no effect"),
        ("--from api --lock file".to_owned(), "--lock: has no effect"),
        (format!("{file} --api {api}"), "--api: is set, and so is --lock-dir"),
        (format!("{file} --kubeconfig /none"), "--kubeconfig: has no effect"),
        (format!("{file} --postgres-url postgresql://db/shop"), "--lock-dir: is set, and so is --postgres-url"),
        (format!("--from store --api {api}"), "--api: has no effect"),
    ] {
        expect(line(&format!("--wait 0s {flags}"), &[("BELLWETHER_API", &api)]), 64, message)?;
    }
    Ok(())
}

#[test]
fn a_sidecar_is_asked_only_if_it_has_the_typed_election_and_identity() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = sidecar(&store, "web-0", &["--namespace", "default"])?;
    let api = format!("--api http://{}", sidecar.http());
    let jobs = || anyhow::Ok(sidecar.request("GET", "/once", &[])?.json()["jobs"].as_array().map(Vec::len));
    for flag in ["--election office", "--namespace shop", "--identity web-1"] {
        expect(line(&format!("{api} {flag}"), &[]), 64, &format!("does not have {flag}"))?;
    }
    assert_eq!(jobs()?, Some(0));
    let same = format!("{api} --election test --identity web-0");
    expect(line(&same, &[("BELLWETHER_NAMESPACE", "shop")]), 0, "")?;
    expect(line(&api, &[("BELLWETHER_ELECTION", "office")]), 0, "BELLWETHER_ELECTION: is office")?;
    let mut forget = once(&["report", "--forget", "--election", "office"]);
    forget.args(api.split(' '));
    expect(forget, 64, "does not have --election office")?;
    assert_eq!(jobs()?, Some(1));
    Ok(())
}

#[test]
fn a_job_above_the_maximum_is_refused_for_good() -> Result<()> {
    let store = LockStore::file()?;
    let folder = store.path("").display().to_string();
    let start = |job: &str| {
        let mut line = once(&[job, "--every", "24h", "--again", "--wait", "2s", "--lock", "file"]);
        line.args(["--lock-dir", &folder, "--namespace", "default", "--election", "test", "--", "true"]);
        line
    };
    expect(start("0"), 0, "")?;
    for number in 1..1000 {
        fs::hard_link(store.path("default.test@0.json"), store.path(&format!("default.test@{number}.json")))?;
    }
    expect(start("1000"), 64, "was not started: the election already has 1000 jobs")?;
    expect(start("999"), 0, "")?;

    let options = SidecarOptions::new("web-0", &[]);
    let options = options.with(&["--lock", "file", "--lock-dir", &folder, "--namespace", "default"]);
    let (sidecar, _) = Sidecar::start_leader(&options)?;
    let answer = sidecar.request("POST", &format!("/once/1000?every=24h&run={}", IDS[0]), &[])?;
    ensure!(answer.status == 403 && !answer.text().contains("ask again"), "{}", answer.text());
    Ok(())
}
