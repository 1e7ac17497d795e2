//! What a seed decides before anything goes wrong: the number of candidates, their timings and clocks, and the servers.

use std::time::Duration;

use bellwether_election::etcd::{FRONT_SIZE, Layout};
use bellwether_types::timings::{Timings, TimingsRequest};

use super::features::draw_features;
use super::workload::{Revisions, Workload};
use crate::etcd::{Behaviour, ClusterOptions, LeaseExtension};
use crate::random::{SeededRandom, draw_drift};
use crate::scenario::{FaultProfile, Lock, Scenario};
use crate::world::{CandidateFeatures, with_lease_for_deputies};

/// etcd's default.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(1);
/// Faults happen for this many lease TTLs, which is enough to lose and win the lock many times…
const STORM_LEASES: u32 = 12;
/// …within these limits, so that thousands of runs do not take too long.
const STORM_MIN: Duration = Duration::from_secs(60);
const STORM_MAX: Duration = Duration::from_secs(180);
/// Pings make a run dearer, and its episodes add faults. A long lease needs three TTLs for a wipe.
const STORM_WITH_DEPUTIES_MAX: Duration = Duration::from_secs(75);

/// The fixed properties of a run.
#[derive(Clone, Debug)]
pub(crate) struct Setup {
    pub(crate) candidates: usize,
    /// The workload that their pods belong to.
    pub(crate) workload: Workload,
    /// Which revisions their pods have.
    pub(crate) revisions: Revisions,
    /// How many candidates in line watch the lock itself.
    pub(crate) front: usize,
    /// The timings of candidates without work.
    pub(crate) timings: Timings,
    /// The timings of candidates with work: the same, and a stop time.
    pub(crate) working_timings: Timings,
    /// The place of the second process of the first candidate, if there is one.
    pub(crate) twin: Option<usize>,
    /// What each candidate has besides its election.
    pub(crate) features: Vec<CandidateFeatures>,
    /// By how many parts in a million each candidate's boot clock runs fast.
    pub(crate) drifts: Vec<i64>,
    pub(crate) cluster: ClusterOptions,
    /// For how long faults happen.
    pub(crate) storm: Duration,
}

impl Setup {
    pub(crate) fn of(scenario: &Scenario) -> Self {
        let mut random = SeededRandom::of(scenario.seed, "setup");
        let request = with_lease_for_deputies(scenario, timings_request(&mut random, scenario.profile));
        let timings = valid_timings(request);
        let workload = Workload::of(scenario);
        let candidates =
            if scenario.profile == FaultProfile::Updates { workload.machines() } else { 3 + random.below(5) };
        let drifts: Vec<i64> = (0..candidates).map(|_| draw_drift(timings, &mut random)).collect();
        let members = [1, 3, 3, 3, 3, 5][random.below(6)];
        let behaviour = match scenario.profile {
            FaultProfile::OldRevokes => Behaviour::WithStaleLeases,
            _ => [Behaviour::WithStaleLeases, Behaviour::Current][random.below(2)],
        };
        let extension = [LeaseExtension::Full, LeaseExtension::Checkpointed][random.below(2)];
        let seed = random.next_u64();
        let renewals = timings.keepalive_interval() + timings.attempt_timeout() * 2 + timings.safety_margin();
        let mut features = draw_features(scenario, candidates, &request, timings.lease_ttl() - renewals);
        let layout = if scenario.lock == Lock::Queue { Layout::Queue } else { Layout::Key };
        if layout == Layout::Queue {
            // In a queue the value of a key is only a name, without the record that a resume needs.
            features.each.iter_mut().for_each(|features| features.saves_state = false);
        }
        let twin = (scenario.profile == FaultProfile::Copies).then_some(candidates);
        let (mut drifts, mut candidates) = (drifts, candidates);
        if twin.is_some() {
            // The second process runs on the same machine.
            candidates += 1;
            drifts.push(drifts[0]);
            features.each.push(features.each[0]);
        }
        let working_timings = valid_timings(TimingsRequest { stop_time: features.stop_time, ..request });
        let most = if scenario.has_deputies { STORM_WITH_DEPUTIES_MAX.max(timings.lease_ttl() * 3) } else { STORM_MAX };
        let storm = (timings.lease_ttl() * STORM_LEASES).clamp(STORM_MIN, most);
        Self {
            candidates,
            workload,
            revisions: Revisions::of(scenario, candidates, storm),
            front: front(scenario),
            timings,
            working_timings,
            twin,
            features: features.each,
            drifts,
            cluster: ClusterOptions { members, behaviour, extension, election_timeout: ELECTION_TIMEOUT, seed, layout },
            storm,
        }
    }
}

/// How many candidates in line watch the lock itself. There are few candidates, so this number must be small if some
/// are to stand behind the front.
/// Those behind it learn of a new leader from `<lock key>/announced`.
fn front(scenario: &Scenario) -> usize {
    match scenario.profile {
        FaultProfile::LongLines => 1 + SeededRandom::of(scenario.seed, "front").below(3),
        _ => FRONT_SIZE,
    }
}

/// Common timings, and some that leave little room.
fn timings_request(random: &mut SeededRandom, profile: FaultProfile) -> TimingsRequest {
    let seconds = |seconds: u64| Some(Duration::from_secs(seconds));
    let drain_timeout = seconds(2);
    // Attempts may take longer than the margin. `until` is right only because it is counted from the time of sending.
    let slow_attempts = TimingsRequest {
        lease_ttl: seconds(6),
        keepalive_interval: seconds(1),
        attempt_timeout: seconds(2),
        safety_margin: Some(Duration::from_millis(500)),
        drain_timeout,
        ..TimingsRequest::default()
    };
    let kind = match profile {
        // More often those that a slow renewal can harm.
        FaultProfile::Fading => [0, 0, 1, 2, 3, 3, 4, 4, 4, 5, 5, 5][random.below(12)],
        // More often those with which a leader releases the lock at once.
        FaultProfile::Handovers => [0, 1, 2, 2, 2, 4][random.below(6)],
        _ => random.below(6),
    };
    match kind {
        0 => TimingsRequest { drain_timeout, ..TimingsRequest::default() },
        1 => TimingsRequest { lease_ttl: seconds(2), drain_timeout, ..TimingsRequest::default() },
        2 => TimingsRequest {
            lease_ttl: seconds(8),
            reconnect_window: Some(Duration::ZERO),
            answer_validity: Some(Duration::ZERO),
            drain_timeout: Some(Duration::ZERO),
            ..TimingsRequest::default()
        },
        3 => TimingsRequest { answer_validity: seconds(5), drain_timeout: seconds(5), ..TimingsRequest::default() },
        4 => TimingsRequest {
            lease_ttl: seconds(10),
            safety_margin: Some(Duration::from_secs(1)),
            drain_timeout: seconds(10),
            ..TimingsRequest::default()
        },
        5.. => slow_attempts,
    }
}

fn valid_timings(request: TimingsRequest) -> Timings {
    Timings::new(request).expect("the timings of a run are valid")
}
