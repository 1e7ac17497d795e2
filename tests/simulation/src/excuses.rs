//! Every reason for which a judge lets a broken rule pass, or does not apply it.
//!
//! An excuse can hide a fault of the product. So each excuse quotes the condition that the manual states to users, and a
//! batch prints how many runs have used it.

use std::cell::RefCell;
use std::collections::BTreeSet;

use strum::{IntoStaticStr, VariantArray};

const GUARANTEE: &str = "docs/guarantee.md";
const VERIFICATION: &str = "docs/verification.md";
const POSTGRES: &str = "docs/postgres.md";
const JOBS: &str = "docs/once.md";
const CHOICE: &str = "docs/choose-the-leader.md";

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
    /// A dead successor may be taken for a live one.
    OlderSuccessor,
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
    /// A failover takes the whole lease, because an older sidecar has dropped the deputy.
    HiddenDeputy,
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
            Self::RevokedLease => (GUARANTEE, "Somebody revokes the leader's lease in etcd"),
            Self::DeletedQueueKey => (GUARANTEE, "deletes or overwrites its key in a queue"),
            Self::DeletedHeldKey => (GUARANTEE, "deletes etcd's key `held` and then at once the lock key"),
            Self::JoinedAfterDeletion => (GUARANTEE, "starts or joins just after the whole prefix or record"),
            Self::UnseenLongerLease => (GUARANTEE, "The deleted leader has a longer lease than a standby"),
            Self::UnnoticedDeletion => (VERIFICATION, "Claim 4 also fails for that time"),
            Self::OverwrittenByClientGo => ("docs/migration.md", "it can release a lock that it has lost"),
            Self::OverlapWithClientGo => (GUARANTEE, "can act for some seconds next to the new leader"),
            Self::RestoredStore => (GUARANTEE, "Two can lead until running sidecars notice it"),
            Self::RepeatedTerm => (GUARANTEE, "**A restored store** can repeat a term"),
            Self::RestoredDeputy => (GUARANTEE, "name a dismissed deputy again"),
            Self::RevokeAfterRestore => (VERIFICATION, "a former leader of etcd may revoke a live lease"),
            Self::CopiedStateFolder => ("docs/state-dir.md", "cloned or rolled back, both copies can lead"),
            Self::FrozenCommand => ("docs/exec.md", "The command is killed just after the thaw"),
            Self::LostRowCreation => (GUARANTEE, "loses the election's whole row"),
            Self::ForgottenStart => (POSTGRES, "If a failover loses the start of a run, the job can run twice"),
            Self::ForgottenRun => (JOBS, "can then run again, briefly in parallel"),
            Self::ForgottenReport => (POSTGRES, "A failover can also repeat or lose a report"),
            Self::LostReport => (JOBS, "A crash can lose a report"),
            Self::NoReportingStart => (JOBS, "The next start reports that"),
            Self::NoSchedule => (JOBS, "missed runs get no report"),
            Self::DeletedClaim => ("docs/named-locks.md", "Somebody deletes single records"),
            Self::FrozenHolder => (GUARANTEE, "**A paused application** can read 200, and act a minute later"),
            Self::QueueOrder => (CHOICE, "the oldest key leads"),
            Self::SharedIdentity => ("docs/runbooks/README.md", "another process has its identity"),
            Self::ClientGoClaims => (CHOICE, "ignore this order"),
            Self::OlderSuccessor => ("CHANGELOG.md", "The first 0.2.0 cannot accept a handover"),
            Self::WaitingSuccessor => (CHOICE, "refuses while it could not claim"),
            Self::UnknownLease => ("docs/etcd.md", "has not read the leader's lease yet waits for a minute"),
            Self::FullList => (CHOICE, "knows only the three listed standbys"),
            Self::DeadFront => ("docs/etcd.md", "If all eight have died, a failover can wait"),
            Self::BlockedPort => ("docs/deputy.md", "if the port is blocked"),
            Self::HiddenDeputy => ("CHANGELOG.md", "its writes can remove a dead leader's deputy"),
            Self::RaisedLease => (POSTGRES, "leaders keep to the old lease for one hour"),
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
        let text = std::fs::read_to_string(format!("{}/../../{page}", env!("CARGO_MANIFEST_DIR"))).unwrap();
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(text.contains(words), "{page} no longer says \"{words}\": quote its new words, or remove {excuse:?}");
    }
}
