//! What it costs a sidecar and etcd to hold many names.

use std::time::Duration;

use anyhow::Result;
use serde::{Deserialize, Serialize};
use support::Moment;

use super::{Amount, Worker, new_etcd, sidecar_on, timed};
use crate::environment::Programs;
use crate::etcd_metrics::requests;
use crate::process_cost::held;

/// The owner asks for each of its locks so often. That must cause no request to the store.
const KEEP_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct HeldNames {
    pub names: u32,
    /// To take them, one after the other.
    pub took: Duration,
    /// The sidecar's anonymous memory, less what it had after its first lock.
    pub bytes: u64,
    /// All requests of the sidecar, also those of its election.
    pub requests_per_minute: f64,
}

pub(super) fn measure(programs: &Programs, amount: Amount) -> Result<[HeldNames; 3]> {
    Ok([hold(programs, 1, amount)?, hold(programs, 1000, amount)?, hold(programs, 10_000, amount)?])
}

fn hold(programs: &Programs, names: u32, amount: Amount) -> Result<HeldNames> {
    let etcd = new_etcd()?;
    let (sidecar, metrics) = (sidecar_on(&etcd, programs, 0)?, etcd.client_address(0).parse()?);
    let mut worker = Worker::of(&sidecar);
    worker.take_and_release("first", "")?;
    let before = held(sidecar.pid())?.anonymous;
    let mut take_all = || (0..names).try_for_each(|it| worker.take(&format!("import/customer-{it}"), "&valid_for=1m"));
    let took = timed(&mut take_all)?;
    let (sent, end) = (requests(metrics)?, Moment::now().after(amount.counted));
    while Moment::now().after(2 * KEEP_INTERVAL) < end {
        take_all()?;
        std::thread::sleep(KEEP_INTERVAL);
    }
    std::thread::sleep(end.since(Moment::now()));
    let requests_per_minute = (requests(metrics)? - sent) * 60.0 / amount.counted.as_secs_f64();
    Ok(HeldNames { names, took, bytes: held(sidecar.pid())?.anonymous.saturating_sub(before), requests_per_minute })
}
