//! The etcd leader is killed.

use std::time::Duration;

use anyhow::{Result, ensure};
use support::amount::trials;
use support::etcd::EtcdCluster;
use support::group::{LeadingAnswer, SidecarGroup};
use support::{Moment, Proxy, figure, wait_until};

use super::SOAK_TRIALS;
use super::figures::BoundedDurations;
use super::scene::{five_with_the_leader_behind, proxies, three_members};
use crate::circumstances::circumstances;
use crate::fixture::VALID_UNTIL_LEASE_END;

/// TTL − margin of the default timings: without another renewal, the leader stops after this time.
const LEADS_ON: Duration = Duration::from_secs(15 - 3);
/// The keep-alive interval of the default timings.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(5);
/// The metric of Jeopardy shows a shorter gap too.
const POLLED_EVERY: Duration = Duration::from_millis(50);

/// Five sidecars with the default timings. The leader reaches each member through a proxy.
struct ProxiedElection {
    etcd: EtcdCluster,
    proxies: Vec<Proxy>,
    group: SidecarGroup,
    lead: LeadingAnswer,
}

impl ProxiedElection {
    async fn set(arguments: &[&[&str]]) -> Result<Self> {
        let etcd = EtcdCluster::start(three_members()).await?;
        let (proxies, through_proxies) = proxies(&etcd)?;
        let (group, lead) = five_with_the_leader_behind(&through_proxies, &etcd.endpoints(), arguments)?;
        for name in group.names() {
            group.poller(&name)?.set_interval(POLLED_EVERY);
        }
        Ok(Self { etcd, proxies, group, lead })
    }

    /// Closes the proxies to the other members until the leader has renewed with this one. The leader then stays with
    /// it.
    fn make_leader_renew_with(&mut self, member: usize) -> Result<()> {
        let others = self.proxies.iter().enumerate().filter(|(other, _)| *other != member);
        others.for_each(|(_, proxy)| proxy.cut_and_refuse());
        self.group.wait_for_renewals(&self.lead.name, 1)?;
        self.proxies.iter().for_each(Proxy::heal);
        Ok(())
    }

    /// How often the leader's keep-alive stream has ended.
    fn streams_ended(&mut self) -> Result<usize> {
        let log = self.group.sidecar(&self.lead.name)?.log();
        Ok(log.iter().filter(|line| line.contains("the keep-alive stream ended")).count())
    }

    /// Restarts the member and waits until all three serve.
    async fn bring_back(&mut self, member: usize) -> Result<()> {
        self.etcd.restart(member)?;
        self.etcd.wait_until_ready().await
    }
}

/// How long after a renewal this trial kills the etcd leader. The kills are spread evenly over the time between two
/// renewals.
fn between_renewals(trial: usize, trials: usize) -> Result<Duration> {
    let (trial, trials) = (u32::try_from(trial)?, u32::try_from(trials)?);
    Ok(RENEWAL_INTERVAL * (2 * trial + 1) / (2 * trials))
}

mod trials {
    use super::*;

    #[tokio::test]
    async fn control_without_a_reconnect_window_the_kill_of_the_etcd_leader_is_jeopardy() -> Result<()> {
        // With this lease, `until` cannot be what stops the leader.
        let timings = ["--reconnect-window", "0s", "--lease-ttl", "10m", "--keepalive-interval", "1s"];
        let mut stage = ProxiedElection::set(&[&timings]).await?;
        let member = stage.etcd.wait_for_leader().await?;
        stage.make_leader_renew_with(member)?;
        // Moving the leader to this member may already have ended a stream. So its term and the episodes are read only now.
        let lead = stage.group.wait_for_lead_of(&stage.lead.name, Moment::now())?;
        let episodes = stage.group.jeopardy_episodes()?;
        let killed = Moment::now();
        stage.etcd.kill(member);
        let no = stage.group.wait_for_not_leading(&lead.name, killed)?;
        stage.bring_back(member).await?;
        let again = stage.group.wait_for_lead_since(no.received)?;
        ensure!(again.term >= lead.term, "{again:?} after {lead:?}");
        ensure!(stage.group.jeopardy_episodes()? > episodes, "the leader stood down without Jeopardy");
        stage.group.end()?;
        Ok(())
    }
}

mod soak {
    use super::*;

    #[tokio::test]
    async fn the_leader_goes_on_without_jeopardy_each_time_the_etcd_leader_is_killed() -> Result<()> {
        let mut stage = ProxiedElection::set(&[&VALID_UNTIL_LEASE_END]).await?;
        let lead = stage.lead.clone();
        let what = "etcd leader killed, lease 15 s: to the next confirmed renewal";
        let mut figures = BoundedDurations::new(what, Duration::ZERO..=LEADS_ON);
        let (trials, mut struck) = (trials(3, SOAK_TRIALS)?, 0);
        for trial in 0..trials {
            // In every other trial, the leader renews with the member that is killed.
            let member = trial % 3;
            stage.etcd.move_leader(member).await?;
            stage.make_leader_renew_with((member + trial % 2) % 3)?;
            // The delay grows with each trial, so that some renewals are due while etcd has no leader.
            wait_until(Moment::now().after(between_renewals(trial, trials)?));
            let (member, streams) = (stage.etcd.wait_for_leader().await?, stage.streams_ended()?);
            let killed = Moment::now();
            stage.etcd.kill(member);
            stage.group.wait_for_renewals(&lead.name, 1)?;
            figures.add(Moment::now().since(killed), circumstances(&mut stage.group, killed, &[&lead])?);
            struck += usize::from(stage.streams_ended()? > streams);
            stage.bring_back(member).await?;
            stage.group.has_led_since(&lead)?;
            let episodes = stage.group.jeopardy_episodes()?;
            ensure!(episodes < 1.0, "{episodes} episodes of Jeopardy");
        }
        figure("etcd leader killed: ended the leader's keep-alive stream", format_args!("{struck} of {trials} times"));
        ensure!(struck > 0, "no kill has hit the member that the leader renewed with");
        let audit = stage.group.end()?;
        ensure!(audit.terms.len() == 1, "{audit}");
        figures.judge()
    }
}
