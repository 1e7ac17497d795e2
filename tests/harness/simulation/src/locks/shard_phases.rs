//! What a group must do after the faults.

use std::collections::BTreeSet;
use std::time::Duration;

use bellwether_locks::ExpiryOperation::Move;
use bellwether_locks::FailoverOperation::Rewrite;
use bellwether_locks::{Call, LockNotice, Operation, Space};

use super::machines::Troubles;
use super::phases::{After, Phase, ShardPhase};
use super::plan::FAULTS_LAST;
use super::workers::Worker;
use super::{Promise, Verdict, World};
use crate::Violation;

/// A new member can be delayed for 30 seconds, and the answers of others last for up to ten.
const BALANCE_TIME: Duration = Duration::from_mins(1);
/// The delay of a worker that restarts has begun by then, and the members that it has left behind have ended.
const FLAPS_SETTLE: Duration = Duration::from_secs(25);
/// The other shards of a worker that leaves have moved by then.
const HANG_MAX: Duration = Duration::from_secs(4);

impl World<'_> {
    pub fn leaver(&self) -> usize {
        self.plan.names.len() % self.workers.all.len()
    }

    pub fn flaps(&self, worker: usize) -> bool {
        matches!(self.phase, Phase::Shards(ShardPhase::Flaps(_))) && worker == self.leaver()
    }

    /// Whether the phase gives this worker no share, although it asks.
    pub fn is_sick(&self, worker: usize) -> bool {
        let machine = |worker: usize| self.workers.all[worker].machine;
        matches!(self.phase, Phase::Shards(ShardPhase::Crashes(_) | ShardPhase::Unhealthy))
            && machine(worker) == machine(self.leaver())
    }

    /// How many shards the workers that should get a share have valid answers for.
    fn shards_of_healthy(&self) -> usize {
        let healthy = self.workers.all.iter().enumerate().filter(|(at, _)| self.is_wanted(*at) && !self.is_sick(*at));
        healthy
            .filter_map(|(_, it)| it.life.as_ref())
            .filter(|life| self.now < life.until)
            .map(|life| life.works.len())
            .sum()
    }

    /// Each run ends with one way in which a replica is sick.
    fn begin_sickness(&mut self) -> ShardPhase {
        let Worker { machine, stop_within, .. } = self.workers.all[self.leaver()];
        match self.random.below(4) {
            0 => {
                self.troubles[machine].crashes_until = Duration::MAX;
                ShardPhase::Crashes(None)
            }
            1 => {
                self.troubles[machine].unhealthy_until = Duration::MAX;
                ShardPhase::Unhealthy
            }
            2 if stop_within > Some(HANG_MAX) => ShardPhase::Hangs,
            _ => ShardPhase::Flaps(None),
        }
    }

    fn review_sickness(&mut self, phase: ShardPhase, of: usize, lasted: Duration) -> Result<Option<Phase>, Violation> {
        let (count, moves) = (self.shards_of_healthy(), self.workers.moves);
        let limit = match phase {
            ShardPhase::Hangs => HANG_MAX,
            ShardPhase::Crashes(Some(_)) => Duration::ZERO,
            _ => FLAPS_SETTLE,
        };
        let has_moved = count + usize::from(phase == ShardPhase::Hangs) >= of;
        Promise::HealthyWork
            .unless(has_moved || lasted < limit, || format!("they have {count} of {of} in {phase:?}"))?;
        let is_over = match phase {
            ShardPhase::Crashes(None) => {
                return Ok((lasted > FLAPS_SETTLE).then_some(Phase::Shards(ShardPhase::Crashes(Some(moves)))));
            }
            ShardPhase::Crashes(_) => lasted > Duration::from_secs(10),
            _ => has_moved,
        };
        if is_over {
            self.troubles.fill(Troubles::default());
        }
        Ok(is_over.then_some(Phase::Rest(After::Shards)))
    }

    /// How many valid shards each member has, if they are balanced.
    fn balanced_counts(&self, of: usize) -> Option<Vec<usize>> {
        let members = self.workers.all.iter().enumerate().filter(|(at, _)| self.is_wanted(*at));
        let lives: Vec<_> = members.map(|(_, worker)| worker.life.as_ref()).collect::<Option<_>>()?;
        let valid = lives.iter().filter(|life| self.now < life.until).flat_map(|life| &life.works);
        let owned: BTreeSet<_> = valid.map(|(index, _)| index).collect();
        let counts: Vec<_> = lives.iter().map(|life| life.works.len()).collect();
        let stored = |space| self.store.records().claims().keys().filter(|slot| slot.name.space() == space).count();
        let is_even = counts.iter().max()? - counts.iter().min()? <= 1 && counts.iter().sum::<usize>() == of;
        let is_stored = stored(Space::Members) == lives.len() && stored(Space::Shards) == of;
        (is_even && is_stored && owned.len() == of).then_some(counts)
    }

    pub fn review_shards(&mut self, phase: ShardPhase, lasted: Duration) -> Result<Option<Phase>, Violation> {
        let (of, lease) = (usize::from(self.plan.shards.expect("the run has shards")[0]), self.plan.longest_lease);
        let (counts, moves) = (self.balanced_counts(of), self.workers.moves);
        let is_overdue = counts.is_none() && lasted > BALANCE_TIME + lease * 6;
        Promise::Balance.unless(!is_overdue, || format!("in {phase:?}: {:?}", self.store.records().claims()))?;
        if let ShardPhase::Elects(most)
        | ShardPhase::Leaves(most)
        | ShardPhase::Joins(most)
        | ShardPhase::Flaps(Some(most))
        | ShardPhase::Crashes(Some(most)) = phase
        {
            Promise::FewMoves.unless(moves <= most, || format!("{moves} moves in {phase:?}"))?;
        }
        let next = match (phase, counts) {
            // Until then a call from the time of the faults can land, and a repeated request can keep a member alive.
            (ShardPhase::Heals, Some(_)) if self.now > FAULTS_LAST + lease * 6 + Duration::from_secs(30) => {
                ShardPhase::Settles
            }
            (ShardPhase::Settles, Some(_)) if lasted > Duration::from_secs(1) => ShardPhase::Calm,
            (ShardPhase::Calm | ShardPhase::Elects(_), counts) if lasted > lease => {
                let processes =
                    self.machines.iter().enumerate().filter_map(|(at, it)| Some((at, it.process.as_ref()?)));
                let groups: Vec<_> =
                    processes.flat_map(|(at, it)| it.locks.group_counts(self.reading(at).boot)).collect();
                let is_shown = groups.iter().all(|it| it.unowned == Some(0) && usize::from(it.of) == of);
                Promise::Calm.unless(is_shown && counts.is_some(), || format!("{groups:?}, {counts:?}"))?;
                if phase == ShardPhase::Calm && self.plan.lock.is_in_etcd() {
                    assert!(self.move_leader(), "all members are repaired");
                    ShardPhase::Elects(moves)
                } else if self.has_silent_watch() {
                    ShardPhase::Leaves(usize::MAX)
                } else {
                    ShardPhase::Leaves(moves + counts.unwrap_or_default()[self.leaver()])
                }
            }
            (ShardPhase::Leaves(usize::MAX), Some(_)) => ShardPhase::Joins(usize::MAX),
            (ShardPhase::Leaves(_), Some(counts)) => ShardPhase::Joins(moves + of.div_ceil(counts.len() + 1)),
            (ShardPhase::Joins(_), Some(_)) => self.begin_sickness(),
            (ShardPhase::Crashes(_) | ShardPhase::Unhealthy | ShardPhase::Hangs, _) => {
                return self.review_sickness(phase, of, lasted);
            }
            (ShardPhase::Flaps(None), _) if lasted > FLAPS_SETTLE => ShardPhase::Flaps(Some(moves)),
            (ShardPhase::Flaps(Some(_)), _) if lasted > Duration::from_secs(10) => {
                return Ok(Some(Phase::Rest(After::Shards)));
            }
            _ => return Ok(None),
        };
        Ok(Some(Phase::Shards(next)))
    }

    /// Such a process claims late, so others take its shards first.
    fn has_silent_watch(&self) -> bool {
        self.machines.iter().filter_map(|it| it.watch.as_ref()).any(|watch| watch.is_silent)
    }

    /// To leave out a member that works costs moves.
    pub fn judge_notice(&self, notice: &LockNotice) -> Verdict {
        let all_work =
            matches!(self.phase, Phase::Shards(ShardPhase::Flaps(_) | ShardPhase::Unhealthy | ShardPhase::Hangs));
        let is_wrong = all_work && matches!(notice, LockNotice::MemberStalled(..)) && !self.has_silent_watch();
        Promise::FewMoves.unless(!is_wrong, || format!("{notice:?} in {:?}", self.phase))
    }

    pub fn judge_calm(&self, call: &Call) -> Verdict {
        let writes = match &call.operation {
            // The sweep can delete the lock of a dead process at any time. That is no write of the group.
            Operation::Release(slot, _) => slot.name.group().is_some(),
            operation => matches!(operation, Operation::Claim(..) | Operation::Failover(Rewrite(..))),
        };
        let is_allowed = match self.phase {
            Phase::Shards(ShardPhase::Calm) => !writes && !matches!(call.operation, Operation::Expiry(Move(..))),
            Phase::Shards(ShardPhase::Elects(_)) => !writes,
            Phase::Faults
            | Phase::Turns(_)
            | Phase::Shards(_)
            | Phase::Rest(_)
            | Phase::Contest(_)
            | Phase::Returned(_)
            | Phase::Stops
            | Phase::Over => true,
        };
        Promise::Calm.unless(is_allowed, || format!("{call:?}"))
    }
}
