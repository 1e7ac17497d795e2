//! Three etcd members and five sidecars, each on its own host. Each sidecar has two applications that count.
//!
//! Three sidecars reach the members directly over the network. The other two use one [`Proxy`] for each member, on
//! their own host. So the firewall and the proxies can cause different faults.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use etcd_client::{GetOptions, KeyValue, KvClient, SortOrder, SortTarget};

use crate::audit::ObservedTerm;
use crate::etcd::security::{LOCK_KEY, Security};
use crate::etcd::{EtcdCluster, EtcdOptions};
use crate::rig::fault::Needs;
use crate::rig::{Fault, LockEnd, Plan, Results, Rig, Scenario, block_on, common, run};
use crate::sidecar::Lock;
use crate::{Background, Host, Lab, Proxy};

mod client;
mod counter;
mod faults;
mod watcher;

use client::Client;
use counter::Counter;
use watcher::KeyWatcher;

const SIDECARS: [&str; 5] = ["a", "b", "c", "d", "e"];
/// The sidecars from this place on have proxies.
const FIRST_WITH_PROXIES: usize = 3;
const MEMBERS: usize = 3;
/// etcd elects within 0.5 to 1 s, and needs a second more when votes are split. A leader whose stream has broken has at
/// least 2.3 s left. So it leads on during an etcd election, as it does with the defaults of both.
const ELECTION_TIMEOUT: Duration = Duration::from_millis(500);
/// Small, so that it fills up within seconds. Still several times what the counters write between two compactions.
const QUOTA_BYTES: i64 = 32 << 20;
/// The longest duration of an act. So each cluster sees dozens of faults, and a long run has many clusters.
const ACT_DURATION_MAX: Duration = Duration::from_secs(600);

/// In every other act the members authenticate their clients. If all faults need that, they do in every act.
pub(super) fn run_in_acts(plan: &Plan) -> Result<Results> {
    let needs_security = plan.faults::<Etcd>()?.iter().all(|fault| fault.needs == Needs::Authentication);
    let acts = 2 * plan.duration.as_secs().div_ceil(2 * ACT_DURATION_MAX.as_secs()).max(1);
    let hosts = Hosts::new()?;
    run(&Plan { acts: acts.try_into()?, ..plan.clone() }, |act| {
        Etcd::start(&hosts, if act % 2 == 1 || needs_security { Security::Secured } else { Security::Open })
    })
}

/// The network, with no process on it yet. One act after another can use it.
#[derive(Clone)]
pub struct Hosts {
    members: Vec<Host>,
    /// For a fourth member.
    spare: Host,
    sidecars: Vec<Host>,
}

impl Hosts {
    pub fn new() -> Result<Self> {
        let mut lab = Lab::new()?;
        Ok(Self {
            members: (0..MEMBERS).map(|it| lab.host(&format!("etcd-{it}"))).collect::<Result<_>>()?,
            spare: lab.host("etcd-spare")?,
            sidecars: SIDECARS.iter().map(|name| lab.host(&format!("host-{name}"))).collect::<Result<_>>()?,
        })
    }
}

pub struct Etcd {
    /// Dropping them ends the counting.
    pub applications: Vec<Background>,
    /// One on the host of each sidecar.
    watchers: Vec<KeyWatcher>,
    pub cluster: EtcdCluster,
    hosts: Hosts,
    security: Security,
    guarded: Counter,
    unguarded: Counter,
    /// The members that the faults of this trial have hit.
    hit: Vec<usize>,
}

impl Etcd {
    pub fn start(hosts: &Hosts, security: Security) -> Result<Self> {
        // The store is flushed with each write, not up to 100 ms later. If the disk stalls while the store is locked for
        // a flush, the member acknowledges nothing, and that is a milder fault.
        //
        // The store is also compacted every minute, as clusters are. Otherwise an hour of counting would fill any quota.
        let flags = ["--backend-batch-limit=1", "--auto-compaction-mode=periodic", "--auto-compaction-retention=1m"];
        let mut cluster = block_on(EtcdCluster::start(security.apply(EtcdOptions {
            members: MEMBERS,
            heartbeat_interval: ELECTION_TIMEOUT / 10,
            election_timeout: ELECTION_TIMEOUT,
            quota_bytes: Some(QUOTA_BYTES.unsigned_abs()),
            arguments: flags.map(str::to_owned).to_vec(),
            hosts: hosts.members.clone(),
            ..EtcdOptions::default()
        })))?;
        block_on(security.enable(&mut cluster))?;
        Ok(Self {
            applications: Vec::new(),
            watchers: Vec::new(),
            cluster,
            hosts: hosts.clone(),
            security,
            guarded: Counter::new(true),
            unguarded: Counter::new(false),
            hit: Vec::new(),
        })
    }

    /// Sends a request to the members, until one answers it.
    fn ask<T>(&self, question: impl AsyncFn(etcd_client::Client) -> Result<T>) -> Result<T> {
        block_on(self.cluster.ask(question))
    }
}

impl Scenario for Etcd {
    fn faults() -> Vec<Fault<Self>> {
        let own = [faults::of_hosts(), faults::of_members(), faults::of_operators()];
        [common::of_processes(), common::of_links()].into_iter().chain(own).flatten().collect()
    }

    fn begin(rig: &mut Rig<Self>) -> Result<()> {
        for (place, name) in SIDECARS.into_iter().enumerate() {
            let Self { cluster, hosts, security, .. } = &rig.scenario;
            let (host, lock) = (hosts.sidecars[place].clone(), rig.plan.lock);
            let (mut endpoints, mut proxies) = (cluster.endpoints(), Vec::new());
            for member in (0..MEMBERS).filter(|_| place >= FIRST_WITH_PROXIES) {
                let server = cluster.client_address(member).parse()?;
                let proxy = host.within(|| Proxy::start(server))??;
                endpoints[member] = format!("{}://{}", security.scheme(), proxy.address());
                proxies.push(proxy);
            }
            let mut options = rig.options(name).on(&host).with(&["--lock", &lock.to_string()]);
            options.etcd_endpoints.clone_from(&endpoints);
            options.arguments.extend(security.arguments(cluster)?);
            let client = Client { host, lock, endpoints, options: security.application(cluster)? };
            rig.join(options, proxies)?;
            let (sidecar, etcd) = (rig.sidecar(place).http(), &mut rig.scenario);
            etcd.watchers.push(KeyWatcher::start(&client)?);
            // A load takes the place of the counters. Both together overload a small machine.
            for counter in [&etcd.guarded, &etcd.unguarded].into_iter().filter(|_| rig.plan.load.is_none()) {
                etcd.applications.push(counter.start_application(&client, sidecar)?);
            }
        }
        let version = block_on(rig.scenario.cluster.version())?;
        rig.count(&format!("acts on etcd {version}, {:?}", rig.scenario.security), 1_u8);
        Ok(())
    }

    fn has_recovered(&self) -> Result<bool> {
        let running = (0..self.cluster.size()).filter(|member| self.cluster.pid(*member).is_some()).count();
        Ok(running >= MEMBERS && block_on(self.cluster.leader()).ok().flatten().is_some())
    }

    fn is_secured(&self) -> bool {
        self.security == Security::Secured
    }

    fn lock_end(&self, term: &ObservedTerm) -> Option<LockEnd> {
        watcher::end_of(term.term.1, SIDECARS.iter().position(|name| *name == term.leader)?, &self.watchers)
    }

    fn check(rig: &mut Rig<Self>) -> Result<()> {
        rig.scenario.hit.clear();
        let totals = rig.scenario.guarded.totals(&rig.scenario)?;
        ensure!(totals.lost() == 0 && totals.adds_up(), "the guarded counter is wrong: {totals:?}");
        Ok(())
    }

    fn finish(rig: &mut Rig<Self>) -> Result<()> {
        rig.scenario.applications.clear();
        for (name, counter) in
            [("guarded", rig.scenario.guarded.clone()), ("unguarded", rig.scenario.unguarded.clone())]
        {
            let totals = counter.totals(&rig.scenario)?;
            rig.count(&format!("{name} increments"), totals.acknowledged);
            rig.count(&format!("{name} increments lost"), totals.lost());
        }
        Self::check(rig)
    }
}

/// The candidates' keys in the order of the line.
async fn line(kv: &mut KvClient, lock: Lock) -> Result<Vec<KeyValue>> {
    let prefix = if lock == Lock::Queue { format!("{LOCK_KEY}/") } else { format!("{LOCK_KEY}/candidates/") };
    let options = GetOptions::new().with_prefix().with_sort(SortTarget::Create, SortOrder::Ascend);
    Ok(kv.get(prefix, Some(options)).await.context("cannot read the line")?.take_kvs())
}

/// The key that is the lock now. Its `create_revision` is the term.
async fn lock_key(kv: &mut KvClient, lock: Lock) -> Result<Option<KeyValue>> {
    let keys = if lock == Lock::Queue { line(kv, lock).await? } else { kv.get(LOCK_KEY, None).await?.take_kvs() };
    Ok(keys.into_iter().next())
}
