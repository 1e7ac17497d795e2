//! The records of a killed sidecar leave the store, although nobody asks for their names.

use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use bellwether_locks::LISTED_MAX;
use support::rig::block_on;
use support::sidecar::Lock;
use support::{Moment, Wait, figure};

use super::{client_of, for_names, start_sidecar, start_store, take};

/// One list of the sweep cannot find them all.
const NAMES: usize = LISTED_MAX * 3 / 2;
/// The sweep runs once a minute.
const SEVERAL_SWEEPS: Duration = Duration::from_secs(300);
/// A list of all records is expensive.
const LIST_INTERVAL: Duration = Duration::from_millis(500);

fn its_records_go(lock: Lock) -> Result<()> {
    let store = start_store(lock)?;
    let (mut killed, other) = (start_sidecar(&store, "killed")?, start_sidecar(&store, "other")?);
    // Only a process with a session sweeps.
    let term = take(&mut client_of(&other), "kept")?;
    let records = || block_on(store.records_of_locks());
    let before = records()?;
    for_names(&killed, NAMES, |http, name| take(http, name).map(drop))?;
    ensure!(records()?.len() > before.len() + NAMES, "each name has a record, and so has the session");
    killed.kill9()?;
    let death = Moment::now();
    Wait::OFTEN.within(SEVERAL_SWEEPS).until("only the records of the other sidecar are left", || {
        thread::sleep(LIST_INTERVAL);
        Ok(records()? == before)
    })?;
    let took = Moment::now().since(death);
    figure(&format!("{NAMES} names of a killed sidecar in {}", lock.store()), format_args!("gone after {took:.1?}"));
    assert_eq!(take(&mut client_of(&other), "kept")?, term);
    Ok(())
}

soak_on!(its_records_go: file = File, postgres = Postgres, etcd = Etcd, lease = Lease);
