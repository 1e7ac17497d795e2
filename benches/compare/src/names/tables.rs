//! The tables of named locks. The report and docs/benchmarks.md have the same.

use super::{FreeLock, HeldNames, Names};
use crate::markdown::{percentile, table};
use crate::stats::{Times, mebibytes, three_digits, whole, written};

/// Each table with the name of its marker.
pub fn all(names: &Names) -> [(&'static str, String); 3] {
    [
        ("a free lock", table(&names.free, free)),
        ("locks and peers", peers(names)),
        ("held names", table(names.held, held)),
    ]
}

/// One median divided by another.
pub fn ratio(of: &Times, to: &Times) -> Option<f64> {
    Some(of.median()?.div_duration_f64(to.median()?))
}

fn free(it: &FreeLock) -> Vec<(&'static str, String)> {
    vec![
        ("Lock", it.name.clone()),
        ("Median", percentile(&it.times, 50.0)),
        ("p99", percentile(&it.times, 99.0)),
        ("Baseline", it.floor.as_ref().map_or_default(|floor| percentile(floor, 50.0))),
        ("Ratio", it.floor.as_ref().and_then(|floor| ratio(&it.times, floor)).map_or_default(three_digits)),
    ]
}

fn peers(names: &Names) -> String {
    let rows = [
        ("64 clients with a lock each, acquisitions per s", names.a_name_each.map(|it| whole(it.per_second))),
        ("8 replicas sharing one lock, acquisitions per s", names.one_name.map(|it| whole(it.per_second))),
        ("Fairness: slowest of the 8 ÷ their average", names.one_name.map(|it| three_digits(it.smallest_share))),
        ("`lock -- true` without a sidecar", names.commands.each_ref().map(|times| percentile(times, 50.0))),
    ];
    table(rows, |(what, [ours, peer])| {
        vec![("On etcd", what.into()), ("Bellwether", ours), ("Go's `Mutex`, `etcdctl`", peer)]
    })
}

fn held(it: HeldNames) -> Vec<(&'static str, String)> {
    vec![
        ("names held on etcd", whole(it.names)),
        ("time to take them", written(it.took)),
        ("more memory, MiB", three_digits(mebibytes(it.bytes))),
        ("requests per minute", whole(it.requests_per_minute)),
    ]
}
