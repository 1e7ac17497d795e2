//! `bellwether lock`: runs a command while it holds a lock by name.

mod lock_client;

use std::io::{self, IsTerminal as _};
use std::os::fd::BorrowedFd;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, OptionFuture};
use signal_hook::consts::{SIGHUP, SIGINT};
use signal_hook::low_level::emulate_default_handler;

use self::lock_client::LockAsker;
use super::exec::program_of;
use super::exit::Exit;
use super::output::{fail, print_error};
use super::run::sabotage;
use super::standalone::{StartError, prepare, random};
use crate::locks::{CommandAction, CommandEnd, CommandResult, Grant, Heard, LockCommand, StopTimes};
use crate::settings::environment::ProcessEnvironment;
use crate::settings::{LockConfig, NamedLockFlags};
use crate::signals::{Signal, Signals, caller_ignores_sighup};
use crate::stores::clock;
use crate::stores::input::{ConfigFault, printable};
use crate::work::{Leftovers, StandaloneCommand};

/// The usage line, with what every start needs.
pub const USAGE: &str = "bellwether lock <NAME> [OPTIONS] -- <COMMAND> [ARGUMENTS]…";

/// Examples and exit codes, below the flags.
pub const AFTER_HELP: &str = "\
Waits until it has the lock, runs the command, and releases the lock when all processes of the command have ended. \
Processes that the command leaves behind are stopped. If the lock is lost, the command gets SIGTERM, and its guardian \
kills it before another one can start.

The command gets the standard input but no controlling terminal, and these environment variables: BELLWETHER_TERM and BELLWETHER_EPOCH (for \
fencing), and BELLWETHER_INDEX (which of --of it has).

Exit codes:
  64     the command line or the environment is wrong, or a right or a limit forbids the lock
  75     it did not get the lock within --wait, or has lost it
  126    the command cannot be executed
  127    the command cannot be found
  128+n  signal n ended the command or the wait
  other  the command's exit code

Examples:
  bellwether lock migrate -- ./manage.py migrate
  bellwether lock migrate --namespace shop --election web \\
    --postgres-url postgres://web@db/web -- ./manage.py migrate
  bellwether lock \"import-$customer\" --wait 0s --conflict-exit-code 0 -- ./import \"$customer\"
  bellwether lock backup --of 2 --election web --etcd-endpoints http://etcd-0:2379 -- ./backup";

/// Takes the lock, and runs the command.
///
/// # Errors
/// Every fault of the configuration.
pub async fn run(flags: &NamedLockFlags) -> Result<Exit, Vec<ConfigFault>> {
    let config = LockConfig::parse(flags, &ProcessEnvironment::read())?;
    if let Err(error) = sabotage() {
        return Ok(fail(Exit::Configuration, error));
    }
    for warning in &config.warnings {
        print_error(&format!("warning: {}\n", printable(warning)));
    }
    Ok(match program_of(&config.command) {
        Ok(_) => start(&config).await.unwrap_or_else(|why| fail(Exit::CannotStart, format!("cannot start: {why}"))),
        Err(exit) => exit,
    })
}

async fn start(config: &LockConfig) -> Result<Exit, StartError> {
    let mut signals = prepare()?;
    let (asker, session) = LockAsker::new(config, random()?);
    let mut is_interrupted = false;
    let work = async {
        let result = drive(config, &asker, &mut signals, &mut is_interrupted).await;
        asker.stop();
        result
    };
    let result = session.run_beside(work).await;
    if let (CommandResult::Ended(_), Some(why)) = (&result, asker.failure_of_release()) {
        say(config, &format!("has ended, but its lock may stay taken until it expires: {why}"));
    }
    let exit = exit(config, &asker, result);
    // A shell stops its script after Ctrl-C only if the child has died of it. The first process of a container cannot.
    if is_interrupted && exit == Exit::of_signal(SIGINT) && std::process::id() != 1 {
        emulate_default_handler(SIGINT).ok();
    }
    Ok(exit)
}

/// Does what the state machine orders, until it orders the end.
async fn drive(
    config: &LockConfig,
    asker: &LockAsker,
    signals: &mut Signals,
    is_interrupted: &mut bool,
) -> CommandResult {
    let mut command = LockCommand::new(clock::now(), config.of, config.wait);
    let mut request: Option<LocalBoxFuture<'_, Heard>> = None;
    let mut work: Option<StandaloneCommand> = None;
    loop {
        while let Some(action) = command.poll_action() {
            match (action, &mut work) {
                (CommandAction::Ask(wish), _) => request = Some(asker.ask(wish).boxed_local()),
                (CommandAction::Start(grant, times), _) => {
                    work = start_command(config, &grant, &times, asker.sign_of_life());
                    if work.is_none() {
                        command.on_command_ended(clock::now(), CommandEnd::Exited(126));
                    }
                }
                (CommandAction::Extend(times), Some(work)) => work.extend(&times.until, times.stop_time),
                (CommandAction::Signal(number), Some(work)) => work.signal(number),
                (CommandAction::Stop, Some(work)) => work.stop(),
                (CommandAction::Extend(_) | CommandAction::Signal(_) | CommandAction::Stop, None) => {}
                (CommandAction::Warn(why), _) => say(config, &format!("is not started yet: {why}")),
                // cron would mail this.
                (CommandAction::Waits(why), _) if config.is_in_pod || io::stderr().is_terminal() => {
                    say(config, &format!("waits: {why}"));
                }
                (CommandAction::Waits(_), _) => {}
                (CommandAction::Exit(result), _) => return result,
            }
        }
        // Timers do not run while the machine sleeps. The guardian does not depend on this one.
        let due_in = command.poll_timeout().map(|at| at.since(clock::now().boot).min(Duration::from_secs(1)));
        tokio::select! {
            // A command that has ended in time has not lost its lock, whatever a later reply says.
            biased;
            Some(end) = OptionFuture::from(work.as_mut().map(StandaloneCommand::ended)) => {
                work = None;
                command.on_command_ended(clock::now(), end);
            }
            signal = signals.next() => match (signal, &mut work) {
                // The command gets these signals as it would without bellwether.
                (Signal::Reload | Signal::Other(_), Some(work)) => work.signal(signal.number()),
                (Signal::Stop(number), _) => {
                    *is_interrupted |= number == SIGINT;
                    command.on_stop_signal(clock::now(), number);
                }
                // The terminal has gone, so the command must not start later.
                (Signal::Reload, None) if !caller_ignores_sighup() => command.on_stop_signal(clock::now(), SIGHUP),
                (Signal::Reload | Signal::Other(_), None) => {}
            },
            Some(heard) = OptionFuture::from(request.as_mut()) => {
                request = None;
                command.on_reply(clock::now(), heard);
            }
            Some(()) = OptionFuture::from(due_in.map(tokio::time::sleep)) => command.handle_timeout(clock::now()),
        }
    }
}

fn start_command(
    config: &LockConfig,
    grant: &Grant,
    times: &StopTimes,
    sign_of_life: Option<BorrowedFd<'_>>,
) -> Option<StandaloneCommand> {
    let variables = [
        ("BELLWETHER_TERM", grant.term.token.to_string()),
        ("BELLWETHER_EPOCH", grant.term.epoch.to_string()),
        ("BELLWETHER_INDEX", grant.index.to_string()),
    ];
    let leftovers = Leftovers::AreStopped { sign_of_life };
    let started = StandaloneCommand::start(&config.command, &variables, leftovers, &times.until, times.stop_time);
    started.map_err(|error| print_error(&format!("error: the command cannot be started: {error}\n"))).ok()
}

fn exit(config: &LockConfig, asker: &LockAsker, result: CommandResult) -> Exit {
    let (exit, words) = match (result, config.conflict_exit_code) {
        (CommandResult::Ended(code), _) | (CommandResult::Held(_), Some(code)) => return Exit::Command(code),
        (CommandResult::Signal(number), _) => return Exit::of_signal(number),
        (CommandResult::Held(holder), None) => {
            let others = if config.of > 1 {
                format!(" with the index 0, and all {} are held", config.of)
            } else {
                String::new()
            };
            (Exit::CannotStart, format!("was not started: {holder} holds the lock{others}"))
        }
        (CommandResult::Unknown(why), _) => (Exit::CannotStart, format!("was not started: {why}")),
        (CommandResult::Refused(why), _) => (Exit::Configuration, format!("was not started: {why}")),
        (CommandResult::Lost(why), _) => (Exit::CannotStart, format!("was stopped, because {why}")),
        (CommandResult::NotRenewed(Some(why)), _) => {
            let note = asker.note_of_limit();
            (Exit::CannotStart, format!("was stopped, because its lock could not be kept: {why}{note}"))
        }
        (CommandResult::NotRenewed(None), _) => {
            let why = asker.failure_of_renewal() + &asker.note_of_limit();
            (Exit::CannotStart, format!("was stopped, because its lock was not renewed in time; {why}"))
        }
    };
    say(config, &words);
    exit
}

fn say(config: &LockConfig, words: &str) {
    print_error(&format!("{}\n", printable(&format!("bellwether lock {}: the command {words}", config.name))));
}
