//! With all protections, no state has a violation. Without any one of them, some state does.

use search::{Bound, deputy, locks};

fn assert_kept(bounds: &'static [impl Bound]) {
    for bound in bounds {
        let findings = bound.search(None);
        assert!(findings.are_good(), "{}: {findings}", bound.name());
    }
}

#[test]
fn no_state_within_the_small_bounds_has_two_leaders() {
    assert_kept(deputy::SMALL);
}

#[test]
fn no_state_within_the_small_bounds_breaks_a_promise_of_named_locks() {
    assert_kept(locks::SMALL);
}

#[cfg(feature = "sabotage")]
mod controls {
    use super::*;

    fn assert_found(bounds: &'static [impl Bound]) {
        for bound in bounds {
            for control in bound.controls() {
                let findings = bound.search(Some(*control));
                assert!(findings.show_harm(), "{}, {control:?}: {findings}", bound.name());
            }
        }
    }

    #[test]
    fn the_search_finds_each_missing_protection_of_the_deputy() {
        assert_found(deputy::SMALL);
    }

    #[test]
    fn the_search_finds_each_missing_protection_of_named_locks() {
        assert_found(locks::SMALL);
    }
}

mod soak {
    use super::*;

    /// A search has no seed, so a second round would find nothing new.
    fn is_first_round() -> bool {
        std::env::var("BELLWETHER_SOAK").ok().is_none_or(|round| round == "0")
    }

    #[test]
    fn no_state_within_the_large_bounds_has_two_leaders() {
        assert_kept(if is_first_round() { deputy::LARGE } else { &[] });
    }

    #[test]
    fn no_state_within_the_large_bounds_breaks_a_promise_of_named_locks() {
        assert_kept(if is_first_round() { locks::LARGE } else { &[] });
    }
}
