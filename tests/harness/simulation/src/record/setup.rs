//! The machines of a run, with their clocks and timings.

use std::time::Duration;

use bellwether_election::AppHealthCheck;
use bellwether_types::timings::{StopTime, Timings, TimingsRequest};

use crate::clock::MachineClock;
use crate::random::{SeededRandom, draw_drift};
use crate::world::{CandidateFeatures, Node, with_lease_for_deputies};
use crate::{FaultProfile, Lock, Scenario};

/// Two to five candidates, and sometimes an observer. `request` gives the timings of each.
pub(crate) fn draw_machines(
    scenario: &Scenario,
    random: &mut SeededRandom,
    mut request: impl FnMut() -> TimingsRequest,
) -> Vec<Node> {
    let candidates = 2 + random.below(4);
    let works = random.once_in(3) && !scenario.bare;
    let mut nodes: Vec<Node> =
        (0..candidates).map(|place| machine(place, &request(), works, scenario, random)).collect();
    if random.once_in(3) {
        let mut observer = machine(candidates, &request(), false, scenario, random);
        observer.features.observes = true;
        nodes.push(observer);
    }
    nodes
}

fn machine(
    place: usize,
    request: &TimingsRequest,
    works: bool,
    scenario: &Scenario,
    random: &mut SeededRandom,
) -> Node {
    let stop_time = if works { StopTime::Default } else { StopTime::NoWork };
    let request = with_lease_for_deputies(scenario, *request);
    let timings = Timings::new(TimingsRequest { stop_time, ..request }).expect("the timings of a run are valid");
    let mut clock = MachineClock::new(draw_drift(timings, random));
    // Wall clocks may be wrong.
    clock.wall_jumps([-8, -1, 0, 1, 20][random.below(5)] * 1_000_000_000);
    let is_watched = random.once_in(3) && !scenario.bare;
    let application = if is_watched { AppHealthCheck::Watched } else { AppHealthCheck::NotChecked };
    let saves_state =
        !(works && scenario.lock == Lock::Lease) && (random.coin() || scenario.profile == FaultProfile::Restarts);
    let features = CandidateFeatures { works, saves_state, application, observes: false };
    Node::new(&format!("web-{place}"), timings, features, clock)
}

/// Common timings, and some that leave little room.
pub(crate) fn timings_request(random: &mut SeededRandom, profile: FaultProfile) -> TimingsRequest {
    let seconds = |seconds: u64| Some(Duration::from_secs(seconds));
    let drain_timeout = seconds(2);
    let kinds = match profile {
        FaultProfile::Fading => [0, 3, 4, 4, 4, 4],
        FaultProfile::Restarts => [0, 2, 3, 3, 3, 4],
        FaultProfile::Overload => [0; 6],
        _ => [0, 0, 1, 2, 3, 4],
    };
    match kinds[random.below(6)] {
        0 => TimingsRequest { drain_timeout, ..TimingsRequest::default() },
        1 => TimingsRequest { lease_ttl: seconds(3), drain_timeout, ..TimingsRequest::default() },
        2 => TimingsRequest {
            lease_ttl: seconds(8),
            answer_validity: Some(Duration::ZERO),
            drain_timeout: Some(Duration::ZERO),
            ..TimingsRequest::default()
        },
        3 => TimingsRequest { answer_validity: seconds(5), drain_timeout: seconds(5), ..TimingsRequest::default() },
        // Attempts may take longer than the margin. `until` is right only because it is counted from the time of
        // sending.
        _ => TimingsRequest {
            lease_ttl: seconds(6),
            keepalive_interval: seconds(1),
            attempt_timeout: seconds(2),
            safety_margin: Some(Duration::from_millis(500)),
            drain_timeout,
            ..TimingsRequest::default()
        },
    }
}
