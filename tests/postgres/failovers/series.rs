//! One failover after another. Each time the replication is cut, something happens, the primary is killed, the replica
//! server is promoted, and the old primary becomes its replica server.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::Signal;
use support::postgres::{Postgres, PostgresOptions, url_of};
use support::{Deck, Moment, Proxy, Random, amount, figure, wait_for, wait_until};
use tempfile::TempDir;

use super::election::Election;
use crate::harness::{WAIT_TIMEOUT, sidecar};

/// The shortest lease, because a failover can cost one.
const TIMINGS: [&str; 4] = ["--lease-ttl", "2s", "--answer-validity", "200ms"];
/// Longer than a resignation takes: the last answer expires, then come the release and the next claim.
const HANDOVER_TIME: Duration = Duration::from_millis(250);
/// Longer than the lease, so that another candidate claims while the leader is cut off.
const CUT_OFF_TIME: Duration = Duration::from_millis(2500);

/// What happens between the end of the replication and the end of the primary.
#[derive(Clone, Copy, Debug)]
enum Prelude {
    /// Not even a wait for a leader after the last failover.
    Nothing,
    /// The leader renews.
    Renewal,
    /// The leader resigns, and another one leads.
    Resignation,
    /// The leader gets SIGTERM, and the primary dies at some point of the handover.
    Stop,
    /// The leader gets SIGTERM and releases the lock, while the others reach no server.
    Release,
    /// The leader is killed, and another one leads.
    Kill,
    /// The leader is killed, and the primary dies at once. The next process finds its state folder.
    KillWithPrimary,
}

const PRELUDES: [Prelude; 7] = [
    Prelude::Nothing,
    Prelude::Renewal,
    Prelude::Resignation,
    Prelude::Stop,
    Prelude::Release,
    Prelude::Kill,
    Prelude::KillWithPrimary,
];

/// What a server has of the election.
struct Row {
    version: u64,
    /// The term, unless the lock is free.
    term: Option<u64>,
}

impl Row {
    fn on(server: &Postgres) -> Result<Self> {
        let row = server.sql("SELECT version, CASE WHEN holder IS NOT NULL THEN term END FROM bellwether")?;
        let (version, term) = row.split_once('|').context("there is no row")?;
        Ok(Self { version: version.parse()?, term: term.parse().ok() })
    }
}

struct Pair {
    election: Election,
    /// For each sidecar, its ways to both servers.
    ways: Vec<[Proxy; 2]>,
    primary: Postgres,
    replica: Postgres,
    random: Random,
    _state_dirs: TempDir,
}

impl Pair {
    fn start(random: Random) -> Result<Self> {
        // SCRAM is so slow in a debug build that a leader could seldom connect again within this lease.
        let primary = Postgres::start_with(&PostgresOptions {
            access: &["host all app all trust"],
            ..PostgresOptions::default()
        })?;
        let replica = primary.replica()?;
        let (mut election, mut ways, state_dirs) = (Election::default(), Vec::new(), TempDir::new()?);
        for name in ["a", "b", "c"] {
            let both = [Proxy::start(primary.address())?, Proxy::start(replica.address())?];
            let state_dir = state_dirs.path().join(name).display().to_string();
            let options = sidecar(name, &url_of(&both.each_ref().map(Proxy::address)));
            election.join(&options.with(&TIMINGS).with(&["--state-dir", &state_dir]))?;
            ways.push(both);
        }
        election.leader_after(0)?;
        Ok(Self { election, ways, primary, replica, random, _state_dirs: state_dirs })
    }

    /// Returns the row that the promoted server began with, and the last one that the old primary showed. With `cut_off`,
    /// the last leader reaches no server for a while, so it cannot write its claim again.
    fn fail_over(&mut self, prelude: Prelude, cut_off: bool) -> Result<(Row, Row)> {
        if !matches!(prelude, Prelude::Nothing) {
            self.election.leader_after(0)?;
        }
        self.replica.catch_up_with(&self.primary)?;
        self.replica.cut_replication()?;
        let ended = self.play(prelude)?;
        let last = Row::on(&self.primary)?;
        self.primary.kill9()?;
        self.ways.iter().flatten().for_each(Proxy::heal);
        let leads = |place: &usize| self.election.pollers[*place].last().is_some_and(|it| it.leading().is_some());
        let cut_ways = (0..self.ways.len()).find(leads).filter(|_| cut_off).map_or(&[][..], |place| &self.ways[place]);
        cut_ways.iter().for_each(Proxy::cut_and_refuse);
        let kept = Row::on(&self.replica)?;
        self.replica.promote()?;
        let promoted = Moment::now();

        if let Some(place) = ended {
            self.election.sidecars[place].wait_exit(WAIT_TIMEOUT)?;
            self.election.sidecars[place].restart()?;
        }
        std::mem::swap(&mut self.primary, &mut self.replica);
        self.replica.follow(&self.primary)?;
        for way in cut_ways {
            wait_until(promoted.after(CUT_OFF_TIME));
            way.heal();
        }
        Ok((kept, last))
    }

    /// Returns the place of the sidecar that it has ended.
    fn play(&mut self, prelude: Prelude) -> Result<Option<usize>> {
        match prelude {
            Prelude::Nothing => Ok(None),
            Prelude::Renewal => {
                let before = Row::on(&self.primary)?.version;
                self.primary.wait_until(&format!("SELECT version > {before} FROM bellwether")).map(|()| None)
            }
            Prelude::Resignation => {
                let mut term = 0;
                // On a busy machine it may not lead any more when the request arrives.
                wait_for("a leader resigns", WAIT_TIMEOUT, || {
                    let leader;
                    (leader, term) = self.election.leader_after(0)?;
                    Ok(self.election.sidecars[leader].resign("1s")? < 300)
                })?;
                self.election.leader_after(term).map(|_| None)
            }
            Prelude::Stop => {
                let (leader, _) = self.election.leader_after(0)?;
                self.election.sidecars[leader].signal(Signal::SIGTERM)?;
                wait_until(Moment::now().after(self.random.between(Duration::ZERO, HANDOVER_TIME)));
                Ok(Some(leader))
            }
            Prelude::Release => {
                let (leader, _) = self.election.leader_after(0)?;
                let others = self.ways.iter().enumerate().filter(|(place, _)| *place != leader);
                others.flat_map(|(_, ways)| ways).for_each(Proxy::cut_and_refuse);
                self.election.sidecars[leader].signal(Signal::SIGTERM)?;
                self.election.sidecars[leader].wait_exit(WAIT_TIMEOUT)?;
                Ok(Some(leader))
            }
            Prelude::Kill | Prelude::KillWithPrimary => {
                let (leader, term) = self.election.leader_after(0)?;
                self.election.sidecars[leader].kill9()?;
                if matches!(prelude, Prelude::Kill) {
                    self.election.leader_after(term)?;
                }
                Ok(Some(leader))
            }
        }
    }
}

#[test]
fn whatever_a_failover_loses_at_most_one_leads_and_terms_grow() -> Result<()> {
    let failovers = amount::trials(PRELUDES.len(), 200)?;
    let begin = Moment::now();
    let (mut pair, mut deck) = (Pair::start(Random::seeded(Random::new_seed()))?, Deck::of(&PRELUDES));
    let (mut lost_writes, mut lost_claims, mut lost_releases) = (0, 0, 0);
    let (mut scenario, mut last_begin) = (Vec::new(), begin);
    for _ in 0..failovers {
        let (prelude, cut_off) = (deck.deal(&mut pair.random), pair.random.below(3) == 0);
        scenario.push((prelude, cut_off));
        let since = std::mem::replace(&mut last_begin, Moment::now());
        let (kept, last) = pair.fail_over(prelude, cut_off).with_context(|| format!("{scenario:?}"))?;
        lost_writes += usize::from(last.version > kept.version);
        lost_claims += usize::from(last.term > kept.term);
        lost_releases += usize::from(last.term.is_none() && kept.term.is_some());
        let audit = pair.election.audit_since(since)?;
        ensure!(audit.keeps_the_promise(), "{audit}\nafter {scenario:?}\n{}", pair.election.logs());
    }
    // The last leader may still have its right from the old primary.
    pair.primary.wait_until(super::WRITTEN_HERE)?;
    pair.election.leader_after(0)?;

    let audit = pair.election.audit_since(begin)?;
    figure("failovers", failovers);
    figure("that lost a write", lost_writes);
    figure("that lost a claim", lost_claims);
    figure("that lost a release, with no claim after it", lost_releases);
    figure("answers", &audit);
    ensure!(audit.keeps_the_promise(), "{audit}\nafter {scenario:?}\n{}", pair.election.logs());
    // Two of the preludes lose a claim. Without lost claims this test proves little.
    assert!(lost_claims >= failovers / PRELUDES.len(), "too few claims were lost");
    Ok(())
}
