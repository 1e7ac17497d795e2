//! With all protections only the last claimer acts, in each state. Without any one of them, another replica does too.

use deputy_proof::{Bound, LARGE, MEDIUM, SMALL};

fn assert_kept(bounds: &'static [Bound]) {
    for bound in bounds {
        let findings = bound.search(None);
        assert!(findings.are_good(), "{}: {findings}", bound.name);
    }
}

#[test]
fn no_state_within_the_small_bounds_has_two_leaders() {
    assert_kept(SMALL);
}

mod slow {
    use super::*;

    #[test]
    fn no_state_within_the_medium_bounds_has_two_leaders() {
        assert_kept(MEDIUM);
    }

    #[cfg(feature = "sabotage")]
    #[test]
    fn the_search_finds_each_missing_protection() {
        for bound in SMALL.iter().chain(MEDIUM) {
            for control in bound.controls {
                let findings = bound.search(Some(*control));
                assert!(findings.show_harm(), "{control:?}: {findings}");
            }
        }
    }
}

mod soak {
    use super::*;

    #[test]
    fn no_state_within_the_large_bounds_has_two_leaders() {
        // A search has no seed, so a second round would find nothing new.
        let round = std::env::var("BELLWETHER_SOAK").ok().and_then(|round| round.parse::<u64>().ok());
        assert_kept(if round.is_none_or(|round| round == 0) { LARGE } else { &[] });
    }
}
