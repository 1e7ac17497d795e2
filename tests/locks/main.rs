//! Named locks and shards, with real sidecars and real stores.
//!
//! The calls that each store must offer for them are part of the contract in `tests/stores`.

use anyhow::{Result, ensure};
use support::rig::block_on;
use support::sidecar::{Lock, LockStore};
use support::{HttpClient, PATIENCE, Sidecar, in_parallel};

/// A test for each of these stores, in a module `soak`.
macro_rules! soak_on {
    ($test:ident: $($name:ident = $lock:ident),+) => {
        mod soak {
            $(#[test]
            fn $name() -> anyhow::Result<()> {
                super::$test(super::Lock::$lock)
            })+
        }
    };
}

mod command;
mod flood;
mod killed;
mod layouts;
mod lost_records;
mod random;
mod released;
mod shards;
mod sidecars;
mod used_once;

/// More than a sidecar has calls to a store, except to etcd.
const CONNECTIONS: usize = 16;

fn start_store(lock: Lock) -> Result<LockStore> {
    block_on(LockStore::start(lock))
}

fn start_sidecar(store: &LockStore, identity: &str) -> Result<Sidecar> {
    Sidecar::start(&store.sidecar(identity))
}

/// Takes a lock for longer than any test lasts, and returns its term.
fn take(http: &mut HttpClient, name: &str) -> Result<u64> {
    let answer = http.request("POST", &format!("/locks/{name}?owner=test&valid_for=1h&wait=1m"), &[])?;
    let term = answer.json()["term"].as_u64().filter(|_| answer.status == 200);
    term.ok_or_else(|| anyhow::anyhow!("{name}: {} {}", answer.status, answer.text()))
}

fn release(http: &mut HttpClient, name: &str) -> Result<()> {
    let answer = http.request("DELETE", &format!("/locks/{name}?owner=test"), &[])?;
    ensure!(answer.status == 204, "{name}: {} {}", answer.status, answer.text());
    Ok(())
}

fn client_of(sidecar: &Sidecar) -> HttpClient {
    HttpClient::new(sidecar.http(), PATIENCE)
}

/// Does the work once for each of so many names, on several connections.
fn for_names(sidecar: &Sidecar, names: usize, work: impl Fn(&mut HttpClient, &str) -> Result<()> + Sync) -> Result<()> {
    let share = |first| {
        let mut http = client_of(sidecar);
        (first..names).step_by(CONNECTIONS).try_for_each(|number| work(&mut http, &format!("customer/{number}")))
    };
    in_parallel(0..CONNECTIONS, share).map(drop)
}
