//! Many kinds of failovers, with three sidecars, one etcd and one API server. After each, when all have settled,
//! exactly one pod carries the leader's label: the pod whose sidecar answers 200.
//!
//! `BELLWETHER_TRIALS=<n>` sets the number of failovers.

use std::collections::BTreeMap;
use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::Value;
use support::amount::{soak_round, trials};
use support::audit::ObservedTerm;
use support::etcd::KeyChange;
use support::kubernetes::LoggedRequest;
use support::rig::common::{freeze, kill, silence, terminate};
use support::rig::{Fault, LockEnd, Plan, Scenario, block_on, run};
use support::sidecar::Lock;
use support::{Deck, Direction, Flow, Moment, PATIENCE, Proxy, figure};

use crate::fixture::{ELECTION, LOCK, PodFixture, REPAIR_TIMEOUT, ROLE, STORE, TERM, judge_repair, pod_options};

type Rig = support::rig::Rig<Labels>;

/// The number of failovers in a round of `make soak`. In `make test` each way occurs once.
const SOAK_FAILOVERS: usize = 200;
/// The lease outlasts the stalls of a busy machine. Answers are valid for a short time, so a lock is released soon.
const TIMINGS: &[&str] = &["--lease-ttl", "5s", "--answer-validity", "50ms"];
/// After one failover in this many, the test does nothing for a while.
const RESTS_EVERY: usize = 10;
const RESTS_FOR: Duration = Duration::from_millis(500);

/// How the leader at this place loses the lead.
type Way = fn(&mut Rig, usize) -> Result<()>;

const WAYS: [(&str, Way); 9] = [
    ("terminated", terminate),
    ("resigned", |rig, _| rig.resign().map(drop)),
    ("key deleted", |rig, _| steal(rig, Theft::Key)),
    ("lease revoked", |rig, _| steal(rig, Theft::Lease)),
    // For a while, it does not know that its key is gone.
    ("deposed", |rig, leader| silence(rig, leader).and_then(|()| steal(rig, Theft::Key))),
    ("killed", kill),
    ("killed and started anew", |rig, leader| rig.candidates[leader].restart()),
    ("frozen", freeze),
    ("cut off from etcd", silence),
];

/// What an operator removes.
#[derive(Clone, Copy)]
enum Theft {
    Key,
    Lease,
}

/// What happens to the connections to the API server, until the next leader leads.
#[derive(Clone, Copy, Debug)]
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

struct Labels {
    fixture: PodFixture,
    troubles: Deck<ConnectionFault>,
    /// The terms whose lock was taken from the leader, and when.
    stolen: BTreeMap<u64, Moment>,
}

impl Scenario for Labels {
    fn faults() -> Vec<Fault<Self>> {
        WAYS.map(|(name, way)| Fault::scripted(name, move |rig| fail_over(rig, way))).into()
    }

    fn begin(rig: &mut Rig) -> Result<()> {
        for pod in ["web-0", "web-1", "web-2"] {
            let fixture = &mut rig.scenario.fixture;
            fixture.create(&pod_options(pod))?;
            let (mut options, proxy) = (fixture.options(pod)?, Proxy::start(fixture.etcd.client_address(0).parse()?)?);
            options.etcd_endpoints = vec![format!("http://{}", proxy.address())];
            rig.join(options, vec![proxy])?;
        }
        rig.scenario.fixture.wait_until_settled_among(&rig.candidates.sidecars(), PATIENCE).map(drop)
    }

    fn lock_end(&self, seen: &ObservedTerm) -> Option<LockEnd> {
        Some(LockEnd { gone: *self.stolen.get(&seen.term.1)?, reported: None })
    }

    fn check(rig: &mut Rig) -> Result<()> {
        // Only in `make soak`: on a busy machine, a leader can lose so short a lease without another cause.
        let rests = soak_round()?.is_some() && rig.random.below(RESTS_EVERY) == 0;
        let (fixture, settled) = (&rig.scenario.fixture, Moment::now());
        let before = fixture.wait_until_settled_among(&rig.candidates.sidecars(), REPAIR_TIMEOUT)?;
        judge_repair(Moment::now().since(settled))?;
        if rests {
            thread::sleep(RESTS_FOR);
            let after = fixture.look(&rig.candidates.sidecars())?;
            ensure!(after == before, "{before:?} changed without a cause to {after:?}");
        }
        Ok(())
    }

    fn finish(rig: &mut Rig) -> Result<()> {
        let (terms, fixture) = (rig.audit().terms, &rig.scenario.fixture);
        check_allowed_requests(fixture)?;
        two_pods_carried_the_label_at_most_for_a_moment(fixture)?;
        nobody_was_labelled_in_a_term_that_it_did_not_lead(fixture, &terms)
    }
}

fn fail_over(rig: &mut Rig, way: Way) -> Result<()> {
    let (leader, term) = rig.leader_after(0)?;
    let trouble = rig.scenario.troubles.deal(&mut rig.random);
    rig.hit(leader);
    rig.note(format_args!("API server: {trouble:?}"));
    trouble.begin(&rig.scenario.fixture);
    way(rig, leader)?;
    rig.leader_after(term)?;
    rig.scenario.fixture.proxies().for_each(Proxy::heal);
    Ok(())
}

fn steal(rig: &mut Rig, theft: Theft) -> Result<()> {
    let key = rig.scenario.fixture.lock_key();
    // On a busy machine the leader can have lost so short a lease just before. Then another sidecar soon holds the lock.
    let held = rig.wait_for("the lock is held", |rig| block_on(rig.scenario.fixture.etcd.get_kv(&key)))?;
    match theft {
        Theft::Key => drop(block_on(rig.scenario.fixture.etcd.delete(&key))?),
        Theft::Lease => block_on(rig.scenario.fixture.etcd.revoke(held.lease()))?,
    }
    let term = held.create_revision().try_into()?;
    rig.strike.locks.extend(matches!(theft, Theft::Lease).then_some(term));
    rig.scenario.stolen.insert(term, Moment::now());
    Ok(())
}

#[test]
fn at_rest_after_each_failover_exactly_the_leaders_pod_carries_the_label() -> Result<()> {
    let plan = Plan::new(Lock::Etcd)?;
    let start = |_| {
        let fixture = block_on(PodFixture::shared(&[]))?;
        Ok(Labels { fixture, troubles: Deck::of(&CONNECTION_FAULTS), stolen: BTreeMap::new() })
    };
    run(&Plan { flags: TIMINGS, trials: trials(WAYS.len(), SOAK_FAILOVERS)?, ..plan }, start).map(drop)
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
            let annotations = if own { &[TERM, STORE][..] } else { &[TERM] };
            keys(&request.body) == ["metadata"]
                && keys(metadata).iter().all(|key| ["resourceVersion", "labels", "annotations"].contains(&key.as_str()))
                && metadata["resourceVersion"].is_string()
                && keys(&metadata["labels"]).iter().all(|key| labels.contains(&key.as_str()))
                && keys(&metadata["annotations"]).iter().all(|key| annotations.contains(&key.as_str()))
                && (own || metadata["labels"][ROLE].is_null())
        }
        _ => false,
    }
}

fn check_allowed_requests(fixture: &PodFixture) -> Result<()> {
    let requests = fixture.requests()?;
    let beyond: Vec<_> = requests.iter().filter(|it| it.code == 403 || !is_allowed(it)).collect();
    ensure!(beyond.is_empty(), "{beyond:#?}");
    figure("requests to the API server, all within the contract", requests.len());
    Ok(())
}

fn two_pods_carried_the_label_at_most_for_a_moment(fixture: &PodFixture) -> Result<()> {
    fixture.timeline.catch_up()?;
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

fn nobody_was_labelled_in_a_term_that_it_did_not_lead(fixture: &PodFixture, terms: &[ObservedTerm]) -> Result<()> {
    for change in fixture.timeline.changes().iter().filter(|it| !it.deleted && it.pod.label(ROLE) == Some("leader")) {
        let is_its = |it: &ObservedTerm| {
            it.leader == change.pod.name && change.pod.annotation(TERM) == Some(&format!("{}/{}", it.term.0, it.term.1))
        };
        // If the pollers got no processor time during a short term, only the lock shows it.
        let had_the_lock = |it: &KeyChange| {
            it.value.as_deref() == Some(&change.pod.name)
                && change.pod.annotation(TERM) == Some(&format!("0/{}", it.revision))
        };
        let led = terms.iter().any(is_its) || fixture.lock.changes().iter().any(had_the_lock);
        ensure!(led, "{change:?}: the pod did not lead in this term");
    }
    Ok(())
}
