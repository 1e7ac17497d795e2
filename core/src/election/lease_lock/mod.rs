//! The lock that is a Lease object of Kubernetes.
//!
//! The candidate that the object names as its holder holds the lock. It renews the lock by writing the object again.
//! Every write replaces one version of the object, so if two candidates write at the same time, one write fails. Other
//! candidates may take the lock when the object has not changed for the duration that the holder asked for. Each of
//! them measures that with its own clock, from the moment when it saw the last change.
//!
//! A leader counts its time from before it sent a renewal, and subtracts the safety margin. So it has stopped before
//! another candidate may take the lock, no matter which message was late. If a candidate reads from an outdated cache,
//! its write fails.

mod calls;
mod claim;
mod confirmation;
mod contact;
mod hold;
mod object;
mod record;
mod requests;
mod restore;
mod resume;
mod standbys;
mod watch;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

pub use calls::{
    LeaseAnswer, LeaseCall, LeaseEffect, LeaseError, LeaseErrorKind, LeaseEvent, LeaseRequest, LeaseWrite,
};
pub use object::{Holder, LeaseNote, LeaseObject, LeaseSpec, NotedStandby, NotedTerm, STANDBYS_MAX, Uid};

use super::backoff::Backoff;
use super::contract::{Directive, LeadershipLink, LockStatus, LockTask, LockUpdate, RightToLead};
use super::ids::Revision;
use super::instant::{Instant, Reading, WallTime};
use super::notice::Reason;
use super::outbox::Outbox;
use super::settings::{Inheritance, Settings};
use confirmation::{Timeliness, UnconfirmedWrite};
use record::{ObservedLease, Source};
use requests::{InFlight, WriteInFlight};
use restore::Floor;
use watch::{LeaseWatch, WATCH_BACKOFF};

/// How long a process that ends may take to remove itself from the list of standbys. If it stays listed, the next
/// failover takes a moment longer.
const LEAVE_TIMEOUT: Duration = Duration::from_millis(500);

/// What a write is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    /// To create the object.
    Create,
    /// To claim the lock.
    Acquire,
    /// To renew the lock.
    Renew,
    /// To resume the term of an earlier process.
    Resume,
    /// To release the lock.
    Release,
    /// To change the list of standbys.
    UpdateStandbys,
}

/// The claim by which this candidate holds the lock.
#[derive(Clone, Copy, Debug)]
struct WonClaim {
    /// The version of the object that the claim replaced. It is the token of the term.
    token: Revision,
    acquired: Option<WallTime>,
}

/// The lock as this candidate knows it, and the state for claiming, renewing and releasing it.
#[derive(Debug)]
pub(super) struct LeaseLock {
    settings: Arc<Settings>,
    pub(super) out: Outbox,
    link: LeadershipLink,
    /// What this process writes as the holder.
    me: Holder,

    /// The object as it was last seen.
    observed: ObservedLease,
    watch: LeaseWatch,
    watch_backoff: Backoff,
    /// When the object must be read, because a change may have been missed. Until then nothing is written.
    read_at: Option<Instant>,
    /// When the last successful read was sent.
    last_read: Instant,
    reading: Option<InFlight>,
    floor: Floor,
    /// May not lead until it is restarted: the store was restored.
    is_barred: bool,

    /// The write under way. There is at most one, so that the writes of this process cannot conflict with each other.
    writing: Option<WriteInFlight>,
    unconfirmed: VecDeque<UnconfirmedWrite>,
    timeliness: Timeliness,
    /// Present after a conflict, until the object changes: the pauses after further conflicts.
    conflict_backoff: Option<Backoff>,
    /// The last `renewTime` that was sent.
    last_timestamp: WallTime,
    won: Option<WonClaim>,
    /// When the lock became free before the last claim.
    free_from_before_claim: Option<Instant>,
    /// What an earlier process left.
    inheritance: Inheritance,
    /// When the last answer of that process expires.
    inherited_answers_until: Instant,
    /// When the last successful write with this process as the holder was sent.
    renewed: Option<Reading>,
    /// The right to lead that this write gives.
    right: Option<RightToLead>,
    /// When to renew next.
    renew_at: Instant,
    /// While the lock is being released: until when that may take.
    release_by: Option<Instant>,
    /// After a failure: no request before this instant.
    pause_until: Instant,
    backoff: Backoff,

    /// The random delay before this candidate claims a free lock. It does not apply to a listed standby.
    claim_delay: Option<Duration>,
    /// When to enter the list of standbys.
    enter_at: Option<Instant>,
    /// It has held the lock, been a listed standby or found the list full, so its pod does not count as a new one.
    is_settled: bool,
    /// When it last could not lead for a reason of its own, such as an unhealthy application.
    ineligible_at: Option<Instant>,

    answered_at: Option<Instant>,
    failing_since: Option<Instant>,
    is_silent: bool,
    /// The message with which the API server last refused a request.
    refusal: Option<Arc<str>>,
}

impl LeaseLock {
    pub(super) fn new(settings: Arc<Settings>, directive: Directive, now: Reading, out: Outbox) -> Self {
        let me = Holder::of(&settings.identity, settings.nonce);
        Self {
            inheritance: settings.inheritance.clone(),
            inherited_answers_until: resume::answers_until(&settings.inheritance, now.boot),
            observed: ObservedLease::unknown(settings.timings.lease_ttl()),
            settings,
            out,
            link: LeadershipLink::new(directive),
            me,
            watch: LeaseWatch::Closed { open_at: now.boot, needs_read: true },
            watch_backoff: WATCH_BACKOFF,
            read_at: None,
            last_read: now.boot,
            reading: None,
            floor: Floor::ZERO,
            is_barred: false,
            writing: None,
            unconfirmed: VecDeque::new(),
            timeliness: Timeliness::InTime,
            conflict_backoff: None,
            last_timestamp: WallTime::from_unix_nanos(0),
            won: None,
            free_from_before_claim: None,
            renewed: None,
            right: None,
            renew_at: now.boot,
            release_by: None,
            pause_until: now.boot,
            backoff: Backoff::STORE,
            claim_delay: None,
            enter_at: None,
            is_settled: false,
            ineligible_at: None,
            answered_at: None,
            failing_since: None,
            is_silent: false,
            refusal: None,
        }
    }

    /// Handles an event from the API server.
    pub(super) fn handle_event(&mut self, now: Reading, event: LeaseEvent) {
        match event {
            LeaseEvent::Answered { id, result } => self.on_answered(now, id, result),
            LeaseEvent::Changed { watch, object } if self.is_watching(watch) => {
                self.observe_object(now, object.version, Some(object), Source::Watch);
            }
            LeaseEvent::Deleted { watch, at } if self.is_watching(watch) => {
                self.observe_object(now, at, None, Source::Watch);
            }
            LeaseEvent::WatchEnded { watch, error } if self.is_watching(watch) => {
                self.on_watch_ended(now, error.as_ref());
            }
            // From a watch that was closed.
            LeaseEvent::Changed { .. } | LeaseEvent::Deleted { .. } | LeaseEvent::WatchEnded { .. } => {}
        }
    }

    /// Sets what leadership wants from now on. Returns whether that has changed.
    pub(super) fn set_directive(&mut self, now: Reading, directive: Directive) -> bool {
        let before = std::mem::replace(&mut self.link.directive, directive);
        if directive.task != before.task {
            match directive.task {
                LockTask::Regain => self.renew_at = now.boot,
                LockTask::Release { leave } => self.release(now, leave),
                LockTask::Watch | LockTask::Resume | LockTask::Contend { .. } | LockTask::Lead | LockTask::Keep => {}
            }
        }
        directive != before
    }

    /// The next update for leadership.
    pub(super) fn poll_update(&mut self) -> Option<LockUpdate> {
        self.link.poll(self.right)
    }

    /// Gives up everything that has timed out. Must run before anything new is decided.
    pub(super) fn expire(&mut self, now: Reading) {
        self.expire_requests(now);
    }

    /// Starts everything that the directive needs and that is not running yet.
    pub(super) fn advance(&mut self, now: Reading) {
        if self.link.is_follower() && !self.may_lead() {
            self.ineligible_at = Some(now.boot);
        }
        self.advance_inheritance(now);
        if self.link.is_starting() && self.observed.is_known() && !self.is_resuming() {
            self.link.report_ready(if self.may_lead() && !self.is_barred {
                Reason::Registered
            } else {
                Reason::LooksOn
            });
        }
        self.advance_watch(now);
        self.advance_writes(now);
        self.advance_contact(now);
    }

    /// When [`expire`](Self::expire) or [`advance`](Self::advance) is due next.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let deadlines = [
            self.requests_deadline(),
            self.watch_deadline(),
            self.write_deadline(),
            self.contact_deadline(),
            self.release_by,
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Whether leadership wants this candidate to become or stay the leader.
    pub(super) const fn may_lead(&self) -> bool {
        match self.link.directive.task {
            LockTask::Contend { .. } | LockTask::Lead | LockTask::Regain => true,
            LockTask::Resume => self.is_resuming(),
            LockTask::Watch | LockTask::Keep | LockTask::Release { .. } => false,
        }
    }

    fn attempt_timeout(&self) -> Duration {
        self.settings.timings.attempt_timeout()
    }

    fn lease_ttl(&self) -> Duration {
        self.settings.timings.lease_ttl()
    }

    fn lose(&mut self, reason: Reason) {
        self.right = None;
        self.link.lose(reason);
    }

    /// Whether leadership knows of a term that this process may still hold.
    fn has_term(&self) -> bool {
        matches!(self.link.status, LockStatus::Holding(_))
    }
}
