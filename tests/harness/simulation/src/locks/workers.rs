//! The applications that own shards. During the faults they freeze, crash, stop slowly, fail, and repeat old requests.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_locks::{
    GroupName, ListParameters, ListVersion, LockEvent, ShardList, ShardReply, ShardRequest, ShardRequestKind, Slot,
    Ticket,
};
use bellwether_types::ids::Term;
use bellwether_types::owner::Owner;
use bellwether_types::time::Instant;

use super::event::Event;
use super::phases::{Phase, ShardPhase};
use super::plan::Plan;
use super::{Promise, Right, Verdict, World};
use crate::Violation;
use crate::random::SeededRandom;

/// A worker asks again at once. This much time passes, so that the run goes on.
const AT_ONCE: Duration = Duration::from_millis(1);
/// Longer than each `stop_within`.
const HANG: Duration = Duration::from_secs(20);

pub(super) struct Workers {
    pub group: GroupName,
    pub all: Vec<Worker>,
    /// The `of` of every owner so far.
    ofs: BTreeMap<Owner, u16>,
    /// How many terms have begun.
    pub moves: usize,
}

pub(super) struct Worker {
    pub machine: usize,
    says_stopped: bool,
    /// With it, the worker also sends `busy` and `leaving`.
    pub stop_within: Option<Duration>,
    /// The number of its next [`Event::Works`].
    plan: u64,
    pub life: Option<Life>,
    /// What it has sent in all its lives.
    sent: Vec<ShardRequest>,
}

/// One owner.
pub(super) struct Life {
    owner: Owner,
    of: u16,
    began: Duration,
    /// The open request, and when it was sent by the machine's clock.
    asked: Option<(Ticket, Instant)>,
    seen: Option<ListVersion>,
    stopped: Option<ListVersion>,
    /// The terms of the last answer.
    pub works: BTreeSet<(u16, Term)>,
    /// The end of that answer.
    pub until: Duration,
    /// The terms that an answer has left out, and when their work stops.
    stopping: BTreeMap<(u16, Term), Duration>,
    ended: BTreeSet<(u16, Term)>,
    is_leaving: bool,
}

impl Workers {
    pub fn draw(plan: &Plan, random: &mut SeededRandom) -> Self {
        let mut all = Vec::new();
        for machine in (0..plan.machines.len()).filter(|_| plan.shards.is_some()) {
            for _ in 0..random.pick(&[1, 1, 2, 3]) {
                let says_stopped = random.chance(80);
                let limit = random.millis(&[0, 3000, 12_000]);
                let stop_within = (says_stopped && random.chance(70)).then_some(limit);
                all.push(Worker { machine, says_stopped, stop_within, plan: 0, life: None, sent: Vec::new() });
            }
        }
        Self { group: GroupName::parse("g").expect("it is short"), all, ofs: BTreeMap::new(), moves: 0 }
    }
}

impl World<'_> {
    /// The machine has a new process. Its workers go on with their ids.
    pub fn connect_workers(&mut self, at: usize) {
        for worker in 0..self.workers.all.len() {
            if self.workers.all[worker].machine == at {
                self.workers.all[worker].life.iter_mut().for_each(|life| life.asked = None);
                self.work_in(worker, AT_ONCE);
            }
        }
    }

    fn work_in(&mut self, worker: usize, time: Duration) {
        let plan = self.number();
        self.workers.all[worker].plan = plan;
        self.schedule(self.now + time, Event::Works(worker, plan));
    }

    /// Whether the phase has this worker as a member.
    pub fn is_wanted(&self, worker: usize) -> bool {
        match self.phase {
            Phase::Shards(ShardPhase::Leaves(_) | ShardPhase::Hangs) => worker != self.leaver(),
            Phase::Faults | Phase::Shards(_) => true,
            Phase::Turns(_) | Phase::Rest(_) | Phase::Contest(_) | Phase::Returned(_) | Phase::Stops | Phase::Over => {
                false
            }
        }
    }

    pub fn work(&mut self, worker: usize, plan: u64) -> Verdict {
        let Worker { machine: at, plan: current, life, .. } = &self.workers.all[worker];
        let (Some([of, other_of]), at, is_rough) = (self.plan.shards, *at, self.phase == Phase::Faults) else {
            return Ok(());
        };
        let (is_current, life) = (*current == plan, life.as_ref().map(|life| (life.asked, life.of, life.began)));
        if !is_current || self.machines[at].process.is_none() || self.waits_for_guest(at, Event::Works(worker, plan)) {
            return Ok(());
        }
        let Some((asked, its_of, began)) = life else {
            if self.is_wanted(worker) {
                let of = if is_rough && self.random.chance(40) { other_of } else { of };
                self.begin_life(worker, of);
            }
            self.work_in(worker, if self.is_wanted(worker) { AT_ONCE } else { Duration::from_secs(1) });
            return Ok(());
        };
        if let Some((ticket, _)) = asked {
            self.life(worker).asked = None;
            self.hand_in(at, Some(LockEvent::CancelShards(ticket, self.workers.group.clone())))?;
        }
        let flaps = self.flaps(worker) && self.now >= began + Duration::from_secs(1);
        if !self.is_wanted(worker) || flaps || if is_rough { self.random.chance(6) } else { its_of != of } {
            let leaves = !(is_rough || flaps) || self.random.chance(50);
            if !leaves || flaps || self.workers.all[worker].stop_within.is_none() {
                return self.end_life(worker, leaves);
            }
            self.life(worker).is_leaving = true;
        }
        let life = self.life(worker);
        if life.is_leaving && life.works.is_empty() && life.stopping.is_empty() {
            return self.end_life(worker, true);
        }
        if is_rough && self.random.chance(10) {
            self.repeat_old_request(worker)?;
        }
        self.ask_for_shards(worker)
    }

    fn life(&mut self, worker: usize) -> &mut Life {
        self.workers.all[worker].life.as_mut().expect("it lives")
    }

    fn begin_life(&mut self, worker: usize, of: u16) {
        let owner = Owner::parse(&format!("w{worker}-{}", self.number())).expect("it is short");
        self.workers.ofs.insert(owner.clone(), of);
        self.workers.all[worker].life = Some(Life {
            owner,
            of,
            began: self.now,
            asked: None,
            seen: None,
            stopped: None,
            works: BTreeSet::new(),
            until: self.now,
            stopping: BTreeMap::new(),
            ended: BTreeSet::new(),
            is_leaving: false,
        });
    }

    /// One that does not leave may only be frozen, so its answers stay valid.
    fn end_life(&mut self, worker: usize, leaves: bool) -> Verdict {
        let owner = self.workers.all[worker].life.take().expect("it lives").owner;
        let pause = if self.phase == Phase::Faults { self.random.millis(&[1, 1000, 8000]) } else { AT_ONCE };
        self.work_in(worker, pause);
        if !leaves {
            return Ok(());
        }
        self.rights.give_up(&owner);
        let ticket = Ticket(self.number());
        self.send_request(
            worker,
            ticket,
            ShardRequest { group: self.workers.group.clone(), owner, kind: ShardRequestKind::Leave },
        )
    }

    /// Nobody reads its answer.
    fn repeat_old_request(&mut self, worker: usize) -> Verdict {
        let (ticket, Worker { machine, sent, .. }) = (Ticket(self.number()), &self.workers.all[worker]);
        let Some(old) = sent.iter().rev().nth(self.random.below(8)).cloned() else { return Ok(()) };
        self.hand_in(*machine, Some(LockEvent::ShardRequest(ticket, old)))
    }

    fn ask_for_shards(&mut self, worker: usize) -> Verdict {
        let (now, is_rough, group) = (self.now, self.phase == Phase::Faults, self.workers.group.clone());
        let (ticket, &Worker { says_stopped, stop_within, .. }) = (Ticket(self.number()), &self.workers.all[worker]);
        let fails = is_rough && self.random.chance(20);
        let valid_for = self.random.millis(if is_rough { &[1000, 5000, 10_000] } else { &[5000] });
        let wait = if self.flaps(worker) { Duration::from_millis(500) } else { valid_for };
        let sent = self.reading(self.workers.all[worker].machine).boot;
        let life = self.workers.all[worker].life.as_mut().expect("it lives");
        for ((index, term), _) in life.stopping.extract_if(.., |_, stops| *stops <= now) {
            self.rights.end(&group.shards().slot(index), term);
        }
        if (life.stopping.is_empty() && says_stopped) || stop_within.is_some() {
            life.stopped = life.seen;
        }
        let wait = if life.stopping.is_empty() { wait } else { Duration::ZERO };
        let parameters = ListParameters {
            wait,
            seen: life.seen,
            stopped: life.stopped,
            busy: life.stopping.keys().filter(|_| stop_within.is_some()).map(|(index, _)| *index).collect(),
            stop_within,
            is_leaving: life.is_leaving,
            failing: life.works.iter().filter(|_| fails).map(|(index, _)| *index).collect(),
            ..ListParameters::new(life.of, valid_for)
        };
        let request = ShardRequest { group, owner: life.owner.clone(), kind: ShardRequestKind::List(parameters) };
        life.asked = Some((ticket, sent));
        if is_rough && self.random.chance(5) {
            let patience = self.random.up_to(wait / 4 + self.plan.latency * 3);
            self.work_in(worker, patience);
        }
        self.send_request(worker, ticket, request)
    }

    fn send_request(&mut self, worker: usize, ticket: Ticket, request: ShardRequest) -> Verdict {
        self.workers.all[worker].sent.push(request.clone());
        self.hand_in(self.workers.all[worker].machine, Some(LockEvent::ShardRequest(ticket, request)))
    }

    pub fn receive_shards(&mut self, ticket: Ticket, reply: &ShardReply) -> Verdict {
        let asker =
            self.workers.all.iter_mut().enumerate().find_map(|(worker, it)| {
                Some((worker, it.life.as_mut()?.asked.take_if(|(open, _)| *open == ticket)?.1))
            });
        let Some((worker, sent)) = asker else { return Ok(()) };
        let pause = match reply {
            ShardReply::Listed(list) => self.accept_shards(worker, sent, list)?,
            ShardReply::OtherOf(_) => {
                self.count("other values of `of` refused");
                Duration::from_millis(100) + self.random.up_to(Duration::from_secs(1))
            }
            ShardReply::Left | ShardReply::Unknown(_) | ShardReply::Refused(_) => self.random.millis(&[20, 300]),
        };
        self.work_in(worker, pause);
        Ok(())
    }

    /// Returns the time until its next request.
    fn accept_shards(&mut self, worker: usize, sent: Instant, list: &ShardList) -> Result<Duration, Violation> {
        let (now, is_rough) = (self.now, self.phase == Phase::Faults);
        let &Worker { machine, stop_within, .. } = &self.workers.all[worker];
        let end_of = |valid_for| self.clocks[machine].reaches(sent.after(list.waited + valid_for));
        let (until, term) = (end_of(list.valid_for), |token| Term { epoch: list.epoch, token });
        let stopping: Vec<_> =
            list.stopping.iter().map(|it| (it.index, term(it.token), end_of(it.valid_for))).collect();
        let times_to_stop =
            [(); 2].map(|()| self.random.millis(if is_rough { &[0, 50, 700, 20_000] } else { &[0, 50] }));
        let is_calm = matches!(self.phase, Phase::Shards(phase) if phase != ShardPhase::Heals) && !self.is_sick(worker);
        let hangs = self.phase == Phase::Shards(ShardPhase::Hangs) && worker == self.leaver();
        let works: BTreeSet<_> = list.shards.iter().map(|&(index, token)| (index, term(token))).collect();
        let life = self.life(worker);
        Promise::HolderKeeps
            .unless(!is_calm || life.works.is_empty() || now < life.until, || format!("{list:?} is late"))?;
        Promise::TermsGrow
            .unless(works.is_disjoint(&life.ended), || format!("{list:?} has a term that was left out"))?;
        for left_out in life.works.difference(&works) {
            let time =
                if hangs && life.stopping.is_empty() { HANG } else { times_to_stop[usize::from(left_out.0 % 2)] };
            let stops = now + time;
            life.stopping.insert(*left_out, if stop_within.is_some() { stops } else { stops.min(life.until) });
            life.ended.insert(*left_out);
        }
        let new = &works - &life.works;
        (life.works, life.until, life.seen) = (works.clone(), until, Some(list.version));
        let (owner, stops) = (life.owner.clone(), life.stopping.values().min().copied());
        let busy: Vec<_> =
            stopping.into_iter().filter(|(index, term, _)| life.stopping.contains_key(&(*index, *term))).collect();
        for (index, term, until) in busy {
            self.count("answers for shards that stop");
            self.judge_shard(
                worker,
                self.workers.group.shards().slot(index),
                Right { owner: owner.clone(), term, until },
            )?;
        }
        self.workers.moves += new.len();
        for (index, term) in works {
            let (slot, right) = (self.workers.group.shards().slot(index), Right { owner: owner.clone(), term, until });
            if new.contains(&(index, term)) {
                self.note_right(&slot, &right);
            }
            self.judge_shard(worker, slot, right)?;
        }
        Ok(if is_rough && self.random.chance(5) {
            self.count("frozen workers");
            self.random.up_to(list.valid_for * 2)
        } else {
            stops.map_or(AT_ONCE, |at| at.saturating_sub(now).min(list.valid_for / 4).max(AT_ONCE))
        })
    }

    fn judge_shard(&mut self, worker: usize, slot: Slot, right: Right) -> Verdict {
        if !self.counts_as_right(self.workers.all[worker].machine, &slot, &right)? {
            return Ok(());
        }
        let ofs = &self.workers.ofs;
        let other =
            self.rights.valid(self.now).find(|it| ofs.get(&it.owner).is_some_and(|of| *of != ofs[&right.owner]));
        Promise::OneOf.unless(other.is_none(), || format!("{slot:?} goes to {right:?} beside {other:?}"))?;
        self.rights.grant(self.now, slot, right)
    }
}
