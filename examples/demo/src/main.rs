//! `make demo`: three sidecars elect a leader with a real store; break something and watch another take over.
//!
//! On a terminal it shows a live view and takes key presses. With `--scenario`, or without a terminal, it plays one
//! failure unattended, and exits 0 only if the election kept its promises. However it ends, it leaves nothing behind.

mod cluster;
mod keys;
mod log;
mod scenario;
mod screen;
mod statistics;
mod table;
mod terminal;

use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use crate::cluster::{DemoCluster, DemoOptions, Interrupted};
use crate::log::EventLog;
use crate::scenario::Scenario;
use crate::screen::Screen;
use crate::statistics::Statistics;
use anyhow::{Result, ensure};
use bellwether::stores::input::parse_duration;
use clap::Parser;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::flag;
use support::sidecar::Lock;

/// What a shell reports for a program ended by Ctrl-C.
const EXIT_INTERRUPTED: u8 = 130;
/// The time between two trials. It is long enough for all sidecars to renew and register again.
const TRIAL_INTERVAL: Duration = Duration::from_secs(1);

/// Three Bellwether sidecars with a real store, and ways to break them.
#[derive(Debug, Parser)]
struct Arguments {
    /// The sidecars' `--lock`: etcd, queue, lease, postgres or file. The demo starts the server that it needs.
    #[arg(long, value_name = "KIND", default_value = "etcd")]
    lock: Lock,
    /// Break this, unattended, and exit 0 only if the election kept its promise. Default without a terminal: kill.
    #[arg(long, value_enum, value_name = "NAME")]
    scenario: Option<Scenario>,
    /// The sidecars' `--lease-ttl`.
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = |text: &str| parse_duration(text))]
    ttl: Duration,
    /// The sidecars' `--answer-validity`.
    #[arg(long, value_name = "DURATION", default_value = "1s", value_parser = |text: &str| parse_duration(text))]
    answer_validity: Duration,
    /// Play the scenario this often and print how the takeover times are distributed.
    #[arg(long, value_name = "NUMBER", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    trials: u32,
    /// The sidecar's binary. Default: `bellwether` in the folder of this program.
    #[arg(long, value_name = "FILE", env = "BELLWETHER_BIN")]
    binary: Option<PathBuf>,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    match run(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) if error.is::<Interrupted>() => ExitCode::from(EXIT_INTERRUPTED),
        Err(error) => {
            #[expect(clippy::print_stderr, reason = "the last word of a program for people")]
            {
                eprintln!("demo: {error:#}");
            }
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &Arguments) -> Result<()> {
    let options = DemoOptions {
        binary: sidecar_binary(arguments)?,
        lock: arguments.lock,
        ttl: arguments.ttl,
        answer_validity: arguments.answer_validity,
        interrupted: interrupted_by_signals()?,
    };
    match arguments.scenario {
        Some(scenario) => unattended(options, scenario, arguments.trials),
        None if std::io::stdin().is_terminal() && std::io::stdout().is_terminal() => live(options),
        // There is nobody who could press a key.
        None => unattended(options, Scenario::Kill, arguments.trials),
    }
}

/// The first signal ends the demo in order, the second one at once.
fn interrupted_by_signals() -> Result<Arc<AtomicBool>> {
    let interrupted = Arc::new(AtomicBool::new(false));
    for signal in [SIGINT, SIGTERM, SIGHUP] {
        flag::register_conditional_shutdown(signal, i32::from(EXIT_INTERRUPTED), Arc::clone(&interrupted))?;
        flag::register(signal, Arc::clone(&interrupted))?;
    }
    Ok(interrupted)
}

/// `target/debug/bellwether` for `target/debug/demo`.
fn sidecar_binary(arguments: &Arguments) -> Result<PathBuf> {
    let binary = if let Some(binary) = &arguments.binary {
        binary.clone()
    } else {
        let demo = std::env::current_exe()?;
        demo.with_file_name("bellwether")
    };
    ensure!(binary.is_file(), "{} does not exist: run `cargo build`, or set BELLWETHER_BIN", binary.display());
    Ok(binary)
}

fn unattended(options: DemoOptions, scenario: Scenario, trials: u32) -> Result<()> {
    scenario.check_possible_with(options.lock)?;
    let log = EventLog::plain();
    let mut cluster = DemoCluster::start(options, log.clone())?;
    let mut takeovers = Vec::new();
    for trial in 1..=trials {
        if trials > 1 {
            log.add(&format!("--- trial {trial} of {trials}"));
        }
        takeovers.push(scenario::play_and_check(&mut cluster, scenario)?);
        if trial < trials {
            cluster.pause(TRIAL_INTERVAL)?;
        }
    }
    if let Some(statistics) = Statistics::of(&takeovers).filter(|_| trials > 1) {
        log.add(&format!("{} over {trials} trials: {statistics}", scenario.measures()));
    }
    log.add(&format!("PASS {}", scenario.name()));
    Ok(())
}

/// Runs until `q` or a signal. Both are the normal end, not a failure.
fn live(options: DemoOptions) -> Result<()> {
    match play_by_keys(options) {
        Err(error) if error.is::<Interrupted>() => Ok(()),
        ended => ended,
    }
}

fn play_by_keys(options: DemoOptions) -> Result<()> {
    let interrupted = Arc::clone(&options.interrupted);
    let (log, lines) = EventLog::live();
    let mut cluster = DemoCluster::start(options, log.clone())?;
    // The order matters at the end: the screen must restore the terminal before the cluster is stopped.
    let keys = keys::Keys::read(interrupted)?;
    let _screen = Screen::start(cluster.watched().to_vec(), lines)?;
    loop {
        cluster.check_interrupted()?;
        cluster.forget_old_samples();
        let Some(scenario) = keys.next().and_then(Scenario::of_key) else { continue };
        if let Err(refusal) = scenario.check_possible_with(cluster.lock()) {
            log.add(&refusal.to_string());
            continue;
        }
        match scenario::play_and_check(&mut cluster, scenario) {
            Err(error) if !error.is::<Interrupted>() => log.add(&format!("FAILED: {error:#}")),
            result => drop(result?),
        }
    }
}
