//! The settings of `bellwether once`.

use std::ffi::OsString;
use std::fmt::Display;
use std::time::Duration;

use bellwether_jobs::{JobInterval, JobName, KeepAlive, RunLimits};
use bellwether_process::clock;
use bellwether_process::input::{ConfigFault, FaultPhrase, Faults, Flag, Setting, Takes, flags, parse_duration};
use bellwether_types::ids::Identity;
use bellwether_types::timings::StopTime;

use super::candidate::takes_identity;
use super::client::ApiFlags;
use super::source::{Source, Target, parse_target, takes_source};
use super::timings::parse_timings_of_command;
use super::work::{parse_max_run, takes_exit_code};
use crate::jobs::schedule::{Schedule, Zone};
use crate::settings::environment::ProcessEnvironment;
use crate::stores::StoreFlags;

/// Long enough for an etcd member to restart, and short enough that cron soon sends its mail.
const WAIT_DEFAULT: Duration = Duration::from_mins(1);

/// The command line of `bellwether once`.
#[derive(clap::Args, Clone, Debug)]
pub struct OnceFlags {
    /// The name of the job: up to 63 lower-case letters, digits, '-' and '_'. Use the same name on all machines
    #[arg(value_name = "JOB")]
    job: String,

    #[command(flatten)]
    flags: JobFlags,

    /// The command to run, with its arguments
    #[arg(last = true, value_name = "COMMAND", help_heading = None)]
    command: Vec<OsString>,
}

flags! {
    pub struct JobFlags {
        /// The job's cron schedule: five fields in quotes, or a name such as @daily. It must match your scheduler's,
        /// because bellwether uses it to tell which scheduled time an invocation belongs to
        schedule: Flag<String> = Takes::text("SCHEDULE"),
        /// The time zone of --schedule, such as Europe/Berlin [default: this machine's time zone]
        timezone: Flag<Zone> = Takes::value("ZONE", |name| Zone::parse(name).map_err(phrase)),
        /// The job's interval, as an alternative to --schedule: at least 10s, such as 90s or 1d. An invocation runs the
        /// job if half the interval has passed since the last run, so a late invocation can cause the next one to be
        /// skipped
        every: Flag<JobInterval> = Takes::value("DURATION", parse_interval),
        /// Run the job for the most recent scheduled time, even if it has already run. The next scheduled run is not
        /// affected
        again: Flag<bool> = Takes::nothing(),
        /// Run the job again if its run for this scheduled time has failed. Use this with a scheduler that retries,
        /// such as a Kubernetes Job. The exit code then reports only on this scheduled time, not on earlier runs
        /// [default: false]
        retry_failed: Flag<bool> = Takes::switch(),
        /// Stop the command after it has run this long, and exit with 124 [default: no limit]
        max_run: Flag<Duration> = Takes::duration(),
        /// The exit code (0 to 255) when the job is skipped because another invocation runs it or has run it [default:
        /// 0]
        skipped_exit_code: Flag<u8> = takes_exit_code(),
        /// If the machine that runs the job dies, let another machine run the job again from the beginning. With this
        /// flag, a store outage also stops the job, which starts again afterwards, so the job must be safe to repeat
        /// [default: false]
        take_over: Flag<bool> = Takes::switch(),
        /// How long to keep retrying if the store or the sidecar does not respond [default: 1m]
        wait: Flag<Duration> = Takes::duration(),
        /// Delete the job's record from the store instead of running a command, so that the next invocation can run the
        /// job at once
        forget: Flag<bool> = Takes::nothing(),
        /// Whether to coordinate the job through a running sidecar (api) or directly in the store (store) [default:
        /// store if --etcd-endpoints, --lock, --lock-dir or --postgres-url is on the command line, else api]
        from: Flag<Source> = takes_source(),
        api: ApiFlags,
        /// How long a running job's record may go without a renewal, for example after a crash, before the run counts
        /// as lost: whole seconds from 2s to 1h [default: 15s]
        lease_ttl: Flag<Duration> = Takes::duration(),
        /// The name of this machine, which must be unique in the election [default: the host name]
        identity: Flag<Identity> = takes_identity(),
        store: StoreFlags,
    }
}

/// Everything `bellwether once` needs to know.
#[derive(Clone, Debug)]
pub struct OnceConfig {
    /// The name of the job.
    pub job: JobName,
    /// Where to send the requests.
    pub target: Target,
    /// What to do.
    pub task: OnceTask,
    /// Why the job may run twice, one sentence each.
    pub warnings: Vec<String>,
}

/// What to do.
#[derive(Clone, Debug)]
pub enum OnceTask {
    /// Remove the record.
    Forget,
    /// Run a command, if this machine gets the run.
    Run(Box<OnceRun>),
}

/// A start of a command.
#[derive(Clone, Debug)]
pub struct OnceRun {
    /// When the job runs.
    pub times: JobTimes,
    /// Whether to repeat the last scheduled time.
    pub again: bool,
    /// Whether to repeat a run that has failed.
    pub retry_failed: bool,
    /// The time limits.
    pub limits: RunLimits,
    /// The exit code if another start has the run.
    pub skipped_exit_code: u8,
    /// The command, with its arguments.
    pub command: Vec<OsString>,
}

/// When a job runs.
#[derive(Clone, Debug)]
pub enum JobTimes {
    /// `--schedule`
    Schedule(Schedule),
    /// `--every`
    Every(JobInterval),
}

impl OnceConfig {
    /// Parses everything `bellwether once` was given.
    ///
    /// # Errors
    /// All faults, not only the first.
    pub fn parse(
        OnceFlags { job, flags, command }: &OnceFlags,
        environment: &ProcessEnvironment,
    ) -> Result<Self, Vec<ConfigFault>> {
        let mut faults = Faults::default();
        let name = |text: &str| JobName::parse(text).map_err(FaultPhrase::Borrowed);
        let job = faults.parsed(&Setting::named("JOB"), job, name);
        let target = parse_target(&flags.from, &flags.api, &flags.identity, &flags.store, environment, &mut faults);
        let task = if flags.forget.is_set() {
            parse_forget(flags, command, &mut faults)
        } else {
            parse_run(flags, command, environment, &mut faults)
        };
        let warnings = faults.take_warnings();
        let all = job.zip(target).zip(task).map(|((job, target), task)| Self { job, target, task, warnings });
        faults.finish(all)
    }
}

fn parse_forget(flags: &JobFlags, command: &[OsString], faults: &mut Faults) -> Option<OnceTask> {
    if flags.again.is_set() {
        faults.push_conflict(&flags.forget, &flags.again);
        return None;
    }
    if !command.is_empty() {
        faults.refuse(&[&flags.forget], "is set, and so is a command, which would not run; leave one of them out");
        return None;
    }
    Some(OnceTask::Forget)
}

fn parse_run(
    flags: &JobFlags,
    command: &[OsString],
    environment: &ProcessEnvironment,
    faults: &mut Faults,
) -> Option<OnceTask> {
    let times = parse_times(flags, faults);
    let limits = parse_limits(flags, environment, faults);
    let skipped = faults.read_or(&flags.skipped_exit_code, 0);
    let retry_failed = faults.read_or(&flags.retry_failed, false);
    if command.is_empty() {
        faults.push(&[], "COMMAND: is missing; write it after --, for example -- /usr/local/bin/backup");
        return None;
    }
    let (again, command) = (flags.again.is_set(), command.to_vec());
    let run = OnceRun {
        times: times?,
        again,
        retry_failed: retry_failed?,
        limits: limits?,
        skipped_exit_code: skipped?,
        command,
    };
    Some(OnceTask::Run(Box::new(run)))
}

/// A variable in a crontab is for all its lines. So a flag wins over the variable of the other flag.
fn parse_times(flags: &JobFlags, faults: &mut Faults) -> Option<JobTimes> {
    let JobFlags { schedule, every, timezone, .. } = flags;
    match schedule.text() {
        Some(text) if !every.is_typed() => return parse_schedule(text, flags, faults),
        _ if schedule.is_typed() => faults.push_conflict(schedule, every),
        _ if !every.is_set() => {
            faults.missing(schedule, "say when the job runs, for example --schedule '0 2 * * *' or --every 24h");
        }
        _ if timezone.is_typed() => {
            faults.refuse(&[timezone], "has no effect with --every; leave it out, or use --schedule");
        }
        _ => return faults.read(every).ok()?.map(JobTimes::Every),
    }
    None
}

fn parse_schedule(text: &str, flags: &JobFlags, faults: &mut Faults) -> Option<JobTimes> {
    let zone = faults.read(&flags.timezone).ok()?;
    let zone = zone.or_else(|| Zone::of_machine().map_err(|why| faults.push(&[], phrase(why))).ok())?;
    let schedule = faults.parsed(&flags.schedule, text, |text| Schedule::parse(text, zone).map_err(phrase))?;
    if !flags.timezone.is_set() && !schedule.agrees_with_cron_tz(clock::now().wall) {
        faults.warn(
            "CRON_TZ: is set, but --schedule does not use it, because only some crons do. Machines in different zones \
             would each run the job. Set --timezone to the zone in which cron starts the line: that of CRON_TZ with \
             cronie, but the machine's with Debian's cron, and then all machines need the same zone"
                .into(),
        );
    }
    Some(JobTimes::Schedule(schedule))
}

fn parse_limits(flags: &JobFlags, environment: &ProcessEnvironment, faults: &mut Faults) -> Option<RunLimits> {
    let take_over = faults.read_or(&flags.take_over, false);
    let wait = faults.read_or(&flags.wait, WAIT_DEFAULT);
    let max_run = parse_max_run(&flags.max_run, faults);
    let timings = parse_timings_of_command(&flags.lease_ttl, StopTime::Default, environment, faults)?;
    let keep_alive = KeepAlive::new(timings.lease_ttl(), take_over?).expect("a run has the limits of a lease");
    Some(RunLimits { keep_alive, timings, wait: wait?, max_run: max_run.ok()? })
}

fn parse_interval(text: &str) -> Result<JobInterval, FaultPhrase> {
    JobInterval::new(parse_duration(text)?).map_err(FaultPhrase::Borrowed)
}

fn phrase(why: impl Display) -> FaultPhrase {
    why.to_string().into()
}
