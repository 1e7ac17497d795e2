//! The settings of `bellwether lock`.

use std::ffi::OsString;
use std::time::Duration;

use bellwether_locks::{LockName, SLOTS_MAX};
use bellwether_process::input::{ConfigFault, FaultPhrase, Faults, Flag, Setting, Takes, flags};
use bellwether_types::ids::{Epoch, Identity};
use bellwether_types::timings::{StopTime, Timings};

use super::candidate::{takes_epoch, takes_identity};
use super::client::ApiFlags;
use super::environment::ProcessEnvironment;
use super::source::{Source, Target, parse_target, takes_source};
use super::timings::parse_timings_of_command;
use super::work::{parse_max_run, takes_exit_code};
use crate::stores::StoreFlags;

/// The command line of `bellwether lock`.
#[derive(clap::Args, Clone, Debug)]
pub struct NamedLockFlags {
    /// The name of the lock: any text of up to 200 bytes. Use the same name on all machines
    #[arg(value_name = "NAME")]
    name: String,

    #[command(flatten)]
    flags: TakeFlags,

    /// The command to run, with its arguments
    #[arg(last = true, value_name = "COMMAND", help_heading = None)]
    command: Vec<OsString>,
}

flags! {
    pub struct TakeFlags {
        /// How long to wait for the named lock; 0s gives up if the lock is held. After a holder crashes or PostgreSQL
        /// restarts, finding out whether the lock is free can take one lease TTL longer, and with a slow store up to a
        /// minute [default: no limit]
        wait: Flag<Duration> = Takes::duration(),
        /// Stop the command after it has run this long, and exit with 124. Time spent waiting for the lock does not
        /// count [default: no limit]
        max_run: Flag<Duration> = Takes::duration(),
        /// Use the lock as a semaphore that this many commands may hold at once, from 1 to 1024. Each holder gets a
        /// different BELLWETHER_INDEX [default: 1]
        of: Flag<u16> = Takes::value("NUMBER", parse_slots),
        /// Exit with this code (0 to 255), and print no message, if another process still holds the lock after --wait
        /// [default: 75]
        conflict_exit_code: Flag<u8> = takes_exit_code(),
        /// Whether to acquire the lock through a running sidecar (api) or directly in the store (store) [default: store
        /// if --etcd-endpoints, --lock, --lock-dir or --postgres-url is on the command line, else api]
        from: Flag<Source> = takes_source(),
        api: ApiFlags,
        /// How long the named lock lasts without a renewal, for example after a crash: whole seconds from 2s to 1h.
        /// Applies only when you use the store directly, without a sidecar [default: 15s]
        lease_ttl: Flag<Duration> = Takes::duration(),
        /// The --epoch of the election's sidecars, which you raise after restoring the store so that fencing tokens
        /// keep increasing. Applies only when you use the store directly [default: the highest epoch in the store]
        epoch: Flag<Epoch> = takes_epoch(),
        /// The name under which other processes see this machine as the lock's holder [default: the host name]
        identity: Flag<Identity> = takes_identity(),
        store: StoreFlags,
    }
}

/// Everything `bellwether lock` needs to know.
#[derive(Clone, Debug)]
pub struct LockConfig {
    /// The lock.
    pub name: LockName,
    /// Where to send the requests.
    pub target: Target,
    /// `--wait`; `None`: no limit.
    pub wait: Option<Duration>,
    /// `--max-run`; `None`: no limit.
    pub max_run: Option<Duration>,
    /// `--of`
    pub of: u16,
    /// `--conflict-exit-code`
    pub conflict_exit_code: Option<u8>,
    /// For a session of its own.
    pub timings: Timings,
    /// For a session of its own. `None`: the highest that the store knows.
    pub epoch: Option<Epoch>,
    /// Whether it runs in a pod, whose log should say why nothing happens.
    pub is_in_pod: bool,
    /// The command, with its arguments.
    pub command: Vec<OsString>,
    /// Why others may not see this lock, one sentence each.
    pub warnings: Vec<String>,
}

impl LockConfig {
    /// Parses everything `bellwether lock` was given.
    ///
    /// # Errors
    /// All faults, not only the first.
    pub fn parse(
        NamedLockFlags { name, flags, command }: &NamedLockFlags,
        environment: &ProcessEnvironment,
    ) -> Result<Self, Vec<ConfigFault>> {
        let mut faults = Faults::default();
        let name =
            faults.parsed(&Setting::named("NAME"), name, |text| LockName::parse(text).map_err(FaultPhrase::Borrowed));
        let target = parse_target(&flags.from, &flags.api, &flags.identity, &flags.store, environment, &mut faults);
        if let Some(Target::Sidecar(..)) = target {
            for flag in [&*flags.lease_ttl, &*flags.epoch] {
                faults.refuse_if_typed(flag, "has no effect when a sidecar is asked, which has its own; leave it out");
            }
        }
        let (wait, of) = (faults.read(&flags.wait), faults.read_or(&flags.of, 1));
        let max_run = parse_max_run(&flags.max_run, &mut faults);
        let conflict_exit_code = faults.read(&flags.conflict_exit_code);
        if !flags.wait.is_set() {
            faults
                .refuse_if_typed(&flags.conflict_exit_code, "has no effect without --wait; add for example --wait 0s");
        }
        let timings = parse_timings_of_command(&flags.lease_ttl, StopTime::NoWork, environment, &mut faults);
        faults.refuse_near_misses(&flags.epoch, &[], &environment.store.variables);
        // The epoch of a parent's term may be that of another election.
        let epoch = if environment.has_term && !flags.epoch.is_typed() { Ok(None) } else { faults.read(&flags.epoch) };
        if command.is_empty() {
            faults.push(&[], "COMMAND: is missing; write it after --, for example -- ./migrate");
        }
        let warnings = faults.take_warnings();
        let all = || {
            let (wait, conflict_exit_code, command) = (wait.ok()?, conflict_exit_code.ok()?, command.clone());
            Some(Self {
                name: name?,
                target: target?,
                wait,
                max_run: max_run.ok()?,
                of: of?,
                conflict_exit_code,
                timings: timings?,
                epoch: epoch.ok()?,
                is_in_pod: environment.store.in_cluster,
                command,
                warnings,
            })
        };
        faults.finish(all())
    }
}

fn parse_slots(text: &str) -> Result<u16, FaultPhrase> {
    let slots = text.parse().ok().filter(|slots| (1..=SLOTS_MAX).contains(slots));
    slots.ok_or_else(|| format!("is not a number of holders; choose 1 to {SLOTS_MAX}").into())
}
