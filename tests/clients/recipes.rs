//! The programs of `examples/recipes`, with their real libraries.

use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;
use std::{env, fs, thread};

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;
use support::http::HttpClient;
use support::judged::{Trial, until_judged_blocking};
use support::ports::free_loopback_address;
use support::process::children_of;
use support::{skip, tools};

use crate::application::Application;
use crate::program::RARELY;
use crate::runner::{Runner, build_go, with_installed, with_python_package};
use crate::step::Timing;
use crate::step::Worker::{self, A, A2, B};
use crate::trial::EVERY;

pub const NO_LIBRARIES: &str = "the libraries of the recipes could not be fetched";
const CELERY: &str = "-m celery --quiet -A tasks";

pub fn has_libraries() -> bool {
    env::var_os("BELLWETHER_RECIPES_NODE").is_some()
}

pub fn python(arguments: &str) -> Command {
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
        Ok(last_run(application, "tick")?["state"] == "ended" && !leaders(application).is_empty())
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

/// Starts Redis as the first program and a worker as the second. `test` gets the way to more of Python's commands.
fn with_celery(test: impl FnOnce(&mut Application, &dyn Fn(&str) -> Command) -> Result<()>) -> Result<()> {
    let Some(redis) = tools::program("redis-server").ok().filter(|_| has_libraries()) else {
        return skip(&format!("{NO_LIBRARIES}, or redis-server"));
    };
    Application::test("recipes/celery", Timing::Long, |application| {
        let (mut broker, socket) = (Command::new(redis), application.path("redis"));
        broker.args(["--port", "0", "--save", "", "--loglevel", "warning", "--unixsocket"]).arg(&socket);
        application.start(A, broker)?;
        RARELY.until("Redis listens", || Ok(socket.exists()))?;
        let with_broker = |arguments: &str| {
            let mut python = python(arguments);
            python.env("CELERY_BROKER_URL", format!("redis+socket://{}", socket.display()));
            python
        };
        let worker = "worker --pool solo --without-mingle --without-gossip --without-heartbeat";
        application.start(A, with_broker(&format!("{CELERY} {worker}")))?;
        test(application, &with_broker)
    })
}

/// The last run of a job, or null.
fn last_run(application: &mut Application, job: &str) -> Result<Value> {
    let jobs = application.replicas.sidecar(A)?.request("GET", "/once", &[])?.json();
    Ok(jobs["jobs"].as_array().into_iter().flatten().find(|run| run["job"] == job).cloned().unwrap_or_default())
}

#[test]
fn two_celery_beats_send_each_tick_once_and_sigterm_in_a_sending_loses_it() -> Result<()> {
    with_celery(|application, python| {
        start_on_both_replicas(application, || python(&format!("{CELERY} beat")))?;
        each_tick_runs_once(application, 2)?;
        let mut sent = Value::Null;
        RARELY.until("the sending has ended", || {
            sent = last_run(application, "tick")?;
            Ok(sent["state"] == "ended")
        })?;
        application.programs[0].signal(Signal::SIGSTOP)?;
        RARELY.until("a sending waits for Redis", || {
            let run = last_run(application, "tick")?;
            Ok(run["state"] == "running" && run["run"] != sent["run"])
        })?;
        // Beat's handler raises SystemExit without a code.
        for beat in &mut application.programs[2..] {
            beat.signal(Signal::SIGTERM)?;
        }
        RARELY.until("the run is over", || Ok(last_run(application, "tick")?["state"] != "running"))?;
        let run = last_run(application, "tick")?;
        ensure!(run["state"] == "lost", "{run}");
        Ok(())
    })
}

#[test]
fn celery_s_retry_repeats_a_failed_report_and_again_repeats_it_on_the_other_replica() -> Result<()> {
    with_celery(|application, python| {
        let report = application.path("reports/latest.txt");
        application.start(B, python(&format!("{CELERY} call tasks.report")))?;
        RARELY.until("the report has failed", || Ok(last_run(application, "report")?["exit_code"] == 1))?;
        fs::create_dir(application.path("reports"))?;
        RARELY.until("a retry has succeeded", || Ok(last_run(application, "report")?["exit_code"] == 0))?;
        fs::remove_file(&report)?;
        let mut again = python("-c");
        again.arg("import tasks; tasks.write_report.again()");
        let exit = application.start(B, again)?.process.wait_exit()?;
        ensure!(exit.success() && report.exists(), "again has not run the report: {exit}");
        Ok(())
    })
}

fn has_led(application: &Application, pid: u32) -> bool {
    printed(application, "leading").iter().any(|&(leader, _)| leader == pid.cast_signed())
}

#[test]
fn fastapi_logs_the_error_of_the_leader_s_work_and_the_other_replica_takes_over() -> Result<()> {
    if !has_libraries() {
        return skip(NO_LIBRARIES);
    }
    Application::test("recipes/fastapi", Timing::Long, |application| {
        let start = |application: &mut Application, worker: Worker| {
            fs::create_dir(application.path(worker.replica()))?;
            let mut uvicorn = python("-m uvicorn --port 0 app:app");
            uvicorn.env("INBOX", worker.replica());
            anyhow::Ok(application.start(worker, uvicorn)?.process.pid())
        };
        let first = start(application, A)?;
        RARELY.until("the first replica leads", || Ok(has_led(application, first)))?;
        let second = start(application, B)?;
        fs::remove_dir(application.path(A.replica()))?;
        RARELY.until("the second replica leads", || Ok(has_led(application, second)))?;
        let log = application.programs[0].stderr();
        ensure!(log.contains("the work has failed") && log.contains("FileNotFoundError"), "the log lacks the error");
        ensure!(application.programs[0].process.exited()?.is_none(), "the first server has ended");
        // The lifespan ends a leader and a standby.
        for server in &mut application.programs {
            server.signal(Signal::SIGTERM)?;
            server.process.wait_exit()?;
            ensure!(server.stderr().contains("Application shutdown complete"), "a lifespan has not ended");
        }
        Ok(())
    })
}

/// Says at each commit whether the lock is held: in the recipe's view, and in the same view with `ATOMIC_REQUESTS`.
const COMMITS: &str = r#"
import bellwether, shop
from django.db import connection
from django.test import Client

def commit(commit=connection.commit):
    try:
        with bellwether.lock("invoices", wait=0):
            print("commit after the release")
    except bellwether.Busy:
        print("commit under the lock")
    commit()

connection.commit = commit
Client().post("/invoices", SERVER_NAME="localhost")
del shop.new_invoice._non_atomic_requests
Client().post("/invoices", SERVER_NAME="localhost")
"#;

/// Settings with an application that starts the leader's thread where the recipe says not to.
const EARLY: &str = r#"
from django.apps import AppConfig
from settings import *

INSTALLED_APPS = ["early.Early"]

class Early(AppConfig):
    name = "early"

    def ready(self):
        import shop
        shop.start_leading()
"#;

/// Returns the address, and the process id of the reloader's parent.
fn runserver(application: &mut Application, worker: Worker, settings: &str) -> Result<(SocketAddr, u32)> {
    let address = free_loopback_address()?;
    let server = python(&format!("manage.py runserver --settings {settings} {address}"));
    Ok((address, application.start(worker, server)?.process.pid()))
}

fn new_invoices(server: SocketAddr, count: usize) -> Result<Vec<u32>> {
    // As long as any wait of a test.
    let mut client = HttpClient::new(server, Duration::from_secs(90));
    RARELY.until("Django listens", || Ok(client.connect().is_ok()))?;
    let new_invoice = |_| {
        let text = client.request("POST", "/invoices", &[])?.text();
        text.parse().context(text)
    };
    (0..count).map(new_invoice).collect()
}

#[test]
fn django_commits_under_the_lock_and_leads_in_a_process_that_serves() -> Result<()> {
    if !has_libraries() {
        return skip(NO_LIBRARIES);
    }
    Application::test("recipes/django", Timing::Long, |application| {
        let servers = [runserver(application, A, "settings")?, runserver(application, B, "settings")?];
        let clients = servers.map(|(address, _)| thread::spawn(move || new_invoices(address, 20)));
        let answers = clients.map(|client| client.join().expect("a client returns its errors"));
        let mut numbers = answers.into_iter().collect::<Result<Vec<_>>>()?.concat();
        numbers.sort_unstable();
        ensure!(numbers.iter().copied().eq(1..=40), "the invoices have the numbers {numbers:?}");
        let mut children = servers.iter().flat_map(|&(_, parent)| children_of(parent));
        RARELY.until("a process leads", || Ok(!printed(application, "leading").is_empty()))?;
        ensure!(children.any(|child| has_led(application, child.as_raw().cast_unsigned())), "a parent leads");

        let mut commits = python("manage.py shell --command");
        commits.arg(format!("exec({COMMITS:?}, {{}})"));
        ensure!(application.start(A, commits)?.process.wait_exit()?.success(), "the requests have failed");
        let text = application.stdout.text();
        let commits: Vec<_> = text.lines().filter(|line| line.starts_with("commit")).collect();
        ensure!(commits == ["commit under the lock", "commit after the release"], "{commits:?}");
        Ok(())
    })
}

#[test]
fn control_the_parent_of_django_s_reloader_leads_if_ready_starts_the_thread() -> Result<()> {
    if !has_libraries() {
        return skip(NO_LIBRARIES);
    }
    until_judged_blocking(|| {
        Application::test("recipes/django", Timing::Long, |application| {
            fs::write(application.path("early.py"), EARLY)?;
            application.replicas.sidecar(A)?.wait_until_leading()?;
            let (_, parent) = runserver(application, A, "early")?;
            RARELY.until("a process leads", || Ok(!printed(application, "leading").is_empty()))?;
            let is_parent = has_led(application, parent);
            Ok(if is_parent { Trial::Shown } else { Trial::Undecided("the child has asked first".to_owned()) })
        })
    })
}

/// Counts the open connections at each new one. It keeps them all, so that the garbage collector closes none.
const CONNECTIONS: &str = r"
import tenants
from django.db.backends.signals import connection_created

opened, counts = [], []

def count(connection, **_):
    opened.append(connection)
    counts.append(sum(it.connection is not None for it in list(opened)))
    if len(opened) >= 256:
        tenants.stopping.set()

connection_created.connect(count)
tenants.serve_tenants()
assert len(opened) >= 256 and max(counts) <= 4, counts
";

#[test]
fn django_serves_256_shards_with_four_connections_at_a_time() -> Result<()> {
    if !has_libraries() {
        return skip(NO_LIBRARIES);
    }
    Application::test("recipes/django", Timing::Long, |application| {
        let mut rounds = python("-c");
        rounds.arg(CONNECTIONS);
        let exit = application.start(A, rounds)?.process.wait_exit()?;
        ensure!(exit.success(), "the rounds have ended with {exit}");
        Ok(())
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
