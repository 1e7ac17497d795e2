//! The plan of a seed: which faults happen, when, and with which parameters. It is drawn before the run begins, so one
//! fault can be left out without a change to the others.

use std::time::Duration;

use super::late_changes::plan_late_changes;
use super::restarts::{RestartPlanner, plan_feature_faults};
use super::{CandidateTarget, MemberFault, MemberTarget, OperatorFault, PlannedFault, SimulatedFault, WatchTrouble};
use crate::clock::nanos;
use crate::etcd_lock::network::Ways;
use crate::etcd_lock::setup::Setup;
use crate::random::SeededRandom;
use crate::scenario::{FaultProfile, Scenario};
use crate::world::{MachineFault, PausePoint};

/// The shortest time between two faults, even with a short lease. If they follow each other faster, there is nothing
/// left that could break.
const FAULT_INTERVAL_MIN: Duration = Duration::from_millis(300);
/// A store that is restored under a leader must be back within this time: the etcd election that follows takes the rest
/// of the leader's lease.
const RESTORED_WITHIN: Duration = Duration::from_millis(500);

/// An update takes about 20 s. If the next one is due before it has ended, the next one is left out.
const UPDATE_INTERVAL_MIN: Duration = Duration::from_secs(15);
const UPDATE_INTERVAL_MAX: Duration = Duration::from_secs(40);

/// The whole plan of a scenario, including the faults that are left out.
pub(crate) fn plan(scenario: &Scenario, setup: &Setup) -> Vec<PlannedFault> {
    let mut planner = Planner {
        random: SeededRandom::of(scenario.seed, "plan"),
        restarts: RestartPlanner::new(SeededRandom::of(scenario.seed, "plan of restarts"), setup),
        setup: setup.clone(),
        profile: scenario.profile,
    };
    let mut plan = Vec::new();
    // Leave time for a first leader.
    let mut at = nanos(setup.timings.lease_ttl().min(Duration::from_secs(5)));
    let end = nanos(setup.storm);
    while at < end {
        plan.push(PlannedFault { at, fault: planner.fault() });
        at += planner.pause();
    }
    planner.at_most_one_wipe(&mut plan, end);
    plan.extend(plan_feature_faults(scenario, setup));
    if scenario.profile == FaultProfile::Operators && !scenario.bare {
        planner.add_mistakes(&mut plan);
    }
    plan.extend(plan_late_changes(scenario, setup));
    plan
}

struct Planner {
    random: SeededRandom,
    restarts: RestartPlanner,
    setup: Setup,
    profile: FaultProfile,
}

type DrawFault = fn(&mut Planner) -> SimulatedFault;

/// The weight of each kind of fault.
const STORM: [(usize, DrawFault); 20] = [
    (8, Planner::cut),
    (3, Planner::refuse),
    (3, Planner::reset),
    (3, Planner::slow),
    (2, Planner::lossy),
    (1, Planner::repeat),
    (2, Planner::fade),
    (3, Planner::watch),
    (3, Planner::pause_process),
    (3, Planner::pause_in_turn),
    (3, Planner::stop_guest),
    (2, Planner::wall_jump),
    (2, Planner::starve),
    (3, Planner::kill),
    (2, Planner::terminate),
    (3, Planner::resign),
    (1, Planner::renew_credentials),
    (10, Planner::member),
    (2, Planner::api_server),
    (1, Planner::etcd_away),
];

/// The lock changes hands often, and answers come late.
const HANDOVERS: [(usize, DrawFault); 9] = [
    (4, Planner::resign_for_a_moment),
    (4, Planner::resign_under_confirm),
    (8, Planner::late_answers),
    (2, Planner::slow),
    (2, Planner::cut),
    (2, Planner::terminate),
    (2, Planner::pause_process),
    (1, Planner::pause_in_turn),
    (1, Planner::reset),
];

/// Candidates die and come back, and their messages are slow.
const RESTARTS: [(usize, DrawFault); 13] = [
    (12, Planner::restart),
    (4, Planner::feature_fault),
    (3, Planner::resign_for_a_moment),
    (2, Planner::resign_under_confirm),
    (4, Planner::slow),
    (3, Planner::late_answers),
    (2, Planner::cut),
    (1, Planner::repeat),
    (1, Planner::lossy),
    (1, Planner::reset),
    (2, Planner::pause_process),
    (2, Planner::pause_in_turn),
    (3, Planner::member),
];

/// The same, with copies of folders, and without faults of the clocks, which two processes of one machine share.
const COPIES: [(usize, DrawFault); 11] = [
    (10, Planner::copy_folder),
    (3, Planner::restart),
    (2, Planner::feature_fault),
    (2, Planner::resign_for_a_moment),
    (3, Planner::slow),
    (2, Planner::late_answers),
    (2, Planner::cut),
    (1, Planner::repeat),
    (1, Planner::reset),
    (2, Planner::pause_process),
    (1, Planner::pause_in_turn),
];

impl Planner {
    fn restart(&mut self) -> SimulatedFault {
        self.restarts.restart()
    }

    fn feature_fault(&mut self) -> SimulatedFault {
        self.restarts.fault()
    }

    fn copy_folder(&mut self) -> SimulatedFault {
        SimulatedFault::CopyFolder { back: self.random.once_in(3) }
    }

    fn ttl(&self) -> Duration {
        self.setup.timings.lease_ttl()
    }

    fn pause(&mut self) -> u64 {
        let ttl = self.ttl();
        let (least, most) = match self.profile {
            // Now and then a pause, in which a candidate leads for a while.
            FaultProfile::Storm | FaultProfile::Operators | FaultProfile::OldRevokes if self.random.once_in(12) => {
                (ttl, ttl * 2)
            }
            FaultProfile::Storm | FaultProfile::Operators => (ttl / 20, ttl / 3),
            FaultProfile::LongLines => (ttl / 20, ttl),
            FaultProfile::OldRevokes => (ttl / 4, ttl),
            // Far apart, so that a fault has ended before the next one begins.
            FaultProfile::Fading => (ttl * 2, ttl * 3),
            FaultProfile::Handovers => (ttl / 40, ttl / 4),
            // Only the term of a process that has lived for longer than a lease can be resumed.
            FaultProfile::Restarts | FaultProfile::Copies if self.random.once_in(3) => (ttl, ttl * 2),
            FaultProfile::Restarts | FaultProfile::Copies => (ttl / 20, ttl / 2),
            FaultProfile::Overload
            | FaultProfile::Slow
            | FaultProfile::Drains
            | FaultProfile::Failovers
            | FaultProfile::Successors
            | FaultProfile::Deputies
            | FaultProfile::Year => {
                unreachable!("etcd has no plan for this fault profile")
            }
            FaultProfile::Updates => (UPDATE_INTERVAL_MIN, UPDATE_INTERVAL_MAX),
        };
        self.random.nanos(least.max(FAULT_INTERVAL_MIN), most.max(FAULT_INTERVAL_MIN))
    }

    fn fault(&mut self) -> SimulatedFault {
        match self.profile {
            FaultProfile::Fading => match self.random.below(2) {
                0 => self.stall_under_load(),
                _ => self.fade(),
            },
            FaultProfile::Handovers => self.drawn_from(&HANDOVERS),
            FaultProfile::Restarts => self.drawn_from(&RESTARTS),
            FaultProfile::Copies => self.drawn_from(&COPIES),
            FaultProfile::Overload
            | FaultProfile::Slow
            | FaultProfile::Drains
            | FaultProfile::Failovers
            | FaultProfile::Successors
            | FaultProfile::Deputies
            | FaultProfile::Year => {
                unreachable!("etcd has no plan for this fault profile")
            }
            FaultProfile::Updates => SimulatedFault::Update,
            FaultProfile::Operators if self.random.once_in(4) => self.operator(),
            FaultProfile::OldRevokes if self.random.once_in(3) => self.stall_disk(),
            FaultProfile::OldRevokes if self.random.once_in(8) => SimulatedFault::Member(MemberFault::StaleReads {
                lasts: self.random.between(self.ttl(), self.ttl() * 2),
            }),
            FaultProfile::LongLines if self.random.once_in(2) => self.drawn_from(&HANDOVERS),
            FaultProfile::Storm | FaultProfile::Operators | FaultProfile::OldRevokes | FaultProfile::LongLines => {
                self.drawn_from(&STORM)
            }
        }
    }

    fn drawn_from(&mut self, weights: &[(usize, DrawFault)]) -> SimulatedFault {
        let sum: usize = weights.iter().map(|(weight, _)| weight).sum();
        let mut place = self.random.below(sum);
        for (weight, draw) in weights {
            if place < *weight {
                return draw(self);
            }
            place -= weight;
        }
        unreachable!("the place is below the sum of all weights")
    }

    fn some_time(&mut self) -> Duration {
        let ttl = self.ttl();
        let most = if self.random.once_in(4) { ttl * 2 } else { ttl / 2 };
        self.random.between(Duration::from_millis(20), most)
    }

    fn who(&mut self) -> CandidateTarget {
        match self.random.below(8) {
            0 => CandidateTarget::Everybody,
            1..4 => CandidateTarget::Leader,
            _ => CandidateTarget::Candidate(self.random.below(self.setup.candidates)),
        }
    }

    fn somebody(&mut self) -> CandidateTarget {
        if self.random.coin() {
            CandidateTarget::Leader
        } else {
            CandidateTarget::Candidate(self.random.below(self.setup.candidates))
        }
    }

    fn which(&mut self) -> MemberTarget {
        match self.random.below(4) {
            0 => MemberTarget::All,
            1 => MemberTarget::EtcdLeader,
            _ => MemberTarget::Member(self.random.below(self.setup.cluster.members)),
        }
    }

    fn one_member(&mut self) -> MemberTarget {
        if self.random.coin() {
            MemberTarget::EtcdLeader
        } else {
            MemberTarget::Member(self.random.below(self.setup.cluster.members))
        }
    }

    fn ways(&mut self) -> Ways {
        [Ways::Both, Ways::Both, Ways::OnlyTo, Ways::OnlyBack][self.random.below(4)]
    }

    fn cut(&mut self) -> SimulatedFault {
        let (who, which, ways) = (self.who(), self.which(), self.ways());
        SimulatedFault::Cut { who, which, ways, hold: self.random.coin(), lasts: self.some_time() }
    }

    fn refuse(&mut self) -> SimulatedFault {
        SimulatedFault::Refuse { who: self.who(), which: self.which(), lasts: self.some_time() }
    }

    fn reset(&mut self) -> SimulatedFault {
        SimulatedFault::Reset { who: self.who(), which: self.which() }
    }

    fn slow(&mut self) -> SimulatedFault {
        let most = self.random.between(Duration::from_millis(50), self.setup.timings.attempt_timeout());
        SimulatedFault::Slow { who: self.who(), which: self.which(), ways: self.ways(), most, lasts: self.some_time() }
    }

    fn lossy(&mut self) -> SimulatedFault {
        let one_in = 2 + self.random.below(6) as u64;
        SimulatedFault::Lossy { who: self.who(), which: self.which(), one_in, lasts: self.some_time() }
    }

    fn repeat(&mut self) -> SimulatedFault {
        SimulatedFault::Repeat { who: self.who(), which: MemberTarget::All, lasts: self.some_time() * 2 }
    }

    fn fade(&mut self) -> SimulatedFault {
        let ttl = self.ttl();
        let ways = if self.random.once_in(4) { Ways::OnlyTo } else { Ways::OnlyBack };
        SimulatedFault::Fade { ways, slow: ttl / 2, gone: self.random.between(ttl, ttl * 2) }
    }

    fn watch(&mut self) -> SimulatedFault {
        let troubles = [WatchTrouble::Compacted, WatchTrouble::Ends, WatchTrouble::LosesNext, WatchTrouble::Silent];
        SimulatedFault::Watch {
            who: self.somebody(),
            trouble: troubles[self.random.below(4)],
            nth: self.random.below(4),
        }
    }

    fn pause_process(&mut self) -> SimulatedFault {
        SimulatedFault::Machine(self.somebody(), MachineFault::Pause { lasts: self.some_time() })
    }

    fn pause_in_turn(&mut self) -> SimulatedFault {
        let place = if self.random.once_in(3) { PausePoint::BeforeAnything } else { PausePoint::InBetween };
        SimulatedFault::Machine(self.somebody(), MachineFault::PauseInTurn { place, lasts: self.some_time() })
    }

    /// Either too short to be noticed, and covered by a part of the safety margin, or long enough to be noticed.
    fn stop_guest(&mut self) -> SimulatedFault {
        let margin = self.setup.timings.safety_margin();
        let (least, most) = if self.random.coin() {
            (Duration::from_millis(1), margin / 4)
        } else {
            // The machine's own clocks must count that long. The slowest of them counts less than 10 % too little.
            (margin * 10 / 9, self.ttl() * 2)
        };
        SimulatedFault::Machine(self.somebody(), MachineFault::StopGuest { lasts: self.random.between(least, most) })
    }

    fn wall_jump(&mut self) -> SimulatedFault {
        let by = self.random.nanos(Duration::ZERO, self.setup.timings.safety_margin() * 2);
        let by = i64::try_from(by).expect("seconds");
        SimulatedFault::Machine(
            self.somebody(),
            MachineFault::WallJump { by: if self.random.coin() { by } else { -by } },
        )
    }

    fn starve(&mut self) -> SimulatedFault {
        let most = self.random.between(Duration::from_millis(20), Duration::from_millis(800));
        SimulatedFault::Machine(self.somebody(), MachineFault::Starve { most, lasts: self.some_time() })
    }

    fn kill(&mut self) -> SimulatedFault {
        SimulatedFault::Machine(self.somebody(), MachineFault::Kill { rest: self.some_time() })
    }

    fn terminate(&mut self) -> SimulatedFault {
        SimulatedFault::Machine(self.somebody(), MachineFault::Terminate { rest: self.some_time() })
    }

    fn resign(&mut self) -> SimulatedFault {
        let who = if self.random.once_in(4) { self.somebody() } else { CandidateTarget::Leader };
        SimulatedFault::Machine(who, MachineFault::Resign { cooldown: self.some_time() })
    }

    /// The candidate takes part again before its earlier requests are answered.
    fn resign_for_a_moment(&mut self) -> SimulatedFault {
        let attempt = self.setup.timings.attempt_timeout();
        let cooldown = if self.random.coin() { Duration::ZERO } else { self.random.between(Duration::ZERO, attempt) };
        SimulatedFault::Machine(CandidateTarget::Leader, MachineFault::Resign { cooldown })
    }

    /// The same, while the answer to a confirm is under way.
    fn resign_under_confirm(&mut self) -> SimulatedFault {
        let attempt = self.setup.timings.attempt_timeout();
        let cooldown = if self.random.coin() { Duration::ZERO } else { self.random.between(Duration::ZERO, attempt) };
        SimulatedFault::ResignUnderConfirm { cooldown, late: self.random.between(attempt / 20, attempt) }
    }

    /// The answers of one member come as late as they can while the leader still waits for them.
    fn late_answers(&mut self) -> SimulatedFault {
        let attempt = self.setup.timings.attempt_timeout();
        let (which, lasts) = (self.one_member(), self.random.between(attempt / 2, attempt * 4));
        SimulatedFault::Slow { who: CandidateTarget::Leader, which, ways: Ways::OnlyBack, most: attempt, lasts }
    }

    fn renew_credentials(&mut self) -> SimulatedFault {
        SimulatedFault::RenewCredentials { who: self.who() }
    }

    fn etcd_away(&mut self) -> SimulatedFault {
        if self.random.coin() {
            SimulatedFault::Refuse {
                who: CandidateTarget::Everybody,
                which: MemberTarget::All,
                lasts: self.some_time(),
            }
        } else {
            let (ways, hold) = (self.ways(), self.random.coin());
            SimulatedFault::Cut {
                who: CandidateTarget::Everybody,
                which: MemberTarget::All,
                ways,
                hold,
                lasts: self.some_time(),
            }
        }
    }

    fn api_server(&mut self) -> SimulatedFault {
        SimulatedFault::ApiServerAway { lasts: self.some_time() }
    }

    fn stall_disk(&mut self) -> SimulatedFault {
        let ttl = self.ttl();
        let lasts = self.random.between(ttl / 2, ttl * 2);
        SimulatedFault::Member(MemberFault::StallDisk { which: MemberTarget::EtcdLeader, lasts })
    }

    fn stall_under_load(&mut self) -> SimulatedFault {
        let lasts = self.random.between(self.ttl(), self.ttl() * 2);
        let (ways, most) = if self.random.coin() {
            // Messages that leave together arrive before and after the stall.
            (Ways::OnlyTo, self.setup.timings.attempt_timeout() / 2)
        } else {
            // The answer arrives when etcd has another leader.
            (Ways::OnlyBack, Duration::from_millis(5))
        };
        let into = self.random.between(Duration::ZERO, most);
        SimulatedFault::Member(MemberFault::StallUnderLoad { ways, into, lasts })
    }

    fn member(&mut self) -> SimulatedFault {
        let (which, lasts) = (self.one_member(), self.some_time());
        let members = self.setup.cluster.members;
        SimulatedFault::Member(match self.random.below(26) {
            0..3 => MemberFault::Kill { which, rest: lasts },
            3..6 => MemberFault::Stop { which, lasts },
            6..10 => return self.stall_disk(),
            10..14 => MemberFault::Isolate { which, lasts },
            14..16 => MemberFault::Elect,
            16 => MemberFault::Compact,
            17 | 18 => MemberFault::NoSpace { lasts },
            19 | 20 => {
                MemberFault::CutOneWay { from: self.random.below(members), to: self.random.below(members), lasts }
            }
            21 | 22 => {
                let lag = self.random.between(Duration::from_millis(5), Duration::from_secs(1));
                MemberFault::Lag { which, lag, lasts }
            }
            23 | 24 => MemberFault::Replace { member: self.random.below(members), rest: lasts },
            _ if !self.random.once_in(3) => self.restore(),
            _ => {
                // Restoring a store takes so long that no earlier answer is valid any more.
                let down = self.ttl() + self.random.between(Duration::ZERO, self.ttl());
                MemberFault::Wipe { down, restart_after: self.some_time(), to_backup: self.random.coin() }
            }
        })
    }

    /// The backup is old enough to lack something that the leader knows. The store is back before the leader's lease
    /// has ended.
    fn restore(&mut self) -> MemberFault {
        let (ttl, interval) = (self.ttl(), self.setup.timings.keepalive_interval());
        let age = self.random.between(interval, interval * 3 / 2);
        let down = self.random.between(Duration::ZERO, (ttl / 4).min(RESTORED_WITHIN));
        MemberFault::Restore { age, down, restart_after: ttl + self.some_time() }
    }

    fn operator(&mut self) -> SimulatedFault {
        SimulatedFault::Operator(match self.random.below(6) {
            0 | 1 => OperatorFault::DeleteLock,
            2 => OperatorFault::PutOverLock { keep_lease: self.random.coin() },
            3 => OperatorFault::RevokeLease,
            4 => OperatorFault::DeleteCandidate { who: self.somebody() },
            _ => OperatorFault::PutWithoutLease { clear_after: self.some_time() },
        })
    }

    /// An operator starts a candidate with the other layout, and deletes the prefix and `held`. After a wipe, the operator restarts a candidate with the old
    /// epoch, and raises the epoch only later.
    fn add_mistakes(&mut self, plan: &mut Vec<PlannedFault>) {
        let ttl = self.ttl();
        let fault =
            SimulatedFault::Operator(OperatorFault::OtherLayout { lasts: self.random.between(ttl / 4, ttl * 2) });
        let mut mistakes = vec![PlannedFault { at: self.random.nanos(ttl, self.setup.storm / 2), fault }];
        for planned in plan.iter_mut() {
            if let SimulatedFault::Member(MemberFault::Wipe { down, restart_after, .. }) = &mut planned.fault {
                *restart_after += ttl * 2;
                let fault = SimulatedFault::Machine(self.somebody(), MachineFault::Kill { rest: Duration::ZERO });
                mistakes.push(PlannedFault { at: planned.at + self.random.nanos(*down, *down + ttl), fault });
            }
        }
        for fault in [OperatorFault::DeletePrefix, OperatorFault::DeleteHeld].map(SimulatedFault::Operator) {
            mistakes.push(PlannedFault { at: self.random.nanos(ttl, self.setup.storm), fault });
        }
        plan.append(&mut mistakes);
    }

    /// Allows at most one restore in a run, and only if there is time to restart all candidates with a higher epoch.
    fn at_most_one_wipe(&mut self, plan: &mut [PlannedFault], end: u64) {
        let mut wiped = false;
        for planned in plan {
            let SimulatedFault::Member(fault) = planned.fault else { continue };
            if let Some(back_after) = fault.store_is_back_after() {
                if wiped || planned.at + nanos(back_after) + nanos(self.ttl()) > end {
                    planned.fault = SimulatedFault::Member(MemberFault::Compact);
                } else {
                    wiped = true;
                }
            }
        }
    }
}
