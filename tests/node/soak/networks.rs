//! Pods with IPv6 only, and pods in a service mesh. `make soak` runs these, in a cluster without IPv4.

use std::fs;
use std::net::Ipv6Addr;
use std::thread;

use anyhow::{Context as _, Result, anyhow, ensure};
use support::cluster::RunningProcess;

use crate::rollouts::replace_all_pods;
use crate::scenario::{CHECK_INTERVAL, Scenario};

const MESH_VALUES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/mesh-values.yaml");
/// Sends all TCP that enters or leaves a pod to its proxy, except the proxy's own.
const REDIRECT: &str = "
table inet mesh {
    chain inbound {
        type nat hook prerouting priority -100
        meta l4proto tcp redirect to :15006
    }
    chain outbound {
        type nat hook output priority -100
        oifname != lo meta skuid != 1337 meta l4proto tcp redirect to :15001
    }
}
";

#[test]
fn pods_with_ipv6_only_work_with_the_default_values() -> Result<()> {
    let scenario = Scenario::begin("IPv6 only: rolling update")?;
    scenario.install(&[])?;
    let leader = scenario.wait_for_leader(|_| true)?;
    let addresses = leader["status"]["podIPs"].as_array().context("the pod has no address")?;
    ensure!(addresses.len() == 1, "{addresses:?}");
    let address: Ipv6Addr = addresses[0]["ip"].as_str().context("an address is text")?.parse()?;
    // The first is what the liveness probe and Prometheus request. The second needs the label, and so the API server.
    for url in [&format!("http://[{address}]:4041/livez"), "http://demo-bellwether-leader:8080/"] {
        let get = ["exec", "deployment/demo-bellwether", "-c", "poller", "--", "/bin/busybox", "wget", "-qO-", url];
        scenario.wait_for(url, || Ok(scenario.kubectl(&get).ok()))?;
    }
    scenario.helm_test()?;
    replace_all_pods(&scenario, "deployment", &[])
}

#[test]
fn a_native_sidecar_starts_before_the_proxy_of_a_mesh() -> Result<()> {
    install_and_update_in_a_mesh("a mesh's proxy, native sidecar: rolling update", &[])
}

#[test]
fn a_classic_sidecar_works_next_to_the_proxy_of_a_mesh() -> Result<()> {
    install_and_update_in_a_mesh("a mesh's proxy, classic sidecar: rolling update", &["--set", "sidecar.mode=classic"])
}

fn install_and_update_in_a_mesh(title: &'static str, values: &[&str]) -> Result<()> {
    let scenario = Scenario::begin(title)?.with_a_lease();
    let values = [&["--values", MESH_VALUES], values].concat();
    thread::scope(|scope| {
        let steps = scope.spawn(|| {
            scenario.install(&values).with_context(|| scenario.describe().unwrap_or_default())?;
            replace_all_pods(&scenario, "deployment", &values)
        });
        while !steps.is_finished() {
            redirect_new_pods(&scenario)?;
            thread::sleep(CHECK_INTERVAL);
        }
        steps.join().map_err(|_panic| anyhow!("the scenario panicked"))?
    })
}

fn redirect_new_pods(scenario: &Scenario) -> Result<()> {
    for pod in scenario.pods()? {
        let Ok(waiting) = RunningProcess::of_container(&pod, "network") else { continue };
        let done = waiting.path("dev/shm/redirected");
        // The second check is for a container that has just seen the file and ended.
        if !done.exists() && waiting.path("dev/shm").exists() {
            waiting.network()?.nft(REDIRECT)?;
            fs::write(done, "")?;
        }
    }
    Ok(())
}
