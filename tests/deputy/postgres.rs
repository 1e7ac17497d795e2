//! A restart or a failover of PostgreSQL can bring back a row that names a dismissed deputy. So no deputy releases an old
//! row, and each loss at that time costs the whole lease.

use std::time::Duration;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use support::postgres::{PgBouncer, PoolMode, url_of};
use support::sidecar::Lock;
use support::{Moment, SidecarOptions, figure};

use super::{Election, FAILOVER_TIME, with_value};

/// Long enough to tell it from a failover by the deputy.
const LEASE: Duration = FAILOVER_TIME.saturating_mul(3);

#[derive(Clone, Copy, Debug)]
enum Loss {
    Leader,
    Deputy,
}

impl Election {
    fn join_three(&mut self, url: &str) -> Result<()> {
        let lease = format!("{LEASE:?}");
        let change =
            |options: SidecarOptions| with_value(with_value(options, "--lease-ttl", &lease), "--postgres-url", url);
        ["a", "b", "c"].into_iter().try_for_each(|name| self.join(name, change))
    }

    /// Kills the server and then one sidecar. Returns when nobody leads.
    fn lose_with_the_server(&mut self, loss: Loss) -> Result<()> {
        let (lead, deputy) = self.leader_and_deputy()?;
        self.store.kill()?;
        match loss {
            Loss::Leader => self.group.sidecar(&lead.name)?.kill9(),
            Loss::Deputy => {
                self.group.sidecar(&deputy)?.kill9()?;
                self.group
                    .wait_for_log(&lead.name, "in jeopardy, because it could reach neither its deputy nor the store")
                    .map(drop)
            }
        }
    }

    /// `back` is a moment before the server has accepted writes again.
    fn leads_again_a_lease_after(mut self, back: Moment) -> Result<()> {
        let waited = self.group.wait_for_lead_since(back)?.sample.received.since(back);
        figure("a replica leads again after", format_args!("{waited:?}"));
        ensure!(waited >= LEASE, "{waited:?}\n{}", self.group.logs());
        self.leader_and_deputy()?;
        self.group.judge().map(drop)
    }
}

async fn during_a_restart(loss: Loss) -> Result<()> {
    let mut election = Election::on(Lock::Postgres, None).await?;
    election.join_three(&election.store.postgres()?.url())?;
    election.lose_with_the_server(loss)?;
    let back = Moment::now();
    election.store.restart().await?;
    election.leads_again_a_lease_after(back)
}

async fn during_a_failover(loss: Loss) -> Result<()> {
    let mut election = Election::on(Lock::Postgres, None).await?;
    let mut replica = election.store.postgres()?.replica()?;
    election.join_three(&url_of(&[election.store.postgres()?.address(), replica.address()]))?;
    election.leader_and_deputy()?;
    replica.catch_up_with(election.store.postgres()?)?;
    election.lose_with_the_server(loss)?;
    let back = Moment::now();
    replica.promote()?;
    election.leads_again_a_lease_after(back)
}

mod slow {
    use super::*;

    #[tokio::test]
    async fn a_leader_that_is_lost_during_a_restart_costs_the_lease() -> Result<()> {
        during_a_restart(Loss::Leader).await
    }

    #[tokio::test]
    async fn a_deputy_that_is_lost_during_a_restart_costs_the_lease() -> Result<()> {
        during_a_restart(Loss::Deputy).await
    }

    #[tokio::test]
    async fn a_leader_that_is_lost_during_a_failover_costs_the_lease() -> Result<()> {
        during_a_failover(Loss::Leader).await
    }

    #[tokio::test]
    async fn a_deputy_that_is_lost_during_a_failover_costs_the_lease() -> Result<()> {
        during_a_failover(Loss::Deputy).await
    }

    #[tokio::test]
    async fn behind_a_pooler_the_deputy_can_release_again_after_a_restart() -> Result<()> {
        let mut election = Election::on(Lock::Postgres, None).await?;
        let pooler = PgBouncer::start(election.store.postgres()?, PoolMode::Transaction)?;
        for name in ["a", "b"] {
            election.join(name, |options| with_value(options, "--postgres-url", &pooler.url()))?;
        }
        let (lead, deputy) = election.leader_and_deputy()?;
        election.store.kill()?;
        election.store.restart().await?;
        election.group.wait_for_log(&deputy, "may have lost writes")?;
        election.group.wait_for(&deputy, |_, answer| answer["name"] == lead.name.as_str())?;
        election.group.has_led_since(&lead)?;
        election.group.sidecar(&lead.name)?.kill9()?;
        election.group.wait_for_next_term(&lead)?;
        election.group.judge().map(drop)
    }

    /// The restart may have lost a claim that followed the release.
    #[tokio::test]
    async fn a_restart_while_nobody_leads_costs_the_lease() -> Result<()> {
        let mut election = Election::on(Lock::Postgres, None).await?;
        election.join_three(&election.store.postgres()?.url())?;
        for name in election.group.names() {
            election.group.sidecar(&name)?.signal(Signal::SIGTERM)?;
            election.group.sidecar(&name)?.wait_exit()?;
        }
        election.store.kill()?;
        let back = Moment::now();
        election.store.restart().await?;
        ["a", "b"].into_iter().try_for_each(|name| election.group.member_mut(name)?.restart())?;
        election.leads_again_a_lease_after(back)
    }
}
