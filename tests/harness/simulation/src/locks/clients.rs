//! The applications. Each takes a lock as a new owner, keeps it for a while, and releases it or falls silent.

use std::time::Duration;

use bellwether_locks::{Grant, LockEvent, Reply, Request, RequestKind, Slot, Ticket};
use bellwether_types::ids::{Identity, Revision};
use bellwether_types::owner::Owner;
use bellwether_types::time::Instant;

use super::contest::Wait;
use super::event::Event;
use super::phases::Phase;
use super::{Promise, Right, Verdict, World};
use crate::Violation;
use crate::clock::nanos;

/// The longest `valid_for` that a client asks for.
pub(super) const VALID_FOR_LONGEST: Duration = Duration::from_secs(10);
/// The longest `wait`.
pub(super) const WAIT_LONGEST: Duration = Duration::from_secs(20);

pub(super) struct Client {
    machine: usize,
    task: Option<Task>,
    /// The number of its next [`Event::Acts`].
    plan: u64,
    /// The last name that it has had in [`Phase::Turns`].
    pub had_turn: Option<usize>,
    /// Only in [`Phase::Contest`].
    pub wait: Option<Wait>,
}

/// One use of a lock.
struct Task {
    owner: Owner,
    /// An index of the plan's names.
    name: usize,
    /// The open request, and when it was sent by the machine's clock.
    asked: Option<(Ticket, Instant)>,
    held: Option<Held>,
}

#[derive(Clone, Copy)]
struct Held {
    token: Revision,
    work_ends: Duration,
    /// The end of the last answer.
    until: Duration,
}

impl Client {
    pub const fn on(machine: usize) -> Self {
        Self { machine, task: None, plan: 0, had_turn: None, wait: None }
    }

    pub const fn is_idle(&self) -> bool {
        self.task.is_none()
    }
}

impl World<'_> {
    fn clients_of(&self, at: usize) -> Vec<usize> {
        (0..self.clients.len()).filter(|client| self.clients[*client].machine == at).collect()
    }

    /// The machine has a new process. The owners from before go on until their answers end, and ask no more.
    pub fn begin_clients(&mut self, at: usize) {
        for client in self.clients_of(at) {
            self.rest(client);
        }
    }

    pub fn end_clients(&mut self, at: usize) {
        let prefix = format!("p{at}-");
        let valid = self.rights.valid(self.now).filter(|right| right.owner.as_str().starts_with(&prefix));
        for owner in valid.map(|right| right.owner.clone()).collect::<Vec<_>>() {
            self.rights.give_up(&owner);
        }
    }

    fn act_in(&mut self, client: usize, time: Duration) {
        let plan = self.number();
        self.clients[client].plan = plan;
        self.schedule(self.now + time, Event::Acts(client, plan));
    }

    /// Ends its task. In [`Phase::Turns`] the next one begins at once, which is the hardest case for other waiters.
    fn rest(&mut self, client: usize) {
        (self.clients[client].task, self.clients[client].wait) = (None, None);
        let longest = if self.phase == Phase::Faults { self.random.millis(&[0, 500, 5000]) } else { Duration::ZERO };
        let time = self.random.up_to(longest);
        self.act_in(client, time);
    }

    pub fn act(&mut self, client: usize, plan: u64) -> Verdict {
        let at = self.clients[client].machine;
        if self.clients[client].plan != plan
            || self.machines[at].process.is_none()
            || self.waits_for_guest(at, Event::Acts(client, plan))
        {
            return Ok(());
        }
        let Some(task) = &mut self.clients[client].task else { return self.begin_task(client) };
        let (name, owner, held) = (self.plan.names[task.name].0.clone(), task.owner.clone(), task.held);
        let is_rough = self.phase == Phase::Faults;
        if let Some((ticket, _)) = task.asked {
            if self.random.chance(50) {
                self.rest(client);
                return self.hand_in(at, Some(LockEvent::Cancel(ticket, name)));
            }
        } else if let Some(held) = held.filter(|held| self.now < held.work_ends && is_rough) {
            let kind = RequestKind::Keep { token: held.token, valid_for: self.valid_for() };
            return if self.random.chance(90) { self.ask(client, kind) } else { self.take(client) };
        } else if is_rough && self.random.chance(15) {
            self.rest(client);
            return Ok(());
        } else if held.is_none() && (matches!(self.phase, Phase::Contest(_)) || is_rough && self.random.chance(60)) {
            return self.take(client);
        }
        self.rest(client);
        self.rights.give_up(&owner);
        let ticket = Ticket(self.number());
        self.hand_in(
            at,
            Some(LockEvent::Request(ticket, Request { name, owner, kind: RequestKind::Release, process: None })),
        )
    }

    fn begin_task(&mut self, client: usize) -> Verdict {
        let name = match self.phase {
            Phase::Faults => self.random.below(self.plan.names.len()),
            Phase::Turns(name) => name,
            Phase::Contest(_) => {
                self.clients[client].wait = Some(Wait { since: self.now, missed: 0 });
                0
            }
            Phase::Shards(_) | Phase::Rest(_) | Phase::Returned(_) | Phase::Stops | Phase::Over => return Ok(()),
        };
        let (at, number) = (self.clients[client].machine, self.number());
        let owner = Owner::parse(&format!("p{at}-{}-{number}", self.machines[at].life)).expect("it is short");
        self.clients[client].task = Some(Task { owner, name, asked: None, held: None });
        self.take(client)
    }

    fn valid_for(&mut self) -> Duration {
        self.random.millis(&[50, 1000, 5000, 10_000]).min(VALID_FOR_LONGEST)
    }

    fn take(&mut self, client: usize) -> Verdict {
        let of = self.plan.names[self.clients[client].task.as_ref().expect("it has a task").name].1;
        let is_rough = self.phase == Phase::Faults;
        if let Phase::Contest(_) = self.phase {
            let wait = self.random.millis(&[1000, 5000]);
            return self.ask(client, RequestKind::Take { of, wait, valid_for: VALID_FOR_LONGEST });
        }
        let wait = if is_rough { self.random.millis(&[0, 300, 5000, 20_000]) } else { WAIT_LONGEST };
        if is_rough && self.random.chance(15) {
            let patience = self.random.up_to(wait / 4 + self.plan.latency * 3);
            self.act_in(client, patience);
        }
        let valid_for = self.valid_for();
        self.ask(client, RequestKind::Take { of, wait, valid_for })
    }

    fn ask(&mut self, client: usize, kind: RequestKind) -> Verdict {
        let (ticket, at) = (Ticket(self.number()), self.clients[client].machine);
        let now = self.reading(at).boot;
        let task = self.clients[client].task.as_mut().expect("it has a task");
        task.asked = Some((ticket, now));
        let request =
            Request { name: self.plan.names[task.name].0.clone(), owner: task.owner.clone(), kind, process: None };
        self.hand_in(at, Some(LockEvent::Request(ticket, request)))
    }

    pub fn receive(&mut self, ticket: Ticket, reply: &Reply) -> Verdict {
        let asker = self.clients.iter_mut().enumerate().find_map(|(client, it)| {
            let task = it.task.as_mut()?;
            Some((client, task.asked.take_if(|(open, _)| *open == ticket)?.1, task.held))
        });
        let Some((client, sent, held)) = asker else { return Ok(()) };
        if let Some(held) = held.filter(|held| !self.has_faults && self.now < held.until) {
            let is_kept = matches!(reply, Reply::Granted(grant) if grant.term.token == held.token);
            Promise::HolderKeeps.unless(is_kept, || format!("{ticket:?} gets {reply:?}"))?;
        }
        if let Reply::Held(holder) = reply {
            self.judge_holder(client, holder)?;
        }
        match reply {
            Reply::Granted(grant) => return self.accept(client, sent, *grant),
            Reply::Over => self.rest(client),
            Reply::Held(_) | Reply::Unknown(_) | Reply::Released | Reply::Refused(_) => {
                let pause = self.random.millis(&[20, 300]);
                self.act_in(client, pause);
            }
        }
        Ok(())
    }

    /// The client was told that this replica holds its lock. That may rest on a read of their session that is a moment old.
    fn judge_holder(&self, client: usize, named: &Identity) -> Verdict {
        let Client { machine, task, .. } = &self.clients[client];
        let (name, _) = &self.plan.names[task.as_ref().expect("it has asked").name];
        let (records, moment) = (self.store.records(), self.plan.longest_lease / 2);
        let Some(by) = records.claims().get(&name.slot(0)).map(|claim| &claim.content.by) else { return Ok(()) };
        let age = records.age_of(by.session, Instant::from_nanos(nanos(self.now)));
        let is_dead = by.identity == *named && age.zip(by.lease).is_some_and(|(age, lease)| age > lease + moment);
        let has_just_read = self.now > self.machines[*machine].thawed_at.max(self.claims_returned_at) + moment * 2;
        Promise::DeadHolderNoticed.unless(!(is_dead && has_just_read), || format!("{by:?} was renewed {age:?} ago"))
    }

    fn accept(&mut self, client: usize, sent: Instant, grant: Grant) -> Verdict {
        let Client { machine, task, had_turn, wait, .. } = &mut self.clients[client];
        *wait = None;
        let (at, task) = (*machine, task.as_mut().expect("it has asked"));
        let until = self.clocks[at].reaches(sent.after(grant.waited + grant.valid_for));
        let slot = Slot { name: self.plan.names[task.name].0.clone(), index: grant.index };
        let is_new = task.held.is_none_or(|held| held.token != grant.term.token);
        let work_ends = task.held.map_or_else(|| self.now + self.random.up_to(self.plan.work), |held| held.work_ends);
        task.held = Some(Held { token: grant.term.token, work_ends, until });
        if self.phase == Phase::Turns(task.name) {
            *had_turn = Some(task.name);
        }
        let right = Right { owner: task.owner.clone(), term: grant.term, until };
        if is_new {
            self.note_right(&slot, &right);
        }
        if self.counts_as_right(at, &slot, &right)? {
            self.rights.grant(self.now, slot, right)?;
        }
        self.count(if is_new { "locks taken" } else { "locks kept" });
        let pause = if self.phase == Phase::Faults {
            // One client in twenty asks too late.
            let left = until.saturating_sub(self.now) * if self.random.chance(5) { 2 } else { 1 };
            self.random.up_to(left).min(work_ends.saturating_sub(self.now))
        } else if let Phase::Contest(turn) = self.phase {
            self.judge_turn()?;
            turn
        } else {
            Duration::from_millis(40)
        };
        self.act_in(client, pause);
        Ok(())
    }

    pub fn note_right(&mut self, slot: &Slot, Right { owner, term, until }: &Right) {
        self.note(format_args!("{} has {slot:?}, token {}, until {until:.4?}", owner.as_str(), term.token));
    }

    /// Whether an answer on this machine must exclude other owners. One for a deleted claim need not, but must end soon.
    pub fn counts_as_right(&self, at: usize, slot: &Slot, right: &Right) -> Result<bool, Violation> {
        let Some(deleted) = self.deleted.get(&(slot.clone(), right.term)) else { return Ok(self.now < right.until) };
        let is_in_time = self.now <= self.clocks[at].after(*deleted, self.plan.machines[at].timings.lease_ttl());
        Promise::DeletionNoticed.unless(is_in_time, || format!("{slot:?} was deleted at {deleted:?}"))?;
        Ok(false)
    }
}
