//! `--command-health`, with commands that keep a file while they are healthy.

use std::fs;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use support::{Sidecar, SidecarOptions, each, wait_for};

use crate::fixture::WorkFixture;

const IDLE: &str = "while :; do sleep 0.1; done";

/// The script runs in the fixture's folder.
fn unprobed(fixture: &WorkFixture, identity: &str, script: &str) -> SidecarOptions {
    let script = format!("cd '{}'; {script}", fixture.store.path("").display());
    let sidecar = fixture.store.sidecar(identity);
    sidecar.with(&["--lease-ttl", "10m", "--drain-timeout", "2m"]).executing(&["/bin/sh", "-c", &script])
}

/// It fails after a second without the file `alive`.
fn probed(fixture: &WorkFixture, script: &str, start_grace: &str) -> SidecarOptions {
    unprobed(fixture, "one", script)
        .with_env("BELLWETHER_COMMAND_HEALTH", &format!("file:{}", fixture.store.path("alive").display()))
        .with_env("BELLWETHER_APP_HEALTH_INTERVAL", "200ms")
        .with_env("BELLWETHER_APP_HEALTH_TIMEOUT", "200ms")
        .with_env("BELLWETHER_APP_HEALTH_FAILURES", "5")
        .with_env("BELLWETHER_APP_HEALTH_START_GRACE", start_grace)
}

fn count(sidecar: &Sidecar, words: &str) -> usize {
    sidecar.log().iter().filter(|line| line.contains(words)).count()
}

#[test]
fn an_unhealthy_command_is_stopped_and_has_failed_however_it_ends() -> Result<()> {
    each(["trap 'exit 0' TERM; touch alive", "trap '' TERM; touch alive; kill -STOP $$"], |script| {
        let fixture = WorkFixture::new()?;
        let options = probed(&fixture, &format!("{script}; {IDLE}"), "5m").with(&["--stop-timeout", "500ms"]);
        let mut one = Sidecar::start(&options)?;
        one.wait_for_log("the command is healthy")?;
        fs::remove_file(fixture.store.path("alive"))?;
        ensure!(one.wait_for_log("has failed --command-health")?.contains("No such file"));
        ensure!(one.wait_exit()?.code() == Some(69) && !fixture.store.is_held()?, "{}", one.log_tail());
        Ok(())
    })
}

#[test]
fn a_command_that_never_becomes_healthy_is_told_of_the_start_grace() -> Result<()> {
    let fixture = WorkFixture::new()?;
    let mut one = Sidecar::start(&probed(&fixture, IDLE, "0s"))?;
    one.wait_for_log("more than 1s to start, raise --app-health-start-grace")?;
    ensure!(one.wait_exit()?.code() == Some(69), "{}", one.log_tail());
    Ok(())
}

#[test]
fn a_command_that_passes_early_and_then_loads_is_not_probed_during_the_delay() -> Result<()> {
    let fixture = WorkFixture::new()?;
    let options = probed(&fixture, "touch alive; sleep 0.5; rm alive; sleep 2", "0s");
    let mut one = Sidecar::start(&options.with(&["--command-health-delay", "5m"]))?;
    ensure!(one.wait_exit()?.code() == Some(0), "{}", one.log_tail());
    Ok(())
}

#[test]
fn each_run_has_its_own_start_grace() -> Result<()> {
    let fixture = WorkFixture::new()?;
    let script = format!("trap 'exit 0' TERM; [ -e ran ] && sleep 2; touch ran alive; {IDLE}");
    let one = Sidecar::start(&probed(&fixture, &script, "5m").with(&["--restart", "on-failure"]))?;
    one.wait_for_log("the command is healthy")?;
    fs::remove_file(fixture.store.path("alive"))?;
    wait_for("the second run", || Ok(count(&one, "the command is healthy") == 2))?;
    ensure!(count(&one, "the command runs") == 2, "{}", one.log_tail());
    Ok(())
}

#[test]
fn a_command_that_is_stopping_or_has_exited_does_not_fail_its_probe() -> Result<()> {
    each([Signal::SIGTERM, Signal::SIGUSR1], |signal| {
        let fixture = WorkFixture::new()?;
        let finish = "finish() { rm alive; sleep 2 && touch finished; }";
        let script = format!("{finish}; trap 'finish; exit 0' TERM; trap 'finish & exit 0' USR1; touch alive; {IDLE}");
        let mut one = Sidecar::start(&probed(&fixture, &script, "5m"))?;
        one.wait_for_log("the command is healthy")?;
        one.signal(signal)?;
        ensure!(one.wait_exit()?.success() && fixture.store.path("finished").exists(), "{}", one.log_tail());
        ensure!(count(&one, "--command-health") == 0, "{}", one.log_tail());
        Ok(())
    })
}

#[test]
fn a_standby_probes_nothing_and_an_array_reaches_no_shell() -> Result<()> {
    let fixture = WorkFixture::new()?;
    let file = fixture.store.path("$a; b");
    let probe = format!("exec:{}", serde_json::json!(["touch", file]));
    let (mut one, _) = Sidecar::start_leader(&unprobed(&fixture, "one", IDLE))?;
    let two = Sidecar::start_standby(&unprobed(&fixture, "two", IDLE).with(&["--command-health", &probe]), "one")?;
    ensure!(!file.exists());
    one.signal(Signal::SIGTERM)?;
    two.wait_for_log("the command is healthy")?;
    ensure!(file.exists() && count(&two, "$a") == 0, "{}", two.log_tail());
    Ok(())
}

#[test]
fn the_log_suggests_the_flag_if_app_health_waits_for_the_command() -> Result<()> {
    let fixture = WorkFixture::new()?;
    let probe = format!("file:{}", fixture.store.path("alive").display());
    let one = Sidecar::start(&unprobed(&fixture, "one", "touch alive").with(&["--app-health", &probe]))?;
    one.wait_for_log("use --command-health instead").map(drop)
}

#[test]
fn nested_commands_accept_the_variables() -> Result<()> {
    let fixture = WorkFixture::new()?;
    let (program, store) = (support::program(), fixture.store.arguments().join(" "));
    let script = format!(
        "exec >said 2>&1; b='{program}'; \"$b\" check {store} && \"$b\" status --from store {store} && \
         \"$b\" lock a {store} -- true && \"$b\" once a --every 1h {store} -- true; echo $? >code; {IDLE}"
    );
    let _one = Sidecar::start(&probed(&fixture, &script, "5m"))?;
    wait_for("the commands", || Ok(!fixture.store.lines("code").is_empty()))?;
    let said = fixture.store.lines("said").join("\n");
    ensure!(fixture.store.lines("code") == ["0"] && !said.contains("HEALTH"), "{said}");
    Ok(())
}
