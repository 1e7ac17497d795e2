//! The command line: one file per subcommand.

/// How settings are read: a part of the help of `run` and `exec`.
macro_rules! about_settings {
    () => {
        "\
You can set every flag through its environment variable. A flag overrides the variable, and an empty variable counts \
as not set. A misspelt variable is an error if it would have decided which lock is used, and otherwise a warning.

Bellwether strips spaces, newlines, a byte-order mark and one pair of quotes from around a value, because docker \
--env-file and Secrets made from files leave them in. In --election, --namespace, --lock-key and --lease-name, such \
characters are an error instead, as is a # next to a space, because replicas with slightly different names would each \
elect a leader. Commands are used unchanged, and a password loses only its trailing newlines."
    };
}

mod advice;
mod ask;
mod check;
mod copy_binary;
mod exec;
mod exit;
mod force_release;
mod guard;
mod lock;
mod once;
mod output;
mod probe;
mod resign;
mod run;
mod running_sidecar;
mod short_help;
mod sidecar_client;
mod standalone;
mod status;
mod variables;

use std::ffi::OsString;
use std::future::Future;

use bellwether_process::input::{ConfigFault, VariableNames, printable, variable};
use bellwether_process::signals::block_sigcont;
use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

pub use exit::Exit;

use crate::settings::{ForceReleaseFlags, NamedLockFlags, OnceFlags, RunFlags, StatusFlags};
use crate::telemetry::outlet::wait_for_readers;
use check::CheckArguments;
use copy_binary::CopyBinaryFlags;
use exec::ExecFlags;
use guard::GuardFlags;
use output::{fail, print, print_error};
use probe::ProbeFlags;
use resign::ResignFlags;

/// Lines of help are no longer than this, however wide the terminal is.
const HELP_WIDTH: usize = 120;

/// Leader election for the replicas of an application.
///
/// Each replica runs Bellwether as a sidecar, and the sidecars compete for a leader lock in etcd, a Kubernetes Lease,
/// PostgreSQL or a file. To find out whether it is the leader, the application requests http://localhost:4040/leader.
/// Status 200 means that it leads. Any other status, or no response, means that it does not.
#[expect(clippy::doc_markdown, reason = "this comment is shown on a terminal")]
#[derive(Parser)]
#[command(name = "bellwether", version, max_term_width = HELP_WIDTH, subcommand_required = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Run the sidecar: join a leader election and tell the application whether it leads
    #[command(after_help = run::AFTER_HELP, override_usage = run::USAGE)]
    Run(Box<RunFlags>),
    /// Join a leader election and run a command only while this replica is the leader
    #[command(after_help = exec::AFTER_HELP, override_usage = exec::USAGE)]
    Exec(Box<ExecFlags>),
    /// Run a scheduled job on only one of the machines that invoke it, for example from cron
    #[command(after_help = once::AFTER_HELP, override_usage = once::USAGE)]
    Once(Box<OnceFlags>),
    /// Run a command while holding a named lock (a distributed lock)
    #[command(after_help = lock::AFTER_HELP, override_usage = lock::USAGE)]
    Lock(Box<NamedLockFlags>),
    /// Test a sidecar's set-up: its settings, the store, its permissions and the health check
    ///
    /// The command takes the flags and variables of bellwether run, or with a command after -- those of bellwether exec. It
    /// prints one line for each thing that it has tried. It changes no election, leaves nothing in the store, and can run beside the sidecar.
    #[command(after_help = check::AFTER_HELP, override_usage = check::USAGE)]
    Check(Box<CheckArguments>),
    /// Show the leader, how long it has led, and the standbys
    ///
    /// The status comes from a running sidecar, or directly from the store, where nothing is changed. If you pass
    /// --election, --namespace or --lock, the sidecar's settings must match them.
    #[command(after_help = status::AFTER_HELP)]
    Status(Box<StatusFlags>),
    /// Make the leader's sidecar step down, so that another replica takes over (switchover)
    #[command(after_help = resign::AFTER_HELP)]
    Resign(Box<ResignFlags>),
    /// Release the leader lock of a dead leader, instead of waiting for its lease to expire
    ///
    /// You assert that this leader and its work are dead. If the leader is only partitioned or paused, two leaders will
    /// act at once (split brain). The command first watches the lock, and refuses if the leader shows a sign of life.
    #[command(after_help = force_release::AFTER_HELP)]
    ForceRelease(Box<ForceReleaseFlags>),
    /// Check whether a sidecar is alive, ready or the leader; the exit code gives the result
    #[command(after_help = probe::AFTER_HELP)]
    Probe(Box<ProbeFlags>),
    /// Copy this binary into a directory, so that another container can run bellwether exec
    #[command(after_help = copy_binary::AFTER_HELP)]
    CopyBinary(CopyBinaryFlags),
    /// Print the version, like --version
    #[command(hide = true)]
    Version,
    /// The guardian of one run of a command, started by bellwether itself
    #[command(hide = true)]
    Guard(GuardFlags),
}

/// Runs the command that the arguments name.
#[must_use]
pub fn main(arguments: impl IntoIterator<Item = OsString>) -> Exit {
    let arguments = with_subcommand(arguments.into_iter().collect());
    let exit = run_subcommand(&arguments);
    wait_for_readers();
    exit
}

fn run_subcommand(arguments: &[OsString]) -> Exit {
    let matches = match command().try_get_matches_from(arguments) {
        Ok(matches) => matches,
        Err(error) => {
            let is_help = error.kind() == ErrorKind::DisplayHelp;
            let Some(help) = is_help.then(|| short_help::if_asked(arguments)).flatten() else {
                return usage(&error, arguments);
            };
            print(&help);
            return Exit::Done;
        }
    };
    let cli = match Cli::from_arg_matches(&matches) {
        Ok(cli) => cli,
        Err(error) => return usage(&error, arguments),
    };
    // A sidecar that starts has these warnings in its log, and `check` among its results.
    let has_log = matches!(cli.command, Command::Run(_) | Command::Exec(_) | Command::Guard(_));
    if !has_log && !matches!(cli.command, Command::Check(_)) {
        warn_of_misspelt_variables();
    }
    let (name, outcome) = match cli.command {
        Command::Run(flags) => ("run", run::run(&flags)),
        Command::Exec(flags) => ("exec", exec::exec(&flags)),
        Command::Version => {
            print(&command().render_version());
            return Exit::Done;
        }
        Command::CopyBinary(flags) => return copy_binary::run(&flags),
        Command::Guard(flags) => return guard::guard(&flags),
        Command::Once(flags) => ("once", in_runtime(once::run(&flags))),
        Command::Lock(flags) => ("lock", in_runtime(lock::run(&flags))),
        Command::Check(flags) => ("check", in_runtime(check::run(&flags, &matches))),
        Command::Status(flags) => ("status", in_runtime(status::run(&flags))),
        Command::Resign(flags) => ("resign", in_runtime(resign::run(&flags))),
        Command::ForceRelease(flags) => ("force-release", in_runtime(force_release::run(&flags))),
        Command::Probe(flags) => ("probe", in_runtime(probe::run(&flags))),
    };
    if has_log && outcome.is_err() {
        warn_of_misspelt_variables();
    }
    outcome.unwrap_or_else(|faults| refuse(name, &faults))
}

fn warn_of_misspelt_variables() {
    for sentence in variables::misspelt(&command(), &VariableNames::read()) {
        print_error(&format!("warning: {}\n", printable(&sentence)));
    }
}

/// The sidecars that `--compat` replaces have no subcommands. So the `args` in a pod that was made for them begin with
/// a flag. They mean `run`.
fn with_subcommand(mut arguments: Vec<OsString>) -> Vec<OsString> {
    let asks = |argument: &OsString| {
        let text = argument.to_string_lossy();
        text == "--compat" || text.starts_with("--compat=")
    };
    let asked = std::env::var_os(variable("--compat")).is_some_and(|value| !value.is_empty());
    let begins_with_flag = arguments
        .get(1)
        .is_some_and(|first| first.to_string_lossy().starts_with("--") && first != "--help" && first != "--version");
    if begins_with_flag && (asked || arguments.iter().any(asks)) {
        arguments.insert(1, "run".into());
    }
    arguments
}

/// The command line, for the parser, the manual pages and the completions. Its help does not show the current values of
/// environment variables.
pub fn command() -> clap::Command {
    Cli::command().mut_subcommands(|subcommand| subcommand.mut_args(|arg| arg.hide_env_values(true)))
}

/// One line per fault.
fn refuse(command: &str, faults: &[ConfigFault]) -> Exit {
    for fault in faults {
        print_error(&format!("error: {fault}\n"));
    }
    print_error(&format!("See bellwether {command} --help.\n"));
    // A service manager starts these two again, unless the exit code says that it is in vain.
    let is_service = matches!(command, "run" | "exec");
    if is_service && faults.iter().all(ConfigFault::is_temporary) { Exit::CannotStart } else { Exit::Configuration }
}

/// Prints what clap reports: the help, the version or an error of usage.
fn usage(error: &clap::Error, arguments: &[OsString]) -> Exit {
    if let Some(advice) = advice::for_error(error, arguments) {
        print_error(&advice);
        return Exit::Configuration;
    }
    // A closed output is not an error of this program.
    let _reader_gone = error.print();
    if matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion) {
        Exit::Done
    } else {
        Exit::Configuration
    }
}

/// Runs a command in an asynchronous runtime with one thread.
fn in_runtime(outcome: impl Future<Output = Result<Exit, Vec<ConfigFault>>>) -> Result<Exit, Vec<ConfigFault>> {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    match runtime.enable_all().on_thread_start(block_sigcont).build() {
        Ok(runtime) => {
            let outcome = runtime.block_on(outcome);
            // Dropping the runtime would wait for threads in system calls. If a name server does not answer, a sidecar
            // that has stood down would then stay until Kubernetes kills it.
            runtime.shutdown_background();
            outcome
        }
        Err(error) => Ok(fail(Exit::CannotStart, format!("cannot start: {error}"))),
    }
}

#[cfg(test)]
mod tests {
    use bellwether_process::input::HumanDuration;
    use bellwether_types::timings::{StopTime, Timings, TimingsRequest};

    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        command().debug_assert();
    }

    #[test]
    fn every_flag_has_its_environment_variable_and_a_help_text() {
        // Only bellwether itself sets the flags of the guardian.
        for subcommand in command().get_subcommands().filter(|subcommand| subcommand.get_name() != "guard") {
            for flag in subcommand.get_arguments().filter(|flag| !flag.is_positional()) {
                let long = format!("--{}", flag.get_long().expect("every flag has a long name"));
                // These flags are for one call. They have no variable, because a variable would apply to every call.
                if [
                    "--help",
                    "--version",
                    "--quiet",
                    "--forget",
                    "--again",
                    "--all",
                    "--watch",
                    "--to",
                    "--if-leader",
                    "--leader",
                    "--yes",
                ]
                .contains(&long.as_str())
                {
                    continue;
                }
                let from = flag.get_env().map(|name| name.to_string_lossy().into_owned());
                assert_eq!(from, Some(variable(&long)), "{long}");
                assert!(flag.get_help().is_some_and(|help| !help.to_string().is_empty()), "{long}");
            }
        }
    }

    #[test]
    fn help_shows_the_default_timings() {
        let request = TimingsRequest { stop_time: StopTime::Default, ..TimingsRequest::default() };
        let timings = Timings::new(request).expect("the default timings are valid");
        let run = command().find_subcommand("run").cloned().expect("the subcommand run exists");
        for (flag, default) in [
            ("lease_ttl", timings.lease_ttl()),
            ("keepalive_interval", timings.keepalive_interval()),
            ("attempt_timeout", timings.attempt_timeout()),
            ("safety_margin", timings.safety_margin()),
            ("reconnect_window", timings.reconnect_window()),
            ("answer_validity", timings.answer_validity()),
            ("drain_timeout", timings.drain_timeout()),
            ("stop_timeout", timings.stop_time()),
        ] {
            let help = run.get_arguments().find(|arg| arg.get_id() == flag).and_then(|arg| arg.get_help());
            let help = help.expect("every timing has a help text").to_string();
            assert!(help.ends_with(&format!(" {}]", HumanDuration(default))), "{flag}: {help}");
        }
    }
}
