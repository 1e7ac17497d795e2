//! The work: the command of `bellwether exec`, and the hooks.

use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;

use bellwether_process::input::{AlreadyReported, Faults, Flag, Flags as _, HumanDuration, Setting, Takes, flags};
use bellwether_supervisor::{KillMode, LAST_SIGTERM_LEAD, Restart, SHELL, WorkConfig};
use bellwether_types::timings::{RELEASE_RESERVE, StopTime, Timings};

/// The default time limit for a hook. It is long enough to move an IP address or to promote a database. It is short
/// enough that a hook that hangs does not leave the election without a working leader.
const HOOK_TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);
/// On a busy machine it takes longer than this to start a shell.
const HOOK_TIMEOUT_MIN: Duration = Duration::from_millis(100);

const POLICIES: [(&str, Restart); 3] =
    [("never", Restart::Never), ("on-failure", Restart::OnFailure), ("always", Restart::Always)];

flags! {
    pub struct WorkFlags under "Hooks and commands on the leader" {
        /// A hook that /bin/sh runs when this replica becomes the leader, before bellwether exec starts its command. If
        /// the hook does not exit with 0 within --hook-timeout, the replica steps down, and pauses for 1s to 30s
        on_lead: Flag<String> = Takes::text("COMMAND LINE"),
        /// A hook that /bin/sh runs when this replica stops leading: after the command of bellwether exec has exited,
        /// and before the leader lock is released
        on_stand_down: Flag<String> = Takes::text("COMMAND LINE"),
        /// How long the hooks --on-lead and --on-stand-down may each run before they are stopped [default: 10s]
        hook_timeout: Flag<Duration> = Takes::duration(),
        /// The time between SIGTERM and SIGKILL for hooks, and for the command of bellwether exec when leadership is
        /// lost or a health check fails. If you set this flag without --drain-timeout, it also limits a planned stop.
        /// This timeout + --keepalive-interval + 2 × --attempt-timeout + --safety-margin must not exceed --lease-ttl
        /// [default: a sixth of --failover-time if that is set, else as much as fits into the lease TTL (at most 10s),
        /// so normally 2s]
        stop_timeout: Flag<Duration> = Takes::duration(),
    }
}

flags! {
    pub struct PolicyFlags under "Hooks and commands on the leader" {
        /// Whether to restart the command when it exits by itself: never, on-failure (after an exit code other than 0)
        /// or always. If the command is not restarted, bellwether steps down and exits with the command's exit code.
        /// If it fails after each restart, the leader hands over to a standby. With always, exit code 0 within 1s
        /// counts as a failure [default: never]
        restart: Flag<Restart> = Takes::word("POLICY", POLICIES),
        /// Which processes get the signal of a planned stop, and forwarded signals: group (the command's process group)
        /// or mixed (only the command). Choose mixed for a program that waits for its child processes, such as a Celery
        /// worker. The other processes get SIGTERM after their parent has exited, or 2s before SIGKILL
        /// [default: group]
        kill_mode: Flag<KillMode> = Takes::word("MODE", [("group", KillMode::Group), ("mixed", KillMode::Mixed)]),
    }
}

flags! {
    pub struct CommandHealthFlags under "Application health check" {
        /// Probe the command while it runs, like a liveness probe. A command that fails the check is stopped within
        /// --stop-timeout, and counts as failed with exit code 69. The targets (except pod) and the other health check
        /// flags are those of --app-health, and the start grace begins anew with each run. The replica leads, and gets the
        /// leader's traffic, before the first probe has succeeded [default: no check]
        command_health: Flag<String> = Takes::text("TARGET"),
        /// How long after each start of the command the first probe of --command-health is sent. Use it for a program
        /// that passes the probe early, and then stops responding while it loads [default: 0s]
        command_health_delay: Flag<Duration> = Takes::duration(),
    }
}

/// What `bellwether exec` takes besides the flags of `bellwether run`.
#[derive(clap::Args, Clone, Debug)]
pub struct CommandFlags {
    #[command(flatten)]
    policy: PolicyFlags,
    #[command(flatten)]
    pub(super) health: CommandHealthFlags,

    /// The command to run only while this replica is the leader, with its arguments
    #[arg(last = true, required = true, value_name = "COMMAND", help_heading = "Arguments")]
    pub command: Vec<OsString>,
}

impl CommandFlags {
    /// The flags that only `bellwether exec` has.
    #[must_use]
    pub fn settings(&self) -> Vec<&Setting> {
        [self.policy.settings(), self.health.settings()].concat()
    }
}

/// Parses the work, and how much time it has to end.
pub(super) fn parse_work(
    flags: &WorkFlags,
    command: Option<&CommandFlags>,
    faults: &mut Faults,
) -> Option<(Option<WorkConfig>, StopTime)> {
    let on_lead = parse_hook(&flags.on_lead, faults);
    let on_stand_down = parse_hook(&flags.on_stand_down, faults);
    let hook_timeout = parse_hook_timeout(&flags.hook_timeout, faults);
    let stop_time = faults.read(&flags.stop_timeout);
    let restart = command.map_or(Some(Restart::Never), |it| faults.read_or(&it.policy.restart, Restart::Never));
    let kill_mode = command.map_or(Some(KillMode::Group), |it| faults.read_or(&it.policy.kill_mode, KillMode::Group));
    // A hook with a fault counts as set.
    let has_hooks = on_lead != Ok(None) || on_stand_down != Ok(None);
    let has_work = has_hooks || command.is_some();
    if !has_hooks {
        let why = "has no effect without --on-lead or --on-stand-down; leave it out";
        faults.refuse_if_set(&[&flags.hook_timeout], why);
    }
    if !has_work {
        let why = "has no effect without --on-lead, --on-stand-down or a command (bellwether exec); leave it out";
        faults.refuse_if_set(&[&flags.stop_timeout], why);
    }
    let (Ok(on_lead), Ok(on_stand_down)) = (on_lead, on_stand_down) else { return None };
    let (hook_timeout, restart, kill_mode) = (hook_timeout?, restart?, kill_mode?);
    if !has_work {
        return Some((None, StopTime::NoWork));
    }
    let stop_time = stop_time.ok()?.map_or(StopTime::Default, StopTime::Given);
    let is_probed = command.is_some_and(|flags| flags.health.command_health.is_set());
    let command = command.map(|flags| flags.command.clone());
    Some((Some(WorkConfig { command, on_lead, on_stand_down, hook_timeout, is_probed, restart, kill_mode }), stop_time))
}

/// Without a drain, or with a very short one, every stop signals all processes at once.
pub(super) fn check_kill_mode(flags: &CommandFlags, work: &WorkConfig, timings: &Timings, faults: &mut Faults) {
    if work.kill_mode == KillMode::Mixed && timings.command_drain_time() <= Some(LAST_SIGTERM_LEAD) {
        let reserve = HumanDuration(LAST_SIGTERM_LEAD + RELEASE_RESERVE);
        let why = format!(
            "mixed has no effect, because with these timeouts every stop signals all processes at once; set \
             --drain-timeout to {reserve} more than your longest job needs"
        );
        faults.refuse(&[&flags.policy.kill_mode], &why);
    }
}

fn parse_hook(flag: &Setting, faults: &mut Faults) -> Result<Option<String>, AlreadyReported> {
    let Some(line) = flag.exact_text() else { return Ok(None) };
    let why = if line.trim().is_empty() {
        format!("is empty; give a command line for /bin/sh, or leave {flag} out")
    } else if !Path::new(SHELL).exists() {
        format!("needs {SHELL}, which does not exist; put a shell into this image, or leave {flag} out")
    } else {
        return Ok(Some(line.to_owned()));
    };
    faults.refuse(&[flag], &why);
    Err(AlreadyReported)
}

fn parse_hook_timeout(flag: &Flag<Duration>, faults: &mut Faults) -> Option<Duration> {
    let timeout = faults.read_or(flag, HOOK_TIMEOUT_DEFAULT)?;
    if timeout < HOOK_TIMEOUT_MIN {
        let (timeout, least) = (HumanDuration(timeout), HumanDuration(HOOK_TIMEOUT_MIN));
        faults.refuse(&[flag], &format!("{timeout} is too short; choose at least {least}"));
        return None;
    }
    Some(timeout)
}

/// As with timeout(1), 0 is no limit.
pub(super) fn parse_max_run(flag: &Flag<Duration>, faults: &mut Faults) -> Result<Option<Duration>, AlreadyReported> {
    Ok(faults.read(flag)?.filter(|most| !most.is_zero()))
}

pub(super) fn takes_exit_code() -> Takes<u8> {
    Takes::value("NUMBER", |text| text.parse().map_err(|_why| "is not an exit code; choose 0 to 255".into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::testing::{config, faults};

    #[test]
    fn a_command_has_its_defaults() {
        let config = config("-- server -v");
        let work = config.work.expect("a command counts as work");
        assert_eq!(work.command, Some(vec!["server".into(), "-v".into()]));
        assert_eq!((work.restart, work.hook_timeout), (Restart::Never, HOOK_TIMEOUT_DEFAULT));
        assert_eq!(config.election.timings.stop_time(), Duration::from_secs(2));
    }

    #[test]
    fn everything_can_be_set() {
        let flags = "--on-lead up --on-stand-down down --hook-timeout 3s --stop-timeout 1s";
        for (word, restart) in
            [("never", Restart::Never), ("on-failure", Restart::OnFailure), ("always", Restart::Always)]
        {
            let config = config(&format!("{flags} --restart {word} -- server"));
            let work = config.work.expect("the flags define work");
            assert_eq!((work.on_lead.as_deref(), work.on_stand_down.as_deref()), (Some("up"), Some("down")));
            assert_eq!((work.hook_timeout, work.restart), (Duration::from_secs(3), restart));
            assert_eq!(config.election.timings.stop_time(), Duration::from_secs(1));
        }
    }

    #[test]
    fn a_planned_stop_has_its_own_time_unless_only_the_stop_timeout_is_set() {
        for (flags, seconds) in [
            ("", Some(8)),
            ("--drain-timeout 1m", Some(58)),
            ("--lease-ttl 1m", Some(10)),
            ("--stop-timeout 1s --drain-timeout 10s", Some(8)),
            ("--stop-timeout 1s", None),
            ("--drain-timeout 2s", None),
        ] {
            let timings = config(&format!("{flags} -- server")).election.timings;
            assert_eq!(timings.command_drain_time(), seconds.map(Duration::from_secs), "{flags}");
        }
        for flags in ["--stop-timeout 1s", "--drain-timeout 4s"] {
            assert!(faults(&format!("{flags} --kill-mode mixed -- x"))[0].starts_with("--kill-mode: mixed has no"));
        }
    }

    #[test]
    fn all_faults_are_reported_at_once() {
        assert_eq!(
            faults("--on-lead= --on-stand-down down --hook-timeout 99ms --stop-timeout soon --restart sometimes -- x"),
            [
                "--on-lead: is empty; give a command line for /bin/sh, or leave --on-lead out",
                "--hook-timeout: 99ms is too short; choose at least 100ms",
                "--stop-timeout: \"soon\" is not a duration; write for example 15s, 500ms or 1m30s",
                "--restart: \"sometimes\" is unknown; choose one of never, on-failure, always",
            ]
        );
    }

    #[test]
    fn settings_for_work_are_refused_without_work() {
        let faults = faults("--hook-timeout 3s --stop-timeout 1s");
        assert_eq!(faults.len(), 2, "{faults:?}");
        assert!(
            faults[0].starts_with("--hook-timeout: has no effect without --on-lead or --on-stand-down"),
            "{faults:?}"
        );
        assert!(faults[1].starts_with("--stop-timeout: has no effect without --on-lead, --on-stand-down or a command"));
    }
}
