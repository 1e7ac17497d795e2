//! Who should have which shard. Each process computes this by itself, and they need not agree: a shard is a lock.

/// How many shards the member with this place should have. The oldest member has place 0.
///
/// The oldest get the remainder. So they never have fewer than younger ones, and a change moves the fewest shards.
pub(super) const fn quota(place: usize, members: usize, of: usize) -> usize {
    of / members + (place < of % members) as usize
}

/// The place of the member that should have each shard, from the place of the member that has it. Empty without members.
///
/// A member keeps its lowest shards, up to its quota. The rest go in order to those who lack some. So the result stays
/// the same while the members carry it out, and processes that read at different times agree.
pub fn assign(members: usize, owners: &[Option<usize>]) -> Vec<usize> {
    let mut room: Vec<_> = (0..members).map(|place| quota(place, members, owners.len())).collect();
    let mut keep = |place: &usize| room.get_mut(*place).filter(|room| **room > 0).map(|room| *room -= 1).is_some();
    let kept: Vec<_> = owners.iter().map(|owner| owner.filter(&mut keep)).collect();
    let mut lacking = room.into_iter().enumerate().flat_map(|(place, room)| std::iter::repeat_n(place, room));
    kept.into_iter().filter_map(|owner| owner.or_else(|| lacking.next())).collect()
}
