//! `--never-lead`: whether this sidecar is a candidate or an observer.

use super::fault::Faults;
use crate::cli::flags::{AppHealthFlags, PartFlags, WorkFlags};
use crate::election::Participation;

pub(super) fn parse_part(
    flags: &PartFlags,
    app_health: &AppHealthFlags,
    work: &WorkFlags,
    faults: &mut Faults,
) -> Option<Participation> {
    if !faults.switch("--never-lead", flags.never_lead.as_ref())? {
        return Some(Participation::Candidate);
    }
    let of_leaders_only = [
        ("--app-health", app_health.app_health.as_ref()),
        ("--on-lead", work.on_lead.as_ref()),
        ("--on-stand-down", work.on_stand_down.as_ref()),
    ];
    for (flag, given) in of_leaders_only {
        faults.refuse_if_set(&[flag, "--never-lead"], given, "has no effect with --never-lead; leave one of them out");
    }
    Some(Participation::Observer)
}
