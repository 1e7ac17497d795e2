//! The simulation without one protection. It must find a violation, or it does not test this protection.

use std::ops::Range;

use bellwether_core::model::VersionPart;
use bellwether_core::protections::Protection;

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
    trial(Etcd, Core(Protection::NoRequestCheck), Storm, 0..200),
    trial(Etcd, Core(Protection::NoMargin), Fading, 0..200),
    trial(Etcd, Core(Protection::NoConfirm), Storm, 0..200),
    trial(Etcd, Core(Protection::LatestSend), Fading, 0..200),
    trial(Etcd, Core(Protection::NoRaftTermCheck), OldRevokes, 0..200),
    trial(Etcd, Core(Protection::NoLeaseMove), OldRevokes, 0..200),
    trial(Queue, Core(Protection::NoLeaseMove), OldRevokes, 0..200),
    trial(Etcd, Core(Protection::NoHeldKey), Operators, 0..200),
    trial(Etcd, Core(Protection::HeldDeletedAtOnce), Operators, 0..200),
    trial(Etcd, Core(Protection::NoHeldWait), Operators, 0..200),
    trial(Etcd, Core(Protection::NoOwnKeyWait), Operators, 0..200),
    trial(Etcd, Core(Protection::NoReleaseFloor), Handovers, 0..200),
    trial(Etcd, Control::ViewAfterEffects, Storm, 0..200),
    trial(Etcd, Control::ConfirmBeside, Fading, 0..200),
    trial(Etcd, Core(Protection::NoWorkWait), Storm, 0..200),
    trial(Etcd, Control::StopTimeKept, Fading, 130..400),
    trial(Etcd, Core(Protection::NoNonceCheck), Copies, 0..200),
    trial(Etcd, Core(Protection::NoLayoutCheck), Operators, 0..200),
    trial(Etcd, Core(Protection::NoResetMark), Operators, 0..200),
    trial(Etcd, Core(Protection::NoRevisionOrder), Updates, 0..50),
    trial(Etcd, Core(Protection::HandoverToEqual), Successors, 0..200),
    trial(Etcd, Core(Protection::NoPreferenceWait), Successors, 0..200),
    trial(Etcd, Core(Protection::NoSuccessorWait), Successors, 0..200),
    trial(Etcd, Core(Protection::NoAcceptance), Successors, 0..200),
    trial(Etcd, Core(Protection::AddressOfEarlierLeader), Successors, 0..200),
    trial(Etcd, Core(Protection::NoReadyOrder), Successors, 0..200),
    trial(Etcd, Core(Protection::NoJobCheck), Successors, 0..200),
    trial(Etcd, Core(Protection::HandoverToUnready), Successors, 0..200),
    trial(Etcd, Core(Protection::NoWorkerCheck), Successors, 0..200),
    trial(Etcd, Core(Protection::NoWorkerBackoff), Successors, 0..200),
    trial(Etcd, Core(Protection::NoDeletionCheck), Successors, 0..200),
    trial(Etcd, Core(Protection::NoLockCheck), Successors, 0..200),
    trial(Etcd, Core(Protection::PromiseAlone), Deputies, 0..400),
    trial(Etcd, Core(Protection::PromiseFromAnswer), Deputies, 0..400),
    trial(Etcd, Core(Protection::NoPromiseMargin), Deputies, 0..400),
    trial(Etcd, Core(Protection::AnyPromiseCounts), Deputies, 0..400),
    trial(Etcd, Core(Protection::BoundWhenConfirmed), Deputies, 10..400),
    trial(Etcd, Core(Protection::LongAnswers), Deputies, 0..400),
    trial(Etcd, Core(Protection::FreeWhenSent), Deputies, 0..400),
    trial(Etcd, Core(Protection::NoStoreTest), Deputies, 0..400),
    trial(Etcd, Core(Protection::NoRenewalWatch), Deputies, 0..400),
    trial(Etcd, Core(Protection::FreeWithoutLock), Deputies, 0..400),
    trial(Etcd, Core(Protection::NoPromiseWait), Deputies, 0..400),
    trial(Etcd, Core(Protection::ReleaseUnnamed), Deputies, 0..400),
    trial(Etcd, Core(Protection::PromiseAfterRelease), Deputies, 0..400),
    trial(Etcd, Core(Protection::SameIdAgain), Deputies, 0..400),
    trial(Queue, Core(Protection::NoPlaceCheck), Storm, 1350..5000),
    trial(Queue, Core(Protection::AnyDeletionCounts), Handovers, 0..1000),
    trial(Lease, Control::NoVersionGuard, Storm, 0..200),
    trial(Lease, Control::ViewAfterEffects, Handovers, 0..400),
    trial(Lease, Control::StopTimeKept, Fading, 0..400),
    trial(Lease, Core(Protection::NoRequestCheck), Storm, 0..200),
    trial(Lease, Core(Protection::NoMargin), Storm, 0..400),
    trial(Lease, Core(Protection::LatestSend), Fading, 0..400),
    trial(Lease, Core(Protection::NoWorkWait), Handovers, 0..200),
    trial(Lease, Core(Protection::HoldByRenewTime), Storm, 0..200),
    trial(Lease, Core(Protection::NoWaitAfterDeletion), Operators, 0..400),
    trial(Lease, Core(Protection::EmptiedHolderIsFree), Operators, 0..400),
    trial(Lease, Core(Protection::OwnNameCounts), Operators, 0..400),
    trial(Lease, Core(Protection::ReleaseInUse), Operators, 0..400),
    trial(Lease, Core(Protection::NoReadFloor), Operators, 0..400),
    trial(Lease, Core(Protection::NoObjectFloor), Copies, 0..200),
    trial(Lease, Core(Protection::NoNotedTermCheck), Copies, 0..200),
    trial(Lease, Core(Protection::NoInheritedDuration), Restarts, 0..200),
    trial(Etcd, Core(Protection::NoLateResponses), Slow, 0..200),
    trial(Lease, Core(Protection::NoLateResponses), Slow, 0..200),
    trial(Postgres, Core(Protection::NoLateResponses), Slow, 0..200),
    trial(Etcd, Core(Protection::NoNewConnection), Slow, 0..200),
    trial(Lease, Core(Protection::NoNewConnection), Slow, 0..200),
    trial(Etcd, Core(Protection::NoRenewalInDrain), Drains, 0..200),
    trial(Lease, Core(Protection::NoRenewalInDrain), Drains, 0..200),
    trial(Etcd, Core(Protection::NoPromiseInDrain), Drains, 0..200),
    trial(Lease, Core(Protection::NoPromiseInDrain), Drains, 0..200),
    trial(Etcd, Core(Protection::NoOwnerDrain), Drains, 0..200),
    trial(Lease, Core(Protection::NoOwnerDrain), Drains, 0..200),
    trial(Lease, Core(Protection::NoLateWrites), Overload, 0..200),
    trial(Lease, Core(Protection::NoGivingUp), Overload, 0..200),
    trial(Lease, Core(Protection::NoRetryLimit), Overload, 0..200),
    trial(Lease, Core(Protection::NoWatchPause), Overload, 0..200),
    trial(Lease, Core(Protection::NoWatchCheck), Overload, 0..200),
    trial(Lease, Core(Protection::NoSuccessorWait), Successors, 0..200),
    trial(Lease, Core(Protection::EarlyAcceptance), Successors, 0..5000),
    trial(Lease, Core(Protection::NoReadyOrder), Successors, 0..200),
    trial(Lease, Core(Protection::NoJobCheck), Successors, 0..200),
    trial(Lease, Core(Protection::NoWorkerCheck), Successors, 0..200),
    trial(Lease, Core(Protection::HandoverToIdle), Successors, 0..200),
    trial(Lease, Core(Protection::NoKubeletCheck), Successors, 0..200),
    trial(Lease, Core(Protection::HandoverToUnready), Successors, 0..200),
    trial(Lease, Core(Protection::PromiseAlone), Deputies, 0..400),
    trial(Lease, Core(Protection::PromiseFromAnswer), Deputies, 0..400),
    trial(Lease, Core(Protection::NoPromiseMargin), Deputies, 0..400),
    trial(Lease, Core(Protection::AnyPromiseCounts), Deputies, 0..400),
    trial(Lease, Core(Protection::BoundWhenConfirmed), Deputies, 0..400),
    trial(Lease, Core(Protection::LongAnswers), Deputies, 0..400),
    trial(Lease, Core(Protection::FreeWhenSent), Deputies, 0..400),
    trial(Lease, Core(Protection::NoStoreTest), Deputies, 0..400),
    trial(Lease, Core(Protection::NoRenewalWatch), Deputies, 0..400),
    trial(Lease, Core(Protection::FreeOnSight), Deputies, 0..400),
    trial(Lease, Core(Protection::NoPromiseWait), Deputies, 0..400),
    trial(Lease, Core(Protection::ReleaseUnnamed), Deputies, 0..400),
    trial(Lease, Core(Protection::PromiseAfterRelease), Deputies, 0..400),
    trial(Lease, Core(Protection::SameIdAgain), Deputies, 0..400),
    trial(Lease, Core(Protection::SilentStandbyIsDead), Deputies, 0..2000),
    trial(Lease, Core(Protection::ResumeKeepsDeputy), Deputies, 0..400),
    trial(Postgres, Core(Protection::NoOldRecords), Handovers, 0..400),
    trial(Postgres, Core(Protection::OwnOldRecordCounts), Handovers, 0..400),
    trial(Postgres, Core(Protection::OneWaitForAllServers), Failovers, 0..400),
    trial(Postgres, Core(Protection::StandbysInOldRecord), Handovers, 0..400),
    trial(Postgres, Core(Protection::MissingRecordIsFree), Handovers, 0..400),
    trial(Postgres, Core(Protection::RewriteWithoutRight), Fading, 0..400),
    trial(Postgres, Core(Protection::SecondRelease), Handovers, 0..400),
    trial(Postgres, Core(Protection::ResumeOverOldRecord), Restarts, 0..400),
    trial(Postgres, Core(Protection::InheritedReleaseOfOldRecord), Restarts, 0..400),
    trial(Postgres, Core(Protection::NoShortestLease), Handovers, 0..400),
    trial(Postgres, Core(Protection::TermOfReplacedVersion), Handovers, 0..400),
    trial(Postgres, Core(Protection::NoStopWithoutClaim), Operators, 0..400),
    trial(Postgres, Core(Protection::RewriteOverLaterTerm), Operators, 0..400),
    trial(Postgres, Core(Protection::NoWaitAfterDeletion), Operators, 0..400),
    trial(Postgres, Core(Protection::EmptiedHolderIsFree), Operators, 0..400),
    trial(Postgres, Core(Protection::OwnNameCounts), Operators, 0..400),
    trial(Postgres, Core(Protection::ReleaseInUse), Operators, 0..400),
    trial(Postgres, Core(Protection::NoWaitForUnseenHolder), Operators, 0..1000),
    trial(Postgres, Core(Protection::NoFailoverFloor), Copies, 0..200),
    trial(Postgres, Core(Protection::NoTermFloor), Copies, 0..200),
    trial(Postgres, Core(Protection::TableBySearchPath), Copies, 0..200),
    trial(Postgres, Control::NoVersionGuard, Storm, 0..400),
    trial(Postgres, Control::RowCreationIsLost, Handovers, 0..400),
    trial(Postgres, Control::NoServerGuard, Handovers, 0..400),
    trial(Postgres, Control::TimelineAlone, Failovers, 0..400),
    trial(Postgres, Control::ReplicaIsUsed, Failovers, 0..400),
    trial(Postgres, VersionWithout(VersionPart::Clock), Failovers, 0..400),
    trial(Postgres, VersionWithout(VersionPart::Failovers), Handovers, 0..400),
    trial(Postgres, VersionWithout(VersionPart::Term), Failovers, 0..400),
    trial(Postgres, Core(Protection::ReleaseOfOldRecord), Deputies, 0..400),
    trial(Postgres, Core(Protection::RewriteWithoutPromise), Deputies, 0..400),
    trial(Postgres, Core(Protection::CopiedDeputy), Deputies, 0..400),
    trial(File, Core(Protection::NoWaitAfterDeath), Restarts, 0..400),
    trial(File, Core(Protection::NoWaitAfterDeletion), Operators, 0..400),
    trial(File, Core(Protection::EmptiedHolderIsFree), Operators, 0..400),
    trial(File, Core(Protection::OwnNameCounts), Operators, 0..400),
    trial(File, Core(Protection::ReleaseInUse), Operators, 0..400),
    trial(File, Core(Protection::NoWaitForUnseenHolder), Operators, 1200..5000),
    trial(File, Control::NoVersionGuard, Storm, 0..400),
    trial(File, VersionWithout(VersionPart::Clock), Operators, 0..400),
    trial(File, Control::GuardianHoldsNoSign, Restarts, 0..400),
    trial(File, Control::NoSignOfLife, Restarts, 0..400),
    trial(Postgres, Core(Protection::NoRunCompare), Storm, 0..400).of(Once),
    trial(Postgres, Core(Protection::NoRunWait), Storm, 0..400).of(Once),
    trial(Postgres, Core(Protection::NoRunReport), Storm, 0..400).of(Once),
    trial(Postgres, Core(Protection::NoSchedule), Storm, 0..400).of(Once),
    trial(Postgres, Core(Protection::NoRetryWatch), Storm, 0..400).of(Once),
    trial(Postgres, Core(Protection::NoUngrantedRuns), Storm, 0..400).of(Once),
    trial(Postgres, Core(Protection::GrantedRunIsFree), Storm, 0..400).of(Once),
    trial(Postgres, Core(Protection::NoLostWrites), Failovers, 0..200).of(Once),
    trial(Postgres, Core(Protection::NoFailoverWait), Failovers, 0..200).of(Once),
    trial(Lease, Core(Protection::NoSessionEnd), Storm, 31..2000).of(Locks),
    trial(File, Core(Protection::NoSessionWait), Storm, 0..2000).of(Locks),
    trial(Lease, Core(Protection::SessionReadFirst), Storm, 69..2000).of(Locks),
    trial(Postgres, Core(Protection::NoServerWait), Storm, 2..2000).of(Locks),
    trial(Postgres, Core(Protection::NoLongestLease), Storm, 1506..3000).of(Locks),
    trial(Postgres, Core(Protection::NoRewrite), Storm, 23..2000).of(Locks),
    trial(Postgres, Core(Protection::RewriteOnOpenServer), Storm, 381..3000).of(Locks),
    trial(Etcd, Core(Protection::LocksOutliveSession), Storm, 31..2000).of(Locks),
    trial(File, Core(Protection::NoAnswerWait), Storm, 4..2000).of(Locks),
    trial(Etcd, Core(Protection::NoAudit), Operators, 0..2000).of(Locks),
    trial(Postgres, Core(Protection::NoIdleAudit), Storm, 0..2000).of(Locks),
    trial(Lease, Core(Protection::NoStoreClock), Storm, 13..2000).of(Locks),
    trial(Etcd, Core(Protection::NoLine), Storm, 1..2000).of(Locks),
    trial(Etcd, Core(Protection::NoMargin), Storm, 243..2000).of(Locks),
    trial(Etcd, Core(Protection::LatestSend), Storm, 13..2000).of(Locks),
    trial(Etcd, Core(Protection::NoRaftTermCheck), Storm, 68..2000).of(Locks),
    trial(Etcd, Core(Protection::NoConfirm), Storm, 127..2000).of(Locks),
    trial(Etcd, Core(Protection::NoSessionMove), Storm, 14..2000).of(Locks),
    trial(Etcd, Core(Protection::RightBeforeMove), Storm, 56..2000).of(Locks),
    trial(Etcd, Core(Protection::RevokeBeforeMove), Storm, 0..2000).of(Locks),
    trial(Postgres, Core(Protection::NoShortestLease), Storm, 425..2000).of(Locks),
    trial(Postgres, Core(Protection::NoDeletionWait), Operators, 1..2000).of(Locks),
    trial(File, Core(Protection::NoDeletionWait), Operators, 1..2000).of(Locks),
    trial(Etcd, Core(Protection::NoDeletionWait), Operators, 1..2000).of(Locks),
    trial(Etcd, Core(Protection::OwnLeaseAfterDeletion), Operators, 25..2000).of(Locks),
    trial(File, Core(Protection::ClaimWithoutSession), Operators, 1..2000).of(Locks),
    trial(Etcd, Control::NoJumpAfterStop, Storm, 34..2000).of(Locks),
    trial(Etcd, Core(Protection::NoShardWait), Storm, 0..2000).of(Shards),
    trial(Etcd, Core(Protection::NoStoppedVersion), Storm, 4..2000).of(Shards),
    trial(Lease, Core(Protection::NoSecondMemberRead), Storm, 2..2000).of(Shards),
    trial(File, Core(Protection::NoRestartDelay), Storm, 2..2000).of(Shards),
    trial(File, Core(Protection::NoAnswerWait), Storm, 1..2000).of(Shards),
    trial(Lease, Core(Protection::NoStopWithin), Storm, 11..2000).of(Shards),
    trial(File, Core(Protection::NoBusy), Storm, 1..2000).of(Shards),
    trial(Lease, Core(Protection::NoCrashDelay), Storm, 3..2000).of(Shards),
    trial(File, Core(Protection::NoNotes), Storm, 3..2000).of(Shards),
    trial(Postgres, Core(Protection::NoRewrite), Storm, 0..2000).of(Shards),
    trial(Etcd, Core(Protection::NoSessionMove), Storm, 8..2000).of(Shards),
    trial(Etcd, Core(Protection::RightBeforeMove), Storm, 16..3000).of(Shards),
    trial(Etcd, Core(Protection::RevokeBeforeMove), Storm, 0..2000).of(Shards),
    trial(Postgres, Core(Protection::NoShortestLease), Storm, 52..2000).of(Shards),
    trial(Postgres, Core(Protection::NoDeletionWait), Operators, 1..2000).of(Shards),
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
            (_, Some(Core(Protection::NoRenewalInDrain))) => &["a_planned_stop_waits_for_the_work"],
            (_, Some(Core(Protection::NoOwnerDrain))) => {
                &["a_planned_stop_waits_for_the_work", "answers_hold_for_their_validity"]
            }
            (Updates, _) => &["an_update_hands_over_twice_at_most"],
            (_, Some(Core(Protection::HandoverToEqual))) => &["priority_hands_over_only_upwards"],
            (_, Some(Core(Protection::AnyDeletionCounts))) => &["only_a_deleted_lock_counts_as_deleted"],
            (_, Some(Core(Protection::NoPreferenceWait))) => &["priority_ends_no_term_early"],
            (_, Some(Core(Protection::NoSuccessorWait))) => &["the_successor_leads_next"],
            (_, Some(Core(Protection::NoAcceptance))) => &["a_wrong_name_ends_no_term"],
            (_, Some(Core(Protection::AddressOfEarlierLeader))) => &["an_address_is_that_of_the_leader"],
            (_, Some(Core(Protection::NoReadyOrder))) => &["a_ready_pod_leads_next"],
            (_, Some(Core(Protection::EarlyAcceptance))) => &["a_waiting_successor_does_not_accept"],
            (_, Some(Core(Protection::SilentStandbyIsDead))) => &["a_live_standby_keeps_its_place"],
            (_, Some(Core(Protection::NoStoreTest))) => &["a_silent_leader_is_replaced_in_time"],
            (_, Some(Core(Protection::NoRenewalWatch))) => &["a_live_leader_is_not_released"],
            (_, Some(Core(Protection::NoJobCheck))) => &["a_job_leads_only_while_no_other_pod_can"],
            (_, Some(Core(Protection::NoKubeletCheck | Protection::HandoverToUnready))) => {
                &["a_silent_kubelet_costs_a_term_only_for_a_ready_pod"]
            }
            (_, Some(Core(Protection::NoDeletionCheck | Protection::NoLockCheck))) => {
                &["a_deleted_pod_begins_no_term", "no_pod_leads_when_it_must_not"]
            }
            (_, Some(Core(Protection::NoWorkerCheck))) => &["the_work_moves_to_a_worker"],
            (_, Some(Core(Protection::HandoverToIdle))) => &["a_leader_without_a_worker_stays_unless_that_helps"],
            (_, Some(Core(Protection::NoWorkerBackoff))) => &["failing_work_moves_ever_more_rarely"],
            (_, Some(Control::ReplicaIsUsed)) => &["somebody_leads_after_the_heal"],
            (_, Some(Control::NoSignOfLife)) => &["a_dead_holder_is_replaced_soon"],
            (_, Some(Core(Protection::NoRestartDelay))) => &[Promise::FewMoves.name()],
            (_, Some(Core(Protection::NoCrashDelay | Protection::NoNotes))) => &[Promise::HealthyWork.name()],
            (_, Some(Core(Protection::NoIdleAudit))) => &[Promise::ReturnedClaimEnds.name()],
            (_, Some(Core(Protection::NoStoreClock))) => &[Promise::DeadHolderNoticed.name()],
            (_, Some(Core(Protection::NoLine))) => &[Promise::NoStarving.name()],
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
