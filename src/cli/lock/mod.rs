//! `bellwether lock`: runs a command while it holds a named lock.

mod causes;
mod lock_client;

use std::io::{self, IsTerminal as _};

use bellwether_locks::{CommandNotice, CommandReply, CommandResult, Grant, LockCommand, RequestKind};
use bellwether_process::clock;
use bellwether_process::input::{ConfigFault, printable};
use bellwether_supervisor::{CommandAdapter, StandaloneCommand, supervise};
use bellwether_types::command::{CommandEnd, StopTimes};
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;

use self::lock_client::LockAsker;
use super::exec::program_of;
use super::exit::Exit;
use super::output::{fail, print_error};
use super::run::sabotage;
use super::standalone::{StartError, finish, prepare, random, timed_out};
use crate::settings::environment::ProcessEnvironment;
use crate::settings::{LockConfig, NamedLockFlags};
use crate::stores::child_environment;

/// The usage line, with what every start needs.
pub const USAGE: &str = "bellwether lock <NAME> [OPTIONS] -- <COMMAND> [ARGUMENTS]…";

/// Examples and exit codes, below the flags.
pub const AFTER_HELP: &str = "\
bellwether lock waits until it has acquired the named lock, runs the command, and releases the lock when all of the \
command's processes have exited. Background processes that outlive the command are stopped after 5s. Exit code 0 then \
becomes 75, unless they are daemons with a session of their own. If the lock is lost, the command gets \
SIGTERM, and a watchdog process kills it before the next holder can start.

Signals are forwarded to the command's process group, and bellwether waits until the command has exited. A second \
SIGTERM stops the command as if the lock were lost, and a third makes bellwether exit at once. After --max-run, the \
command gets SIGTERM, and SIGKILL 10s later. A child process that should finish after SIGTERM needs its own process \
group, for example from setsid.

The command inherits standard input, but has no controlling terminal. It gets the environment variables \
BELLWETHER_TERM and BELLWETHER_EPOCH (together the fencing token), and BELLWETHER_INDEX (a number that tells \
concurrent holders apart if you use --of).

Exit codes:
  64     A flag or an environment variable is invalid, a permission in the store is missing, or the
         lock would exceed a limit.
  75     The lock was not acquired within --wait, or was lost while the command ran, or a
         background process of the command had to be stopped.
  124    The command was stopped because it reached --max-run.
  126    The command cannot be executed.
  127    The command was not found.
  128+n  Signal n ended the command, or ended bellwether while it was waiting.
  other  The command exited with this code.

Examples:
  bellwether lock migrate -- ./manage.py migrate
  bellwether lock migrate --namespace shop --election web \\
    --postgres-url 'postgres://web@db/web?schema=bellwether' \\
    -- ./manage.py migrate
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
    let work = async {
        let command = LockCommand::new(clock::now(), config.of, config.wait, config.max_run);
        let ended = supervise(command, &LockAdapter { config, asker: &asker }, &mut signals).await;
        asker.stop();
        ended
    };
    Ok(finish(session.run_beside(work).await, |result| exit(config, &asker, result)))
}

struct LockAdapter<'a> {
    config: &'a LockConfig,
    asker: &'a LockAsker,
}

impl CommandAdapter<LockCommand> for LockAdapter<'_> {
    fn ask<'a>(&'a self, _: &LockCommand, kind: RequestKind) -> LocalBoxFuture<'a, CommandReply> {
        self.asker.ask(kind).boxed_local()
    }

    fn start(&self, grant: Grant, times: &StopTimes) -> io::Result<StandaloneCommand> {
        let variables = [
            ("BELLWETHER_TERM", grant.term.token.to_string()),
            ("BELLWETHER_EPOCH", grant.term.epoch.to_string()),
            ("BELLWETHER_INDEX", grant.index.to_string()),
        ];
        StandaloneCommand::start(
            &self.config.command,
            &child_environment().with(variables),
            self.asker.sign_of_life(),
            times,
        )
    }

    fn ended(&self, end: CommandEnd) -> CommandEnd {
        end
    }

    fn tell(&self, notice: CommandNotice) {
        match notice {
            CommandNotice::Trouble(why) => say(self.config, &format!("is not started yet: {why}")),
            CommandNotice::Waits(why) if self.config.is_in_pod || io::stderr().is_terminal() => {
                say(self.config, &format!("waits: {why}"));
            }
            // cron would mail this.
            CommandNotice::Waits(_) => {}
            CommandNotice::TimedOut => say(self.config, &timed_out(self.config.max_run)),
        }
    }

    fn say(&self, words: &str) {
        say(self.config, words);
    }
}

fn exit(config: &LockConfig, asker: &LockAsker, result: CommandResult) -> Exit {
    if let (CommandResult::Ended(_), Some(why)) = (&result, asker.failure_of_release()) {
        say(config, &format!("has ended, but its lock may stay taken until it expires: {why}"));
    }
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
