//! Who should have which shard.

use bellwether_core::locks::assign;
use proptest::prelude::*;
use proptest::sample::Index;

/// The number of members, and for each shard the place of its owner.
fn any_group() -> impl Strategy<Value = (usize, Vec<Option<usize>>)> {
    (1..12_usize).prop_flat_map(|members| (Just(members), prop::collection::vec(prop::option::of(0..members), 1..80)))
}

fn counts(members: usize, targets: &[usize]) -> Vec<usize> {
    (0..members).map(|place| targets.iter().filter(|target| **target == place).count()).collect()
}

fn moves(owners: &[Option<usize>], targets: &[usize]) -> usize {
    owners.iter().zip(targets).filter(|(owner, target)| **owner != Some(**target)).count()
}

/// No even distribution needs fewer: it gives the larger shares to those who have most.
fn fewest_moves(members: usize, owners: &[Option<usize>]) -> usize {
    let (of, mut held) = (owners.len(), counts(members, &owners.iter().flatten().copied().collect::<Vec<_>>()));
    held.sort_unstable_by(|one, other| other.cmp(one));
    of - held
        .iter()
        .enumerate()
        .map(|(at, held)| (of / members + usize::from(at < of % members)).min(*held))
        .sum::<usize>()
}

#[test]
fn a_group_without_members_has_no_owners() {
    assert!(assign(0, &[None, Some(3)]).is_empty());
}

proptest! {
    #[test]
    fn each_shard_gets_an_owner_and_the_counts_differ_by_one_at_most((members, owners) in any_group()) {
        let counts = counts(members, &assign(members, &owners));
        prop_assert_eq!(counts.iter().sum::<usize>(), owners.len());
        prop_assert!(counts.iter().all(|count| count.abs_diff(counts[0]) <= 1), "{counts:?}");
    }

    #[test]
    fn the_result_stays_the_same_while_members_carry_it_out((members, mut owners) in any_group(), steps: Vec<Index>) {
        let targets = assign(members, &owners);
        for index in steps.iter().map(|step| step.index(targets.len())) {
            owners[index] = Some(targets[index]).filter(|target| owners[index].is_none_or(|owner| owner == *target));
            prop_assert_eq!(&assign(members, &owners), &targets);
        }
    }

    #[test]
    fn members_that_join_and_leave_move_the_fewest_shards(
        (mut members, mut owners) in any_group(),
        changes in prop::collection::vec((prop::option::of(any::<Index>()), 0..3_usize), 1..10),
    ) {
        for (leaver, joiners) in changes {
            let leaver = leaver.filter(|_| members > 1).map_or(members, |leaver| leaver.index(members));
            let place = |old: usize| (old != leaver).then_some(old - usize::from(old > leaver));
            owners = assign(members, &owners).into_iter().map(place).collect();
            members = members + joiners - usize::from(leaver < members);
            prop_assert_eq!(moves(&owners, &assign(members, &owners)), fewest_moves(members, &owners));
        }
    }
}
