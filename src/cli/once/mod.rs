//! `bellwether once`: runs a scheduled command, if no other machine does.

mod job_client;
mod messages;

use std::cell::RefCell;
use std::ffi::{OsStr, OsString};
use std::io;

use bellwether_jobs::{
    CommandHash, CommandOutcome, RunId, Runner, RunnerReply, RunnerRequest, RunnerWarning, StartRequest,
};
use bellwether_process::clock;
use bellwether_process::input::ConfigFault;
use bellwether_supervisor::{CommandAdapter, RepeatableInput, StandaloneCommand, supervise};
use bellwether_types::command::{CommandEnd, StopTimes};
use bellwether_types::time::WallTime;
use futures_util::future::LocalBoxFuture;
use ring::digest::{SHA256, digest};

use self::job_client::JobClient;
use self::messages::Messages;
use super::exec::program_of;
use super::exit::Exit;
use super::output::{fail, no_answer, print, print_error};
use super::sidecar_client::AskFault;
use super::standalone::{StartError, finish, name_of, prepare, random};
use crate::settings::environment::ProcessEnvironment;
use crate::settings::{JobTimes, OnceConfig, OnceFlags, OnceRun, OnceTask};
use crate::stores::child_environment;

/// The usage line, with what every start needs.
pub const USAGE: &str = "bellwether once <JOB> --schedule <SCHEDULE> [OPTIONS] -- <COMMAND> [ARGUMENTS]…";

/// Examples and exit codes, below the flags.
pub const AFTER_HELP: &str = "\
bellwether once is not a scheduler, so put the same line into the crontab of every machine. At each scheduled time, \
one invocation runs the job, whether or not its machine is the leader. The other invocations skip the job and exit \
with 0, without output. If an earlier run failed, hangs, was missed or was lost (interrupted, for example by a \
crash), the first invocation that notices reports the problem and exits with 75. An invocation also skips the job and \
exits with 75 if the last run had another schedule or time zone, and was due at most half an interval earlier.

With --retry-failed, an invocation repeats a run that has failed. If the job is still running elsewhere, the \
invocation waits for the result, and exits with 0 only once the job has succeeded. After a lost run it exits with 75, \
unless --take-over repeats that run.

A run lasts until all of the command's processes have exited. Background processes that outlive the command are \
stopped after 5s. Exit code 0 then becomes 75, unless they are daemons with a session of their own. Some programs \
start an agent by themselves, so end a script that uses gpg with gpgconf --kill gpg-agent.

The command inherits standard input. It gets the environment variables BELLWETHER_JOB (the job's name), \
BELLWETHER_RUN (the ID of this run), BELLWETHER_SLOT (the scheduled time) and BELLWETHER_START (1, or 2 if \
--take-over has restarted the job).

Exit codes:
  0      The command succeeded, or was skipped because another invocation runs it or has run it.
  64     A flag or an environment variable is invalid, or the election has too many jobs.
  75     This run or an earlier run had a problem, which standard error describes.
  124    The command was stopped because it reached --max-run.
  126    The command cannot be executed.
  127    The command was not found.
  128+n  Signal n ended the command, or ended bellwether while it was waiting.
  other  The command exited with this code.

Examples:
  bellwether once report --schedule '0 2 * * *' -- /usr/local/bin/report
  bellwether once report --schedule '0 2 * * *' --again -- /usr/local/bin/report
  bellwether once report --schedule @hourly --election web --lock file -- /usr/local/bin/report
  bellwether once backup --schedule @daily --max-run 2h --take-over \\
    --election web --etcd-endpoints http://etcd-0:2379 -- /usr/local/bin/backup
  bellwether once --forget backup";

/// Asks whether the command may start, and runs it if so.
///
/// # Errors
/// Every fault of the configuration.
pub async fn run(flags: &OnceFlags) -> Result<Exit, Vec<ConfigFault>> {
    let config = OnceConfig::parse(flags, &ProcessEnvironment::read())?;
    let client = JobClient::new(&config);
    let OnceTask::Run(run) = &config.task else { return Ok(forget(&client).await) };
    let program = match program_of(&run.command) {
        Ok(program) => program,
        Err(exit) => return Ok(exit),
    };
    let now = clock::now();
    let messages = Messages::new(client.job(), run, now.wall);
    messages.warn_of_settings(&config.warnings);
    match start_request(run, program, now.wall).and_then(|ask| Ok((ask, prepare()?))) {
        Ok((ask, mut signals)) => {
            let adapter = JobAdapter { client: &client, run, messages: messages.into(), input: None.into() };
            let ended = supervise(Runner::new(ask, run.limits, now), &adapter, &mut signals).await;
            Ok(finish(ended, |result| adapter.messages.borrow().exit(result)))
        }
        Err(why) => Ok(fail(Exit::CannotStart, format!("cannot start: {why}"))),
    }
}

fn start_request(run: &OnceRun, program: &OsStr, now: WallTime) -> Result<StartRequest, StartError> {
    let id = RunId::random(random()?);
    let ask = match &run.times {
        JobTimes::Every(every) => StartRequest::every(id, *every),
        JobTimes::Schedule(schedule) => StartRequest::scheduled(id, schedule.around(now).ok_or(StartError::Clock)?),
    };
    let program = name_of(program).map(Into::into);
    Ok(StartRequest {
        again: run.again,
        retry_failed: run.retry_failed,
        program,
        command_hash: Some(hash_of(&run.command)),
        ..ask
    })
}

/// No argument can contain a zero byte, so that byte keeps the words apart.
fn hash_of(command: &[OsString]) -> CommandHash {
    CommandHash(digest(&SHA256, command.join(OsStr::new("\0")).as_encoded_bytes()).as_ref()[0])
}

async fn forget(client: &JobClient) -> Exit {
    match client.forget().await {
        Ok(true) => {
            print(&format!("{}: its record is deleted, and its next run may start at once\n", client.job()));
            Exit::Done
        }
        Ok(false) => {
            print_error(&format!("{}: there is no record of this job\n", client.job()));
            Exit::No
        }
        Err(AskFault::NotKnown(why)) => no_answer(why),
        Err(AskFault::Refused(why)) => fail(Exit::Configuration, why),
    }
}

struct JobAdapter<'a> {
    client: &'a JobClient,
    run: &'a OnceRun,
    messages: RefCell<Messages<'a>>,
    /// The standard input as it was at the start of the command.
    input: RefCell<Option<RepeatableInput>>,
}

impl CommandAdapter<Runner> for JobAdapter<'_> {
    fn ask<'a>(&'a self, runner: &Runner, request: RunnerRequest) -> LocalBoxFuture<'a, RunnerReply> {
        let start = runner.ask().clone();
        Box::pin(async move {
            match request {
                RunnerRequest::Start => {
                    let (reply, body) = self.client.ask(&start).await;
                    self.messages.borrow_mut().answered(&start, &reply, body);
                    RunnerReply::Start(reply)
                }
                RunnerRequest::End(ending) => {
                    let written = self.client.end(start, ending).await;
                    let is_written = written.map_err(|why| self.messages.borrow_mut().end_failed(why)).is_ok();
                    RunnerReply::End { is_written }
                }
            }
        })
    }

    fn start(&self, (): (), times: &StopTimes) -> io::Result<StandaloneCommand> {
        self.input.replace(RepeatableInput::of_stdin());
        let mut messages = self.messages.borrow_mut();
        let granted = messages.starts();
        let variables = [
            ("BELLWETHER_JOB", granted.job.clone()),
            ("BELLWETHER_RUN", granted.run.clone()),
            ("BELLWETHER_SLOT", granted.slot.clone()),
            ("BELLWETHER_START", granted.starts.to_string()),
        ];
        StandaloneCommand::start(&self.run.command, &child_environment().with(variables), None, times)
    }

    fn ended(&self, end: CommandEnd) -> CommandOutcome {
        let can_repeat = || self.input.take().is_some_and(|input| input.rewind().is_ok());
        match end {
            CommandEnd::Exited(code) => CommandOutcome::Exited(code),
            CommandEnd::CutShort => CommandOutcome::CutShort { can_repeat: can_repeat() },
            CommandEnd::GuardianDied => CommandOutcome::GuardianDied { can_repeat: can_repeat() },
        }
    }

    fn tell(&self, warning: RunnerWarning) {
        self.messages.borrow().warn(warning);
    }

    fn say(&self, words: &str) {
        self.messages.borrow().say(&format!("the command {words}"));
    }
}
