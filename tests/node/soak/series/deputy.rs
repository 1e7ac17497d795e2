//! A deputy with the chart's long lease: in rollouts, and when the API server is lost, which would hit every other
//! scenario too.

use std::path::Path;
use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use support::amount::trials;
use support::cluster::Cluster;
use support::lab::NetworkNamespace;

use crate::deputy::{REPAIR, TWO_NODES, refusals_during, wait_for_deputy};
use crate::scenario::{POLL_INTERVAL, Scenario};
use crate::watching::ONLY_LOOKS;

const WITH_DEPUTY: [&str; 2] = ["--set", "timings.failoverTime=3s,timings.leaseTtl=5m"];
/// Clearly less than the failover time.
const HANDOVER_MAX: Duration = Duration::from_secs(2);
/// As long as the upgrade of a control plane with one instance.
const LONG_OUTAGE: Duration = Duration::from_mins(3);
/// Longer than the default lease.
const SHORT_OUTAGE: Duration = Duration::from_secs(20);

/// A leader that stops releases the lock itself, so no handover waits for the deputy.
#[test]
fn rollouts_that_turn_the_deputy_on_keep_it_and_turn_it_off_hand_over_at_once() -> Result<()> {
    let scenario = Scenario::begin("deputy, 3 s: rollouts turn it on, keep it, turn it off")?.with_a_lease();
    scenario.install(&TWO_NODES)?;
    let mut gaps = Vec::new();
    for (round, time) in ["3s", "3s", ""].into_iter().cycle().take(3 * trials(1, 2)?).enumerate() {
        scenario.wait_for_leader(|_| true)?;
        let watching = scenario.watch_with(POLL_INTERVAL, ONLY_LOOKS)?;
        let values = format!("timings.failoverTime={time},timings.leaseTtl=5m,podAnnotations.round={round}");
        scenario.upgrade(&[TWO_NODES, ["--set-string", &values]].concat())?;
        super::wait_for_only(&scenario, 2)?;
        scenario.wait_for_leader(|_| true)?;
        let audit = watching.end()?;
        ensure!(audit.one_leader_at_a_time() && !audit.takeovers.is_empty(), "{audit}");
        gaps.extend(audit.takeovers.iter().map(|takeover| takeover.gap));
    }
    scenario.write_down(&format!("no leader for {gaps:.0?}"))?;
    ensure!(gaps.iter().all(|gap| *gap <= HANDOVER_MAX), "{gaps:?}");
    Ok(())
}

#[test]
fn with_a_deputy_three_minutes_without_the_api_server_cost_nothing() -> Result<()> {
    let scenario = Scenario::begin("deputy, 3 s: the API server is away for 3 min")?.with_a_lease();
    scenario.install(&[TWO_NODES, WITH_DEPUTY].concat())?;
    wait_for_deputy(&scenario)?;
    let refusals = refusals_during(&scenario, || keep_the_api_server_away(&scenario, LONG_OUTAGE))?;
    ensure!(refusals == 0, "{refusals} answers were not 200\n{}", scenario.describe()?);
    Ok(())
}

#[test]
fn control_without_a_deputy_the_leader_stops_when_the_api_server_is_away() -> Result<()> {
    let scenario = Scenario::begin("no deputy: the API server is away for 20 s")?.with_a_lease();
    scenario.install(&TWO_NODES)?;
    ensure!(refusals_during(&scenario, || keep_the_api_server_away(&scenario, SHORT_OUTAGE))? > 0);
    Ok(())
}

/// Drops all packets to the API server, also those of kubelets and controllers. Returns when both nodes are ready again.
fn keep_the_api_server_away(scenario: &Scenario, time: Duration) -> Result<()> {
    let port = Cluster::shared()?.address().port();
    // The cluster has started this process in its own network, in which the API server listens.
    let network = NetworkNamespace::open(Path::new("/proc/self/ns/net"))?;
    network.nft(&format!(
        "table inet cut {{ chain in {{ type filter hook input priority 0; tcp dport {port} drop; }}; }}"
    ))?;
    thread::sleep(time);
    network.nft(REPAIR)?;
    let ready = ["wait", "nodes", "--all", "--for=condition=Ready", "--timeout=10s"];
    scenario.wait_for("ready nodes", || Ok(scenario.kubectl(&ready).ok())).map(drop)
}
