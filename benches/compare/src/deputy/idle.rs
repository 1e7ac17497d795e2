//! What a deputy costs while nothing happens.

use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde::{Deserialize, Serialize};
use support::ports::free_loopback_address;
use support::sidecar::{Lock, LockStore};
use support::{HttpClient, Process, wait_for, wait_for_some};

use super::{Contestant, start_store};
use crate::api_load::logged_token;
use crate::elector::apart;
use crate::environment::Programs;
use crate::etcd_metrics;
use crate::group::WAIT_TIMEOUT;
use crate::process_cost::{held, used};

/// The standbys have entered the list by then, and PostgreSQL has counted their starts.
const SETTLE: Duration = Duration::from_secs(50);

/// One idle election.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Idle {
    pub leader_cpu_percent: f64,
    /// Of the deputy, or else of another standby.
    pub standby_cpu_percent: f64,
    /// Bytes that only the leader's process can write.
    pub leader_memory: u64,
    /// Of all candidates, per minute.
    pub requests: f64,
}

#[expect(clippy::cast_precision_loss, reason = "far below 2^53")]
fn requests(store: &LockStore, lock: Lock) -> Result<f64> {
    Ok(match lock {
        Lock::Lease => {
            let (server, namespace) = store.api_server()?;
            server.requests(namespace)?.len() as f64
        }
        Lock::Postgres => {
            let transactions = "SELECT xact_commit FROM pg_stat_database WHERE datname = current_database()";
            store.postgres()?.sql(transactions)?.parse()?
        }
        Lock::Etcd | Lock::Queue | Lock::File => etcd_metrics::requests(store.etcd()?.client_address(0).parse()?)?,
    })
}

/// The sidecars have their defaults, as in a pod or outside of one. Nobody polls them.
pub fn measure(who: Contestant, programs: &Programs, size: usize, has_deputy: bool, time: Duration) -> Result<Idle> {
    let (store, mut replicas) = (start_store(who)?, Vec::new());
    let server = (who.lock() == Lock::Lease).then(|| store.api_server()).transpose()?;
    let token = server.map(|(server, namespace)| logged_token(server, namespace)).transpose()?;
    let kubeconfig = token.as_ref().zip(server).map(|(token, (it, _))| token.kubeconfig(it.address())).transpose()?;
    for place in 0..size {
        let (http, mut command) = (free_loopback_address()?, apart(Command::new(&programs.bellwether)));
        command.args(["run", "--election", "idle", "--identity", &place.to_string(), "--http", &http.to_string()]);
        command.args(["--telemetry", "127.0.0.1:0"]).stderr(Stdio::null());
        if let Some((kubeconfig, (_, namespace))) = kubeconfig.as_ref().zip(server) {
            command.args(["--lock", "lease", "--namespace", namespace, "--pod-label", "off", "--kubeconfig"]);
            command.arg(kubeconfig);
        } else {
            command.args(store.arguments());
        }
        if has_deputy {
            let port = free_loopback_address()?.to_string();
            command.envs([("BELLWETHER_POD_IP", "127.0.0.1"), ("BELLWETHER_NODE_IP", "192.0.2.1")]);
            command.args(["--heartbeat-port", &port]);
        }
        replicas.push((Process::spawn(command)?, http));
        wait_for("a sidecar answers", || Ok(HttpClient::new(http, WAIT_TIMEOUT).get("/leader").is_ok()))?;
    }
    sleep(SETTLE);
    let status = |place: usize| HttpClient::new(replicas[place].1, WAIT_TIMEOUT).get("/status").map(|it| it.json());
    let place_in = |name: &serde_json::Value| name.as_str().and_then(|name| name.parse::<usize>().ok());
    let leader = wait_for_some("a sidecar leads", || Ok(place_in(&status(0)?["name"])))?;
    let deputy = || place_in(&status(leader).ok()?["deputy"]["identity"]);
    let standby = if has_deputy { deputy().context("there is no deputy")? } else { (leader + 1) % size };
    let [leader, standby] = [leader, standby].map(|place| replicas[place].0.pid());
    let before = (used(leader)?, used(standby)?, requests(&store, who.lock())?);
    sleep(time);
    let counted = requests(&store, who.lock())? - before.2;
    ensure!(counted > 0.0, "{who}: no request was counted");
    let percent = |pid, before| anyhow::Ok(100.0 * used(pid)?.since(before).cpu.div_duration_f64(time));
    Ok(Idle {
        leader_cpu_percent: percent(leader, before.0)?,
        standby_cpu_percent: percent(standby, before.1)?,
        leader_memory: held(leader)?.anonymous,
        requests: counted * Duration::from_mins(1).div_duration_f64(time),
    })
}
