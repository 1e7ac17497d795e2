//! The reasons why a candidate does not lead. A variant's name, in snake case, is the word in JSON and in metrics.

use std::sync::Arc;
use std::time::Duration;

use bellwether_types::ids::Identity;
use bellwether_types::timings::Timings;
use strum::{IntoStaticStr, VariantNames};

use super::etcd::{LockKey, Unsupported};
use super::pod_conflict::PodConflict;
use super::reason::Reason;
use super::record::{RecordKind, SharedRecord};

const STORE_RESET: &str =
    "the store of the lock was wiped or restored; stop all sidecars, then start them with a higher --epoch";

/// Why a candidate does not lead, for `/status` and the table of `bellwether status`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, IntoStaticStr, VariantNames)]
#[strum(serialize_all = "snake_case")]
pub enum NotLeading {
    /// It is starting.
    Starting,
    /// etcd has not answered for longer than the attempt timeout.
    EtcdUnreachable,
    /// Another live candidate has this identity.
    IdentityTaken,
    /// Another candidate holds the lock.
    LockHeld(Identity),
    /// The record names a holder that is no sidecar, and that does not renew it.
    SilentHolder(Identity),
    /// The lock key has no lease: it blocks everyone until an operator deletes it.
    LockWithoutLease(Identity),
    /// The lock is free. This candidate is about to claim it, or lets the heir claim first.
    LockFree,
    /// Somebody has deleted the lock key or this candidate's key in etcd, and the leader may not know that yet.
    KeyDeleted {
        /// How long this candidate waits at most, from when it learned of the deletion.
        wait: Duration,
    },
    /// This candidate holds the lock, but no renewal is confirmed yet.
    Unconfirmed,
    /// It resigned, or its lock was removed, for this reason. It lets other candidates claim first for a while.
    CoolingDown(Reason),
    /// `until` has passed.
    Jeopardy,
    /// It is standing down, or has stopped.
    StandingDown,
    /// The store was wiped or restored: restart with a higher `--epoch`.
    StoreReset {
        /// The store is PostgreSQL, where a former primary looks the same.
        is_replicated: bool,
    },
    /// The endpoints lead to more than one store.
    SeveralClusters,
    /// The lock key is used both as a single key and as a queue.
    OtherLayout,
    /// No endpoint leads to an etcd that can hold a lock.
    UnsupportedServer(Unsupported),
    /// etcd's CORRUPT alarm is raised.
    EtcdCorrupt,
    /// etcd's NOSPACE alarm is raised.
    EtcdNoSpace,
    /// It is an observer.
    NeverLeads,
    /// The application has not been healthy yet. The cause, if it is known.
    AppStarting(Option<Arc<str>>),
    /// The application is not healthy. The cause, if it is known.
    AppUnhealthy(Option<Arc<str>>),
    /// Its pod is being deleted.
    PodDeleted,
    /// Another pod may act although this candidate holds its lock, or has a higher epoch.
    OtherLock(PodConflict),
    /// The work that it started as leader has not ended yet.
    WorkStopping,
    /// The API server has not answered for longer than the attempt timeout.
    ApiServerUnreachable,
    /// The API server refuses a request that the lock needs, with this message.
    ApiServerRefuses(Arc<str>),
    /// The API server chooses the holder of the Lease.
    Coordinated,
    /// The Lease was deleted while it had a holder, which may not know that yet.
    LeaseDeleted {
        /// The candidate that may still lead. `None`: the lock was free, but a claim may have been missed.
        holder: Option<Identity>,
        /// How long this candidate waits, from when it learned of the deletion.
        wait: Duration,
    },
    /// The folder or the database of the lock has not answered for longer than the attempt timeout. The last failure.
    StoreUnreachable(Option<Arc<str>>),
    /// The folder or the database of the lock refuses a request, with this message.
    StoreRefuses(Arc<str>),
    /// The file or the row was deleted while it had a holder, which may not know that yet.
    RecordDeleted {
        /// The candidate that may still lead. `None`: the lock was free, but a claim may have been missed.
        holder: Option<Identity>,
        /// How long this candidate waits, from when it learned of the deletion.
        wait: Duration,
    },
    /// The database was restarted, has failed over or was restored, so the claim of a leader may have been lost.
    ServerChanged {
        /// How long this candidate waits, from the first answer of the new server.
        wait: Duration,
    },
    /// It would have to lead for an earlier, shorter lease, and could not stop its work within that.
    LeaseRaised {
        /// The duration of the earlier lease.
        from: Duration,
    },
}

impl NotLeading {
    /// What in this lock key keeps every candidate from leading.
    #[must_use]
    pub fn of_key(lock: &LockKey) -> Option<Self> {
        lock.lease.is_none().then(|| Self::LockWithoutLease(lock.holder.clone()))
    }

    /// What in this record keeps a candidate with these timings from leading.
    #[must_use]
    pub fn of_record(record: &SharedRecord, kind: RecordKind, timings: Timings) -> Option<Self> {
        if record.spec.is_coordinated {
            return Some(Self::Coordinated);
        }
        kind.timings_in_force(record, timings).err().map(|from| Self::LeaseRaised { from })
    }

    /// Whether no scheduled job may start here either. A reason that concerns only the lock does not forbid it.
    #[must_use]
    pub const fn forbids_jobs(&self) -> bool {
        match self {
            Self::StandingDown
            | Self::StoreReset { .. }
            | Self::SeveralClusters
            | Self::OtherLayout
            | Self::OtherLock(_)
            | Self::UnsupportedServer(_)
            | Self::EtcdCorrupt
            | Self::AppStarting(_)
            | Self::AppUnhealthy(_) => true,
            Self::Starting
            | Self::EtcdUnreachable
            | Self::IdentityTaken
            | Self::LockHeld(_)
            | Self::SilentHolder(_)
            | Self::LockWithoutLease(_)
            | Self::LockFree
            | Self::KeyDeleted { .. }
            | Self::Unconfirmed
            | Self::CoolingDown(_)
            | Self::Jeopardy
            | Self::EtcdNoSpace
            | Self::NeverLeads
            | Self::PodDeleted
            | Self::WorkStopping
            | Self::ApiServerUnreachable
            | Self::ApiServerRefuses(_)
            | Self::Coordinated
            | Self::LeaseDeleted { .. }
            | Self::StoreUnreachable(_)
            | Self::StoreRefuses(_)
            | Self::RecordDeleted { .. }
            | Self::ServerChanged { .. }
            | Self::LeaseRaised { .. } => false,
        }
    }

    /// One sentence for a person.
    #[must_use]
    #[expect(clippy::too_many_lines, reason = "it has one arm for each reason")]
    pub fn sentence(&self) -> String {
        match self {
            Self::Starting => "it is starting: it has not read the lock yet, or has not joined the election".into(),
            Self::EtcdUnreachable => "etcd does not respond, or refuses this sidecar; the holder of the lock is not known".into(),
            Self::IdentityTaken => {
                "another process has the same identity; if that one has ended, this lasts one lease at most; otherwise give \
                 each replica its own --identity"
                    .into()
            }
            Self::LockHeld(holder) => format!("{holder} holds the lock"),
            Self::SilentHolder(holder) => format!(
                "{holder} holds the lock, but is no sidecar and does not renew it; this candidate waits until that lease ends"
            ),
            Self::LockWithoutLease(holder) => {
                format!(
                    "the lock key has no lease (value: {holder}), so no candidate can lead until it is deleted with \
                     etcdctl del; first make sure that the program that wrote it does not act as leader"
                )
            }
            Self::LockFree => {
                "the lock is free; it acquires the lock now, or after the candidates that come before it".into()
            }
            Self::KeyDeleted { wait } => keys_deleted(*wait),
            Self::Unconfirmed => "it holds the lock, but no renewal has been confirmed yet".into(),
            Self::CoolingDown(Reason::WorkFailed) => {
                "its --on-lead hook failed; it pauses for up to 30 s, and lets other candidates acquire the lock first".into()
            }
            Self::CoolingDown(reason) => {
                format!("{}; for a while it acquires the lock only if no other candidate does", cool_down_cause(*reason))
            }
            Self::Jeopardy => "it held the lock, but could not renew in time".into(),
            Self::StandingDown => "it is standing down".into(),
            Self::StoreReset { is_replicated: false } => STORE_RESET.into(),
            Self::StoreReset { is_replicated: true } => {
                format!("{STORE_RESET}. But if a former primary of PostgreSQL responds, stop only that server")
            }
            Self::SeveralClusters => "--etcd-endpoints names more than one etcd cluster; give all replicas the members of one".into(),
            Self::OtherLayout => {
                "the lock key is used with both --lock etcd and --lock queue; give all replicas the same --lock".into()
            }
            Self::UnsupportedServer(server) => {
                format!("--etcd-endpoints leads to {}, which cannot hold a lock; name the members of an etcd", server.name())
            }
            Self::EtcdCorrupt => {
                "etcd has raised its CORRUPT alarm: the lock of a leader that died stays until an operator has repaired etcd"
                    .into()
            }
            Self::EtcdNoSpace => {
                "etcd is out of space, so nobody can acquire the lock; compact and defragment it, then run etcdctl alarm disarm".into()
            },
            Self::NeverLeads => "it was started with --never-lead, or its pod lacks the election's label".into(),
            Self::PodDeleted => "its pod is being deleted".into(),
            Self::OtherLock(conflict) => conflict.sentence(),
            Self::AppStarting(cause) => {
                with_cause("its application has not been healthy yet (--app-health)", cause.as_deref())
            }
            Self::AppUnhealthy(cause) => with_cause("its application is not healthy (--app-health)", cause.as_deref()),
            Self::WorkStopping => "the work that it ran as leader has not ended yet".into(),
            Self::ApiServerUnreachable => "the API server does not answer; the holder of the lock is not known".into(),
            Self::ApiServerRefuses(words) => format!("the API server refuses a request that the lock needs: {words}"),
            Self::Coordinated => {
                "the Lease has a strategy, so the API server chooses its holder; stop all replicas and all other \
                 programs that use it, then give the replicas the same new --lease-name".into()
            }
            Self::LeaseDeleted { holder, wait } => deleted("the Lease", holder.as_ref(), *wait),
            Self::StoreUnreachable(cause) => with_cause("the store of the lock does not answer", cause.as_deref()),
            Self::StoreRefuses(words) => format!("the store of the lock cannot be used: {words}"),
            Self::RecordDeleted { holder, wait } => deleted("the record of the lock", holder.as_ref(), *wait),
            Self::ServerChanged { wait } => format!(
                "a failover, a restart or a restore may have lost the record of a leader; it waits for {} s from when it noticed that",
                wait.as_secs()
            ),
            Self::LeaseRaised { from } => format!(
                "--lease-ttl was raised from {0}s, and a leader keeps to that lease for an hour; --stop-timeout does not fit into it: \
                 lower --stop-timeout for that hour, or go back to --lease-ttl {0}s",
                from.as_secs()
            ),
        }
    }
}

fn deleted(what: &str, holder: Option<&Identity>, wait: Duration) -> String {
    let seconds = wait.as_secs_f64().ceil();
    let danger = holder.map_or_else(
        || ", and another candidate may have acquired it just before".to_owned(),
        |holder| format!(" while {holder} held it, and {holder} may still lead"),
    );
    format!("{what} was deleted{danger}; it waits until {seconds:.0} s after the deletion")
}

fn keys_deleted(wait: Duration) -> String {
    format!(
        "keys of the election were deleted in etcd, and the last leader may still lead; it waits for {} s at most from when it noticed that",
        wait.as_secs()
    )
}

fn with_cause(sentence: &str, cause: Option<&str>) -> String {
    cause.map_or_else(|| sentence.to_owned(), |cause| format!("{sentence}: {cause}"))
}

#[expect(clippy::wildcard_enum_match_arm, reason = "no other reason is followed by a cool-down")]
const fn cool_down_cause(reason: Reason) -> &'static str {
    match reason {
        Reason::LockDeleted | Reason::LockOverwritten => "another client deleted or overwrote its lock",
        Reason::SeveralClusters => "another candidate led in another etcd cluster",
        Reason::OtherLayout => "the lock key was used with both --lock etcd and --lock queue",
        Reason::StoreReset => "the store was marked as wiped or restored",
        _ => "it was asked to resign",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_advice_gives_one_replica_a_lock_of_its_own() {
        let taken = NotLeading::IdentityTaken.sentence();
        assert!(taken.contains("own --identity") && !taken.contains("--namespace"), "{taken}");
        assert!(NotLeading::Coordinated.sentence().contains("stop all replicas"));
        assert!(NotLeading::LockWithoutLease(Identity::new("a")).sentence().contains("does not act as leader"));
    }
}
