//! The fault profile `slow`, and its judge of progress. Every response is late, but renewals still fit into the lease. So a
//! leader must last, a new process must take over, and the load on the store must stay about the same.
//! At the end, a proxy loses its server, and somebody must lead again over a new connection.

use std::time::Duration;

use bellwether_election::PublicState;
use bellwether_types::timings::Timings;

use super::{MachineFault, Store, StoreFault, World, broken};
use crate::clock::nanos;
use crate::random::SeededRandom;
use crate::{RunOutcome, Scenario};

/// Longer than any run.
const FOR_GOOD: Duration = Duration::from_hours(1);
/// What late timers, slow turns and the way to the store add to a renewal.
const RENEWAL_SLACK: Duration = Duration::from_millis(400);
/// The time that a start takes besides the store, for example until the application is healthy.
const START_TIME: Duration = Duration::from_secs(20);
/// The responses that a new process waits for, one after another, before it leads.
const START_ROUND_TRIPS: u32 = 12;
/// Long enough for the longest pause between two new connections.
const AWAY_MAX: Duration = Duration::from_secs(60);
/// A leader is watched for this many leases.
const LEASES: u32 = 4;

/// The longest delay at which two round trips fit between the start of a renewal and the end of the right, and four
/// into the whole right.
fn longest_delay(timings: &Timings, shortest_lease: Duration) -> Duration {
    // In PostgreSQL, a leader keeps to the shorter lease of its predecessor for a while.
    let share = shortest_lease.div_duration_f64(timings.lease_ttl());
    let right = (timings.right() + timings.stop_time()).mul_f64(share).saturating_sub(timings.stop_time());
    let left = timings.right() - timings.keepalive_interval();
    // The leader's clock may be fast.
    left.saturating_sub(RENEWAL_SLACK).min(right.saturating_sub(RENEWAL_SLACK) / 2).mul_f64(0.46)
}

impl<S: Store> World<S> {
    pub(crate) fn play_slow_store(scenario: &Scenario) -> RunOutcome {
        let mut world = Self::without_faults(scenario);
        world.tally.faults_planned = 1;
        world.play_with(|world| {
            world.await_leader(Duration::ZERO);
            world.run_for(START_TIME, |_| false);
            let usual = world.watch_leader();
            if scenario.left_out.is_empty() {
                world.slow_down(SeededRandom::of(scenario.seed, "slow store"), usual);
            }
        })
    }

    fn slow_down(&mut self, mut random: SeededRandom, usual_requests: u64) {
        let shortest = self.nodes.iter().map(|node| node.timings.lease_ttl()).min().unwrap_or_default();
        let most = self.nodes.iter().map(|node| longest_delay(&node.timings, shortest)).min().unwrap_or_default();
        let by = if random.coin() { most } else { random.between(most / 10, most) };
        self.run_for(random.between(Duration::ZERO, self.longest_lease()), |_| false);
        self.note(format!("each response is {by:?} late"));
        self.tally.count_fault("every response late");
        (0..self.nodes.len()).for_each(|node| S::strike_store(self, node, StoreFault::Late { by, lasts: FOR_GOOD }));
        self.watch_leader();
        // A leader may renew twice as often, and in PostgreSQL each standby then reads twice as often.
        // An API server also ends watches at random times.
        let requests = self.watch_leader();
        let requests_max = usual_requests * 5 / 2 + 2 * self.nodes.len() as u64;
        self.require(requests <= requests_max, format!("{requests} requests instead of {usual_requests}"));

        let (rest, are_killed) = (self.longest_lease(), random.coin());
        for node in 0..self.nodes.len() {
            self.strike(node, if are_killed { MachineFault::Kill { rest } } else { MachineFault::Terminate { rest } });
        }
        self.run_for(rest, |_| false);
        let start_time = self.longest_lease() * 2 + by * START_ROUND_TRIPS;
        self.await_leader(start_time);
        self.watch_leader();
        if self.connections_through_proxy() > 0 {
            self.move_store(random.between(Duration::ZERO, AWAY_MAX), start_time);
        }
    }

    fn move_store(&mut self, away: Duration, start_time: Duration) {
        self.note(format!("the store has a new address after {away:?}, and the proxy refuses each request"));
        self.tally.count_fault("store moved behind a proxy");
        self.proxy.refuses_until = self.now + nanos(away) + 1;
        self.run_for(away, |_| false);
        let (replaced, most) = (self.proxy.replaced, self.connections_through_proxy() * (4 + away.as_secs() / 6));
        self.require(replaced <= most, format!("{replaced} new connections within {away:?}"));
        // Whoever leads after this time has reached the store again.
        self.run_for(START_TIME + self.longest_lease(), |_| false);
        self.await_leader(start_time);
    }

    fn await_leader(&mut self, wait_for_store: Duration) {
        let most = START_TIME + wait_for_store;
        self.run_for(most, |world| world.leader().is_some());
        self.require(self.leader().is_some(), format!("no new process leads within {most:?}"));
        self.tally.terms += 1;
    }

    /// Checks that the leader lasts without a gap. Returns how many requests were sent meanwhile.
    fn watch_leader(&mut self) -> u64 {
        let ends = |world: &Self| -> u64 {
            let from_leading = world.tally.transitions.iter().filter(|((from, ..), _)| *from == PublicState::Leading);
            from_leading.map(|(_, count)| count).sum()
        };
        let (before, requests) = (ends(self), self.requests);
        self.run_for(self.longest_lease() * LEASES, |world| ends(world) != before);
        self.require(ends(self) == before && self.leader().is_some(), "the leader has stopped".into());
        self.requests - requests
    }

    fn require(&mut self, holds: bool, what: String) {
        self.record_result(if holds { Ok(()) } else { broken("a_slow_store_costs_only_time", what) });
    }
}
