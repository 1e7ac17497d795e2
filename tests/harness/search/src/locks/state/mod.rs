//! The state of two processes and their store, and what each step does to it.

mod races;
mod steps;

use std::sync::Arc;
use std::time::Duration;

use bellwether_locks::ExpiryOperation::Move;
use bellwether_locks::FailoverOperation::Rewrite;
use bellwether_locks::{
    Answer, Call, Failure, LockEffect, LockEvent, LockName, LockNotice, LockSettings, Operation, Reply, Request,
    RequestKind, Slot, Space, Ticket, VALID_FOR_MAX, VALID_FOR_MIN, WatchReport,
};
use bellwether_types::ids::{Epoch, Identity, Revision, Term};
use bellwether_types::owner::Owner;
use bellwether_types::records::Stored;
use bellwether_types::time::Instant;
use bellwether_types::timings::{Timings, TimingsRequest};
use models::{ClaimStore, StoreKind};
use simulation::locks::{Outcome, Process, Promise, Right, Rights, Verdict};
use simulation::{MachineClock, Violation, nanos};

use self::races::only_reads;
use super::bounds::{Bound, Left, Order, Sight};
use super::shared::Shared;
use super::step::Step;
use crate::memo::{Memo, Unhashed, hash_of};

/// The process after an event, and its effects.
type Reaction = Result<(Shared<Process>, Arc<[LockEffect]>), Violation>;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct OpenCall {
    call: Shared<Call>,
    stage: Stage,
    /// It can fail, and stay open while time passes.
    is_disturbed: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Stage {
    Sent,
    Landed(Shared<Outcome>),
    /// Its process has given it up, but it can still land.
    Failed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Client {
    Idle,
    /// It has sent its request at this time.
    Waits(Duration),
    Holds(Revision),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Side {
    process: Shared<Process>,
    /// In the order of their subjects, so that the order of sending makes no new state.
    calls: Vec<OpenCall>,
    lease: Duration,
    is_frozen: bool,
    is_watching: bool,
    client: Client,
    owner: Owner,
    name: LockName,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct State {
    now: Duration,
    pub left: Left,
    /// Otherwise the store refuses each place in the line at once. Places give no right, and multiply the orders of calls.
    has_line: bool,
    store: Shared<ClaimStore>,
    replica: Option<Shared<ClaimStore>>,
    sides: [Shared<Side>; 2],
    rights: Shared<Rights>,
    /// The term whose claim an operator has deleted, and when.
    deleted: Option<(Term, Duration)>,
    pub violation: Option<Box<Violation>>,
    /// What has happened in the step that first led here, one bit for each [`Sight`].
    pub seen: Unhashed<u8>,
    /// All states of one search share it.
    memo: Unhashed<Arc<Memo<Reaction>>>,
}

/// The request that waits has a ticket of its own. All others get their reply at once, or are cancelled.
const WAITING: Ticket = Ticket(0);
const AT_ONCE: Ticket = Ticket(1);

/// Only the margin protects the first process from its slow clock.
fn clock(at: usize) -> MachineClock {
    MachineClock::new([-100_000, 0][at])
}

impl Side {
    fn new(bound: &Bound, at: usize) -> Self {
        let lease = Duration::from_secs(bound.leases[at]);
        let request = TimingsRequest {
            lease_ttl: Some(lease),
            // So that each tick has a renewal.
            keepalive_interval: Some(Duration::from_millis(600)),
            attempt_timeout: Some(Duration::from_millis(400)),
            ..TimingsRequest::default()
        };
        let settings = LockSettings {
            identity: Identity::new(["a", "b"][at]),
            epoch: Epoch(0),
            timings: Timings::new(request).expect("the timings fit each lease"),
            store: bound.kind.capabilities(),
            seed: (at as u64 + 1) << 8,
        };
        Self {
            process: Shared::new(Process::new(settings, clock(at).reading(0))),
            calls: Vec::new(),
            lease,
            is_frozen: false,
            is_watching: false,
            client: Client::Idle,
            owner: Owner::parse("none").expect("it is short"),
            name: LockName::parse("n").expect("it is short"),
        }
    }
}

impl State {
    pub fn new(bound: &Bound) -> Self {
        let mut state = Self {
            has_line: matches!(bound.order, Order::Fixed),
            now: Duration::ZERO,
            left: Left::PLENTY,
            store: Shared::new(ClaimStore::new(bound.kind)),
            replica: None,
            sides: [0, 1].map(|at| Shared::new(Side::new(bound, at))),
            rights: Shared::new(Rights::default()),
            deleted: None,
            violation: None,
            seen: Unhashed(0),
            memo: Unhashed(Arc::new(Memo::new())),
        };
        for step in bound.start {
            let mut next = Some(*step);
            while let Some(step) = next {
                state.take(bound.kind, step).expect("no control breaks a promise so early");
                next = (0..2).find(|at| !state.sides[*at].calls.is_empty()).map(|at| Step::Serve(at, 0));
            }
        }
        Self { left: bound.left, seen: Unhashed(0), ..state }
    }

    pub fn take(&mut self, kind: StoreKind, step: Step) -> Verdict {
        self.seen.0 = 0;
        match step {
            Step::Tick => return self.tick(),
            Step::Serve(at, index) => {
                let call = self.sides[at].calls[index].call.clone();
                let outcome = self.apply(&call)?;
                self.end_call(at, index, outcome)?;
            }
            Step::Mislead(at, index) => {
                self.left.faults -= 1;
                let answer = self.store.answer_of_deposed(&self.sides[at].calls[index].call);
                self.end_call(at, index, Ok(answer.expect("the step was offered")))?;
            }
            Step::Disturb(at, index) => self.disturb(at, index),
            Step::Land(at, index) => self.land(at, index)?,
            Step::Answer(at, index) => {
                let Stage::Landed(outcome) = &self.sides[at].calls[index].stage else { unreachable!("not offered") };
                self.end_call(at, index, Outcome::clone(outcome))?;
            }
            Step::Fail(at, index) => self.fail(at, index)?,
            Step::Freeze(at) => {
                self.left.freezes -= 1;
                self.sides[at].edit().is_frozen = true;
            }
            Step::FreezeAndTick(at) => return self.take(kind, Step::Freeze(at)).and_then(|()| self.tick()),
            Step::Thaw(at) => {
                self.sides[at].edit().is_frozen = false;
                self.keep(at, VALID_FOR_MAX)?;
                self.wake(at)?;
            }
            Step::Take(at) => self.begin_owner(at)?,
            Step::Release(at) => {
                self.sides[at].edit().client = Client::Idle;
                self.rights.edit().give_up(&self.sides[at].owner);
                self.ask(at, AT_ONCE, RequestKind::Release)?;
                self.hand_in(at, Some(LockEvent::Cancel(AT_ONCE, self.sides[at].name.clone())))?;
            }
            Step::FallSilent(at) => {
                self.left.faults -= 1;
                self.keep(at, VALID_FOR_MIN)?;
                self.sides[at].edit().client = Client::Idle;
                // The process may release the lock before the next tick.
                self.now += VALID_FOR_MIN * 2;
                (0..2).try_for_each(|at| self.wake(at))?;
            }
            Step::Lag => self.replica = Some(self.store.clone()),
            Step::ChangeServer => self.change_server(kind),
            Step::Revoke => {
                for id in self.store.expired_for_former_leaders(self.store_time()) {
                    self.store.edit().delete_session(id);
                }
            }
            Step::DeleteClaim => self.delete_claim(),
        }
        self.publish()
    }

    fn store_time(&self) -> Instant {
        Instant::from_nanos(nanos(self.now))
    }

    fn tick(&mut self) -> Verdict {
        self.left.ticks -= 1;
        for (at, index) in self.undisturbed().collect::<Vec<_>>() {
            self.disturb(at, index);
        }
        self.now = Duration::from_secs(self.now.as_secs() + 1);
        let now = self.store_time();
        if self.store.next_expiry().is_some_and(|end| end <= now) {
            self.store.edit().expire(now);
        }
        for at in 0..2 {
            self.wake(at)?;
            self.keep(at, VALID_FOR_MAX)?;
        }
        self.publish()
    }

    fn change_server(&mut self, kind: StoreKind) {
        self.left.server_changes -= 1;
        if kind == StoreKind::Etcd {
            let now = self.store_time();
            self.store.edit().elect(now);
        } else {
            let replica = ClaimStore::clone(&self.replica.take().unwrap_or_else(|| self.store.clone()));
            self.store.edit().fail_over(replica);
        }
    }

    fn delete_claim(&mut self) {
        self.left.may_delete = false;
        let (slot, Stored { content: claim, .. }) = self.store.claims().first_key_value().expect("it was offered");
        let (slot, term) = (slot.clone(), Term { epoch: claim.by.epoch, token: claim.token });
        self.deleted = Some((term, self.now));
        self.rights.edit().end(&slot, term);
        self.store.edit().delete_claim(&slot);
    }

    fn apply(&mut self, call: &Call) -> Result<Outcome, Violation> {
        let now = self.store_time();
        let outcome = self.store.edit().apply(now, call);
        if matches!(
            (&call.operation, &outcome),
            (Operation::Failover(Rewrite(..)) | Operation::Expiry(Move(..)), Ok(Answer::Written(_)))
        ) {
            self.see(Sight::Rewrite);
        }
        self.rights.judge_write(&call.operation, &outcome)?;
        Ok(outcome)
    }

    fn disturb(&mut self, at: usize, index: usize) {
        if !std::mem::replace(&mut self.sides[at].edit().calls[index].is_disturbed, true) {
            self.left.faults -= 1;
        }
    }

    fn land(&mut self, at: usize, index: usize) -> Verdict {
        let OpenCall { call, stage, .. } = self.sides[at].calls[index].clone();
        let outcome = self.apply(&call)?;
        if stage == Stage::Failed {
            self.sides[at].edit().calls.remove(index);
            if matches!(outcome, Ok(Answer::Claimed(..))) {
                self.see(Sight::LateClaim);
            }
        } else {
            self.sides[at].edit().calls[index].stage = Stage::Landed(Shared::new(outcome));
        }
        Ok(())
    }

    fn fail(&mut self, at: usize, index: usize) -> Verdict {
        self.disturb(at, index);
        let open = self.sides[at].calls[index].clone();
        if open.stage == Stage::Sent && !only_reads(&open.call.operation) {
            self.sides[at].edit().calls.push(OpenCall { stage: Stage::Failed, ..open });
        }
        self.end_call(at, index, Err(Failure::Unavailable("no answer".into())))
    }

    fn end_call(&mut self, at: usize, index: usize, outcome: Outcome) -> Verdict {
        let call = self.sides[at].edit().calls.remove(index).call;
        self.hand_in(at, Some(LockEvent::Answered(call.subject.clone(), outcome)))?;
        self.keep(at, VALID_FOR_MAX)
    }

    /// Watches report at once. That of a frozen process misses the release.
    fn publish(&mut self) -> Verdict {
        if !self.store.has_reports() {
            return Ok(());
        }
        for report in self.store.edit().take_reports() {
            for at in 0..2 {
                if self.sides[at].is_watching && !self.sides[at].is_frozen {
                    self.hand_in(at, Some(LockEvent::Watch(report.clone())))?;
                }
            }
        }
        Ok(())
    }

    fn wake(&mut self, at: usize) -> Verdict {
        let side = &self.sides[at];
        let is_due =
            !side.is_frozen && side.process.locks.poll_timeout().is_some_and(|due| clock(at).reaches(due) <= self.now);
        if is_due { self.hand_in(at, None) } else { Ok(()) }
    }

    fn begin_owner(&mut self, at: usize) -> Verdict {
        self.left.takes[at] -= 1;
        let side = self.sides[at].edit();
        side.owner = Owner::parse(&format!("{}{}", ["a", "b"][at], self.left.takes[at])).expect("it is short");
        side.client = Client::Waits(self.now);
        self.ask(at, WAITING, RequestKind::Take { of: 1, wait: VALID_FOR_MAX, valid_for: VALID_FOR_MAX })
    }

    fn keep(&mut self, at: usize, valid_for: Duration) -> Verdict {
        match self.sides[at].client {
            Client::Holds(token) if !self.sides[at].is_frozen => {
                self.ask(at, AT_ONCE, RequestKind::Keep { token, valid_for })
            }
            Client::Holds(_) | Client::Idle | Client::Waits(_) => Ok(()),
        }
    }

    fn ask(&mut self, at: usize, ticket: Ticket, kind: RequestKind) -> Verdict {
        let (name, owner) = (self.sides[at].name.clone(), self.sides[at].owner.clone());
        self.hand_in(at, Some(LockEvent::Request(ticket, Request { name, owner, kind, process: None })))
    }

    fn react(&self, at: usize, event: Option<LockEvent>) -> Reaction {
        let (process, now) = (&self.sides[at].process, clock(at).reading(nanos(self.now)));
        self.memo.0.get(hash_of((process, now, &event)), || {
            let mut next = Process::clone(process);
            let effects = next.step(now, event)?;
            // Most requests to keep a lock change nothing, and a copy would take memory.
            Ok((if next == **process { process.clone() } else { Shared::new(next) }, effects.into()))
        })
    }

    fn hand_in(&mut self, at: usize, event: Option<LockEvent>) -> Verdict {
        let (mut watch_begins, mut refused) = (false, None);
        let (process, effects) = self.react(at, event)?;
        self.sides[at].edit().process = process;
        for effect in effects.iter().cloned() {
            let side = self.sides[at].edit();
            match effect {
                LockEffect::Call(Call { subject, operation: Operation::Claim(slot, _), .. })
                    if slot.name.space() == Space::Waiters && !self.has_line =>
                {
                    refused = Some(LockEvent::Answered(subject, Ok(Answer::NoSession)));
                }
                LockEffect::Call(call) => {
                    side.calls.push(OpenCall { call: Shared::new(call), stage: Stage::Sent, is_disturbed: false });
                }
                LockEffect::Reply(ticket, reply) => self.receive(at, ticket, &reply)?,
                LockEffect::Watch => (side.is_watching, watch_begins) = (true, true),
                LockEffect::Unwatch => (side.is_watching, watch_begins) = (false, false),
                LockEffect::Tell(LockNotice::SessionLost(1)) => self.see(Sight::LostLock),
                LockEffect::Tell(LockNotice::ClaimDeleted(_)) => self.see(Sight::DeletedClaim),
                LockEffect::Tell(_) | LockEffect::Exit | LockEffect::ShardReply(..) => {}
            }
        }
        self.sides[at].edit().calls.sort_by_key(|open| (open.stage == Stage::Failed, open.call.subject.clone()));
        let began = watch_begins.then_some(LockEvent::Watch(WatchReport::Began));
        refused.into_iter().chain(began).try_for_each(|event| self.hand_in(at, Some(event)))
    }

    fn receive(&mut self, at: usize, ticket: Ticket, reply: &Reply) -> Verdict {
        let side = self.sides[at].edit();
        let sent = match side.client {
            Client::Waits(sent) if ticket == WAITING => sent,
            Client::Holds(_) => self.now,
            Client::Waits(_) | Client::Idle => return Ok(()),
        };
        let Reply::Granted(grant) = reply else {
            if ticket == WAITING || *reply == Reply::Over {
                side.client = Client::Idle;
            }
            return Ok(());
        };
        side.client = Client::Holds(grant.term.token);
        if let Some((_, deleted)) = self.deleted.filter(|(term, _)| *term == grant.term) {
            let is_in_time = self.now <= clock(at).after(deleted, side.lease);
            return Promise::DeletionNoticed.unless(is_in_time, || format!("the claim was deleted at {deleted:?}"));
        }
        let (slot, owner) = (Slot { name: side.name.clone(), index: grant.index }, side.owner.clone());
        let until = clock(at).after(sent, grant.waited + grant.valid_for);
        if let Some(last) = self.rights.last(&slot).filter(|last| last.owner != owner) {
            self.see(if last.until.is_zero() { Sight::Handover } else { Sight::Takeover });
        }
        self.rights.edit().grant(self.now, slot, Right { owner, term: grant.term, until })
    }

    pub const fn shows(&self, sight: Sight) -> bool {
        self.seen.0 & sight.bit() != 0
    }

    const fn see(&mut self, sight: Sight) {
        self.seen.0 |= sight.bit();
    }
}
