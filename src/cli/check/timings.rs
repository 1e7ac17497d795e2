//! What the timings mean when something fails. docs/deputy.md has the same figures in a table.

use std::fmt;
use std::time::Duration;

use bellwether_election::LockKind;
use bellwether_process::input::{HumanDuration, printable};
use bellwether_process::timestamps::millis;
use bellwether_store::StoreDescription;
use bellwether_types::timings::Timings;
use serde::Serialize;

/// With a shorter lease, the lock has expired before an operator could release it.
const LONG_LEASE_MIN: Duration = Duration::from_mins(1);

#[derive(Serialize)]
pub(super) struct Outlook {
    pub(super) failover: Estimate,
    pub(super) store_outage: Estimate,
    pub(super) worst_case: Estimate,
}

#[derive(Serialize)]
pub(super) struct Estimate {
    #[serde(flatten)]
    range: Range,
    pub(super) message: String,
}

/// A failure can come at any time between two renewals, so most times are ranges.
#[derive(Clone, Copy, Serialize)]
struct Range {
    min_ms: u64,
    max_ms: u64,
}

impl Outlook {
    /// A leader renews and leads with the timings that are `in_force`. Standbys wait for the whole `lease` of the settings.
    /// `no_deputy` says why the leader lacks the deputy that it would usually have.
    pub(super) fn of(lease: Duration, in_force: &Timings, store: &StoreDescription, no_deputy: Option<&str>) -> Self {
        Self {
            failover: failover(lease, in_force, store, no_deputy),
            store_outage: store_outage(in_force, store.kind()),
            worst_case: worst_case(lease, in_force, store),
        }
    }
}

fn failover(lease: Duration, timings: &Timings, store: &StoreDescription, no_deputy: Option<&str>) -> Estimate {
    let range = if store.folder().is_some() {
        // The kernel reports the crash at once, but the last response is still valid.
        Range::new(timings.answer_validity(), timings.answer_validity())
    } else if let Some(promise) = timings.promise().filter(|_| no_deputy.is_none()) {
        Range::new(promise.failover_time, promise.failover_time)
    } else {
        Range::after_renewal(lease, timings)
    };
    let remark = no_deputy.map_or_default(|why| format!("; there is no deputy, because {}", printable(why)));
    Estimate { range, message: format!("a crashed leader is replaced after {range}{remark}") }
}

fn store_outage(timings: &Timings, kind: LockKind) -> Estimate {
    let leads_for = timings.right();
    let (range, window) = (Range::after_renewal(leads_for, timings), timings.reconnect_window());
    let mut message = format!("the leader survives an outage of the store for {range}");
    if matches!(kind, LockKind::Etcd(_)) && !timings.asks_for_deputy() && window < leads_for {
        message = format!("{message}, or for {} if its connection to etcd breaks", HumanDuration(window));
    }
    Estimate { range, message }
}

fn worst_case(lease: Duration, timings: &Timings, store: &StoreDescription) -> Estimate {
    let interval = timings.keepalive_interval();
    // New replicas do not know when the last renewal was, and need a moment to join.
    let for_newcomers = Range::new(lease.saturating_sub(interval), lease + interval);
    let (event, range) = if store.folder().is_some() {
        ("the leader freezes", Range::after_renewal(lease, timings))
    } else if timings.promise().is_some() {
        ("the leader and its deputy are lost together", for_newcomers)
    } else {
        ("all replicas crash and new ones start", for_newcomers)
    };
    let message = if lease < LONG_LEASE_MIN || store.folder().is_some() {
        format!("if {event}, nobody leads for {range}")
    } else {
        let way_out = "once the leader is surely dead, bellwether force-release ends the wait";
        format!("if {event}, nobody leads for about {}; {way_out}", HumanDuration(lease))
    };
    Estimate { range, message }
}

impl Range {
    fn new(min: Duration, max: Duration) -> Self {
        Self { min_ms: millis(min), max_ms: millis(max) }
    }

    /// What is left of a time that begins with each renewal.
    fn after_renewal(time: Duration, timings: &Timings) -> Self {
        Self::new(time.saturating_sub(timings.keepalive_interval()), time)
    }
}

impl fmt::Display for Range {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [min, max] = [self.min_ms, self.max_ms].map(|ms| HumanDuration(Duration::from_millis(ms)));
        if min == max { write!(f, "{min}") } else { write!(f, "{min} to {max}") }
    }
}
