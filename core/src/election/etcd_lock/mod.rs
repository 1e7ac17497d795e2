//! The lock as a key in etcd, attached to a lease that is kept alive.
//!
//! The candidate that creates the key holds the lock. The candidates form a line: each has its own key, attached to its
//! lease. The first candidate in the line claims the lock when it is free. In a queue this is different: see
//! `queue.rs`.

mod amendment;
mod announcement;
mod answers;
mod appointment;
mod campaign;
mod contact;
mod deleted_lock;
mod deputy;
mod direct_requests;
mod endpoints;
mod history;
mod invitation;
mod leader_address;
mod lease;
mod lease_end;
mod lease_move;
mod line;
mod line_check;
mod observation;
mod observed_state;
mod own_key;
mod pending_requests;
mod probes;
mod queue;
mod read_schedule;
mod registration;
mod release;
mod removals;
mod renewal;
mod reset;
mod resume;
mod saved_state;
mod standby_lease;
mod status;
mod stores;
mod successor;
mod term_ends;
mod timeouts;
mod veto;
mod watches;

use std::sync::Arc;
use std::time::Duration;

use super::contract::{DesiredState, LeadershipLink, LockTask, LockUpdate};
use super::etcd::{Alarms, Call, CallError, CallErrorKind, EtcdEvent, EtcdKeys, Operation, WatchedChange};
use super::notice::Notice;
use super::outbox::Outbox;
use super::settings::{LockKind, Settings};
use super::term_log::TermLog;
use super::view::{CandidateView, EndpointView};
use crate::ids::{EndpointId, Revision};
use crate::response_time::ResponseTime;
use crate::time::{ClockReading, Instant};
use announcement::AnnouncementState;
use campaign::Campaign;
use contact::Contact;
use deleted_lock::DeletedLock;
use deputy::LeaderKey;
use direct_requests::DirectRequests;
use endpoints::EndpointPool;
use history::History;
use invitation::Invitation;
use leader_address::LeaderAddress;
use lease::{Lease, LeaseState};
use lease_move::KnownRaftTerm;
pub use line::{Rank, order_of_claims};
use line_check::LineCheck;
use observed_state::{ObservedLine, ObservedLock};
use own_key::OwnKey;
use pending_requests::{PendingRequests, RequestSender};
pub use queue::drop_second_keys;
use read_schedule::ReadSchedule;
use release::ReleaseState;
use resume::Recovering;
use stores::StoreComparison;
use successor::KnownSuccessor;
use term_ends::TermEnds;
use timeouts::Timeouts;
use veto::KnownVeto;
use watches::Watches;

/// The lock as this candidate knows it, and the state that is needed to win, keep and release it. Each part keeps its
/// own fields right. The methods of this type say what one part means for the others.
#[derive(Clone, Debug)]
pub(super) struct EtcdLock {
    settings: Arc<Settings>,
    keys: EtcdKeys,
    pub(super) out: Outbox,
    pub(super) terms: Box<TermLog>,
    link: LeadershipLink,

    // What this candidate holds, and what it does with it.
    lease: LeaseState,
    own_key: OwnKey,
    recovering: Recovering,
    campaign: Campaign,
    announcement: AnnouncementState,
    release_state: ReleaseState,
    /// The lease that is being released may have the lock, also if this process has no term.
    releases_claim: bool,
    /// When a leader that seeks a successor reads the line.
    survey_at: Instant,
    invitation: Option<Invitation>,
    /// The newest version of its key that a write with a deputy was sent to replace.
    naming_replaces: Revision,
    /// Its pod is a Job's, and it stays out of a queue that others may want.
    gives_way: bool,

    // What it knows of the store.
    observed_lock: ObservedLock,
    deleted: DeletedLock,
    line: ObservedLine,
    successor: KnownSuccessor,
    /// The last version of a lock key after which the announcement was read.
    rewritten_at: Option<Revision>,
    leader_address: Option<LeaderAddress>,
    leader_key: Option<LeaderKey>,
    veto: KnownVeto,
    line_check: LineCheck,
    alarms: Alarms,
    history: History,
    raft_term: Option<KnownRaftTerm>,
    term_ends: Box<TermEnds>,

    // How it asks the store.
    endpoints: EndpointPool,
    comparison: StoreComparison,
    contact: Contact,
    /// Of the first response to a call. Probes do not count, because they also go to members that are not in use.
    pub(super) response_time: ResponseTime,
    pending: PendingRequests,
    direct: DirectRequests,
    watches: Watches,
    reads: ReadSchedule,
}

impl EtcdLock {
    pub(super) fn new(settings: Arc<Settings>, desired: DesiredState, now: ClockReading, mut out: Outbox) -> Self {
        let LockKind::Etcd(keys) = settings.lock else { unreachable!("the settings are of another lock") };
        let endpoints = EndpointPool::new(now.boot, keys.endpoints, &mut out.random);
        let recovering = Recovering::of(settings.recovery.clone());
        Self {
            settings,
            keys,
            out,
            terms: Box::default(),
            link: LeadershipLink::new(desired),
            lease: LeaseState::None,
            own_key: OwnKey::default(),
            recovering,
            campaign: Campaign::default(),
            announcement: AnnouncementState::None,
            release_state: ReleaseState::None,
            releases_claim: false,
            survey_at: now.boot,
            invitation: None,
            naming_replaces: Revision(0),
            gives_way: false,
            observed_lock: ObservedLock::unknown(),
            deleted: DeletedLock::default(),
            line: ObservedLine::UNKNOWN,
            successor: KnownSuccessor::None,
            rewritten_at: None,
            leader_address: None,
            leader_key: None,
            veto: KnownVeto::default(),
            line_check: LineCheck::default(),
            alarms: Alarms::default(),
            history: History::EMPTY,
            raft_term: None,
            term_ends: Box::default(),
            endpoints,
            comparison: StoreComparison::new(now.boot),
            contact: Contact::default(),
            response_time: ResponseTime::default(),
            pending: PendingRequests::default(),
            direct: DirectRequests::default(),
            watches: Watches::default(),
            reads: ReadSchedule::new(now.boot),
        }
    }

    /// Handles an answer of etcd, or an event of a connection to it.
    pub(super) fn handle_event(&mut self, now: ClockReading, event: EtcdEvent) {
        if let Some(header) = event.header() {
            self.note_revision(&event, header);
            self.term_ends.on_header(now.boot, header);
        }
        let is_watched = matches!(
            event,
            EtcdEvent::WatchChanged { change: WatchedChange::LockPut(_) | WatchedChange::Deleted(_), .. }
        );
        match event {
            EtcdEvent::Responded { id, result } => self.on_answered(now, id, result),
            EtcdEvent::KeepAliveResponded { stream, header, ttl_seconds } => {
                self.on_keep_alive_answered(now, stream, header, ttl_seconds);
            }
            EtcdEvent::StreamEnded { stream, error } => self.on_stream_ended(now, stream, error),
            EtcdEvent::WatchCreated { watch, header } => self.on_watch_created(now, watch, header),
            EtcdEvent::WatchChanged { watch, header, change } => self.on_watch_changed(now, watch, header, change),
            EtcdEvent::WatchEnded { watch, error } => self.on_watch_ended(now, watch, error),
            EtcdEvent::CredentialsRenewed => self.on_credentials_renewed(now),
            EtcdEvent::Connected(endpoint) => self.on_connected(endpoint),
        }
        self.follow_term(now.boot, is_watched);
    }

    /// Stores what leadership wants from now on. Returns whether that has changed.
    pub(super) fn set_desired_state(&mut self, now: ClockReading, desired: DesiredState) -> bool {
        let task = desired.task;
        let before = std::mem::replace(&mut self.link.desired, desired);
        let is_freed = before.deputy.promised.is_some() && self.link.desired.deputy.promised.is_none();
        if let Some(lease) = self.held_lease_mut().filter(|_| is_freed) {
            // The window did not apply while a promise lasted. The next failure opens it again.
            lease.keep_alives.cancel_reconnect_window();
        }
        if task != before.task {
            match task {
                LockTask::Regain => self.renew_by(now.boot),
                LockTask::Release { leave } => self.release(now, leave),
                LockTask::Watch | LockTask::Resume | LockTask::Contend { .. } | LockTask::Lead | LockTask::Keep => {}
            }
        }
        self.link.desired != before
    }

    /// The next report for leadership.
    pub(super) fn poll_update(&mut self) -> Option<LockUpdate> {
        let deadlines = self.held_lease().and_then(Lease::deadlines);
        self.link.poll(deadlines)
    }

    /// Gives up everything that has timed out or is vetoed. Runs before anything new is decided.
    pub(super) fn expire(&mut self, now: ClockReading) {
        self.expire_requests(now);
        self.expire_probes(now);
        self.expire_attempts(now);
        self.expire_watches(now);
        self.advance_recovery(now);
        self.obey_veto(now);
    }

    /// Starts everything that the desired state needs and that is not in place yet.
    pub(super) fn advance(&mut self, now: ClockReading) {
        self.withdraw_if_ineligible(now);
        self.advance_stores(now);
        self.note_idle_lock(now);
        self.retire_lease(now);
        self.advance_lease(now);
        self.advance_registration(now);
        self.advance_deleted_lock(now);
        self.advance_move(now);
        self.advance_appointment(now);
        self.advance_amendment(now);
        self.advance_deputy(now);
        self.advance_announcement(now);
        self.advance_observation(now);
        self.advance_campaign(now);
        self.advance_invitation(now);
        self.advance_successor(now);
        self.advance_probes(now);
        self.send_due(now);
        self.advance_contact(now);
    }

    /// When [`expire`](Self::expire) or [`advance`](Self::advance) is due next.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let timeouts = self.timeouts();
        [
            self.held_lease().and_then(|lease| lease.renewals.deadline(timeouts, self.renewal_interval())),
            self.pending.deadline(timeouts),
            self.probe_deadline(),
            self.comparison.absent_until(),
            self.observation_deadline(),
            self.campaign_deadline(),
            self.deleted_lock_deadline(),
            self.announcement_deadline(),
            self.survey_deadline(),
            self.invitation_deadline(),
            self.deputy_deadline(),
            self.retirement_deadline(),
            self.release_state.deadline(),
            self.contact.deadline(self.attempt_timeout()),
            self.recovery_deadline(),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Whether the lock key is attached to this candidate's lease, as far as is known.
    pub(super) fn is_held(&self) -> bool {
        self.held_lease().is_some_and(|lease| self.observed_lock.attached_to(lease.id()).is_some())
    }

    pub(super) fn candidates(&self) -> &[CandidateView] {
        self.line.candidates()
    }

    pub(super) const fn candidates_total(&self) -> u64 {
        self.line.total()
    }

    pub(super) fn endpoint_views(&self) -> Vec<EndpointView> {
        self.endpoints.views()
    }

    pub(super) const fn alarms(&self) -> Alarms {
        self.alarms
    }

    fn attempt_timeout(&self) -> Duration {
        self.settings.timings.attempt_timeout()
    }

    fn timeouts(&self) -> Timeouts {
        Timeouts::new(self.attempt_timeout(), self.response_time)
    }

    /// Whether this candidate leaves an etcd that does not answer to the leaders, which have more to lose.
    fn backs_off(&self) -> bool {
        let is_urgent = !self.link.is_follower() || self.is_held() || self.is_resuming();
        self.contact.is_unreachable() && !is_urgent
    }

    fn lease_ttl(&self) -> Duration {
        self.settings.timings.lease_ttl()
    }

    fn report(&mut self, notice: Notice) {
        self.out.report(notice);
    }

    fn request(&mut self, now: ClockReading, call: Call) {
        let (pending, mut sender) = self.sender(now);
        pending.request(&mut sender, call);
    }

    fn send_due(&mut self, now: ClockReading) {
        let (pending, mut sender) = self.sender(now);
        pending.send_due(&mut sender);
    }

    fn sender(&mut self, now: ClockReading) -> (&mut PendingRequests, RequestSender<'_>) {
        let sender = RequestSender {
            now,
            floor: self.history.revision(),
            attempt_timeout: self.settings.timings.attempt_timeout(),
            hedge_delay: self.settings.timings.hedge_delay(),
            expected_max: self.response_time.expected_max(),
            backs_off: self.backs_off(),
            queued: self.queue_lease(),
            removals: self.removals(),
            endpoints: &self.endpoints,
            out: &mut self.out,
        };
        (&mut self.pending, sender)
    }
}

/// The error of a request that has timed out.
fn timeout_error() -> CallError {
    CallError { kind: CallErrorKind::Timeout, message: "no answer within the attempt timeout".into() }
}

fn failure(endpoint: EndpointId, operation: Operation, error: CallError) -> Notice {
    Notice::EtcdFailed { endpoint, operation, kind: error.kind, message: error.message }
}
