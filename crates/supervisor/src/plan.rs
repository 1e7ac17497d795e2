//! Decides when a guardian sends which signal, from the clock, the deadline and the orders.

use std::time::Duration;

use bellwether_types::protections::Sabotage;
use bellwether_types::time::{ClockReading, Instant};
use signal_hook::consts::SIGTERM;

use super::config::LAST_SIGTERM_LEAD;
use super::protocol::Deadline;

/// The wall clock is read at least this often, because no timer reports its jumps.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// What the guardian must do to the processes of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StopAction {
    /// The deadline has passed: the stop begins without an order.
    Expire,
    /// Send them this signal, which asks them to end.
    Signal(i32),
    /// A planned stop begins: send this signal to the command.
    Drain(i32),
    /// Kill them. This is repeated until none are left.
    Kill,
}

/// The plan of one run.
#[derive(Clone, Debug)]
pub(super) struct StopPlan {
    deadline: Deadline,
    stop: Option<StopProgress>,
}

#[derive(Clone, Copy, Debug)]
struct StopProgress {
    /// The first signal, until it is sent.
    first: Option<i32>,
    /// When to send SIGTERM as well, for programs that ignore another first signal or have not got it.
    second_at: Option<Instant>,
    kill_at: Instant,
    kind: StopKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StopKind {
    /// Nothing can make it longer.
    Final,
    /// The run still has its right, so the deadline can move, and `kill_at` may be beyond it.
    Grace,
    /// The same, but only the command gets the first signal. The stop becomes final when the deadline passes.
    Drain,
}

impl StopPlan {
    pub(super) fn new(deadline: Deadline) -> Self {
        Self { deadline, stop: None }
    }

    /// Whether the stop has begun.
    pub(super) const fn is_stopping(&self) -> bool {
        self.stop.is_some()
    }

    /// The run starts before this time, or not at all.
    pub(super) fn start_before(&self, now: ClockReading) -> Instant {
        self.deadline.corrected(now).stop_at
    }

    /// Whether the run must be stopped because its deadline has passed, even without an order.
    pub(super) fn has_expired(&self, now: ClockReading) -> bool {
        !Sabotage::NoGuardianDeadline.is_on() && self.deadline.corrected(now).passed(now)
    }

    /// Moves the deadline. A stop that has begun is not taken back.
    pub(super) fn extend(&mut self, deadline: Deadline) {
        if self.stop.is_none_or(|stop| stop.kind != StopKind::Final) {
            self.deadline = deadline;
        }
    }

    /// Begins the stop. If it has already begun, this can only make it shorter.
    pub(super) fn stop(&mut self, now: ClockReading, first: i32, kill_at: Instant) {
        let kill_at = kill_at.min(self.deadline.kill_at);
        match &mut self.stop {
            Some(stop) => {
                stop.kill_at = stop.kill_at.min(kill_at);
                if stop.kind == StopKind::Drain {
                    stop.second_at = stop.second_at.filter(|_| stop.first != Some(SIGTERM)).map(|_| now.boot);
                }
                stop.kind = StopKind::Final;
            }
            None => self.begin(now, first, kill_at),
        }
    }

    /// Begins a stop that lasts until `kill_at` if the deadline is moved in time. It makes no other stop longer.
    pub(super) fn stop_with_grace(&mut self, kill_at: Instant) {
        let grace = StopProgress { first: Some(SIGTERM), second_at: None, kill_at, kind: StopKind::Grace };
        let stop = self.stop.get_or_insert(grace);
        stop.kill_at = stop.kill_at.min(kill_at);
    }

    /// Begins a planned stop, or makes a stop shorter. As in any stop, SIGINT has half of the time at least.
    pub(super) fn drain(&mut self, now: ClockReading, first: i32, kill_at: Instant) {
        let most = if first == SIGTERM { Duration::MAX } else { kill_at.since(now.boot) / 2 };
        let second_at = Some(kill_at.before(LAST_SIGTERM_LEAD.min(most)));
        let stop =
            self.stop.get_or_insert(StopProgress { first: Some(first), second_at, kill_at, kind: StopKind::Drain });
        (stop.second_at, stop.kill_at) = (stop.second_at.min(second_at), stop.kill_at.min(kill_at));
    }

    fn can_expire(&self) -> bool {
        self.stop.is_none_or(|stop| stop.kind == StopKind::Drain)
    }

    /// Stops a run that is not needed any more: bellwether has died, or the time of the processes that the command has
    /// left behind is over.
    pub(super) fn abandon(&mut self, now: ClockReading) {
        self.stop(now, SIGTERM, now.boot.after(self.stop_time()));
    }

    fn stop_time(&self) -> Duration {
        self.deadline.kill_at.since(self.deadline.stop_at)
    }

    fn begin(&mut self, now: ClockReading, first: i32, kill_at: Instant) {
        let half = kill_at.since(now.boot) / 2;
        let second_at = (first != SIGTERM).then(|| now.boot.after(half));
        self.stop = Some(StopProgress { first: Some(first), second_at, kill_at, kind: StopKind::Final });
    }

    /// The next action that is due; `None`: there is no more for now.
    pub(super) fn next_action(&mut self, now: ClockReading) -> Option<StopAction> {
        if self.can_expire() && self.has_expired(now) {
            self.stop(now, SIGTERM, self.deadline.corrected(now).kill_at.min(now.boot.after(self.stop_time())));
            return Some(StopAction::Expire);
        }
        let outlived = self.must_be_dead(now);
        let stop = self.stop.as_mut()?;
        if outlived || now.boot >= stop.kill_at {
            // A late extension must not save what the first kill has missed.
            stop.kind = StopKind::Final;
            return Some(StopAction::Kill);
        }
        if let Some(first) = stop.first.take() {
            return Some(if stop.kind == StopKind::Drain {
                StopAction::Drain(first)
            } else {
                StopAction::Signal(first)
            });
        }
        stop.second_at.take_if(|at| now.boot >= *at).map(|_at| StopAction::Signal(SIGTERM))
    }

    /// Whether all processes must be dead by now. This includes the time in which the boot clock stood still while the
    /// lease went on expiring.
    fn must_be_dead(&self, now: ClockReading) -> bool {
        let deadline = self.deadline.corrected(now);
        !Sabotage::NoGuardianDeadline.is_on() && deadline.true_time(now) >= deadline.kill_at
    }

    /// When to check the clocks again.
    pub(super) fn wake_at(&self, now: ClockReading) -> Instant {
        let deadline = self.deadline.corrected(now);
        let limit = if self.can_expire() { deadline.stop_at } else { deadline.kill_at };
        let next = self.stop.map_or(limit, |stop| stop.second_at.unwrap_or(limit).min(stop.kill_at).min(limit));
        next.min(now.boot.after(CLOCK_CHECK_INTERVAL))
    }
}

#[cfg(test)]
mod tests {
    use bellwether_types::time::Until;
    use signal_hook::consts::SIGINT;

    use super::super::protocol::reading;
    use super::StopAction::{Drain, Expire, Kill, Signal};
    use super::*;

    const BEGIN: Instant = Instant::from_nanos(100_000_000_000);
    const SECOND: Duration = Duration::from_secs(1);

    /// The run is stopped after 10 s and killed 2 s later. The clocks may differ by 3 s.
    fn plan() -> StopPlan {
        StopPlan::new(deadline(10))
    }

    fn deadline(seconds: u32) -> Deadline {
        let margin = 3 * SECOND;
        let until = Until::from_renewal(reading(BEGIN, 0), seconds * SECOND + margin, margin);
        Deadline::of(&until, 2 * SECOND)
    }

    fn at(seconds: u32) -> ClockReading {
        reading(BEGIN.after(seconds * SECOND), 0)
    }

    /// The same moment, after the wall clock has jumped by `step` seconds.
    fn stepped(seconds: u32, step: i64) -> ClockReading {
        reading(at(seconds).boot, step * 1_000_000_000)
    }

    fn acts(plan: &mut StopPlan, now: ClockReading) -> Vec<StopAction> {
        let mut acts = Vec::new();
        while let Some(act) = plan.next_action(now) {
            acts.push(act);
            if act == Kill {
                break;
            }
        }
        acts
    }

    #[test]
    fn without_an_extension_it_stops_at_the_deadline_and_kills_after_the_stop_time() {
        let mut plan = plan();
        assert_eq!(acts(&mut plan, at(9)), []);
        assert_eq!(plan.wake_at(at(9)), at(10).boot);
        assert_eq!(acts(&mut plan, at(10)), [Expire, Signal(SIGTERM)]);
        assert_eq!(acts(&mut plan, at(11)), []);
        assert_eq!(plan.wake_at(at(11)), at(12).boot);
        assert_eq!(acts(&mut plan, at(12)), [Kill]);
        assert_eq!(acts(&mut plan, at(13)), [Kill], "it kills again until no process is left");
    }

    #[test]
    fn an_extension_moves_the_end_but_not_that_of_a_stop() {
        let mut plan = plan();
        plan.extend(deadline(20));
        assert_eq!(acts(&mut plan, at(19)), []);
        assert_eq!(acts(&mut plan, at(20)), [Expire, Signal(SIGTERM)]);
        plan.extend(deadline(60));
        assert_eq!(acts(&mut plan, at(22)), [Kill]);
    }

    #[test]
    fn a_guardian_that_was_frozen_past_the_whole_stop_time_kills_at_once() {
        assert_eq!(acts(&mut plan(), at(12)), [Expire, Kill]);
    }

    #[test]
    fn a_stop_never_lasts_beyond_the_deadlines_own() {
        let mut plan = plan();
        plan.stop(at(9), SIGTERM, at(60).boot);
        assert_eq!(acts(&mut plan, at(9)), [Signal(SIGTERM)]);
        assert_eq!(acts(&mut plan, at(12)), [Kill]);
    }

    #[test]
    fn sigterm_follows_another_first_signal_halfway_to_the_kill() {
        let mut plan = plan();
        plan.stop(at(2), SIGINT, at(4).boot);
        assert_eq!(acts(&mut plan, at(2)), [Signal(SIGINT)]);
        assert_eq!(plan.wake_at(at(2)), at(3).boot);
        assert_eq!(acts(&mut plan, at(3)), [Signal(SIGTERM)]);
        assert_eq!(plan.wake_at(at(3)), at(4).boot);
        assert_eq!(acts(&mut plan, at(4)), [Kill]);
    }

    #[test]
    fn a_second_order_to_stop_can_only_shorten() {
        let mut plan = plan();
        plan.stop(at(2), SIGTERM, at(6).boot);
        plan.stop(at(3), SIGTERM, at(5).boot);
        plan.stop(at(3), SIGTERM, at(9).boot);
        assert_eq!(acts(&mut plan, at(4)), [Signal(SIGTERM)]);
        assert_eq!(acts(&mut plan, at(5)), [Kill]);
    }

    #[test]
    fn an_abandoned_run_has_the_stop_time_from_then_and_never_more_than_the_deadline_leaves() {
        let mut early = plan();
        early.abandon(at(1));
        assert_eq!(acts(&mut early, at(1)), [Signal(SIGTERM)]);
        assert_eq!(early.wake_at(at(2)), at(3).boot);
        assert_eq!(acts(&mut early, at(3)), [Kill]);
        let mut late = plan();
        assert_eq!(acts(&mut late, at(10)), [Expire, Signal(SIGTERM)]);
        late.abandon(at(11));
        assert_eq!(acts(&mut late, at(12)), [Kill]);
    }

    #[test]
    fn a_wall_clock_that_jumps_ahead_by_more_than_the_margin_ends_it_and_by_more_than_is_left_kills_it() {
        assert_eq!(acts(&mut plan(), stepped(5, 3)), []);
        assert_eq!(acts(&mut plan(), stepped(5, 4)), [Expire, Signal(SIGTERM)]);
        assert_eq!(
            acts(&mut plan(), stepped(5, 9)),
            [Expire, Signal(SIGTERM)],
            "the jump uses up 6 s of the remaining 7 s"
        );
        assert_eq!(acts(&mut plan(), stepped(5, 10)), [Expire, Kill]);
    }

    /// The times of `plan`, from a renewal at `sent`.
    fn counting(sent: ClockReading) -> Deadline {
        Deadline::counting_jumps(&Until::from_renewal(sent, 13 * SECOND, 3 * SECOND), 2 * SECOND)
    }

    #[test]
    fn a_counted_jump_beyond_the_margin_brings_the_stop_and_the_kill_forward_by_its_size() {
        for (step, stop) in [(-60, 10), (3, 10), (4, 6), (9, 1)] {
            let mut plan = StopPlan::new(counting(at(0)));
            let just_before = |seconds| reading(at(seconds).boot.before(Duration::from_nanos(1)), step * 1_000_000_000);
            assert_eq!(acts(&mut plan, just_before(stop)), [], "{step}");
            assert_eq!(plan.wake_at(just_before(stop)), at(stop).boot);
            assert_eq!(acts(&mut plan, stepped(stop, step)), [Expire, Signal(SIGTERM)]);
            assert_eq!(acts(&mut plan, just_before(stop + 2)), []);
            assert_eq!(acts(&mut plan, stepped(stop + 2, step)), [Kill]);
        }
    }

    #[test]
    fn a_counted_jump_past_the_stop_time_kills_at_once() {
        for step in [7, 86_400] {
            let mut plan = StopPlan::new(counting(at(0)));
            assert_eq!(acts(&mut plan, stepped(5, step)), [Expire, Kill]);
        }
    }

    #[test]
    fn an_extension_after_a_counted_jump_saves_the_run() {
        let mut plan = StopPlan::new(counting(at(0)));
        assert_eq!(acts(&mut plan, stepped(5, 4)), []);
        plan.extend(counting(stepped(5, 4)));
        assert_eq!(acts(&mut plan, stepped(14, 4)), []);
    }

    /// The grace ends 3 s after the deadline's kill.
    fn in_grace() -> StopPlan {
        let mut plan = plan();
        plan.stop_with_grace(at(15).boot);
        assert_eq!(acts(&mut plan, at(5)), [Signal(SIGTERM)]);
        plan
    }

    #[test]
    fn a_grace_outlasts_the_deadline_only_if_that_is_moved_in_time() {
        let (mut moved, mut late) = (in_grace(), in_grace());
        moved.extend(deadline(60));
        assert_eq!(acts(&mut moved, at(14)), []);
        assert_eq!(acts(&mut moved, at(15)), [Kill]);
        assert_eq!(late.wake_at(reading(at(11).boot.after(SECOND / 2), 0)), at(12).boot);
        assert_eq!(acts(&mut late, at(12)), [Kill]);
        late.extend(deadline(60));
        assert_eq!(acts(&mut late, at(13)), [Kill]);
    }

    #[test]
    fn a_stop_shortens_a_grace_and_no_grace_makes_it_longer() {
        let mut plan = in_grace();
        plan.stop(at(6), SIGTERM, at(8).boot);
        plan.stop_with_grace(at(17).boot);
        assert_eq!(acts(&mut plan, at(7)), []);
        assert_eq!(acts(&mut plan, at(8)), [Kill]);
    }

    fn draining(kill_at: u32) -> StopPlan {
        let mut plan = plan();
        plan.drain(at(1), SIGTERM, at(kill_at).boot);
        assert_eq!(acts(&mut plan, at(1)), [Drain(SIGTERM)]);
        plan
    }

    #[test]
    fn a_drain_signals_the_others_two_seconds_before_the_kill() {
        for (others, kill_at) in [(28, 30), (7, 9), (3, 5)] {
            let mut plan = draining(kill_at);
            plan.extend(deadline(60));
            assert_eq!(acts(&mut plan, at(others - 1)), []);
            assert_eq!(acts(&mut plan, at(others)), [Signal(SIGTERM)]);
            assert_eq!(acts(&mut plan, at(kill_at)), [Kill]);
        }
    }

    #[test]
    fn in_a_short_drain_sigterm_follows_sigint_only_halfway() {
        let mut plan = plan();
        plan.drain(at(1), SIGINT, at(3).boot);
        assert_eq!(acts(&mut plan, at(1)), [Drain(SIGINT)]);
        assert_eq!(acts(&mut plan, at(2)), [Signal(SIGTERM)]);
    }

    #[test]
    fn a_drain_ends_with_a_deadline_that_was_brought_forward() {
        let mut plan = draining(30);
        plan.extend(deadline(3));
        assert_eq!(acts(&mut plan, at(3)), [Expire, Signal(SIGTERM)]);
        plan.extend(deadline(60));
        plan.drain(at(4), SIGTERM, at(30).boot);
        assert_eq!(acts(&mut plan, at(5)), [Kill]);
    }

    #[test]
    fn an_abandoned_drain_signals_all_at_once_and_has_the_stop_time() {
        let mut plan = draining(30);
        plan.abandon(at(2));
        assert_eq!(acts(&mut plan, at(2)), [Signal(SIGTERM)]);
        assert_eq!(acts(&mut plan, at(4)), [Kill]);
    }

    #[test]
    fn the_clocks_are_checked_at_least_once_a_second() {
        assert_eq!(plan().wake_at(at(0)), at(1).boot);
    }
}
