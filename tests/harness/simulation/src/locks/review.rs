//! The order of a run, and what must have happened at the end of each phase.

use std::time::Duration;

use bellwether_locks::SessionId;

use super::clients::{Client, VALID_FOR_LONGEST, WAIT_LONGEST};
use super::event::Event;
use super::phases::{After, Phase, ShardPhase};
use super::plan::FAULTS_LAST;
use super::{Promise, Verdict, World};

const REVIEW_INTERVAL: Duration = Duration::from_millis(250);
/// A process looks for the records of dead processes only now and then.
const SWEEP_TIME: Duration = Duration::from_mins(5);

impl World<'_> {
    pub fn review(&mut self) -> Verdict {
        self.schedule(self.now + REVIEW_INTERVAL, Event::Review);
        (0..self.machines.len()).try_for_each(|at| self.apply_troubles(at))?;
        let (lasted, lease) = (self.now - self.phase_began, self.plan.longest_lease);
        let next = match self.phase {
            Phase::Faults if lasted < FAULTS_LAST => None,
            Phase::Faults => Some(self.plan.shards.map_or(Phase::Turns(0), |_| Phase::Shards(ShardPhase::Heals))),
            Phase::Shards(phase) => self.review_shards(phase, lasted)?,
            Phase::Turns(name) => {
                // A stop, a wait on a new server and the end of a dead session can follow each other.
                let limit = self.healed_at() + WAIT_LONGEST + VALID_FOR_LONGEST + lease * 4;
                let waiting = self.clients.iter().position(|client| client.had_turn != Some(name));
                let what = || format!("client {waiting:?} has not had n{name} in {lasted:?}");
                Promise::Turns.unless(waiting.is_none() || self.now < limit, what)?;
                // More names would only repeat the same.
                let is_last = name + 1 == self.plan.names.len().min(3);
                waiting.is_none().then_some(if is_last { Phase::Rest(After::Turns) } else { Phase::Turns(name + 1) })
            }
            Phase::Contest(turn) => (lasted > self.contest_lasts(turn)).then_some(Phase::Rest(After::Contest)),
            Phase::Returned(token) => {
                let claim = self.store.records().claims().values().find(|claim| claim.content.token == token);
                Promise::ReturnedClaimEnds.unless(claim.is_none() || lasted < lease, || format!("{claim:?}"))?;
                claim.is_none().then_some(Phase::Stops)
            }
            Phase::Rest(after) => {
                let is_live = |id: &SessionId| self.machines.iter().any(|it| it.sessions.last() == Some(id));
                let is_clean =
                    self.store.records().claims().is_empty() && self.store.records().sessions().keys().all(is_live);
                Promise::NothingLeft
                    .unless(is_clean || lasted < SWEEP_TIME, || format!("{:?}", self.store.records()))?;
                // Until then a call from the time of the faults can still land.
                let is_quiet = self.now > FAULTS_LAST + lease * 4 && self.clients.iter().all(Client::is_idle);
                let all_run = self.machines.iter().all(|it| it.process.is_some() && it.stopping_since.is_none());
                (is_clean && is_quiet && all_run).then(|| self.after_rest(after))
            }
            Phase::Stops => self.machines.iter().all(|it| it.process.is_none()).then_some(Phase::Over),
            Phase::Over => None,
        };
        self.judge_stops()?;
        next.map_or(Ok(()), |next| self.begin(next))
    }

    fn after_rest(&mut self, after: After) -> Phase {
        match after {
            After::Turns => Phase::Contest(self.random.millis(&[40, 300, 2000])),
            After::Contest | After::Shards => self.undo_release().map_or(Phase::Stops, Phase::Returned),
        }
    }

    fn judge_stops(&self) -> Verdict {
        // During the faults a process can be frozen again and again.
        let (lease, healed) = (self.plan.longest_lease, FAULTS_LAST + self.plan.longest_lease * 3);
        let is_overdue = |since: Duration| self.now > since.max(healed) + VALID_FOR_LONGEST + lease;
        let overdue = self.machines.iter().position(|machine| machine.stopping_since.is_some_and(is_overdue));
        Promise::Exits.unless(overdue.is_none(), || format!("process {overdue:?} does not exit"))
    }

    fn begin(&mut self, phase: Phase) -> Verdict {
        self.note(format_args!("PHASE {phase:?}"));
        (self.phase, self.phase_began) = (phase, self.now);
        match phase {
            Phase::Stops => (0..self.machines.len()).try_for_each(|at| self.stop(at)),
            Phase::Over => {
                let is_empty = self.store.records().claims().is_empty() && self.store.records().sessions().is_empty();
                Promise::NothingLeft.unless(is_empty, || format!("after all exits: {:?}", self.store.records()))
            }
            Phase::Contest(_) => {
                self.begin_contest();
                Ok(())
            }
            Phase::Faults | Phase::Turns(_) | Phase::Shards(_) | Phase::Rest(_) | Phase::Returned(_) => Ok(()),
        }
    }
}
