//! `POST /once/<job>` of real sidecars, with the requests that a scheduler inside an application sends.

use std::fs;
use std::io::Read as _;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use support::process::Process;
use support::sidecar::{Lock, LockStore};
use support::{Direction, Flow, Proxy, Sidecar, SidecarOptions, finish, wait_for};

use crate::fixture::{IDS, once, sidecar};

fn ask(sidecar: &Sidecar, target: &str) -> Result<(u16, Value)> {
    let answer = sidecar.request("POST", target, &[])?;
    Ok((answer.status, answer.json()))
}

#[test]
fn one_replica_gets_the_run_and_its_end_is_reported_to_all() -> Result<()> {
    let store = LockStore::file()?;
    let (one, other) = (sidecar(&store, "web-0", &[])?, sidecar(&store, "web-1", &[])?);
    let run = IDS[0];
    ensure!(ask(&one, &format!("/once/report?every=1h&run={run}"))?.0 == 200);
    let (status, body) = ask(&other, &format!("/once/report?every=1h&run={}", IDS[1]))?;
    ensure!(status == 409 && body["yours"] == false && body["by"] == "web-0" && body["state"] == "taken", "{body}");
    ensure!(body["error"].as_str().is_some_and(|why| why.starts_with("web-0 took this run")), "{body}");
    ensure!(ask(&other, &format!("/once/report/end?run={run}&exit_code=0"))?.0 == 409, "another sidecar took this run");
    ensure!(ask(&one, &format!("/once/report/end?run={run}&exit_code=0"))?.0 == 200);
    let jobs = other.request("GET", "/once", &[])?.json();
    let job = &jobs["jobs"][0];
    ensure!(
        job["job"] == "report" && job["state"] == "ended" && job["exit_code"] == 0 && job["by"] == "web-0",
        "{jobs}"
    );
    ensure!(ask(&other, &format!("/once/report?every=1h&run={}", IDS[1]))?.0 == 409);
    ensure!(
        other.metric("bellwether_job_last_success_timestamp_seconds{job_name=\"report\"}")?.is_some_and(|at| at > 1e9)
    );
    ensure!(other.request("DELETE", "/once/report", &[])?.status == 200);
    ensure!(other.request("DELETE", "/once/report", &[])?.status == 404);
    let interval = "bellwether_job_interval_seconds{job_name=\"report\"}";
    ensure!(one.metric(interval)?.is_some(), "the sidecar has not read the deletion yet");
    ensure!(one.request("GET", "/once", &[])?.json()["jobs"] == json!([]));
    ensure!(one.metric(interval)?.is_none(), "the sidecar has read the deletion");
    ensure!(ask(&other, &format!("/once/report?every=1h&run={}", IDS[1]))?.0 == 200, "the next run may start at once");
    Ok(())
}

#[test]
fn a_request_with_a_schedule_gets_its_time_one_report_and_a_second_run() -> Result<()> {
    let store = LockStore::file()?;
    let (one, other) = (sidecar(&store, "web-0", &[])?, sidecar(&store, "web-1", &[])?);
    let friday = "/once/report?schedule=0+2+*+*+mon-fri&timezone=Europe/Berlin&slot=2025-07-04T14:30:00Z";
    let [first, second, third] = IDS.map(|id| format!("{friday}&run={id}"));
    assert_eq!(ask(&one, &first)?.1["slot"], "2025-07-04T00:00:00Z");
    ask(&one, &format!("/once/report/end?run={}&exit_code=3", IDS[0]))?;
    for (target, has_report) in [(&second, true), (&third, false), (&second, true)] {
        let (status, body) = ask(&other, target)?;
        ensure!(status == 409 && body["trouble"] == "failed" && body["report"].is_string() == has_report, "{body}");
    }
    let metric = |name: &str| other.metric(&format!("bellwether_job_{name}{{job_name=\"report\"}}"));
    assert_eq!((metric("in_trouble")?, metric("interval_seconds")?), (Some(1.0), Some(3.0 * 86_400.0)));
    ensure!(ask(&one, &format!("{third}&again=true"))?.0 == 200);
    other.request("GET", "/once", &[])?;
    assert_eq!(metric("in_trouble")?, Some(0.0));
    Ok(())
}

#[test]
fn a_refusal_that_is_about_another_run_names_that_run() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = sidecar(&store, "web-0", &[])?;
    let at = |time: &str, id: usize| format!("/once/report?every=45m&slot=2025-07-04T{time}:00Z&run={}", IDS[id]);
    ensure!(ask(&sidecar, &at("12:45", 0))?.0 == 200);
    for (target, words) in [
        (at("13:00", 1), "is for 2025-07-04T13:00:00Z, and any run within half of the interval (45m) counts"),
        (at("12:00", 1), "is for 2025-07-04T12:00:00Z, and a later run has begun"),
        (at("12:45", 1) + "&by=web-0", "no longer has its run"),
    ] {
        let (status, body) = ask(&sidecar, &target)?;
        let why = body["error"].as_str().unwrap_or_default();
        ensure!(status == 409 && why.contains(words), "{body}");
        ensure!(why.contains("web-0 took the run for 2025-07-04T12:45:00Z") && !why.contains("this run"), "{why}");
    }
    Ok(())
}

#[tokio::test]
async fn only_a_start_that_is_skipped_long_after_the_first_gets_a_warning() -> Result<()> {
    let store = LockStore::start(Lock::Etcd).await?;
    let at = Timestamp::from_second(Timestamp::now().as_second() / 60 * 60)? - SignedDuration::from_hours(24);
    let record = json!({
        "version": 1, "run": IDS[0], "by": "web-1", "every_ms": 604_800_000, "slot": at, "taken_at": at, "starts": 1,
        "state": "ended", "exit_code": 0, "ended_at": at,
    });
    store.etcd()?.put("/bellwether/default/test/once/weekly", &record.to_string(), 0).await?;
    let sidecar = sidecar(&store, "web-0", &[])?;
    let schedule = at.strftime("%M+%H+*+*+%w");
    let skip = |slot: &str| -> Result<Value> {
        let (status, mut body) =
            ask(&sidecar, &format!("/once/weekly?schedule={schedule}&timezone=UTC&run={}{slot}", IDS[1]))?;
        ensure!(status == 409, "{body}");
        Ok(body["warning"].take())
    };
    assert_eq!(skip(&format!("&slot={}", at + SignedDuration::from_mins(9)))?, Value::Null);
    for slot in [String::new(), format!("&slot={}", Timestamp::now())] {
        let warning = skip(&slot)?.to_string();
        ensure!(
            warning.contains("web-1 took this run") && warning.contains(&format!("scheduled time {at}")),
            "{warning}"
        );
    }
    let logged = || sidecar.log().iter().filter(|line| line.contains("came long after")).count();
    wait_for("the warnings in the log", || Ok(logged() >= 2))?;
    assert_eq!(logged(), 2);

    let line = ["weekly", "--every", "7d", "--api", &format!("http://{}", sidecar.http()), "--", "false"];
    for start in [once(&line), store.crontab("a", &line[..3], "false")] {
        let (code, _, said) = finish(start)?;
        ensure!(code == 0 && said.matches("web-1 took").count() == 1, "{said}");
    }
    Ok(())
}

#[test]
fn an_invalid_request_is_refused_with_an_example() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = sidecar(&store, "web-0", &[])?;
    let run = IDS[0];
    for (target, word) in [
        (format!("/once/nightly?run={run}"), "every is missing"),
        ("/once/nightly?every=24h".to_owned(), "run is missing"),
        ("/once/nightly?every=24h&run=nightly".to_owned(), "uuidgen"),
        (format!("/once/nightly?every=5s&run={run}"), "10s or more"),
        (format!("/once/Nightly?every=24h&run={run}"), "lower-case"),
        (format!("/once/nightly?every=24h&run={run}&slot=tomorrow"), "2026-12-20T02:00:00Z"),
        (format!("/once/nightly?every=24h&run={run}&slot=2099-01-01T00:00:00Z"), "half of every (24h)"),
        (format!("/once/nightly?schedule=@hourly&run={run}&slot=2099-01-01T00:00:00Z"), "the schedule's interval (1h)"),
        (format!("/once/nightly?every=24h&run={run}&take_over=true"), "ttl is missing"),
        (format!("/once/nightly?every=24h&run={run}&command_hash=0123abcd"), "two hexadecimal digits"),
        (format!("/once/nightly?every=24h&run={run}&retry=1"), "not a parameter"),
        (format!("/once/nightly?schedule=0+2&run={run}"), "schedule: \"0 2\""),
        (format!("/once/nightly?schedule=@daily&every=24h&run={run}"), "replaces every"),
        (format!("/once/nightly?schedule=@daily&timezone=Mars&run={run}"), "not a time zone"),
        (format!("/once/nightly?every=24h&timezone=UTC&run={run}"), "no effect without schedule"),
        (format!("/once/nightly?every=24h&next_slot=2026-01-01T00:00:00Z&run={run}"), "send all three"),
    ] {
        let (status, body) = ask(&sidecar, &target)?;
        ensure!(
            status == 400 && body["error"].as_str().is_some_and(|error| error.contains(word)),
            "{target}: {status} {body}"
        );
    }
    Ok(())
}

#[test]
fn a_replica_that_must_not_lead_starts_no_run() -> Result<()> {
    let store = LockStore::file()?;
    let target = format!("/once/nightly?every=24h&run={}", IDS[0]);
    let observer = sidecar(&store, "observer", &["--never-lead"])?;
    ensure!(ask(&observer, &target)?.0 == 403);
    // Nothing listens on this port, so the application has not been healthy yet.
    let options = store.sidecar("sick");
    let sick = Sidecar::start(&options.with(&["--app-health", "http://127.0.0.1:1/healthz"]))?;
    sick.wait_for(|_, _| sick.status().is_ok_and(|status| status["not_leading_reason"] == "app_starting"))?;
    let (status, body) = ask(&sick, &target)?;
    ensure!(
        status == 503 && body["error"].as_str().is_some_and(|why| why.contains("has not been healthy yet")),
        "{body}"
    );
    Ok(())
}

#[tokio::test]
async fn during_an_outage_nobody_starts_and_the_same_id_gets_the_run_afterwards() -> Result<()> {
    let store = LockStore::start(Lock::Etcd).await?;
    let proxy = Proxy::start(store.etcd()?.client_address(0).parse()?)?;
    let endpoint = format!("http://{}", proxy.address());
    let options = SidecarOptions::new("web-0", &[endpoint]);
    let sidecar = Sidecar::start_in_line(&options)?;
    let target = format!("/once/nightly?every=24h&run={}", IDS[0]);
    proxy.black_hole();
    let answer = sidecar.request("POST", &target, &[])?;
    ensure!(answer.status == 503 && answer.header("retry-after").is_some(), "{}", answer.text());
    proxy.heal();
    wait_for("the run is granted", || Ok(ask(&sidecar, &target)?.0 == 200))
}

/// The `curl` line of docs/once.md, with another address and id.
fn curl_line(address: &str, id: &str) -> Result<String> {
    let page = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/once.md"))?;
    let line = page
        .lines()
        .find(|line| line.starts_with("curl") && line.contains("--retry"))
        .context("docs/once.md has no curl command with --retry")?;
    ensure!(line.contains("localhost:4040") && line.contains("$(uuidgen)"), "{line}");
    Ok(line.replace("localhost:4040", address).replace("$(uuidgen)", id))
}

#[test]
fn curl_repeats_a_request_after_a_lost_answer_and_gets_the_same_yes() -> Result<()> {
    let store = LockStore::file()?;
    let (sidecar, other) = (sidecar(&store, "web-0", &[])?, sidecar(&store, "web-1", &[])?);
    let proxy = Proxy::start(sidecar.http())?;
    proxy.set(Direction::ToClient, Flow::Silent);
    let mut curl = Command::new("sh");
    curl.args(["-c", &curl_line(&proxy.address().to_string(), IDS[0])?]).stdout(Stdio::piped());
    let mut curl = Process::spawn(curl)?;
    wait_for("curl retries", || Ok(proxy.accepted() >= 2))?;
    proxy.heal();
    ensure!(curl.wait_exit()?.success());
    let mut said = String::new();
    curl.child_mut().stdout.take().context("stdout is not a pipe")?.read_to_string(&mut said)?;
    let body: Value = serde_json::from_str(&said)?;
    ensure!(body["yours"] == true && body["run"] == IDS[0] && body["starts"] == 1, "{body}");
    // Without `slot`, the request would be for the next run during half of the day.
    let slot = body["slot"].as_str().context("the answer has no scheduled time")?;
    let (status, body) = ask(&other, &format!("/once/nightly-report?every=24h&slot={slot}&run={}", IDS[1]))?;
    ensure!(status == 409 && body["run"] == IDS[0], "{status} {body}");
    Ok(())
}
