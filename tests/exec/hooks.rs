//! The hooks: their order, their time, and what happens when one fails.

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use support::postgres::{PASSWORD, Postgres};
use support::process::write_program;
use support::{Sidecar, SidecarOptions, wait_for, wait_for_some};

use crate::fixture::{LOCK_KEY, WorkFixture};

/// A command line that notes its beginning and its end in the file `order`, and takes a while.
fn noting_command(fixture: &WorkFixture, what: &str, seconds: &str) -> String {
    let order = fixture.store.path("order").display().to_string();
    format!("echo begin {what} $BELLWETHER_TERM >> {order}; sleep {seconds}; echo end {what} >> {order}")
}

fn noted_words(fixture: &WorkFixture) -> Vec<String> {
    fixture.store.lines("order").iter().map(|line| line.split(' ').take(2).collect::<Vec<_>>().join(" ")).collect()
}

#[tokio::test]
async fn on_lead_the_command_on_stand_down_and_the_release_never_overlap() -> Result<()> {
    let fixture = WorkFixture::on_etcd().await?;
    let command = format!(
        "trap '{}; exit' TERM; echo begin command >> {order}; while :; do sleep 0.01; done",
        format_args!("sleep 0.2; echo end command >> {}", fixture.store.path("order").display()),
        order = fixture.store.path("order").display(),
    );
    let hooks = [noting_command(&fixture, "on-lead", "0.3"), noting_command(&fixture, "on-stand-down", "0.3")];
    let options = fixture.options("one", &["sh", "-c", &command]);
    let mut one = Sidecar::start(&options.with(&["--on-lead", &hooks[0], "--on-stand-down", &hooks[1]]))?;
    wait_for("the command starts", || Ok(noted_words(&fixture).contains(&"begin command".to_owned())))?;
    one.signal(Signal::SIGTERM)?;
    wait_for_some("the on-stand-down hook starts", || {
        Ok(noted_words(&fixture).contains(&"begin on-stand-down".to_owned()).then_some(()))
    })?;
    ensure!(fixture.store.etcd()?.get(LOCK_KEY).await?.is_some(), "the lock is held as long as a hook runs");
    ensure!(one.wait_exit()?.code() == Some(0), "{}", one.log_tail());
    ensure!(fixture.store.etcd()?.get(LOCK_KEY).await?.is_none());
    let expected =
        ["begin on-lead", "end on-lead", "begin command", "end command", "begin on-stand-down", "end on-stand-down"];
    ensure!(noted_words(&fixture) == expected, "{:?}", fixture.store.lines("order"));
    Ok(())
}

#[test]
fn after_an_on_lead_that_hangs_the_lock_is_released_and_the_command_never_runs() -> Result<()> {
    let fixture = WorkFixture::new()?;
    let ran = fixture.store.path("ran").display().to_string();
    let options = fixture.options("bad", &["touch", &ran]).with(&["--on-lead", "sleep 600", "--hook-timeout", "1s"]);
    let bad = Sidecar::start(&options.with(&["--on-stand-down", &noting_command(&fixture, "undo", "0")]))?;
    // On a busy machine the timeout can end this hook, too. The candidate then leads and stands down again.
    let is_undone = || noted_words(&fixture).ends_with(&["begin undo".into(), "end undo".into()]);
    wait_for("the on-stand-down hook ends", || Ok(is_undone()))?;
    let _good = Sidecar::start_leader(&fixture.options("good", &["sleep", "60"]))?;
    bad.wait_for(|_, body| body["state"] == "standby")?;
    ensure!(!fixture.store.path("ran").exists());
    Ok(())
}

#[test]
fn what_a_hook_leaves_behind_has_time_and_does_not_make_it_fail_at_its_time_limit() -> Result<()> {
    let fixture = WorkFixture::new()?;
    let on_lead = format!("sleep 600 & ({}) &", noting_command(&fixture, "on-lead", "0.2"));
    let options = fixture.options("one", &["sh", "-c", &noting_command(&fixture, "command", "0")]);
    let mut one = Sidecar::start(&options.with(&["--on-lead", &on_lead, "--hook-timeout", "4s"]))?;
    ensure!(one.wait_exit()?.code() == Some(0), "{}", one.log_tail());
    let order = noted_words(&fixture);
    ensure!(order == ["begin on-lead", "end on-lead", "begin command", "end command"], "{order:?}");
    one.wait_for_log("the on-lead hook has left processes behind, which are stopped now: sleep (pid ").map(drop)
}

#[test]
fn an_on_stand_down_that_fails_or_hangs_is_logged_and_does_not_block_the_release() -> Result<()> {
    for (on_stand_down, told) in [("exit 5", "exit code 5"), ("trap '' TERM; sleep 600", "its time limit was reached")]
    {
        let fixture = WorkFixture::new()?;
        let hooks = ["--on-lead", "true", "--on-stand-down", on_stand_down, "--hook-timeout", "300ms"];
        let mut one = Sidecar::start(&fixture.options("one", &[]).with(&hooks))?;
        one.wait_for_log("the on-lead hook has ended")?;
        one.signal(Signal::SIGTERM)?;
        // The test waits for less time than the hook would run.
        ensure!(one.wait_exit()?.code() == Some(0), "{}", one.log_tail());
        ensure!(one.log_tail().contains(told), "{}", one.log_tail());
        ensure!(!fixture.store.is_held()?);
    }
    Ok(())
}

#[test]
fn below_nohup_the_command_a_hook_and_a_probe_ignore_sighup_and_get_no_password_of_bellwether() -> Result<()> {
    let fixture = WorkFixture::new()?;
    let look = |name: &str| {
        let file = fixture.store.path(name).display().to_string();
        format!("env >{file}.new; sh -c 'kill -HUP $$; echo SIGHUP is ignored' >>{file}.new; mv {file}.new {file}")
    };
    let command = format!("{}; exec sleep 600", look("command"));
    let (nohup, server) = (fixture.store.path("nohup"), Postgres::start()?);
    write_program(&nohup, &format!("#!/bin/sh\nexec nohup {} \"$@\"\n", support::program()))?;
    let options = SidecarOptions::of(nohup, "one", &[])
        .executing(&["sh", "-c", &command])
        .with(&["--lock", "postgres"])
        .with(&["--on-lead", &look("hook"), "--app-health", &format!("exec:{}", look("probe"))])
        .with_env("BELLWETHER_POSTGRES_URL", &server.url().replace('@', &format!(":{PASSWORD}@")))
        .with_env("PGPASSWORD", "of-the-application");
    let mut one = Sidecar::start(&options)?;
    for name in ["probe", "hook", "command"] {
        let found = wait_for_some(name, || Ok(Some(fixture.store.lines(name)).filter(|lines| !lines.is_empty())))?;
        ensure!(!found.iter().any(|line| line.contains(&format!(":{PASSWORD}@"))), "the {name} has the password");
        for line in
            [&format!("BELLWETHER_POSTGRES_URL={}", server.url()), "PGPASSWORD=of-the-application", "SIGHUP is ignored"]
        {
            ensure!(found.iter().any(|found| found == line), "the {name} lacks {line}");
        }
    }
    one.signal(Signal::SIGHUP)?;
    one.wait_for_log("certificates and password are being read again").map(drop)
}
