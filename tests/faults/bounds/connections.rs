//! Every connection between the sidecars and etcd is reset at the same time.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use support::amount::trials;
use support::etcd::EtcdCluster;
use support::group::{LeadingAnswer, SidecarGroup};
use support::{Moment, PATIENCE, Proxy, Sample, wait_for};

use super::figures::BoundedDurations;
use super::scene::{five, proxies, three_members};
use crate::circumstances::circumstances;
use crate::fixture::VALID_UNTIL_LEASE_END;

/// TTL − margin of the default timings: for this long a renewal lets the leader lead, counted from its sending.
const LEADS_ON: Duration = Duration::from_secs(15 - 3);

/// Resets all connections at once. Returns how many connections had been made before.
fn reset_all(proxies: &[Proxy]) -> usize {
    let before = proxies.iter().map(Proxy::accepted).sum();
    proxies.iter().for_each(Proxy::cut);
    before
}

/// Waits for an answer of the leader that stays valid up to this moment. The caller chooses a moment that no
/// renewal from before the reset can reach.
fn wait_until_promised(group: &SidecarGroup, lead: &LeadingAnswer, until: Moment) -> Result<()> {
    let good = |sample: &Sample| {
        let valid_for = sample.leading().map(|answer| answer.valid_for);
        valid_for.is_some_and(|valid_for| sample.sent.after(valid_for) >= until)
    };
    let now = Moment::now();
    let found = group.poller(&lead.name)?.wait_for(now, now.after(PATIENCE), good);
    found.map(|_| ()).with_context(|| format!("{} has not renewed", lead.name))
}

mod trials {
    use super::*;

    #[tokio::test]
    async fn control_without_a_reconnect_window_a_reset_of_all_connections_stands_the_leader_down() -> Result<()> {
        let etcd = EtcdCluster::start(three_members()).await?;
        let (proxies, through_proxies) = proxies(&etcd)?;
        let (mut group, lead) = five(&through_proxies, &[&["--reconnect-window", "0s"]])?;
        reset_all(&proxies);
        // This is read from the log and the metrics: the leader may lead again before any poller notices.
        group.wait_for_log(&lead.name, "in jeopardy")?;
        group.wait_for_lead_since(Moment::now())?;
        ensure!(group.jeopardy_episodes()? >= 1.0, "the leader stood down without Jeopardy");
        group.end()?;
        Ok(())
    }
}

mod soak {
    use super::*;

    #[tokio::test]
    async fn the_leader_answers_200_throughout_each_time_all_connections_are_reset() -> Result<()> {
        let etcd = EtcdCluster::start(three_members()).await?;
        let (proxies, through_proxies) = proxies(&etcd)?;
        let (mut group, lead) = five(&through_proxies, &[&VALID_UNTIL_LEASE_END])?;
        let what = "all connections reset: until all five have renewed over new ones";
        let mut figures = BoundedDurations::new(what, Duration::ZERO..=LEADS_ON);
        for _ in 0..trials(30, 100)? {
            let renewals = group.renewals()?;
            let reset = Moment::now();
            let made = reset_all(&proxies);
            let enough = made + group.names().len();
            wait_for("all connect again", || Ok(proxies.iter().map(Proxy::accepted).sum::<usize>() >= enough))?;
            group.wait_until_all_renew(&renewals)?;
            wait_until_promised(&group, &lead, reset.after(LEADS_ON))?;
            figures.add(Moment::now().since(reset), circumstances(&mut group, reset, &[&lead])?);
        }
        group.has_led_since(&lead)?;
        let episodes = group.jeopardy_episodes()?;
        ensure!(episodes < 1.0, "{episodes} episodes of Jeopardy");
        let audit = group.end()?;
        ensure!(audit.terms.len() == 1, "{audit}");
        figures.judge()
    }
}
