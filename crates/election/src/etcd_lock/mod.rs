//! The leader lock as a key in etcd, attached to a lease that is kept alive. Start with [`EtcdLock::advance`].
//!
//! The files of this folder are the main job. Only they have methods of [`EtcdLock`], and each calls only the files below
//! it in this table. `make lint` checks both.
//!
//! | File | What it does |
//! |---|---|
//! | `mod.rs` | Orders the steps of a turn. |
//! | `status.rs` | Tells who leads, and why this candidate does not. |
//! | `events.rs` | Passes on each event of etcd. |
//! | `renewal.rs` | Keeps the lease alive, and extends the leadership deadline. |
//! | `registration.rs` | Creates this candidate's key. |
//! | `claim.rs` | Acquires the lock. |
//! | `observation.rs` | Reads and watches the lock key. |
//! | `release.rs` | Releases the lock, or finds that its lease is gone. |
//! | `store_checks.rs` | Refuses responses from another store, or from one that was reset. |
//! | `leasing.rs` | Requests, replaces and revokes the lease. |
//! | `conditions.rs` | Lists the reasons not to claim and not to lead. |
//! | `send.rs` | Sends a request, and closes a stream or a watch. |
//!
//! Each subfolder is a part that owns its state, and never sees [`EtcdLock`]. `facts/` and `lease/` hold what is known, and
//! `requests/` talks to etcd. The other parts take [`Facts`] and return a decision, such as a call to send.

mod claim;
mod conditions;
mod events;
mod leasing;
mod observation;
mod registration;
mod release;
mod renewal;
mod send;
mod status;
mod store_checks;

// The parts that the main job builds on.
mod campaign;
mod facts;
mod lease;
mod line;
mod lookups;
mod requests;

// The parts for options and faults.
mod damaged_store;
mod deputy;
mod queue;
mod resume;
mod switchover;

use std::sync::Arc;

use bellwether_types::time::{ClockReading, Instant};

use super::contract::{DesiredState, LockTask, LockUpdate};
use super::etcd::{Finding, Operation, TermEndQuery};
use super::outbox::Outbox;
use super::settings::{LockKind, Settings};
use super::term_log::TermLog;
use campaign::{Campaign, UnusedLock};
use damaged_store::{DeletedLock, KnownBlocker, StoreComparison};
use deputy::{Appointment, LeaderReads};
use facts::Facts;
use lease::KnownRaftTerm;
use line::{Announcement, AnnouncementAction, SkippableReads};
pub use line::{Rank, order_of_claims};
use lookups::{LeaderAddress, TermEnds};
use queue::QueueAbsence;
pub use queue::drop_second_keys;
use release::Release;
use requests::{ReadSchedule, Requests};
use resume::RecoveryState;
use switchover::{KnownSuccessor, Switchover};

/// The lock as this candidate knows it, and the state that is needed to acquire, renew and release it.
#[derive(Clone, Debug)]
pub(super) struct EtcdLock {
    pub(super) out: Outbox,
    pub(super) terms: Box<TermLog>,
    facts: Facts,
    requests: Requests,
    reads: ReadSchedule,
    raft_term: Option<KnownRaftTerm>,
    campaign: Campaign,
    unused_lock: UnusedLock,
    release: Release,
    /// The lock key may be attached to the lease that is being given up, even if this process has no term.
    may_hold_lock: bool,

    // A long line.
    announcement: Announcement,
    skippable_reads: SkippableReads,

    // Lookups.
    leader_address: LeaderAddress,
    term_ends: Box<TermEnds>,

    // Options.
    appointment: Appointment,
    leader_reads: LeaderReads,
    queue: QueueAbsence,
    recovery: RecoveryState,
    switchover: Switchover,
    successor: KnownSuccessor,

    // A damaged store.
    stores: StoreComparison,
    blocker: KnownBlocker,
    deleted_lock: DeletedLock,
}

impl EtcdLock {
    pub(super) fn new(settings: Arc<Settings>, desired: DesiredState, now: ClockReading, mut out: Outbox) -> Self {
        let LockKind::Etcd(etcd) = settings.lock else { unreachable!("the settings are of another lock") };
        Self {
            requests: Requests::new(now.boot, etcd.endpoints, &settings.timings, &mut out.random),
            reads: ReadSchedule::new(now.boot, settings.timings.keepalive_interval()),
            recovery: RecoveryState::of(settings.recovery.clone()),
            facts: Facts::new(settings, etcd, desired),
            out,
            terms: Box::default(),
            raft_term: None,
            campaign: Campaign::default(),
            unused_lock: UnusedLock::default(),
            release: Release::default(),
            may_hold_lock: false,
            announcement: Announcement::default(),
            skippable_reads: SkippableReads::default(),
            leader_address: LeaderAddress::default(),
            term_ends: Box::default(),
            appointment: Appointment::NONE,
            leader_reads: LeaderReads::NONE,
            queue: QueueAbsence::default(),
            switchover: Switchover::new(now.boot),
            successor: KnownSuccessor::default(),
            stores: StoreComparison::new(now.boot),
            blocker: KnownBlocker::default(),
            deleted_lock: DeletedLock::default(),
        }
    }

    /// Stores what leadership wants from now on. Returns whether that has changed.
    pub(super) fn set_desired_state(&mut self, now: ClockReading, desired: DesiredState) -> bool {
        let task = desired.task;
        let before = std::mem::replace(&mut self.facts.link.desired, desired);
        if !self.has_reconnect_window() {
            self.facts.lease.change(|lease| lease.keep_alives.cancel_reconnect_window());
        }
        if task != before.task {
            match task {
                LockTask::Regain => self.facts.lease.renew_by(now.boot),
                LockTask::Release { leave } => self.release(now, leave),
                LockTask::Watch | LockTask::Resume | LockTask::Contend { .. } | LockTask::Lead | LockTask::Keep => {}
            }
        }
        self.facts.link.desired != before
    }

    pub(super) fn poll_update(&mut self) -> Option<LockUpdate> {
        self.facts.link.poll(self.facts.lease.deadlines())
    }

    pub(super) fn poll_term_end_query(&mut self, now: Instant) -> Option<TermEndQuery> {
        self.term_ends.poll_query(now, &self.facts, &self.requests)
    }

    pub(super) fn on_finding(&mut self, now: Instant, finding: Finding) {
        self.term_ends.on_finding(now, &self.facts, finding, &mut self.terms);
    }

    /// Gives up what has timed out, and a term that cannot go on. Runs before anything new is decided.
    pub(super) fn expire(&mut self, now: ClockReading) {
        self.requests.expire(now.boot, &mut self.out);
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
        self.find_leader_address(now); // Only with a leader port.
        // Retries come last, so that no request is repeated that a step above has given up.
        self.requests.advance(self.send_rules(now), &mut self.out);
        self.unused_lock.clear_if_etcd_is_silent(now.boot, &self.facts, &self.requests);
    }

    fn check_eligibility(&mut self, now: ClockReading) {
        self.withdraw_if_ineligible(now);
        self.compare_stores(now); // A claim requires that all endpoints lead to one store.
        self.note_unused_lock(now); // Only while it holds the lock without leading. May make a renewal due.
        if deputy::lease::must_revoke(now.boot, &self.facts, &self.requests, &self.successor) {
            self.revoke_lease(now);
        }
    }

    fn keep_lease_and_keys(&mut self, now: ClockReading) {
        self.advance_lease(now);
        self.advance_registration(now);
        self.clear_held_keys(now); // Only after somebody has deleted or overwritten a key.
        self.advance_move(now); // Only after an election inside etcd or a restart, or with a deputy.
    }

    fn update_candidate_key(&mut self, now: ClockReading) {
        // The naming of a deputy goes first, because leadership can depend on it.
        let appointment = self.appointment.advance(&self.facts, &self.requests);
        self.request_or_give_up(now, Operation::Appoint, appointment);
        self.update_own_record(now);
    }

    fn observe_and_claim(&mut self, now: ClockReading) {
        // Only a deputy needs these two calls.
        self.request_or_give_up(
            now,
            Operation::ReadLeader,
            self.leader_reads.read(now.boot, &self.facts, &self.requests),
        );
        self.request_or_give_up(now, Operation::ReleaseFor, self.leader_reads.release(&self.facts));
        match self.announcement.advance(now.boot, &self.facts) {
            Some(AnnouncementAction::GiveUp) => self.requests.give_up(Operation::Announce),
            // After a watch has failed, a read is already planned, with a backoff.
            Some(AnnouncementAction::ReadLine) if !self.reads.is_backing_off() => self.reads.read_at(now.boot),
            Some(AnnouncementAction::Write(call)) => self.request(now, call),
            Some(AnnouncementAction::ReadLine) | None => {}
        }
        self.advance_observation(now);
        self.advance_claim(now);
    }

    fn advance_switchover(&mut self, now: ClockReading) {
        let invitation = self.switchover.advance_invitation(now.boot, &self.facts);
        self.request_or_give_up(now, Operation::Invite, invitation);
        self.request_or_give_up(now, Operation::ReadSuccessor, self.successor.read(&self.facts));
        if let Some(search) = self.switchover.advance_search(now.boot, &self.facts, &self.requests) {
            self.request(now, search);
        }
    }

    /// A leader's `Find` is its search for a successor. This step gives that up when the term has ended.
    fn find_leader_address(&mut self, now: ClockReading) {
        if self.facts.link.leading_term().is_some() {
            return;
        }
        if self.leader_address.follow_holder(&self.facts) {
            self.requests.give_up(Operation::Find);
        }
        self.request_or_give_up(now, Operation::Find, self.leader_address.read(&self.facts));
    }

    /// When [`expire`](Self::expire) or [`advance`](Self::advance) is due next.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let Self { facts, requests, .. } = self;
        [
            facts.lease.held().and_then(|lease| lease.renewals.deadline(requests.timeouts(), self.renewal_interval())),
            facts.own_key.retry_at(),
            requests.deadline(),
            (!requests.is_pending(Operation::Observe)).then_some(self.reads.due_at()),
            self.claim_at().filter(|_| !requests.is_pending(Operation::Claim)),
            self.unused_lock.deadline(facts, requests),
            self.release.deadline(),
            self.announcement.deadline(facts),
            self.leader_reads.deadline(facts, requests),
            deputy::lease::revoke_deadline(facts, requests, &self.successor),
            self.queue.deadline(facts),
            self.recovery.deadline(facts, requests),
            self.switchover.deadline(facts, requests),
            self.deleted_lock.deadline(requests),
        ]
        .into_iter()
        .flatten()
        .min()
    }
}
