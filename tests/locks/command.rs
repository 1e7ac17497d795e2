//! `bellwether lock` with the file store. `tests/stores` runs it on every store.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write as _;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use support::etcd::EtcdOptions;
use support::process::Process;
use support::sidecar::{Lock, LockStore};
use support::{Sidecar, bellwether, each, expect, wait_for};

/// It writes its process id, and ends only when it is killed.
const STUBBORN: &str = "trap '' TERM; echo $$ > pid.new; mv pid.new pid; while :; do sleep 0.05; done";
/// It fails if the process in the file `pid` still runs.
const IS_ALONE: &str = "! grep -qs '^State:.[^Z]' /proc/$(cat pid)/status";

fn sidecar(store: &LockStore, name: &str) -> Result<Sidecar> {
    Sidecar::start(&store.sidecar(name).with(&["--lease-ttl", "4s"]))
}

fn lock(store: &LockStore, sidecar: Option<&Sidecar>, flags: &[&str], script: &str) -> Command {
    let mut command = bellwether();
    command.args(["lock", "name"]).args(flags).current_dir(store.folder());
    match sidecar {
        Some(sidecar) => command.args(["--api", &format!("http://{}", sidecar.http())]),
        None => command.args(["--election", "test"]).args(store.arguments()),
    };
    command.args(["--", "/bin/sh", "-c", script]);
    command
}

fn wait_for_pid(store: &LockStore) -> Result<Pid> {
    wait_for("the command", || Ok(!store.read("pid").is_empty()))?;
    Ok(Pid::from_raw(store.read("pid").trim().parse()?))
}

#[test]
fn the_command_has_the_input_and_the_output_and_leaves_no_process() -> Result<()> {
    let store = LockStore::file()?;
    let mut command =
        lock(&store, None, &[], "sleep 1000 & echo $! > pid; cat; echo \" $BELLWETHER_INDEX $BELLWETHER_EPOCH\"");
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    child.stdin.take().context("it is a pipe")?.write_all(b"input")?;
    let output = child.wait_with_output()?;
    ensure!(output.status.success() && output.stdout == b"input 0 0\n", "{output:?}");
    expect(lock(&store, None, &["--wait", "0s"], IS_ALONE), 0, "")
}

#[test]
fn others_are_refused_get_another_index_or_give_up() -> Result<()> {
    let store = LockStore::file()?;
    let script = "echo $$ > pid.new; mv pid.new pid; exec sleep 1000";
    let mut holder = Process::spawn(lock(&store, None, &["--identity", "first", "--lease-ttl", "60s"], script))?;
    wait_for_pid(&store)?;
    expect(lock(&store, None, &["--wait", "0s"], "true"), 75, "the command was not started: first holds the lock")?;
    expect(lock(&store, None, &["--wait", "100ms", "--conflict-exit-code", "0"], "false"), 0, "")?;
    expect(lock(&store, None, &["--of", "2"], "exit $((40 + BELLWETHER_INDEX))"), 41, "")?;

    let sidecar = sidecar(&store, "a")?;
    let mut waiter = Process::spawn(lock(&store, Some(&sidecar), &[], "true"))?;
    wait_for("the waiter", || Ok(sidecar.metric("bellwether_locks_waiting")?.is_some_and(|it| it > 0.0)))?;
    waiter.signal(Signal::SIGTERM)?;
    ensure!(waiter.wait_exit()?.code() == Some(143));
    // Otherwise a shell would go on with its script.
    holder.signal(Signal::SIGINT)?;
    ensure!(holder.wait_exit()?.signal() == Some(Signal::SIGINT as i32));
    expect(lock(&store, None, &["--wait", "0s"], "true"), 0, "")
}

#[test]
fn wrong_settings_are_refused_before_the_lock_is_taken() -> Result<()> {
    let store = LockStore::file()?;
    expect(lock(&store, None, &["--of", "1025"], "true"), 64, "choose 1 to 1024")?;
    expect(lock(&store, None, &["--conflict-exit-code", "0"], "true"), 64, "has no effect without --wait")?;
    let command = |arguments: &[&str]| {
        let mut command = bellwether();
        command.arg("lock").args(arguments);
        command
    };
    expect(command(&[&"x".repeat(201), "--", "true"]), 64, "use 1 to 200 bytes")?;
    expect(command(&["name", "--lease-ttl", "1m", "--", "true"]), 64, "has no effect when a sidecar is asked")?;
    expect(command(&["name", "echo", "hi"]), 64, "write the command after --")?;
    expect(command(&["name"]), 64, "COMMAND: is missing")?;
    expect(command(&["name", "--", "/no/such/program"]), 127, "/no/such/program")?;
    expect(
        command(&["name", "--wait", "0s", "--api", "unix:/no/such/socket", "--", "true"]),
        75,
        "is a sidecar running there?",
    )
}

#[test]
fn the_lock_of_a_killed_process_is_free_when_its_command_has_ended_and_not_after_its_lease() -> Result<()> {
    let store = LockStore::file()?;
    let mut holder = Process::spawn(lock(&store, None, &["--lease-ttl", "1h"], STUBBORN))?;
    wait_for_pid(&store)?;
    holder.signal(Signal::SIGKILL)?;
    expect(lock(&store, None, &["--wait", "2m"], IS_ALONE), 0, "")
}

#[test]
fn a_command_whose_sidecar_is_frozen_is_dead_before_the_next_one_starts() -> Result<()> {
    let store = LockStore::file()?;
    let mut sidecar = sidecar(&store, "a")?;
    let mut holder = Process::spawn(lock(&store, Some(&sidecar), &[], STUBBORN))?;
    let pid = wait_for_pid(&store)?;
    sidecar.freeze()?;
    expect(lock(&store, None, &["--wait", "2m"], IS_ALONE), 0, "")?;
    sidecar.thaw()?;
    ensure!(holder.wait_exit()?.code() == Some(75) && kill(pid, None).is_err());
    Ok(())
}

#[test]
fn a_command_that_exits_with_0_after_its_lock_was_lost_has_not_succeeded() -> Result<()> {
    let store = LockStore::file()?;
    let mut sidecar = Sidecar::start(&store.sidecar("a"))?;
    let script = "trap 'exit 0' TERM; echo $$ > pid.new; mv pid.new pid; sleep 1000 & wait";
    let mut holder = Process::spawn(lock(&store, Some(&sidecar), &[], script))?;
    wait_for_pid(&store)?;
    sidecar.kill9()?;
    sidecar.restart()?;
    ensure!(holder.wait_exit()?.code() == Some(75));
    Ok(())
}

/// The script ends with 0. The process that it leaves behind writes its id when the script is dead.
const LEAVES_WORK: &str = "(while grep -qs '^State:.[^Z]' /proc/$$/status; do sleep 0.01; done
    exec sh -c 'echo $$ > pid.new; mv pid.new pid; while :; do sleep 0.05; done') &";

#[test]
fn work_that_outlives_the_command_keeps_the_lock_and_is_no_success_if_it_is_cut() -> Result<()> {
    each([("sidecar", 75), ("signal", 143)], |(cause, code)| {
        let store = LockStore::file()?;
        let mut sidecar = sidecar(&store, "a")?;
        let mut holder = Process::spawn(lock(&store, Some(&sidecar), &[], LEAVES_WORK))?;
        let pid = wait_for_pid(&store)?;
        if cause == "signal" { holder.signal(Signal::SIGTERM) } else { sidecar.freeze() }?;
        expect(lock(&store, None, &["--wait", "2m"], IS_ALONE), 0, "")?;
        let end = holder.wait_exit()?;
        ensure!(end.code() == Some(code) && kill(pid, None).is_err(), "{end}");
        Ok(())
    })
}

/// Runs a command that prints the store's files, which are JSON. Returns them without spaces, and the pid of `lock`.
fn records_seen_by_command(store: &LockStore, sidecar: Option<&Sidecar>) -> Result<(String, u32)> {
    let mut command = lock(store, sidecar, &[], r#"find "$STORE" -type f -exec cat {} + | tr -d ' ' # argument"#);
    command.env("STORE", store.lock_dir()).stdout(Stdio::piped());
    let child = command.spawn()?;
    let (pid, output) = (child.id(), child.wait_with_output()?);
    ensure!(output.status.success(), "{output:?}");
    Ok((String::from_utf8(output.stdout)?, pid))
}

#[test]
fn the_claim_names_the_process_and_its_program_but_no_argument() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = sidecar(&store, "a")?;
    for sidecar in [None, Some(&sidecar)] {
        let (records, pid) = records_seen_by_command(&store, sidecar)?;
        let is_named = records.contains(&format!(r#""pid":{pid},"#)) && records.contains(r#""program":"sh""#);
        ensure!(is_named && !records.contains("argument"), "{}: {records}", sidecar.is_some());
    }
    Ok(())
}

mod soak {
    use support::released;

    use super::*;

    #[test]
    fn a_sidecar_of_the_latest_release_grants_the_lock() -> Result<()> {
        let Some(released) = released::program() else { return support::skip(released::MISSING) };
        let store = LockStore::file()?;
        let sidecar = Sidecar::start(&store.sidecar_of(released, "old"))?;
        let (records, _) = records_seen_by_command(&store, Some(&sidecar))?;
        ensure!(records.contains(r#""name":"name""#), "{records}");
        Ok(())
    }
}

#[tokio::test]
async fn a_command_that_is_stopped_in_an_outage_of_the_store_names_the_cause() -> Result<()> {
    let mut store = LockStore::start_with(Lock::Etcd, EtcdOptions::default()).await?;
    let mut command = bellwether();
    command.args(["lock", "name", "--election", "test"]).args(store.arguments());
    command.args(["--", "/bin/sh", "-c", "touch started; exec sleep 1000"]).current_dir(store.folder());
    std::thread::scope(|scope| {
        let holder = scope.spawn(|| expect(command, 75, "etcd: http://127.0.0.1:"));
        wait_for("the command", || Ok(store.path("started").exists()))?;
        store.kill()?;
        holder.join().expect("it does not panic")
    })
}

/// Each step takes long enough that two at a time would write the same number.
#[test]
fn a_counter_loses_no_confirmed_step_while_sidecars_are_killed_and_frozen() -> Result<()> {
    const STEP: &str = "n=$(($(cat counter) + 1)); sleep 0.1; echo $n > new.$$; mv new.$$ counter; echo $n";
    let store = LockStore::file()?;
    fs::write(store.path("counter"), "0")?;
    let mut sidecars = [sidecar(&store, "a")?, sidecar(&store, "b")?, sidecar(&store, "c")?];
    let commands: Vec<_> = (0..20).map(|at| lock(&store, sidecars.get(at % 4), &["--wait", "2m"], STEP)).collect();
    let reaches = |count| wait_for("steps", || Ok(store.read("counter").trim().parse::<u32>()? >= count));
    let confirmed = std::thread::scope(|scope| {
        let two_steps = |mut command: Command| move || [command.output(), command.output()];
        let workers: Vec<_> = commands.into_iter().map(|command| scope.spawn(two_steps(command))).collect();
        reaches(4)?;
        sidecars[0].kill9()?;
        sidecars[0].restart()?;
        reaches(10)?;
        sidecars[1].freeze()?;
        reaches(16)?;
        sidecars[1].thaw()?;
        sidecars[2].kill9()?;
        sidecars[2].restart()?;
        let mut confirmed = Vec::new();
        for output in workers.into_iter().flat_map(|worker| worker.join().expect("no worker panics")) {
            let output = output?;
            ensure!(matches!(output.status.code(), Some(0 | 75)), "{output:?}");
            if output.status.success() {
                confirmed.push(String::from_utf8(output.stdout)?.trim().parse::<u32>()?);
            }
        }
        anyhow::Ok(confirmed)
    })?;
    let (distinct, last): (BTreeSet<_>, u32) = (confirmed.iter().collect(), store.read("counter").trim().parse()?);
    ensure!(
        confirmed.len() >= 20 && distinct.len() == confirmed.len() && distinct.last() <= Some(&&last),
        "{confirmed:?}, {last}"
    );
    Ok(())
}
