//! The interface between leadership and the lock. Leadership does not know how a lock is won, kept and lost. The lock
//! knows no details of answers, work, labels and the application.
//!
//! Leadership tells the lock what it wants with a [`DesiredState`]. The lock reports what happened with a [`LockUpdate`].

use std::collections::VecDeque;
use std::time::Duration;

use super::heartbeat::{NamedDeputy, Peer};
use super::readiness::Readiness;
use super::reason::Reason;
use super::succession::{HandoverRefusal, Standby, Successor};
use crate::ids::{DeputyId, Identity, Priority, Revision, Term};
use crate::protections::Protection;
use crate::time::{Instant, Until};

/// What leadership wants from the lock.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own, and all combinations occur")]
pub(super) struct DesiredState {
    pub(super) task: LockTask,
    /// Clients may still rely on answers that were given as leader.
    pub(super) responses_are_valid: bool,
    /// Work that was started as leader is still running. A standby must not claim the lock meanwhile.
    pub(super) work_is_running: bool,
    /// The candidate that is to lead after this one.
    pub(super) successor: Option<Successor>,
    /// Whether a leader wants to be told the standbys.
    pub(super) search: Search,
    /// What to tell the other candidates about the pod.
    pub(super) readiness: Readiness,
    /// Tell them that this standby has a worker, and can take over from a leader that has none.
    pub(super) has_worker: bool,
    /// Show them no priority, because this candidate's command has failed recently.
    pub(super) hides_priority: bool,
    /// The pod is being deleted, so this candidate will not claim the lock again.
    pub(super) is_pod_deleted: bool,
    /// It is not known yet whether this candidate may join, so its start is not over.
    pub(super) is_lock_check_pending: bool,
    /// What the heartbeat wants. Leadership leaves it empty.
    pub(super) deputy: DeputyDesiredState,
}

/// What the heartbeat wants from the lock.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct DeputyDesiredState {
    /// See [`LeaderDeadlines::promised`].
    pub(super) promised: Option<Until>,
    pub(super) naming: Naming,
    pub(super) task: DeputyTask,
    /// The leader must find out whether the store responds to it. So it reads at this instant, unless a request that
    /// was sent from then on has had a response.
    pub(super) tests_store_at: Option<Instant>,
}

/// Which deputy the writes of a leader name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Naming {
    #[default]
    Nobody,
    Name(NamedDeputy),
    /// Nobody, and the lock must prove that at once, because an earlier write may have named a deputy or may still do so.
    Dismiss,
}

impl Naming {
    pub(super) const fn deputy(&self) -> Option<&NamedDeputy> {
        if let Self::Name(deputy) = self { Some(deputy) } else { None }
    }
}

/// What the lock must do for a standby's side of the heartbeat.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum DeputyTask {
    #[default]
    None,
    /// A connection to the leader ended at this instant. Read its `peer` again, unless a watch shows that.
    Find { from: Instant },
    /// Read once at this instant or later, to find out which deputy the lock names.
    Check { from: Instant },
    /// Release each version of the lock that names this deputy.
    Release(DeputyId),
}

/// What the lock shows to a standby's side of the heartbeat.
#[derive(Clone, Debug)]
pub(super) enum SeenHolder {
    /// The lock has not been read, or it is an old record.
    Unknown,
    NoOtherLeader,
    Leader(SeenLeader),
}

/// The term of another candidate.
#[derive(Clone, Debug)]
pub(super) struct SeenLeader {
    pub(super) identity: Identity,
    pub(super) token: Revision,
    pub(super) peer: Option<Peer>,
    pub(super) deputy: Option<NamedDeputy>,
    /// This is no older than a read that was sent at this instant.
    pub(super) read_sent: Instant,
    /// This standby is among the few that claim first.
    pub(super) is_at_front: bool,
}

/// How much a leader wants to know about the standbys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Search {
    None,
    /// What the lock reads anyway.
    Passive,
    /// The lock must read them again and again.
    Active,
    /// The same, also if it can tell nothing about them but that they wait.
    AnyStandby,
}

/// What the lock must do now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LockTask {
    /// Only find out which candidate leads.
    Watch,
    /// Resume the term of an earlier process if possible. Otherwise only find out which candidate leads.
    Resume,
    /// Wait for the lock, and claim it when it is free.
    Contend {
        /// During a cool-down: let other candidates claim first until this instant.
        not_before: Option<Instant>,
    },
    /// Keep the lock and the right to lead. The drain of a planned stop needs both, too.
    Lead,
    /// The right to lead has ended. Find out at once whether the lock is still held.
    Regain,
    /// This candidate does not lead any more. Keep the lock until its answers, its work and its label are settled.
    Keep,
    /// Release the lock.
    Release {
        /// The process ends, so stop being a candidate as well.
        leave: bool,
    },
}

impl LockTask {
    pub(super) const fn is_standing_down(self) -> bool {
        match self {
            Self::Keep | Self::Release { .. } => true,
            Self::Watch | Self::Resume | Self::Contend { .. } | Self::Lead | Self::Regain => false,
        }
    }
}

/// What happened to the lock.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum LockUpdate {
    /// The start is over: the state of the lock is known. The reason says whether this candidate waits for the lock.
    Ready(Reason),
    /// The lock tries to resume the term of an earlier process, whose answers are valid for at most this long.
    Resuming { validity: Duration },
    /// The cool-down is over, because this candidate holds the lock or may enter the queue again. Whether it may lead
    /// is not known yet.
    CoolDownEnded,
    /// This candidate now leads this term, for this reason.
    Won { term: Term, deadlines: LeaderDeadlines, reason: Reason },
    /// The right to lead now ends later or earlier than before.
    DeadlinesChanged(LeaderDeadlines),
    /// After [`LockTask::Regain`]: the lock was held all the time. The promise may still be missing.
    Regained(LeaderDeadlines),
    /// The lock is lost.
    Lost(Reason),
    /// If this candidate leads, it must resign and let others lead for a while.
    MustResign(Reason),
    /// The standbys that can lead, in the order of their registration. Only a leader is told.
    Standbys(Vec<Standby>),
    /// After [`Successor::Proposed`]: the store has answered, and that candidate has not accepted yet.
    SuccessorInvited,
    /// After [`Successor::Proposed`]: whether that candidate can lead next.
    SuccessorChecked(Result<(), HandoverRefusal>),
    /// For the heartbeat: the lock is still held, and names this deputy. No write that was sent so far can make it name
    /// another one.
    Named(Option<DeputyId>),
    /// [`LockTask::Release`] is done: the lock is released, or it will expire.
    Released,
}

/// The right to lead, with its end.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct LeaderDeadlines {
    /// The end according to the last renewal.
    pub(super) until: Until,
    /// A possibly earlier end, set when the keep-alive stream has closed.
    pub(super) reconnect_by: Option<Instant>,
    /// While the lock may name a deputy: the end according to its last promise.
    pub(super) promised: Option<Until>,
}

impl LeaderDeadlines {
    /// The instant from which this candidate must not act as leader. The reconnect window does not apply with a promise,
    /// which shows that the leader is not cut off.
    pub(super) fn earliest(&self) -> Until {
        match self.promised {
            Some(promised) if Protection::PromiseAlone.is_off() => promised,
            Some(promised) => self.until.and(promised),
            None => self.reconnect_by.map_or(self.until, |bound| self.until.at_most(bound)),
        }
    }
}

/// What the lock has last told leadership about this candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LockStatus {
    /// Nothing yet: the candidate is starting.
    Unknown,
    /// It does not hold the lock, or must not lead with it.
    NoTerm,
    /// It leads this term, or led it and has neither lost nor released the lock yet.
    Holding(Term),
}

/// The lock's side of the interface.
#[derive(Clone, Debug)]
pub(super) struct LeadershipLink {
    pub(super) desired: DesiredState,
    pub(super) status: LockStatus,
    updates: VecDeque<LockUpdate>,
    /// The right to lead that leadership was last told.
    reported: Option<LeaderDeadlines>,
}

impl LeadershipLink {
    pub(super) const fn new(desired: DesiredState) -> Self {
        Self { desired, status: LockStatus::Unknown, updates: VecDeque::new(), reported: None }
    }

    /// The next update for leadership. `deadlines` is the current right to lead, if there is one.
    pub(super) fn poll(&mut self, deadlines: Option<LeaderDeadlines>) -> Option<LockUpdate> {
        if let Some(update) = self.updates.pop_front() {
            return Some(update);
        }
        let (LockStatus::Holding(_), Some(deadlines)) = (self.status, deadlines) else { return None };
        let deadlines = self.limit(deadlines);
        (self.reported.replace(deadlines) != Some(deadlines)).then_some(LockUpdate::DeadlinesChanged(deadlines))
    }

    /// The right that a renewal gives, limited by the deputy's promise.
    pub(super) const fn limit(&self, deadlines: LeaderDeadlines) -> LeaderDeadlines {
        LeaderDeadlines { promised: self.desired.deputy.promised, ..deadlines }
    }

    pub(super) fn notify(&mut self, update: LockUpdate) {
        self.updates.push_back(update);
    }

    /// Ends the start: the state of the lock is known.
    pub(super) fn report_ready(&mut self, reason: Reason) {
        self.status = LockStatus::NoTerm;
        self.notify(LockUpdate::Ready(reason));
    }

    pub(super) fn win(&mut self, term: Term, deadlines: LeaderDeadlines, reason: Reason) {
        self.status = LockStatus::Holding(term);
        self.desired.deputy = DeputyDesiredState::default();
        self.reported = Some(deadlines);
        self.notify(LockUpdate::Won { term, deadlines, reason });
    }

    /// A renewal has shown that the lock was held all the time, although `until` had passed.
    pub(super) fn regain(&mut self, deadlines: LeaderDeadlines) {
        let deadlines = self.limit(deadlines);
        self.reported = Some(deadlines);
        self.notify(LockUpdate::Regained(deadlines));
    }

    pub(super) fn lose(&mut self, reason: Reason) {
        self.status = LockStatus::NoTerm;
        self.reported = None;
        self.notify(LockUpdate::Lost(reason));
    }

    /// The lock is released, or it will expire.
    pub(super) fn report_released(&mut self) {
        if !self.is_leaving() {
            self.status = LockStatus::NoTerm;
        }
        self.reported = None;
        self.notify(LockUpdate::Released);
    }

    /// Ends the cool-down. Whether this candidate may lead is decided separately.
    pub(super) fn end_cool_down(&mut self) {
        if let LockTask::Contend { not_before } = &mut self.desired.task {
            *not_before = None;
        }
        self.notify(LockUpdate::CoolDownEnded);
    }

    /// The earliest instant for a claim, unless no other candidate wants the lock.
    pub(super) const fn not_before(&self) -> Option<Instant> {
        match self.desired.task {
            LockTask::Contend { not_before } => not_before,
            LockTask::Watch
            | LockTask::Resume
            | LockTask::Lead
            | LockTask::Regain
            | LockTask::Keep
            | LockTask::Release { .. } => None,
        }
    }

    /// The priority that this candidate shows to the others. During a cool-down it is 0, or a leader with
    /// `--prefer-after` would undo the resignation.
    pub(super) const fn shown_priority(&self, configured: Priority) -> Priority {
        if self.not_before().is_some() || self.desired.hides_priority { Priority(0) } else { configured }
    }

    pub(super) const fn proposed_successor(&self) -> Option<&Identity> {
        if let Some(Successor::Proposed(identity)) = &self.desired.successor { Some(identity) } else { None }
    }

    pub(super) const fn named_successor(&self) -> Option<&Identity> {
        if let Some(Successor::Named(identity)) = &self.desired.successor { Some(identity) } else { None }
    }

    /// Whether clients or work may act on a term of this candidate, even if it has lost that term.
    pub(super) fn is_relied_on(&self) -> bool {
        let DesiredState { task, responses_are_valid, work_is_running, .. } = self.desired;
        responses_are_valid || work_is_running || task == LockTask::Keep || self.leading_term().is_some()
    }

    /// Whether the process ends.
    pub(super) fn is_leaving(&self) -> bool {
        self.desired.task == LockTask::Release { leave: true }
    }

    /// Whether the state of the lock is not known yet.
    pub(super) fn is_starting(&self) -> bool {
        self.status == LockStatus::Unknown && !self.desired.task.is_standing_down()
    }

    /// Whether it is a standby or an observer.
    pub(super) fn is_standing_by(&self) -> bool {
        self.status == LockStatus::NoTerm && !self.desired.task.is_standing_down()
    }

    /// Whether it is starting, a standby or an observer.
    pub(super) fn is_follower(&self) -> bool {
        self.is_starting() || self.is_standing_by()
    }

    /// Whether its right to lead has ended, and it is not known yet whether it still holds the lock.
    pub(super) fn is_in_jeopardy(&self) -> bool {
        self.term().is_some() && self.desired.task == LockTask::Regain
    }

    /// The term that it leads, or may lead again after jeopardy.
    pub(super) fn term(&self) -> Option<Term> {
        match self.status {
            LockStatus::Holding(term) if !self.desired.task.is_standing_down() => Some(term),
            LockStatus::Holding(_) | LockStatus::Unknown | LockStatus::NoTerm => None,
        }
    }

    /// The term that it leads now.
    pub(super) fn leading_term(&self) -> Option<Term> {
        self.term().filter(|_| !self.is_in_jeopardy())
    }
}
