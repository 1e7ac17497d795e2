//! The settings of `bellwether once`.

use std::ffi::OsString;
use std::sync::Arc;
use std::time::Duration;

use super::ApiAddress;
use super::candidate::parse_identity;
use super::parse::parse_timings;
use crate::election::{Identity, StopTime};
use crate::jobs::schedule::{Schedule, Zone};
use crate::once::{JobInterval, JobName, KeepAlive, RunLimits};
use crate::settings::client::{Source, StoreFlags};
use crate::settings::environment::ProcessEnvironment;
use crate::settings::flags::{OnceFlags, TimingFlags};
use crate::settings::wanted::WantedSidecar;
use crate::stores::clock;
use crate::stores::contract::Store;
use crate::stores::input::{ConfigFault, FaultPhrase, Faults, Sources, parse_duration, variable};
use crate::stores::settings::{NAMING_FLAGS, parse_lock, settings_of_etcd, settings_of_kind};

/// Long enough for an etcd member to restart, and short enough that cron soon sends its mail.
const WAIT_DEFAULT: Duration = Duration::from_mins(1);

/// Everything `bellwether once` needs to know.
#[derive(Clone, Debug)]
pub struct OnceConfig {
    /// The name of the job.
    pub job: JobName,
    /// Where to send the requests.
    pub target: OnceTarget,
    /// What to do.
    pub task: OnceTask,
    /// Why the job may run twice, one sentence each.
    pub warnings: Vec<String>,
}

/// Where to send the requests.
#[derive(Clone, Debug)]
pub enum OnceTarget {
    /// A running sidecar.
    Sidecar(ApiAddress, WantedSidecar),
    /// The store of the lock, without a sidecar.
    Store {
        /// The store of the election that the job belongs to.
        store: Arc<dyn Store>,
        /// The identity of this machine.
        identity: Identity,
    },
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
        flags: &OnceFlags,
        sources: &Sources,
        environment: &ProcessEnvironment,
    ) -> Result<Self, Vec<ConfigFault>> {
        let mut faults = Faults::new(sources);
        let name = |text: &str| JobName::parse(text).map_err(FaultPhrase::Borrowed);
        let job = faults.parsed("JOB", &flags.job, name);
        let target = parse_target(flags, environment, &mut faults);
        // cron mails each warning, so those that are meant for the log of a sidecar are left out.
        faults.take_warnings();
        warn_of_folder(flags, target.as_ref(), &mut faults);
        let task = if flags.forget { parse_forget(flags, &mut faults) } else { parse_run(flags, &mut faults) };
        let warnings = faults.take_warnings();
        let all = job.zip(target).zip(task).map(|((job, target), task)| Self { job, target, task, warnings });
        faults.finish(all)
    }
}

fn parse_target(flags: &OnceFlags, environment: &ProcessEnvironment, faults: &mut Faults) -> Option<OnceTarget> {
    let kubeconfig = ("--kubeconfig", flags.kubeconfig.as_ref());
    let store = StoreFlags {
        // `bellwether status` calls the store `etcd`, and both commands read the same variable.
        words: &["store", "etcd"],
        all: [&settings_of_etcd(&flags.lock, &flags.etcd)[..], &settings_of_kind(&flags.kind), &[kubeconfig]].concat(),
        selecting: &[["--etcd-endpoints", "--lock"], NAMING_FLAGS].concat(),
    };
    match flags.api.source(flags.from.as_ref(), &store, faults)? {
        Source::Api => {
            let mut wanted = WantedSidecar::of(&flags.lock, flags.identity.as_ref(), faults);
            let mut set = store.all.iter().filter(|(flag, given)| faults.value(flag, *given).is_some());
            wanted.store_variable =
                set.find(|(flag, _)| store.selecting.contains(flag)).map(|(flag, _)| variable(flag));
            Some(OnceTarget::Sidecar(flags.api.parse(faults)?, wanted))
        }
        Source::Store => {
            let lock = parse_lock(
                &flags.lock,
                &flags.kind,
                &flags.etcd,
                flags.kubeconfig.as_ref(),
                &environment.store,
                faults,
            );
            let identity = parse_identity(flags.identity.as_ref(), environment, faults);
            let store = lock?;
            if store.description().api_server().is_none() {
                faults.refuse_if_typed(kubeconfig.0, kubeconfig.1, "has no effect without --lock lease; leave it out");
            }
            Some(OnceTarget::Store { store, identity: identity? })
        }
    }
}

fn warn_of_folder(flags: &OnceFlags, target: Option<&OnceTarget>, faults: &mut Faults) {
    if let Some(OnceTarget::Store { store, .. }) = target
        && let Some(folder) = store.description().folder()
    {
        flags.kind.file.warn_job(folder, faults);
    }
}

fn parse_forget(flags: &OnceFlags, faults: &mut Faults) -> Option<OnceTask> {
    if flags.again {
        faults.push_conflict("--forget", "--again");
        return None;
    }
    if !flags.command.is_empty() {
        faults.push(&[], "--forget: is set, and so is a command, which would not run; leave one of them out");
        return None;
    }
    Some(OnceTask::Forget)
}

fn parse_run(flags: &OnceFlags, faults: &mut Faults) -> Option<OnceTask> {
    let times = parse_times(flags, faults);
    let limits = parse_limits(flags, faults);
    let skipped = faults.parsed_or("--skipped-exit-code", flags.skipped_exit_code.as_ref(), 0, |text| {
        text.parse().map_err(|_why| "is not an exit code; choose 0 to 255".into())
    });
    let command = flags.command.clone();
    if command.is_empty() {
        faults.push(&[], "COMMAND: is missing; write it after --, for example -- /usr/local/bin/backup");
        return None;
    }
    let run = OnceRun { times: times?, again: flags.again, limits: limits?, skipped_exit_code: skipped?, command };
    Some(OnceTask::Run(Box::new(run)))
}

/// A variable in a crontab is for all its lines. So a flag wins over the variable of the other flag.
fn parse_times(flags: &OnceFlags, faults: &mut Faults) -> Option<JobTimes> {
    let schedule = faults.value("--schedule", flags.schedule.as_ref());
    let every = faults.value("--every", flags.every.as_ref());
    let zone = faults.value("--timezone", flags.timezone.as_ref());
    let typed = |flag: &str, value: Option<&str>| value.is_some() && faults.variable_of(flag).is_none();
    match (schedule, every) {
        (Some(text), _) if !typed("--every", every) => return parse_schedule(text, zone, faults),
        _ if typed("--schedule", schedule) => faults.push_conflict("--schedule", "--every"),
        (_, Some(_)) if typed("--timezone", zone) => {
            faults.push(&[], "--timezone: has no effect with --every; leave it out, or use --schedule");
        }
        (_, Some(text)) => {
            let interval = |text: &str| JobInterval::new(parse_duration(text)?).map_err(FaultPhrase::Borrowed);
            return faults.parsed("--every", text, interval).map(JobTimes::Every);
        }
        (_, None) => {
            faults.missing("--schedule", "say when the job runs, for example --schedule '0 2 * * *' or --every 24h");
        }
    }
    None
}

fn parse_schedule(text: &str, given: Option<&str>, faults: &mut Faults) -> Option<JobTimes> {
    let zone = match given {
        Some(name) => {
            faults.parsed("--timezone", name, |name| Zone::parse(name).map_err(|why| why.to_string().into()))?
        }
        None => Zone::of_machine().map_err(|why| faults.push(&[], why.to_string())).ok()?,
    };
    let schedule =
        faults.parsed("--schedule", text, |text| Schedule::parse(text, zone).map_err(|why| why.to_string().into()))?;
    if given.is_none() && !schedule.agrees_with_cron_tz(clock::now().wall) {
        faults.warn(
            "CRON_TZ: is set, but --schedule does not use it, because only some crons do. Machines in different zones \
             would each run the job. Set --timezone to the zone in which cron starts the line: that of CRON_TZ with \
             cronie, but the machine's with Debian's cron, and then all machines need the same zone"
                .into(),
        );
    }
    Some(JobTimes::Schedule(schedule))
}

fn parse_limits(flags: &OnceFlags, faults: &mut Faults) -> Option<RunLimits> {
    let take_over = faults.switch("--take-over", flags.take_over.as_ref());
    let wait = faults.duration("--wait", flags.wait.as_ref(), WAIT_DEFAULT);
    let max_run = faults.duration_if_set("--max-run", flags.max_run.as_ref()).transpose();
    let timings = TimingFlags { lease_ttl: flags.lease_ttl.clone(), ..TimingFlags::default() };
    let timings = parse_timings(&timings, StopTime::Default, faults)?;
    let keep_alive = KeepAlive::new(timings.lease_ttl(), take_over?).expect("a run has the limits of a lease");
    // As with timeout(1), 0 is no limit.
    Some(RunLimits { keep_alive, timings, wait: wait?, max_run: max_run.ok()?.filter(|most| !most.is_zero()) })
}
