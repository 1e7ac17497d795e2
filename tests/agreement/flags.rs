//! The flags and the work of a replica. These rows leave the store as it is.

use std::fs;
use std::net::TcpListener;

use anyhow::{Result, ensure};
use support::ports::free_loopback_address;

use crate::row::Limit::{CheckOnlyWarns, HiddenFromStore, HiddenFromTwin};
use crate::row::{ALL, BUT_QUEUE, Row, WITH_DEPUTY, row};
use crate::set_up::{SetUp, WORK};

/// RFC 5737 reserves this address for documentation, so no machine has it. The rows only try to listen on it.
const FOREIGN: &str = "192.0.2.1:4040";
/// The pipe hides the failure, so this exits with 0.
const BROKEN_PIPELINE: &str = "./missing | cat";
const QUICK_PROBES: &str = "--app-health-interval 500ms --app-health-timeout 500ms --app-health-start-grace 0s";

pub fn rows() -> Vec<Row> {
    [healthy(), starts(), probes(), commands(), workers()].into_iter().flatten().collect()
}

fn healthy() -> Vec<Row> {
    vec![
        row("a command with hooks and probes", ALL, |it| {
            it.both(
                "--lease-ttl 30s --stop-timeout 5s --restart always --on-lead true --on-stand-down false \
                 --app-health exec:true --command-health exec:true",
            )
        })
        .covers(&["lock_held"])
        .in_ci(),
        row("a worker and an observer", ALL, |it| {
            it.start(it.options(""))?;
            it.add_worker()?;
            it.start(it.options("--never-lead"))
        })
        .covers(&["present"]),
        row("two replicas have the same identity", BUT_QUEUE, |it| {
            it.leader("")?;
            it.start(it.replicas[0].options.clone())
        })
        .limits(&[HiddenFromTwin])
        .covers(&["identity_taken"]),
    ]
}

/// The sidecar does not start.
fn starts() -> Vec<Row> {
    vec![
        row("a variable of exec is invalid", ALL, |it| {
            it.start(it.options("").with_env("BELLWETHER_RESTART", "unless-stopped").executing(&["sh", "-c", WORK]))
        }),
        row("the stop does not fit into the lease", ALL, |it| it.exec("--lease-ttl 15s --stop-timeout 15s", WORK)),
        row("the program is missing", ALL, |it| it.start(it.options("").executing(&["./missing"]))),
        row("the state directory cannot be created", BUT_QUEUE, |it| {
            it.exec(&format!("--state-dir {}", it.path("no/parent").display()), WORK)
        }),
        row("the socket has no directory", ALL, |it| {
            it.exec(&format!("--http unix:{}", it.path("no/socket").display()), WORK)
        })
        .limits(&[CheckOnlyWarns]),
        row("the address of --telemetry is another machine's", ALL, |it| {
            it.start_at(it.options(""), free_loopback_address()?, FOREIGN.parse()?);
            Ok(())
        }),
        row("another program has the port of the API", ALL, |it| {
            let other = TcpListener::bind(free_loopback_address()?)?;
            it.exec(&format!("--http {}", other.local_addr()?), WORK)?;
            it.keep(other);
            Ok(())
        }),
        row("the leader port's address is another machine's", BUT_QUEUE, |it| {
            it.exec(&format!("--leader-port {FOREIGN} --forward 1 --advertise 127.0.0.1"), WORK)
        }),
        row("the heartbeat's address is another machine's", WITH_DEPUTY, |it| {
            it.exec(&format!("--failover-time 3s --heartbeat-port {FOREIGN} --advertise 127.0.0.1"), WORK)
        }),
    ]
}

fn probes() -> Vec<Row> {
    vec![
        row("all replicas only observe", ALL, |it| it.start(it.options("--never-lead")))
            .limits(&[CheckOnlyWarns])
            .covers(&["never_leads"]),
        row("no probe succeeds in time", ALL, |it| it.both("--app-health exec:sleep_9 --app-health-timeout 100ms"))
            .covers(&["app_starting"]),
        row("the application fails later", ALL, |it| {
            fs::write(it.path("alive"), "")?;
            it.leader(&format!("--app-health file:{} {QUICK_PROBES}", it.path("alive").display()))?;
            fs::remove_file(it.path("alive"))?;
            it.wait_until_work_stops()
        })
        .covers(&["app_unhealthy"]),
        row("the probes need hours to count", ALL, |it| {
            it.both("--app-health exec:true --app-health-interval 1h --app-health-successes 5")
        })
        .limits(&[CheckOnlyWarns]),
    ]
}

/// Only a leader knows that its command fails, so most of these rows have no standby.
fn commands() -> Vec<Row> {
    vec![
        row("the command fails, and is not restarted", ALL, |it| it.exec("", "sleep 1; false"))
            .limits(&[CheckOnlyWarns]),
        row("the command fails after each restart", ALL, |it| it.exec("--restart on-failure", "false"))
            .limits(&[HiddenFromStore])
            .covers(&["command_failing"])
            .in_ci(),
        row("the command exits with 0 at once", ALL, |it| it.exec("--restart always", BROKEN_PIPELINE))
            .limits(&[HiddenFromStore]),
        row("only the leader's command exits with 0 at once", ALL, |it| {
            it.exec("--restart always", BROKEN_PIPELINE)?;
            it.last()?.wait_until_leading()?;
            it.exec("--restart always", WORK)
        })
        .in_ci(),
        row("the command hangs", ALL, |it| {
            it.exec(&format!("--restart always --command-health exec:false {QUICK_PROBES}"), "sleep 600")
        })
        .limits(&[HiddenFromStore]),
        // At the moment of a check, the other replica may be trying its hook.
        row("the hook fails on every replica", ALL, |it| it.both("--on-lead false"))
            .limits(&[CheckOnlyWarns])
            .covers(&["cooling_down"])
            .in_ci(),
        row("the hook fails on one replica", ALL, |it| {
            it.exec("--on-lead false", WORK)?;
            it.last()?.wait_for_log("the on-lead hook has failed")?;
            it.exec("--on-lead true", WORK)
        }),
        row("the hook hangs", ALL, |it| it.exec("--on-lead sleep_600 --hook-timeout 14s", WORK))
            .limits(&[HiddenFromStore])
            .covers(&["hook_failing"]),
    ]
}

fn workers() -> Vec<Row> {
    vec![
        row("the only worker has failed", ALL, |it| end_worker(it, &["outcome=failed"]))
            .limits(&[HiddenFromStore])
            .covers(&["failed"]),
        row("the only worker was cancelled", ALL, |it| end_worker(it, &["outcome=cancelled"]))
            .limits(&[HiddenFromStore])
            .covers(&["cancelled"]),
        row("the only worker has stopped asking", ALL, |it| end_worker(it, &[]))
            .limits(&[HiddenFromStore])
            .covers(&["vanished"]),
        row("the leader's worker has returned and exited, and another waits", BUT_QUEUE, |it| {
            end_worker(it, &["outcome=returned", "exited=true"])?;
            it.start(it.options(""))?;
            it.add_worker()
        }),
    ]
}

/// Starts a leader whose worker renews its response once, and then sends a `DELETE` with each of these parameters.
fn end_worker(it: &mut SetUp, parameters: &[&str]) -> Result<()> {
    it.start(it.options("--answer-validity 5s"))?;
    let leader = it.last()?;
    leader.wait_until_leading()?;
    let first = leader.request("GET", "/leader?owner=a", &[])?.json();
    let seen = first["version"].as_str().unwrap_or_default();
    ensure!(leader.request("GET", &format!("/leader?owner=a&wait=10ms&seen={seen}"), &[])?.status == 200);
    for parameter in parameters {
        leader.request("DELETE", &format!("/leader?owner=a&{parameter}"), &[])?;
    }
    Ok(())
}
