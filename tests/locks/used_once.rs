//! Names that are used once leave nothing in the store.

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use support::amount::trials;
use support::rig::block_on;
use support::sidecar::Lock;
use support::{Moment, figure, wait_for};

use super::{for_names, release, start_sidecar, start_store, take};

fn nothing_is_left(lock: Lock) -> Result<()> {
    let names = trials(100, if lock == Lock::Lease { 2_000 } else { 100_000 })?;
    let store = start_store(lock)?;
    let mut sidecar = start_sidecar(&store, "a")?;
    let begin = Moment::now();
    for_names(&sidecar, names, |http, name| take(http, name).and_then(|_| release(http, name)))?;
    let used = Moment::now();
    let records = || block_on(store.records_of_locks());
    let at_first = records()?.len();
    wait_for("only the session is left", || Ok(records()?.len() <= 1))?;
    let (took, until_gone) = (used.since(begin), Moment::now().since(used));
    figure(
        &format!("{names} names in {}", lock.store()),
        format_args!("used in {took:.1?}; then {at_first} records, after {until_gone:.2?} only {:?}", records()?),
    );
    sidecar.signal(Signal::SIGTERM)?;
    ensure!(sidecar.wait_exit()?.success(), "{}", sidecar.log_tail());
    assert_eq!(records()?, [""; 0], "a sidecar that stops removes its session");
    Ok(())
}

soak_on!(nothing_is_left: file = File, postgres = Postgres, etcd = Etcd, lease = Lease);
