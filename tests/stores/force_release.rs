//! `bellwether force-release`.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use nix::pty::openpty;
use support::heartbeat::behind_proxy;
use support::sidecar::{Lock, LockStore};
use support::{Proxy, Sidecar, SidecarOptions, Wait};

const OF_ONE: &[&str] = &["--leader", "one", "--yes"];

fn command(store: &LockStore, flags: &[&str]) -> Command {
    let mut command = support::bellwether();
    command.env("BELLWETHER_ELECTION", "test").stdin(Stdio::null());
    command.args(["force-release", "--timeout", "1m"]).args(store.arguments()).args(flags);
    command
}

fn ends_with(store: &LockStore, flags: &[&str], code: i32, text: &str) -> Result<()> {
    let output = command(store, flags).output()?;
    let said = String::from_utf8([output.stdout, output.stderr].concat())?;
    ensure!(output.status.code() == Some(code) && said.contains(text), "{flags:?}: {}: {said}", output.status);
    Ok(())
}

/// Returns the leader, its term, and the proxy before its heartbeat port. Without that port the command watches for half
/// of the lease, so a queue gets a short one.
fn start_leader(store: &LockStore, lock: Lock) -> Result<(Sidecar, u64, Option<Proxy>)> {
    let lease = if lock == Lock::Queue { "1m" } else { "1h" };
    let options = store.sidecar("one").with(&["--lease-ttl", lease, "--keepalive-interval", "2s"]);
    let (options, port) = match lock {
        Lock::Queue | Lock::File => (options, None),
        _ => behind_proxy(options.with(&["--failover-time", "5s"])).map(|(options, port)| (options, Some(port)))?,
    };
    Sidecar::start_leader(&options).map(|(leader, term)| (leader, term, port))
}

async fn releases_only_a_dead_leader(lock: Lock, standbys_program: &Path) -> Result<()> {
    let store = &LockStore::start(lock).await?;
    ends_with(store, OF_ONE, 1, "has no lock of the election")?;
    let (mut leader, term, port) = start_leader(store, lock)?;
    let mut standby =
        Sidecar::start_standby(&store.sidecar_of(standbys_program, "two").with(&["--lease-ttl", "1h"]), "one")?;
    ends_with(store, &["--leader", "two", "--yes"], 1, "one holds the lock, not two")?;
    ends_with(store, &["--yes"], 64, "add --leader one")?;
    if let Some(port) = &port {
        ends_with(store, OF_ONE, 1, "the sidecar of one is alive")?;
        port.cut_and_refuse();
    }
    ends_with(store, OF_ONE, 1, if lock == Lock::File { "Stop them" } else { "the lock was renewed" })?;
    if lock == Lock::Queue {
        ends_with(store, &[OF_ONE, &["--keepalive-interval", "40s"]].concat(), 1, "at least every 40s")?;
        let slow = store.sidecar("slow").with(&["--never-lead", "--lease-ttl", "1m", "--keepalive-interval", "30s"]);
        let _beside =
            Sidecar::start(&slow.with_env("BELLWETHER_ELECTION", "test").with_env("BELLWETHER_IDENTITY", "slow"))?;
        let said = command(store, OF_ONE).env("BELLWETHER_IDENTITY", "slow").output()?.stdout;
        ensure!(String::from_utf8(said)?.contains("at least every 30s"));
    }
    ensure!(leader.wait_until_leading()? == term);

    // With a file, a standby would notice the death by itself.
    standby.freeze()?;
    leader.kill9()?;
    ends_with(store, &["--leader", "one"], 64, "add --yes")?;
    ends_with(store, OF_ONE, 0, "The lock was released")?;
    standby.thaw()?;
    ensure!(standby.wait_until_leading()? > term);
    Ok(())
}

#[tokio::test]
async fn only_the_lock_of_a_dead_leader_is_released() -> Result<()> {
    releases_only_a_dead_leader(Lock::Etcd, support::program().as_ref()).await
}

#[test]
fn on_a_terminal_only_yes_confirms() -> Result<()> {
    let store = &LockStore::file()?;
    start_leader(store, Lock::File)?.0.kill9()?;
    for (reply, code) in [("\n", 1), ("no\n", 1), ("yes\n", 0)] {
        let terminal = openpty(None, None)?;
        let mut keyboard = File::from(terminal.master);
        keyboard.write_all(reply.as_bytes())?;
        let status =
            command(store, &["--leader", "one"]).stdin(terminal.slave.try_clone()?).stdout(terminal.slave).status()?;
        ensure!((status.code(), store.is_held()?) == (Some(code), code == 1), "{reply:?}: {status}");
    }
    ends_with(store, OF_ONE, 0, "The lock is free")
}

/// The chart names the election in a variable, and the store in an argument.
#[test]
fn beside_a_sidecar_the_store_needs_no_flags() -> Result<()> {
    let (store, (variable, value)) = (LockStore::file()?, ("BELLWETHER_ELECTION", "beside-a-sidecar"));
    let _leader = Sidecar::start_leader(&store.sidecar("one").with_env(variable, value))?;
    for (line, text) in [("force-release --leader two", "one holds the lock"), ("status --all", "default/test")] {
        let output = support::bellwether().env(variable, value).args(line.split(' ')).output()?;
        let said = String::from_utf8([output.stdout, output.stderr].concat())?;
        ensure!(said.contains(text), "{line}: {said}");
    }
    Ok(())
}

mod slow {
    use nix::sys::signal::Signal;
    use support::released;

    use super::*;

    /// Runs the command at the end of this advice, as a shell would beside a sidecar with these variables.
    fn paste(advice: &str, variables: &[(&str, &str)]) -> Result<String> {
        let command =
            advice.lines().find_map(|line| line.split_once("with: bellwether ")).context(advice.to_owned())?.1;
        let mut shell = Command::new("/bin/sh");
        let tested = support::program();
        shell.env_clear().envs(variables.iter().copied()).args(["-c", &format!("exec {tested} {command} --yes")]);
        let output = shell.output()?;
        ensure!(output.status.success(), "{command}: {output:?}");
        Ok(String::from_utf8(output.stdout)?)
    }

    macro_rules! for_a_standby_of_the_latest_release {
        ($($name:ident $lock:ident),+) => {$(
            #[tokio::test]
            async fn $name() -> Result<()> {
                let Some(program) = released::program() else { return support::skip(released::MISSING) };
                releases_only_a_dead_leader(Lock::$lock, &program).await
            }
        )+};
    }

    for_a_standby_of_the_latest_release!(in_etcd Etcd, in_a_queue Queue, on_a_lease Lease, in_postgres Postgres, in_a_file File);

    #[tokio::test]
    async fn a_paused_leader_with_a_heartbeat_port_is_not_released() -> Result<()> {
        let store = &LockStore::start(Lock::Etcd).await?;
        let (mut leader, _, _port) = start_leader(store, Lock::Etcd)?;
        leader.freeze()?;
        ends_with(store, OF_ONE, 1, "may only be paused")
    }

    #[tokio::test]
    async fn the_advice_of_the_list_releases_that_election_and_not_the_one_beside_it() -> Result<()> {
        let store = &LockStore::start(Lock::Etcd).await?;
        let variables = [("BELLWETHER_ELECTION", "beside"), ("BELLWETHER_LOCK_KEY", "/bellwether/default/beside")];
        let options = SidecarOptions { election: "beside".into(), ..store.sidecar("one") };
        let _beside =
            Sidecar::start_leader(&variables.iter().fold(options, |it, (name, value)| it.with_env(name, value)))?;
        start_leader(store, Lock::Etcd)?.0.kill9()?;
        let advice = Wait::OFTEN.ok("the advice", || {
            let listed = support::bellwether().envs(variables).args(["status", "--all"]).output()?.stdout;
            Some(String::from_utf8(listed)?).filter(|it| it.contains("force-release")).context("there is none yet")
        })?;
        ensure!(paste(&advice, &variables)?.contains("one holds the leader lock of default/test"));
        Ok(())
    }

    #[tokio::test]
    async fn the_advice_of_the_log_ends_the_first_wait_on_a_cluster_that_has_failed_over() -> Result<()> {
        let store = LockStore::start(Lock::Postgres).await?;
        let mut promoted = store.postgres()?.replica()?;
        promoted.promote()?;
        let (mut options, first) = (store.sidecar("one"), store.postgres()?.url());
        options.arguments.iter_mut().filter(|it| **it == first).for_each(|url| *url = promoted.url());
        // The command watches for as long as any sidecar of this election on the machine needs, also one of another test.
        options.election = "failed-over".into();
        let sidecar =
            Sidecar::start(&options.with(&["--lease-ttl=1h", "--keepalive-interval=2s", "--log-format=text"]))?;
        let advice = sidecar.wait_for_log("force-release")?;
        ensure!(paste(&advice, &[])?.contains("The lock was released"));
        sidecar.wait_until_leading()?;
        ensure!(sidecar.metric("bellwether_lease_remaining_seconds")? > Some(600.0), "its lease was shortened");
        Ok(())
    }

    #[tokio::test]
    async fn a_former_leader_that_is_a_standby_by_now_prevents_no_release() -> Result<()> {
        let mut store = LockStore::start(Lock::Postgres).await?;
        let flags = ["--lease-ttl=1h", "--session-ttl=1h", "--safety-margin=59m45s", "--keepalive-interval=2s"];
        // The margin ends the term after 15 s without the store, and the wait still lasts an hour.
        let options = store.sidecar("one").with(&flags);
        let (options, _port) = behind_proxy(options.with(&["--failover-time", "59m59s"]))?;
        let (former, term) = Sidecar::start_leader(&options)?;
        store.kill()?;
        former.wait_for(|status, _| status == 503)?;
        store.restart().await?;
        former.wait_for(|_, body| body["state"] == "standby")?;
        ends_with(&store, &["--yes"], 0, "that it is a standby")?;
        ensure!(former.wait_until_leading()? > term);
        Ok(())
    }

    #[tokio::test]
    async fn it_ends_the_wait_after_a_restart_of_postgres() -> Result<()> {
        let Some(program) = released::program() else { return support::skip(released::MISSING) };
        let mut store = LockStore::start(Lock::Postgres).await?;
        let (mut leader, term, _) = start_leader(&store, Lock::Postgres)?;
        leader.signal(Signal::SIGTERM)?;
        leader.wait_exit()?;
        store.kill()?;
        store.restart().await?;
        let next = Sidecar::start(&store.sidecar_of(program, "two").with(&["--lease-ttl", "1h"]))?;
        next.wait_for(|status, answer| status == 503 && answer["state"] == "standby")?;
        ends_with(&store, OF_ONE, 1, "if no replica leads, leave out --leader")?;
        ends_with(&store, &["--yes"], 0, "You assert that no replica leads")?;
        ensure!(next.wait_until_leading()? > term);
        Ok(())
    }
}
