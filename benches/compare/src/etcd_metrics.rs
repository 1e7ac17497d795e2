//! What etcd has done, according to its own metrics.

use std::net::SocketAddr;

use anyhow::{Context as _, Result};
use support::HttpClient;

use crate::group::WAIT_TIMEOUT;

/// Counters since etcd's start.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct EtcdCounters {
    /// Transactions, including those that only read.
    pub transactions: f64,
    /// Keep-alives of leases.
    pub keep_alives: f64,
    /// Events sent to watchers.
    pub watch_events: f64,
}

impl EtcdCounters {
    /// All counts until now.
    ///
    /// # Errors
    /// When etcd does not answer.
    pub fn read(etcd: SocketAddr) -> Result<Self> {
        let text = metrics(etcd)?;
        let kv = r#"grpc_method="Txn",grpc_service="etcdserverpb.KV""#;
        let lease = r#"grpc_method="LeaseKeepAlive""#;
        Ok(Self {
            transactions: sum(&text, "grpc_server_handled_total", kv),
            keep_alives: sum(&text, "grpc_server_msg_received_total", lease),
            watch_events: sum(&text, "etcd_debugging_mvcc_events_total", ""),
        })
    }

    /// These counts, multiplied by this factor.
    pub fn times(self, factor: f64) -> Self {
        Self {
            transactions: self.transactions * factor,
            keep_alives: self.keep_alives * factor,
            watch_events: self.watch_events * factor,
        }
    }

    /// What was counted since `then`.
    pub fn since(self, then: Self) -> Self {
        Self {
            transactions: self.transactions - then.transactions,
            keep_alives: self.keep_alives - then.keep_alives,
            watch_events: self.watch_events - then.watch_events,
        }
    }
}

/// All messages of clients until now, also those in streams.
pub fn requests(etcd: SocketAddr) -> Result<f64> {
    Ok(sum(&metrics(etcd)?, "grpc_server_msg_received_total", ""))
}

fn metrics(etcd: SocketAddr) -> Result<String> {
    Ok(HttpClient::new(etcd, WAIT_TIMEOUT).get("/metrics").context("cannot read etcd's /metrics")?.text())
}

/// The sum of all series with this name whose labels contain this text.
fn sum(text: &str, name: &str, labels: &str) -> f64 {
    text.lines()
        .filter_map(|line| {
            let (series, value) = line.rsplit_once(' ')?;
            let rest = series.strip_prefix(name)?;
            (rest.is_empty() || rest.starts_with('{')).then_some(())?;
            rest.contains(labels).then(|| value.parse::<f64>().ok())?
        })
        .sum()
}
