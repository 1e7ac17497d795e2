//! Named locks, compared with the floor of their writes, Go's `concurrency.Mutex`, `etcdctl lock`, advisory locks and
//! Redis.

mod free;
mod held;
mod rates;
pub mod tables;

use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};
use support::etcd::{ClientTls, EtcdCluster};
use support::{HttpClient, Moment, Sidecar, SidecarOptions};

pub use self::free::FreeLock;
pub use self::held::HeldNames;
pub use self::rates::Rate;
use crate::amounts::Amounts;
use crate::environment::{Programs, Storage, start_etcd};
use crate::group::WAIT_TIMEOUT;
use crate::machine::said;
use crate::stats::Times;

pub const AMOUNTS: Amounts<Amount> = Amounts {
    // Sidecars renew every 5 s and audit every 10 s, so the count covers whole periods of both.
    whole: Amount { rounds: 9, round: Duration::from_secs(3), counted: Duration::from_secs(30) },
    quick: Amount { rounds: 1, round: Duration::from_secs(1), counted: Duration::from_secs(10) },
};
const COMMANDS_PER_ROUND: usize = 10;

#[derive(Clone, Copy, Debug)]
pub struct Amount {
    /// The programs take turns, so that a busy moment of the machine slows all of them.
    rounds: usize,
    /// How long a rate is measured.
    round: Duration,
    /// How long requests to the store are counted.
    counted: Duration,
}

/// Each pair has the figure of Bellwether, and then that of its peer.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Names {
    pub free: Vec<FreeLock>,
    pub a_name_each: [Rate; 2],
    pub one_name: [Rate; 2],
    pub commands: [Times; 2],
    /// One name, a thousand, and ten thousand.
    pub held: [HeldNames; 3],
}

pub fn measure(programs: &Programs, amount: Amount) -> Result<Names> {
    Ok(Names {
        free: free::measure(programs, amount)?,
        a_name_each: rates::a_name_each(programs, amount)?,
        one_name: rates::one_name(programs, amount)?,
        commands: commands(programs, amount)?,
        held: held::measure(programs, amount)?,
    })
}

/// Each comparison has its own, because etcd gets slower with the revisions of earlier ones.
fn new_etcd() -> Result<EtcdCluster> {
    start_etcd(Storage::Disk, ClientTls::Off)
}

fn start_sidecar(programs: &Programs, number: usize, store: [&str; 2]) -> Result<Sidecar> {
    let sidecar =
        Sidecar::start(&SidecarOptions::of(&programs.bellwether, &format!("web-{number}"), &[]).with(&store))?;
    sidecar.wait_until_in_line()?;
    Ok(sidecar)
}

fn sidecar_on(etcd: &EtcdCluster, programs: &Programs, number: usize) -> Result<Sidecar> {
    start_sidecar(programs, number, ["--etcd-endpoints", &etcd.endpoint(0)])
}

/// One thread of an application, with its connection to the sidecar.
struct Worker(HttpClient);

impl Worker {
    const fn of(sidecar: &Sidecar) -> Self {
        Self(HttpClient::new(sidecar.http(), WAIT_TIMEOUT))
    }

    fn take(&mut self, name: &str, parameters: &str) -> Result<()> {
        self.ask("POST", &format!("/locks/{name}?owner=worker{parameters}"), 200)
    }

    fn take_and_release(&mut self, name: &str, parameters: &str) -> Result<()> {
        self.take(name, parameters)?;
        self.ask("DELETE", &format!("/locks/{name}?owner=worker"), 204)
    }

    fn ask(&mut self, method: &str, path: &str, status: u16) -> Result<()> {
        let answer = self.0.request(method, path, &[])?;
        ensure!(answer.status == status, "{method} {path}: {} {}", answer.status, answer.text());
        Ok(())
    }
}

fn timed(work: impl FnOnce() -> Result<()>) -> Result<Duration> {
    let began = Moment::now();
    work().map(|()| Moment::now().since(began))
}

/// Neither has a sidecar, so each connects, opens a session, takes the lock, runs `true`, and cleans up.
fn commands(programs: &Programs, amount: Amount) -> Result<[Times; 2]> {
    let etcd = new_etcd()?;
    let (mut ours, mut etcdctl) = (Command::new(&programs.bellwether), Command::new("etcdctl"));
    ours.args(["lock", "migrate", "--election", "web", "--etcd-endpoints", &etcd.endpoint(0), "--", "true"]);
    etcdctl.args(["--endpoints", &etcd.endpoint(0), "lock", "migrate", "--", "true"]);
    let mut all = [Times::default(), Times::default()];
    for _ in 0..amount.rounds * COMMANDS_PER_ROUND {
        for (command, times) in [&mut ours, &mut etcdctl].into_iter().zip(&mut all) {
            times.push(timed(|| said(command).map(drop))?);
        }
    }
    Ok(all)
}
