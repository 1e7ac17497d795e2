//! Log lines about named locks and shards. Clients can cause thousands of notices a second, so the lines are limited.

use std::collections::HashMap;
use std::mem::{Discriminant, discriminant};

use bellwether_locks::{LockNotice, NoShare, SHARED_OWNER, Slot, Space};
use bellwether_process::input::{HumanDuration, printable};
use bellwether_types::time::Instant;
use tracing::{debug, info, warn};

use super::{FAULT_LOG_INTERVAL, millis};
use crate::locks::{why_deleted, why_limited};

/// How many lines of one kind are written in a [`FAULT_LOG_INTERVAL`]. They show examples, and the metrics count all.
const LINES_MAX: u64 = 10;

/// Writes the log lines about the locks of one process.
#[derive(Debug, Default)]
pub struct LockReporter {
    intervals: HashMap<Discriminant<LockNotice>, Interval>,
}

/// The notices of one kind since a time.
#[derive(Clone, Copy, Debug)]
struct Interval {
    began: Instant,
    notices: u64,
}

impl LockReporter {
    /// Logs a notice, unless too many of its kind were logged just before.
    pub fn report(&mut self, notice: &LockNotice, now: Instant) {
        if let Some(left_out) = self.count(notice, now) {
            log(notice, Some(left_out).filter(|lines| *lines > 0));
        } else {
            debug!(?notice, "another notice about locks");
        }
    }

    /// `None` if the notice is left out. Otherwise how many of its kind were left out since the last line.
    fn count(&mut self, notice: &LockNotice, now: Instant) -> Option<u64> {
        // Failures repeat the same words.
        let lines_max = if matches!(notice, LockNotice::Failed(_)) { 1 } else { LINES_MAX };
        let new = Interval { began: now, notices: 0 };
        let interval = self.intervals.entry(discriminant(notice)).or_insert(new);
        let is_over = now.since(interval.began) >= FAULT_LOG_INTERVAL;
        let left_out = if is_over { std::mem::replace(interval, new).notices.saturating_sub(lines_max) } else { 0 };
        interval.notices += 1;
        (interval.notices <= lines_max).then_some(left_out)
    }
}

fn log(notice: &LockNotice, left_out: Option<u64>) {
    let lost = |Slot { name, index }: &Slot, why: &str| match (name.space(), printable(name.as_str())) {
        (Space::Locks | Space::Waiters, name) => warn!(name, index, left_out, "{why}"),
        (Space::Members, group) => warn!(group, member = index, left_out, "{why}"),
        (Space::Shards, group) => warn!(group, shard = index, left_out, "{why}"),
    };
    match notice {
        LockNotice::SessionOpened(session) => info!(%session, left_out, "opened a session for named locks"),
        LockNotice::SessionLost(0) => info!(left_out, "the session for named locks has ended; it held no lock"),
        LockNotice::SessionLost(locks) => {
            warn!(locks, left_out, "the session for named locks has ended, and its owners have lost their locks");
        }
        LockNotice::SessionMoved(took) => info!(
            took_ms = millis(*took),
            left_out, "etcd has a new leader; moved the named locks and shards to a new session"
        ),
        LockNotice::PeerEnded(replica) => info!(
            replica = printable(replica.as_str()),
            left_out, "ended a session that was no longer renewed; its replica has gone, or has a newer one"
        ),
        LockNotice::NewServer(wait) => warn!(
            left_out,
            "PostgreSQL may have lost writes, by a restart, a failover or a restore; no named lock can be taken for {}",
            HumanDuration(*wait)
        ),
        LockNotice::Deletion(wait) => warn!(left_out, "{}", why_deleted(*wait)),
        LockNotice::LeaseLimited(raise) => warn!(left_out, "{}", why_limited(*raise)),
        LockNotice::OwnerSilent(slot) => lost(
            slot,
            "released a lock whose owner has neither kept nor released it in time; if the owner still works, it must \
             ask more often or raise valid_for",
        ),
        LockNotice::ClaimDeleted(slot) => lost(slot, "a lock is lost: somebody has deleted or replaced its record"),
        LockNotice::NotRewritten(slot) => {
            lost(slot, "a lock is lost: it could not be written on the new server of PostgreSQL in time");
        }
        LockNotice::MemberSilent(group, shards) => warn!(
            group = printable(group.as_str()),
            shards,
            left_out,
            "released the shards of an owner that has neither asked nor left in time; if it still works, it must ask \
             more often or raise valid_for"
        ),
        LockNotice::MemberDelayed(group, why) => log_no_share(&printable(group.as_str()), *why, left_out),
        LockNotice::MemberStalled(group, replica) => warn!(
            group = printable(group.as_str()),
            replica = printable(replica.as_str()),
            left_out,
            "a replica does not acquire its free shards, so others take them; it may be dead, cut off or overloaded"
        ),
        LockNotice::StopOverdue(group, shards) => warn!(
            group = printable(group.as_str()),
            shards,
            left_out,
            "released shards whose work has not stopped in time, so it may run beside that of the next owner; make it \
             stop sooner, or raise stop_within"
        ),
        LockNotice::ShardsFailing(group, failing) => warn!(
            group = printable(group.as_str()),
            shards = failing.count,
            first = ?failing.named().collect::<Vec<_>>(),
            left_out,
            "the work of some shards fails again and again, or cannot start; see the application's log"
        ),
        LockNotice::OwnerShared(group) => warn!(group = printable(group.as_str()), left_out, "{SHARED_OWNER}"),
        LockNotice::Failed(error) => warn!(error = %printable(error), left_out, "a call for named locks has failed"),
    }
}

fn log_no_share(group: &str, why: NoShare, left_out: Option<u64>) {
    let (cause, delay, advice) = match why {
        NoShare::OwnersRestart(delay) => (
            "owners here end soon after their start, so a new one gets",
            delay,
            "unless you have just reloaded the application, check whether it crashes, or sends a new owner with each request",
        ),
        NoShare::SidecarCrashes(delay) => (
            "the sidecar of this replica has crashed again, so its owners get",
            delay,
            "check its last log, its memory limit, and that no other replica has its --identity",
        ),
        NoShare::HealthChanges(delay) => (
            "the application was healthy only for short times, so its owners get",
            delay,
            "check why --app-health fails while it works",
        ),
        // That is usual at a start, and the probe warns of its own failures.
        NoShare::Unhealthy => {
            return info!(
                group,
                left_out, "--app-health: the application is not healthy, so healthy replicas get its shards"
            );
        }
    };
    warn!(group, left_out, "{cause} no shards for {}; {advice}", HumanDuration(delay));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_of_one_kind_is_cut_and_counted_and_hides_no_other_kind() {
        let (mut reporter, start) = (LockReporter::default(), Instant::from_nanos(0));
        for (notice, lines) in [(LockNotice::SessionLost(1), 10), (LockNotice::Failed("down".into()), 1)] {
            assert_eq!((0..100).filter_map(|_| reporter.count(&notice, start)).map(|_| 1).sum::<u64>(), lines);
            assert_eq!(reporter.count(&notice, start.after(FAULT_LOG_INTERVAL)), Some(100 - lines));
        }
    }
}
