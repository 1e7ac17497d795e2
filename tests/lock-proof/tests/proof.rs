//! With all protections no promise breaks. Without any one of them, one does.

use bellwether_core::model::StoreKind;
use lock_proof::search::{LARGE, SMALL};
use lock_proof::simulation::{Run, STORES, Tally};

/// The round of `make soak`.
fn soak_round() -> Option<u64> {
    std::env::var("BELLWETHER_SOAK").ok()?.parse().ok()
}

fn play(kind: StoreKind, seed: u64, tally: &mut Tally) {
    let verdict = Run { kind, has_shards: false, seed, control: None }.play(tally);
    let (name, _) = STORES.into_iter().find(|(_, its)| *its == kind).expect("all stores are listed");
    assert_eq!(verdict, Ok(()), "all events: make simulate-locks LOCK={name} SEED={seed}");
}

#[test]
fn no_simulated_run_breaks_a_promise() {
    let mut tally = Tally::new();
    for (_, kind) in STORES {
        for seed in soak_round().map_or(0..25, |round| round * 500..(round + 1) * 500) {
            play(kind, seed, &mut tally);
        }
    }
    for what in [
        "claims that landed late",
        "claims written again",
        "claims moved",
        "deleted claims noticed",
        "deletions of all records",
        "elections during a move",
        "keep-alives answered by a deposed leader",
        "leases revoked by a former leader",
        "locks of silent owners released",
        "sessions ended by others",
        "sessions with a limited lease",
    ] {
        assert!(tally.contains_key(what), "the runs have no {what}");
    }
}

#[test]
fn no_simulated_run_with_shards_breaks_a_promise() {
    let mut tally = Tally::new();
    for (name, kind) in STORES {
        for seed in soak_round().map_or(0..10, |round| round * 200..(round + 1) * 200) {
            let verdict = Run { kind, has_shards: true, seed, control: None }.play(&mut tally);
            assert_eq!(verdict, Ok(()), "all events: make simulate-locks LOCK={name} SEED={seed} ARGS=--shards");
        }
    }
    for what in ["frozen workers", "members delayed", "other values of `of` refused", "silent members ended"] {
        assert!(tally.contains_key(what), "the runs have no {what}");
    }
}

#[test]
fn keeping_one_slot_reads_nothing_about_the_holders_of_the_others() {
    play(StoreKind::File, 0, &mut Tally::new());
}

#[test]
fn a_waiter_gets_a_turn_although_other_processes_share_all_slots() {
    play(StoreKind::Etcd, 4, &mut Tally::new());
}

#[test]
fn a_waiter_gets_a_turn_although_sessions_that_have_ended_are_before_it_in_line() {
    play(StoreKind::Lease, 726, &mut Tally::new());
    play(StoreKind::Etcd, 1910, &mut Tally::new());
}

#[test]
fn an_owner_becomes_a_member_although_a_sweep_is_the_first_to_find_its_slot_taken() {
    assert_eq!(
        Run { kind: StoreKind::Lease, has_shards: true, seed: 621, control: None }.play(&mut Tally::new()),
        Ok(())
    );
}

#[test]
fn no_state_within_the_bounds_breaks_a_promise() {
    // A search has no seed, so a second round would find nothing new.
    let bounds = soak_round().map_or(SMALL, |round| if round == 0 { LARGE } else { &[] });
    for bound in bounds {
        let findings = bound.search(None);
        assert!(findings.broken.is_none() && findings.unreached.is_empty(), "{}: {findings}", bound.name);
    }
}

#[cfg(feature = "sabotage")]
mod controls {
    use bellwether_core::protections::Protection;
    use lock_proof::simulation::{CONTROLS, SHARD_CONTROLS};
    use lock_proof::{Promise, Violation};

    use super::*;

    fn is_unsafe(violation: &Violation) -> bool {
        matches!(
            violation.promise,
            Promise::OneHolder
                | Promise::OneOf
                | Promise::TermsGrow
                | Promise::NoOldTermWritten
                | Promise::DeletionNoticed
        )
    }

    #[test]
    fn the_simulation_finds_each_missing_protection() {
        let all = CONTROLS.map(|it| (it, false)).into_iter().chain(SHARD_CONTROLS.map(|it| (it, true)));
        for ((control, kind, first), has_shards) in all {
            // Its seed comes first, to save time. After a change of the core, another one may have to show it.
            let found = (first..first + 2000).find(|&seed| {
                let verdict = Run { kind, has_shards, seed, control: Some(control) }.play(&mut Tally::new());
                let is_for_moves = control == Protection::NoRestartDelay;
                verdict.is_err_and(|it| if is_for_moves { it.promise == Promise::FewMoves } else { is_unsafe(&it) })
            });
            println!("{control:?}: seed {found:?}");
            assert!(found.is_some(), "{control:?}");
        }
    }

    #[test]
    fn the_search_finds_each_missing_protection() {
        for bound in SMALL {
            for control in bound.controls {
                let findings = bound.search(Some(*control));
                assert!(findings.broken.as_ref().is_some_and(|(it, _)| is_unsafe(it)), "{control:?}: {findings}");
            }
        }
    }
}
