//! Keys that forbid leading: those of the other layout, and the mark of a reset store.

use bellwether_election::etcd::Blockers;
use bellwether_types::ids::Revision;

use super::{EtcdJudge, InvariantResult, broken};
use crate::world::Node;

/// The vetoes in the store, and the time and revision of their last change.
#[derive(Clone, Copy, Debug)]
pub(super) struct StandingVetoes {
    blockers: Blockers,
    since: u64,
    revision: Revision,
}

impl EtcdJudge {
    /// Candidates of the other layout have their own leader, and a store that was reset repeats terms. Each claim and
    /// each confirm shows this. So no key that is newer than the veto makes a leader, and an older term is not renewed.
    pub(crate) fn no_leader_against_a_veto(
        &mut self,
        now: u64,
        nodes: &[Node],
        blockers: Blockers,
        revision: Revision,
    ) -> InvariantResult {
        let blockers = Blockers { held: None, ..blockers };
        self.facts.blockers.take_if(|standing| standing.blockers != blockers);
        let standing = *self.facts.blockers.get_or_insert(StandingVetoes { blockers, since: now, revision });
        for one in self.answering() {
            let applies = blockers.other_layout || blockers.reset_in.is_some_and(|epoch| epoch >= one.term.epoch);
            if applies && (one.term.token > standing.revision || now > standing.since + nodes[one.node].lease_life()) {
                return broken(
                    "no_leader_against_a_veto",
                    format!("{} leads {} with {blockers:?}", one.node, one.term),
                );
            }
        }
        Ok(())
    }
}
