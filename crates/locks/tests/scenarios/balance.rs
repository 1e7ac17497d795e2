//! Who should have which shard.

use bellwether_locks::{GroupName, Weights, assign};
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

/// Members in the order of their places.
fn weights(members: usize, seed: u64) -> Vec<Weights> {
    let group = GroupName::parse("g").expect("it is short");
    let weights = |index| Weights::of_member(&group, seed, index);
    let mut all: Vec<_> = (0..).map(weights).take(members).collect();
    all.sort();
    all
}

#[test]
fn a_group_without_members_has_no_owners() {
    assert!(assign(&[], &[None, Some(3)]).is_empty());
}

/// Versions that share a group must agree.
#[test]
fn the_plan_stays_as_it_was_released() {
    let owners = [Some(1), Some(1), None, Some(1), Some(1), Some(1), None, Some(0)];
    assert_eq!(assign(&weights(3, 7), &owners), [0, 1, 0, 2, 1, 1, 2, 0]);
}

proptest! {
    #[test]
    fn each_shard_gets_an_owner_and_the_counts_differ_by_one_at_most((members, owners) in any_group(), seed: u64) {
        let counts = counts(members, &assign(&weights(members, seed), &owners));
        prop_assert_eq!(counts.iter().sum::<usize>(), owners.len());
        prop_assert!(counts.iter().all(|count| count.abs_diff(counts[0]) <= 1), "{counts:?}");
    }

    #[test]
    fn the_result_stays_the_same_while_members_carry_it_out(
        (members, mut owners) in any_group(),
        seed: u64,
        steps: Vec<Index>,
    ) {
        let members = weights(members, seed);
        let targets = assign(&members, &owners);
        for index in steps.iter().map(|step| step.index(targets.len())) {
            owners[index] = Some(targets[index]).filter(|target| owners[index].is_none_or(|owner| owner == *target));
            prop_assert_eq!(&assign(&members, &owners), &targets);
        }
    }

    #[test]
    fn only_the_share_of_a_member_that_leaves_or_joins_moves((members, owners) in any_group(), seed: u64, one: Index) {
        let (all, one) = (weights(members + 1, seed), one.index(members + 1));
        let (before, mut others) = (assign(&all, &owners), all.clone());
        others.remove(one);
        let share = counts(all.len(), &before)[one];
        let owners: Vec<_> = before.iter().map(|old| (*old != one).then(|| old - usize::from(*old > one))).collect();
        let without = assign(&others, &owners);
        prop_assert_eq!(moves(&owners, &without), share);
        let owners: Vec<_> = without.iter().map(|old| Some(old + usize::from(*old >= one))).collect();
        prop_assert_eq!(moves(&owners, &assign(&all, &owners)), share);
    }
}
