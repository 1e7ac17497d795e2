//! Compares the edges that the runs have taken with the list in `edges`.

use super::Summary;
use super::edges::{EDGES, Edge, EdgeKey};
use crate::{FaultProfile, Scenario, Simulated};

/// How the edges that were taken differ from the list.
#[derive(Debug)]
pub struct Coverage {
    /// Edges that are required in a profile that was played, but were not taken in it.
    pub unseen: Vec<(FaultProfile, &'static Edge)>,
    /// Edges that were taken but are not in the list, each with the first seed.
    pub unlisted: Vec<(FaultProfile, EdgeKey, u64)>,
}

impl Coverage {
    /// The coverage of these runs. `None` unless they are elections in etcd: the list is theirs.
    pub fn of(summary: &Summary, &Scenario { what, lock, .. }: &Scenario) -> Option<Self> {
        let (mut unseen, mut unlisted) = (Vec::new(), Vec::new());
        for (profile, runs) in &summary.profiles {
            let required = || EDGES.iter().filter(|edge| edge.profiles.contains(profile) && edge.is_in(lock));
            unseen.extend(
                required().filter(|edge| !runs.tally.transitions.contains_key(&edge.key)).map(|edge| (*profile, edge)),
            );
            let unknown = runs.first.iter().filter(|(key, _)| EDGES.iter().all(|edge| edge.key != **key));
            unlisted.extend(unknown.map(|(key, seed)| (*profile, *key, *seed)));
        }
        (what == Simulated::Election && lock.is_in_etcd()).then_some(Self { unseen, unlisted })
    }
}
