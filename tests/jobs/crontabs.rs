//! `bellwether once` in the crontabs of several machines, which are frozen or cut off.

use std::fs::{self, File};
use std::thread;

use anyhow::{Result, ensure};
use jiff::{SignedDuration, Timestamp};
use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use support::ports::free_loopback_address;
use support::process::{stat_of, tree_of};
use support::sidecar::{Lock, LockStore};
use support::{Proxy, figure, finish, wait_for};

use crate::fixture::{TTL, begin, once, once_at, sidecar};

const DAILY: [&str; 5] = ["nightly", "--every", "24h", "--lease-ttl", TTL];
const TAKE_OVER: [&str; 6] = ["nightly", "--every", "24h", "--lease-ttl", TTL, "--take-over"];
/// Writes the number of the start and the time, every 20 ms.
const WORK: &str = "while :; do echo \"$0 $BELLWETHER_START $(date +%s%N)\" >>\"$BOOK\"; sleep 0.02; done";

/// The store must be new, so that the starts also race to create its table.
pub fn one_of_five_racing_starts_runs_the_command_and_the_others_print_nothing(
    store: &LockStore,
    lock: Lock,
) -> Result<()> {
    let schedule = (Timestamp::now() - SignedDuration::from_hours(1)).strftime("%M %H * * *").to_string();
    let job = ["race", "--schedule", &schedule, "--timezone", "UTC", "--election", "test"];
    let command = ["--", "/bin/sh", "-c", "echo $BELLWETHER_JOB $BELLWETHER_START"];
    let start = || {
        let mut line = once(&[&job[..], &store.arguments(), &command].concat());
        line.env_clear().current_dir("/");
        finish(line)
    };
    let mut outcomes = thread::scope(|scope| {
        let starts = [(); 5].map(|()| scope.spawn(start));
        starts.into_iter().map(|start| start.join().expect("the thread does not panic")).collect::<Result<Vec<_>>>()
    })?;
    outcomes.sort();
    let expected = ["", "", "", "", "race 1\n"].map(|output| (0, output.to_owned(), String::new()));
    ensure!(outcomes == expected, "{outcomes:?}");
    let late = start()?;
    ensure!(late == expected[0], "a start after the run: {late:?}");
    if lock == Lock::Lease {
        // These names differ only in characters that the name of a Lease cannot have.
        for name in ["a-b-c", "a_b-c", "a-b_c", "a__-c"] {
            let start = || finish(store.crontab("a", &[name, "--every", "24h"], "echo $BELLWETHER_JOB"));
            let printed = (start()?.1, start()?.1);
            ensure!(printed == (format!("{name}\n"), String::new()), "{name}: {printed:?}");
        }
    }
    Ok(())
}

#[test]
fn a_sidecar_decides_for_a_crontab_and_knows_the_result() -> Result<()> {
    let store = LockStore::file()?;
    let (one, other) = (sidecar(&store, "web-0", &[])?, sidecar(&store, "web-1", &[])?);
    let ask = |sidecar: &support::Sidecar| {
        let mut command = once(&["report", "--every", "1h", "--api", &format!("http://{}", sidecar.http())]);
        command.args(["--", "/bin/sh", "-c", "echo done"]);
        finish(command)
    };
    ensure!(ask(&one)? == (0, "done\n".to_owned(), String::new()));
    ensure!(ask(&other)? == (0, String::new(), String::new()));
    let jobs = other.request("GET", "/once", &[])?.json();
    ensure!(jobs["jobs"][0]["state"] == "ended" && jobs["jobs"][0]["exit_code"] == 0, "{jobs}");
    Ok(())
}

/// Waits for the second start, and checks that it began after the first one's last sign of life.
fn wait_for_takeover(store: &LockStore) -> Result<()> {
    let book = store.wait_for_book("no takeover", |book| book.iter().any(|line| line.contains(" 2 ")))?;
    let time = |line: &String| line.rsplit(' ').next().and_then(|time| time.parse::<u64>().ok()).unwrap_or(0);
    let last_of_first = book.iter().filter(|line| line.contains(" 1 ")).map(time).max();
    let first_of_second = book.iter().filter(|line| line.contains(" 2 ")).map(time).min();
    ensure!(last_of_first < first_of_second, "{last_of_first:?} {first_of_second:?}");
    Ok(())
}

#[tokio::test]
async fn a_command_cut_off_from_the_store_is_killed_before_another_starts() -> Result<()> {
    let store = LockStore::start(Lock::Etcd).await?;
    let proxy = Proxy::start(store.etcd()?.client_address(0).parse()?)?;
    let mut cut = once_at("a", &format!("http://{}", proxy.address()), &TAKE_OVER);
    cut.args(["--", "/bin/sh", "-c", WORK]).env("BOOK", store.path("book"));
    let mut first = begin(cut)?;
    store.wait_for_lines(1)?;
    let _second = begin(store.crontab("b", &TAKE_OVER, WORK))?;
    proxy.black_hole();
    wait_for_takeover(&store)?;
    proxy.heal();
    ensure!(first.wait_exit()?.code() == Some(75), "its command was stopped");
    Ok(())
}

/// The whole machine is frozen, including the guardian, as with `docker pause` or a live migration.
#[tokio::test]
async fn a_machine_that_resumes_after_a_takeover_kills_its_command() -> Result<()> {
    let store = LockStore::start(Lock::Etcd).await?;
    let first = begin(store.crontab("a", &TAKE_OVER, WORK))?;
    store.wait_for_lines(1)?;
    let mut second = begin(store.crontab("b", &TAKE_OVER, WORK))?;
    // These lines take half a second. In this time, the second machine has sent its request.
    ensure!(store.wait_for_lines(store.book().len() + 25)?.iter().all(|line| line.contains(" 1 ")));
    let tree = tree_of(first.pid());
    ensure!(tree.len() > 2, "bellwether, the guardian and the command: {tree:?}");
    // Parents first, so that no new processes are started. A process that the command has just started may end meanwhile.
    for pid in &tree {
        ensure!(matches!(kill(*pid, Signal::SIGSTOP), Ok(()) | Err(Errno::ESRCH)));
    }
    wait_for_takeover(&store)?;
    let lines_of_the_first = || store.book().iter().filter(|line| line.contains(" 1 ")).count();
    let before = lines_of_the_first();
    // The command is thawed first. It can run until its guardian is thawed as well.
    for pid in tree.iter().rev() {
        // A `sleep` of the command may have ended just before it was frozen.
        kill(*pid, Signal::SIGCONT).ok();
    }
    let is_alive = |pid: &Pid| stat_of(*pid).is_some_and(|(state, _)| !"ZX".contains(state));
    wait_for("the guardian and its command are gone", || Ok(!tree[1..].iter().any(is_alive)))?;
    figure("lines that a thawed command wrote before it was killed, one each 20 ms", lines_of_the_first() - before);
    second.signal(Signal::SIGTERM)?;
    ensure!(second.wait_exit()?.code() == Some(143));
    Ok(())
}

#[tokio::test]
async fn with_take_over_a_command_starts_again_after_an_outage() -> Result<()> {
    let store = LockStore::start(Lock::Etcd).await?;
    let proxy = Proxy::start(store.etcd()?.client_address(0).parse()?)?;
    let script = "echo $BELLWETHER_START $(cat) >>$BOOK; [ $BELLWETHER_START = 2 ] || sleep 600";
    let mut line = once_at("a", &format!("http://{}", proxy.address()), &TAKE_OVER);
    fs::write(store.path("input"), "all of it")?;
    line.args(["--", "/bin/sh", "-c", script]).env("BOOK", store.path("book"));
    line.stdin(File::open(store.path("input"))?)
        .stderr(File::options().append(true).create(true).open(store.path("book"))?);
    let mut run = support::process::Process::spawn(line)?;
    store.wait_for_book("the command has not started", |book| book.iter().any(|line| line == "1 all of it"))?;
    proxy.black_hole();
    store.wait_for_book("the command was not stopped", |book| {
        book.iter().any(|line| line.contains("could not be renewed"))
    })?;
    proxy.heal();
    ensure!(run.wait_exit()?.success(), "{:?}", store.book());
    ensure!(store.book().last().is_some_and(|line| line == "2 all of it"), "{:?}", store.book());
    Ok(())
}

#[test]
fn without_an_answer_of_the_store_cron_gets_the_reason() -> Result<()> {
    let nobody = format!("http://{}", free_loopback_address()?);
    let mut line = once_at("a", &nobody, &["nightly", "--every", "24h", "--wait", "1s"]);
    line.args(["--", "true"]);
    let (code, stdout, stderr) = finish(line)?;
    ensure!(code == 75 && stdout.is_empty(), "{code} {stdout}");
    ensure!(stderr.starts_with("nightly: was not started") && stderr.contains("connection refused"), "{stderr}");
    Ok(())
}

#[test]
fn a_job_can_be_forgotten() -> Result<()> {
    let store = LockStore::file()?;
    let line = || store.crontab("a", &DAILY, "echo ran >>$BOOK");
    let forget = || finish(store.once("a", &["nightly", "--forget"]));
    finish(line())?;
    finish(line())?;
    ensure!(store.book().len() == 1);
    ensure!(forget()?.0 == 0);
    finish(line())?;
    ensure!(store.book().len() == 2);
    ensure!(forget()?.0 == 0 && forget()?.0 == 1);
    Ok(())
}
