//! Sidecars of the latest release share named locks and shards with new ones, and their election notices nothing of that.

use std::path::Path;
use std::slice;
use std::time::Duration;

use anyhow::{Result, ensure};
use support::rig::shards::{Group, Owner, SharedLedger, counts_since};
use support::sidecar::{Lock, LockStore};
use support::{Moment, PATIENCE, PollerOptions, Sidecar, audit, released, skip, wait_for};

use super::{client_of, for_names, release, start_sidecar, start_store, take};

/// Each of them could be taken for a key of the election, or for a job.
const HELD: [&str; 4] = ["test", "old-leader", "candidates/x", "../jobs/x"];
const NAMES: usize = 200;
const GROUP: Group =
    Group { name: "tenants", of: 120, validities: &["5s"], wait: Duration::from_millis(200), stop_within: None };

fn both_versions_work_together(lock: Lock) -> Result<()> {
    let Some(released) = released::program() else { return skip(released::MISSING) };
    the_election_notices_nothing(&start_store(lock)?, &released)?;
    locks_and_shards_go_to_the_other_version_and_back(&start_store(lock)?, &released)
}

fn the_election_notices_nothing(store: &LockStore, released: &Path) -> Result<()> {
    let start_old = |name| Sidecar::start(&store.sidecar_of(released, name));
    let stands_by = |it: &Sidecar| it.wait_for(|_, body| body["name"] == "old-leader").map(drop);
    let leader = start_old("old-leader")?;
    let term = leader.wait_until_leading()?;
    let (standby, new) = (start_old("old-standby")?, start_sidecar(store, "new")?);
    [&standby, &new].into_iter().try_for_each(stands_by)?;
    // The leader's first renewal comes after all that a start causes.
    let renewals = || Ok::<_, anyhow::Error>(leader.metric("bellwether_renewals_total{result=\"ok\"}")?.unwrap_or(0.0));
    let wait_for_renewal = || renewals().and_then(|old| wait_for("a renewal", || Ok(renewals()? > old)));
    wait_for_renewal()?;
    let seen = || (leader.log(), standby.log());
    let (before, poller) = (seen(), leader.poll(PollerOptions { timeout: PATIENCE, ..PollerOptions::default() })?);

    let terms = || HELD.into_iter().map(|name| take(&mut client_of(&new), name)).collect::<Result<Vec<_>>>();
    let held = terms()?;
    for_names(&new, NAMES, |http, name| take(http, name).and_then(|_| release(http, name)))?;
    wait_for_renewal()?;
    poller.catch_up(Moment::now())?;
    let samples = poller.stop();
    ensure!(samples.iter().all(|it| it.leading().is_some()), "{}", leader.log_tail());
    let audit = audit([("old-leader", samples.as_slice())]);
    assert_eq!(audit.terms.iter().map(|seen| seen.term.1).collect::<Vec<_>>(), [term]);
    assert_eq!(seen(), before);

    // This one starts while the records exist. They are older than its own, so in a queue they would be before it.
    let late = start_old("old-late")?;
    stands_by(&late)?;
    wait_for("the lead goes to the last sidecar", || {
        for other in [&leader, &standby, &new] {
            if other.leader()?.0 == 200 {
                other.resign("1h")?;
            }
        }
        Ok(late.leader()?.0 == 200)
    })?;
    assert_eq!(terms()?, held, "the released sidecars have changed no record");
    Ok(())
}

fn locks_and_shards_go_to_the_other_version_and_back(store: &LockStore, released: &Path) -> Result<()> {
    let (old, new) = (Sidecar::start(&store.sidecar_of(released, "old"))?, start_sidecar(store, "new")?);
    let (ledger, mut term) = (SharedLedger::default(), 0);
    let balance = |owners: &[Owner]| {
        let since = Moment::now();
        wait_for("the shards are balanced", || Ok(GROUP.is_balanced(&counts_since(owners, since))))
    };
    let mut owner = Owner::start(old.http(), "first", GROUP, &ledger)?;
    for (from, to) in [(&old, &new), (&new, &old)] {
        let next = take(&mut client_of(from), "shared")?;
        ensure!(next > term, "term {next} after {term}");
        term = next;
        balance(slice::from_ref(&owner))?;
        let owners = [owner, Owner::start(to.http(), to.identity(), GROUP, &ledger)?];
        balance(&owners)?;
        let refusal = to.request("POST", "/locks/shared?owner=test", &[])?;
        ensure!(refusal.status == 409, "{} {}", refusal.status, refusal.text());
        assert_eq!(take(&mut client_of(from), "shared")?, term);
        release(&mut client_of(from), "shared")?;
        let [leaving, staying] = owners;
        leaving.leave();
        owner = staying;
    }
    ensure!(take(&mut client_of(&old), "shared")? > term);
    balance(slice::from_ref(&owner))?;
    assert_eq!(ledger.lock().violations, [""; 0]);
    Ok(())
}

soak_on!(both_versions_work_together: file = File, postgres = Postgres, etcd = Etcd, queue = Queue, lease = Lease);
