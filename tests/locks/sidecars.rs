//! Locks in the whole program: between sidecars, at a stop, and in the log, the metrics and `bellwether status`.

use std::time::Duration;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use serde_json::Value;
use support::judged::{Trial, until_judged_blocking};
use support::sidecar::{LockStore, Sidecar};
use support::{HttpClient, Moment, PATIENCE};

pub(super) fn start(store: &LockStore, identity: &str, flags: &[&str]) -> Result<Sidecar> {
    Sidecar::start(&store.sidecar(identity).with(flags))
}

#[track_caller]
fn lock(sidecar: &Sidecar, method: &str, rest: &str, status: u16) -> Result<Value> {
    let answer = sidecar.request(method, &format!("/locks/{rest}"), &[])?;
    assert_eq!(answer.status, status, "{method} {rest}: {}", answer.text());
    Ok(if status == 204 { Value::Null } else { answer.json() })
}

pub(super) fn status(flags: &[&str]) -> Result<String> {
    let output = support::bellwether().arg("status").args(flags).output()?;
    ensure!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

#[test]
fn a_sidecar_that_stops_keeps_a_lock_while_its_answer_is_valid_but_gives_up_the_lead() -> Result<()> {
    let store = LockStore::file()?;
    let mut first = start(&store, "first", &["--lease-ttl", "5m", "--drain-timeout", "2m"])?;
    first.wait_until_leading()?;
    let second = start(&store, "second", &[])?;
    let term = lock(&first, "POST", "a?owner=a&valid_for=2m", 200)?["term"].take();
    first.signal(Signal::SIGTERM)?;
    first.wait_for_log("for the holders of named locks")?;
    second.wait_until_leading()?;
    assert_eq!(lock(&second, "POST", "a?owner=b", 409)?["holder"], "first");
    lock(&first, "POST", "other?owner=a", 200)?;
    lock(&first, "DELETE", "other?owner=a", 204)?;
    lock(&first, "POST", &format!("a?owner=a&term={term}"), 200)?;
    lock(&first, "DELETE", "a?owner=a", 204)?;
    assert!(first.wait_exit()?.success());
    assert!(lock(&second, "POST", "a?owner=b", 200)?["term"].as_i64() > term.as_i64());
    Ok(())
}

#[test]
fn an_owner_delays_a_stop_only_for_the_drain_timeout_and_its_lock_stays_held() -> Result<()> {
    let store = LockStore::file()?;
    let flags = ["--lease-ttl", "5m", "--drain-timeout", "100ms", "--answer-validity", "0s", "--attempt-timeout", "1s"];
    let (mut first, second) = (start(&store, "first", &flags)?, start(&store, "second", &["--never-lead"])?);
    lock(&first, "POST", "a?owner=a&valid_for=2m&wait=1m", 200)?;
    first.signal(Signal::SIGTERM)?;
    assert!(first.wait_exit()?.success());
    first.wait_for_log("not released in time")?;
    assert_ne!(second.request("POST", "/locks/a?owner=b", &[])?.status, 200);
    lock(&second, "POST", "other?owner=b", 200).map(drop)
}

#[test]
fn status_metrics_and_log_show_locks_only_when_they_are_used() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = start(&store, "first", &[])?;
    sidecar.wait_until_leading()?;
    let api = format!("http://{}", sidecar.http());
    let sources = [vec!["--api", &api], [&["--election", "test"], &store.arguments()[..]].concat()];
    let both_formats = |source: &[&str]| {
        let source = [source, &["--timeout", "1m"]].concat();
        let json: Value = serde_json::from_str(&status(&[&source, &["--output", "json"][..]].concat())?)?;
        anyhow::Ok((status(&source)?, json))
    };
    for source in &sources {
        let (text, json) = both_formats(source)?;
        assert!(!text.contains("LOCK") && !text.contains("Note") && json.get("locks").is_none(), "{text}{json}");
    }
    assert!(!sidecar.metrics()?.contains("bellwether_lock"));

    lock(&sidecar, "POST", "silent?owner=a&valid_for=10ms", 200)?;
    assert!(sidecar.wait_for_log("neither kept nor released")?.contains("silent"));
    // The reply to this release waits until the record is deleted.
    lock(&sidecar, "POST", "silent?owner=b&valid_for=1h&wait=1m", 200)?;
    lock(&sidecar, "DELETE", "silent?owner=b", 204)?;
    let term = lock(&sidecar, "POST", "import/%227%22?owner=a&valid_for=1h&pid=42&program=a.py", 200)?["term"].take();
    for source in &sources {
        let (text, json) = both_formats(source)?;
        assert!(text.contains(&format!("\nimport/\"7\"  0      first   {term}  ")), "{text}");
        assert!(text.ends_with(" ago)  42   a.py\n") && json["locks"][0]["pid"] == 42, "{text}{json}");
        assert_eq!((&json["locks"][0]["term"], &json["locks"][1]), (&term, &Value::Null));
    }
    for (series, value) in [
        ("bellwether_locks_held", 1.0),
        ("bellwether_locks_waiting", 0.0),
        ("bellwether_lock_replies_total{result=\"granted\"}", 3.0),
        ("bellwether_locks_lost_total{reason=\"owner_silent\"}", 1.0),
    ] {
        assert_eq!(sidecar.metric(series)?, Some(value), "{series}");
    }
    Ok(())
}

/// A pool such as that of Node.js opens all its connections before it sends the first request.
#[test]
fn hundreds_of_owners_keep_their_connections() -> Result<()> {
    // The sidecar closes a connection that sends no request within this time.
    const FIRST_REQUEST: Duration = Duration::from_secs(5);
    let store = LockStore::file()?;
    let sidecar = start(&store, "a", &[])?;
    until_judged_blocking(|| {
        let began = Moment::now();
        let mut owners: Vec<_> = (0..300).map(|_| HttpClient::new(sidecar.http(), PATIENCE)).collect();
        owners.iter_mut().try_for_each(HttpClient::connect)?;
        for _round in 0..2 {
            for owner in &mut owners {
                match owner.request("DELETE", "/locks/import?owner=a", &[]) {
                    Ok(answer) => assert_eq!(answer.status, 204),
                    Err(error) => {
                        return Trial::out_of_order(&error.to_string(), Moment::now().since(began), FIRST_REQUEST);
                    }
                }
            }
        }
        Ok(Trial::Shown)
    })
}
