//! What a person must be told about a job. Each report goes to one start, so that cron sends one mail.

use bellwether_types::ids::Identity;
use bellwether_types::time::WallTime;
use strum::IntoStaticStr;

use super::job::RunId;

/// What is wrong with a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum Trouble {
    /// It ended with this exit code.
    Failed(u8),
    /// It was stopped before its end, or its machine no longer renews it.
    Lost,
    /// It was still running at a later scheduled time.
    Hangs,
}

/// What a start has found. It stays in the record: that start gets it again after a lost answer, and no other one does.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Report {
    /// The start that tells it.
    pub to: RunId,
    /// When that start found it.
    pub at: WallTime,
    /// The scheduled time of the run that it found.
    pub slot: WallTime,
    /// The replica that took that run.
    pub by: Identity,
    /// What is wrong with that run.
    pub trouble: Option<Trouble>,
    /// The scheduled times between this one and `up_to` had no run.
    pub missed_after: Option<WallTime>,
    /// The latest scheduled time that has had a run or a report.
    pub up_to: WallTime,
}
