//! Many kinds of failovers, with three sidecars, one etcd and one API server. After each, when all have settled,
//! exactly one pod carries the leader's label: the pod whose sidecar answers 200.
//!
//! `BELLWETHER_TRIALS=<n>` sets the number of failovers. `BELLWETHER_FAILOVERS_SEED=<n>` repeats the order of an
//! earlier run, which has printed its seed.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use support::amount::{number, soak_round, trials};
use support::audit::ObservedTerm;
use support::etcd::KeyChange;
use support::kubernetes::LoggedRequest;
use support::random::{Deck, Random};
use support::{Direction, Flow, Moment, Proxy, Sample};

use crate::fixture::{
    ELECTION, LOCK, PodFixture, REPAIR_TIMEOUT, ROLE, SHORT_VALIDITY, SettledState, TERM, WAIT_TIMEOUT, figure,
    judge_repair, wait_for, wait_until,
};

/// The number of failovers in `make test`: each way occurs once.
const FAILOVERS: usize = LOSSES_OF_LEAD.len();
/// The number of failovers in a round of `make soak`.
const SOAK_FAILOVERS: usize = 200;
/// The shortest lease that etcd's defaults allow.
const SHORT_LEASE: [&str; 2] = ["--lease-ttl", "2s"];
/// After this number of failovers, the test does nothing for a while.
const RESTS_EVERY: usize = 10;
const RESTS_FOR: Duration = Duration::from_millis(500);
/// The pause between two looks at the lock.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);
const PODS: [&str; 3] = ["web-0", "web-1", "web-2"];

/// How the leader loses the lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum LossOfLead {
    Terminated,
    Resigned,
    KeyDeleted,
    LeaseRevoked,
    /// It cannot reach etcd, and an operator deletes its key. For a while, it does not know this.
    Deposed,
    Killed,
    /// It is started again at once, with the same name and in the same pod.
    KilledAndStartedAnew,
    Frozen,
    CutOffFromEtcd,
}

const LOSSES_OF_LEAD: [LossOfLead; 9] = [
    LossOfLead::Terminated,
    LossOfLead::Resigned,
    LossOfLead::KeyDeleted,
    LossOfLead::LeaseRevoked,
    LossOfLead::Deposed,
    LossOfLead::Killed,
    LossOfLead::KilledAndStartedAnew,
    LossOfLead::Frozen,
    LossOfLead::CutOffFromEtcd,
];

/// What happens to the connections to the API server, until the next leader leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ConnectionFault {
    None,
    Reset,
    Refused,
    Silent,
    Slow,
}

/// Half of the failovers have no trouble.
const CONNECTION_FAULTS: [ConnectionFault; 8] = [
    ConnectionFault::None,
    ConnectionFault::Reset,
    ConnectionFault::None,
    ConnectionFault::Refused,
    ConnectionFault::None,
    ConnectionFault::Silent,
    ConnectionFault::None,
    ConnectionFault::Slow,
];

impl ConnectionFault {
    fn begin(self, fixture: &PodFixture) {
        for proxy in fixture.proxies() {
            match self {
                Self::None => {}
                Self::Reset => proxy.cut(),
                Self::Refused => proxy.cut_and_refuse(),
                Self::Silent => proxy.black_hole(),
                Self::Slow => {
                    proxy.set(Direction::ToServer, Flow::Delay(Duration::from_millis(100)));
                    proxy.set(Direction::ToClient, Flow::Delay(Duration::from_millis(100)));
                }
            }
        }
    }
}

struct FailoverRun {
    fixture: PodFixture,
    rest: SettledState,
    /// The terms that ended because the lock was taken from the leader.
    stolen: BTreeSet<(u64, u64)>,
}

impl FailoverRun {
    async fn begin() -> Result<Self> {
        let mut fixture = PodFixture::shared(&[&SHORT_LEASE, &SHORT_VALIDITY]).await?;
        for pod in PODS {
            fixture.join(pod)?;
            fixture.poll(pod, Duration::from_millis(10))?;
        }
        let rest = fixture.wait_until_settled()?;
        Ok(Self { fixture, rest, stolen: BTreeSet::new() })
    }

    async fn fail_over(&mut self, way: LossOfLead, trouble: ConnectionFault) -> Result<()> {
        let begin = Moment::now();
        let old = self.rest.clone();
        trouble.begin(&self.fixture);
        self.strike(way, &old.leader).await?;
        self.wait_for_next_lead(begin, old.term)?;
        self.fixture.proxies().for_each(Proxy::heal);
        self.raise(way, &old.leader)?;
        wait_for("all sidecars have settled", WAIT_TIMEOUT, || Ok(self.fixture.settled() > Some(old.term)))?;
        let settled = Moment::now();
        self.rest = self.fixture.wait_until_settled_within(REPAIR_TIMEOUT)?;
        judge_repair(Moment::now().since(settled))
    }

    /// The lease of the lock, which is about to be taken from its holder. On a busy machine the leader can have lost so
    /// short a lease just before. Then another sidecar holds the lock, or will soon.
    async fn lease_to_steal(&mut self) -> Result<i64> {
        loop {
            if let Some(held) = self.fixture.etcd.get_kv(&self.fixture.lock_key()).await? {
                // The epoch is 0. The term is the revision at which the key was created.
                self.stolen.insert((0, u64::try_from(held.create_revision())?));
                return Ok(held.lease());
            }
            wait_until(Moment::now().after(CHECK_INTERVAL));
        }
    }

    async fn strike(&mut self, way: LossOfLead, leader: &str) -> Result<()> {
        let lock = self.fixture.lock_key();
        match way {
            LossOfLead::Terminated => self.fixture.terminate(leader)?,
            LossOfLead::Resigned => {
                let sidecar = self.fixture.sidecar(leader)?;
                // On a busy machine, the leader can lose so short a lease just before.
                let is_done = || Ok(sidecar.resign("1s")? == 202 || sidecar.leader()?.1["state"] == "standby");
                wait_for("the leader resigns, or has lost the lock", WAIT_TIMEOUT, is_done)?;
            }
            LossOfLead::KeyDeleted => {
                self.lease_to_steal().await?;
                self.fixture.etcd.delete(&lock).await?;
            }
            LossOfLead::LeaseRevoked => {
                let lease = self.lease_to_steal().await?;
                self.fixture.etcd.revoke(lease).await?;
            }
            LossOfLead::Deposed => {
                self.fixture.proxy_to_etcd(leader)?.black_hole();
                self.lease_to_steal().await?;
                self.fixture.etcd.delete(&lock).await?;
            }
            LossOfLead::Killed => self.fixture.sidecar(leader)?.kill9()?,
            LossOfLead::KilledAndStartedAnew => {
                self.fixture.sidecar(leader)?.kill9()?;
                self.fixture.sidecar(leader)?.restart()?;
            }
            LossOfLead::Frozen => self.fixture.sidecar(leader)?.freeze()?,
            LossOfLead::CutOffFromEtcd => self.fixture.proxy_to_etcd(leader)?.black_hole(),
        }
        Ok(())
    }

    /// Brings the previous leader back.
    fn raise(&mut self, way: LossOfLead, leader: &str) -> Result<()> {
        match way {
            LossOfLead::Terminated => {
                self.fixture.sidecar(leader)?.wait_exit(WAIT_TIMEOUT)?;
                self.fixture.sidecar(leader)?.restart()
            }
            LossOfLead::Killed => self.fixture.sidecar(leader)?.restart(),
            LossOfLead::Frozen => self.fixture.sidecar(leader)?.thaw(),
            LossOfLead::Deposed | LossOfLead::CutOffFromEtcd => {
                self.fixture.proxy_to_etcd(leader)?.heal();
                Ok(())
            }
            LossOfLead::Resigned
            | LossOfLead::KeyDeleted
            | LossOfLead::LeaseRevoked
            | LossOfLead::KilledAndStartedAnew => Ok(()),
        }
    }

    /// Waits for the first 200 in a higher term.
    fn wait_for_next_lead(&self, since: Moment, after: (u64, u64)) -> Result<()> {
        let is_next = |sample: &Sample| sample.leading().is_some_and(|answer| (answer.epoch, answer.term) > after);
        let has_led = |pod: &&str| self.fixture.poller(pod).is_ok_and(|it| it.samples_since(since).iter().any(is_next));
        let found = wait_for("the next one leads", WAIT_TIMEOUT, || Ok(PODS.iter().any(has_led)));
        found.with_context(|| self.fixture.describe_answers())
    }

    /// Does nothing for a while, and checks that nothing changes. Only in `make soak`: on a busy machine, a leader can
    /// lose so short a lease without another cause.
    fn is_still_at_rest(&self) -> Result<()> {
        wait_until(Moment::now().after(RESTS_FOR));
        let rest = self.fixture.look()?;
        ensure!(rest == self.rest, "{:?} changed without a cause to {rest:?}", self.rest);
        Ok(())
    }
}

/// Whether the contract allows this request. It never allows the leader's label for another pod.
fn is_allowed(request: &LoggedRequest) -> bool {
    match (request.verb.as_str(), request.resource.as_str()) {
        ("get" | "list" | "watch", "pods") => true,
        ("create", "events") => true,
        ("patch", "pods") => {
            let keys =
                |part: &Value| part.as_object().into_iter().flatten().map(|(key, _)| key.clone()).collect::<Vec<_>>();
            let metadata = &request.body["metadata"];
            let own = request.pod.as_deref() == Some(request.name.as_str());
            let labels = if own { &[ROLE, ELECTION, LOCK][..] } else { &[ROLE] };
            keys(&request.body) == ["metadata"]
                && keys(metadata).iter().all(|key| ["resourceVersion", "labels", "annotations"].contains(&key.as_str()))
                && metadata["resourceVersion"].is_string()
                && keys(&metadata["labels"]).iter().all(|key| labels.contains(&key.as_str()))
                && keys(&metadata["annotations"]).iter().all(|key| key == TERM)
                && (own || metadata["labels"][ROLE].is_null())
        }
        _ => false,
    }
}

#[tokio::test]
async fn at_rest_after_each_failover_exactly_the_leaders_pod_carries_the_label() -> Result<()> {
    let count = trials(FAILOVERS, SOAK_FAILOVERS)?;
    let seed = number("BELLWETHER_FAILOVERS_SEED")?.unwrap_or_else(Random::new_seed);
    figure("failovers", format_args!("{count} in the order of BELLWETHER_FAILOVERS_SEED={seed}"));
    let mut random = Random::seeded(seed);
    let (mut ways, mut troubles) = (Deck::of(&LOSSES_OF_LEAD), Deck::of(&CONNECTION_FAULTS));
    let mut run = FailoverRun::begin().await?;
    for number in 1..=count {
        let (way, trouble) = (ways.deal(&mut random), troubles.deal(&mut random));
        let what = || format!("failover {number} of {count}, seed {seed}: {way:?}, API server {trouble:?}");
        run.fail_over(way, trouble).await.with_context(what)?;
        if soak_round()?.is_some() && number % RESTS_EVERY == 0 {
            run.is_still_at_rest().with_context(what)?;
        }
    }
    let FailoverRun { fixture, stolen, .. } = run;
    check_allowed_requests(&fixture)?;
    two_pods_carried_the_label_at_most_for_a_moment(&fixture)?;
    let judgement = nobody_was_labelled_in_a_term_that_it_did_not_lead(&fixture, &stolen);
    judgement.with_context(|| format!("seed {seed}"))
}

fn check_allowed_requests(fixture: &PodFixture) -> Result<()> {
    let requests = fixture.requests()?;
    let beyond: Vec<_> = requests.iter().filter(|it| it.code == 403 || !is_allowed(it)).collect();
    ensure!(beyond.is_empty(), "{beyond:#?}");
    figure("requests to the API server, all within the contract", requests.len());
    Ok(())
}

fn two_pods_carried_the_label_at_most_for_a_moment(fixture: &PodFixture) -> Result<()> {
    fixture.timeline.catch_up(WAIT_TIMEOUT)?;
    let carriers = fixture.timeline.carriers(ROLE, "leader");
    let together = carriers.windows(2).filter_map(|pair| match pair {
        [(begin, pods), (end, _)] if pods.len() > 1 => Some(end.since(*begin)),
        _ => None,
    });
    let together: Vec<_> = together.collect();
    figure("times that two pods carried the label", format_args!("{}: {together:?}", together.len()));
    ensure!(together.iter().all(|lasted| *lasted < REPAIR_TIMEOUT), "{together:?}");
    together.into_iter().try_for_each(judge_repair)
}

/// Also checks that the promise of `/leader` was kept, except by leaders whose lock was taken from them.
fn nobody_was_labelled_in_a_term_that_it_did_not_lead(
    fixture: &PodFixture,
    stolen: &BTreeSet<(u64, u64)>,
) -> Result<()> {
    let audit = fixture.audit();
    ensure!(audit.terms_not_growing.is_empty(), "{audit}");
    let is_stolen = |seen: &ObservedTerm| stolen.contains(&seen.term);
    let broken = audit.overlaps.iter().chain(&audit.broken_promises);
    let broken: Vec<_> = broken.filter(|(first, second)| !is_stolen(first) && !is_stolen(second)).collect();
    ensure!(broken.is_empty(), "{broken:?}");
    for change in fixture.timeline.changes().iter().filter(|it| !it.deleted && it.pod.label(ROLE) == Some("leader")) {
        let is_its = |it: &ObservedTerm| {
            it.leader == change.pod.name && change.pod.annotation(TERM) == Some(&format!("{}/{}", it.term.0, it.term.1))
        };
        // If the pollers got no processor time during a short term, only the lock shows it.
        let had_the_lock = |it: &KeyChange| {
            it.value.as_deref() == Some(&change.pod.name)
                && change.pod.annotation(TERM) == Some(&format!("0/{}", it.revision))
        };
        let led = audit.terms.iter().any(is_its) || fixture.lock.changes().iter().any(had_the_lock);
        ensure!(led, "{change:?}: the pod did not lead in this term");
    }
    figure("terms", audit.terms.len());
    Ok(())
}
