//! A session moves with all its claims, and no owner notices.

use std::path::Path;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bellwether_locks::SHARDS_MAX;
use serde_json::Value;
use support::etcd::security::LOCK_KEY;
use support::etcd::{EtcdCluster, EtcdOptions};
use support::group::STEADY;
use support::rig::shards::{Group, Owner, SharedLedger, counts_since};
use support::{Moment, Sidecar, SidecarOptions, Wait, figure, released, skip, wait_for};

/// What a sidecar logs when all its claims have moved.
const MOVED: &str = "moved the named locks and shards to a new session";
/// A look at thousands of shards takes processor time from the sidecar.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Sidecars with one owner each. The first sidecar also holds a named lock.
struct Holders {
    sidecars: Vec<Sidecar>,
    owners: Vec<Owner>,
    group: Group,
    ledger: SharedLedger,
}

impl Holders {
    fn start(etcd: &EtcdCluster, programs: &[&Path], timings: &[&str], group: Group) -> Result<Self> {
        let mut all = Self { sidecars: Vec::new(), owners: Vec::new(), group, ledger: SharedLedger::default() };
        for (program, name) in programs.iter().zip(["a", "b"]) {
            let sidecar = Sidecar::start(&SidecarOptions::of(program, name, &etcd.endpoints()).with(timings))?;
            all.owners.push(Owner::start(sidecar.http(), name, group, &all.ledger)?);
            all.sidecars.push(sidecar);
        }
        all.wait_for_balance()?;
        Ok(all)
    }

    /// Each owner needs a new list for this.
    fn wait_for_balance(&self) -> Result<()> {
        let since = Moment::now();
        let is_balanced = || Ok(self.group.is_balanced(&counts_since(&self.owners, since)));
        Wait::SELDOM.until("the shards are balanced", is_balanced).with_context(|| self.sidecars[0].log_tail())
    }

    /// The status and the term.
    fn take_lock(&self, sidecar: usize, wait: &str) -> Result<(u16, Option<u64>)> {
        let path = format!("/locks/kept?owner=test&valid_for=1h&wait={wait}");
        let answer = self.sidecars[sidecar].request("POST", &path, &[])?;
        Ok((answer.status, answer.json()["term"].as_u64()))
    }

    /// Causes an election in etcd, and checks that the first sidecar's session moves without a gap or a new term.
    async fn move_unnoticed(&self, etcd: &EtcdCluster) -> Result<()> {
        let held = self.take_lock(0, "10s")?;
        ensure!(held.0 == 200, "{held:?}");
        let claim = etcd.keys_below(&format!("{LOCK_KEY}/locks/names/")).await?.pop().context("there is no claim")?;
        let terms = {
            let mut ledger = self.ledger.lock();
            ledger.longest_gap = Duration::ZERO;
            ledger.terms
        };
        let moves = || self.sidecars[0].log().into_iter().filter(|line| line.contains(MOVED)).collect::<Vec<_>>();
        let before = moves().len();
        etcd.move_leader_on().await?;
        let has_moved = || {
            thread::sleep(CHECK_INTERVAL);
            Ok(moves().len() > before)
        };
        wait_for("the session moves", has_moved).with_context(|| self.sidecars[0].log_tail())?;
        let took = serde_json::from_str::<Value>(&moves()[before])?["took_ms"].take();
        etcd.wait_for_move(&claim).await?;
        self.wait_for_balance()?;
        ensure!(self.take_lock(0, "0s")? == held, "the named lock has lost its term");
        let ledger = self.ledger.lock();
        figure(&format!("a move of {} shards", self.group.of / self.owners.len()), format_args!("{took} ms"));
        ensure!(ledger.violations.is_empty(), "{:#?}", ledger.violations.first());
        let (gap, log) = (ledger.longest_gap, self.sidecars[0].log_tail());
        ensure!(ledger.terms == terms && gap.is_zero(), "{} new terms, a gap of {gap:?}\n{log}", ledger.terms - terms);
        Ok(())
    }
}

/// The other sidecar is refused the lock while it is held, and gets it and all shards when they are given back.
async fn a_session_moves_beside(other: &Path) -> Result<()> {
    let etcd = EtcdCluster::start(EtcdOptions::three_members()).await?;
    // No pause of a busy machine outlasts these answers.
    let group =
        Group { name: "tenants", of: 80, validities: &["1m"], wait: Duration::from_millis(100), stop_within: None };
    let mut holders = Holders::start(&etcd, &[Path::new(support::program()), other], &STEADY, group)?;
    for _ in 0..2 {
        holders.move_unnoticed(&etcd).await?;
        ensure!(holders.take_lock(1, "0s")?.0 == 409);
    }
    let (_, term) = holders.take_lock(0, "0s")?;
    ensure!(holders.sidecars[0].request("DELETE", "/locks/kept?owner=test", &[])?.status == 204);
    let taken = holders.take_lock(1, "10s")?;
    ensure!(taken.0 == 200 && taken.1 > term, "{taken:?} after the term {term:?}");
    holders.owners.remove(0).leave();
    holders.wait_for_balance()?;
    let violations = &holders.ledger.lock().violations;
    ensure!(violations.is_empty(), "{violations:#?}");
    Ok(())
}

#[tokio::test]
async fn locks_and_shards_keep_their_terms_on_a_new_lease() -> Result<()> {
    a_session_moves_beside(Path::new(support::program())).await
}

mod soak {
    use super::*;

    #[tokio::test]
    async fn the_latest_release_respects_moved_claims_and_takes_them_over() -> Result<()> {
        let Some(released) = released::program() else { return skip(released::MISSING) };
        a_session_moves_beside(&released).await
    }

    mod most_shards {
        use super::*;

        /// One session has as many shards as a sidecar allows. The timings of the sidecar and of etcd are the defaults.
        #[tokio::test]
        async fn no_answer_lapses_while_the_most_shards_move() -> Result<()> {
            let etcd = EtcdCluster::start(EtcdOptions { members: 3, ..EtcdOptions::default() }).await?;
            let group = Group {
                name: "tenants",
                of: SHARDS_MAX.into(),
                validities: &["5s"],
                wait: Duration::from_secs(1),
                stop_within: None,
            };
            let holders = Holders::start(&etcd, &[Path::new(support::program())], &[], group)?;
            for _ in 0..support::amount::trials(1, 5)? {
                holders.move_unnoticed(&etcd).await?;
            }
            Ok(())
        }
    }
}
