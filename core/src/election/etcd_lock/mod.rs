//! The leader lock as a key in etcd, attached to a lease that is kept alive. The main job has four parts:
//!
//! 1. `lease/` gets a lease, and holds its state.
//! 2. `campaign/` claims the lock key when it is free.
//! 3. `renewal.rs` keeps the lease alive, and extends the leadership deadline.
//! 4. `release.rs` deletes the lock key after a step-down.
//!
//! They build on `line/` (each candidate's own key, and who claims first), `observation/` (reads and watches of the
//! lock key) and `requests/` (endpoints, retries and responses). `status/` decides nothing. Each of the other folders
//! serves one option or one kind of fault. Start with [`EtcdLock::advance`].

// The main job.
mod campaign;
mod lease;
mod release;
mod renewal;

// What the main job builds on.
mod line;
mod observation;
mod requests;
mod status;

// Options and faults.
mod damaged_store;
mod deputy;
mod queue;
mod resume;
mod switchover;

use std::sync::Arc;
use std::time::Duration;

use super::contract::{DesiredState, LeadershipLink, LockTask, LockUpdate};
use super::etcd::{Alarms, EtcdEvent, EtcdKeys, WatchedChange};
use super::notice::Notice;
use super::outbox::Outbox;
use super::settings::{LockKind, Settings};
use super::term_log::TermLog;
use super::view::{CandidateView, EndpointView};
use crate::response_time::ResponseTime;
use crate::time::{ClockReading, Instant};
use campaign::Campaign;
use damaged_store::DamageChecks;
use deputy::DeputyState;
use lease::{KnownRaftTerm, LeaseState};
use line::{Announcement, ObservedLine, OwnKey, SkippableReads};
pub use line::{Rank, order_of_claims};
use observation::{ObservedLock, ReadSchedule};
use queue::QueueAbsence;
pub use queue::drop_second_keys;
use release::Release;
use requests::{DirectRequests, EndpointPool, PendingRequests, Reachability, Watches};
use resume::RecoveryState;
use status::{LeaderAddress, TermEnds};
use switchover::Switchover;

/// The lock as this candidate knows it, and the state that is needed to acquire, renew and release it. Each folder adds
/// methods to this type. The state of an option is private to its folder.
#[derive(Clone, Debug)]
pub(super) struct EtcdLock {
    settings: Arc<Settings>,
    etcd: EtcdKeys,
    pub(super) out: Outbox,
    pub(super) terms: Box<TermLog>,
    link: LeadershipLink,

    // The main job.
    lease: LeaseState,
    raft_term: Option<KnownRaftTerm>,
    campaign: Campaign,
    release: Release,

    // `line/` and `observation/`.
    own_key: OwnKey,
    line: ObservedLine,
    skippable_reads: SkippableReads,
    announcement: Option<Announcement>,
    observed_lock: ObservedLock,
    reads: ReadSchedule,

    // `requests/`.
    endpoints: EndpointPool,
    pending: PendingRequests,
    direct: DirectRequests,
    watches: Watches,
    reachability: Reachability,
    alarms: Alarms,
    /// How long the last request took. Probes do not count, because they also go to members that are not in use.
    pub(super) response_time: ResponseTime,

    // `status/`.
    leader_address: Option<LeaderAddress>,
    term_ends: Box<TermEnds>,

    // Options and faults: one field for each folder.
    switchover: Switchover,
    queue: QueueAbsence,
    deputy: DeputyState,
    recovery: RecoveryState,
    damage: DamageChecks,
}

impl EtcdLock {
    pub(super) fn new(settings: Arc<Settings>, desired: DesiredState, now: ClockReading, mut out: Outbox) -> Self {
        let LockKind::Etcd(etcd) = settings.lock else { unreachable!("the settings are of another lock") };
        let endpoints = EndpointPool::new(now.boot, etcd.endpoints, &mut out.random);
        let recovery = RecoveryState::of(settings.recovery.clone());
        Self {
            settings,
            etcd,
            out,
            terms: Box::default(),
            link: LeadershipLink::new(desired),
            lease: LeaseState::None,
            raft_term: None,
            campaign: Campaign::default(),
            release: Release::default(),
            own_key: OwnKey::default(),
            line: ObservedLine::UNKNOWN,
            skippable_reads: SkippableReads::default(),
            announcement: None,
            observed_lock: ObservedLock::unknown(),
            reads: ReadSchedule::new(now.boot),
            endpoints,
            pending: PendingRequests::default(),
            direct: DirectRequests::default(),
            watches: Watches::default(),
            reachability: Reachability::default(),
            alarms: Alarms::default(),
            response_time: ResponseTime::default(),
            leader_address: None,
            term_ends: Box::default(),
            switchover: Switchover::new(now.boot),
            queue: QueueAbsence::default(),
            deputy: DeputyState::INITIAL,
            recovery,
            damage: DamageChecks::new(now.boot),
        }
    }

    /// Handles a response of etcd, or an event of a connection to it.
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
            EtcdEvent::Responded { id, result } => self.on_response(now, id, result),
            EtcdEvent::KeepAliveResponded { stream, header, ttl_seconds } => {
                self.on_keep_alive_response(now, stream, header, ttl_seconds);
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
        if !self.has_reconnect_window() {
            self.change_lease(|lease| lease.keep_alives.cancel_reconnect_window());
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

    pub(super) fn poll_update(&mut self) -> Option<LockUpdate> {
        self.link.poll(self.deadlines())
    }

    /// Gives up what has timed out, and a term that cannot go on. Runs before anything new is decided.
    pub(super) fn expire(&mut self, now: ClockReading) {
        self.expire_requests(now);
        self.expire_probes(now);
        self.expire_attempts(now);
        self.expire_watches(now);
        self.advance_recovery(now);
        self.resign_if_blocked(now);
    }

    /// Starts everything that the desired state needs and that is not in place yet. Each step looks at the current
    /// state, and does nothing unless something is due. The steps marked "only" are not part of the main job.
    pub(super) fn advance(&mut self, now: ClockReading) {
        // First, because the groups below renew and claim according to what this one finds.
        self.check_eligibility(now);
        // The renewal leaves before the writes and reads below, because leadership depends on it.
        self.keep_lease_and_keys(now);
        // These writes compare the candidate key's version, so they must see a move that has just begun, and wait.
        self.update_candidate_key(now);
        // The claim follows the lease and the keys, because it waits while a move or a deleted key is unresolved.
        self.observe_and_claim(now);
        // These reads come after the claim, because a failover waits for the claim.
        self.advance_switchover(now); // Only for a switchover.
        self.find_leader_address(now); // Only with a leader port. It also ends a former leader's search.
        // Retries come last, so that no request is repeated that a step above has given up.
        self.maintain_requests(now);
    }

    fn check_eligibility(&mut self, now: ClockReading) {
        self.withdraw_if_ineligible(now);
        self.compare_stores(now); // A claim requires that all endpoints lead to one store.
        self.note_unused_lock(now); // Only while it holds the lock without leading. May make a renewal due.
        self.retire_lease(now); // Only with a deputy.
    }

    fn keep_lease_and_keys(&mut self, now: ClockReading) {
        self.advance_lease(now);
        self.advance_registration(now);
        self.advance_deleted_lock(now); // Only after somebody has deleted or overwritten a key.
        self.advance_move(now); // Only after an election inside etcd or a restart, or with a deputy.
    }

    fn update_candidate_key(&mut self, now: ClockReading) {
        self.advance_appointment(now); // Only with a deputy. It goes first, because leadership can depend on it.
        self.update_own_record(now);
    }

    fn observe_and_claim(&mut self, now: ClockReading) {
        self.advance_deputy(now); // Only with a deputy.
        self.advance_announcement(now); // May ask for a read, which the next step sends.
        self.advance_observation(now);
        self.advance_campaign(now);
    }

    fn maintain_requests(&mut self, now: ClockReading) {
        self.advance_probes(now);
        self.send_due(now);
        self.update_reachability(now);
    }

    /// When [`expire`](Self::expire) or [`advance`](Self::advance) is due next.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let timeouts = self.timeouts();
        [
            self.held_lease().and_then(|lease| lease.renewals.deadline(timeouts, self.renewal_interval())),
            self.pending.deadline(timeouts),
            self.probe_deadline(),
            self.queue_deadline(),
            self.observation_deadline(),
            self.campaign_deadline(),
            self.deleted_lock_deadline(),
            self.announcement_deadline(),
            self.switchover_deadline(),
            self.deputy_deadline(),
            self.retirement_deadline(),
            self.release.deadline(),
            self.reachability.deadline(self.attempt_timeout()),
            self.recovery_deadline(),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Whether the lock key is attached to this candidate's lease, as far as is known.
    pub(super) fn holds_lock(&self) -> bool {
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

    fn lease_ttl(&self) -> Duration {
        self.settings.timings.lease_ttl()
    }

    fn report(&mut self, notice: Notice) {
        self.out.report(notice);
    }
}
