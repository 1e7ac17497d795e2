//! The simulation without one protection. It must find a violation, or it does not test this protection.

use std::ops::Range;

use bellwether_types::protections::Sabotage;
use models::VersionPart;

use super::{Batch, FailedRun};
use crate::Control::{self, Core, VersionWithout};
use crate::FaultProfile::{
    self, Copies, Deputies, Drains, Fading, Failovers, Handovers, OldRevokes, Operators, Overload, Restarts, Slow,
    Storm, Successors, Updates,
};
use crate::Lock::{self, Etcd, File, Lease, Postgres, Queue};
use crate::Simulated::{self, Election, Locks, Once, Shards};
use crate::locks::Promise;
use crate::{Scenario, Violation};

/// A control, and when it must be detected.
#[derive(Clone, Debug)]
pub struct ControlTrial {
    /// The world in which it must be detected.
    pub what: Simulated,
    /// The lock with which it must be detected.
    pub lock: Lock,
    /// The protection that is removed.
    pub control: Control,
    /// The fault profile in which it must be detected.
    pub profile: FaultProfile,
    /// The seeds within which it must be detected: several times what is needed now, because every change of the
    /// simulation changes all runs. Where most runs find nothing, they begin at the first that does, or shortly before.
    pub seeds: Range<u64>,
}

/// Every protection that the simulated parts depend on.
pub const TRIALS: &[ControlTrial] = &[
    trial(Etcd, Core(Sabotage::NoRequestCheck), Storm, 0..200),
    trial(Etcd, Core(Sabotage::NoMargin), Fading, 0..200),
    trial(Etcd, Core(Sabotage::NoConfirm), Storm, 0..200),
    trial(Etcd, Core(Sabotage::ConfirmByRead), OldRevokes, 0..200),
    trial(Etcd, Core(Sabotage::LatestSend), Fading, 0..200),
    trial(Etcd, Core(Sabotage::NoRaftTermCheck), OldRevokes, 0..200),
    trial(Etcd, Core(Sabotage::NoLeaseMove), OldRevokes, 0..200),
    trial(Queue, Core(Sabotage::NoLeaseMove), OldRevokes, 0..200),
    trial(Etcd, Core(Sabotage::NoHeldKey), Operators, 0..200),
    trial(Etcd, Core(Sabotage::HeldDeletedAtOnce), Operators, 0..200),
    trial(Etcd, Core(Sabotage::NoHeldWait), Operators, 0..200),
    trial(Etcd, Core(Sabotage::NoOwnKeyWait), Operators, 0..200),
    trial(Etcd, Core(Sabotage::NoReleaseFloor), Handovers, 0..200),
    trial(Etcd, Control::ViewAfterEffects, Storm, 0..200),
    trial(Etcd, Control::ConfirmBeside, Fading, 0..200),
    trial(Etcd, Core(Sabotage::NoWorkWait), Storm, 0..200),
    trial(Etcd, Control::StopTimeKept, Fading, 130..400),
    trial(Etcd, Core(Sabotage::NoNonceCheck), Copies, 0..200),
    trial(Etcd, Core(Sabotage::NoLayoutCheck), Operators, 0..200),
    trial(Etcd, Core(Sabotage::NoResetMark), Operators, 0..200),
    trial(Etcd, Core(Sabotage::NoRevisionOrder), Updates, 0..50),
    trial(Etcd, Core(Sabotage::HandoverToEqual), Successors, 0..200),
    trial(Etcd, Core(Sabotage::NoPreferenceWait), Successors, 0..200),
    trial(Etcd, Core(Sabotage::NoSuccessorWait), Successors, 0..200),
    trial(Etcd, Core(Sabotage::NoAcceptance), Successors, 0..200),
    trial(Etcd, Core(Sabotage::AddressOfEarlierLeader), Successors, 0..200),
    trial(Etcd, Core(Sabotage::NoReadyOrder), Successors, 0..200),
    trial(Etcd, Core(Sabotage::NoJobCheck), Successors, 0..200),
    trial(Etcd, Core(Sabotage::NoUnreadyHandover), Successors, 0..200),
    trial(Etcd, Core(Sabotage::NoServedTime), Successors, 0..200),
    trial(Etcd, Core(Sabotage::HandoverToUnready), Successors, 0..200),
    trial(Etcd, Core(Sabotage::NoWorkerCheck), Successors, 0..200),
    trial(Etcd, Core(Sabotage::NoWorkerBackoff), Successors, 0..200),
    trial(Etcd, Core(Sabotage::NoDeletionCheck), Successors, 0..200),
    trial(Etcd, Core(Sabotage::NoLockCheck), Successors, 0..200),
    trial(Etcd, Core(Sabotage::PromiseAlone), Deputies, 0..400),
    trial(Etcd, Core(Sabotage::PromiseFromAnswer), Deputies, 0..400),
    trial(Etcd, Core(Sabotage::NoPromiseMargin), Deputies, 0..400),
    // With seed 1, this control first causes a gap in the work, which is no proof.
    trial(Etcd, Core(Sabotage::AnyPromiseCounts), Deputies, 2..400),
    trial(Etcd, Core(Sabotage::BoundWhenConfirmed), Deputies, 0..400),
    trial(Etcd, Core(Sabotage::LongAnswers), Deputies, 0..400),
    trial(Etcd, Core(Sabotage::FreeWhenSent), Deputies, 0..400),
    trial(Etcd, Core(Sabotage::NoStoreTest), Deputies, 0..400),
    trial(Etcd, Core(Sabotage::NoRenewalWatch), Deputies, 0..400),
    trial(Etcd, Core(Sabotage::FreeWithoutLock), Deputies, 0..400),
    trial(Etcd, Core(Sabotage::NoPromiseWait), Deputies, 0..400),
    trial(Etcd, Core(Sabotage::ReleaseUnnamed), Deputies, 0..400),
    trial(Etcd, Core(Sabotage::PromiseAfterRelease), Deputies, 0..400),
    trial(Etcd, Core(Sabotage::SameIdAgain), Deputies, 0..400),
    trial(Queue, Core(Sabotage::AnyDeletionCounts), Handovers, 0..1000),
    trial(Lease, Control::NoVersionGuard, Storm, 0..200),
    trial(Lease, Control::ViewAfterEffects, Handovers, 0..400),
    trial(Lease, Control::StopTimeKept, Fading, 0..400),
    trial(Lease, Core(Sabotage::NoRequestCheck), Storm, 0..200),
    trial(Lease, Core(Sabotage::NoMargin), Storm, 0..400),
    trial(Lease, Core(Sabotage::LatestSend), Fading, 0..400),
    trial(Lease, Core(Sabotage::NoWorkWait), Handovers, 0..200),
    trial(Lease, Core(Sabotage::HoldByRenewTime), Storm, 0..200),
    trial(Lease, Core(Sabotage::NoWaitAfterDeletion), Operators, 0..400),
    trial(Lease, Core(Sabotage::EmptiedHolderIsFree), Operators, 0..400),
    trial(Lease, Core(Sabotage::OwnNameCounts), Operators, 0..400),
    trial(Lease, Core(Sabotage::ReleaseInUse), Operators, 0..400),
    trial(Lease, Core(Sabotage::NoReadFloor), Operators, 0..400),
    trial(Lease, Core(Sabotage::NoObjectFloor), Copies, 0..200),
    trial(Lease, Core(Sabotage::NoNotedTermCheck), Copies, 0..200),
    trial(Lease, Core(Sabotage::NoInheritedDuration), Restarts, 0..200),
    trial(Etcd, Core(Sabotage::NoLateResponses), Slow, 0..200),
    trial(Lease, Core(Sabotage::NoLateResponses), Slow, 0..200),
    trial(Postgres, Core(Sabotage::NoLateResponses), Slow, 0..200),
    trial(Etcd, Core(Sabotage::NoNewConnection), Slow, 0..200),
    trial(Lease, Core(Sabotage::NoNewConnection), Slow, 0..200),
    trial(Etcd, Core(Sabotage::NoRenewalInDrain), Drains, 0..200),
    trial(Lease, Core(Sabotage::NoRenewalInDrain), Drains, 0..200),
    trial(Etcd, Core(Sabotage::NoPromiseInDrain), Drains, 0..200),
    trial(Lease, Core(Sabotage::NoPromiseInDrain), Drains, 0..200),
    trial(Etcd, Core(Sabotage::NoOwnerDrain), Drains, 0..200),
    trial(Lease, Core(Sabotage::NoOwnerDrain), Drains, 0..200),
    trial(Etcd, Core(Sabotage::NoUnhealthyDrain), Drains, 0..200),
    trial(Lease, Core(Sabotage::NoUnhealthyDrain), Drains, 0..200),
    trial(Lease, Core(Sabotage::NoLateWrites), Overload, 0..200),
    trial(Lease, Core(Sabotage::NoGivingUp), Overload, 0..200),
    trial(Lease, Core(Sabotage::NoRetryLimit), Overload, 0..200),
    trial(Lease, Core(Sabotage::NoWatchPause), Overload, 0..200),
    trial(Lease, Core(Sabotage::NoWatchCheck), Overload, 0..200),
    trial(Lease, Core(Sabotage::NoSuccessorWait), Successors, 0..200),
    trial(Lease, Core(Sabotage::EarlyAcceptance), Successors, 0..5000),
    trial(Lease, Core(Sabotage::NoReadyOrder), Successors, 0..200),
    trial(Lease, Core(Sabotage::NoJobCheck), Successors, 0..200),
    trial(Lease, Core(Sabotage::NoWorkerCheck), Successors, 0..200),
    trial(Lease, Core(Sabotage::HandoverToIdle), Successors, 0..200),
    trial(Lease, Core(Sabotage::NoKubeletCheck), Successors, 0..200),
    trial(Lease, Core(Sabotage::NoUnreadyHandover), Successors, 0..200),
    trial(Lease, Core(Sabotage::HandoverToUnready), Successors, 0..200),
    trial(Lease, Core(Sabotage::PromiseAlone), Deputies, 0..400),
    trial(Lease, Core(Sabotage::PromiseFromAnswer), Deputies, 0..400),
    trial(Lease, Core(Sabotage::NoPromiseMargin), Deputies, 0..400),
    trial(Lease, Core(Sabotage::AnyPromiseCounts), Deputies, 0..400),
    trial(Lease, Core(Sabotage::BoundWhenConfirmed), Deputies, 0..400),
    trial(Lease, Core(Sabotage::LongAnswers), Deputies, 0..400),
    trial(Lease, Core(Sabotage::FreeWhenSent), Deputies, 0..400),
    trial(Lease, Core(Sabotage::NoStoreTest), Deputies, 0..400),
    trial(Lease, Core(Sabotage::NoRenewalWatch), Deputies, 0..400),
    trial(Lease, Core(Sabotage::FreeOnSight), Deputies, 0..400),
    trial(Lease, Core(Sabotage::NoPromiseWait), Deputies, 0..400),
    trial(Lease, Core(Sabotage::ReleaseUnnamed), Deputies, 0..400),
    trial(Lease, Core(Sabotage::PromiseAfterRelease), Deputies, 0..400),
    trial(Lease, Core(Sabotage::SameIdAgain), Deputies, 0..400),
    trial(Lease, Core(Sabotage::SilentStandbyIsDead), Deputies, 0..2000),
    trial(Lease, Core(Sabotage::ResumeKeepsDeputy), Deputies, 0..400),
    trial(Postgres, Core(Sabotage::NoOldRecords), Handovers, 0..400),
    trial(Postgres, Core(Sabotage::OwnOldRecordCounts), Handovers, 0..400),
    trial(Postgres, Core(Sabotage::OneWaitForAllServers), Failovers, 0..400),
    trial(Postgres, Core(Sabotage::StandbysInOldRecord), Handovers, 0..400),
    trial(Postgres, Core(Sabotage::MissingRecordIsFree), Handovers, 0..400),
    trial(Postgres, Core(Sabotage::RewriteWithoutRight), Fading, 0..400),
    trial(Postgres, Core(Sabotage::SecondRelease), Handovers, 0..400),
    trial(Postgres, Core(Sabotage::ResumeOverOldRecord), Restarts, 0..400),
    trial(Postgres, Core(Sabotage::InheritedReleaseOfOldRecord), Restarts, 0..400),
    trial(Postgres, Core(Sabotage::NoShortestLease), Handovers, 0..400),
    trial(Postgres, Core(Sabotage::TermOfReplacedVersion), Handovers, 0..400),
    trial(Postgres, Core(Sabotage::NoStopWithoutClaim), Operators, 0..400),
    trial(Postgres, Core(Sabotage::RewriteOverLaterTerm), Operators, 0..400),
    trial(Postgres, Core(Sabotage::NoWaitAfterDeletion), Operators, 0..400),
    trial(Postgres, Core(Sabotage::EmptiedHolderIsFree), Operators, 0..400),
    trial(Postgres, Core(Sabotage::OwnNameCounts), Operators, 0..400),
    trial(Postgres, Core(Sabotage::ReleaseInUse), Operators, 0..400),
    trial(Postgres, Core(Sabotage::NoWaitForUnseenHolder), Operators, 0..1000),
    trial(Postgres, Core(Sabotage::NoFailoverFloor), Copies, 0..200),
    trial(Postgres, Core(Sabotage::NoTermFloor), Copies, 0..200),
    trial(Postgres, Core(Sabotage::TableBySearchPath), Copies, 0..200),
    trial(Postgres, Control::NoVersionGuard, Storm, 0..400),
    trial(Postgres, Control::RowCreationIsLost, Handovers, 0..400),
    trial(Postgres, Control::NoServerGuard, Handovers, 0..400),
    trial(Postgres, Control::TimelineAlone, Failovers, 0..400),
    trial(Postgres, Control::ReplicaIsUsed, Failovers, 0..400),
    trial(Postgres, VersionWithout(VersionPart::Clock), Failovers, 0..400),
    trial(Postgres, VersionWithout(VersionPart::Failovers), Handovers, 0..400),
    trial(Postgres, VersionWithout(VersionPart::Term), Failovers, 0..400),
    trial(Postgres, Core(Sabotage::ReleaseOfOldRecord), Deputies, 0..400),
    trial(Postgres, Core(Sabotage::RewriteWithoutPromise), Deputies, 0..400),
    trial(Postgres, Core(Sabotage::CopiedDeputy), Deputies, 0..400),
    trial(File, Core(Sabotage::NoWaitAfterDeath), Restarts, 0..400),
    trial(File, Core(Sabotage::NoWaitAfterDeletion), Operators, 0..400),
    trial(File, Core(Sabotage::EmptiedHolderIsFree), Operators, 0..400),
    trial(File, Core(Sabotage::OwnNameCounts), Operators, 0..400),
    trial(File, Core(Sabotage::ReleaseInUse), Operators, 0..400),
    trial(File, Core(Sabotage::NoWaitForUnseenHolder), Operators, 1200..5000),
    trial(File, Control::NoVersionGuard, Storm, 0..400),
    trial(File, VersionWithout(VersionPart::Clock), Operators, 0..400),
    trial(File, Control::GuardianHoldsNoSign, Restarts, 0..400),
    trial(File, Control::NoSignOfLife, Restarts, 0..400),
    trial(Postgres, Core(Sabotage::NoRunCompare), Storm, 0..400).of(Once),
    trial(Postgres, Core(Sabotage::NoRunWait), Storm, 0..400).of(Once),
    trial(Postgres, Core(Sabotage::NoRunReport), Storm, 0..400).of(Once),
    trial(Postgres, Core(Sabotage::NoSchedule), Storm, 0..400).of(Once),
    trial(Postgres, Core(Sabotage::NoRetryWatch), Storm, 0..400).of(Once),
    trial(Postgres, Core(Sabotage::NoUngrantedRuns), Storm, 0..400).of(Once),
    trial(Postgres, Core(Sabotage::GrantedRunIsFree), Storm, 0..400).of(Once),
    trial(Postgres, Core(Sabotage::NoLostWrites), Failovers, 0..200).of(Once),
    trial(Postgres, Core(Sabotage::NoFailoverWait), Failovers, 0..200).of(Once),
    trial(Lease, Core(Sabotage::NoSessionEnd), Storm, 31..2000).of(Locks),
    trial(File, Core(Sabotage::NoSessionWait), Storm, 0..2000).of(Locks),
    trial(Lease, Core(Sabotage::SessionReadFirst), Storm, 69..2000).of(Locks),
    trial(Postgres, Core(Sabotage::NoServerWait), Storm, 2..2000).of(Locks),
    trial(Postgres, Core(Sabotage::NoLongestLease), Storm, 1506..3000).of(Locks),
    trial(Postgres, Core(Sabotage::NoRewrite), Storm, 23..2000).of(Locks),
    trial(Postgres, Core(Sabotage::RewriteOnOpenServer), Storm, 381..3000).of(Locks),
    trial(Etcd, Core(Sabotage::LocksOutliveSession), Storm, 31..2000).of(Locks),
    trial(File, Core(Sabotage::NoAnswerWait), Storm, 4..2000).of(Locks),
    trial(Etcd, Core(Sabotage::NoAudit), Operators, 0..2000).of(Locks),
    trial(Postgres, Core(Sabotage::NoIdleAudit), Storm, 0..2000).of(Locks),
    trial(Lease, Core(Sabotage::NoStoreClock), Storm, 13..2000).of(Locks),
    trial(Etcd, Core(Sabotage::NoLine), Storm, 1..2000).of(Locks),
    trial(Etcd, Core(Sabotage::NoMargin), Storm, 243..2000).of(Locks),
    trial(Etcd, Core(Sabotage::LatestSend), Storm, 13..2000).of(Locks),
    trial(Etcd, Core(Sabotage::NoRaftTermCheck), Storm, 68..2000).of(Locks),
    trial(Etcd, Core(Sabotage::NoConfirm), Storm, 127..2000).of(Locks),
    trial(Etcd, Core(Sabotage::ConfirmByRead), Storm, 0..2000).of(Locks),
    trial(Etcd, Core(Sabotage::HeldClaimByRead), Storm, 636..4000).of(Locks),
    trial(Etcd, Core(Sabotage::NoSessionMove), Storm, 14..2000).of(Locks),
    trial(Etcd, Core(Sabotage::RightBeforeMove), Storm, 56..2000).of(Locks),
    trial(Etcd, Core(Sabotage::RevokeBeforeMove), Storm, 0..2000).of(Locks),
    trial(Postgres, Core(Sabotage::NoShortestLease), Storm, 425..2000).of(Locks),
    trial(Postgres, Core(Sabotage::NoDeletionWait), Operators, 1..2000).of(Locks),
    trial(File, Core(Sabotage::NoDeletionWait), Operators, 1..2000).of(Locks),
    trial(Etcd, Core(Sabotage::NoDeletionWait), Operators, 1..2000).of(Locks),
    trial(Etcd, Core(Sabotage::OwnLeaseAfterDeletion), Operators, 25..2000).of(Locks),
    trial(File, Core(Sabotage::ClaimWithoutSession), Operators, 1..2000).of(Locks),
    trial(Etcd, Control::NoJumpAfterStop, Storm, 34..2000).of(Locks),
    trial(Etcd, Core(Sabotage::NoShardWait), Storm, 0..2000).of(Shards),
    trial(Etcd, Core(Sabotage::NoStoppedVersion), Storm, 4..2000).of(Shards),
    trial(Lease, Core(Sabotage::NoSecondMemberRead), Storm, 2..2000).of(Shards),
    trial(File, Core(Sabotage::NoRestartDelay), Storm, 2..2000).of(Shards),
    trial(File, Core(Sabotage::NoAnswerWait), Storm, 1..2000).of(Shards),
    trial(Lease, Core(Sabotage::NoStopWithin), Storm, 11..2000).of(Shards),
    trial(File, Core(Sabotage::NoBusy), Storm, 1..2000).of(Shards),
    trial(Lease, Core(Sabotage::NoCrashDelay), Storm, 3..2000).of(Shards),
    trial(File, Core(Sabotage::NoNotes), Storm, 3..2000).of(Shards),
    trial(Postgres, Core(Sabotage::NoRewrite), Storm, 0..2000).of(Shards),
    trial(Etcd, Core(Sabotage::NoSessionMove), Storm, 8..2000).of(Shards),
    trial(Etcd, Core(Sabotage::RightBeforeMove), Storm, 16..3000).of(Shards),
    trial(Etcd, Core(Sabotage::RevokeBeforeMove), Storm, 0..2000).of(Shards),
    trial(Postgres, Core(Sabotage::NoShortestLease), Storm, 52..2000).of(Shards),
    trial(Postgres, Core(Sabotage::NoDeletionWait), Operators, 1..2000).of(Shards),
    trial(Lease, Control::NoJumpAfterStop, Storm, 8..2000).of(Shards),
];

const fn trial(lock: Lock, control: Control, profile: FaultProfile, seeds: Range<u64>) -> ControlTrial {
    ControlTrial { what: Election, lock, control, profile, seeds }
}

/// The invariants that say that a lock was taken too early, or that applications relied on two leaders or on a wrong
/// one. A run that only has no leader, sends too many requests, or panics does not prove that a protection is needed.
const SAFETY: [&str; 13] = [
    "at_most_one_leader_answers",
    "answers_hold_for_their_validity",
    "terms_only_grow",
    // etcd
    "no_leader_without_lease_and_key",
    "no_leader_against_a_veto",
    "resign_deletes_only_own_key",
    "child_runs_only_inside_a_term",
    "superseded_ends_by_until",
    // a shared record
    "nobody_leads_below_what_it_has_named",
    "a_holder_is_replaced_after_its_time",
    "a_deputy_releases_after_the_last_answer",
    "work_runs_on_one_machine",
    "a_client_overlaps_for_a_bounded_time",
];
/// The same for named locks and shards.
const SAFETY_OF_LOCKS: [Promise; 5] =
    [Promise::OneHolder, Promise::OneOf, Promise::TermsGrow, Promise::NoOldTermWritten, Promise::DeletionNoticed];

impl Violation {
    /// Whether it breaks a promise of safety, and not one of progress.
    pub fn is_unsafe(&self) -> bool {
        SAFETY.contains(&self.invariant) || SAFETY_OF_LOCKS.map(Promise::name).contains(&self.invariant)
    }
}

impl ControlTrial {
    const fn of(self, what: Simulated) -> Self {
        Self { what, ..self }
    }

    /// The runs without the protection.
    pub fn batch(&self) -> Batch {
        let Self { what, lock, control, profile, .. } = *self;
        Batch::of(Scenario { what, control: Some(control), ..Scenario::of_seed(lock, 0, profile) }, self.seeds.clone())
    }
}

impl FailedRun {
    /// Whether this failure shows that the protection that was removed is needed.
    pub fn is_proof(&self) -> bool {
        if self.scenario.what == Once {
            // Each invariant of jobs is a promise to the user.
            return self.violation.invariant != "panic";
        }
        let proofs: &[&str] = match (self.scenario.profile, self.scenario.control) {
            // These protections are there for progress. They do not prevent two leaders.
            (Overload, _) => &["the_election_goes_on", "requests_are_paced"],
            (Slow, _) => &["a_slow_store_costs_only_time"],
            (_, Some(Core(Sabotage::NoRenewalInDrain | Sabotage::NoUnhealthyDrain))) => {
                &["a_planned_stop_waits_for_the_work"]
            }
            (_, Some(Core(Sabotage::NoOwnerDrain))) => {
                &["a_planned_stop_waits_for_the_work", "answers_hold_for_their_validity"]
            }
            (Updates, _) => &["an_update_hands_over_twice_at_most"],
            (_, Some(Core(Sabotage::HandoverToEqual))) => &["priority_hands_over_only_upwards"],
            (_, Some(Core(Sabotage::AnyDeletionCounts))) => &["only_a_deleted_lock_counts_as_deleted"],
            (_, Some(Core(Sabotage::NoPreferenceWait))) => &["priority_ends_no_term_early"],
            (_, Some(Core(Sabotage::NoSuccessorWait))) => &["the_successor_leads_next"],
            (_, Some(Core(Sabotage::NoAcceptance))) => &["a_wrong_name_ends_no_term"],
            (_, Some(Core(Sabotage::AddressOfEarlierLeader))) => &["an_address_is_that_of_the_leader"],
            (_, Some(Core(Sabotage::NoReadyOrder))) => &["a_ready_pod_leads_next"],
            (_, Some(Core(Sabotage::EarlyAcceptance))) => &["a_waiting_successor_does_not_accept"],
            (_, Some(Core(Sabotage::SilentStandbyIsDead))) => &["a_live_standby_keeps_its_place"],
            (_, Some(Core(Sabotage::NoStoreTest))) => &["a_silent_leader_is_replaced_in_time"],
            (_, Some(Core(Sabotage::NoRenewalWatch))) => &["a_live_leader_is_not_released"],
            (_, Some(Core(Sabotage::NoJobCheck))) => &["a_job_leads_only_while_no_other_pod_can"],
            (_, Some(Core(Sabotage::NoKubeletCheck | Sabotage::NoUnreadyHandover | Sabotage::HandoverToUnready))) => {
                &["a_pod_that_cannot_serve_costs_a_term_only_for_a_ready_pod"]
            }
            (_, Some(Core(Sabotage::NoServedTime))) => &["an_unready_leader_has_served_and_waited"],
            (_, Some(Core(Sabotage::NoDeletionCheck | Sabotage::NoLockCheck))) => {
                &["a_deleted_pod_begins_no_term", "no_pod_leads_when_it_must_not"]
            }
            (_, Some(Core(Sabotage::NoWorkerCheck))) => &["the_work_moves_to_a_worker"],
            (_, Some(Core(Sabotage::HandoverToIdle))) => &["a_leader_without_a_worker_stays_unless_that_helps"],
            (_, Some(Core(Sabotage::NoWorkerBackoff))) => &["failing_work_moves_ever_more_rarely"],
            (_, Some(Control::ReplicaIsUsed)) => &["somebody_leads_after_the_heal"],
            (_, Some(Control::NoSignOfLife)) => &["a_dead_holder_is_replaced_soon"],
            (_, Some(Core(Sabotage::NoRestartDelay))) => &[Promise::FewMoves.name()],
            (_, Some(Core(Sabotage::NoCrashDelay | Sabotage::NoNotes))) => &[Promise::HealthyWork.name()],
            (_, Some(Core(Sabotage::NoIdleAudit))) => &[Promise::ReturnedClaimEnds.name()],
            (_, Some(Core(Sabotage::NoStoreClock))) => &[Promise::DeadHolderNoticed.name()],
            (_, Some(Core(Sabotage::NoLine))) => &[Promise::NoStarving.name()],
            _ => return self.violation.is_unsafe(),
        };
        proofs.contains(&self.violation.invariant)
    }

    /// Without one of its rules, a run often breaks another invariant first. The search goes on then, except for an
    /// election in etcd.
    pub(super) fn is_side_effect(&self) -> bool {
        let must_prove = self.scenario.what == Election && self.scenario.lock.is_in_etcd();
        !must_prove && self.scenario.control.is_some() && !self.is_proof()
    }
}
