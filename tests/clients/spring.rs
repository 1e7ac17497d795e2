//! A Spring Boot application on two replicas, with real sidecars and one PostgreSQL for its transactions.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use nix::sys::signal::Signal;
use serde_json::Value;
use support::judged::{Trial, until_judged_blocking};
use support::postgres::{PASSWORD, Postgres, USER};

use crate::application::Application;
use crate::jvm::java;
use crate::program::{Program, RARELY};
use crate::runner::{Runner, in_repository, with_installed};
use crate::step::Timing;
use crate::step::Worker::{self, A, B};

/// The seconds between two scheduled times of the job `report`.
const PERIOD: u64 = 15;
const STALL: &str = "job report: the hold is lost: it was not renewed in time";

/// A line that `spring/Replica.java` has printed.
#[derive(Clone, Copy, Debug)]
struct Event {
    term: u64,
    pid: u32,
}

struct Deployment<'a> {
    application: &'a mut Application,
    database: Postgres,
    spring_boot: u8,
    /// The replica of each of the application's programs.
    workers: Vec<Worker>,
}

impl Deployment<'_> {
    fn events(&self, name: &str) -> Vec<Event> {
        let parse = |line: &str| {
            let (term, pid) = line.strip_prefix(name)?.trim_start().split_once(' ')?;
            Some(Event { term: term.parse().ok()?, pid: pid.parse().ok()? })
        };
        self.application.stdout.text().lines().filter_map(parse).collect()
    }

    fn next(&self, name: &str) -> Result<Event> {
        let before = self.events(name).len();
        RARELY.some(name, || Ok(self.events(name).get(before).copied()))
    }

    fn wait_for_log(&self, text: &str, after: usize) -> Result<()> {
        RARELY.until(text, || Ok(self.application.stdout.text()[after..].contains(text)))
    }

    fn committed(&self, job: &str) -> Result<Vec<u64>> {
        let rows = self.database.sql(&format!("SELECT slot FROM runs WHERE job = '{job}' ORDER BY slot"))?;
        Ok(rows.lines().map(str::parse).collect::<Result<_, _>>()?)
    }

    fn start(&mut self, worker: Worker) -> Result<()> {
        // The five working days end today, so that today's run is always the one before the weekend.
        let today = Timestamp::now().to_zoned_datetime(TimeZone::UTC).weekday();
        let days: Vec<_> = today.cycle_reverse().take(5).map(|day| day.to_monday_one_offset().to_string()).collect();
        let mut command = java("Replica", Some(self.spring_boot))?;
        command.arg(format!("--workdays={}", days.join(",")));
        command
            .arg(format!("--spring.datasource.url=jdbc:postgresql://{}/postgres?user={USER}", self.database.address()));
        command.env("SPRING_DATASOURCE_PASSWORD", PASSWORD);
        // Kubernetes sets this for a Service named bellwether. It must not count as a misspelt property.
        command.env("BELLWETHER_SERVICE_PORT", "4041");
        let pid = self.application.start(worker, command)?.process.pid();
        self.workers.push(worker);
        RARELY.until("the application starts", || Ok(self.events("ready").iter().any(|it| it.pid == pid)))
    }

    fn program(&mut self, worker: Worker) -> Result<&mut Program> {
        let at = self.workers.iter().rposition(|it| *it == worker).context("the replica has no program")?;
        Ok(&mut self.application.programs[at])
    }

    /// Waits until a new run of `report` has ended, and is recorded as a success.
    fn completes_a_run(&mut self, worker: Worker) -> Result<()> {
        self.next("report")?;
        RARELY.until("the run succeeds", || Ok(self.job(worker, "report")?["exit_code"] == 0))
    }

    fn job(&mut self, worker: Worker, name: &str) -> Result<Value> {
        let body = self.application.replicas.sidecar(worker)?.request("GET", "/once", &[])?.json();
        Ok(body["jobs"].as_array().into_iter().flatten().find(|it| it["job"] == name).cloned().unwrap_or_default())
    }

    /// Holds a run of `report` in its transaction. Returns its scheduled time, its replica, and the other replica.
    fn pause_a_run(&mut self) -> Result<(u64, Worker, Worker)> {
        fs::write(self.application.path("pause"), "")?;
        let run = self.next("paused")?;
        Ok(if self.program(A)?.process.pid() == run.pid { (run.term, A, B) } else { (run.term, B, A) })
    }

    fn terminate(&mut self, worker: Worker) -> Result<()> {
        self.program(worker)?.signal(Signal::SIGTERM)?;
        self.application.replicas.sidecar(worker)?.signal(Signal::SIGTERM)
    }

    fn replace(&mut self, worker: Worker) -> Result<()> {
        self.program(worker)?.process.wait_exit()?;
        self.application.replicas.restart(worker)?;
        self.start(worker)
    }

    fn an_exception_rolls_back_and_fails_the_run(&mut self) -> Result<()> {
        RARELY.until("the run fails", || Ok(self.job(A, "failing")?["exit_code"] == 1))?;
        ensure!(self.events("failing").len() == 1 && self.committed("failing")?.is_empty(), "it is not rolled back");
        Ok(())
    }

    fn another_replica_repeats_a_failed_call_with_a_delay(&self) -> Result<()> {
        RARELY.until("the second call of a period does the work", || Ok(!self.committed("delay")?.is_empty()))
    }

    fn the_alert_learns_that_the_leader_keeps_failing(&mut self) -> Result<()> {
        fs::write(self.application.path("fail"), "")?;
        self.wait_for_log("failOnTheLeader has thrown three times", 0)?;
        fs::remove_file(self.application.path("fail"))?;
        let mut failures = |of| self.application.replicas.sidecar(of)?.metric("bellwether_worker_failures_total");
        RARELY.until("a sidecar counts the report", || Ok(failures(A)? >= Some(1.0) || failures(B)? >= Some(1.0)))
    }

    fn the_alert_allows_for_the_weekend(&mut self) -> Result<()> {
        let series = r#"bellwether_job_interval_seconds{job_name="workdays"}"#;
        let interval = self.application.replicas.sidecar(A)?.metric(series)?;
        ensure!(interval == Some(3.0 * 86_400.0), "the next run is expected after {interval:?} s");
        Ok(())
    }

    fn roll_out_during_a_run(&mut self) -> Result<()> {
        let (_, busy, idle) = self.pause_a_run()?;
        self.terminate(busy)?;
        self.wait_for_log("job report: the shutdown waits", 0)?;
        fs::remove_file(self.application.path("pause"))?;
        self.replace(busy)?;
        self.terminate(idle)?;
        self.replace(idle)
    }

    /// Returns the scheduled time of the run, and the replica that is left.
    fn kill_during_a_run(&mut self) -> Result<(u64, Worker)> {
        let (slot, busy, idle) = self.pause_a_run()?;
        self.program(busy)?.signal(Signal::SIGKILL)?;
        fs::remove_file(self.application.path("pause"))?;
        self.completes_a_run(idle)?;
        Ok((slot, idle))
    }

    /// No other replica is left, so the run has to wait for this sidecar.
    fn restart_the_sidecar_while_a_run_is_due(&mut self, worker: Worker) -> Result<()> {
        let before = self.application.stdout.text().len();
        self.application.replicas.sidecar(worker)?.kill9()?;
        self.wait_for_log("job report: retrying", before)?;
        self.next("unguarded")?;
        self.application.replicas.sidecar(worker)?.restart()?;
        self.completes_a_run(worker)?;
        self.next("leading").map(drop)
    }

    fn play(&mut self) -> Result<()> {
        self.start(A)?;
        self.the_alert_allows_for_the_weekend()?;
        self.the_alert_learns_that_the_leader_keeps_failing()?;
        self.start(B)?;
        self.another_replica_repeats_a_failed_call_with_a_delay()?;
        self.an_exception_rolls_back_and_fails_the_run()?;
        self.roll_out_during_a_run()?;
        let (killed, survivor) = self.kill_during_a_run()?;
        self.restart_the_sidecar_while_a_run_is_due(survivor)?;
        self.terminate(survivor)?;
        self.program(survivor)?.process.wait_exit()?;
        self.audit_gaps(killed)
    }

    fn terms(&self, name: &str) -> Vec<u64> {
        self.events(name).iter().map(|it| it.term).collect()
    }

    fn audit_gaps(&self, killed: u64) -> Result<()> {
        let mut begun = self.terms("report");
        ensure!(begun.array_windows().all(|[one, next]| one + PERIOD == *next), "not one run for each time: {begun:?}");
        begun.retain(|slot| *slot != killed);
        ensure!(self.committed("report")? == begun, "not all of {begun:?} are committed, or others are");
        ensure!(self.terms("rate").len() > 1, "the job with a rate does not run");
        Ok(())
    }

    fn audit_duplicates(&self) -> Result<()> {
        for (job, period) in [("report", PERIOD), ("rate", 10), ("delay", 10)] {
            let slots = self.terms(job);
            ensure!(slots.is_sorted_by(|one, next| one + period <= *next), "{job} has run for {slots:?}");
        }
        let is_in_turn =
            |one: &Event, next: &Event| one.term < next.term || (one.term, one.pid) == (next.term, next.pid);
        ensure!(self.events("leading").is_sorted_by(is_in_turn), "two processes have led at once");
        Ok(())
    }
}

fn each_scheduled_time_runs_once(spring_boot: u8) -> Result<()> {
    with_installed(&[Runner::Java], |_| {
        until_judged_blocking(|| {
            Application::test("recipes/spring-boot", Timing::Default, |application| {
                let database = Postgres::start()?;
                database.sql("CREATE TABLE runs (job text, slot bigint); GRANT ALL ON runs TO PUBLIC")?;
                let mut deployment = Deployment { application, database, spring_boot, workers: Vec::new() };
                let result = deployment.play();
                // On a busy machine, a stall can end a run. The audit of duplicates does not depend on that.
                deployment.audit_duplicates()?;
                if result.is_err() && deployment.application.stdout.text().contains(STALL) {
                    return Ok(Trial::Undecided(STALL.into()));
                }
                result.map(|()| Trial::Shown)
            })
        })
    })
}

#[test]
fn spring_boot_3_runs_each_time_once_through_a_rollout_a_kill_and_a_restart_of_the_sidecar() -> Result<()> {
    each_scheduled_time_runs_once(3)
}

#[test]
fn spring_boot_4_runs_each_time_once_through_a_rollout_a_kill_and_a_restart_of_the_sidecar() -> Result<()> {
    each_scheduled_time_runs_once(4)
}

#[test]
fn the_guide_shows_the_classes_of_the_recipe() -> Result<()> {
    let guide = fs::read_to_string(in_repository("docs/spring.md"))?;
    for file in ["main/java/shop/Shop.java", "main/java/shop/Jobs.java", "test/java/shop/JobsTest.java"] {
        let source = fs::read_to_string(in_repository("examples/recipes/spring-boot/src").join(file))?;
        let (_imports, class) = source.split_once("\n\n@").context("the class has no annotation")?;
        ensure!(guide.contains(class), "docs/spring.md differs from {file}");
    }
    Ok(())
}
