//! Events: what the driver reports to the core.

use std::sync::Arc;
use std::time::Duration;

use super::etcd_lock::EtcdEvent;
use super::ids::{Identity, OpId};
use super::record_lock::RecordEvent;

/// One thing that happened.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// etcd answered, or the connection to it has changed.
    Etcd(EtcdEvent),
    /// The store of the shared record answered, or the record has changed.
    Record(RecordEvent),
    /// After `Effect::SettleAnswers`: every answer computed before it has been sent and has expired.
    AnswersSettled {
        /// The request's id.
        id: OpId,
    },
    /// The role of this publication is visible in the cluster.
    Published {
        /// The publication's id.
        id: OpId,
    },
    /// The work has failed (a hook failed), so another candidate should lead.
    WorkFailed {
        /// The id of the work.
        id: OpId,
    },
    /// The work has ended by itself and must not run again, so this process stops.
    WorkFinished {
        /// The id of the work.
        id: OpId,
    },
    /// After `Effect::StopWork`: all of the work has ended.
    WorkStopped {
        /// The id of the work.
        id: OpId,
    },
    /// The application's health is known, or has changed.
    AppHealth(AppHealth),
    /// Why the application is not healthy, in words for people.
    AppHealthCause(Option<Arc<str>>),
    /// After `Stop`: the application has ended, so it does not act on earlier answers any more.
    AppExit,
    /// After `Stop`: all programs that could have asked for the leader have ended, so none relies on an answer.
    ClientsGone,
    /// SIGTERM or SIGINT: stand down in order and stop.
    Stop,
    /// `POST /resign`: stand down, release the lock, and let other candidates claim first during the cool-down.
    Resign {
        /// Do not claim for this long, unless the lock has been free for a second: for two in a file or a row.
        cooldown: Duration,
    },
    /// `POST /resign?to=`: resign if this candidate can lead, and let it claim first. The view shows the answer.
    HandOver {
        /// Comes back in the answer. A new request replaces one that has no answer yet.
        request: u64,
        /// The successor.
        to: Identity,
        /// As for `Resign`.
        cooldown: Duration,
    },
}

impl From<EtcdEvent> for Event {
    fn from(event: EtcdEvent) -> Self {
        Self::Etcd(event)
    }
}

/// The application's health.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppHealth {
    /// It may act as leader.
    Healthy,
    /// It has not started yet, so it cannot act as leader.
    NotStarted,
    /// It must not act as leader.
    Unhealthy,
}
