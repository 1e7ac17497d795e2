//! The interface between leadership and the lock. Leadership does not know how a lock is acquired, renewed and lost.
//! The lock knows no details of `/leader`, the work, the pod's label and the application.
//!
//! Leadership tells the lock what it wants in a [`DesiredState`]. The lock reports what happened in a [`LockUpdate`].

use std::collections::VecDeque;
use std::time::Duration;

use bellwether_types::ids::{DeputyId, Identity, Priority, Revision, Term};
use bellwether_types::protections::Sabotage;
use bellwether_types::response_time::ResponseTime;
use bellwether_types::time::{ClockReading, Instant, Until};

use super::heartbeat::{NamedDeputy, Peer};
use super::readiness::Readiness;
use super::reason::Reason;
use super::succession::{HandoverRefusal, Standby, Successor};

/// The shortest attempt timeout while a deputy's promise runs out. The connection may lead to a server that was lost
/// with the deputy, and the default promise leaves time for one more.
const URGENT_TIMEOUT: Duration = Duration::from_secs(1);

/// What leadership wants from the lock.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own, and all combinations occur")]
pub(super) struct DesiredState {
    pub(super) task: LockTask,
    /// Whether 200 responses of `/leader` may still be valid, so that clients may rely on them.
    pub(super) responses_are_valid: bool,
    /// Whether a command or hook of one of this candidate's terms still runs. A standby must not claim meanwhile.
    pub(super) work_is_running: bool,
    /// In a switchover, the candidate that is to lead after this one.
    pub(super) successor: Option<Successor>,
    /// How actively the lock must look for standbys to which this leader could hand over.
    pub(super) search: StandbySearch,
    /// What to tell the other candidates about this candidate's pod.
    pub(super) readiness: Readiness,
    /// Whether to tell the other candidates that this standby has a worker, and can replace a leader that has none.
    pub(super) has_worker: bool,
    /// Whether to show the other candidates the priority 0, because this candidate's command has failed recently.
    pub(super) hides_priority: bool,
    /// Whether the pod is being deleted, in which case this candidate will not claim the lock again.
    pub(super) is_pod_deleted: bool,
    /// Whether the search for pods that use another lock has no result yet. Until it has, this candidate is starting.
    pub(super) is_lock_check_pending: bool,
    /// What the heartbeat wants from the lock. Leadership leaves this field empty, and the candidate fills it in.
    pub(super) deputy: DeputyDesiredState,
}

/// What the heartbeat between a leader and its deputy wants from the lock.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct DeputyDesiredState {
    /// The end of leadership according to the deputy's last promise. See [`LeaderDeadlines::promised`].
    pub(super) promised: Option<Until>,
    pub(super) naming: Naming,
    pub(super) task: StandbyLockTask,
    /// When the leader must send a read to find out whether it still reaches the store. The read is not needed if a
    /// request that was sent at or after this instant has had a response.
    pub(super) tests_store_at: Option<Instant>,
    /// From this instant on, the leader cannot count on another promise.
    pub(super) silent_from: Option<Instant>,
}

impl DeputyDesiredState {
    /// Whether the deputy's last promise runs out, so that the leader stops unless the store responds soon.
    pub(super) fn is_urgent(&self, now: ClockReading) -> bool {
        self.silent_from.is_some_and(|at| now.boot >= at) && self.promised.is_some_and(|promised| !promised.passed(now))
    }

    /// After which time the adapter tries another connection for a request that is sent now.
    pub(super) fn timeout_at(&self, now: ClockReading, usual: Duration, response_time: ResponseTime) -> Duration {
        let Some(promised) = self.promised.filter(|_| self.is_urgent(now)) else { return usual };
        // A late response counts for four timeouts, and is useful until the promise ends.
        usual.min(URGENT_TIMEOUT.max(promised.remaining(now) / 4).max(response_time.expected_max()))
    }
}

/// Which writes about its deputy a leader may try.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DeputyWrites {
    Any,
    OnlyDismissal,
    /// The store still renews the lease, as etcd does under its CORRUPT alarm.
    None,
}

/// Which deputy the writes of a leader name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Naming {
    #[default]
    Nobody,
    Name(NamedDeputy),
    /// Name no deputy, and prove that at once with a write, because an earlier write may have named one or may still.
    Dismiss,
}

impl Naming {
    pub(super) const fn deputy(&self) -> Option<&NamedDeputy> {
        if let Self::Name(deputy) = self { Some(deputy) } else { None }
    }
}

/// What the lock must do for a standby that is the leader's deputy or may become it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum StandbyLockTask {
    #[default]
    None,
    /// The connection to the leader ended at `from`. Read the leader's heartbeat port again, unless a watch shows it.
    Find { from: Instant },
    /// Read the lock once, at `from` or later, to find out which deputy it names.
    Check { from: Instant },
    /// Release the silent leader's lock, but only in a version that names this deputy.
    Release(DeputyId),
}

/// Who holds the lock, as far as a standby's side of the heartbeat must know.
#[derive(Clone, Debug)]
pub(super) enum SeenHolder {
    /// The lock has not been read yet, or its record is old: a failover of the store may have lost later writes.
    Unknown,
    NoOtherLeader,
    Leader(SeenLeader),
}

/// Another candidate that holds the lock, with its fencing token, its heartbeat port and its deputy.
#[derive(Clone, Debug)]
pub(super) struct SeenLeader {
    pub(super) identity: Identity,
    pub(super) token: Revision,
    pub(super) peer: Option<Peer>,
    pub(super) deputy: Option<NamedDeputy>,
    /// The other fields are at least as recent as a read that was sent at this instant.
    pub(super) read_sent: Instant,
    /// Whether this standby is among the first few in the line, which claim a free lock first.
    pub(super) is_at_front: bool,
}

/// How actively a leader looks for a successor among the standbys, from the least to the most active.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum StandbySearch {
    None,
    /// Report the standbys that the lock sees in the reads that it sends anyway.
    Passive,
    /// Read the standbys periodically, if the store shows enough about them to choose a successor.
    Active,
    /// Read the standbys periodically, even if the store shows only that they are waiting, as etcd's queue layout does.
    AnyStandby,
}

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
    /// Renew the lock and extend the leadership deadline, for a leader or for work that finishes in a planned stop.
    Lead,
    /// The leadership deadline has passed (jeopardy). Find out at once whether the lock is still held.
    Regain,
    /// Renew the lock in a step-down, while the 200 responses expire, the work ends and the pod's label is removed.
    Keep,
    Release {
        /// Whether the process ends, so that the lock must also withdraw this candidate from the election.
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

/// What the lock reports to leadership.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum LockUpdate {
    /// The state of the lock is known, so the start is over. The reason says whether this candidate waits for the lock.
    Ready(Reason),
    /// The lock tries to resume the term of an earlier process, whose 200 responses are valid for at most `validity`.
    Resuming { validity: Duration },
    /// The cool-down after a resignation is over, because this candidate holds the lock or may enter etcd's queue
    /// again. Whether this candidate may lead is not known yet.
    CoolDownEnded,
    /// This candidate has acquired the lock or resumed an earlier process's term, and now leads `term`.
    Acquired { term: Term, deadlines: LeaderDeadlines, reason: Reason },
    /// The leadership deadline is now later or earlier than before.
    DeadlinesChanged(LeaderDeadlines),
    /// After [`LockTask::Regain`]: the lock was held all the time. Leading again may still need a deputy's promise.
    Regained(LeaderDeadlines),
    /// This candidate has lost the lock.
    Lost(Reason),
    /// If this candidate leads, it must resign and let others lead for a while.
    MustResign(Reason),
    /// The standbys that can lead, in the order of their registration. Only a leader is told.
    Standbys(Vec<Standby>),
    /// After [`Successor::Proposed`]: the store has responded, but the proposed successor has not accepted yet.
    SuccessorInvited,
    /// After [`Successor::Proposed`]: whether the proposed successor can lead next.
    SuccessorChecked(Result<(), HandoverRefusal>),
    /// For the heartbeat: the lock is still held, and names this deputy or none. No write that was sent so far can make
    /// the lock name another deputy.
    DeputyNamed(Option<DeputyId>),
    /// [`LockTask::Release`] is done: the lock is released, or it will expire.
    Released,
}

/// The limits on this candidate's leadership. [`earliest`](Self::earliest) makes the leadership deadline of them.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct LeaderDeadlines {
    /// The end of leadership according to the last renewal of the lock.
    pub(super) until: Until,
    /// The end of the reconnect window, a limited time to renew again after etcd's keep-alive stream has closed.
    pub(super) reconnect_by: Option<Instant>,
    /// The end of leadership according to the deputy's last promise. Present while the lock may name a deputy.
    pub(super) promised: Option<Until>,
}

impl LeaderDeadlines {
    /// The leadership deadline: the instant from which this candidate must not act as leader.
    pub(super) fn earliest(&self) -> Until {
        let until = match self.promised {
            Some(promised) if Sabotage::PromiseAlone.is_on() => promised,
            Some(promised) => self.until.and(promised),
            None => self.until,
        };
        self.reconnect_by.map_or(until, |bound| until.at_most(bound))
    }
}

/// What the lock has last told leadership about this candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LockStatus {
    /// The lock has reported nothing yet, because the candidate is starting.
    Unknown,
    /// The candidate does not hold the lock, or must not lead with it.
    NoTerm,
    /// The candidate leads this term, or led it and has neither lost nor released the lock yet.
    Holding(Term),
}

/// A lock's link to leadership: what leadership wants, what it has been told, and the updates that wait for it.
#[derive(Clone, Debug)]
pub(super) struct LeadershipLink {
    pub(super) desired: DesiredState,
    pub(super) status: LockStatus,
    updates: VecDeque<LockUpdate>,
    /// The deadlines that were last reported to leadership, so that only a change is reported again.
    reported: Option<LeaderDeadlines>,
}

impl LeadershipLink {
    pub(super) const fn new(desired: DesiredState) -> Self {
        Self { desired, status: LockStatus::Unknown, updates: VecDeque::new(), reported: None }
    }

    /// The next update for leadership. `deadlines` comes from the lock's last renewal, if there is one.
    pub(super) fn poll(&mut self, deadlines: Option<LeaderDeadlines>) -> Option<LockUpdate> {
        if let Some(update) = self.updates.pop_front() {
            return Some(update);
        }
        let (LockStatus::Holding(_), Some(deadlines)) = (self.status, deadlines) else { return None };
        let deadlines = self.limit_by_promise(deadlines);
        (self.reported.replace(deadlines) != Some(deadlines)).then_some(LockUpdate::DeadlinesChanged(deadlines))
    }

    /// Limits the deadlines of a renewal by the deputy's promise, if there is one.
    pub(super) const fn limit_by_promise(&self, deadlines: LeaderDeadlines) -> LeaderDeadlines {
        LeaderDeadlines { promised: self.desired.deputy.promised, ..deadlines }
    }

    pub(super) fn notify(&mut self, update: LockUpdate) {
        self.updates.push_back(update);
    }

    /// Tells leadership that the state of the lock is known, which ends this candidate's start.
    pub(super) fn report_ready(&mut self, reason: Reason) {
        self.status = LockStatus::NoTerm;
        self.notify(LockUpdate::Ready(reason));
    }

    pub(super) fn report_acquired(&mut self, term: Term, deadlines: LeaderDeadlines, reason: Reason) {
        self.status = LockStatus::Holding(term);
        self.desired.deputy = DeputyDesiredState::default();
        self.reported = Some(deadlines);
        self.notify(LockUpdate::Acquired { term, deadlines, reason });
    }

    /// Tells leadership that a renewal has shown the lock to be held all the time, although the deadline had passed.
    pub(super) fn report_regained(&mut self, deadlines: LeaderDeadlines) {
        let deadlines = self.limit_by_promise(deadlines);
        self.reported = Some(deadlines);
        self.notify(LockUpdate::Regained(deadlines));
    }

    pub(super) fn report_lost(&mut self, reason: Reason) {
        self.status = LockStatus::NoTerm;
        self.reported = None;
        self.notify(LockUpdate::Lost(reason));
    }

    pub(super) fn report_released(&mut self) {
        if !self.is_leaving() {
            self.status = LockStatus::NoTerm;
        }
        self.reported = None;
        self.notify(LockUpdate::Released);
    }

    /// Ends the cool-down after a resignation. Whether this candidate may lead is decided separately.
    pub(super) fn end_cool_down(&mut self) {
        if let LockTask::Contend { not_before } = &mut self.desired.task {
            *not_before = None;
        }
        self.notify(LockUpdate::CoolDownEnded);
    }

    /// The end of the cool-down. Before it, this candidate claims the lock only if no other candidate wants it.
    pub(super) const fn cool_down_end(&self) -> Option<Instant> {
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
        if self.cool_down_end().is_some() || self.desired.hides_priority { Priority(0) } else { configured }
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

    /// Whether the lock is being released because the process ends.
    pub(super) fn is_leaving(&self) -> bool {
        self.desired.task == LockTask::Release { leave: true }
    }

    /// Whether the state of the lock is not known yet.
    pub(super) fn is_starting(&self) -> bool {
        self.status == LockStatus::Unknown && !self.desired.task.is_standing_down()
    }

    /// Whether this candidate is a standby or an observer.
    pub(super) fn is_standing_by(&self) -> bool {
        self.status == LockStatus::NoTerm && !self.desired.task.is_standing_down()
    }

    /// Whether this candidate is starting, a standby or an observer.
    pub(super) fn is_follower(&self) -> bool {
        self.is_starting() || self.is_standing_by()
    }

    /// Whether the leadership deadline has passed, and it is not known yet whether this candidate still holds the lock.
    pub(super) fn is_in_jeopardy(&self) -> bool {
        self.term().is_some() && self.desired.task == LockTask::Regain
    }

    /// The term that this candidate leads, or may lead again after jeopardy.
    pub(super) fn term(&self) -> Option<Term> {
        match self.status {
            LockStatus::Holding(term) if !self.desired.task.is_standing_down() => Some(term),
            LockStatus::Holding(_) | LockStatus::Unknown | LockStatus::NoTerm => None,
        }
    }

    /// The term that this candidate leads now. `None` in jeopardy.
    pub(super) fn leading_term(&self) -> Option<Term> {
        self.term().filter(|_| !self.is_in_jeopardy())
    }
}

#[cfg(test)]
mod tests {
    use bellwether_types::time::WallTime;

    use super::*;

    const NOW: ClockReading = ClockReading { boot: Instant::from_nanos(1), wall: WallTime::from_unix_nanos(0) };
    const USUAL: Duration = Duration::from_millis(2500);

    fn dismissal_timeout(promise: Duration, silent_from: Option<Instant>) -> Duration {
        let promised = Some(Until::from_renewal(NOW, promise, Duration::ZERO));
        let desired = DeputyDesiredState { promised, silent_from, naming: Naming::Dismiss, ..Default::default() };
        desired.timeout_at(NOW, USUAL, ResponseTime::default())
    }

    #[test]
    fn a_dismissal_is_not_given_up_before_the_promise_ends() {
        for promise in [3, 8].map(Duration::from_secs) {
            let timeout = dismissal_timeout(promise, Some(NOW.boot));
            assert!(timeout < USUAL && bellwether_types::response_time::response_limit(timeout) >= promise);
        }
    }

    #[test]
    fn the_dismissal_of_a_deputy_that_still_promises_is_not_urgent() {
        assert_eq!(dismissal_timeout(Duration::from_secs(3), None), USUAL);
    }
}
