//! Every reason for which a judge lets a broken rule pass, or does not apply it.
//!
//! An excuse can hide a fault of the product. So each excuse quotes the condition that the manual or the product's code
//! states, and a batch prints how many runs have used it.

use std::cell::RefCell;
use std::collections::BTreeSet;

use strum::{IntoStaticStr, VariantArray};

const GUARANTEE: &str = "docs/guarantee.md";
const VERIFICATION: &str = "crates/election/VERIFICATION.md";
const LIMITS: &str = "docs/limits.md";

/// Each variant says what the judge accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "kebab-case")]
pub enum Excuse {
    // ---- the guarantee of the election
    /// Two act, because an operator has revoked the lease.
    RevokedLease,
    /// Two act, because an operator has removed the leader's key in a queue.
    DeletedQueueKey,
    /// Two act, because an operator has deleted both keys of the term.
    DeletedHeldKey,
    /// Two act, and the second never saw the deleted prefix or record.
    JoinedAfterDeletion,
    /// Two act, and the second has waited only for its own, shorter lease.
    UnseenLongerLease,
    /// A leader in etcd answers 200 without its key. This alone excuses no second leader.
    UnnoticedDeletion,
    /// Two sidecars act, because client-go has written over a claim.
    OverwrittenByClientGo,
    /// A sidecar and client-go act together, for a limited time.
    OverlapWithClientGo,
    /// Two act, because a restore has undone the claim.
    RestoredStore,
    /// A term is not above all earlier terms.
    RepeatedTerm,
    /// Two act, because a dismissed deputy has released the lock after a restore.
    RestoredDeputy,
    /// Two act, because a restore has repeated a raft term, and etcd itself has revoked the lease.
    RevokeAfterRestore,
    /// Two act, because a second process has resumed or released the term.
    CopiedStateFolder,
    /// A command outlives its lock, because its whole machine was stopped.
    FrozenCommand,
    /// A failover keeps the row although the plan loses it, because the leases differ. The control
    /// `row-creation-is-lost` plays that loss.
    LostRowCreation,

    // ---- the guarantees of jobs, named locks and shards
    /// A scheduled time has one more start.
    ForgottenStart,
    /// Two commands of a job overlap.
    ForgottenRun,
    /// A failure is reported twice, or the record that a report needs is gone.
    ForgottenReport,
    /// A report went to a process that died or gave up before the response came.
    LostReport,
    /// A missed time has no run before it, or no start after it.
    NoReportingStart,
    /// A missed time of a job with `--every` has no report.
    NoSchedule,
    /// The answers for a deleted claim or session exclude no other holder.
    DeletedClaim,
    /// The answer of a holder whose machine is stopped counts only until its true end.
    FrozenHolder,

    // ---- who leads next, and how soon
    /// A queue obeys no named successor, readiness or worker.
    QueueOrder,
    /// Two processes have one name, so one of them keeps trying to register.
    SharedIdentity,
    /// client-go may take a free lock first.
    ClientGoClaims,
    /// A named successor refuses the handover.
    WaitingSuccessor,
    /// Nobody leads for a minute after the prefix was deleted.
    UnknownLease,
    /// A leader whose kubelet is silent stays, because it knows of no ready standby.
    FullList,
    /// A failover may be slow, because all standbys that watch the lock key have died.
    DeadFront,
    /// A leader has no deputy.
    BlockedPort,
    /// A candidate outlasts only a short outage, or does not lead.
    RaisedLease,
}

impl Excuse {
    /// Its name in the output and in the list of kept seeds.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// The page of the manual that states the condition, and some words of that sentence.
    pub const fn condition(self) -> (&'static str, &'static str) {
        match self {
            Self::RevokedLease => (LIMITS, "Somebody revokes the leader's lease in etcd"),
            Self::DeletedQueueKey => (LIMITS, "somebody deletes or overwrites the leader's key"),
            Self::DeletedHeldKey => (LIMITS, "deletes `held` and immediately afterwards the lock key"),
            Self::JoinedAfterDeletion => (LIMITS, "starts or joins just after somebody has deleted"),
            Self::UnseenLongerLease => (LIMITS, "the leader has a longer lease TTL than a standby"),
            Self::UnnoticedDeletion => (VERIFICATION, "Claim 4 fails for that time"),
            Self::OverwrittenByClientGo => (LIMITS, "it can release a lock that it has lost"),
            Self::OverlapWithClientGo => (LIMITS, "can act for some seconds next to the new leader"),
            Self::RestoredStore => (LIMITS, "can lead until the running sidecars notice the restore"),
            Self::RepeatedTerm => (LIMITS, "can issue a term number for the second time"),
            Self::RestoredDeputy => (LIMITS, "may then release the lock of a live leader"),
            Self::RevokeAfterRestore => (VERIFICATION, "a former leader of etcd may revoke a live lease"),
            Self::CopiedStateFolder => (LIMITS, "cloned or rolled back, both copies can lead"),
            Self::FrozenCommand => (LIMITS, "The command is killed just after the machine resumes"),
            Self::LostRowCreation => (GUARANTEE, "all replicas of a new election have the same `--lease-ttl`"),
            Self::ForgottenStart => {
                (LIMITS, "If a failover loses the record that a run has started, the job can run twice")
            }
            Self::ForgottenRun => (LIMITS, "can then run again for the same scheduled time, briefly in parallel"),
            Self::ForgottenReport => (LIMITS, "A failover can also repeat or lose a report"),
            Self::LostReport => (LIMITS, "the report is lost if that invocation crashes"),
            Self::NoReportingStart => ("docs/once.md", "The next invocation reports the problem"),
            Self::NoSchedule => (LIMITS, "missed runs are not reported"),
            Self::DeletedClaim => (LIMITS, "Somebody deletes records one by one"),
            Self::FrozenHolder => (GUARANTEE, "read a 200 response and act on it a minute later"),
            Self::QueueOrder => (LIMITS, "the candidate with the oldest key leads"),
            Self::SharedIdentity => ("docs/runbooks/BellwetherNoLeader.md", "another process has its identity"),
            Self::ClientGoClaims => (LIMITS, "ignore Bellwether's ranking"),
            Self::WaitingSuccessor => ("crates/election/src/succession.rs", "it waits after a deletion in the store"),
            Self::UnknownLease => (
                "crates/election/src/etcd_lock/damaged_store/deleted_lock/waits.rs",
                "The lease of a leader whose `held` key was not read",
            ),
            Self::FullList => (LIMITS, "a leader that looks for a successor knows only those"),
            Self::DeadFront => ("crates/election/src/etcd/settings.rs", "If all eight have died, a failover can wait"),
            Self::BlockedPort => ("docs/deputy.md", "if the port is blocked"),
            Self::RaisedLease => ("docs/postgres.md", "leaders keep to the old lease TTL for one hour"),
        }
    }
}

/// The excuses that a judge has used in one run. Its rules only read the facts, so they add to this set without `&mut`.
#[derive(Debug, Default)]
pub(crate) struct UsedExcuses(RefCell<BTreeSet<Excuse>>);

impl UsedExcuses {
    /// A rule is broken. Returns whether there is an excuse for that.
    pub(crate) fn allow(&self, excuse: Option<Excuse>) -> bool {
        excuse.inspect(|excuse| self.add(*excuse)).is_some()
    }

    pub(crate) fn add(&self, excuse: Excuse) {
        self.0.borrow_mut().insert(excuse);
    }

    pub(crate) fn take(&self) -> BTreeSet<Excuse> {
        self.0.take()
    }
}

#[test]
fn the_manual_states_the_condition_of_each_excuse() {
    for excuse in Excuse::VARIANTS {
        let (page, words) = excuse.condition();
        let text = std::fs::read_to_string(format!("{}/../../../{page}", env!("CARGO_MANIFEST_DIR"))).unwrap();
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(text.contains(words), "{page} no longer says \"{words}\": quote its new words, or remove {excuse:?}");
    }
}
