//! One log line per transition: the old state, the new state, the reason, and what comes next.

use bellwether_election::{NotLeading, PublicState, Reason};
use bellwether_process::input::printable;
use bellwether_types::ids::Term;
use bellwether_types::named::Named as _;
use tracing::{info, warn};

const RELEASED_OR_EXPIRED: &str = "its lock has expired, or its deputy has released it";

/// Logs that the candidate changed its state, why, and what it does next.
pub(super) fn transition(
    from: PublicState,
    to: PublicState,
    reason: Reason,
    term: Option<Term>,
    has_deputies: bool,
    obstacle: Option<&NotLeading>,
) {
    let held = term.is_some();
    let lost = matches!(from, PublicState::Leading | PublicState::Jeopardy);
    let next = match to {
        PublicState::Starting => "starting: reading the lock".to_owned(),
        PublicState::Standby if lost => {
            // The lock does not show who has released it.
            let is_gone = from == PublicState::Jeopardy && matches!(reason, Reason::LockDeleted | Reason::LeaseLost);
            let why = if is_gone && has_deputies { RELEASED_OR_EXPIRED } else { why_ended(reason) };
            format!("no longer the leader: {why}; /leader responds with 503")
        }
        PublicState::Standby => obstacle.map_or_else(
            || "standby: this replica is ready to lead".to_owned(),
            |why| format!("standby: this replica does not lead, because {}", printable(&why.sentence())),
        ),
        PublicState::Leading if from == PublicState::Starting => {
            "leading: the term continues after the restart of this sidecar; /leader responds with 200".to_owned()
        }
        PublicState::Leading => "leading: /leader responds with 200".to_owned(),
        PublicState::Jeopardy => format!(
            "this leader is in jeopardy, because {}; /leader responds with 503; the same term continues if it can renew \
             the lock before that expires or is released",
            why_ended(reason)
        ),
        PublicState::StandingDown if held => {
            let was_told = matches!(reason, Reason::Resigned | Reason::Stopped);
            let why = if was_told { String::new() } else { format!(", because {}", why_ended(reason)) };
            format!(
                "standing down{why}: /leader responds with 503; the lock is released when the last 200 has expired and \
                 the leader's work has ended"
            )
        }
        PublicState::StandingDown => "standing down: this standby leaves the election".to_owned(),
        PublicState::Stopped => "stopped".to_owned(),
    };
    let against_its_will = to == PublicState::Jeopardy || (lost && to == PublicState::Standby);
    let (from, to, reason) = (from.as_str(), to.as_str(), reason.as_str());
    let (term, epoch) = term_and_epoch(term);
    if against_its_will {
        warn!(from, to, reason, term, epoch, "{next}");
    } else {
        info!(from, to, reason, term, epoch, "{next}");
    }
}

pub(super) fn drain_cut_short(reason: Reason) {
    warn!(
        reason = reason.as_str(),
        "the step-down cannot wait for the work, because the leader lock is no longer safe"
    );
}

/// Why a candidate stopped leading, as a clause.
pub(super) fn why_ended(reason: Reason) -> &'static str {
    match reason {
        Reason::UntilPassed => {
            "it could not renew its lock in time: its requests to the store failed, or this sidecar was paused"
        }
        Reason::StreamEnded => "it lost its connection to the store, and could not renew its lock in time",
        Reason::PromiseEnded => "it could reach neither its deputy nor the store in time, or this sidecar was paused",
        Reason::ClockJumped => "its clock has jumped, as after a pause of its machine",
        Reason::LockDeleted => "its lock is gone: it has expired, or another client has deleted it",
        Reason::LockOverwritten => "another client has overwritten the lock",
        Reason::LeaseLost => "its lease has expired",
        Reason::Superseded => "another process with this identity has taken over its lease",
        Reason::Resigned => "it was told to resign",
        Reason::Stopped => "its sidecar was told to stop",
        Reason::AppUnhealthy => "the application is not healthy",
        Reason::Outranked => "a candidate with a higher --priority has been ready for --prefer-after",
        Reason::KubeletSilent => "its kubelet is silent, so its pod is not ready, and another pod is ready",
        Reason::PodNotReady => "its pod is no longer ready, and another pod is ready",
        Reason::PodUnread => "it has never been able to read its pod, and another pod is ready",
        Reason::JobPod => "its pod is a Job's, and another pod can lead",
        Reason::NoWorker => "no process of its application does the leader's work, and another replica can take over",
        Reason::PodDeleted => "its pod was deleted with force, or its grace period is over",
        Reason::OtherLock => "another pod may act without this lock",
        Reason::WorkFailed => "a hook failed",
        Reason::WorkFinished => "the command has ended",
        Reason::OtherLayout => "the lock key is used with both --lock etcd and --lock queue",
        Reason::StoreReset => "the store of the lock was wiped or restored",
        Reason::SeveralClusters => "--etcd-endpoints names more than one etcd cluster",
        // These end no term.
        Reason::Registered
        | Reason::NotEligible
        | Reason::Inherited
        | Reason::Claimed
        | Reason::Adopted
        | Reason::Resumed => reason.as_str(),
    }
}

/// Term and epoch as the local API writes them, so that logs and answers can be searched for the same number.
pub(super) fn term_and_epoch(term: Option<Term>) -> (Option<i64>, Option<u64>) {
    (term.map(|term| term.token.0), term.map(|term| term.epoch.0))
}
