//! The drivers of the processes: starts, freezes, ends, and the effects.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use bellwether_locks::{LockEffect, LockEvent, LockNotice, LockSettings, SessionId};
use bellwether_types::ids::{Epoch, Identity};

use super::event::Event;
use super::network::Watch;
use super::phases::Phase;
use super::rights::Right;
use super::store::Store;
use super::{Process, Promise, Verdict, World};
use crate::clock::nanos;
use crate::{Control, Lock};

/// Shorter than many answers, so that it limits them.
const GRACE_PERIOD: Duration = Duration::from_secs(3);
/// How long a process lives in a crash loop, and how soon the next one starts. Both are less than the shortest lease.
const CRASH_LOOP: [Duration; 2] = [Duration::from_millis(1500), Duration::from_millis(200)];

#[derive(Default)]
pub(super) struct Machine {
    pub process: Option<Process>,
    /// Tells its process from the earlier ones.
    pub life: u64,
    started: Duration,
    /// What its process was told last.
    is_unhealthy: bool,
    pub frozen_until: Option<Duration>,
    /// When it last thawed. It may then act on answers from long ago.
    pub thawed_at: Duration,
    /// It cannot reach the store until then.
    pub cut_until: Duration,
    /// The member of etcd that its process uses.
    pub member: usize,
    /// Its keep-alives go to a former leader of etcd until then.
    pub misled_until: Duration,
    /// Its moves of claims are lost until then.
    pub moves_lost_until: Duration,
    pub stopping_since: Option<Duration>,
    /// The numbers of the calls that have not ended.
    pub calls: BTreeSet<u64>,
    pub watch: Option<Watch>,
    /// All that its process has tried to open.
    pub sessions: Vec<SessionId>,
    /// The sessions whose claims it has read.
    pub has_seen: BTreeSet<SessionId>,
    /// What has arrived while it was frozen.
    inbox: VecDeque<LockEvent>,
    timeout: Option<Duration>,
}

/// What outlasts the processes of a machine.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Troubles {
    pub crashes_until: Duration,
    pub unhealthy_until: Duration,
}

impl Machine {
    pub fn wakes_at(&self) -> Option<Duration> {
        self.timeout.filter(|_| self.frozen_until.is_none())
    }
}

impl World<'_> {
    pub fn start(&mut self, at: usize) {
        let (plan, life) = (self.plan.machines[at], self.number());
        let (identity, seed) = (Identity::new(&format!("p{at}")), self.random.next_u64());
        let settings = LockSettings {
            identity,
            epoch: Epoch(0),
            timings: plan.timings,
            store: self.plan.kind().capabilities(),
            seed,
        };
        let member = if let Store::Cluster(it) = &self.store { self.random.below(it.options.members) } else { 0 };
        let process = Some(Process::new(settings, self.reading(at)));
        self.machines[at] = Machine { process, life, started: self.now, member, ..Machine::default() };
        self.note(format_args!("p{at} starts"));
        self.begin_clients(at);
        self.connect_workers(at);
    }

    pub fn end_process(&mut self, at: usize) {
        let ended = std::mem::take(&mut self.machines[at]);
        if self.plan.machines[at].is_command {
            self.end_clients(at);
            if self.plan.lock == Lock::File {
                ended.sessions.iter().for_each(|id| self.store.server().records.mark_gone(*id));
            }
        }
        if self.phase != Phase::Stops {
            let time = self.now + self.random.up_to(self.plan.longest_lease);
            let is_in_loop = self.now < self.troubles[at].crashes_until;
            self.schedule(if is_in_loop { self.now + CRASH_LOOP[1] } else { time }, Event::Starts(at));
        }
    }

    pub fn apply_troubles(&mut self, at: usize) -> Verdict {
        let (Troubles { crashes_until, unhealthy_until }, machine) = (self.troubles[at], &mut self.machines[at]);
        if machine.process.is_none() || self.clocks[at].is_stopped() {
            return Ok(());
        }
        let is_unhealthy = self.now < unhealthy_until;
        if self.now < crashes_until && self.now >= machine.started + CRASH_LOOP[0] {
            self.end_process(at);
        } else if std::mem::replace(&mut machine.is_unhealthy, is_unhealthy) != is_unhealthy {
            self.hand_in(at, Some(LockEvent::Health(!is_unhealthy)))?;
        }
        Ok(())
    }

    pub fn stop(&mut self, at: usize) -> Verdict {
        if self.machines[at].stopping_since.is_some() {
            return Ok(());
        }
        self.machines[at].stopping_since = Some(self.now);
        let event = match at % 3 {
            0 => LockEvent::Stop,
            // A job uses all of the drain timeout.
            1 => LockEvent::Drain,
            // The pod is deleted, and its application uses all of the grace period.
            _ => LockEvent::EndBy(self.reading(at).boot.after(GRACE_PERIOD)),
        };
        self.hand_in(at, Some(event))
    }

    pub fn freeze(&mut self, at: usize, until: Duration) {
        if self.machines[at].frozen_until.is_none() {
            self.note(format_args!("p{at} is frozen until {until:.4?}"));
            self.machines[at].frozen_until = Some(until);
            self.schedule(until, Event::Thaws(at));
        }
    }

    pub fn thaw(&mut self, at: usize) -> Verdict {
        let machine = &mut self.machines[at];
        if machine.frozen_until.take_if(|until| *until <= self.now).is_none() {
            return Ok(());
        }
        machine.thawed_at = self.now;
        let inbox = std::mem::take(&mut machine.inbox);
        let stood_still = self.clocks[at].resume(nanos(self.now));
        if self.scenario.control == Some(Control::NoJumpAfterStop) {
            self.clocks[at].wall_jumps(-stood_still.cast_signed());
        }
        self.set_timer(at);
        // A driver may see the timeout or the events first.
        if self.machines[at].timeout.is_some_and(|time| time <= self.now) && self.random.chance(50) {
            self.hand_in(at, None)?;
        }
        inbox.into_iter().try_for_each(|event| self.hand_in(at, Some(event)))
    }

    fn set_timer(&mut self, at: usize) {
        let machine = &mut self.machines[at];
        let due = machine.process.as_ref().and_then(|process| process.locks.poll_timeout());
        machine.timeout = due.map(|due| self.clocks[at].reaches(due));
    }

    /// Puts an event of an application off while its machine stands still. Returns whether it has done so.
    pub fn waits_for_guest(&mut self, at: usize, event: Event) -> bool {
        let resumes = self.machines[at].frozen_until.filter(|_| self.clocks[at].is_stopped());
        resumes.map(|time| self.schedule(time, event)).is_some()
    }

    /// A valid answer that an owner on this machine has.
    pub fn valid_right_on(&self, at: usize) -> Option<&Right> {
        let prefix = format!("p{at}-{}-", self.machines[at].life);
        self.rights.valid(self.now).find(|right| right.owner.as_str().starts_with(&prefix))
    }

    /// Gives a process an event, or else its timeout, and carries out the effects.
    pub fn hand_in(&mut self, at: usize, event: Option<LockEvent>) -> Verdict {
        if self.machines[at].frozen_until.is_some() {
            self.machines[at].inbox.extend(event);
            return Ok(());
        }
        match &event {
            Some(event) => self.note_turn(format_args!("p{at} < {event:?}")),
            None => self.note_turn(format_args!("p{at} < Timeout")),
        }
        let reading = self.reading(at);
        let Some(process) = &mut self.machines[at].process else { return Ok(()) };
        let effects = process.step(reading, event)?;
        self.tally.turns += 1;
        self.tally.digest.note(&(self.now, at, process.locks.counts(), &effects));
        self.set_timer(at);
        for effect in effects {
            self.note_turn(format_args!("p{at} > {effect:?}"));
            match effect {
                LockEffect::Call(call) => self.send(at, call),
                LockEffect::Reply(ticket, reply) => self.receive(ticket, &reply)?,
                LockEffect::ShardReply(ticket, reply) => self.receive_shards(ticket, &reply)?,
                LockEffect::Watch => self.open_watch(at),
                LockEffect::Unwatch => {
                    self.machines[at].watch = None;
                    self.machines[at].inbox.retain(|event| !matches!(event, LockEvent::Watch(_)));
                }
                LockEffect::Tell(notice) => {
                    self.judge_notice(&notice)?;
                    self.count(name_of(&notice));
                    self.note(format_args!("p{at}: {notice:?}"));
                }
                LockEffect::Exit => return self.exit(at),
            }
        }
        Ok(())
    }

    fn exit(&mut self, at: usize) -> Verdict {
        let valid = self.valid_right_on(at);
        let may_exit = valid.is_none() && self.machines[at].stopping_since.is_some();
        Promise::Exits.unless(may_exit, || format!("p{at} exits too early: {valid:?}"))?;
        self.count("exits");
        self.end_process(at);
        Ok(())
    }
}

const fn name_of(notice: &LockNotice) -> &'static str {
    match notice {
        LockNotice::SessionOpened(_) => "sessions opened",
        LockNotice::SessionLost(_) => "sessions lost",
        LockNotice::SessionMoved(_) => "sessions moved",
        LockNotice::PeerEnded(_) => "sessions ended by others",
        LockNotice::NewServer(_) => "waits on a new server",
        LockNotice::Deletion(_) => "waits after a deletion",
        LockNotice::LeaseLimited(_) => "sessions with a limited lease",
        LockNotice::OwnerSilent(_) => "locks of silent owners released",
        LockNotice::ClaimDeleted(_) => "deleted claims noticed",
        LockNotice::NotRewritten(_) => "claims not written again in time",
        LockNotice::MemberSilent(..) => "silent members ended",
        LockNotice::MemberDelayed(..) => "members delayed",
        LockNotice::MemberStalled(..) => "stalled members left out",
        LockNotice::StopOverdue(..) => "overdue stops ended",
        LockNotice::ShardsFailing(..) => "failing shards reported",
        LockNotice::OwnerShared(_) => "overlapping requests refused",
        LockNotice::Failed(_) => "failed calls reported",
    }
}
