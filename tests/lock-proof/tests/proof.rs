//! With all protections no state breaks a promise. Without any one of them, one does.

use lock_proof::search::{Bound, LARGE, SMALL};

fn assert_kept(bounds: &[Bound]) {
    for bound in bounds {
        let findings = bound.search(None);
        assert!(findings.broken.is_none() && findings.unreached.is_empty(), "{}: {findings}", bound.name);
    }
}

#[test]
fn no_state_within_the_small_bounds_breaks_a_promise() {
    assert_kept(SMALL);
}

#[cfg(feature = "sabotage")]
#[test]
fn the_search_finds_each_missing_protection() {
    for bound in SMALL {
        for control in bound.controls {
            let findings = bound.search(Some(*control));
            assert!(findings.broken.as_ref().is_some_and(|(it, _)| it.is_unsafe()), "{control:?}: {findings}");
        }
    }
}

mod soak {
    use super::*;

    #[test]
    fn no_state_within_the_large_bounds_breaks_a_promise() {
        // A search has no seed, so a second round would find nothing new.
        let round = std::env::var("BELLWETHER_SOAK").ok().and_then(|round| round.parse::<u64>().ok());
        assert_kept(if round.is_none_or(|round| round == 0) { LARGE } else { &[] });
    }
}
