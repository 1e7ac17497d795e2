//! What `bellwether check` does on every store. tests/stores has the stores' own checks.

use std::net::TcpListener;
use std::process::Command;

use anyhow::Result;
use serde_json::json;
use support::check::Checked;
use support::ports::free_loopback_address;
use support::process::Process;
use support::sidecar::LockStore;
use support::{Sidecar, wait_for};

use crate::program::say;

#[test]
fn check_ends_with_the_timings_of_the_manual() -> Result<()> {
    let store = ["--election=web", &format!("--etcd-endpoints=http://{}", free_loopback_address()?)];
    for (flags, expected) in [
        ("", ["after 10s to 15s", "7s to 12s, or for 5s if its connection to etcd breaks", "for 10s to 20s"]),
        ("--failover-time=3s --advertise=127.0.0.1", ["after 3s", "for 7s to 12s", "for 10s to 20s"]),
        (
            "--failover-time=3s --advertise=127.0.0.1 --lease-ttl=5m",
            [
                "after 3s",
                "for 3m50s to 4m",
                "5m; once the leader is surely dead, bellwether force-release ends the wait",
            ],
        ),
    ] {
        let said = say(&["check"].into_iter().chain(store).chain(flags.split_whitespace()).collect::<Vec<_>>());
        assert!(said.code == Some(1) && said.out.contains("\nFAIL  connection  "), "{said:?}");
        assert!(said.out.lines().rev().zip(expected.iter().rev()).all(|(line, end)| line.ends_with(end)), "{said:?}");
    }
    let failover = &Checked::run(&[&store], 1)?.0["timings"]["failover"];
    assert_eq!([&failover["min_ms"], &failover["max_ms"]], [&json!(10_000), &json!(15_000)]);
    let folder = tempfile::tempdir()?;
    let file = ["--election=web", "--answer-validity=2s", &format!("--lock-dir={}", folder.path().display())];
    assert_eq!(Checked::run(&[&file], 0)?.0["timings"]["failover"]["max_ms"], 2000);
    Ok(())
}

#[test]
fn check_tries_the_folder_the_application_and_the_advertised_name() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let run = |name: &str, more: &[&str], code| {
        Checked::run(&[&["--election=web", &format!("--lock-dir={}/{name}", folder.path().display())], more], code)
    };
    let address = free_loopback_address()?;
    let probe = [&format!("--app-health=tcp://{address}"), "--app-health-interval=1m", "--app-health-timeout=1m"];
    run("a/b", &probe, 1)?.has("failed", "write", "its parent is missing")?.has("failed", "health", "refused")?;
    let _application = TcpListener::bind(address)?;
    run("a", &probe, 0)?.has("ok", "write", "may create")?.has("ok", "health", "is healthy")?;
    let port = ["--leader-port=127.0.0.1:1", "--forward=2", "--advertise=localhost"];
    run("a", &port, 0)?.has("ok", "advertise", "localhost resolves to")?;
    run("a", &["--lease-ttl=5"], 64)?.has("failed", "settings", "has no unit")?;
    assert_eq!(folder.path().read_dir()?.count(), 0);
    Ok(())
}

#[test]
fn check_takes_the_flags_of_a_sidecar_with_the_same_variables() -> Result<()> {
    let (store, state) = (LockStore::file()?, tempfile::tempdir()?);
    let in_container = |subcommand| {
        let mut command = Command::new(support::program());
        command
            .env_clear()
            .env("BELLWETHER_ELECTION", "test")
            .env("BELLWETHER_STATE_DIR", state.path())
            .arg(subcommand);
        command
    };
    let mut run = in_container("run");
    run.args(store.arguments()).arg("--identity=typed");
    run.args([format!("--http={}", free_loopback_address()?), format!("--telemetry={}", free_loopback_address()?)]);
    let _sidecar = Process::spawn(run)?;
    wait_for("the sidecar has started", || Ok(store.record()?.is_some()))?;
    Checked::of(&mut in_container("check"), 0)?.has("ok", "settings", "typed is a candidate")?;
    for other in [in_container("check").env("BELLWETHER_ELECTION", "other"), in_container("check").arg("--epoch=1")] {
        Checked::of(other, 64)?.has("failed", "settings", "--etcd-endpoints: is missing")?;
    }
    Ok(())
}

#[test]
fn with_a_command_check_judges_the_settings_as_exec_does() -> Result<()> {
    let store = LockStore::file()?;
    let run = |restart: &str, more: &str, code| {
        let mut command = support::bellwether();
        command.env("BELLWETHER_RESTART", restart);
        command.args(["check", "--election=web"]).args(store.arguments()).args(more.split_whitespace());
        Checked::of(&mut command, code)
    };
    run("always", "--lease-ttl 30s --stop-timeout 5s -- /bin/true", 0)?;
    run("unless-stopped", "-- /bin/true", 64)?.has("failed", "settings", "BELLWETHER_RESTART")?;
    run("always", "-- /bin/missing", 1)?.has("failed", "start", "/bin/missing: there is no such command")?;
    run("unless-stopped", "", 0)?.has("warning", "settings", "add its command after --")?;
    run("", "--stop-timeout 1s", 64)?.has("warning", "settings", "add its command after --")?;
    run("", "--restart always", 64)?.has("failed", "settings", "add its command after --").map(drop)
}

#[test]
fn check_tells_the_address_of_its_own_sidecar_from_that_of_another() -> Result<()> {
    let store = LockStore::file()?;
    let (sidecar, _) = Sidecar::start_leader(&store.sidecar("one"))?;
    let addresses = [format!("--http={}", sidecar.http()), format!("--telemetry={}", sidecar.telemetry())];
    let run = |election: &str| {
        let own = ["--election", election, "--identity=one", &addresses[0], &addresses[1]];
        Checked::run(&[&own, &store.arguments()], 0)
    };
    run("test")?.has("ok", "start", "")?.has("ok", "election", "has a leader")?;
    run("other")?.has("warning", "start", "--http: cannot listen").map(drop)
}

#[test]
fn no_output_shows_the_command_or_the_query_of_a_probe() -> Result<()> {
    const SECRET: &str = "s3cretPW";
    let (store, closed) = (LockStore::file()?, free_loopback_address()?);
    let (program, url) = (format!(r#"exec:["false -a {SECRET}"]"#), format!("{closed}/health?token={SECRET}"));
    let valid = [
        format!("exec:false -a {SECRET}"),
        program,
        format!("http://{url}"),
        format!("unix:/none?path=/&{SECRET}"),
        format!(r#"exec:["PW={SECRET}"]"#),
    ];
    let invalid = [format!("redis-cli -a {SECRET}"), format!("https://{url}"), format!("unix:/none?{SECRET}")];
    for target in valid.iter().chain(&invalid) {
        let said = say(&[&["check", "--election=web", "--app-health", target], &*store.arguments()].concat());
        assert!(said.out.contains("--app-health") && !format!("{said:?}").contains(SECRET), "{said:?}");
    }
    for target in &valid {
        let flags =
            ["--app-health", target, "--app-health-start-grace=0s", "--app-health-failures=1", "--log-level=debug"];
        let sidecar = Sidecar::start(&store.sidecar("one").with(&flags))?;
        sidecar.wait_for_log("the application is unhealthy")?;
        assert!(!sidecar.log().concat().contains(SECRET), "{}", sidecar.log_tail());
    }
    Ok(())
}
