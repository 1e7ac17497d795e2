//! `--lock queue`: one election together with programs that use etcd's own clients.
//!
//! Bellwether has no equivalent of Go's `Election.Proclaim` or `Election.Key`.

mod candidate;

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bellwether_election::etcd::FRONT_SIZE;
use candidate::{Candidate, CandidateKind};
use nix::sys::signal::Signal;
use support::amount::trials;
use support::etcd::{EtcdCluster, EtcdOptions};
use support::{
    Moment, PATIENCE, Poller, PollerOptions, Proxy, Sample, Sidecar, SidecarOptions, Wait, audit, figure, wait_for,
};

const PREFIX: &str = "/jobs";
const SIDECARS: [&str; 3] = ["web-0", "web-1", "web-2"];

/// `concurrency.Session` checks once a second whether its lease has expired.
const GO_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long a process may have to wait on a busy machine.
const SCHEDULING_DELAY_MAX: Duration = Duration::from_secs(2);

/// A leader that is not a sidecar, and the time in which it certainly led.
struct ForeignLead {
    name: String,
    since: Moment,
    until: Moment,
}

struct Queue {
    etcd: EtcdCluster,
    sidecars: Vec<(Sidecar, Poller)>,
    others: Vec<Candidate>,
    /// When programs other than sidecars led.
    foreign_leads: Vec<ForeignLead>,
}

fn options(identity: &str, etcd: &EtcdCluster) -> SidecarOptions {
    let options = SidecarOptions::new(identity, &etcd.endpoints());
    options.with(&["--lock", "queue", "--lock-key", PREFIX, "--lease-ttl", "5s", "--answer-validity", "0s"])
}

impl Queue {
    async fn start(sidecars: &[&str]) -> Result<Self> {
        Self::start_in(EtcdCluster::start(EtcdOptions::default()).await?, sidecars)
    }

    fn start_in(etcd: EtcdCluster, sidecars: &[&str]) -> Result<Self> {
        let mut queue = Self { etcd, sidecars: Vec::new(), others: Vec::new(), foreign_leads: Vec::new() };
        sidecars.iter().try_for_each(|identity| queue.add_sidecar(identity))?;
        Ok(queue)
    }

    fn add_sidecar(&mut self, identity: &str) -> Result<()> {
        let sidecar = Sidecar::start(&options(identity, &self.etcd))?;
        let poller = sidecar.poll(PollerOptions::default())?;
        sidecar.wait_until_in_line()?;
        self.sidecars.push((sidecar, poller));
        Ok(())
    }

    /// Another program joins, at the end of the queue.
    fn join(&mut self, kind: CandidateKind) -> Result<()> {
        let candidate = Candidate::start(kind, &self.etcd.endpoint(0), PREFIX)?;
        self.others.push(candidate);
        Ok(())
    }

    /// Waits until each program has its place in the queue.
    async fn wait_for_programs(&self) -> Result<()> {
        for other in &self.others {
            let value = if other.kind().writes_its_name() { other.name() } else { "" };
            let has_key =
                async || Ok(self.etcd.keys_below(PREFIX).await?.iter().any(|key| key.value() == value.as_bytes()));
            Wait::SELDOM.until_async(&format!("{} has a key", other.name()), has_key).await?;
        }
        Ok(())
    }

    /// As [`join`](Self::join), and waits for its place. Returns its name.
    async fn join_and_wait(&mut self, kind: CandidateKind) -> Result<String> {
        self.join(kind)?;
        self.wait_for_programs().await?;
        Ok(kind.name().to_owned())
    }

    /// Causes an election in etcd. If a sidecar leads, this waits for its move, and checks that no program has begun to lead.
    async fn move_etcd_leader(&mut self, leader: &str) -> Result<()> {
        // A program gives up if etcd drops the write with which it joins.
        self.wait_for_programs().await?;
        let keys = self.etcd.keys_below(PREFIX).await?;
        self.etcd.move_leader_on().await?;
        if leader.starts_with("web-") {
            self.etcd.wait_for_move(keys.iter().min_by_key(|key| key.create_revision()).context("no key")?).await?;
            ensure!(!self.others.iter_mut().any(Candidate::leads), "a program leads beside {leader}");
        }
        Ok(())
    }

    /// Waits until a candidate leads that did not lead before, and returns its name.
    fn next_leader(&mut self, since: Moment) -> Result<String> {
        let mut leader = None;
        let found = wait_for("a new leader", || {
            leader = self.leader_since(since);
            Ok(leader.is_some())
        });
        found.with_context(|| self.describe())?;
        leader.context("there is no new leader")
    }

    fn leader_since(&mut self, since: Moment) -> Option<String> {
        let leads = |(_, poller): &&(Sidecar, Poller)| {
            poller.samples_since(since).iter().any(|sample| sample.leading().is_some())
        };
        if let Some((sidecar, _)) = self.sidecars.iter().find(leads) {
            return Some(sidecar.identity().to_owned());
        }
        let other = self.others.iter_mut().find_map(|other| (!other.has_led() && other.leads()).then_some(other));
        other.map(|other| other.name().to_owned())
    }

    /// Stops the leader, and waits for the next one. The old leader comes back at the end of the queue.
    fn hand_over(&mut self, leader: &str) -> Result<String> {
        let told = Moment::now();
        if let Some((sidecar, _)) = self.sidecars.iter_mut().find(|(sidecar, _)| sidecar.identity() == leader) {
            sidecar.signal(Signal::SIGTERM)?;
            let status = sidecar.wait_exit()?;
            ensure!(status.code() == Some(0), "{leader}: {status}");
            let next = self.next_leader(Moment::now())?;
            let (sidecar, _) = self
                .sidecars
                .iter_mut()
                .find(|(sidecar, _)| sidecar.identity() == leader)
                .expect("the leader is one of the sidecars");
            sidecar.restart()?;
            sidecar.wait_for(|_, body| body["state"] == "standby")?;
            return Ok(next);
        }
        let place = self
            .others
            .iter()
            .position(|other| other.name() == leader)
            .expect("a leader that is not a sidecar is one of the other programs");
        let other = self.others.remove(place);
        let kind = other.kind();
        let (name, since) = (other.name().to_owned(), other.led_since());
        other.stop()?;
        self.foreign_leads.push(ForeignLead { name, since, until: told });
        let next = self.next_leader(told)?;
        self.join(kind)?;
        Ok(next)
    }

    fn describe(&self) -> String {
        let told = |(sidecar, _): &(Sidecar, Poller)| format!("{:?}\n{}", sidecar.leader(), sidecar.log_tail());
        self.sidecars.iter().map(told).collect::<Vec<_>>().join("\n")
    }

    /// Checks that no two sidecars led at once, that their terms grew, and that none led while another program did.
    fn judge(self) -> Result<()> {
        let samples: Vec<(String, Vec<Sample>)> =
            self.sidecars.into_iter().map(|(sidecar, poller)| (sidecar.identity().to_owned(), poller.stop())).collect();
        let audit = audit(samples.iter().map(|(name, samples)| (name.as_str(), samples.as_slice())));
        ensure!(audit.keeps_the_promise(), "{audit}");
        for ForeignLead { name, since, until } in self.foreign_leads {
            for (identity, samples) in &samples {
                let both = samples.iter().find(|it| it.leading().is_some() && it.sent >= since && it.received <= until);
                ensure!(both.is_none(), "{identity} led while {name} did: {both:?}");
            }
        }
        figure("a queue of sidecars and other programs", audit);
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_lock_changes_hands_with_every_program_in_both_directions() -> Result<()> {
    let mut queue = Queue::start(&["web-0"]).await?;
    let mut leader = queue.next_leader(Moment::now())?;
    for kind in CandidateKind::ALL {
        queue.join(kind)?;
        leader = queue.hand_over(&leader)?;
        ensure!(leader == kind.name(), "{leader} leads instead of {}", kind.name());
        let known = queue.sidecars[0].0.wait_for(|_, body| body["state"] == "standby" && body["name"] != "")?;
        ensure!(!kind.writes_its_name() || known["name"] == kind.name(), "{known}");
        leader = queue.hand_over(&leader)?;
        ensure!(leader == "web-0");
        queue.others.clear();
    }
    queue.judge()
}

#[tokio::test(flavor = "multi_thread")]
async fn three_sidecars_and_two_programs_hand_over_repeatedly() -> Result<()> {
    let mut queue = Queue::start(&SIDECARS).await?;
    queue.join(CandidateKind::EtcdctlElect)?;
    queue.join(CandidateKind::EtcdctlLock)?;
    let mut leader = queue.next_leader(Moment::now())?;
    let (mut of_sidecars, mut of_others) = (0, 0);
    for _ in 0..trials(10, 200)? {
        let next = queue.hand_over(&leader)?;
        ensure!(next != leader);
        if next.starts_with("web-") {
            of_sidecars += 1;
        } else {
            of_others += 1;
        }
        leader = next;
    }
    figure("handovers", format_args!("{of_sidecars} to sidecars, {of_others} to other programs"));
    ensure!(of_others > 0);
    queue.judge()
}

/// Each leader sees an election in etcd, after which a sidecar moves its key to a new lease. One program waits directly
/// behind that key, and one joins behind all sidecars, after the first move. No move lets them in, or changes the order.
async fn the_queue_keeps_its_order_during_moves(sidecars: usize) -> Result<()> {
    let members = EtcdOptions { members: 3, arguments: EtcdOptions::fast().arguments, ..EtcdOptions::default() };
    let mut queue = Queue::start_in(EtcdCluster::start(members).await?, &SIDECARS[..1])?;
    let mut leader = queue.next_leader(Moment::now())?;
    let mut order = vec![queue.join_and_wait(CandidateKind::EtcdctlElect).await?];
    for name in (1..sidecars).map(|number| format!("web-{number}")) {
        queue.add_sidecar(&name)?;
        order.push(name);
    }
    queue.move_etcd_leader(&leader).await?;
    order.push(queue.join_and_wait(CandidateKind::EtcdctlLock).await?);
    order.push(leader.clone());
    for expected in order {
        leader = queue.hand_over(&leader)?;
        ensure!(leader == expected, "{leader} leads instead of {expected}: {}", queue.describe());
        queue.move_etcd_leader(&leader).await?;
    }
    queue.judge()
}

#[tokio::test(flavor = "multi_thread")]
async fn no_move_to_a_new_lease_lets_a_go_program_in() -> Result<()> {
    the_queue_keeps_its_order_during_moves(2).await
}

/// The lease of the Go program has expired and a sidecar leads, but the Go program does not know it yet. This lasts no
/// longer than `docs/limits.md` says.
#[tokio::test(flavor = "multi_thread")]
async fn a_go_program_that_is_cut_off_continues_for_a_second_at_most() -> Result<()> {
    let etcd = EtcdCluster::start(EtcdOptions::default()).await?;
    let proxy = Proxy::start(etcd.client_address(0).parse()?)?;
    let mut program = Candidate::start(CandidateKind::EtcdctlLock, &format!("http://{}", proxy.address()), PREFIX)?;
    wait_for("the Go program leads", || Ok(program.leads()))?;
    let queue = Queue::start_in(etcd, &["web-0"])?;
    let cut = Moment::now();
    proxy.black_hole();
    let noticed = program.wait_for_loss()?;
    let [(_, poller)] = queue.sidecars.as_slice() else { unreachable!("the queue has one sidecar") };
    let first = poller.wait_for(cut, Moment::now().after(PATIENCE), |sample| sample.leading().is_some());
    let first = first.context("the sidecar never led")?;
    let both = if noticed > first.sent { noticed.since(first.sent) } else { Duration::ZERO };
    figure("both led for", format_args!("{both:?}"));
    ensure!(both <= GO_CHECK_INTERVAL + SCHEDULING_DELAY_MAX);
    Ok(())
}

mod soak {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_go_program_behind_the_front_gets_its_turn_during_moves() -> Result<()> {
        the_queue_keeps_its_order_during_moves(FRONT_SIZE + 1).await
    }
}
