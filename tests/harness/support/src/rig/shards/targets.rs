//! Chooses the owner that a fault strikes, or the sidecar that gets a new owner.

use anyhow::Result;

use super::Owner;
use crate::rig::{Rig, Scenario};

/// The number of such an owner whose sidecar no fault has hit, and the place of that sidecar.
pub(super) fn choose<S: Scenario>(rig: &mut Rig<S>, is_wanted: fn(&Owner) -> bool) -> Option<(usize, usize)> {
    let mut free = rig.members.alive(|place| rig.is_free(place));
    free.retain(|number| is_wanted(&rig.members.0[*number].1));
    if free.is_empty() {
        return None;
    }
    let number = rig.random.one_of(&free);
    let (place, owner) = &rig.members.0[number];
    let (place, id) = (*place, owner.id().to_owned());
    rig.note(id);
    Some((number, place))
}

/// Makes every owner give up shards.
pub(super) fn add_any<S: Scenario>(rig: &mut Rig<S>) -> Result<()> {
    let place = rig.random.below(rig.candidates.len());
    rig.note(format!("a new owner on {}", rig.candidates[place].name));
    rig.add_owner(place)
}
