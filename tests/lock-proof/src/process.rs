//! One process with its clock, and the promises that it must keep by itself.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_core::election::{ClockReading, Instant, WallTime};
use bellwether_core::locks::{
    Limits, LockEffect, LockEvent, LockSettings, Locks, Operation, REPLY_TIMEOUT, Reply, ShardReply, ShardWish, Space,
    Subject, Ticket, Wish,
};

use crate::{Promise, Verdict, Violation};

/// The clock of a machine. The sidecar and its clients share it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Clock {
    /// How many of its milliseconds pass in a true second.
    pub rate: u64,
    /// How far its wall clock is ahead at first.
    pub ahead: Duration,
}

impl Clock {
    pub const TRUE: Self = Self { rate: 1000, ahead: Duration::ZERO };
    /// The boot clock at the beginning. Earlier instants must exist, because the core subtracts.
    const UPTIME: u64 = 10_000_000_000_000;

    pub fn read(self, now: Duration) -> ClockReading {
        let passed = u64::try_from(now.as_nanos()).expect("a run is short") * self.rate / 1000;
        let wall = WallTime::from_unix_nanos(1 << 60).after(self.ahead + Duration::from_nanos(passed));
        ClockReading { boot: Instant::from_nanos(Self::UPTIME + passed), wall }
    }

    /// The first true time at which it shows this instant.
    pub fn reaches(self, instant: Instant) -> Duration {
        Duration::from_nanos(instant.nanos().saturating_sub(Self::UPTIME).saturating_mul(1000).div_ceil(self.rate))
    }

    /// The true time at which `time` has passed on this clock since `start`.
    pub fn after(self, start: Duration, time: Duration) -> Duration {
        self.reaches(self.read(start).boot.after(time))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Process {
    pub locks: Locks,
    pub clock: Clock,
    limits: Limits,
    calls: BTreeSet<Subject>,
    /// The open requests, and when their replies are due.
    requests: BTreeMap<Ticket, (Asked, Instant)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Asked {
    Lock(Wish),
    Shards(ShardWish),
}

impl Process {
    pub fn new(settings: LockSettings, clock: Clock) -> Self {
        let limits = settings.store.limits;
        Self { locks: Locks::new(settings), clock, limits, calls: BTreeSet::new(), requests: BTreeMap::new() }
    }

    /// The true time of its next timeout.
    pub fn wakes_at(&self) -> Option<Duration> {
        self.locks.poll_timeout().map(|instant| self.clock.reaches(instant))
    }

    /// Hands in an event, or else the timeout.
    pub fn step(&mut self, now: Duration, event: Option<LockEvent>) -> Result<Vec<LockEffect>, Violation> {
        let reading = self.clock.read(now);
        let is_due = |locks: &Locks| locks.poll_timeout().is_some_and(|at| at <= reading.boot);
        let mut is_only_keep = false;
        if let Some(event) = event {
            if let LockEvent::Request(_, request) = &event {
                is_only_keep = matches!(request.wish, Wish::Keep { .. }) && !is_due(&self.locks);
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
                    Promise::KeepIsLocal.unless(!is_only_keep || is_for_waiter, || format!("{call:?}"))?;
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
                let limit = match request.wish {
                    Wish::Take { wait, .. } => wait + REPLY_TIMEOUT,
                    Wish::Keep { .. } | Wish::Release => REPLY_TIMEOUT,
                };
                self.requests.insert(*ticket, (Asked::Lock(request.wish), now.after(limit)));
            }
            LockEvent::ShardRequest(ticket, request) => {
                let limit = match request.wish {
                    ShardWish::List(wish) => wish.wait + REPLY_TIMEOUT,
                    ShardWish::Leave => Duration::ZERO,
                };
                self.requests.insert(*ticket, (Asked::Shards(request.wish), now.after(limit)));
            }
            LockEvent::Cancel(ticket, _) | LockEvent::CancelShards(ticket, _) => drop(self.requests.remove(ticket)),
            LockEvent::Answered(subject, _) => drop(self.calls.remove(subject)),
            LockEvent::Watch(_) | LockEvent::Stop => {}
        }
    }

    fn judge_reply(&mut self, ticket: Ticket, reply: &Reply) -> Verdict {
        let wish = if let Some((Asked::Lock(wish), _)) = self.requests.remove(&ticket) { Some(wish) } else { None };
        let fits = wish.is_some_and(|wish| match (wish, reply) {
            (Wish::Take { of, valid_for, .. }, Reply::Granted(grant)) => {
                grant.index < of && (Duration::from_millis(1)..=valid_for).contains(&grant.valid_for)
            }
            (Wish::Keep { token, valid_for }, Reply::Granted(grant)) => {
                grant.term.token == token && (Duration::from_millis(1)..=valid_for).contains(&grant.valid_for)
            }
            (Wish::Take { .. }, Reply::Held(_) | Reply::Over)
            | (Wish::Keep { .. }, Reply::Over)
            | (Wish::Release, Reply::Released)
            | (_, Reply::Unknown(_)) => true,
            _ => false,
        });
        Promise::OneReply.unless(fits, || format!("{ticket:?} with {wish:?} gets {reply:?}"))
    }

    fn judge_shard_reply(&mut self, ticket: Ticket, reply: &ShardReply) -> Verdict {
        let asked = self.requests.remove(&ticket).map(|(asked, _)| asked);
        let fits = match (asked, reply) {
            (Some(Asked::Shards(ShardWish::List(wish))), ShardReply::Listed(list)) => {
                list.shards.iter().all(|(index, _)| *index < wish.of)
                    && (Duration::from_millis(1)..=wish.valid_for).contains(&list.valid_for)
            }
            (Some(Asked::Shards(ShardWish::List(wish))), ShardReply::OtherOf(of)) => *of != wish.of,
            (Some(Asked::Shards(ShardWish::List(_))), ShardReply::Unknown(_))
            | (Some(Asked::Shards(_)), ShardReply::Left) => true,
            _ => false,
        };
        Promise::OneReply.unless(fits, || format!("{ticket:?} with {asked:?} gets {reply:?}"))
    }
}
