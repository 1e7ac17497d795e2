//! Metrics of named locks and of shards. They exist from the first request on, and no label has a lock's name.

use bellwether_locks::{Counts, GroupCounts, LockNotice, Reply};
use prometheus::{IntCounter, IntCounterVec, IntGauge, IntGaugeVec};

use super::{MetricFactory, Metrics};

const RESULTS: [&str; 6] = ["granted", "held", "over", "released", "unknown", "refused"];
const LOSSES: [&str; 5] = ["session_lost", "owner_silent", "claim_deleted", "not_rewritten", "stop_overdue"];

#[derive(Debug)]
pub(super) struct LockMetrics {
    held: IntGauge,
    waiting: IntGauge,
    /// In the order of `RESULTS`.
    replies: [IntCounter; RESULTS.len()],
    /// In the order of `LOSSES`.
    lost: [IntCounter; LOSSES.len()],
    failures: IntCounter,
    shards: IntGaugeVec,
    shards_held: IntGaugeVec,
    shards_failing: IntGaugeVec,
    shards_unowned: IntGaugeVec,
}

impl LockMetrics {
    fn new(factory: &MetricFactory<'_>) -> Result<Self, prometheus::Error> {
        let replies = factory.counters(
            "bellwether_lock_replies_total",
            "Replies to requests that take, keep or release a named lock, by their result.",
            &["result"],
        )?;
        let lost = factory.counters(
            "bellwether_locks_lost_total",
            "Named locks and shards that ended without a release by their owner, by the reason.",
            &["reason"],
        )?;
        let series = |all: &IntCounterVec, value: &str| all.with_label_values(&[value]);
        Ok(Self {
            held: factory.gauge("bellwether_locks_held", "Named locks that owners hold through this sidecar.")?,
            waiting: factory.gauge("bellwether_locks_waiting", "Requests to take a lock that have no reply yet.")?,
            replies: RESULTS.map(|result| series(&replies, result)),
            lost: LOSSES.map(|reason| series(&lost, reason)),
            failures: factory.counter(
                "bellwether_lock_store_failures_total",
                "Failed calls to the store for named locks and shards.",
            )?,
            shards: factory.gauges("bellwether_shards", "How many shards a group has.", "group")?,
            shards_held: factory.gauges("bellwether_shards_held", "Shards held through this sidecar.", "group")?,
            shards_failing: factory.gauges(
                "bellwether_shards_failing",
                "Shards of this sidecar whose work fails again and again, or cannot start.",
                "group",
            )?,
            shards_unowned: factory.gauges(
                "bellwether_shards_unowned",
                "Shards that no live member of the group has.",
                "group",
            )?,
        })
    }
}

impl Metrics {
    /// Sets the gauges. Call this before a scrape.
    pub fn set_lock_counts(&self, counts: Counts) {
        let metrics = self.lock_metrics();
        metrics.held.set(counts.held.try_into().unwrap_or(i64::MAX));
        metrics.waiting.set(counts.waiting.try_into().unwrap_or(i64::MAX));
    }

    /// Replaces the series of all groups. Call this before a scrape.
    pub fn set_group_counts(&self, groups: &[GroupCounts]) {
        let set = |gauges: &IntGaugeVec, count: fn(&GroupCounts) -> Option<usize>| {
            gauges.reset();
            for (group, count) in groups.iter().filter_map(|it| Some((it.group.as_str(), count(it)?))) {
                gauges.with_label_values(&[group]).set(count.try_into().unwrap_or(i64::MAX));
            }
        };
        let metrics = self.lock_metrics();
        set(&metrics.shards, |group| Some(group.of.into()));
        set(&metrics.shards_held, |group| Some(group.held));
        set(&metrics.shards_failing, |group| Some(group.failing));
        set(&metrics.shards_unowned, |group| group.unowned);
    }

    /// Counts the reply to a request about a lock.
    pub fn count_lock_reply(&self, reply: &Reply) {
        let [granted, held, over, released, unknown, refused] = &self.lock_metrics().replies;
        let counter = match reply {
            Reply::Granted(_) => granted,
            Reply::Held(_) => held,
            Reply::Over => over,
            Reply::Released => released,
            Reply::Unknown(_) => unknown,
            Reply::Refused(_) => refused,
        };
        counter.inc();
    }

    /// Counts a notice of the locks.
    pub fn observe_locks(&self, notice: &LockNotice) {
        let LockMetrics {
            lost: [session_lost, owner_silent, claim_deleted, not_rewritten, stop_overdue],
            failures,
            ..
        } = self.lock_metrics();
        match notice {
            LockNotice::SessionLost(locks) => session_lost.inc_by((*locks).try_into().unwrap_or(u64::MAX)),
            LockNotice::OwnerSilent(_) => owner_silent.inc(),
            LockNotice::MemberSilent(_, shards) => owner_silent.inc_by((*shards).try_into().unwrap_or(u64::MAX)),
            LockNotice::ClaimDeleted(_) => claim_deleted.inc(),
            LockNotice::NotRewritten(_) => not_rewritten.inc(),
            LockNotice::StopOverdue(_, shards) => stop_overdue.inc_by((*shards).try_into().unwrap_or(u64::MAX)),
            LockNotice::Failed(_) => failures.inc(),
            LockNotice::SessionOpened(_)
            | LockNotice::SessionMoved(_)
            | LockNotice::PeerEnded(_)
            | LockNotice::NewServer(_)
            | LockNotice::Deletion(_)
            | LockNotice::LeaseLimited(_)
            | LockNotice::MemberDelayed(..)
            | LockNotice::MemberStalled(..)
            | LockNotice::ShardsFailing(..)
            | LockNotice::OwnerShared(_) => {}
        }
    }

    fn lock_metrics(&self) -> &LockMetrics {
        let register = || LockMetrics::new(&MetricFactory(&self.registry)).expect("each metric has a name of its own");
        self.locks.get_or_init(register)
    }
}
