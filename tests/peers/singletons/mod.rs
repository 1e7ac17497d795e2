//! The programs in the table of `docs/exec.md`. Each finishes its work in a planned stop, as it does without Bellwether.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::{Signal, kill};
use support::process::{Process, tree_of};
use support::sidecar::LockStore;
use support::{Moment, Sidecar, figure, tools, wait_for, wait_until};
use tempfile::TempDir;

/// How long the work goes on during the stop: twice the default stop timeout.
const REST_OF_WORK: Duration = Duration::from_secs(4);

struct Program {
    /// How its row in the manual begins.
    name: &'static str,
    line: &'static str,
    flags: &'static [&'static str],
}

const PROGRAMS: [Program; 3] = [
    Program {
        name: "Celery",
        line: "recipes-python -m celery --app tasks --broker \"redis+socket://$PWD/redis\" worker --beat --concurrency 1",
        flags: &["--kill-mode", "mixed"],
    },
    Program { name: "supercronic", line: "supercronic crontab", flags: &[] },
    Program { name: "A server", line: "recipes-python -m server", flags: &[] },
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stop {
    Alone,
    Sigterm,
    Resign,
}

/// Returns the broker, and a script that becomes the program.
fn prepare(program: &Program, folder: &Path) -> Result<(Process, String)> {
    let mut redis = Command::new(tools::program("redis-server")?);
    redis.args(["--port", "0", "--save", "", "--unixsocket", "redis"]).current_dir(folder);
    redis.stdout(File::create(folder.join("redis.log"))?);
    let redis = Process::spawn(redis)?;
    wait_for("Redis", || Ok(folder.join("redis").exists()))?;
    fs::write(folder.join("crontab"), "* * * * * * * recipes-python -m job\n")?;
    let (path, sources) = (std::env::var("PATH")?, concat!(env!("CARGO_MANIFEST_DIR"), "/tests/peers/singletons"));
    let (folder, line) = (folder.display(), program.line);
    Ok((redis, format!("cd '{folder}'; export PATH='{path}' PYTHONPATH='{sources}'; exec {line} >said 2>&1")))
}

fn stop_during_work(program: &Program, stop: Stop, folder: &Path) -> Result<()> {
    let (_redis, script) = prepare(program, folder)?;
    let wait_for_work = || wait_for("the work", || Ok(folder.join("begun").exists()));
    let finish_work = || {
        wait_until(Moment::now().after(REST_OF_WORK));
        fs::write(folder.join("finish"), "")
    };
    if stop == Stop::Alone {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", &script]);
        let mut process = Process::spawn(shell)?;
        let stopped = wait_for_work().and_then(|()| process.signal(Signal::SIGTERM));
        let ended = stopped.and_then(|()| Ok(finish_work()?)).and_then(|()| process.wait_exit());
        if process.exited()?.is_none() {
            // No guardian would end its children.
            for pid in tree_of(process.pid()) {
                kill(pid, Signal::SIGKILL).ok();
            }
        }
        ensure!(ended?.success() && folder.join("finished").exists(), "the work was lost");
        return Ok(());
    }
    let store = LockStore::file()?;
    // A busy machine may need more than the default time to end Celery.
    let options = |identity| store.sidecar(identity).with(&["--drain-timeout", "1m"]);
    let (mut one, _) =
        Sidecar::start_leader(&options("one").with(program.flags).executing(&["/bin/sh", "-c", &script]))?;
    let finished = folder.join("finished").display().to_string();
    let mut two = Sidecar::start_standby(&options("two").executing(&["/usr/bin/test", "-e", &finished]), "one")?;
    wait_for_work()?;
    if stop == Stop::Sigterm {
        one.signal(Signal::SIGTERM)?;
    } else {
        ensure!(one.resign("1m")? == 202);
    }
    finish_work()?;
    ensure!(two.wait_exit()?.success(), "the next leader found the work unfinished\n{}", one.log_tail());
    ensure!(one.wait_for_log("the command has ended")?.contains("code 0"), "{}", one.log_tail());
    Ok(())
}

fn play(program: &Program, stop: Stop) -> Result<()> {
    let folder = TempDir::new()?;
    let result = stop_during_work(program, stop, folder.path());
    figure(&format!("{}, {stop:?}", program.name), if result.is_ok() { "finished" } else { "failed" });
    let said = fs::read_to_string(folder.path().join("said")).unwrap_or_default();
    result.with_context(|| format!("{}, {stop:?}:\n{said}", program.name))
}

#[test]
fn the_same_work_finishes_alone_and_under_exec_on_sigterm_and_resign() -> Result<()> {
    if let Some(name) = ["recipes-python", "redis-server", "supercronic"].iter().find(|it| tools::program(it).is_err())
    {
        return support::skip(&format!("there is no {name}"));
    }
    let mut results = Vec::new();
    for program in &PROGRAMS {
        let row =
            include_str!("../../../docs/exec.md").lines().find(|it| it.starts_with(&format!("| {}", program.name)));
        let flags = if program.flags.is_empty() { "None".to_owned() } else { format!("`{}`", program.flags.join(" ")) };
        ensure!(row.is_some_and(|row| row.contains(&format!("| {flags} |"))), "the manual differs: {row:?}");
        results.extend(std::thread::scope(|scope| {
            let cases = [Stop::Alone, Stop::Sigterm, Stop::Resign].map(|stop| scope.spawn(move || play(program, stop)));
            cases.map(|case| case.join().expect("no case panics"))
        }));
    }
    results.into_iter().collect()
}
