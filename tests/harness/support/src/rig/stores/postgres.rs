//! A primary of PostgreSQL with an asynchronous replica server. Each sidecar has a proxy to each of them.
//!
//! In a failover the replication is cut, something happens, the primary is killed, the replica server is promoted, and
//! the old primary becomes its replica server. So what has happened is lost.

use std::mem;
use std::time::Duration;

use anyhow::{Context as _, Result};

use super::NAMES;
use crate::postgres::{PASSWORD, Postgres, PostgresOptions, url_of};
use crate::rig::fault::{Area, Leaderless, OUTAGE, SHORT_OR_LONG};
use crate::rig::{Fault, Rig, Scenario, common};
use crate::{Deck, Moment, Proxy, wait_until};

/// Whether the server that runs now wrote the row.
pub const WRITTEN_HERE: &str =
    "SELECT server_started = pg_postmaster_start_time() FROM bellwether WHERE election = 'test'";
/// The last term of any named lock.
const LAST_TERM_OF_NAMES: &str =
    "SELECT coalesce(max(version), 0) FROM bellwether WHERE election = 'test/locks' AND job = '/'";
/// The figure for the failovers that lost a claim.
pub const LOST_CLAIMS: &str = "failovers that lost a claim";
/// The shortest lease, because a failover can cost one. The two times below are made for it.
pub const SHORT_TIMINGS: &[&str] = &["--lease-ttl", "2s", "--answer-validity", "200ms"];
/// Longer than a resignation takes: the last answer expires, then come the release and the next claim.
const HANDOVER_TIME: Duration = Duration::from_millis(250);
/// Longer than the lease, so that another candidate claims while the leader is cut off.
const CUT_OFF_TIME: Duration = Duration::from_millis(2500);

/// What happens between the end of the replication and the end of the primary.
type Prelude = fn(&mut Rig<Pair>) -> Result<()>;

/// The failovers: name, what is done before, and the steps for that.
pub const FAILOVERS: [(&str, &str, Prelude); 6] = [
    ("failover after renewal", "the leader renews", renewal),
    ("failover after resignation", "the leader resigns, and another one leads", resignation),
    ("failover during handover", "SIGTERM to the leader; the primary dies at some point of the handover", handover),
    ("failover after release", "SIGTERM to the leader, which releases while the others reach no server", release),
    ("failover after kill", "SIGKILL to the leader, and another one leads", takeover),
    ("failover with kill", "SIGKILL to the leader and the primary; the next process finds its state folder", death),
];

pub struct Pair {
    primary: Postgres,
    replica: Postgres,
    /// Whether a second failover follows at once, without even a wait for a leader.
    doubles: Deck<bool>,
}

impl Pair {
    pub(super) fn start() -> Result<Self> {
        // SCRAM is so slow in a debug build that a leader could seldom connect again within a short lease.
        let options = PostgresOptions { access: &["host all app all trust"], ..PostgresOptions::default() };
        let primary = Postgres::start_with(&options)?;
        Ok(Self { replica: primary.replica()?, primary, doubles: Deck::of(&[true, false, false, false, false, false]) })
    }
}

impl Scenario for Pair {
    fn faults() -> Vec<Fault<Self>> {
        let outage = |lasts| (Area::Store, lasts, Leaderless::WhileItLasts);
        let mut own = vec![
            Fault::new("server killed", outage(SHORT_OR_LONG), "SIGKILL of the primary; started again", kill),
            Fault::new("server stopped", outage(OUTAGE), "SIGSTOP of the primary, SIGCONT", freeze),
        ];
        for (name, means, prelude) in FAILOVERS {
            let once_or_twice = move |rig: &mut Rig<Self>| {
                fail_over(rig, prelude)?;
                if rig.scenario.doubles.deal(&mut rig.random) {
                    rig.note("and one more at once");
                    fail_over(rig, |_| Ok(()))?;
                }
                Ok(())
            };
            own.push(Fault { means, ..Fault::scripted(name, once_or_twice) });
        }
        [common::of_processes(), common::of_links(), own].into_iter().flatten().collect()
    }

    fn begin(rig: &mut Rig<Self>) -> Result<()> {
        for name in NAMES {
            let both = [Proxy::start(rig.scenario.primary.address())?, Proxy::start(rig.scenario.replica.address())?];
            let url = url_of(&both.each_ref().map(Proxy::address));
            let flags = ["--lock", "postgres", "--postgres-url", &url, "--state-dir", &rig.state_dir(name)?];
            // The home folder may have a `.pgpass` and certificates.
            let options = rig.options(name).with(&flags).with_env("HOME", "/nonexistent");
            rig.join(options.with_env("PGPASSWORD", PASSWORD), both.into())?;
        }
        Ok(())
    }

    /// Until then, the leader may still have its right from the old primary.
    fn has_recovered(&self) -> Result<bool> {
        Ok(self.primary.sql(WRITTEN_HERE)? == "t")
    }

    fn finish(rig: &mut Rig<Self>) -> Result<()> {
        rig.scenario.primary.wait_until(WRITTEN_HERE)?;
        rig.settle()
    }
}

fn kill(rig: &mut Rig<Pair>) -> Result<()> {
    rig.scenario.primary.kill9()?;
    rig.repair_by(|rig| rig.scenario.primary.restart())
}

fn freeze(rig: &mut Rig<Pair>) -> Result<()> {
    rig.scenario.primary.freeze()?;
    rig.repair_by(|rig| rig.scenario.primary.thaw())
}

/// The version of the election's row on this server, and its term unless the lock is free.
fn row_on(server: &Postgres) -> Result<(u64, Option<u64>)> {
    let row = server
        .sql("SELECT version, CASE WHEN holder IS NOT NULL THEN term END FROM bellwether WHERE election = 'test'")?;
    let (version, term) = row.split_once('|').context("there is no row")?;
    Ok((version.parse()?, term.parse().ok()))
}

fn fail_over(rig: &mut Rig<Pair>, prelude: Prelude) -> Result<()> {
    rig.scenario.replica.catch_up_with(&rig.scenario.primary)?;
    rig.scenario.replica.cut_replication()?;
    prelude(rig)?;
    let (last_version, last_term) = row_on(&rig.scenario.primary)?;
    let last_of_names: u64 = rig.scenario.primary.sql(LAST_TERM_OF_NAMES)?.parse()?;
    rig.scenario.primary.kill9()?;
    rig.candidates.iter().flat_map(|it| &it.proxies).for_each(Proxy::heal);
    // Then the last leader cannot write its claim again for a while.
    let cut_off = if rig.random.below(3) == 0 { rig.leader() } else { None };
    if let Some(leader) = cut_off {
        rig.note("the leader is cut off");
        rig.candidates[leader].proxies.iter().for_each(Proxy::cut_and_refuse);
    }
    let (kept_version, kept_term) = row_on(&rig.scenario.replica)?;
    if last_of_names > rig.scenario.replica.sql(LAST_TERM_OF_NAMES)?.parse()? {
        rig.count("locks: failovers that lost claims", 1_u8);
    }
    rig.scenario.replica.promote()?;
    let promoted = Moment::now();
    // A sidecar that the prelude has ended starts right after the promotion.
    mem::take(&mut rig.repairs).into_iter().try_for_each(|step| step(rig))?;
    let Pair { primary, replica, .. } = &mut rig.scenario;
    mem::swap(primary, replica);
    replica.follow(primary)?;
    if let Some(leader) = cut_off {
        wait_until(promoted.after(CUT_OFF_TIME));
        rig.candidates[leader].proxies.iter().for_each(Proxy::heal);
    }
    rig.count("failovers of PostgreSQL", 1_u8);
    rig.count("failovers that lost a write", last_version > kept_version);
    rig.count(LOST_CLAIMS, last_term > kept_term);
    rig.count("failovers that lost a release, with no claim after it", last_term.is_none() && kept_term.is_some());
    Ok(())
}

fn renewal(rig: &mut Rig<Pair>) -> Result<()> {
    let (before, _) = row_on(&rig.scenario.primary)?;
    rig.scenario.primary.wait_until(&format!("SELECT version > {before} FROM bellwether WHERE election = 'test'"))
}

fn resignation(rig: &mut Rig<Pair>) -> Result<()> {
    let term = rig.resign()?;
    rig.leader_after(term).map(drop)
}

fn handover(rig: &mut Rig<Pair>) -> Result<()> {
    let (leader, _) = rig.leader_after(0)?;
    common::terminate(rig, leader)?;
    rig.pause(HANDOVER_TIME);
    Ok(())
}

fn release(rig: &mut Rig<Pair>) -> Result<()> {
    let (leader, _) = rig.leader_after(0)?;
    let others = rig.candidates.iter().enumerate().filter(|(place, _)| *place != leader);
    others.flat_map(|(_, other)| &other.proxies).for_each(Proxy::cut_and_refuse);
    common::terminate(rig, leader)?;
    rig.sidecar(leader).wait_exit().map(drop)
}

fn takeover(rig: &mut Rig<Pair>) -> Result<()> {
    let (leader, term) = rig.leader_after(0)?;
    common::kill(rig, leader)?;
    rig.leader_after(term).map(drop)
}

fn death(rig: &mut Rig<Pair>) -> Result<()> {
    let (leader, _) = rig.leader_after(0)?;
    common::kill(rig, leader)
}
