//! The work: the command of `bellwether exec`, and the hooks.

use std::path::Path;
use std::time::Duration;

use crate::election::StopTime;
use crate::settings::flags::{CommandFlags, WorkFlags};
use crate::stores::input::{AlreadyReported, Faults, HumanDuration};
use crate::work::{Restart, SHELL, WorkConfig};

/// The default time limit for a hook. It is long enough to move an IP address or to promote a database. It is short
/// enough that a hook that hangs does not leave the election without a working leader.
const HOOK_TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);
/// On a busy machine it takes longer than this to start a shell.
const HOOK_TIMEOUT_MIN: Duration = Duration::from_millis(100);

/// Parses the work, and how much time it has to end.
pub(super) fn parse_work(
    flags: &WorkFlags,
    command: Option<&CommandFlags>,
    faults: &mut Faults,
) -> Option<(Option<WorkConfig>, StopTime)> {
    let on_lead = parse_hook("--on-lead", flags.on_lead.as_ref(), faults);
    let on_stand_down = parse_hook("--on-stand-down", flags.on_stand_down.as_ref(), faults);
    let hook_timeout = parse_hook_timeout(flags, faults);
    let stop_time = faults.duration_if_set("--stop-timeout", flags.stop_timeout.as_ref());
    let restart = command.map_or(Some(Restart::Never), |command| parse_restart(command, faults));
    // A hook with a fault counts as set.
    let has_hooks = on_lead != Ok(None) || on_stand_down != Ok(None);
    let has_work = has_hooks || command.is_some();
    if !has_hooks {
        let why = "has no effect without --on-lead or --on-stand-down; leave it out";
        faults.refuse_if_set(&["--hook-timeout"], flags.hook_timeout.as_ref(), why);
    }
    if !has_work {
        let why = "has no effect without --on-lead, --on-stand-down or a command (bellwether exec); leave it out";
        faults.refuse_if_set(&["--stop-timeout"], flags.stop_timeout.as_ref(), why);
    }
    let (Ok(on_lead), Ok(on_stand_down)) = (on_lead, on_stand_down) else { return None };
    let (hook_timeout, restart) = (hook_timeout?, restart?);
    if !has_work {
        return Some((None, StopTime::NoWork));
    }
    let stop_time = match stop_time {
        None => StopTime::Default,
        Some(Ok(time)) => StopTime::Given(time),
        Some(Err(AlreadyReported)) => return None,
    };
    let command = command.map(|flags| flags.command.clone());
    Some((Some(WorkConfig { command, on_lead, on_stand_down, hook_timeout, restart }), stop_time))
}

fn parse_hook(
    flag: &'static str,
    given: Option<&String>,
    faults: &mut Faults,
) -> Result<Option<String>, AlreadyReported> {
    let Some(line) = faults.raw_value(flag, given) else { return Ok(None) };
    let why = if line.trim().is_empty() {
        format!("is empty; give a command line for /bin/sh, or leave {flag} out")
    } else if !Path::new(SHELL).exists() {
        format!("needs {SHELL}, which does not exist; put a shell into this image, or leave {flag} out")
    } else {
        return Ok(Some(line.to_owned()));
    };
    faults.push(&[flag], format!("{flag}: {why}"));
    Err(AlreadyReported)
}

fn parse_hook_timeout(flags: &WorkFlags, faults: &mut Faults) -> Option<Duration> {
    const FLAG: &str = "--hook-timeout";
    let timeout = faults.duration(FLAG, flags.hook_timeout.as_ref(), HOOK_TIMEOUT_DEFAULT)?;
    if timeout < HOOK_TIMEOUT_MIN {
        let (timeout, least) = (HumanDuration(timeout), HumanDuration(HOOK_TIMEOUT_MIN));
        faults.push(&[FLAG], format!("{FLAG}: {timeout} is too short; choose at least {least}"));
        return None;
    }
    Some(timeout)
}

fn parse_restart(flags: &CommandFlags, faults: &mut Faults) -> Option<Restart> {
    let policies = [("never", Restart::Never), ("on-failure", Restart::OnFailure), ("always", Restart::Always)];
    faults.choice("--restart", flags.restart.as_ref(), &policies, Restart::Never)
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
