//! A Job's pod leads only while no other pod can.
//!
//! A chart's `podLabels` often reach its Jobs too. Their pods then get a sidecar, but their programs neither serve nor do the
//! leader's work. Among the pods of Jobs the lock stays where it is.

use std::cmp::Reverse;
use std::time::Duration;

use bellwether_types::ids::Identity;
use bellwether_types::time::Instant;

use crate::succession::{HandoverRefusal, Standby};

/// How long another pod must have been in line. It may be a Job's too, and need a moment to find that out.
const IN_LINE_MIN: Duration = Duration::from_secs(2);

/// The search of a Job's pod for a successor.
#[derive(Clone, Debug, Default)]
pub(super) struct JobPod {
    /// The standby to hand over to, and when.
    successor: Option<(Identity, Instant)>,
    /// The standbys that did not accept, the latest last. In etcd the keys of dead ones stay for a lease TTL, so the others
    /// go first.
    refused: Vec<Identity>,
}

impl JobPod {
    pub(super) fn on_standbys(&mut self, now: Instant, standbys: &[Standby]) {
        self.refused.retain(|identity| standbys.iter().any(|standby| standby.identity == *identity));
        let others = standbys.iter().filter(|standby| !standby.readiness.is_of_job());
        let best = others.min_by_key(|standby| {
            let refusal = self.refused.iter().position(|identity| *identity == standby.identity);
            (refusal, standby.readiness.turn(), !standby.has_worker, Reverse(standby.priority))
        });
        let due_at = self.successor.take().map_or(now.after(IN_LINE_MIN), |(_, at)| at);
        self.successor = best.map(|standby| (standby.identity.clone(), due_at));
    }

    pub(super) fn handover(&self) -> Option<(&Identity, Instant)> {
        self.successor.as_ref().map(|(identity, at)| (identity, *at))
    }

    pub(super) fn on_refused(&mut self, identity: &Identity, why: &HandoverRefusal) {
        self.successor = None;
        if *why == HandoverRefusal::NotAccepted {
            self.refused.retain(|other| other != identity);
            self.refused.push(identity.clone());
        }
    }
}
