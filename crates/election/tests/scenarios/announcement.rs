//! Long lines: which candidates learn of a failover at once, and which learn of it later without any request.

use std::time::Duration;

use bellwether_election::etcd::{
    CANDIDATES_LISTED_MAX, CallErrorKind, EtcdEvent, FRONT_SIZE, Operation, WatchTarget, WatchedChange,
};
use bellwether_types::ids::{Identity, Revision};

use crate::scene::{
    CLAIM_DELAY_MAX, CandidateTest, HANDOVER_HEDGE, K, MILLI, NANO, RIVAL, T, candidate_lease, candidate_name,
};

const ANNOUNCEMENT_DELAY: Duration = Duration::from_millis(200);

fn announced(scene: &CandidateTest) -> Vec<WatchedChange> {
    scene.etcd.changes(&WatchTarget::Announcement, Revision(1))
}

fn token_of(change: &WatchedChange) -> Revision {
    match change {
        WatchedChange::Announced(_, lock, None) => lock.create_revision,
        other => panic!("{other:?}"),
    }
}

/// The heir of a line of this many candidates, including the leader. The leader dies, and the heir has just won the
/// lock. The other candidates joined after the heir read the line.
fn winner_of(line: usize) -> CandidateTest {
    let mut scene = CandidateTest::new().heir();
    for place in 2..line {
        scene.rival_registers(&candidate_name(place), candidate_lease(place));
    }
    scene.rival_dies();
    scene.answer(Operation::Claim);
    assert!(scene.leads());
    scene
}

#[test]
fn candidates_at_the_front_watch_the_lock_and_the_others_the_announcement() {
    for others in [1, 2, FRONT_SIZE - 1] {
        assert_eq!(
            CandidateTest::new().behind(others).watched()[0],
            WatchTarget::Lock,
            "{others} candidates before it"
        );
    }
    for others in [FRONT_SIZE, FRONT_SIZE + 1, 40] {
        let last = WatchTarget::Candidate(Identity::new(&candidate_name(others - 1)));
        assert_eq!(
            CandidateTest::new().behind(others).watched(),
            [WatchTarget::Announcement, last],
            "{others} candidates before it"
        );
    }
}

#[test]
fn behind_the_front_a_failover_makes_no_request_and_the_announcement_tells_who_leads() {
    let mut scene = CandidateTest::new().behind(200);
    assert!(scene.view().candidates.len() <= CANDIDATES_LISTED_MAX);
    scene.rival_dies();
    scene.rival_claims(&candidate_name(1), candidate_lease(1));
    scene.catch_up();
    assert_eq!(scene.named_leader(), Some(RIVAL), "the announcement has not arrived yet");
    assert!(scene.pending().is_empty(), "{:?}", scene.pending());
    scene.rival_announces(&candidate_name(1), candidate_lease(1));
    scene.catch_up();
    assert_eq!(scene.named_leader(), Some(candidate_name(1).as_str()));
    assert_eq!(scene.view().leader.as_ref().map(|it| it.term.token), scene.etcd.lock().map(|it| it.create_revision));
    assert!(scene.pending().is_empty(), "{:?}", scene.pending());
}

#[test]
fn a_term_of_a_long_line_is_announced_once_200_ms_after_it_began() {
    // The leader that died is no longer in the line.
    let mut scene = winner_of(FRONT_SIZE + 2);
    scene.pass(ANNOUNCEMENT_DELAY - NANO);
    assert!(!scene.is_pending(Operation::Observe) && !scene.is_pending(Operation::Announce));
    scene.pass(NANO);
    scene.answer(Operation::Observe);
    assert_eq!(scene.count_pending(Operation::Announce), 1);
    scene.answer(Operation::Announce);
    let once = announced(&scene);
    assert_eq!(once.len(), 1);
    scene.live(T * 3);
    assert_eq!(announced(&scene), once);
}

#[test]
fn a_term_of_a_short_line_is_not_announced() {
    let mut scene = winner_of(FRONT_SIZE + 1);
    scene.live(ANNOUNCEMENT_DELAY);
    // A candidate that joins later reads who the leader is.
    scene.rival_registers(&candidate_name(FRONT_SIZE + 1), candidate_lease(FRONT_SIZE + 1));
    scene.live(T * 3);
    assert_eq!(announced(&scene), []);
}

#[test]
fn a_failed_announcement_is_retried_unless_its_term_has_ended() {
    let mut scene = winner_of(FRONT_SIZE + 2);
    let over = scene.token();
    scene.pass(ANNOUNCEMENT_DELAY);
    scene.answer(Operation::Observe);
    scene.fail(Operation::Announce, CallErrorKind::Unavailable);
    scene.pass(K);
    assert!(scene.is_pending(Operation::Announce));
    scene.fail(Operation::Announce, CallErrorKind::Unavailable);
    scene.etcd.delete_lock();
    scene.catch_up();
    assert!(!scene.leads());
    scene.live(T * 3);
    assert!(scene.leads(), "no other candidate claims the lock");
    let tokens: Vec<Revision> = announced(&scene).iter().map(token_of).collect();
    assert_eq!(tokens, [scene.token()]);
    assert_ne!(scene.token(), over);
}

#[test]
fn a_candidate_claims_as_soon_as_it_knows_that_all_before_it_are_dead() {
    let mut scene = CandidateTest::new().behind(FRONT_SIZE);
    scene.all_predecessors_die(FRONT_SIZE);
    scene.catch_up();
    // It learns only that the candidate directly before it is gone.
    assert_eq!(scene.count_pending(Operation::Observe), 1);
    scene.answer(Operation::Observe);
    scene.answer(Operation::ReadSuccessor);
    assert!(scene.is_pending(Operation::Claim), "it is the heir, and the lock is free");
    scene.pass(MILLI);
    scene.answer(Operation::Claim);
    assert!(scene.leads());
    assert!(scene.watched().contains(&WatchTarget::Lock), "a leader watches its key");
}

#[test]
fn a_lock_that_nobody_in_front_claims_is_found_by_the_read_of_every_ttl() {
    let mut scene = CandidateTest::new().behind(FRONT_SIZE);
    scene.rival_dies();
    scene.live(T + CLAIM_DELAY_MAX + HANDOVER_HEDGE);
    assert!(scene.leads(), "{:?}", scene.view());
}

#[test]
fn a_candidate_that_reaches_the_front_watches_the_lock_after_its_next_read() {
    let mut scene = CandidateTest::new().behind(FRONT_SIZE);
    scene.etcd.revoke(candidate_lease(1));
    scene.live(T);
    assert!(scene.watched().contains(&WatchTarget::Lock), "{:?}", scene.watched());
    assert!(!scene.watched().contains(&WatchTarget::Announcement), "{:?}", scene.watched());
    let watch = scene.watch_on(&WatchTarget::Lock).expect("the candidate watches this key");
    scene.rival_dies();
    assert!(
        scene.watch_on(&WatchTarget::Lock).is_some_and(|it| it.id == watch.id),
        "the watch reported the change, so it is not replaced"
    );
    scene.live(CLAIM_DELAY_MAX);
    assert!(scene.is_pending(Operation::Claim) || scene.leads());
}

#[test]
fn the_heir_watches_the_lock_wherever_it_stood_when_it_last_read_the_line() {
    let mut scene = CandidateTest::new().behind(FRONT_SIZE);
    // The last candidate before it takes the lock, ahead of all the others. Then no candidate is between this one and
    // the leader.
    scene.rival_dies();
    for place in 1..FRONT_SIZE - 1 {
        scene.etcd.revoke(candidate_lease(place));
    }
    scene.rival_claims(&candidate_name(FRONT_SIZE - 1), candidate_lease(FRONT_SIZE - 1));
    scene.rival_announces(&candidate_name(FRONT_SIZE - 1), candidate_lease(FRONT_SIZE - 1));
    scene.answer_all();
    assert_eq!(scene.watched()[0], WatchTarget::Lock);
    scene.etcd.revoke(candidate_lease(FRONT_SIZE - 1));
    scene.catch_up();
    assert!(scene.is_pending(Operation::Claim));
}

#[test]
fn a_late_announcement_changes_nothing() {
    let mut scene = CandidateTest::new().behind(FRONT_SIZE + 2);
    scene.rival_dies();
    scene.rival_claims(&candidate_name(1), candidate_lease(1));
    scene.rival_announces(&candidate_name(1), candidate_lease(1));
    // It reads the state after these changes before the announcement arrives.
    scene.etcd.revoke(candidate_lease(1));
    scene.rival_claims(&candidate_name(2), candidate_lease(2));
    let watch = scene.watch_on(&WatchTarget::Announcement).expect("the candidate watches this key");
    let late = scene.etcd.changes(&WatchTarget::Announcement, watch.from).remove(0);
    scene.silence_watches();
    scene.live(T);
    assert_eq!(scene.named_leader(), Some(candidate_name(2).as_str()));
    let watch = scene.watch_on(&WatchTarget::Announcement).expect("the candidate watches this key");
    let header = scene.etcd.header(watch.endpoint);
    scene.event(EtcdEvent::WatchChanged { watch: watch.id, header, change: late });
    assert_eq!(scene.named_leader(), Some(candidate_name(2).as_str()));
}
