//! Sidecars of the latest release notice nothing when another sidecar of their election uses locks by name.

use std::env;
use std::path::PathBuf;

use anyhow::{Result, ensure};
use support::rig::PATIENCE;
use support::sidecar::Lock;
use support::{Moment, PollerOptions, Sidecar, audit, skip, tools, wait_for};

use super::{client_of, for_names, release, start_sidecar, start_store, take};

/// Each of them could be taken for a key of the election, or for a job.
const HELD: [&str; 4] = ["test", "old-leader", "candidates/x", "../jobs/x"];
const NAMES: usize = 200;

fn they_notice_nothing(lock: Lock) -> Result<()> {
    let Some(folder) = env::var_os("BELLWETHER_RELEASED") else {
        return skip("the latest release could not be built; a clone needs the whole history for that");
    };
    let (released, store) = (PathBuf::from(folder).join("bellwether"), start_store(lock)?);
    let start_old = |name| Sidecar::start(&store.sidecar(&released, name));
    let stands_by = |it: &Sidecar| it.wait_for(PATIENCE, |_, body| body["name"] == "old-leader").map(drop);
    let leader = start_old("old-leader")?;
    let term = leader.wait_until_leading(PATIENCE)?;
    let (standby, new) = (start_old("old-standby")?, start_sidecar(&store, "new")?);
    [&standby, &new].into_iter().try_for_each(stands_by)?;
    // The released `status` reads only etcd. Its text has times, so only the first word of each line is compared.
    let status = || -> Result<Vec<String>> {
        if store.etcd().is_err() {
            return Ok(Vec::new());
        }
        let text = tools::run(&released, &[&["status", "--election", "test"], &*store.arguments()].concat(), "")?;
        Ok(text.lines().filter_map(|line| line.split_whitespace().next().map(str::to_owned)).collect())
    };
    // The leader's first renewal comes after all that a start causes.
    let renewals = || Ok::<_, anyhow::Error>(leader.metric("bellwether_renewals_total{result=\"ok\"}")?.unwrap_or(0.0));
    let wait_for_renewal = || renewals().and_then(|old| wait_for("a renewal", PATIENCE, || Ok(renewals()? > old)));
    wait_for_renewal()?;
    let seen = || Ok::<_, anyhow::Error>((status()?, leader.log(), standby.log()));
    let (before, poller) = (seen()?, leader.poll(PollerOptions { timeout: PATIENCE, ..PollerOptions::default() })?);

    let terms = || HELD.into_iter().map(|name| take(&mut client_of(&new), name)).collect::<Result<Vec<_>>>();
    let held = terms()?;
    for_names(&new, NAMES, |http, name| take(http, name).and_then(|_| release(http, name)))?;
    wait_for_renewal()?;
    poller.catch_up(Moment::now())?;
    let samples = poller.stop();
    ensure!(samples.iter().all(|it| it.leading().is_some()), "{}", leader.log_tail());
    let audit = audit([("old-leader", samples.as_slice())]);
    assert_eq!(audit.terms.iter().map(|seen| seen.term.1).collect::<Vec<_>>(), [term]);
    assert_eq!(seen()?, before);

    // This one starts while the records exist. They are older than its own, so in a queue they would be before it.
    let late = start_old("old-late")?;
    stands_by(&late)?;
    wait_for("the lead goes to the last sidecar", PATIENCE, || {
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

soak_on!(they_notice_nothing: file = File, postgres = Postgres, etcd = Etcd, queue = Queue, lease = Lease);
