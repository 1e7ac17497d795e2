//! The scene: three etcd members and five sidecars, each on its own host. Each sidecar has two applications and an
//! observer.
//!
//! Three sidecars reach the members directly over the network. The other two use one [`Proxy`] for each member, on
//! their own host. So the firewall and the proxies can cause different faults.
//!
//! The reasons for these timings: The lease is 5 s (renewed every 1.67 s, attempts of 0.83 s, margin 1 s). A failover
//! by expiry takes 5 to 5.5 s, so ten minutes have room for about fifty. etcd elects within 0.5 to 1 s (its default is
//! 1 to 2 s), and needs a second more when votes are split. A leader whose stream has broken has at least 2.3 s left.
//! So it leads on during an etcd election, as it does with the defaults, 15 s and 1 s. The validity of the answers is
//! the default, 1 s, because that is what users have.

use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use support::audit::ObservedTerm;
use support::etcd::{EtcdCluster, EtcdOptions};
use support::{Host, Lab, Moment, Proxy, Sidecar, SidecarOptions, WallClock};

use super::counter::{ApplicationTarget, CounterTotals, CountingApplication, IncrementGuard, count};
use super::lane::ObservedState;
use super::observers::{Observers, polling};
use super::witness::{KeyEnd, KeyWatcher, end_of};
use crate::access::Security;

/// The TTL of the leases, T.
pub const LEASE_TTL: Duration = Duration::from_secs(5);
/// T − the default margin (T/5): for this long a leader can lead after the last keep-alive that can have been answered.
pub const LEADS_ON: Duration = Duration::from_secs(4);
/// The validity of the answers, V. This is the default.
pub const ANSWER_VALIDITY: Duration = Duration::from_secs(1);
/// etcd's election timeout.
pub const ETCD_ELECTION: Duration = Duration::from_millis(500);
/// The sidecars. The last two reach etcd through proxies.
pub const SIDECARS: [&str; 5] = ["a", "b", "c", "d", "e"];
/// The sidecars from this index on have proxies.
pub const FIRST_WITH_PROXIES: usize = 3;
/// The etcd members.
pub const MEMBERS: usize = 3;
/// Small, so that it fills up within seconds. Still several times what the counters write between two compactions.
pub const QUOTA_BYTES: i64 = 32 << 20;
/// For how long everything must work before a trial begins.
const WELL_FOR: Duration = Duration::from_millis(600);
/// The time limit for conditions that must come true. A loaded machine needs far less.
const PATIENCE: Duration = Duration::from_secs(60);
/// How many log lines of a sidecar are kept across restarts: those of the last few trials.
const LOG_LINES_MAX: usize = 400;

/// A sidecar, its host, and what is between it and etcd.
pub struct SidecarHost {
    /// Its identity.
    pub name: &'static str,
    /// Where it runs.
    pub host: Host,
    /// The process.
    pub sidecar: Sidecar,
    /// One proxy for each member. Empty if the sidecar reaches the members directly.
    pub proxies: Vec<Proxy>,
    /// Its wall clock.
    pub clock: WallClock,
    /// Watches the lock key from this host.
    pub witness: KeyWatcher,
    /// The log of its earlier processes.
    past: Vec<String>,
}

impl SidecarHost {
    /// Starts the sidecar again. Its log so far is kept.
    ///
    /// # Errors
    /// When it does not start.
    pub fn restart(&mut self) -> Result<()> {
        self.past.extend(self.sidecar.log());
        let first = self.past.len().saturating_sub(LOG_LINES_MAX);
        self.past.drain(..first);
        self.past.push(format!("--- {} is started again, at {:?}", self.name, Moment::now()));
        self.sidecar.restart()
    }

    /// The last lines of its log, including those of earlier processes.
    pub fn log(&self) -> Vec<String> {
        let mut lines = self.past.clone();
        lines.extend(self.sidecar.log());
        let first = lines.len().saturating_sub(LOG_LINES_MAX);
        lines.split_off(first)
    }
}

/// The hosts. One scene after another can be set up on them.
pub struct TestHosts {
    members: Vec<Host>,
    spare: Host,
    stations: Vec<Host>,
    _lab: Lab,
}

impl TestHosts {
    /// Creates the network, with no process on it yet.
    ///
    /// # Errors
    /// When the kernel refuses.
    pub fn new() -> Result<Self> {
        let mut lab = Lab::new()?;
        let members = (0..MEMBERS).map(|it| lab.host(&format!("etcd-{it}"))).collect::<Result<_>>()?;
        let spare = lab.host("etcd-spare")?;
        let stations = SIDECARS.iter().map(|name| lab.host(&format!("host-{name}"))).collect::<Result<_>>()?;
        Ok(Self { members, spare, stations, _lab: lab })
    }
}

/// All parts of the scene.
pub struct TestBed {
    /// Dropped first, so that the pollers do not send requests to what is being torn down.
    pub observers: Observers,
    /// Two for each sidecar, one of each kind.
    applications: Vec<CountingApplication>,
    /// The sidecars, in the order of [`SIDECARS`].
    pub stations: Vec<SidecarHost>,
    /// The cluster.
    pub etcd: EtcdCluster,
    /// A host for a fourth member.
    pub spare: Host,
}

impl TestBed {
    /// Sets up the scene and waits until everything works. `sabotage` is the protection that every sidecar runs
    /// without.
    ///
    /// # Errors
    /// When a part does not start.
    pub async fn begin(ground: &TestHosts, security: Security, sabotage: Option<&str>) -> Result<Self> {
        let mut etcd = EtcdCluster::start(
            security.apply(EtcdOptions {
                members: MEMBERS,
                heartbeat_interval: ETCD_ELECTION / 10,
                election_timeout: ETCD_ELECTION,
                quota_bytes: Some(QUOTA_BYTES.unsigned_abs()),
                // The store is flushed with each write, not up to 100 ms later. If the disk stalls while the store is
                // locked for a flush, the member acknowledges nothing, and that is a milder fault.
                //
                // The store is also compacted every minute, as clusters are. Otherwise an hour of counting would fill
                // any quota.
                arguments: [
                    "--backend-batch-limit=1",
                    "--auto-compaction-mode=periodic",
                    "--auto-compaction-retention=1m",
                ]
                .map(str::to_owned)
                .to_vec(),
                hosts: ground.members.clone(),
                ..EtcdOptions::default()
            }),
        )
        .await?;
        security.enable(&mut etcd).await?;
        let access = security.access(&etcd)?;
        let mut stations = Vec::new();
        for place in 0..SIDECARS.len() {
            stations.push(station(place, ground.stations[place].clone(), &etcd, security, sabotage)?);
        }
        let mut pollers = Vec::new();
        let mut applications = Vec::new();
        for station in &stations {
            pollers.push((station.name.to_owned(), station.sidecar.poll(polling())?));
            for guard in [IncrementGuard::Term, IncrementGuard::None] {
                let place = ApplicationTarget {
                    sidecar: station.sidecar.http(),
                    endpoints: endpoints(&etcd, &station.proxies, security),
                    access: access.clone(),
                    life_key: format!("{}/life-of-{}", guard.key(), station.name),
                };
                applications.push(station.host.within(|| CountingApplication::start(place, guard))??);
            }
        }
        let observers = Observers::start(pollers)?;
        let spare = ground.spare.clone();
        let scene = Self { observers, applications, stations, etcd, spare };
        scene.wait_until_well().await?;
        Ok(scene)
    }

    /// Waits until every member answers, one sidecar leads and all others stand by, without interruption for a while.
    ///
    /// # Errors
    /// When this does not happen in time, with the logs.
    pub async fn wait_until_well(&self) -> Result<()> {
        let deadline = Moment::now().after(PATIENCE);
        loop {
            self.wait_for_members(deadline).await?;
            let begin = Moment::now();
            let stays = begin.after(WELL_FOR);
            // This takes longer than the timeout of a request, so a frozen sidecar is noticed. The leader must have
            // answered a request that was sent after `begin`.
            let is_disturbed = self.observers.wait_for(stays, |seen| !are_well(&seen.states()));
            if !is_disturbed && self.observers.has_led_since(begin) {
                return Ok(());
            }
            if deadline.passed() {
                bail!("not everything works within {PATIENCE:?}: {:?}\n{}", self.observers.states(), self.logs());
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    async fn wait_for_members(&self, deadline: Moment) -> Result<()> {
        loop {
            let running = (0..self.etcd.size()).filter(|member| self.etcd.pid(*member).is_some()).count();
            let leader = self.etcd.leader().await.ok().flatten();
            if running >= MEMBERS && leader.is_some() {
                return Ok(());
            }
            ensure!(!deadline.passed(), "{running} members run, and their leader is {leader:?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// The index of the leader in [`stations`](Self::stations), according to its last answers.
    pub fn leader(&self) -> Option<usize> {
        let states = self.observers.states();
        states.iter().position(|(_, state)| *state == Some(ObservedState::Leading))
    }

    /// How the lock key of this reign ended. `None` while the key exists.
    pub fn key_end(&self, reign: &ObservedTerm) -> Option<KeyEnd> {
        let place = SIDECARS.iter().position(|name| *name == reign.leader)?;
        let witnesses: Vec<_> = self.stations.iter().map(|station| &station.witness).collect();
        end_of(reign.term.1, place, &witnesses)
    }

    /// The totals of the applications.
    ///
    /// # Errors
    /// When etcd does not answer.
    pub async fn counted(&self, guard: IncrementGuard) -> Result<CounterTotals> {
        self.etcd.ask(async |client| count(&self.applications, guard, &mut client.kv_client()).await).await
    }

    /// Ends the applications. From now on their totals are exact.
    pub fn rest(&mut self) {
        self.applications.iter_mut().for_each(CountingApplication::finish);
    }

    /// The last log lines of every sidecar.
    pub fn logs(&self) -> String {
        let log = |station: &SidecarHost| format!("--- {}:\n{}\n", station.name, station.log().join("\n"));
        self.stations.iter().map(log).collect()
    }
}

/// Whether one sidecar leads and all others stand by.
fn are_well(states: &[(String, Option<ObservedState>)]) -> bool {
    let count = |wanted: ObservedState| states.iter().filter(|(_, state)| *state == Some(wanted)).count();
    count(ObservedState::Leading) == 1 && count(ObservedState::Leading) + count(ObservedState::Standby) == states.len()
}

fn station(
    place: usize,
    host: Host,
    etcd: &EtcdCluster,
    security: Security,
    sabotage: Option<&str>,
) -> Result<SidecarHost> {
    let name = SIDECARS[place];
    let mut proxies = Vec::new();
    for member in (0..MEMBERS).filter(|_| place >= FIRST_WITH_PROXIES) {
        let server = etcd.client_address(member).parse().context("the member's address is not valid")?;
        proxies.push(host.within(|| Proxy::start(server))??);
    }
    let ttl = format!("{}s", LEASE_TTL.as_secs());
    let endpoints = endpoints(etcd, &proxies, security);
    let secrets = security.arguments(etcd)?;
    let mut options = SidecarOptions::new(env!("CARGO_BIN_EXE_bellwether"), name, &endpoints)
        .on(&host)
        .with(&["--lease-ttl", &ttl])
        .with(&secrets.iter().map(String::as_str).collect::<Vec<_>>());
    if let Some(protection) = sabotage {
        options = options.with_env("BELLWETHER_SABOTAGE", protection);
    }
    let clock = WallClock::new()?;
    let sidecar = Sidecar::start(&clock.give_to(options))?;
    let access = security.access(etcd)?;
    let witness = host.within(|| KeyWatcher::start(endpoints, access))??;
    Ok(SidecarHost { name, host, sidecar, proxies, clock, witness, past: Vec::new() })
}

/// The URLs of etcd: those of the proxies, or of the members if there are no proxies.
fn endpoints(etcd: &EtcdCluster, proxies: &[Proxy], security: Security) -> Vec<String> {
    if proxies.is_empty() {
        return (0..MEMBERS).map(|member| etcd.endpoint(member)).collect();
    }
    proxies.iter().map(|proxy| format!("{}://{}", security.scheme(), proxy.address())).collect()
}
