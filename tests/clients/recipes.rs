//! The programs of `examples/recipes`, with their real libraries.

use std::env;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use support::judged::{Trial, until_judged_blocking};
use support::process::children_of;
use support::{skip, tools};

use crate::application::Application;
use crate::program::RARELY;
use crate::runner::{Runner, build_go, with_installed, with_python_package};
use crate::step::Timing;
use crate::step::Worker::{A, A2, B};
use crate::trial::EVERY;

const NO_LIBRARIES: &str = "the libraries of the recipes could not be fetched";

fn has_libraries() -> bool {
    env::var_os("BELLWETHER_RECIPES_NODE").is_some()
}

fn python(arguments: &str) -> Command {
    let mut python = Command::new("recipes-python");
    with_python_package(&mut python).args(arguments.split(' '));
    python
}

fn start_on_both_replicas(application: &mut Application, command: impl Fn() -> Command) -> Result<()> {
    for worker in [A, B] {
        let mut command = command();
        command.env("TICK_SECONDS", EVERY.as_secs().to_string());
        application.start(worker, command)?;
    }
    Ok(())
}

/// The process ids and terms in the lines `<word> <pid> <term>`.
fn printed(application: &Application, word: &str) -> Vec<(i32, u64)> {
    let parse = |line: &str| {
        let (pid, term) = line.strip_prefix(word)?.trim().split_once(' ')?;
        Some((pid.parse().ok()?, term.parse().ok()?))
    };
    application.stdout.text().lines().filter_map(parse).collect()
}

/// Waits for two ticks, and until each other process could have been refused both. A run's term is its time in seconds.
fn each_tick_runs_once(application: &mut Application, processes: u32) -> Result<()> {
    RARELY.until("two ticks", || Ok(printed(application, "tick").len() >= 2))?;
    RARELY.until("the other processes are refused", || {
        let mut refused = 0.0;
        for worker in [A, B] {
            let series = r#"bellwether_http_requests_total{code="409",path="/once/{job}"}"#;
            refused += application.replicas.sidecar(worker)?.metric(series)?.unwrap_or_default();
        }
        Ok(refused >= f64::from(2 * (processes - 1)))
    })?;
    // On a busy machine a start can be late. It is then a new run, but only after half of the interval.
    let ticks = printed(application, "tick");
    let are_apart = |[(_, one), (_, next)]: &[(i32, u64); 2]| one.abs_diff(*next) >= EVERY.as_secs() / 2;
    ensure!(ticks.array_windows().all(are_apart), "a tick has run twice");
    Ok(())
}

#[test]
fn of_six_gunicorn_workers_one_runs_each_tick_and_one_leads_until_it_is_killed() -> Result<()> {
    if !has_libraries() {
        return skip(NO_LIBRARIES);
    }
    until_judged_blocking(|| Application::test("recipes/gunicorn", Timing::Default, six_gunicorn_workers))
}

fn six_gunicorn_workers(application: &mut Application) -> Result<Trial> {
    // Only the answers of the killed worker have to expire.
    application.replicas.flags = ["--lease-ttl=10m", "--answer-validity=6s"].map(str::to_owned).into();
    start_on_both_replicas(application, || python("-m gunicorn --no-control-socket --bind 127.0.0.1:0 app:app"))?;
    let leaders = |application: &Application| {
        let mut leaders = printed(application, "leading");
        leaders.dedup();
        leaders
    };
    // A worker that dies in a run would block the job for its `ttl`.
    RARELY.until("a worker leads, and a tick has ended", || {
        let jobs = application.replicas.sidecar(A)?.request("GET", "/once", &[])?.json();
        Ok(jobs["jobs"][0]["state"] == "ended" && !leaders(application).is_empty())
    })?;
    let before = leaders(application);
    let &[(first, term)] = &*before else { return Ok(Trial::Undecided(format!("several have led: {before:?}"))) };
    let workers: Vec<_> = application.programs.iter().flat_map(|it| children_of(it.process.pid())).collect();
    ensure!(workers.len() == 6 && workers.contains(&Pid::from_raw(first)), "{first} leads, of {workers:?}");
    kill(Pid::from_raw(first), Signal::SIGKILL)?;
    RARELY.until("another worker leads", || Ok(leaders(application).len() > 1))?;
    each_tick_runs_once(application, 6)?;
    let after = leaders(application);
    let &[_, (_, next_term)] = &*after else { return Ok(Trial::Undecided(format!("several have led: {after:?}"))) };
    ensure!(next_term == term, "the workers of a replica have different terms");
    Ok(Trial::Shown)
}

#[test]
fn two_celery_beats_send_each_tick_once() -> Result<()> {
    let Some(redis) = tools::program("redis-server").ok().filter(|_| has_libraries()) else {
        return skip(&format!("{NO_LIBRARIES}, or redis-server"));
    };
    Application::test("recipes/celery", Timing::Long, |application| {
        let (mut broker, socket) = (Command::new(redis), application.path("redis"));
        broker.args(["--port", "0", "--save", "", "--loglevel", "warning", "--unixsocket"]).arg(&socket);
        application.start(A, broker)?;
        RARELY.until("Redis listens", || Ok(socket.exists()))?;
        let celery = |arguments: &str| {
            let mut celery = python(&format!("-m celery --quiet -A tasks {arguments}"));
            celery.env("CELERY_BROKER_URL", format!("redis+socket://{}", socket.display()));
            celery
        };
        application.start(A, celery("worker --pool solo --without-mingle --without-gossip --without-heartbeat"))?;
        start_on_both_replicas(application, || celery("beat"))?;
        each_tick_runs_once(application, 2)
    })
}

#[test]
fn two_processes_with_node_cron_run_each_tick_once() -> Result<()> {
    if !has_libraries() {
        return skip(NO_LIBRARIES);
    }
    let node = || {
        let mut node = Runner::Node.command();
        node.arg("app.mjs");
        node
    };
    with_installed(&[Runner::Node], |_| {
        Application::test("recipes/node-cron", Timing::Long, |application| {
            start_on_both_replicas(application, node)?;
            each_tick_runs_once(application, 2)
        })
    })
}

#[test]
fn two_processes_with_robfig_cron_run_each_tick_once() -> Result<()> {
    with_installed(&[Runner::Go], |_| {
        let program = build_go("examples/recipes/robfig-cron", ".")?;
        Application::test("recipes/robfig-cron", Timing::Long, |application| {
            start_on_both_replicas(application, || Command::new(&program))?;
            each_tick_runs_once(application, 2)
        })
    })
}

#[test]
fn of_three_processes_one_migrates_before_any_serves() -> Result<()> {
    with_installed(&[Runner::Threads], |_| {
        until_judged_blocking(|| Application::test("recipes/migration", Timing::Long, three_migrations))
    })
}

fn three_migrations(application: &mut Application) -> Result<Trial> {
    const LOCK: &str = "/locks/migrate?owner=test";
    // The test holds the lock until all three wait for it, so that they do compete.
    let taken = application.replicas.sidecar(A)?.request("POST", &format!("{LOCK}&valid_for=5m&wait=10s"), &[])?;
    ensure!(taken.status == 200, "{}", taken.text());
    for worker in [A, A2, B] {
        let mut python = Runner::Threads.command();
        python.arg("app.py").env("DATABASE", "shop.db").env_remove("PYTHONUNBUFFERED");
        application.start(worker, python)?;
    }
    for (worker, waiting) in [(A, 2.0), (B, 1.0)] {
        let sidecar = application.replicas.sidecar(worker)?;
        RARELY.until("all wait for the lock", || Ok(sidecar.metric("bellwether_locks_waiting")? >= Some(waiting)))?;
    }
    ensure!(application.stdout.text().is_empty(), "a process has not waited for the lock");
    ensure!(application.replicas.sidecar(A)?.request("DELETE", LOCK, &[])?.status == 204, "the release has failed");
    for program in &mut application.programs {
        let exit = program.process.wait_exit()?;
        if program.stderr().contains("Lost") {
            return Ok(Trial::Undecided(program.stderr()));
        }
        ensure!(exit.success(), "a process has ended with {exit}");
    }
    let text = application.stdout.text();
    let words = text.lines().map(|line| Some(line.split_once(' ')?.0)).collect::<Option<Vec<_>>>();
    let words = words.context("a line has no process id")?;
    ensure!(words == ["migrating", "migrated", "serving", "serving", "serving"], "the order is wrong");
    Ok(Trial::Shown)
}
