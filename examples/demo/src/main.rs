//! `make demo`: three replicas of an application work one at a time; break the leader and watch another continue.
//!
//! On a terminal it shows a live view and takes key presses. With `--scenario`, or without a terminal, it plays one
//! failure unattended, and exits 0 only if the election kept its promises. However it ends, it leaves nothing behind.

mod application;
mod cluster;
mod invoices;
mod keys;
mod log;
mod scenario;
mod screen;
mod shard_board;
mod shards;
mod statistics;
mod table;
mod terminal;
mod text;

use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use crate::application::Application;
use crate::cluster::{DemoCluster, DemoOptions, Interrupted};
use crate::log::EventLog;
use crate::scenario::Scenario;
use crate::screen::Screen;
use crate::statistics::Statistics;
use crate::text::{WIDTH, introduction, wrap};
use anyhow::{Result, ensure};
use bellwether_process::input::parse_duration;
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Parser, Subcommand, ValueEnum};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::flag;
use support::sidecar::Lock;

/// What a shell reports for a program ended by Ctrl-C.
const EXIT_INTERRUPTED: u8 = 130;
/// What clap returns for wrong arguments.
const EXIT_USAGE: u8 = 2;
/// Short, so that nobody has to wait long for a failover.
const TTL: Duration = Duration::from_secs(5);
/// What the manual recommends.
const TTL_WITH_DEPUTY: Duration = Duration::from_secs(15);
/// How long a single trial shows the undisturbed work, before the fault and after the repair.
const WORK_SHOWN: Duration = Duration::from_millis(1500);
/// The time between two trials. It is long enough for all sidecars to renew and register again.
const TRIAL_INTERVAL: Duration = Duration::from_secs(1);

/// Three copies of an application, each with a Bellwether process as its sidecar, and ways to break the leader.
#[derive(Debug, Parser)]
#[command(max_term_width = WIDTH, disable_help_subcommand = true)]
struct Arguments {
    /// The sidecars' `--lock`: file, postgres, lease, etcd or queue. The demo starts the server that it needs.
    #[arg(long, value_name = "KIND", default_value = "file")]
    lock: Lock,
    /// Play this, unattended, and fail if no replica takes over, or if two lead or do the same work at once. Default
    /// without a terminal: kill.
    #[arg(long, value_name = "NAME", value_parser = Play::parser())]
    scenario: Option<Play>,
    /// The sidecars' `--lease-ttl`: how long the lock stays if its holder does not renew it. Default: 5s, and 15s with
    /// --failover-time.
    #[arg(long, value_name = "DURATION", value_parser = |text: &str| parse_duration(text))]
    ttl: Option<Duration>,
    /// The sidecars' `--failover-time`: another replica, the deputy, frees the lock of a leader that is silent for so long.
    #[arg(long, value_name = "DURATION", value_parser = |text: &str| parse_duration(text))]
    failover_time: Option<Duration>,
    /// The sidecars' `--answer-validity`: how long their yes is valid.
    #[arg(long, value_name = "DURATION", default_value = "1s", value_parser = |text: &str| parse_duration(text))]
    answer_validity: Duration,
    /// Play the scenario this often and print how the takeover times are distributed.
    #[arg(long, value_name = "NUMBER", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    trials: u32,
    /// The sidecar's binary. Default: `bellwether` in the folder of this program.
    #[arg(long, value_name = "FILE", env = "BELLWETHER_BIN")]
    binary: Option<PathBuf>,
    #[command(subcommand)]
    part: Option<Part>,
}

/// A value of `--scenario`.
#[derive(Clone, Copy, Debug)]
enum Play {
    Fault(Scenario),
    Shards,
}

impl Play {
    fn parser() -> impl TypedValueParser<Value = Self> {
        let faults = Scenario::value_variants().iter().filter_map(ValueEnum::to_possible_value);
        let shards = PossibleValue::new("shards").help("All replicas work, and shards move as they come and go");
        PossibleValuesParser::new(faults.chain([shards]))
            .map(|name| Scenario::from_str(&name, false).map_or(Self::Shards, Self::Fault))
    }
}

/// The demo starts its own program again for these.
#[derive(Debug, Subcommand)]
enum Part {
    #[command(hide = true)]
    Application(Application),
}

fn main() -> ExitCode {
    let arguments = match Arguments::try_parse() {
        Ok(arguments) => arguments,
        Err(error) if error.use_stderr() => return fail(&error.to_string(), ExitCode::from(EXIT_USAGE)),
        Err(help) => help.exit(),
    };
    match run(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) if error.is::<Interrupted>() => ExitCode::from(EXIT_INTERRUPTED),
        Err(error) => fail(&format!("demo: {error:#}"), ExitCode::FAILURE),
    }
}

#[expect(clippy::print_stderr, reason = "the last word of a program for people")]
fn fail(why: &str, code: ExitCode) -> ExitCode {
    eprintln!("{}", wrap(why, WIDTH).join("\n"));
    code
}

fn run(arguments: &Arguments) -> Result<()> {
    if let Some(Part::Application(application)) = &arguments.part {
        return application.run();
    }
    ensure!(
        arguments.failover_time.is_none() || !matches!(arguments.lock, Lock::File | Lock::Queue),
        "This lock cannot have a deputy. Try LOCK=etcd, LOCK=postgres or LOCK=lease."
    );
    let options = DemoOptions {
        binary: sidecar_binary(arguments)?,
        lock: arguments.lock,
        ttl: arguments.ttl.unwrap_or(if arguments.failover_time.is_some() { TTL_WITH_DEPUTY } else { TTL }),
        failover_time: arguments.failover_time,
        answer_validity: arguments.answer_validity,
        interrupted: interrupted_by_signals()?,
    };
    match arguments.scenario {
        Some(Play::Fault(scenario)) => unattended(options, scenario, arguments.trials),
        Some(Play::Shards) => {
            ensure!(arguments.trials == 1, "The scenario shards has no --trials. Try: make bench ARGS='--only shards'");
            ensure!(options.failover_time.is_none(), "Shards have no deputy. Leave --failover-time out.");
            shards::play_and_check(&options)
        }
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
    let log = EventLog::plain(&introduction(options.lock, options.ttl, options.failover_time), trials == 1);
    let mut cluster = DemoCluster::start(options, log.clone())?;
    let mut takeovers = Vec::new();
    for trial in 1..=trials {
        if trials > 1 {
            log.add(&format!("--- trial {trial} of {trials}"));
        } else {
            cluster.pause(WORK_SHOWN)?;
        }
        takeovers.push(scenario::play_and_check(&mut cluster, scenario)?);
        cluster.pause(if trials > 1 { TRIAL_INTERVAL } else { WORK_SHOWN })?;
    }
    cluster.check_invoices()?;
    // No invoice may be printed after the result.
    drop(cluster);
    if let Some(statistics) = Statistics::of(&takeovers).filter(|_| trials > 1) {
        log.add(&format!("{}, in {trials} trials:\n{statistics}", scenario.measures()));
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
    let _screen = Screen::start(&cluster, lines)?;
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
