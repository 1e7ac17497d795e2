//! Releases with `timings.failoverTime` and a lease of five minutes. No wait here is that long, so each takeover is the
//! deputy's work.
//!
//! The faults are in the networks of single pods, because other scenarios use the nodes meanwhile. `make soak` also
//! cuts off a whole node and the API server.

use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use support::cluster::network_of;
use support::kubernetes::helm::chart;
use support::{Moment, PollOutcome, Poller, PollerOptions, Sample, audit};

use crate::rollouts::{HANDOVERS_MAX, replace_all_pods};
use crate::scenario::{POLL_INTERVAL, Scenario};
use crate::watching::{LEADER, name_of};

pub const TWO_NODES: [&str; 2] = ["--values", concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/deputy-values.yaml")];
/// Longer than the default, because a busy machine can stall a pod for that long.
const WITH_DEPUTY: [&str; 2] = ["--set", "timings.failoverTime=8s,timings.leaseTtl=5m"];
/// Longer than the default lease.
const SHORT_OUTAGE: Duration = Duration::from_secs(17);
const WORKLOAD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/plain-deployment.yaml");
const INJECTION: &str = "workload.kind=None,injection.enabled=true,lock.kind=lease,election.name=web,\
                         rbac.serviceAccounts={web}";
/// A pod uses port 443 only for the Service `kubernetes`.
const WITHOUT_API_SERVER: &str =
    "table inet cut { chain out { type filter hook output priority 0; tcp dport 443 drop; }; }";
const WITHOUT_NETWORK: &str = "
table inet cut {
    chain in { type filter hook input priority 0; iifname != lo drop; }
    chain out { type filter hook output priority 0; oifname != lo drop; }
}
";
pub const REPAIR: &str = "delete table inet cut";

/// One test for one release, because an installation takes longer than each step.
#[test]
fn a_rollout_turns_the_deputy_on_and_then_an_outage_costs_nothing_and_a_lost_leader_is_replaced() -> Result<()> {
    let mut scenario = Scenario::begin("deputy: a rollout turns it on")?.with_a_lease();
    scenario.install(&TWO_NODES)?;
    replace_all_pods(&scenario, "deployment", &[TWO_NODES, WITH_DEPUTY].concat())?;
    scenario.title = "deputy: no pod reaches the API server for 17 s";
    wait_for_deputy(&scenario)?;
    let pods = scenario.pods()?;
    let refusals = refusals_during(&scenario, || {
        pods.iter().try_for_each(|pod| nft(pod, WITHOUT_API_SERVER))?;
        thread::sleep(SHORT_OUTAGE);
        pods.iter().try_for_each(|pod| nft(pod, REPAIR))
    })?;
    ensure!(refusals == 0, "{refusals} answers were not 200\n{}", scenario.describe()?);
    scenario.title = "deputy, 8 s: the leader's pod is cut off";
    cut_off_the_leader(&scenario)
}

/// Upgrades a release of the latest version, which was installed with [`TWO_NODES`].
pub fn an_upgrade_turns_the_deputy_on(scenario: &mut Scenario) -> Result<()> {
    scenario.title = "deputy: upgrade from the latest release, on etcd";
    scenario.kubectl(&["rollout", "status", "deployment/demo-bellwether", "--timeout=120s"])?;
    scenario.wait_for_leader(|_| true)?;
    let watching = scenario.watch(POLL_INTERVAL)?;
    scenario.upgrade(&[&["--reset-values"][..], &TWO_NODES, &WITH_DEPUTY].concat())?;
    wait_for_deputy(scenario)?;
    let handovers = scenario.judge(watching)?.takeovers.len();
    ensure!((1..=HANDOVERS_MAX).contains(&handovers), "{handovers} handovers");
    scenario.title = "deputy, 8 s: the leader's pod is cut off, on etcd";
    cut_off_the_leader(scenario)
}

#[test]
fn pods_that_get_the_sidecar_from_a_label_have_a_deputy() -> Result<()> {
    let scenario = Scenario::begin("deputy, 8 s: a label adds it; the leader's pod is cut off")?;
    scenario.kubectl(&["apply", "--filename", WORKLOAD])?;
    let chart = chart();
    let install = ["install", "demo", chart.to_str().context("the path is text")?, "--set", INJECTION];
    scenario.helm(&[&install[..], &WITH_DEPUTY].concat())?;
    scenario.wait_until_injection_is_active("web")?;
    let label = json!({"spec": {"template": {"metadata": {"labels": {"bellwether.dev/election": "web"}}}}});
    scenario.kubectl(&["patch", "deployment/web", "--patch", &label.to_string()])?;
    scenario.kubectl(&["rollout", "status", "deployment/web", "--timeout=120s"])?;
    wait_for_deputy(&scenario)?;
    // Its observer has the deputy's timings too.
    scenario.helm_test()?;
    cut_off_the_leader(&scenario)
}

fn nft(pod: &Value, orders: &str) -> Result<()> {
    network_of(pod)?.context("the pod has no network")?.nft(orders)
}

pub fn wait_for_deputy(scenario: &Scenario) -> Result<Value> {
    wait_for_deputy_among(scenario, 2)
}

/// Waits until only this many replicas are left, and one of them is the leader's deputy. Returns the leader.
pub fn wait_for_deputy_among(scenario: &Scenario, replicas: usize) -> Result<Value> {
    scenario.wait_for("a leader with a deputy", || {
        let pods = scenario.replicas()?;
        if pods.len() != replicas || pods.iter().any(|pod| pod["metadata"]["deletionTimestamp"].is_string()) {
            return Ok(None);
        }
        let leader = scenario.wait_for_leader(|_| true)?;
        let name = leader["metadata"]["name"].as_str().context("a pod has a name")?;
        let is_wrapped = leader["spec"]["containers"][0]["command"][0] == "/bellwether";
        let container = if is_wrapped { "app" } else { "bellwether" };
        let status = scenario.kubectl(&["exec", name, "-c", container, "--", "/bellwether", "status", "-o", "json"]);
        let Ok(status) = status else { return Ok(None) };
        let deputy = &serde_json::from_str::<Value>(&status)?["deputy"]["identity"];
        Ok(pods.iter().any(|pod| pod["metadata"]["name"] == *deputy).then_some(leader))
    })
}

/// The leader still runs, but reaches nobody. Checks that another pod leads after it, and never with it.
fn cut_off_the_leader(scenario: &Scenario) -> Result<()> {
    let leader = wait_for_deputy(scenario)?;
    let watching = scenario.watch(POLL_INTERVAL)?;
    let began = Moment::now();
    nft(&leader, WITHOUT_NETWORK)?;
    scenario.wait_for_leader(|pod| name_of(pod) != name_of(&leader))?;
    let took = Moment::now().since(began);
    let audit = scenario.judge(watching)?;
    ensure!(audit.keeps_the_promise() && audit.takeovers.len() == 1, "{audit}");
    scenario.write_down(&format!("the next leader was seen {:.2} s after the fault", took.as_secs_f64()))
}

/// How often the leader answers without a 200 during an outage of the API server. With none, its term must have stayed.
pub fn refusals_during(scenario: &Scenario, outage: impl FnOnce() -> Result<()>) -> Result<usize> {
    let leader = name_of(&scenario.wait_for_leader(|_| true)?);
    let options = PollerOptions { interval: POLL_INTERVAL, ..PollerOptions::default() };
    let start = |pod: &Value| {
        let network = network_of(pod)?.context("the pod has no network")?;
        anyhow::Ok((name_of(pod), Poller::start_on(Some(network), LEADER, options)?))
    };
    let pollers = scenario.pods()?.iter().map(start).collect::<Result<Vec<_>>>()?;
    outage()?;
    // The leader must also keep its term when the store is back.
    let renewed = || scenario.kubectl(&["get", "lease", "demo-bellwether", "-o", "jsonpath={.spec.renewTime}"]);
    let before = scenario.wait_for("an answer of the API server", || Ok(renewed().ok()))?;
    scenario.wait_for("a renewal", || Ok(renewed().ok().filter(|now| *now != before)))?;
    let end = Moment::now();
    pollers.iter().try_for_each(|(_, poller)| poller.catch_up(end))?;

    let answers: Vec<_> = pollers.into_iter().map(|(name, poller)| (name, poller.stop())).collect();
    let audit = audit(answers.iter().map(|(name, samples)| (name.as_str(), samples.as_slice())));
    // A busy machine can delay an answer, so a timeout does not count.
    let is_refusal = |sample: &&Sample| sample.leading().is_none() && sample.outcome != PollOutcome::TimedOut;
    let (_, of_leader) = answers.iter().find(|(name, _)| *name == leader).context("the leader was not polled")?;
    let refusals = of_leader.iter().filter(is_refusal).count();
    ensure!(audit.keeps_the_promise() && (refusals > 0 || audit.terms.len() == 1), "{audit}");
    let longest = audit.longest_without_leader.as_secs_f64();
    let all = of_leader.len();
    scenario
        .write_down(&format!("{refusals} of {all} answers were not 200, at most {longest:.2} s between two 200s"))?;
    Ok(refusals)
}
