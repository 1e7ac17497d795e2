//! The log lines of a handover to a named candidate.

use std::time::Duration;

use bellwether_election::HandoverRefusal;
use bellwether_election::workers::WorkerLoss;
use bellwether_process::input::{HumanDuration, printable};
use bellwether_types::ids::Identity;
use tracing::{info, warn};

pub(super) fn handing_over(to: &Identity) {
    info!("handing over to {}", printable(to.as_str()));
}

pub(super) fn not_handing_over(to: &Identity, why: &HandoverRefusal) {
    warn!("not handing over: {}", printable(&why.sentence(to)));
}

pub(super) fn preference_delayed(successor: &Identity, wait: Duration) {
    warn!(
        "{} has the higher priority, but has not kept the lock; the next time this sidecar leads, it waits for {} \
         instead of --prefer-after",
        printable(successor.as_str()),
        HumanDuration(wait)
    );
}

pub(super) fn hook_failed(pause: Duration) -> String {
    format!(
        "this replica has stepped down because its on-lead hook failed, and does not acquire the lock for {}; see the hook's \
         output",
        HumanDuration(pause)
    )
}

pub(super) fn worker_missing(loss: WorkerLoss, wait: Duration) {
    let what = match loss {
        WorkerLoss::Failed => "has failed",
        WorkerLoss::Cancelled => "was cancelled",
        WorkerLoss::Vanished => "has stopped asking",
        WorkerLoss::HookFailing => "has not started, because the on-lead hook has failed",
        WorkerLoss::CommandFailing => {
            return warn!(
                "the command keeps failing; see its output. This replica hands over to a ready standby if the \
                 failures span {} or more",
                HumanDuration(wait)
            );
        }
    };
    warn!(
        "nobody does the leader's work: the last worker {what}; see the application's log. After {} without a worker, \
         this sidecar hands over if another replica has one",
        HumanDuration(wait)
    );
}
