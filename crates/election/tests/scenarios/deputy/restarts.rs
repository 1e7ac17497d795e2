//! A process ends with the lock, and no deputy can release it. The next process with its `--state-dir` does.

use bellwether_election::{Effect, Event, LockKind, Notice, RecordCall, RecordEffect};

use super::stage::{A, B, LEASE, MOMENT, P, ROW, SESSION, STORES, Stage, T};

/// A leads alone, and cannot reach the store when it gets this event.
fn fails_to_release(stage: &mut Stage, event: Event) {
    stage.set_reaches_store(A, false);
    stage.event(A, event);
    stage.live(SESSION);
}

/// The first release may still arrive, so the term must not go on.
#[test]
fn a_release_without_an_answer_is_repeated_and_the_term_is_not_resumed() {
    for store in STORES {
        for event in [Event::Stop, Event::Resign { cooldown: MOMENT }] {
            let mut stage = Stage::new(store);
            let term = stage.term();
            fails_to_release(&mut stage, event);
            assert!(stage.replicas[A].effects.contains(&Effect::DeleteState), "the next write of the state may fail");
            stage.set_reaches_store(A, true);
            stage.restart(A);
            stage.live_until(P * 2, |stage| stage.leader().is_some()).expect("nobody waits for the lease");
            assert!(stage.term() > term && !stage.replicas[A].has_told(|it| matches!(it, Notice::Resuming { .. })));
        }
    }
}

#[test]
fn a_third_process_repeats_the_release_of_the_second() {
    for store in STORES {
        let mut stage = Stage::new(store);
        stage.restart_to_release(A, P);
        stage.live(P / 2);
        fails_to_release(&mut stage, Event::Stop);
        stage.set_reaches_store(A, true);
        stage.restart(A);
        assert!(stage.live_until(P * 2, |stage| stage.leader().is_some()).is_some());
    }
}

#[test]
fn a_repeated_release_leaves_the_next_term_alone() {
    for store in STORES {
        let mut stage = Stage::with_standbys(store, 1);
        fails_to_release(&mut stage, Event::Stop);
        let term = stage.term();
        stage.forget();
        stage.set_reaches_store(A, true);
        stage.restart(A);
        stage.live(P * 2);
        assert!(stage.gap.is_zero());
        assert_eq!((stage.leader(), stage.term(), &stage.replicas[A].saved), (Some(B), term, &None));
    }
}

#[test]
fn a_confirmed_release_leaves_no_state() {
    for store in STORES {
        for event in [Event::Stop, Event::Resign { cooldown: T }] {
            let mut stage = Stage::with_standbys(store, 1);
            stage.event(A, event);
            stage.live(P);
            assert_eq!(stage.replicas[A].saved, None);
        }
    }
}

#[test]
fn a_claim_of_a_record_is_released_if_its_process_dies_before_the_answer() {
    for store in [LEASE, ROW] {
        let mut stage = Stage::with_standbys(store, 1);
        stage.event(A, Event::Stop);
        stage.step_until(|stage| {
            stage.store.record().and_then(|record| record.term()).is_some_and(|it| it.holder.identity().as_str() == "b")
        });
        assert_eq!(stage.leader(), None);
        stage.restart(B);
        assert!(stage.live_until(P * 2, |stage| stage.leader().is_some()).is_some());
    }
}

/// So many processes of B claim a free record, one after another. Returns a claim of each. None has succeeded yet.
fn with_open_claims(store: LockKind, processes: usize) -> (Stage, Vec<RecordEffect>) {
    let (mut stage, mut claims) = (Stage::with_standbys(store, 1), Vec::new());
    stage.event(A, Event::Stop);
    for _ in 0..processes {
        stage.replicas[B].is_refused = true;
        stage.live(P * 2);
        let claim = stage.replicas[B].effects.iter().rev().find_map(|effect| match effect {
            Effect::Record(it @ RecordEffect::Request(request)) if request.call != RecordCall::Read => Some(it.clone()),
            _ => None,
        });
        claims.push(claim.expect("B has claimed"));
        stage.restart(B);
    }
    stage.replicas[B].is_refused = true;
    stage.live(P);
    (stage, claims)
}

fn is_held(stage: &Stage) -> bool {
    stage.store.record().is_some_and(|record| record.spec.holder.is_some())
}

/// PostgreSQL shows a claim only when a synchronous replica server has it, and refuses other writes meanwhile.
#[test]
fn the_claim_of_any_earlier_process_is_released_if_it_succeeds_late() {
    for (store, winner) in [LEASE, ROW].into_iter().flat_map(|store| (0..3).map(move |winner| (store, winner))) {
        let (mut stage, claims) = with_open_claims(store, 3);
        stage.carry_out_late(claims[winner].clone());
        assert!(is_held(&stage));
        stage.replicas[B].is_refused = false;
        assert!(stage.live_until(SESSION, |stage| stage.leader().is_some()).is_some());
    }
}

#[test]
fn a_process_that_stops_waits_for_an_inherited_claim_or_warns() {
    for (store, succeeds) in [(LEASE, true), (ROW, true), (LEASE, false), (ROW, false)] {
        let (mut stage, claims) = with_open_claims(store, 1);
        stage.event(B, Event::Stop);
        stage.live(P);
        if succeeds {
            stage.carry_out_late(claims[0].clone());
            stage.replicas[B].is_refused = false;
        }
        stage.live(SESSION);
        let has_warned = stage.replicas[B].has_told(|it| *it == Notice::Released { confirmed: false });
        assert_eq!((is_held(&stage), has_warned), (false, !succeeds));
    }
}
