//! How long nobody leads after each fault, without a deputy and with one: the table of docs/benchmarks.md.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::Signal;
use support::etcd::{EtcdCluster, EtcdOptions};
use support::group::{LeadingAnswer, SidecarGroup};
use support::heartbeat::{as_in_a_pod, deputy_of};
use support::lab::{self, Lab, NetworkNamespace};
use support::sidecar::{Lock, LockStore};
use support::{Direction, Flow, Moment, Proxy, SidecarOptions, amount, figure, in_parallel, wait_for, wait_until};

/// The values of `--failover-time` that are compared. The empty one is the default.
const FAILOVER_TIMES: [&str; 4] = ["off", "", "3s", "1s"];
/// A shorter time without a 200 is the polling's own.
const GAP_MIN: Duration = Duration::from_millis(250);
const LEASE: Duration = Duration::from_secs(15);

type Fault = fn(&mut Pair) -> Result<()>;

/// The name, the fault, and whether the default must cost no gap.
const FAULTS: [(&str, Fault, bool); 10] = [
    ("the leader's machine is lost", |it| it.group.sidecar("a")?.freeze(), false),
    ("the leader is paused for 4 s", |it| it.freeze_leader(Duration::from_secs(4)), false),
    ("the leader is paused for 4 s, and no standby is healthy", Pair::freeze_leader_beside_a_sick_standby, false),
    ("the leader is paused for 2 s", |it| it.freeze_leader(Duration::from_secs(2)), false),
    ("the leader is cut off for 5 s", |it| it.cut_off(&[0], Duration::from_secs(5)), false),
    ("all are cut off for 5 s", |it| it.cut_off(&[0, 1], Duration::from_secs(5)), false),
    ("the deputy freezes, and the store stalls for 4 s", Pair::lose_deputy_in_a_stall, false),
    ("each response takes 2 s, and the deputy freezes", Pair::lose_deputy_beside_a_slow_store, true),
    ("the deputy freezes, and so does the server behind the store's address", Pair::lose_deputy_and_server, true),
    ("the deputy stops", |it| it.group.sidecar("b")?.signal(Signal::SIGTERM), true),
];

/// The leader `a` and the standby `b`, each with a proxy to the store and one before its heartbeat port.
struct Pair {
    group: SidecarGroup,
    to_store: Vec<Proxy>,
    ports: Vec<Proxy>,
    /// The command line of `b`.
    standby: Option<SidecarOptions>,
}

fn with_failover_time(options: SidecarOptions, time: &str) -> Result<(SidecarOptions, Proxy)> {
    let (options, port) = as_in_a_pod(options)?;
    let options = match time {
        "" => options,
        "off" => options.with(&["--failover-time=off"]),
        _ => options.with(&["--failover-time", time, "--advertise", &port.address().ip().to_string()]),
    };
    Ok((options, port))
}

fn wait_until_settled(group: &SidecarGroup, time: &str) -> Result<LeadingAnswer> {
    let lead = group.elect("a")?;
    wait_for("a deputy", || Ok(time == "off" || deputy_of(&group.member("a")?.sidecar)?.is_some()))?;
    Ok(lead)
}

/// The longest time between two 200 responses since `since`, and the number of new terms.
fn gap_and_terms(group: &SidecarGroup, since: Moment) -> Result<(Duration, usize)> {
    let mut answers = [group.leading_answers("a")?, group.leading_answers("b")?].concat();
    answers.sort_by_key(|it| it.sample.received);
    let new_terms = answers.array_windows().filter(|[one, next]| one.term != next.term).count();
    answers.retain(|it| it.sample.received >= since);
    let times: Vec<_> =
        [since].into_iter().chain(answers.iter().map(|it| it.sample.received)).chain([Moment::now()]).collect();
    let gap = times.array_windows().map(|[one, next]| next.since(*one)).max().unwrap_or_default();
    Ok((gap, new_terms))
}

impl Pair {
    fn start(store: &LockStore, election: &str, time: &str) -> Result<Self> {
        let group = SidecarGroup::new(&[], &[]).in_election(election);
        let group = group.polled_every(Duration::from_millis(25));
        let mut pair = Self { group, to_store: Vec::new(), ports: Vec::new(), standby: None };
        for name in ["a", "b"] {
            let (flags, to_store) = store.behind_proxy()?;
            let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
            let (options, port) = with_failover_time(pair.group.options(name).with(&flags), time)?;
            pair.group.join_as(name, &options)?;
            pair.group.elect("a")?;
            pair.to_store.push(to_store);
            pair.ports.push(port);
            pair.standby = Some(options);
        }
        pair.group.member("b")?.sidecar.wait_until_in_line()?;
        wait_until_settled(&pair.group, time)?;
        wait_until(Moment::now().after(Duration::from_secs(2)));
        Ok(pair)
    }

    fn freeze_leader(&mut self, time: Duration) -> Result<()> {
        self.group.sidecar("a")?.freeze()?;
        wait_until(Moment::now().after(time));
        self.group.sidecar("a")?.thaw()
    }

    fn freeze_leader_beside_a_sick_standby(&mut self) -> Result<()> {
        self.group.sidecar("b")?.signal(Signal::SIGTERM)?;
        self.group.sidecar("b")?.wait_exit()?;
        let sick = self.standby.take().context("it has started")?.with(&["--app-health", "exec:false"]);
        self.group.join_as("sick", &sick)?;
        wait_until(Moment::now().after(LEASE));
        self.freeze_leader(Duration::from_secs(4))
    }

    #[expect(clippy::unnecessary_wraps, reason = "it is a `Fault`")]
    fn cut_off(&self, replicas: &[usize], time: Duration) -> Result<()> {
        let proxies = || replicas.iter().flat_map(|it| [&self.to_store[*it], &self.ports[*it]]);
        proxies().for_each(Proxy::black_hole);
        wait_until(Moment::now().after(time));
        proxies().for_each(Proxy::heal);
        Ok(())
    }

    fn lose_deputy_in_a_stall(&mut self) -> Result<()> {
        self.group.sidecar("b")?.freeze()?;
        self.cut_off(&[0], Duration::from_secs(4))
    }

    fn lose_deputy_beside_a_slow_store(&mut self) -> Result<()> {
        self.to_store.iter().for_each(|it| it.set(Direction::ToClient, Flow::Delay(Duration::from_secs(2))));
        wait_until(Moment::now().after(LEASE));
        self.group.sidecar("b")?.freeze()
    }

    /// The leader's open connections fall silent, and a load balancer sends new ones to a server that works.
    fn lose_deputy_and_server(&mut self) -> Result<()> {
        let balancer = &self.to_store[0];
        let lost = Proxy::start(balancer.server())?;
        balancer.retarget(lost.address());
        wait_until(Moment::now().after(LEASE));
        balancer.balance_to(lost.server());
        lost.black_hole();
        self.to_store.push(lost);
        self.group.sidecar("b")?.freeze()
    }

    /// How long the leader and the standby take.
    fn stop_without_store(&mut self) -> Result<[Duration; 2]> {
        self.to_store.iter().for_each(Proxy::black_hole);
        let began = Moment::now();
        ["a", "b"].into_iter().try_for_each(|name| self.group.sidecar(name)?.signal(Signal::SIGTERM))?;
        let mut wait = |name| self.group.sidecar(name)?.wait_exit().map(|_| Moment::now().since(began));
        Ok([wait("a")?, wait("b")?])
    }
}

async fn what_each_fault_costs(lock: Lock) -> Result<()> {
    let store = LockStore::start_with(lock, EtcdOptions::default()).await?;
    let mut missed = Vec::new();
    for (row, (name, fault, must_cost_nothing)) in FAULTS.into_iter().enumerate() {
        let results = in_parallel(0..FAILOVER_TIMES.len(), |column| {
            let mut pair = Pair::start(&store, &format!("test-{row}-{column}"), FAILOVER_TIMES[column])?;
            let began = Moment::now();
            fault(&mut pair)?;
            wait_until(Moment::now().after(LEASE + Duration::from_secs(2)));
            let result = gap_and_terms(&pair.group, began)?;
            pair.group.judge().map(|_| result)
        })?;
        figure(&format!("{lock:?}: {name}: gap and new terms with {FAILOVER_TIMES:?}"), format_args!("{results:.1?}"));
        missed.extend((must_cost_nothing && results[1].0 > GAP_MIN).then_some(name));
    }
    let stops = in_parallel(0..FAILOVER_TIMES.len(), |column| {
        Pair::start(&store, &format!("stop-{column}"), FAILOVER_TIMES[column])?.stop_without_store()
    })?;
    figure(&format!("{lock:?}: both stop without the store, with {FAILOVER_TIMES:?}"), format_args!("{stops:.1?}"));
    ensure!(missed.is_empty() && stops.as_flattened().iter().all(|time| *time < LEASE), "{missed:?}, {stops:?}");
    Ok(())
}

#[tokio::test]
async fn what_each_fault_costs_in_etcd() -> Result<()> {
    what_each_fault_costs(Lock::Etcd).await
}

#[tokio::test]
async fn what_each_fault_costs_on_a_lease() -> Result<()> {
    what_each_fault_costs(Lock::Lease).await
}

#[tokio::test]
async fn what_each_fault_costs_in_postgres() -> Result<()> {
    what_each_fault_costs(Lock::Postgres).await
}

/// Holds leadership until its input ends, and then says whether it has lost it meanwhile.
const HOLDER: &str = "
import sys, bellwether
with bellwether.leadership() as hold:
    print('holds', flush=True)
    sys.stdin.read()
    print('lost' if hold.wait(0) else 'kept', flush=True)
";

/// A round of etcd's election ends within this time. If the vote is split, another round follows.
const ELECTION_ROUND_MAX: Duration = Duration::from_secs(2);

/// How long etcd had no leader, and whether the leader's 200 responses and the hold of the Python library have gone on.
async fn outlasts_the_node_of_deputy_and_etcds_leader(
    etcd: &EtcdCluster,
    election: &str,
    time: &str,
) -> Result<(Duration, [bool; 2])> {
    let group = SidecarGroup::new(&etcd.endpoints(), &[]).in_election(election);
    let mut group = group.polled_every(Duration::from_millis(25));
    let mut ports = Vec::new();
    for name in ["a", "b"] {
        let (options, port) = with_failover_time(group.options(name), time)?;
        ports.push(port);
        group.join_as(name, &options)?;
        group.elect("a")?;
    }
    let lead = wait_until_settled(&group, time)?;
    let mut python = Command::new("python3");
    python.args(["-c", HOLDER]).env("PYTHONPATH", concat!(env!("CARGO_MANIFEST_DIR"), "/clients/python"));
    python.env("BELLWETHER_API", format!("http://{}", group.member("a")?.sidecar.http()));
    let mut holder = python.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
    let mut said = BufReader::new(holder.stdout.take().context("it has a pipe")?).lines();
    ensure!(said.next().transpose()?.as_deref() == Some("holds"));
    let member = etcd.wait_for_leader().await?;
    let mut survivor = etcd.client((member + 1) % 3).await?;
    let (lost, began) = (survivor.status().await?.leader(), Moment::now());
    etcd.freeze(member)?;
    group.sidecar("b")?.freeze()?;
    while [0, lost].contains(&survivor.status().await?.leader()) && !began.after(LEASE).passed() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let election = Moment::now().since(began);
    wait_until(began.after(Duration::from_secs(5)));
    drop(holder.stdin.take());
    let results = [group.has_led_since(&lead).is_ok(), said.next().transpose()?.as_deref() == Some("kept")];
    holder.wait()?;
    etcd.thaw(member)?;
    Ok((election, results))
}

#[tokio::test]
async fn the_node_with_the_deputy_and_etcds_leader_freezes() -> Result<()> {
    let mut etcd = EtcdCluster::start(EtcdOptions { members: 3, ..EtcdOptions::default() }).await?;
    let mut failures = Vec::new();
    for trial in 0..50 {
        let (election, results) =
            outlasts_the_node_of_deputy_and_etcds_leader(&etcd, &format!("test-{trial}"), "").await?;
        failures.extend((results != [true; 2]).then_some((election, results)));
        etcd.wait_until_ready().await?;
    }
    figure("of 50 trials, those with a gap or a lost hold", format_args!("{failures:.2?}"));
    ensure!(failures.iter().all(|(election, _)| *election > ELECTION_ROUND_MAX), "{failures:?}");
    Ok(())
}

const LOSE_PACKETS: &str =
    "table inet loss { chain in { type filter hook input priority 0; numgen random mod 100 < 2 drop; }; }";

/// Each hop loses packets, so a message through a proxy has two chances to be lost.
/// `BELLWETHER_LOSS_MINUTES=30` sets the duration.
#[test]
fn lost_packets_cost_no_term_by_default() -> Result<()> {
    lab::inside(async || {
        Lab::new()?.add_default_route()?;
        let mut elections = Vec::new();
        for lock in [Lock::Etcd, Lock::Lease, Lock::Postgres] {
            let store = LockStore::start_with(lock, EtcdOptions::default()).await?;
            let pairs = [("", Pair::start(&store, "default", "")?), ("1s", Pair::start(&store, "one-second", "1s")?)];
            elections.push((lock, pairs, store));
        }
        let began = Moment::now();
        NetworkNamespace::open(Path::new("/proc/self/ns/net"))?.nft(LOSE_PACKETS)?;
        wait_until(began.after(amount::minutes("BELLWETHER_LOSS_MINUTES")?.unwrap_or(Duration::from_mins(2))));
        let mut new_by_default = 0;
        for (lock, pairs, _) in &mut elections {
            for (time, pair) in pairs {
                let (terms, pauses) = (gap_and_terms(&pair.group, began)?.1, pair.group.jeopardy_episodes()?);
                let dismissals =
                    pair.group.sidecar("a")?.metric("bellwether_deputy_dismissals_total{reason=\"silent\"}")?;
                let what = format!("{lock:?} with {time:?}: new terms, pauses, and deputies dismissed for silence");
                figure(&what, format_args!("{terms}, {pauses}, {}", dismissals.unwrap_or_default()));
                new_by_default += if time.is_empty() { terms } else { 0 };
                pair.group.judge()?;
            }
        }
        ensure!(new_by_default == 0);
        Ok(())
    })
}
