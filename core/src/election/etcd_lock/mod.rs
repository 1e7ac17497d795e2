//! The lock as a key in etcd, attached to a lease that is kept alive.
//!
//! The candidate that creates the key holds the lock. The candidates form a line: each has its own key, attached to its
//! lease. The first candidate in the line claims the lock when it is free. In a queue this is different: see
//! `queue.rs`.

mod announcement;
mod answers;
mod calls;
mod campaign;
mod contact;
mod endpoints;
mod errors;
mod keys;
mod lease;
mod line;
mod memory;
mod observation;
mod observed_state;
mod pending_requests;
mod probes;
mod queue;
mod registration;
mod release;
mod renewal;
mod replies;
mod reset;
mod resume;
mod settings;
mod stores;
mod veto;

use std::sync::Arc;
use std::time::Duration;

use super::backoff::Backoff;
use super::contract::{Directive, LeadershipLink, LockTask, LockUpdate};
use super::ids::{EndpointId, Identity, LeaseId, Revision};
use super::instant::{Instant, Reading};
use super::notice::Notice;
use super::outbox::Outbox;
use super::settings::{LockKind, Settings};
use super::view::{CandidateView, EndpointView};
use announcement::AnnouncementState;
pub use calls::{CANDIDATES_LISTED_MAX, Call, EtcdEffect, Operation, Place, Request, WatchTarget};
use endpoints::{Agreement, EndpointPool};
pub use errors::{CallError, CallErrorKind, Unsupported};
pub use keys::{CandidateKey, CandidateRecord, LockKey, Vetoes};
use lease::{Lease, LeaseState};
pub use line::order_of_claims;
use observed_state::{ActiveWatch, Ahead, LineEntry, ObservedLock, Registration};
use pending_requests::{PendingRequests, RequestSender, SentRequest};
use release::ReleaseState;
pub use replies::{Alarms, Answer, Body, EtcdEvent, Header, WatchedChange};
use reset::{LostHistory, SeenLock};
use resume::Inherited;
pub use settings::{EtcdKeys, FRONT_SIZE, Layout};
use veto::Veto;

/// The lock as this candidate knows it, and the state that is needed to win, keep and release it.
#[derive(Debug)]
pub(super) struct EtcdLock {
    settings: Arc<Settings>,
    endpoints_total: usize,
    /// How many candidates at the front of the line watch the lock key itself.
    front: usize,
    pub(super) out: Outbox,
    link: LeadershipLink,
    release_state: ReleaseState,
    /// Present once this candidate has found that the store was wiped or restored.
    lost_history: Option<LostHistory>,
    /// The last write of the reset mark, until it is answered.
    marking: Option<SentRequest>,
    veto: Option<Veto>,
    /// The store revision to which `veto` belongs; `None` before the first read.
    vetoes_read_at: Option<Revision>,

    lease: LeaseState,
    registration: Registration,
    /// Whether its next registration is the first one.
    entry: LineEntry,
    /// The lease of another process that has registered this identity, and when this candidate first noticed it.
    identity_taken_by: Option<(Option<LeaseId>, Instant)>,
    observed_lock: ObservedLock,
    ahead: Ahead,
    /// The store revision to which `ahead` belongs.
    ahead_revision: Revision,

    endpoints: EndpointPool,
    pending: PendingRequests,
    /// The probes in flight, at most one per endpoint.
    probes: Vec<SentRequest>,
    alarms: Alarms,
    /// Requests in flight that check whether an endpoint belongs to the store in which this candidate is registered.
    store_checks: Vec<SentRequest>,
    agreement: Agreement,
    start_over_not_before: Instant,
    /// In a queue: until when this candidate has no key, because its endpoints lead to several stores.
    compare_again_at: Option<Instant>,

    /// In a queue: the last part of the oldest key's name.
    front_key: Option<Identity>,
    lock_watch: Option<ActiveWatch>,
    ahead_watch: Option<ActiveWatch>,
    /// Whether the lock was read after the last failure of a watch.
    is_observation_fresh: bool,
    observe_at: Instant,
    watch_backoff: Backoff,

    /// The highest revision in any header from this candidate's store.
    revision_seen: Revision,
    newest_lock: SeenLock,
    answered_at: Option<Instant>,
    failing_since: Option<Instant>,
    is_unreachable: bool,

    /// How long this candidate lets the heir go first when the lock is free.
    claim_delay: Option<Duration>,
    /// Since when the lock key is attached to this candidate's lease although the candidate does not lead.
    idle_since: Option<Instant>,
    /// When this candidate was last not allowed to lead, for example because its application was unhealthy.
    ineligible_at: Option<Instant>,

    announcement: AnnouncementState,
    candidates: Vec<CandidateView>,
    candidates_total: u64,
    inherited: Inherited,
    /// The deadline for leading with the inherited lease. Until then its keep-alives hold the lock.
    resume_by: Option<Instant>,
}

impl EtcdLock {
    pub(super) fn new(settings: Arc<Settings>, directive: Directive, now: Reading, mut out: Outbox) -> Self {
        let LockKind::Etcd(EtcdKeys { endpoints: endpoints_total, front, layout: _ }) = settings.lock else {
            unreachable!("the settings are of another lock")
        };
        let endpoints = EndpointPool::new(now.boot, endpoints_total, &mut out.random);
        let inherited = Inherited::of(settings.inheritance.clone());
        Self {
            settings,
            endpoints_total,
            front,
            out,
            link: LeadershipLink::new(directive),
            release_state: ReleaseState::None,
            lost_history: None,
            marking: None,
            veto: None,
            vetoes_read_at: None,
            lease: LeaseState::None,
            registration: Registration::None,
            entry: LineEntry::First,
            identity_taken_by: None,
            observed_lock: ObservedLock::unknown(),
            ahead: Ahead::Unknown,
            ahead_revision: Revision(0),
            endpoints,
            pending: PendingRequests::default(),
            probes: Vec::new(),
            alarms: Alarms::default(),
            store_checks: Vec::new(),
            agreement: Agreement::Pending,
            start_over_not_before: now.boot,
            compare_again_at: None,
            front_key: None,
            lock_watch: None,
            ahead_watch: None,
            is_observation_fresh: true,
            observe_at: now.boot,
            watch_backoff: Backoff::STORE,
            revision_seen: Revision(0),
            newest_lock: SeenLock::NONE,
            answered_at: None,
            failing_since: None,
            is_unreachable: false,
            claim_delay: None,
            idle_since: None,
            ineligible_at: None,
            announcement: AnnouncementState::None,
            candidates: Vec::new(),
            candidates_total: 0,
            inherited,
            resume_by: None,
        }
    }

    /// Handles an answer of etcd, or an event of a connection to it.
    pub(super) fn handle_event(&mut self, now: Reading, event: EtcdEvent) {
        if let Some(header) = event.header() {
            self.note_revision(&event, header);
        }
        match event {
            EtcdEvent::Answered { id, result } => self.on_answered(now, id, result),
            EtcdEvent::KeepAliveAnswered { stream, header, ttl_seconds } => {
                self.on_keep_alive_answered(now, stream, header, ttl_seconds);
            }
            EtcdEvent::StreamEnded { stream, error } => self.on_stream_ended(now, stream, error),
            EtcdEvent::WatchCreated { watch, header } => self.on_watch_created(now, watch, header),
            EtcdEvent::WatchChanged { watch, header, change } => self.on_watch_changed(now, watch, header, change),
            EtcdEvent::WatchEnded { watch, error } => self.on_watch_ended(now, watch, error),
            EtcdEvent::CredentialsRenewed => self.on_credentials_renewed(now),
            EtcdEvent::Connected(endpoint) => self.on_connected(endpoint),
        }
    }

    /// Stores what leadership wants from now on. Returns whether that has changed.
    pub(super) fn set_directive(&mut self, now: Reading, directive: Directive) -> bool {
        let before = std::mem::replace(&mut self.link.directive, directive);
        if directive.task != before.task {
            match directive.task {
                LockTask::Regain => self.renew_by(now.boot),
                LockTask::Release { leave } => self.release(now, leave),
                LockTask::Watch | LockTask::Resume | LockTask::Contend { .. } | LockTask::Lead | LockTask::Keep => {}
            }
        }
        directive != before
    }

    /// The next report for leadership.
    pub(super) fn poll_update(&mut self) -> Option<LockUpdate> {
        let right = self.held_lease().and_then(Lease::right);
        self.link.poll(right)
    }

    /// Gives up everything that has timed out or is vetoed. Runs before anything new is decided.
    pub(super) fn expire(&mut self, now: Reading) {
        self.expire_requests(now);
        self.expire_probes(now);
        self.expire_attempts(now);
        self.expire_watches(now);
        self.advance_inheritance(now);
        self.obey_veto(now);
    }

    /// Starts everything that the directive needs and that is not in place yet.
    pub(super) fn advance(&mut self, now: Reading) {
        self.withdraw_if_ineligible(now);
        self.advance_stores(now);
        self.note_idle_lock(now);
        self.advance_lease(now);
        self.advance_registration(now);
        self.advance_announcement(now);
        self.advance_observation(now);
        self.advance_campaign(now);
        self.advance_probes(now);
        self.send_due(now);
        self.advance_contact(now);
    }

    /// When [`expire`](Self::expire) or [`advance`](Self::advance) is due next.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let attempt_timeout = self.attempt_timeout();
        [
            self.held_lease().and_then(|lease| lease.deadline(attempt_timeout)),
            self.pending.deadline(attempt_timeout),
            self.probe_deadline(),
            self.compare_again_at,
            self.observation_deadline(),
            self.campaign_deadline(),
            self.announcement_deadline(),
            self.release_state.deadline(),
            self.contact_deadline(),
            self.inheritance_deadline(),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Whether the lock key is attached to this candidate's lease, as far as is known.
    pub(super) fn is_held(&self) -> bool {
        self.held_lease().is_some_and(|lease| self.observed_lock.attached_to(lease.id).is_some())
    }

    /// Whether earlier answers or work may still depend on a lock that this candidate holds without leading.
    pub(super) fn is_in_use(&self) -> bool {
        self.must_keep_lock() || self.is_resuming()
    }

    pub(super) fn candidates(&self) -> &[CandidateView] {
        &self.candidates
    }

    pub(super) const fn candidates_total(&self) -> u64 {
        self.candidates_total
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

    fn lease_ttl(&self) -> Duration {
        self.settings.timings.lease_ttl()
    }

    fn report(&mut self, notice: Notice) {
        self.out.report(notice);
    }

    fn request(&mut self, now: Reading, call: Call) {
        let (pending, mut sender) = self.sender(now);
        pending.request(&mut sender, call);
    }

    fn send_due(&mut self, now: Reading) {
        let (pending, mut sender) = self.sender(now);
        pending.send_due(&mut sender);
    }

    fn sender(&mut self, now: Reading) -> (&mut PendingRequests, RequestSender<'_>) {
        let sender = RequestSender {
            now,
            floor: self.revision_seen,
            attempt_timeout: self.settings.timings.attempt_timeout(),
            hedge_delay: self.settings.timings.hedge_delay(),
            queued: self.queue_lease(),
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
