//! One process, and the promises that it must keep by itself.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_locks::{
    Limits, LockEffect, LockEvent, LockSettings, Locks, Operation, REPLY_TIMEOUT, Reply, RequestKind, ShardReply,
    ShardRequestKind, Space, Subject, Ticket,
};
use bellwether_types::time::{ClockReading, Instant};

use super::{Promise, Verdict};
use crate::Violation;

/// The shipped state machine, and what its driver knows.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Process {
    /// For its counts and its next timeout. Only [`Self::step`] may change it.
    pub locks: Locks,
    limits: Limits,
    /// The [`ClockReading::wall_lead`] at its last step.
    wall_lead: i128,
    calls: BTreeSet<Subject>,
    /// The open requests, and when their replies are due.
    requests: BTreeMap<Ticket, (Asked, Instant)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Asked {
    Lock(RequestKind),
    Shards(ShardRequestKind),
}

impl Process {
    /// A process that starts now.
    pub fn new(settings: LockSettings, now: ClockReading) -> Self {
        let (limits, wall_lead) = (settings.store.limits, now.wall_lead());
        Self { locks: Locks::new(settings), limits, wall_lead, calls: BTreeSet::new(), requests: BTreeMap::new() }
    }

    /// Hands in an event, or else the timeout, and returns the effects.
    ///
    /// # Errors
    /// The promise that this step has broken.
    pub fn step(&mut self, reading: ClockReading, event: Option<LockEvent>) -> Result<Vec<LockEffect>, Violation> {
        let has_jumped = std::mem::replace(&mut self.wall_lead, reading.wall_lead()) < reading.wall_lead();
        let is_due = |locks: &Locks| locks.poll_timeout().is_some_and(|at| at <= reading.boot);
        let mut is_only_keep = false;
        if let Some(event) = event {
            if let LockEvent::Request(_, request) = &event {
                is_only_keep = matches!(request.kind, RequestKind::Keep { .. }) && !is_due(&self.locks);
            }
            self.note(reading.boot, &event);
            self.locks.handle_event(reading, event);
        } else {
            self.locks.handle_timeout(reading);
            Promise::NoSpin.unless(!is_due(&self.locks), || "the timeout is due again at once".into())?;
        }
        let effects: Vec<_> = std::iter::from_fn(|| self.locks.poll_effect()).collect();
        for effect in &effects {
            match effect {
                LockEffect::Call(call) => {
                    // Any event can make a process look at the holders and claims that its waiters depend on.
                    let is_for_waiter = matches!(call.operation, Operation::Read { waits: true, .. })
                        || matches!(call.subject, Subject::Peer(_)) && self.locks.counts().waiting > 0;
                    // It can also be the first to show a jump of the wall clock, which ends the session's right.
                    let is_for_jump = has_jumped && call.subject == Subject::Session;
                    Promise::KeepIsLocal
                        .unless(!is_only_keep || is_for_waiter || is_for_jump, || format!("{call:?}"))?;
                    Promise::FewCalls.unless(self.calls.insert(call.subject.clone()), || format!("second {call:?}"))?;
                }
                LockEffect::Reply(ticket, reply) => self.judge_reply(*ticket, reply)?,
                LockEffect::ShardReply(ticket, reply) => self.judge_shard_reply(*ticket, reply)?,
                LockEffect::Exit => {
                    Promise::OneReply.unless(self.requests.is_empty(), || format!("exit with {:?}", self.requests))?;
                }
                LockEffect::Watch | LockEffect::Unwatch | LockEffect::Tell(_) => {}
            }
        }
        let names = self.calls.iter().filter_map(|it| if let Subject::Name(slot) = it { Some(slot) } else { None });
        let (shards, others): (Vec<_>, Vec<_>) = names.partition(|slot| slot.name.space() == Space::Shards);
        let about_names = others.len() + shards.len().div_ceil(self.limits.shards_per_write);
        Promise::FewCalls.unless(about_names <= self.limits.calls_max, || format!("{:?}", self.calls))?;
        let wake = self.locks.poll_timeout();
        let missed = self.requests.iter().find(|(_, (_, due))| wake.is_none_or(|at| at > reading.boot.max(*due)));
        Promise::OneReply.unless(missed.is_none(), || format!("{missed:?} is open, and the timeout is {wake:?}"))?;
        Ok(effects)
    }

    fn note(&mut self, now: Instant, event: &LockEvent) {
        match event {
            LockEvent::Request(ticket, request) => {
                let limit = match request.kind {
                    RequestKind::Take { wait, .. } => wait + REPLY_TIMEOUT,
                    RequestKind::Keep { .. } | RequestKind::Release => REPLY_TIMEOUT,
                };
                self.requests.insert(*ticket, (Asked::Lock(request.kind), now.after(limit)));
            }
            LockEvent::ShardRequest(ticket, request) => {
                let limit = match &request.kind {
                    ShardRequestKind::List(parameters) => parameters.wait + REPLY_TIMEOUT,
                    ShardRequestKind::Leave => Duration::ZERO,
                };
                self.requests.insert(*ticket, (Asked::Shards(request.kind.clone()), now.after(limit)));
            }
            LockEvent::Cancel(ticket, _) | LockEvent::CancelShards(ticket, _) => drop(self.requests.remove(ticket)),
            LockEvent::Answered(subject, _) => drop(self.calls.remove(subject)),
            LockEvent::Watch(_) | LockEvent::Health(_) | LockEvent::Drain | LockEvent::Stop | LockEvent::EndBy(_) => {}
        }
    }

    fn judge_reply(&mut self, ticket: Ticket, reply: &Reply) -> Verdict {
        let kind = if let Some((Asked::Lock(kind), _)) = self.requests.remove(&ticket) { Some(kind) } else { None };
        let fits = kind.is_some_and(|kind| match (kind, reply) {
            (RequestKind::Take { of, valid_for, .. }, Reply::Granted(grant)) => {
                grant.index < of && (Duration::from_millis(1)..=valid_for).contains(&grant.valid_for)
            }
            (RequestKind::Keep { token, valid_for }, Reply::Granted(grant)) => {
                grant.term.token == token && (Duration::from_millis(1)..=valid_for).contains(&grant.valid_for)
            }
            (RequestKind::Take { .. }, Reply::Held(_) | Reply::Over)
            | (RequestKind::Keep { .. }, Reply::Over)
            | (RequestKind::Release, Reply::Released)
            | (_, Reply::Unknown(_)) => true,
            _ => false,
        });
        Promise::OneReply.unless(fits, || format!("{ticket:?} with {kind:?} gets {reply:?}"))
    }

    fn judge_shard_reply(&mut self, ticket: Ticket, reply: &ShardReply) -> Verdict {
        let asked = self.requests.remove(&ticket).map(|(asked, _)| asked);
        let fits = match (&asked, reply) {
            (Some(Asked::Shards(ShardRequestKind::List(parameters))), ShardReply::Listed(list)) => {
                list.shards.iter().all(|(index, _)| *index < parameters.of)
                    && (Duration::from_millis(1)..=parameters.valid_for).contains(&list.valid_for)
            }
            (Some(Asked::Shards(ShardRequestKind::List(parameters))), ShardReply::OtherOf(of)) => *of != parameters.of,
            (Some(Asked::Shards(ShardRequestKind::List(_))), ShardReply::Unknown(_))
            | (Some(Asked::Shards(_)), ShardReply::Left) => true,
            _ => false,
        };
        Promise::OneReply.unless(fits, || format!("{ticket:?} with {asked:?} gets {reply:?}"))
    }
}
