//! The simulation without one protection. It must find a violation, or it does not test this protection.

use std::ops::Range;

use bellwether_core::model::VersionPart;
use bellwether_core::protections::Protection;

use super::{Batch, FailedRun};
use crate::Control::{self, Candidate, VersionWithout};
use crate::FaultProfile::{
    self, Copies, Fading, Failovers, Handovers, OldRevokes, Operators, Overload, Restarts, Storm, Successors, Updates,
};
use crate::Lock::{self, Etcd, File, Lease, Postgres, Queue};
use crate::Scenario;

/// A control, and when it must be detected.
#[derive(Clone, Debug)]
pub struct ControlTrial {
    /// The lock with which it must be detected.
    pub lock: Lock,
    /// The protection that is removed.
    pub control: Control,
    /// The fault profile in which it must be detected.
    pub profile: FaultProfile,
    /// The seeds within which it must be detected: several times what is needed now, because every change of the
    /// simulation changes all runs. Where most runs find nothing, they begin shortly before the first that does.
    pub seeds: Range<u64>,
}

/// Every protection that an election depends on.
pub const TRIALS: [ControlTrial; 93] = [
    trial(Etcd, Candidate(Protection::NoRequestCheck), Storm, 0..200),
    trial(Etcd, Candidate(Protection::NoMargin), Fading, 0..200),
    trial(Etcd, Candidate(Protection::NoConfirm), Storm, 0..200),
    trial(Etcd, Candidate(Protection::LatestSend), Fading, 0..200),
    trial(Etcd, Candidate(Protection::NoRaftTermCheck), OldRevokes, 0..200),
    trial(Etcd, Candidate(Protection::NoLeaseMove), OldRevokes, 0..200),
    trial(Queue, Candidate(Protection::NoLeaseMove), OldRevokes, 0..200),
    trial(Etcd, Candidate(Protection::NoHeldKey), Operators, 0..200),
    trial(Etcd, Candidate(Protection::HeldDeletedAtOnce), Operators, 0..200),
    trial(Etcd, Candidate(Protection::NoHeldWait), Operators, 0..200),
    trial(Etcd, Candidate(Protection::NoOwnKeyWait), Operators, 0..200),
    trial(Etcd, Candidate(Protection::NoReleaseFloor), Handovers, 0..200),
    trial(Etcd, Control::ViewAfterEffects, Storm, 0..200),
    trial(Etcd, Control::ConfirmBeside, Fading, 0..200),
    trial(Etcd, Candidate(Protection::NoWorkWait), Storm, 0..200),
    trial(Etcd, Control::StopTimeKept, Fading, 130..400),
    trial(Etcd, Candidate(Protection::NoNonceCheck), Copies, 0..200),
    trial(Etcd, Candidate(Protection::NoLayoutCheck), Operators, 0..200),
    trial(Etcd, Candidate(Protection::NoResetMark), Operators, 0..200),
    trial(Etcd, Candidate(Protection::NoRevisionOrder), Updates, 0..50),
    trial(Etcd, Candidate(Protection::HandoverToEqual), Successors, 0..200),
    trial(Etcd, Candidate(Protection::NoPreferenceWait), Successors, 0..200),
    trial(Etcd, Candidate(Protection::NoSuccessorWait), Successors, 0..200),
    trial(Etcd, Candidate(Protection::NoAcceptance), Successors, 0..200),
    trial(Etcd, Candidate(Protection::AddressOfEarlierLeader), Successors, 0..200),
    trial(Etcd, Candidate(Protection::NoReadyOrder), Successors, 0..200),
    trial(Etcd, Candidate(Protection::HandoverToUnready), Successors, 0..200),
    trial(Etcd, Candidate(Protection::NoDeletionCheck), Successors, 0..200),
    trial(Etcd, Candidate(Protection::NoLockCheck), Successors, 0..200),
    trial(Queue, Candidate(Protection::NoPlaceCheck), Storm, 140..1000),
    trial(Lease, Control::NoVersionGuard, Storm, 0..200),
    trial(Lease, Control::ViewAfterEffects, Handovers, 0..400),
    trial(Lease, Control::StopTimeKept, Fading, 0..400),
    trial(Lease, Candidate(Protection::NoRequestCheck), Storm, 0..200),
    trial(Lease, Candidate(Protection::NoMargin), Storm, 0..400),
    trial(Lease, Candidate(Protection::LatestSend), Fading, 0..400),
    trial(Lease, Candidate(Protection::NoWorkWait), Handovers, 0..200),
    trial(Lease, Candidate(Protection::HoldByRenewTime), Storm, 0..200),
    trial(Lease, Candidate(Protection::NoWaitAfterDeletion), Operators, 0..400),
    trial(Lease, Candidate(Protection::EmptiedHolderIsFree), Operators, 0..400),
    trial(Lease, Candidate(Protection::OwnNameCounts), Operators, 0..400),
    trial(Lease, Candidate(Protection::ReleaseInUse), Operators, 0..400),
    trial(Lease, Candidate(Protection::NoReadFloor), Operators, 0..400),
    trial(Lease, Candidate(Protection::NoObjectFloor), Copies, 0..200),
    trial(Lease, Candidate(Protection::NoNotedTermCheck), Copies, 0..200),
    trial(Lease, Candidate(Protection::NoInheritedDuration), Restarts, 0..200),
    trial(Lease, Candidate(Protection::NoLateWrites), Overload, 0..200),
    trial(Lease, Candidate(Protection::NoGivingUp), Overload, 0..200),
    trial(Lease, Candidate(Protection::NoRetryLimit), Overload, 0..200),
    trial(Lease, Candidate(Protection::NoWatchPause), Overload, 0..200),
    trial(Lease, Candidate(Protection::NoWatchCheck), Overload, 0..200),
    trial(Lease, Candidate(Protection::NoSuccessorWait), Successors, 0..200),
    trial(Lease, Candidate(Protection::NoReadyOrder), Successors, 0..200),
    trial(Lease, Candidate(Protection::NoKubeletCheck), Successors, 0..200),
    trial(Lease, Candidate(Protection::HandoverToUnready), Successors, 0..200),
    trial(Postgres, Candidate(Protection::NoOldRecords), Handovers, 0..400),
    trial(Postgres, Candidate(Protection::OwnOldRecordCounts), Handovers, 0..400),
    trial(Postgres, Candidate(Protection::OneWaitForAllServers), Failovers, 0..400),
    trial(Postgres, Candidate(Protection::StandbysInOldRecord), Handovers, 0..400),
    trial(Postgres, Candidate(Protection::MissingRecordIsFree), Handovers, 0..400),
    trial(Postgres, Candidate(Protection::RewriteWithoutRight), Fading, 0..400),
    trial(Postgres, Candidate(Protection::SecondRelease), Handovers, 0..400),
    trial(Postgres, Candidate(Protection::ResumeOverOldRecord), Restarts, 0..400),
    trial(Postgres, Candidate(Protection::InheritedReleaseOfOldRecord), Restarts, 0..400),
    trial(Postgres, Candidate(Protection::NoShortestLease), Handovers, 0..400),
    trial(Postgres, Candidate(Protection::TermOfReplacedVersion), Handovers, 0..400),
    trial(Postgres, Candidate(Protection::NoStopWithoutClaim), Operators, 0..400),
    trial(Postgres, Candidate(Protection::RewriteOverLaterTerm), Operators, 0..400),
    trial(Postgres, Candidate(Protection::NoWaitAfterDeletion), Operators, 0..400),
    trial(Postgres, Candidate(Protection::EmptiedHolderIsFree), Operators, 0..400),
    trial(Postgres, Candidate(Protection::OwnNameCounts), Operators, 0..400),
    trial(Postgres, Candidate(Protection::ReleaseInUse), Operators, 0..400),
    trial(Postgres, Candidate(Protection::NoWaitForUnseenHolder), Operators, 0..1000),
    trial(Postgres, Candidate(Protection::NoFailoverFloor), Copies, 0..200),
    trial(Postgres, Candidate(Protection::NoTermFloor), Copies, 0..200),
    trial(Postgres, Candidate(Protection::TableBySearchPath), Copies, 0..200),
    trial(Postgres, Control::NoVersionGuard, Storm, 0..400),
    trial(Postgres, Control::NoServerGuard, Handovers, 0..400),
    trial(Postgres, Control::TimelineAlone, Failovers, 0..400),
    trial(Postgres, Control::ReplicaIsUsed, Failovers, 0..400),
    trial(Postgres, VersionWithout(VersionPart::Clock), Failovers, 0..400),
    trial(Postgres, VersionWithout(VersionPart::Failovers), Handovers, 0..400),
    trial(Postgres, VersionWithout(VersionPart::Term), Failovers, 0..400),
    trial(File, Candidate(Protection::NoWaitAfterDeath), Restarts, 0..400),
    trial(File, Candidate(Protection::NoWaitAfterDeletion), Operators, 0..400),
    trial(File, Candidate(Protection::EmptiedHolderIsFree), Operators, 0..400),
    trial(File, Candidate(Protection::OwnNameCounts), Operators, 0..400),
    trial(File, Candidate(Protection::ReleaseInUse), Operators, 0..400),
    trial(File, Candidate(Protection::NoWaitForUnseenHolder), Operators, 0..1000),
    trial(File, Control::NoVersionGuard, Storm, 0..400),
    trial(File, VersionWithout(VersionPart::Clock), Operators, 0..400),
    trial(File, Control::GuardianHoldsNoSign, Restarts, 0..400),
    trial(File, Control::NoSignOfLife, Restarts, 0..400),
];

const fn trial(lock: Lock, control: Control, profile: FaultProfile, seeds: Range<u64>) -> ControlTrial {
    ControlTrial { lock, control, profile, seeds }
}

/// The invariants that say that a lock was taken too early, or that applications relied on two leaders or on a wrong
/// one. A run that only has no leader, sends too many requests, or panics does not prove that a protection is needed.
const SAFETY: [&str; 12] = [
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
    "work_runs_on_one_machine",
    "a_client_overlaps_for_a_bounded_time",
];

impl ControlTrial {
    /// The runs without the protection.
    pub fn batch(&self) -> Batch {
        let scenario = Scenario { control: Some(self.control), ..Scenario::of_seed(self.lock, 0, self.profile) };
        Batch::of(scenario, self.seeds.clone())
    }
}

impl FailedRun {
    /// Whether this failure shows that the protection that was removed is needed.
    pub fn is_proof(&self) -> bool {
        let proofs: &[&str] = match (self.scenario.profile, self.scenario.control) {
            // These protections are there for progress. They do not prevent two leaders.
            (Overload, _) => &["the_election_goes_on", "requests_are_paced"],
            (Updates, _) => &["an_update_hands_over_twice_at_most"],
            (_, Some(Candidate(Protection::HandoverToEqual))) => &["priority_hands_over_only_upwards"],
            (_, Some(Candidate(Protection::NoPreferenceWait))) => &["priority_ends_no_term_early"],
            (_, Some(Candidate(Protection::NoSuccessorWait))) => &["the_successor_leads_next"],
            (_, Some(Candidate(Protection::NoAcceptance))) => &["a_wrong_name_ends_no_term"],
            (_, Some(Candidate(Protection::AddressOfEarlierLeader))) => &["an_address_is_that_of_the_leader"],
            (_, Some(Candidate(Protection::NoReadyOrder))) => &["a_ready_pod_leads_next"],
            (_, Some(Candidate(Protection::NoKubeletCheck | Protection::HandoverToUnready))) => {
                &["a_silent_kubelet_costs_a_term_only_for_a_ready_pod"]
            }
            (_, Some(Candidate(Protection::NoDeletionCheck | Protection::NoLockCheck))) => {
                &["a_deleted_pod_begins_no_term", "no_pod_leads_when_it_must_not"]
            }
            (_, Some(Control::ReplicaIsUsed)) => &["somebody_leads_after_the_heal"],
            (_, Some(Control::NoSignOfLife)) => &["a_dead_holder_is_replaced_soon"],
            _ => &SAFETY,
        };
        proofs.contains(&self.violation.invariant)
    }

    /// Without one of its rules, the lock on a record often breaks another invariant first. The search goes on then.
    pub(super) fn is_side_effect(&self) -> bool {
        !self.scenario.lock.is_in_etcd() && self.scenario.control.is_some() && !self.is_proof()
    }
}
