//! `bellwether once`: runs a scheduled command, if no other machine does.

mod job_client;
mod messages;

use std::ffi::OsStr;
use std::future::{Future, pending};
use std::io;
use std::path::Path;
use std::pin::Pin;
use std::time::Duration;

use signal_hook::consts::SIGHUP;

use self::job_client::{JobClient, JobReply};
use self::messages::Messages;
use super::exec::program_of;
use super::exit::Exit;
use super::output::{fail, no_answer, print, print_error};
use super::sidecar_client::AskFault;
use super::standalone::{StartError, prepare, random};
use crate::election::{Until, WallTime};
use crate::jobs::RunJson;
use crate::once::{CommandOutcome, RunId, Runner, RunnerAction, StartRequest};
use crate::settings::environment::ProcessEnvironment;
use crate::settings::{JobTimes, OnceConfig, OnceFlags, OnceRun, OnceTask};
use crate::signals::{Signal, Signals};
use crate::stores::clock;
use crate::stores::input::ConfigFault;
use crate::work::{Leftovers, RepeatableInput, StandaloneCommand};

/// The time from SIGTERM to SIGKILL after `--max-run`, as with `docker stop`.
const TIME_OUT_GRACE: Duration = Duration::from_secs(10);

/// The usage line, with what every start needs.
pub const USAGE: &str = "bellwether once <JOB> --schedule <SCHEDULE> [OPTIONS] -- <COMMAND> [ARGUMENTS]…";

/// Examples and exit codes, below the flags.
pub const AFTER_HELP: &str = "\
Put the same line into the crontab of every machine. For each scheduled time, one of them runs the command. It need \
not be the leader. The others exit with 0 and without output. If a run failed, was lost, hangs or was missed, the \
first start that finds this says so and exits with 75.

The command gets the standard input, and these environment variables: BELLWETHER_JOB, BELLWETHER_RUN (an id), \
BELLWETHER_SLOT (the scheduled time) and BELLWETHER_START (1, or 2 after a takeover).

Exit codes:
  0      the command has ended well, or another start has the run
  64     the command line or the environment is wrong, or the election has too many jobs
  75     this run or an earlier one needs attention; standard error says why
  124    the command has reached --max-run
  126    the command cannot be executed
  127    the command cannot be found
  128+n  signal n ended the command
  other  the command's exit code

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
        Ok((ask, signals)) => Ok(drive(&client, Runner::new(ask, run.limits, now), signals, run, messages).await),
        Err(why) => Ok(fail(Exit::CannotStart, format!("cannot start: {why}"))),
    }
}

fn start_request(run: &OnceRun, program: &OsStr, now: WallTime) -> Result<StartRequest, StartError> {
    let id = RunId::random(random()?);
    let ask = match &run.times {
        JobTimes::Every(every) => StartRequest::every(id, *every),
        JobTimes::Schedule(schedule) => StartRequest::scheduled(id, schedule.around(now).ok_or(StartError::Clock)?),
    };
    // Arguments can contain secrets, and folders can differ between machines.
    let program = Path::new(program).file_name().map(|name| name.to_string_lossy().into());
    Ok(StartRequest { again: run.again, program, ..ask })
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

/// What can wake the loop.
enum OnceInput {
    JobReply(JobReply),
    Ended(Option<u8>),
    Signal(Signal),
    Due,
}

/// Does what the runner orders, until it orders the end.
async fn drive(
    client: &JobClient,
    mut runner: Runner,
    mut signals: Signals,
    run: &OnceRun,
    mut messages: Messages<'_>,
) -> Exit {
    let mut request: Option<Pin<Box<dyn Future<Output = JobReply> + '_>>> = None;
    let mut work: Option<StandaloneCommand> = None;
    let mut input: Option<RepeatableInput> = None;
    loop {
        while let Some(act) = runner.next_action() {
            match (act, &mut work) {
                (RunnerAction::SendRequest, _) => request = Some(Box::pin(client.ask(runner.ask().clone()))),
                (RunnerAction::End(ending), _) => request = Some(Box::pin(client.end(runner.ask().clone(), ending))),
                (RunnerAction::Start(until), _) => {
                    input = RepeatableInput::of_stdin();
                    match start(run, messages.starts(), &until) {
                        Ok(started) => work = Some(started),
                        Err(error) => {
                            print_error(&format!("error: the command cannot be started: {error}\n"));
                            runner.command_ended(clock::now(), CommandOutcome::Exited(126));
                        }
                    }
                }
                (RunnerAction::Extend(until), Some(work)) => work.extend(&until, run.limits.timings.stop_time()),
                (RunnerAction::Signal(number), Some(work)) => work.signal(number),
                (RunnerAction::Stop, Some(work)) => work.stop(),
                (RunnerAction::TimeOut, Some(work)) => {
                    work.stop_within(TIME_OUT_GRACE);
                    messages.timed_out();
                }
                (
                    RunnerAction::Extend(_) | RunnerAction::Signal(_) | RunnerAction::Stop | RunnerAction::TimeOut,
                    None,
                ) => {}
                (RunnerAction::Warn(warning), _) => messages.warn(warning),
                (RunnerAction::Exit(how), _) => return messages.exit(how),
            }
        }
        match wait(&mut request, work.as_mut(), &mut signals, max_wait(&runner)).await {
            OnceInput::JobReply(replied) => {
                request = None;
                match replied {
                    JobReply::Asked(reply, body) => {
                        messages.answered(&reply, body);
                        runner.answered(clock::now(), reply);
                    }
                    JobReply::Ended { is_written } => runner.end_written(clock::now(), is_written),
                }
            }
            OnceInput::Ended(exit_code) => {
                work = None;
                let cut_short =
                    || CommandOutcome::CutShort { can_repeat: input.take().is_some_and(|it| it.rewind().is_ok()) };
                runner.command_ended(clock::now(), exit_code.map_or_else(cut_short, CommandOutcome::Exited));
            }
            OnceInput::Signal(Signal::Stop(number)) => runner.handle_stop_signal(clock::now(), number),
            // The command gets these signals as it would without bellwether.
            OnceInput::Signal(Signal::Reload) => pass_on(work.as_mut(), SIGHUP),
            OnceInput::Signal(Signal::Other(number)) => pass_on(work.as_mut(), number),
            OnceInput::Due => runner.due(clock::now()),
        }
    }
}

fn start(run: &OnceRun, granted: &RunJson, until: &Until) -> io::Result<StandaloneCommand> {
    let variables = [
        ("BELLWETHER_JOB", granted.job.clone()),
        ("BELLWETHER_RUN", granted.run.clone()),
        ("BELLWETHER_SLOT", granted.slot.clone()),
        ("BELLWETHER_START", granted.starts.to_string()),
    ];
    StandaloneCommand::start(&run.command, &variables, Leftovers::MayStay, until, run.limits.timings.stop_time())
}

fn pass_on(work: Option<&mut StandaloneCommand>, signal: i32) {
    if let Some(work) = work {
        work.signal(signal);
    }
}

async fn wait(
    request: &mut Option<Pin<Box<dyn Future<Output = JobReply> + '_>>>,
    work: Option<&mut StandaloneCommand>,
    signals: &mut Signals,
    max_wait: Option<Duration>,
) -> OnceInput {
    tokio::select! {
        replied = async { match request { Some(request) => request.await, None => pending().await } } => OnceInput::JobReply(replied),
        outcome = async { match work { Some(work) => work.ended().await.exit_code(), None => pending().await } } => OnceInput::Ended(outcome),
        signal = signals.next() => OnceInput::Signal(signal),
        () = async { match max_wait { Some(max_wait) => tokio::time::sleep(max_wait).await, None => pending().await } } => OnceInput::Due,
    }
}

fn max_wait(runner: &Runner) -> Option<Duration> {
    let now = clock::now().boot;
    // Timers do not run while the machine sleeps, so they can be late. The loop reads the clock at least once a second.
    runner.wake_at().map(|at| at.since(now).min(Duration::from_secs(1)))
}
