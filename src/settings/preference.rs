//! `--priority` and `--prefer-after`: which candidate should lead.

use std::time::Duration;

use bellwether_election::Participation;
use bellwether_process::input::{FaultPhrase, Faults, Flag, HumanDuration, Takes, flags, parse_duration, whole_number};
use bellwether_types::ids::Priority;

use super::related::RelatedFlags;
use crate::sidecar::Preference;

/// Enough for a priority for each candidate of the largest election.
const PRIORITY_MAX: u16 = 1000;
/// With a shorter time, a candidate that crashes right after each start would get the lock each time.
const PREFER_AFTER_MIN: Duration = Duration::from_secs(1);
/// A candidate that was ready for a day is stable. A longer time is more likely a wrong unit.
const PREFER_AFTER_MAX: Duration = Duration::from_hours(24);

flags! {
    pub struct PreferenceFlags under "Election" {
        /// This replica's priority, from 0 to 1000. When the leader lock is free, the healthy replica with the highest
        /// priority tries to acquire it first. A newer --pod-revision takes precedence over priority [default: 0]
        priority: Flag<u16> = Takes::value("NUMBER", parse_priority),
        /// Switch leadership to a replica with a higher --priority once that replica has been able to lead for this
        /// long, from 1s to 24h. Set this flag on all replicas [default: off, so the current leader stays]
        prefer_after: Flag<Duration> = Takes::value("DURATION", parse_prefer_after),
    }
}

pub(super) fn parse_preference(
    flags: &PreferenceFlags,
    related: &RelatedFlags<'_>,
    part: Option<Participation>,
    faults: &mut Faults,
) -> Option<Preference> {
    let priority = faults.read_or(&flags.priority, 0);
    let prefer_after = faults.read(&flags.prefer_after).ok();
    let in_use =
        [(&*flags.priority, priority.is_some_and(|n| n > 0)), (&*flags.prefer_after, prefer_after.flatten().is_some())];
    for (flag, _) in in_use.into_iter().filter(|(_, is_in_use)| *is_in_use) {
        if let Some(lock) = related.queue() {
            let why = "in which the oldest key leads; leave it out, or use --lock etcd on all replicas";
            faults.refuse(&[flag, lock], &format!("cannot be used with --lock queue, {why}"));
        } else if part == Some(Participation::Observer) {
            related.part.refuse_for_observer(flag, faults);
        }
    }
    Some(Preference { priority: Priority(priority?), prefer_after: prefer_after? })
}

fn parse_priority(text: &str) -> Result<u16, FaultPhrase> {
    whole_number(text)
        .filter(|priority| *priority <= PRIORITY_MAX)
        .ok_or_else(|| format!("is not a whole number from 0 to {PRIORITY_MAX}; write for example 10").into())
}

fn parse_prefer_after(text: &str) -> Result<Duration, FaultPhrase> {
    let duration = parse_duration(text)?;
    if (PREFER_AFTER_MIN..=PREFER_AFTER_MAX).contains(&duration) {
        return Ok(duration);
    }
    let (min, max) = (HumanDuration(PREFER_AFTER_MIN), HumanDuration(PREFER_AFTER_MAX));
    Err(format!("is not from {min} to {max}; write for example 5m, or leave it out to turn it off").into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::testing::{config, fault};

    #[test]
    fn both_are_off_by_default_and_take_their_limits() {
        assert_eq!(config("").preference, Preference { priority: Priority(0), prefer_after: None });
        assert_eq!(config("--prefer-after 1s").preference.prefer_after, Some(PREFER_AFTER_MIN));
        let highest = Preference { priority: Priority(1000), prefer_after: Some(PREFER_AFTER_MAX) };
        assert_eq!(config("--priority 1000 --prefer-after 1d").preference, highest);
        assert_eq!(config("--priority 0 --lock queue").preference.priority, Priority(0));
    }

    #[test]
    fn a_preference_that_cannot_work_is_refused_for_its_reason() {
        for (flags, why) in [
            ("--priority 1001", "from 0 to 1000"),
            ("--priority=-1", "from 0 to 1000"),
            ("--prefer-after 0s", "leave it out to turn it off"),
            ("--prefer-after 25h", "is not from 1s to 24h"),
            ("--prefer-after 5", "has no unit"),
            ("--priority 1 --lock queue", "--priority: cannot be used with --lock queue"),
            ("--prefer-after 5m --lock queue", "--prefer-after: cannot be used with --lock queue"),
            ("--priority 1 --never-lead", "--priority: has no effect with --never-lead"),
            ("--prefer-after 5m --never-lead", "--prefer-after: has no effect with --never-lead"),
        ] {
            assert!(fault(flags).contains(why), "{flags}: {}", fault(flags));
        }
    }
}
