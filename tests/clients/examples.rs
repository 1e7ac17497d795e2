//! The programs of `examples/leader`, `examples/once` and `examples/shards` that use a package, and the one in Rust.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::Signal;

use crate::application::Application;
use crate::jvm::java;
use crate::program::RARELY;
use crate::runner::{Runner, build_go, with_installed};
use crate::step::Timing;
use crate::step::Worker::{A, B};

fn in_each_language(example: &str, test: impl Fn(&mut Application, Runner) -> Result<()> + Sync) -> Result<()> {
    with_installed(&[Runner::Threads, Runner::Node, Runner::Go, Runner::Java], |runners| {
        support::each(runners, |&runner| {
            Application::test(example, Timing::Long, |application| test(application, runner)).context(runner)
        })
    })
}

fn command(runner: Runner, example: &str) -> Result<Command> {
    let extension = match runner {
        Runner::Threads | Runner::Asyncio => "py",
        Runner::Node => "mjs",
        Runner::Java => return java(&(example[..1].to_uppercase() + &example[1..]), None),
        Runner::Go => return build_go("examples", &format!("{example}/{example}.go")).map(Command::new),
    };
    let mut command = runner.command();
    command.arg(format!("{example}.{extension}"));
    Ok(command)
}

#[test]
fn the_leader_examples_work_until_their_replica_resigns() -> Result<()> {
    in_each_language("leader", |application, runner| {
        application.start(A, command(runner, "leader")?)?;
        RARELY.until("two pieces", || Ok(application.stdout.text().starts_with(&"one piece of work\n".repeat(2))))?;
        application.replicas.sidecar(B)?.wait_for(|_, body| body["name"] == "a")?;
        ensure!(application.replicas.sidecar(A)?.resign("10m")? == 202, "a does not lead");
        // No answer expires. So b leads only after the work has returned, and the package has given back.
        application.replicas.sidecar(B)?.wait_until_leading()?;
        ensure!(application.programs[0].process.exited()?.is_none(), "it does not wait for the next hold");
        Ok(())
    })
}

#[test]
fn the_once_examples_run_on_one_of_two_replicas() -> Result<()> {
    in_each_language("once", |application, runner| {
        for worker in [A, B] {
            let exit = application.start(worker, command(runner, "once")?)?.process.wait_exit()?;
            ensure!(exit.success(), "{worker:?} has ended with {exit}");
        }
        ensure!(application.stdout.text() == "the report runs here\n", "not one report");
        Ok(())
    })
}

/// Each shard of the examples has one of them, so a process with any shard serves a tenant.
const TENANTS: usize = 40;

/// The process that has served each tenant last. Fails if a term goes back, or if two processes have had one term.
fn servers(application: &Application) -> Result<BTreeMap<String, u32>> {
    let mut last = BTreeMap::new();
    for line in application.stdout.text().lines() {
        let [tenant, pid, term] = line.split(' ').collect::<Vec<_>>()[..] else { anyhow::bail!("{line:?}") };
        let now: (u64, u32) = (term.parse()?, pid.parse()?);
        let before = last.insert(tenant.to_owned(), now);
        ensure!(before.is_none_or(|before| before == now || before.0 < now.0), "{line} follows {before:?}");
    }
    Ok(last.into_iter().map(|(tenant, (_, pid))| (tenant, pid)).collect())
}

#[test]
fn the_shard_examples_of_all_languages_share_the_tenants_and_hand_them_over() -> Result<()> {
    with_installed(&[Runner::Threads, Runner::Node, Runner::Go], |runners| {
        Application::test("shards", Timing::Long, |application| {
            let wait_for_all = |application: &Application, running: &BTreeSet<u32>| {
                RARELY.until("all processes serve tenants, and each tenant is served", || {
                    let servers = servers(application)?;
                    Ok(servers.len() == TENANTS && servers.into_values().collect::<BTreeSet<_>>() == *running)
                })
            };
            let mut running = BTreeSet::new();
            for (runner, worker) in runners.iter().zip([A, B, A]) {
                running.insert(application.start(worker, command(*runner, "shards")?)?.process.pid());
                wait_for_all(application, &running)?;
            }
            for (at, runner) in runners.iter().enumerate() {
                let program = &mut application.programs[at];
                running.remove(&program.process.pid());
                program.signal(Signal::SIGTERM)?;
                ensure!(program.process.wait_exit()?.success(), "{runner} has failed");
                if !running.is_empty() {
                    wait_for_all(application, &running)?;
                }
            }
            Ok(())
        })
    })
}

mod rust {
    use std::path::Path;

    use super::*;

    /// A piece takes half a second. So work that gets this far has outlasted a response of [`Timing::Short`].
    const RENEWED: u64 = 6;

    /// The term and the number of the newest piece of work. Fails if a piece follows one of a later term.
    fn last_piece(application: &Application) -> Result<(u64, u64)> {
        let mut last = (0, 0);
        for line in application.stdout.text().lines() {
            let Some((term, piece)) = line.trim_start_matches("term ").split_once(": piece ") else { continue };
            let next = (term.parse()?, piece.parse()?);
            ensure!(next.0 >= last.0, "the old leader works after the new one has begun: {line}");
            last = next;
        }
        Ok(last)
    }

    /// Waits until the work of a term above `earlier` has been renewed, and returns that term.
    fn wait_for_work(application: &Application, earlier: u64) -> Result<u64> {
        RARELY.some("the work of a new term outlasts a response", || {
            let (term, piece) = last_piece(application)?;
            Ok((term > earlier && piece >= RENEWED).then_some(term))
        })
    }

    #[test]
    fn the_work_stops_before_another_replica_takes_over_from_a_frozen_sidecar() -> Result<()> {
        let example = Path::new(support::program()).with_file_name("examples/leader");
        ensure!(example.exists(), "{} is missing: scripts/test.sh builds it", example.display());
        Application::test("leader", Timing::Short, |application| {
            application.replicas.name_a_proxy()?;
            application.start(A, Command::new(&example))?;
            let old = wait_for_work(application, 0)?;
            application.start(B, Command::new(&example))?;

            application.replicas.sidecar(A)?.freeze()?;
            wait_for_work(application, old)?;
            RARELY.until("a has dropped its work, and reports its sidecar", || {
                let has_stopped = application.stdout.text().contains(&format!("term {old}: stopped"));
                Ok(has_stopped && application.programs[0].stderr().contains("no response"))
            })?;
            last_piece(application)?;
            application.replicas.check_that_the_proxy_is_unused()
        })
    }
}
