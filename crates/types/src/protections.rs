//! Switches that turn one protection off, so that a test can show that the protection is needed.
//!
//! They work only in builds with the `sabotage` feature, which no release has. Without it every switch is a constant
//! `false`, and the compiler removes the branch. With it, `BELLWETHER_SABOTAGE=<name>` at the start of the process, or
//! `Sabotage::turn_on` in a test, turns one protection off.
#![cfg_attr(feature = "sabotage", expect(clippy::disallowed_types, reason = "only tests have this switch"))]

#[cfg(feature = "sabotage")]
use std::cell::Cell;

use strum::{IntoStaticStr, VariantArray};

/// The removal of one protection. Each variant says what happens while it is on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "kebab-case")]
pub enum Sabotage {
    /// Answers are computed from the published view alone, without looking at the clock.
    NoRequestCheck,
    /// The safety margin is not subtracted from `until`.
    NoMargin,
    /// A keep-alive's answer counts without a confirm.
    NoConfirm,
    /// A confirm is a linearizable read, also if a member of etcd can make such a read stale.
    ConfirmByRead,
    /// Such a read can show that a held claim was deleted.
    HeldClaimByRead,
    /// `until` counts from the arrival of the answer instead of from the sending of its request.
    LatestSend,
    /// A keep-alive counts whatever its raft term, that of its confirm and that of its lease.
    NoRaftTermCheck,
    /// A candidate keeps a lease of an earlier raft term, and its keep-alives count.
    NoLeaseMove,
    /// A claim in etcd requires and creates only the lock key.
    NoHeldKey,
    /// A leader that takes its lock for lost deletes `held`, or its key in a queue, although its answers are valid.
    HeldDeletedAtOnce,
    /// A candidate that finds only the key `held` deletes it at once.
    NoHeldWait,
    /// A standby whose own key was deleted claims as soon as it has registered again.
    NoOwnKeyWait,
    /// A process that resumes a term answers an owner at once, although another one may have a valid answer.
    NoInheritedOwner,
    /// A request is given up at the attempt timeout.
    NoLateResponses,
    /// A connection stays in use although each request on it fails.
    NoNewConnection,
    /// In a planned stop, the guardian keeps the deadline that it had before.
    NoRenewalInDrain,
    /// In a planned stop, the guardian's deadline ignores the promise of a deputy.
    NoPromiseInDrain,
    /// A planned stop does not wait for an owner that has asked for time to stop.
    NoOwnerDrain,
    /// A step-down after a failed health check does not wait for such an owner.
    NoUnhealthyDrain,

    /// Candidates claim in the order of their registration, whatever the revision of their pods.
    NoRevisionOrder,
    /// Pods that are not ready claim as early as the others.
    NoReadyOrder,
    /// A Job's pod is a candidate like any other.
    NoJobCheck,
    /// A leader whose kubelet is silent keeps the lock.
    NoKubeletCheck,
    /// A leader keeps the lock although its pod has become unready, or was never read.
    NoUnreadyHandover,
    /// An unready leader hands over although its pod has not served in this term.
    NoServedTime,
    /// A leader whose pod cannot serve hands over to any standby, ready or not.
    HandoverToUnready,
    /// A leader without a worker keeps the lock.
    NoWorkerCheck,
    /// Such a leader hands over to any standby, with a worker or not.
    HandoverToIdle,
    /// Its wait does not grow with each such handover.
    NoWorkerBackoff,
    /// A candidate ignores the deletion of its pod.
    NoDeletionCheck,
    /// A candidate leads although an older pod of its election uses another lock.
    NoLockCheck,
    /// Runs, named locks and shards are refused for a second lock only if that is the reason why the sidecar does not lead.
    HiddenSecondLock,

    /// A candidate leads although its endpoints belong to different stores.
    NoStoreCheck,
    /// In a queue, a candidate leads with a key that it is already deleting.
    NoPlaceCheck,
    /// In a queue, the deletion of the watched key counts as that of the lock, although another key is in front by now.
    AnyDeletionCounts,
    /// After a release, late answers to earlier requests still count.
    NoReleaseFloor,
    /// A candidate leads although its lock key has keys of the other layout.
    NoLayoutCheck,
    /// A candidate leads although another one has marked the store as reset for its epoch.
    NoResetMark,

    /// A Lease counts as expired when its `renewTime` is old by the local wall clock.
    HoldByRenewTime,
    /// After a Lease was deleted, candidates do not wait until its holder's right has ended.
    NoWaitAfterDeletion,
    /// A candidate that last saw the lock free does not wait after a deletion, although it may have missed a claim.
    NoWaitForUnseenHolder,
    /// A record whose holder was emptied counts as released.
    EmptiedHolderIsFree,
    /// A candidate holds the lock as soon as the record has its name, whoever wrote that.
    OwnNameCounts,
    /// A candidate that has lost its term releases the record at once, although its answers or its work may last.
    ReleaseInUse,
    /// A read with a lower version than one known before it was sent does not count as a sign of a restored store.
    NoReadFloor,
    /// A read that shows an older Lease than one known before does not count as a sign of a restored store.
    NoObjectFloor,
    /// A Lease whose term is higher than its version does not count as restored.
    NoNotedTermCheck,
    /// A process that resumes a term on a Lease writes its own duration at once, also if that is shorter.
    NoInheritedDuration,
    /// A write of a Lease does not count after its request has timed out.
    NoLateWrites,
    /// The holder of a Lease goes on renewing, although it learns of each renewal too late to lead.
    NoGivingUp,
    /// `Retry-After` is obeyed without a limit.
    NoRetryLimit,
    /// A watch of a Lease that has ended is opened again at once.
    NoWatchPause,
    /// A watch of a Lease that reports nothing is not replaced.
    NoWatchCheck,

    /// A record that another server wrote counts as it is.
    NoOldRecords,
    /// A candidate that an old record names as its holder claims or releases it at once.
    OwnOldRecordCounts,
    /// The wait for an old record does not start again when yet another server answers.
    OneWaitForAllServers,
    /// Standbys write their names into an old record.
    StandbysInOldRecord,
    /// A missing record counts as free, also after a promotion.
    MissingRecordIsFree,
    /// A leader writes its claim over an old record although its right has ended.
    RewriteWithoutRight,
    /// A leader releases an old record although it has sent a release to another server.
    SecondRelease,
    /// A process resumes a term over an old record.
    ResumeOverOldRecord,
    /// A process releases an old record that names an earlier process.
    InheritedReleaseOfOldRecord,
    /// A holder leads for its own lease, although the record has named a shorter one lately.
    NoShortestLease,
    /// In a file or a row, the term is the version that the claim replaced.
    TermOfReplacedVersion,
    /// The lock of a dead process is claimed at once, although its answers may be valid.
    NoWaitAfterDeath,
    /// A leader continues until its right ends, although a record that is not old does not show its claim.
    NoStopWithoutClaim,
    /// A leader writes its claim over an old record that names a later term.
    RewriteOverLaterTerm,
    /// A candidate uses a server that has had fewer failovers than one that answered before.
    NoFailoverFloor,
    /// The term of a claim can be below one that its candidate has seen, if the store's clock is behind.
    NoTermFloor,
    /// A candidate uses the table that its `search_path` finds, and creates one if that finds none.
    TableBySearchPath,

    /// A leader with a deputy leads on its promises alone, also after its lease has ended.
    PromiseAlone,
    /// A promise counts from the arrival of the answer instead of from the sending of its ping.
    PromiseFromAnswer,
    /// No margin is subtracted from a promise.
    NoPromiseMargin,
    /// The promises of another standby count while the lock still names the first one.
    AnyPromiseCounts,
    /// Promises limit a leader only when the write that names its deputy is confirmed.
    BoundWhenConfirmed,
    /// A leader names its deputy although earlier answers outlast the promise.
    LongAnswers,
    /// A leader needs no promise as soon as it has sent the dismissal.
    FreeWhenSent,
    /// A leader dismisses a silent deputy although the store does not respond either.
    NoStoreTest,
    /// `force-release` does not watch the lock for a renewal first.
    NoRenewalWatch,
    /// A leader needs no promise as soon as it sees a record without a deputy, although its own write may still land.
    FreeOnSight,
    /// In etcd, a leader's key without a deputy frees it, whatever has become of the lock key.
    FreeWithoutLock,
    /// A deputy releases the lock although its promise lasts.
    NoPromiseWait,
    /// A standby that was pinged releases a lock that does not name it.
    ReleaseUnnamed,
    /// A deputy goes on promising after it has sent a release.
    PromiseAfterRelease,
    /// A deputy releases the lock although it has told the leader that it never will.
    ReleaseAfterDismissal,
    /// A deputy that connects again gets the id that it had before.
    SameIdAgain,
    /// A process that resumes a term on a record keeps the deputy of the earlier one, and needs no promise.
    ResumeKeepsDeputy,
    /// A deputy releases an old record.
    ReleaseOfOldRecord,
    /// A leader writes over an old record while its lease lasts, although the promise has ended.
    RewriteWithoutPromise,
    /// A leader without a deputy keeps the one that the record names.
    CopiedDeputy,
    /// A leader removes a standby without a heartbeat connection from the list, and does not ask whether it is alive.
    SilentStandbyIsDead,

    /// With `--prefer-after`, a leader also hands over to a standby of its own priority.
    HandoverToEqual,
    /// A leader hands over to a higher priority as soon as it knows of one.
    NoPreferenceWait,
    /// The other candidates do not leave a free lock to the named successor.
    NoSuccessorWait,
    /// In etcd, a leader hands over to a candidate that has not accepted.
    NoAcceptance,
    /// A successor accepts although it must still wait after the deletion of a record.
    EarlyAcceptance,
    /// In etcd, the address that was read last counts for every later leader.
    AddressOfEarlierLeader,

    /// A patch of a pod applies to any version of the pod.
    NoResourceVersion,
    /// A pod is patched although it has seen a higher term.
    NoTermCheck,
    /// The lock is released without waiting until the leader's label is removed.
    NoLabelWait,
    /// A new leader does not remove the leader's label from other pods.
    NoStripping,

    /// A run of a job counts as lost at once, although its command may still run.
    NoRunWait,
    /// The record of a job is replaced although it has changed since it was read.
    NoRunCompare,
    /// A start does not report a run that failed, was lost, hangs or was missed.
    NoRunReport,
    /// A start takes the current time as its scheduled time, although it knows the schedule.
    NoSchedule,
    /// Each later scheduled time gets a run, also shortly after a run that had another schedule.
    NoScheduleCheck,
    /// A retry takes a run for alive because its last renewal is recent.
    NoRetryWatch,
    /// A process decides by a job's record as it is, although it has seen a later write that a failover has lost.
    NoLostWrites,
    /// A process that has noticed a failover begins a run at once.
    NoFailoverWait,
    /// A run that a sidecar has taken but never granted stays used up.
    NoUngrantedRuns,
    /// The next start also takes the place of one that was granted its run.
    GrantedRunIsFree,

    /// A named lock is taken from a session that has expired, but was not ended.
    NoSessionEnd,
    /// A session is ended at once, although its right may last.
    NoSessionWait,
    /// A claim is deleted because its session is missing in a list that was read before the claim.
    SessionReadFirst,
    /// Named locks are claimed at once on a new server.
    NoServerWait,
    /// The wait on a new server is the own lease, although others have a longer one.
    NoLongestLease,
    /// A session on a new server extends the right to locks that were not written there.
    NoRewrite,
    /// The model of PostgreSQL writes a claim again although its server already allows new claims.
    RewriteOnOpenServer,
    /// The locks of a session that has ended count under the next session.
    LocksOutliveSession,
    /// A named lock is released after the last request's `valid_for`, although an earlier answer is valid for longer.
    NoAnswerWait,
    /// A process does not compare its locks with the store, so it misses deleted records and late claims.
    NoAudit,
    /// A process that holds nothing does not look for claims that name its session.
    NoIdleAudit,
    /// A session looks alive until the time of its last renewal, by its own clock, is a lease ago.
    NoStoreClock,
    /// No waiter for a named lock joins the line.
    NoLine,
    /// A process keeps its place in the line, although it lets its turn pass.
    NoLineTimeout,
    /// Named locks and shards have the epoch of their process, whatever epoch the election has had.
    NoEpochCheck,
    /// In etcd, a named lock or a shard is claimed although the same lock key has claims of the other layout.
    NoClaimLayoutCheck,
    /// The keep-alives of a session count in any raft term, although a former leader of etcd can revoke its lease.
    NoSessionMove,
    /// A claim has the right of the new session before it has moved there.
    RightBeforeMove,
    /// The session of an earlier raft term is revoked before its claims have moved.
    RevokeBeforeMove,
    /// A session counts as ended when a keep-alive says so, although a former leader of etcd knows no later lease.
    NoEndConfirm,
    /// The wait on a new server that has lost the whole server record is the own lease.
    NoFirstLease,
    /// Named locks are claimed at once, although the own session was deleted, and so perhaps all records.
    NoDeletionWait,
    /// That wait is the own lease, although a longer one was seen.
    OwnLeaseAfterDeletion,
    /// The model of the stores takes a claim whose session was deleted.
    ClaimWithoutSession,

    /// A shard that must move is released at once, although answers that list it are valid.
    NoShardWait,
    /// `stopped` releases all shards that must move, whatever version it names.
    NoStoppedVersion,
    /// A member claims shards although the read after its own write has shown another `of`.
    NoSecondMemberRead,
    /// An owner that restarts again and again gets shards at once each time.
    NoRestartDelay,
    /// A shard under `stopping` is released when the last answer that had it under `shards` ends.
    NoStopWithin,
    /// `stopped` also releases the shards that are `busy`.
    NoBusy,
    /// A member that leaves or is unhealthy gives up its membership before its last shard.
    EarlyMembershipRelease,
    /// A replica whose sidecar crashes again and again gets shards at once each time.
    NoCrashDelay,
    /// Free shards wait for the member of the plan, although it claims none.
    NoStallCheck,
    /// A member tells no other that it leaves or is unhealthy.
    NoNotes,

    /// An event is sent although its term has ended while it waited for the socket.
    StaleEvents,
    /// The lock is released, or claimed again, although the work may still run.
    NoWorkWait,
    /// A confirm counts although another process of the candidate has resumed its lease.
    NoNonceCheck,
    /// A guardian ends the work only when it is told to, not at the deadline.
    NoGuardianDeadline,
    /// Two processes may use one `--state-dir` at a time.
    NoStateLock,

    /// A sidecar leads although its application is not healthy.
    NoHealthGate,
    /// While the sidecar stops, the application counts as ended at once.
    NoAppWait,
    /// While the sidecar stops, all containers that can ask who leads count as ended at once.
    NoAskerCheck,
}

// Per thread, so that tests that run in parallel do not affect each other. The program itself runs on one thread.
#[cfg(feature = "sabotage")]
thread_local! {
    static ACTIVE: Cell<Option<Sabotage>> = const { Cell::new(None) };
}

impl Sabotage {
    /// The value of `BELLWETHER_SABOTAGE` that turns this sabotage on.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Whether a test has turned this sabotage on. Constant `false` in a release.
    #[cfg(not(feature = "sabotage"))]
    #[must_use]
    pub const fn is_on(self) -> bool {
        false
    }

    /// Whether a test has turned this sabotage on.
    #[cfg(feature = "sabotage")]
    #[must_use]
    pub fn is_on(self) -> bool {
        ACTIVE.get() == Some(self)
    }

    /// Turns one sabotage on for this thread. `None` restores all protections.
    #[cfg(feature = "sabotage")]
    pub fn turn_on(which: Option<Self>) {
        ACTIVE.set(which);
    }
}
