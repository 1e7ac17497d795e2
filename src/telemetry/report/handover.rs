//! The log lines of a handover to a named candidate.

use std::time::Duration;

use tracing::{info, warn};

use crate::election::HandoverRefusal;
use crate::ids::Identity;
use crate::input::{HumanDuration, printable};

pub(super) fn handing_over(to: &Identity) {
    info!("handing over to {}: the other candidates let it claim the lock first", printable(to.as_str()));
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
