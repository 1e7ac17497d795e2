//! The recipes with a leader's work, which a handover meets in the middle of a long piece.

use std::{fs, thread};

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use support::judged::{Trial, until_judged_blocking};
use support::skip;

use crate::application::Application;
use crate::program::RARELY;
use crate::recipes::{NO_LIBRARIES, has_libraries, python};
use crate::step::Timing;
use crate::step::Worker::{self, A, A2, B};

struct Recipe {
    folder: &'static str,
    /// The file with the function `work`.
    file: &'static str,
    command: &'static str,
}

const FASTAPI: Recipe = Recipe { folder: "recipes/fastapi", file: "app.py", command: "-m uvicorn --port 0 app:app" };
const APSCHEDULER: Recipe = Recipe { folder: "recipes/apscheduler", file: "app.py", command: "app.py" };
const GUNICORN: Recipe = Recipe {
    folder: "recipes/gunicorn",
    file: "app.py",
    command: "-m gunicorn --no-control-socket --workers 1 --bind 127.0.0.1:0 app:app",
};
const DJANGO: Recipe = Recipe {
    folder: "recipes/django",
    file: "shop.py",
    command: "-m gunicorn --no-control-socket --bind 127.0.0.1:0 wsgi:application",
};

/// A text of a recipe, and what replaces it.
type Edit = (&'static str, &'static str);

/// The piece lasts until the test creates a file.
const LONG_PIECE: Edit = (
    "def work() -> None:",
    r#"def work() -> None:
    os.write(1, f"piece: {os.environ['WORKER']} begins\n".encode())
    while not os.path.exists("finish"):
        threading.Event().wait(0.05)
    os.write(1, f"piece: {os.environ['WORKER']} ends\n".encode())"#,
);
/// The connection is opened at its first use and then kept, as in the pool of an async client.
const SHARED_CLIENT: Edit = (
    "async def work_async() -> None:",
    r#"pool = []

async def work_async() -> None:
    if not pool:
        pool.extend(await asyncio.open_connection(*os.environ["BELLWETHER_API"].removeprefix("http://").split(":")))
    pool[1].write(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")
    await pool[0].readuntil(b"}")
    print("piece:", threading.current_thread().name, bellwether.current().index, flush=True)"#,
);

#[derive(Clone, Copy)]
enum Stop {
    Resignation,
    SigtermToBoth,
}

impl Recipe {
    fn test(&self, timing: Timing, edits: &[Edit], test: impl Fn(&mut Application) -> Result<Trial>) -> Result<()> {
        if !has_libraries() {
            return skip(NO_LIBRARIES);
        }
        until_judged_blocking(|| {
            Application::test(self.folder, timing, |application| {
                let path = application.path(self.file);
                for (old, new) in edits {
                    let source = fs::read_to_string(&path)?;
                    ensure!(source.contains(old), "the recipe has no {old:?}");
                    fs::write(&path, source.replace(old, new))?;
                }
                test(application)
            })
        })
    }

    fn start(&self, application: &mut Application, worker: Worker) -> Result<()> {
        let mut command = python(self.command);
        command.env("WORKER", format!("{worker:?}"));
        if self.folder == APSCHEDULER.folder {
            command.env("TICK_SECONDS", "1");
        }
        application.start(worker, command).map(drop)
    }

    /// Stops replica a in a piece, while a process of replica b waits to lead.
    fn stop_in_a_piece(&self, application: &mut Application, stop: Stop) -> Result<()> {
        application.replicas.flags.push("--drain-timeout=10m".to_owned());
        self.start(application, A)?;
        wait_for_piece(application, "A begins")?;
        self.start(application, B)?;
        let standby = application.replicas.sidecar(B)?;
        let refusals = r#"bellwether_http_requests_total{code="503",path="/leader"}"#;
        RARELY.until("replica b asks", || Ok(standby.metric(refusals)? > Some(0.0)))?;
        let leader = application.replicas.sidecar(A)?;
        match stop {
            Stop::Resignation => leader.resign("10m").map(drop),
            Stop::SigtermToBoth => {
                leader.signal(Signal::SIGTERM)?;
                application.programs[0].signal(Signal::SIGTERM)
            }
        }
    }

    fn finishes_its_piece_alone(&self, stop: Stop) -> Result<()> {
        self.test(Timing::Short, &[LONG_PIECE], |application| {
            self.stop_in_a_piece(application, stop)?;
            thread::sleep(3 * Timing::Short.validity());
            fs::write(application.path("finish"), "")?;
            wait_for_piece(application, "B ends")?;
            let log = application.programs[0].stderr();
            if log.contains("not renewed in time") {
                return Ok(Trial::Undecided(log));
            }
            ensure!(pieces(application).iter().take(3).eq(["A begins", "A ends", "B begins"]), "the order is wrong");
            ensure!(!log.contains("has not returned"), "the warning is false");
            if matches!(stop, Stop::SigtermToBoth) {
                application.programs[0].process.wait_exit()?;
                application.replicas.wait_exit(A)?;
            }
            Ok(Trial::Shown)
        })
    }
}

fn pieces(application: &Application) -> Vec<String> {
    application.stdout.text().lines().filter_map(|line| line.strip_prefix("piece: ")).map(str::to_owned).collect()
}

fn wait_for_piece(application: &Application, event: &str) -> Result<()> {
    RARELY.until(event, || Ok(pieces(application).iter().any(|it| it == event)))
}

fn wait_for_log(application: &Application, text: &str) -> Result<Trial> {
    RARELY.until(text, || Ok(application.programs[0].stderr().contains(text)))?;
    Ok(Trial::Shown)
}

#[test]
fn fastapi_finishes_its_piece_alone_after_a_resignation() -> Result<()> {
    FASTAPI.finishes_its_piece_alone(Stop::Resignation)
}

#[test]
fn fastapi_finishes_its_piece_alone_after_sigterm_to_both() -> Result<()> {
    FASTAPI.finishes_its_piece_alone(Stop::SigtermToBoth)
}

#[test]
fn apscheduler_finishes_its_piece_alone_after_a_resignation() -> Result<()> {
    APSCHEDULER.finishes_its_piece_alone(Stop::Resignation)
}

#[test]
fn apscheduler_finishes_its_piece_alone_after_sigterm_to_both() -> Result<()> {
    APSCHEDULER.finishes_its_piece_alone(Stop::SigtermToBoth)
}

#[test]
fn gunicorn_finishes_its_piece_alone_after_sigterm_to_both() -> Result<()> {
    GUNICORN.finishes_its_piece_alone(Stop::SigtermToBoth)
}

#[test]
fn django_finishes_its_piece_alone_after_sigterm_to_both() -> Result<()> {
    DJANGO.finishes_its_piece_alone(Stop::SigtermToBoth)
}

#[test]
fn control_without_a_time_to_stop_two_replicas_of_fastapi_work_at_once() -> Result<()> {
    [Stop::Resignation, Stop::SigtermToBoth].into_iter().try_for_each(|stop| {
        FASTAPI.test(Timing::Short, &[LONG_PIECE, ("stop_within=30", "stop_within=0")], |application| {
            FASTAPI.stop_in_a_piece(application, stop)?;
            wait_for_piece(application, "B begins")?;
            wait_for_log(application, "has not returned in time")
        })
    })
}

#[test]
fn fastapi_s_leader_uses_a_shared_async_client_on_the_loop_of_the_routes() -> Result<()> {
    FASTAPI.test(Timing::Long, &[SHARED_CLIENT], |application| {
        FASTAPI.start(application, A)?;
        RARELY.until("three pieces", || Ok(pieces(application).len() >= 3))?;
        ensure!(pieces(application).iter().all(|it| it == "MainThread 0"), "a piece has run on another loop");
        application.programs[0].signal(Signal::SIGTERM)?;
        wait_for_log(application, "Application shutdown complete")
    })
}

#[test]
fn control_a_shared_async_client_fails_with_a_new_loop_for_each_piece() -> Result<()> {
    let new_loop = ("run_coroutine_threadsafe(work_async(), loop).result()", "run(work_async())");
    FASTAPI.test(Timing::Long, &[SHARED_CLIENT, new_loop], |application| {
        FASTAPI.start(application, A)?;
        wait_for_log(application, "RuntimeError")
    })
}

#[test]
fn apscheduler_runs_in_one_process_of_a_replica_and_again_in_the_next_term() -> Result<()> {
    let with_term = ("        work()", r#"        print("piece:", os.environ["WORKER"], hold.term, flush=True)"#);
    APSCHEDULER.test(Timing::Long, &[with_term], |application| {
        APSCHEDULER.start(application, A)?;
        RARELY.until("a job", || Ok(!pieces(application).is_empty()))?;
        APSCHEDULER.start(application, A2)?;
        RARELY.until("five jobs", || Ok(pieces(application).len() >= 5))?;
        let jobs = pieces(application);
        ensure!(jobs.iter().all(|it| *it == jobs[0]), "two schedulers run");
        application.programs.pop();
        application.replicas.sidecar(A)?.resign("1s")?;
        RARELY.until("a job in the next term", || Ok(pieces(application).last() != jobs.last()))?;
        Ok(Trial::Shown)
    })
}

#[test]
fn control_each_process_runs_a_scheduler_if_the_function_returns_after_the_start() -> Result<()> {
    let edits = [
        LONG_PIECE,
        ("hold.wait()", "pass"),
        ("scheduler.shutdown()", "pass"),
        ("hold.valid()", "True"),
        ("    lead()", "    lead(); stopping.wait()"),
    ];
    APSCHEDULER.test(Timing::Long, &edits, |application| {
        for worker in [A, A2] {
            APSCHEDULER.start(application, worker)?;
            wait_for_piece(application, &format!("{worker:?} begins"))?;
        }
        Ok(Trial::Shown)
    })
}
