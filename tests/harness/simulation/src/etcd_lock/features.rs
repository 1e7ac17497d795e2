//! What a candidate has besides its election: work, saved state, an application whose health is checked. Or it is an
//! observer, which never leads.
//!
//! This is drawn from separate random numbers. So [`Scenario::bare`] can remove it without a change to what else the
//! seed decides.

use std::time::Duration;

use bellwether_election::AppHealthCheck;
use bellwether_types::timings::{StopTime, TimingsRequest};

use crate::random::SeededRandom;
use crate::scenario::{FaultProfile, Scenario};
use crate::world::CandidateFeatures;

/// One seed in this many has candidates with nothing but their election.
const NOTHING_ONE_IN: u64 = 5;
/// The shortest time that work is given to stop.
const STOP_TIME_MIN: Duration = Duration::from_millis(100);

/// One letter for each feature, for the trace.
pub(super) fn describe(it: CandidateFeatures) -> String {
    let has = [(it.works, 'w'), (it.saves_state, 'r'), (it.is_checked(), 'a'), (it.observes, 'o')];
    let letters: String = has.into_iter().filter(|(has, _)| *has).map(|(_, letter)| letter).collect();
    if letters.is_empty() { "-".into() } else { letters }
}

/// What all candidates of a run have.
#[derive(Clone, Debug)]
pub(crate) struct AllFeatures {
    pub(crate) each: Vec<CandidateFeatures>,
    /// How long work may take to stop.
    pub(crate) stop_time: StopTime,
}

/// Draws what each candidate has, and how long work may take to stop. `room` is the longest stop time that `timings`
/// allow.
pub(crate) fn draw_features(
    scenario: &Scenario,
    candidates: usize,
    timings: &TimingsRequest,
    room: Duration,
) -> AllFeatures {
    let mut random = SeededRandom::of(scenario.seed, "company");
    let restarts = matches!(scenario.profile, FaultProfile::Restarts | FaultProfile::Copies);
    let nothing = random.once_in(NOTHING_ONE_IN) && !restarts;
    if scenario.bare || nothing || scenario.profile == FaultProfile::Updates {
        return AllFeatures { each: vec![CandidateFeatures::NONE; candidates], stop_time: timings.stop_time };
    }
    // In how many of four cases a candidate has work, or a checked application.
    let (works, checked) = ([0, 2, 4, 4][random.below(4)], [0, 0, 2, 4][random.below(4)]);
    let saves_state = if restarts { 4 } else { [0, 2, 4][random.below(3)] };
    let observer = (candidates > 3 && random.once_in(3)).then_some(candidates - 1);
    let each = (0..candidates).map(|place| {
        let mut has = |of_four: usize| random.below(4) < of_four;
        let (works, saves_state, is_checked) = (has(works), has(saves_state), has(checked));
        if observer == Some(place) {
            CandidateFeatures { observes: true, ..CandidateFeatures::NONE }
        } else {
            let application = if is_checked { AppHealthCheck::Checked } else { AppHealthCheck::NotChecked };
            CandidateFeatures { works, saves_state, application, observes: false }
        }
    });
    let each = each.collect();
    let given = random.between(STOP_TIME_MIN.min(room), room);
    let stop_time = if random.once_in(3) { StopTime::Default } else { StopTime::Given(given) };
    AllFeatures { each, stop_time }
}
