//! What the core reports for the log and the metrics. `src/telemetry/` turns it into log lines and numbers.

use std::sync::Arc;
use std::time::Duration;

use bellwether_types::ids::{ClusterId, EndpointId, Epoch, Identity, LeaseId, Revision, Term};
use strum::{IntoStaticStr, VariantArray};

use super::etcd::{Alarms, CallErrorKind, Operation, WatchTarget};
use super::heartbeat::Dismissal;
use super::not_leading::NotLeading;
use super::reason::Reason;
use super::record::RecordError;
use super::succession::HandoverRefusal;
use super::term_end::{Leaderless, TermEnd};
use super::view::{KnownLeader, PublicState};
use crate::workers::WorkerLoss;

/// Something worth a log line, a metric, or both.
#[derive(Clone, Debug, PartialEq, Hash)]
pub enum Notice {
    /// The candidate changed its state.
    Transition {
        /// The old state.
        from: PublicState,
        /// The new state.
        to: PublicState,
        /// What caused the change.
        reason: Reason,
        /// The term that begins, continues or ends.
        term: Option<Term>,
    },
    /// The known leader changed. `None`: no leader is known.
    LeaderChanged {
        /// The candidate that leads now.
        leader: Option<Identity>,
        /// Its term.
        term: Option<Term>,
    },
    /// A renewal succeeded, this long after it was sent: a leader's was confirmed, a standby's was answered.
    Renewed(Duration),
    /// A renewal attempt failed.
    RenewalFailed(RenewalFailure),
    /// A claim was answered.
    ClaimFinished(ClaimResult),
    /// This candidate became the leader this long after it had seen the lock free.
    TookOver(Duration),
    /// A term is over.
    TermEnded {
        /// Its leader, which can be this candidate.
        leader: KnownLeader,
        /// How it ended.
        how: TermEnd,
        /// This candidate has released the lock as the deputy.
        is_deputy: bool,
    },
    /// After [`TermEnded`](Self::TermEnded): the next term has begun.
    LeaderReplaced {
        /// The leader of the term that has ended.
        former: KnownLeader,
        /// How that term ended.
        how: TermEnd,
        /// For how long nobody led, if anything is known about that.
        time: Option<Leaderless>,
        /// This candidate has the next term.
        is_successor: bool,
        /// This candidate has released the lock as the deputy.
        is_deputy: bool,
    },
    /// This leader stands down, and lets this candidate claim first.
    HandingOver(Identity),
    /// This leader does not hand over to a candidate, and goes on leading.
    NotHandingOver {
        /// The candidate that was to lead next.
        to: Identity,
        /// What prevents the handover.
        why: HandoverRefusal,
    },
    /// A candidate with a higher priority did not keep the lock that this one had left to it.
    PreferenceDelayed {
        /// The candidate with the higher priority.
        successor: Identity,
        /// How long a higher candidate must be ready from now on.
        wait: Duration,
    },
    /// This leader has been without a worker for some seconds.
    WorkerMissing {
        /// How the last one ended.
        loss: WorkerLoss,
        /// How long after that it hands over, if a standby has a worker.
        wait: Duration,
    },
    /// After `WorkerMissing`: this leader has a worker again.
    WorkerBack,
    /// The command of `bellwether exec` has failed. Failures within some seconds are reported as one.
    CommandFailed,
    /// The hook `--on-lead` has failed, and this candidate has given up its term.
    HookFailed {
        /// For how long it does not claim the lock.
        pause: Duration,
    },
    /// This candidate is back from jeopardy, and leads the same term.
    TermContinued {
        /// For how long it has not led.
        leaderless: Duration,
    },
    /// A drain cannot wait for the work any longer.
    DrainCutShort(Reason),
    /// The lock of this leader names a deputy.
    DeputyNamed {
        /// The standby.
        deputy: Identity,
        /// It runs on the leader's machine, so it would be lost with it.
        shares_machine: bool,
    },
    /// This leader gives up its deputy.
    DeputyDismissed {
        /// The standby.
        deputy: Identity,
        /// What is wrong with it.
        why: Dismissal,
    },
    /// This leader has no deputy. Reported once, until it has one again.
    DeputyMissing {
        /// For how long it has had none.
        after: Duration,
    },
    /// A standby has missed one of its first pings as the deputy.
    StandbySlow {
        /// Its name.
        standby: Identity,
        /// For this long, other standbys are preferred.
        penalty: Duration,
    },
    /// This leader reaches the store. Its deputy does not, and no other standby has replaced it.
    DeputyWithoutStore(Identity),
    /// This deputy was told to stop. It waits for its dismissal or its own release, and this long for the store.
    DeputyDelaysStop(Duration),
    /// That time has passed without either.
    DeputyGivesUp,
    /// The store is slow, so this leader asks its deputy for promises of this length.
    FailoverSlowed(Duration),
    /// This leader wants no deputy, but this standby has `--failover-time`. Reported once in a term.
    LeaderWithoutHeartbeat(Identity),
    /// This leader has a deputy, but keeps to a shorter lease than its own.
    LeaseNotRaisedYet {
        /// The lease for which it leads.
        lease: Duration,
        /// When its own lease begins to count.
        remaining: Duration,
    },
    /// The lease was lowered, but after a change of server all candidates still wait for the longer one.
    LeaseNotLoweredYet {
        /// The longer lease.
        lease: Duration,
        /// For how long it still counts.
        remaining: Duration,
    },
    /// The record keeps this candidate from claiming the lock, although no other candidate may be leading.
    ClaimHindered(NotLeading),
    /// This standby has failed to connect to the leader again and again.
    HeartbeatFailed {
        /// The leader's heartbeat port.
        address: Arc<str>,
        /// The last failure.
        why: Arc<str>,
    },
    /// This deputy has had no ping for the failover time, and releases the lock of this leader.
    ReleasingForLeader(Identity),
    /// A call, stream or watch failed on an endpoint.
    EtcdFailed {
        /// Where the request was sent.
        endpoint: EndpointId,
        /// What failed.
        operation: Operation,
        /// The kind of failure.
        kind: CallErrorKind,
        /// The error message.
        message: String,
    },
    /// The lock's store has not responded for one attempt timeout.
    StoreSilent,
    /// Requests have failed for as long, but the store has refused them, for example because of a wrong password.
    StoreRefuses,
    /// A request has succeeded after one of these two. The store may still refuse others.
    StoreBack,
    /// A request for a record failed. The failures of a Lease are not reported here.
    RecordFailed(RecordError),
    /// The watch of such a record failed, for this reason. Until it works again, standbys read every second.
    WatchFailed(Arc<str>),
    /// Another server of the store answers, or the same one after a restart or a restore.
    ServerChanged,
    /// The server has had fewer failovers than one that answered before: it is a former primary, or another cluster.
    ServerBehind {
        /// The failovers of the earlier server.
        seen: i64,
        /// Those of this one.
        now: i64,
    },
    /// This holder of a record learns of its renewals too late to lead, so it releases the lock.
    RenewalsTooLate,
    /// This candidate's identity is already registered under another lease.
    IdentityTaken {
        /// The other lease.
        lease: Option<LeaseId>,
        /// How long that lease lasts, if an earlier process has left it. `None` when it has lasted longer than any lease
        /// of this candidate, so that another process must be renewing it.
        lasts: Option<Duration>,
    },
    /// The lock key has no lease, so it never expires.
    LockWithoutLease {
        /// Which key has no lease.
        key: WatchTarget,
        /// The candidate that the key names.
        holder: Identity,
    },
    /// The store's revision went back, so the store was wiped or restored.
    StoreReset {
        /// A revision that was received earlier.
        seen: Revision,
        /// The lower revision that was received after it.
        now: Revision,
    },
    /// Another candidate has marked the store as wiped or restored.
    ResetMarkFound {
        /// The epoch of that candidate. Only candidates with a higher one may lead.
        epoch: Epoch,
    },
    /// The lock key is used both as a single key and as a queue.
    OtherLayout,
    /// An endpoint leads to another store.
    EndpointRefused {
        /// The endpoint that is not used any more.
        endpoint: EndpointId,
        /// The cluster that this candidate uses.
        pinned: ClusterId,
        /// The cluster found at the endpoint. Different stores can have the same cluster id.
        found: ClusterId,
    },
    /// A refused endpoint leads to this candidate's store again.
    EndpointReadmitted {
        /// The endpoint that is used again.
        endpoint: EndpointId,
    },
    /// At the start, the endpoints lead to more than one store. This candidate does not lead until that is corrected.
    SeveralClusters {
        /// The endpoint that leads to another store than the others.
        endpoint: EndpointId,
        /// The cluster of the others.
        pinned: ClusterId,
        /// The cluster of this endpoint.
        found: ClusterId,
    },
    /// A server reported its version.
    ServerVersion {
        /// Where the server answered.
        endpoint: EndpointId,
        /// In the server's own format, such as `3.5.32`.
        version: String,
    },
    /// etcd's alarms have changed.
    Alarmed {
        /// The endpoint that reported them.
        endpoint: EndpointId,
        /// The alarms that are raised now.
        alarms: Alarms,
    },
    /// The keep-alive stream of a leader ended. Unless a renewal is confirmed within the window, it stops leading.
    StreamEnded {
        /// The reconnect window, or the time left until `until` if that is shorter.
        window: Duration,
    },
    /// etcd has a new leader, so this candidate has moved its keys to a new lease.
    LeaseMoved {
        /// Whether the lock key is among them.
        has_lock: bool,
    },
    /// Somebody has deleted the lock key, and its leader has not released the key `held` yet.
    LockKeyDeleted {
        /// For how long this candidate waits at most.
        wait: Duration,
    },
    /// Somebody has deleted this candidate's key, and maybe all keys of the election.
    OwnKeyDeleted {
        /// For how long this candidate does not claim.
        wait: Duration,
    },
    /// This process tries to resume the term of an earlier process.
    Resuming {
        /// The term in the saved state.
        term: Term,
    },
    /// The term of an earlier process cannot be resumed: the lock is free, another candidate holds it, or it is in
    /// another cluster.
    NotResumed {
        /// The term in the saved state.
        term: Term,
    },
    /// Another process of this candidate has taken over this process's lease.
    Superseded,
    /// The candidate released the lock, or it could not and the lock will expire.
    Released {
        /// Whether the lock's store confirmed the release.
        confirmed: bool,
    },
}

/// How a renewal attempt failed: the `result` label of `bellwether_renewals_total`, which can also be `ok`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum RenewalFailure {
    /// Not answered and confirmed within the attempt timeout.
    Timeout,
    /// The stream or the confirm failed.
    Error,
    /// The keep-alive was confirmed under another raft term than its own, or than that in which its lease was granted.
    RaftTermChanged,
    /// etcd says the lease is gone.
    LeaseGone,
}

/// How a claim was answered: the `result` label of `bellwether_claims_total`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum ClaimResult {
    /// This transaction created the key.
    Won,
    /// An earlier transaction of this candidate, whose answer was lost, had created it.
    HeldAlready,
    /// Another candidate holds it.
    Lost,
    /// The lease of this candidate did not exist any more, or its key.
    LeaseGone,
}
