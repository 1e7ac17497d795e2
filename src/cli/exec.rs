//! `bellwether exec`: runs a command, only while this candidate leads.

use std::env;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::io::Read as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use bellwether_process::input::{ConfigFault, redacted_program};
use thiserror::Error;

use super::exit::Exit;
use super::output::fail;
use super::run;
use crate::settings::{CommandFlags, RunFlags};

/// The usage line, with what every start needs: an election, a lock and a command.
pub const USAGE: &str = "bellwether exec --election <NAME> <--lock <KIND>|--postgres-url <URL>|--etcd-endpoints <URL,…>> [OPTIONS] -- <COMMAND> [ARGUMENTS]…";

/// Examples, signals and exit codes, below the flags.
pub const AFTER_HELP: &str = concat!(
    about_settings!(),
    "

The command and the hooks get the environment variables BELLWETHER_TERM and BELLWETHER_EPOCH (together the fencing \
token), BELLWETHER_ELECTION, BELLWETHER_NAMESPACE and BELLWETHER_IDENTITY. They also get BELLWETHER_LOCK_KEY with \
etcd, and BELLWETHER_LEASE_NAME with a Lease.

Signals:
  TERM, INT, QUIT  Forward the signal to the command, and step down when the command has exited.
                   A second TERM makes bellwether exit at once, and the command is still stopped.
                   A second INT is forwarded to the command.
  HUP              Reload the store's certificates and password, and forward HUP to the command.
  others           Forward the signal to the command.

A signal that is already ignored when bellwether starts, such as HUP under nohup, is not forwarded to the command and \
does not stop bellwether.

Exit codes:
  0      Bellwether shut down gracefully, or the command exited with 0.
  64     The configuration is invalid. Standard error lists each problem on its own line.
  69     The command was stopped because it failed --command-health.
  70     The command was killed, because of a bug in Bellwether or because the command's watchdog
         process (bw-guardian) was killed.
  75     Bellwether could not start, but a retry may help. For example, a listen address is in use
         or a file is missing.
  126    The command cannot be executed.
  127    The command was not found.
  128+n  Signal n ended the command, or was a second signal that cut the graceful shutdown short.
  other  The command exited by itself with this code.

Use bellwether exec only for long-running commands. A command that finishes would run on every replica in turn, as \
each becomes the leader. For a schema migration, use bellwether lock. For a cron job, use bellwether once.

Examples:
  bellwether exec --election mail --lock file -- /usr/local/bin/send-mail --forever
  bellwether exec --election web --lease-ttl 30s --stop-timeout 5s --restart always \\
    --etcd-endpoints http://localhost:2379 --on-lead 'logger leads in term $BELLWETHER_TERM' \\
    -- /usr/sbin/nginx -g 'daemon off;'"
);

/// The exit code of a shell when a command exists but cannot be executed.
const NOT_EXECUTABLE: Exit = Exit::Command(126);
/// The exit code of a shell when a command does not exist.
const NOT_FOUND: Exit = Exit::Command(127);

/// How many bytes of a script's first line Linux reads.
const FIRST_LINE_BYTES_MAX: u64 = 256;
/// These refuse an argument that ends with a carriage return. Others, such as Perl, accept it.
const SHELLS: [&str; 6] = ["ash", "bash", "dash", "ksh", "sh", "zsh"];

/// The command line of `bellwether exec`.
#[derive(clap::Args, Clone, Debug)]
// `exec` reads the flag only to refuse it with a reason.
#[command(mut_arg("never_lead", |flag| flag.hide(true)))]
pub struct ExecFlags {
    #[command(flatten)]
    run: RunFlags,
    #[command(flatten)]
    command: CommandFlags,
}

#[derive(Debug, Error)]
#[error("{name}: {why}")]
pub(super) struct UnusableProgram {
    name: String,
    why: ProgramError,
}

/// Why a program cannot be executed.
#[derive(Debug, Error)]
enum ProgramError {
    #[error("there is no such command")]
    NotFound,
    #[error("exists, but is not an executable file")]
    NotExecutable,
    #[error(
        "its first line has a Windows line ending, which the system reads as part of the line's last word; save the \
         script with Unix line endings"
    )]
    WindowsLineEnding,
    #[error("its first line names the interpreter {}, which does not exist", .0.display())]
    NoInterpreter(PathBuf),
}

impl ProgramError {
    const fn exit(&self) -> Exit {
        match self {
            Self::NotFound => NOT_FOUND,
            Self::NotExecutable | Self::WindowsLineEnding | Self::NoInterpreter(_) => NOT_EXECUTABLE,
        }
    }
}

/// Parses the configuration, looks for the command, then runs until a signal or until the command has ended.
///
/// # Errors
/// Every fault of the configuration.
pub fn exec(flags: &ExecFlags) -> Result<Exit, Vec<ConfigFault>> {
    let config = run::parse(&flags.run, Some(&flags.command))?;
    match program_of(&flags.command.command) {
        Ok(_) => run::run_until_stopped(config),
        Err(exit) => Ok(exit),
    }
}

/// The program of a command. If it cannot be executed, this prints why, and returns the exit code.
pub(super) fn program_of(command: &[OsString]) -> Result<&OsStr, Exit> {
    find_program(command).map_err(|missing| fail(missing.why.exit(), &missing))
}

/// The same without any output.
pub(super) fn find_program(command: &[OsString]) -> Result<&OsStr, UnusableProgram> {
    let program = command.first().map_or(OsStr::new(""), OsString::as_os_str);
    let found = check_command(program, env::var_os("PATH").as_deref());
    found.map(|()| program).map_err(|why| UnusableProgram { name: redacted_program(&program.to_string_lossy()), why })
}

/// Whether the program can be executed, as far as this can be checked without running it. A standby should find a fault
/// before it becomes the leader.
fn check_command(program: &OsStr, path: Option<&OsStr>) -> Result<(), ProgramError> {
    let places: Vec<PathBuf> = if program.as_encoded_bytes().contains(&b'/') {
        vec![program.into()]
    } else if program.is_empty() {
        Vec::new()
    } else {
        // Without PATH the C library uses its own list of folders.
        let Some(path) = path else { return Ok(()) };
        env::split_paths(path).map(|folder| folder.join(program)).collect()
    };
    // The C library tries the next folder if an interpreter is missing.
    let checks = places.iter().filter(|place| is_executable(place)).map(|place| check_interpreter(place));
    if let Some(checked) = checks.reduce(|first, next| first.or_else(|why| next.or(Err(why)))) {
        checked
    } else if places.iter().any(|place| place.exists()) {
        Err(ProgramError::NotExecutable)
    } else {
        Err(ProgramError::NotFound)
    }
}

/// Checks that a script's interpreter exists. If it does not, the system would report that the script does not exist.
fn check_interpreter(program: &Path) -> Result<(), ProgramError> {
    let mut head = Vec::new();
    let read = fs::File::open(program).and_then(|file| file.take(FIRST_LINE_BYTES_MAX).read_to_end(&mut head));
    let line = head.split(|byte| *byte == b'\n').next().and_then(|line| line.strip_prefix(b"#!"));
    let (Ok(_), Some(line)) = (read, line) else { return Ok(()) };
    // For Linux only a space, a tab or a zero byte ends the name.
    let mut words = line.split(|byte| b" \t\0".contains(byte)).filter(|word| !word.is_empty());
    let Some(name) = words.next() else { return Ok(()) };
    let interpreter = Path::new(OsStr::from_bytes(name));
    let is_called = |name: &&str| interpreter.ends_with(name);
    let fails_for_its_ending = match words.next() {
        None => !interpreter.exists(),
        // Only with the option -S does env split its argument, and drop the line ending.
        Some(argument) => SHELLS.iter().any(is_called) || (is_called(&"env") && !argument.starts_with(b"-")),
    };
    if line.ends_with(b"\r") && fails_for_its_ending {
        Err(ProgramError::WindowsLineEnding)
    } else if interpreter.exists() {
        Ok(())
    } else {
        Err(ProgramError::NoInterpreter(interpreter.to_owned()))
    }
}

fn is_executable(place: &Path) -> bool {
    fs::metadata(place).is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_found_as_the_system_finds_it() {
        let folder = tempfile::TempDir::new().expect("a temporary folder");
        let (program, file) = (folder.path().join("program"), folder.path().join("file"));
        for (path, mode) in [(&program, 0o755), (&file, 0o644)] {
            fs::write(path, "").expect("a file can be written in a new folder");
            fs::set_permissions(path, fs::Permissions::from_mode(mode)).expect("this process created the file");
        }
        let path = env::join_paths(["/nonexistent".as_ref(), folder.path()]).expect("the path contains no colon");
        let exit = |name: &OsStr| check_command(name, Some(&path)).err().map(|why| why.exit());
        assert_eq!(exit(OsStr::new("program")), None);
        assert_eq!(exit(program.as_os_str()), None);
        assert_eq!(exit(OsStr::new("file")), Some(NOT_EXECUTABLE));
        assert_eq!(exit(folder.path().as_os_str()), Some(NOT_EXECUTABLE), "a folder");
        assert_eq!(exit(OsStr::new("nothing")), Some(NOT_FOUND));
        assert_eq!(exit(OsStr::new("./program-that-is-not-there")), Some(NOT_FOUND));
        assert_eq!(exit(OsStr::new("")), Some(NOT_FOUND));
    }
}
