//! Long lines: when a candidate at the back makes etcd read the whole line, and what it notices without that.

use std::time::Duration;

use bellwether_election::Notice;
use bellwether_election::etcd::{Body, CallErrorKind, EtcdEvent, FRONT_SIZE, Operation, Response, WatchTarget};
use bellwether_types::ids::Identity;

use crate::scene::{CLAIM_DELAY_MAX, CandidateTest, HANDOVER_HEDGE, ME, NANO, T, candidate_lease, candidate_name};

const ANNOUNCEMENT_DELAY: Duration = Duration::from_millis(200);
const OTHERS: usize = 200;

/// Lets one TTL pass since the last read. Returns whether etcd had to read the line for the next one.
fn reads_the_line(scene: &mut CandidateTest) -> bool {
    scene.live(T - NANO);
    scene.pass(NANO);
    let read = scene.take(Operation::Observe);
    let answer = scene.apply(&read);
    let has_read =
        matches!(answer, EtcdEvent::Responded { result: Ok(Response { body: Body::Observed { .. }, .. }), .. });
    scene.event(answer);
    has_read
}

#[test]
fn the_longer_the_line_the_less_often_a_candidate_at_the_back_reads_it() {
    for (others, every) in [(FRONT_SIZE, 1), (31, 1), (32, 2), (OTHERS, 7)] {
        let mut scene = CandidateTest::new().behind(others);
        let reads: Vec<usize> = (1..=2 * every).filter(|_| reads_the_line(&mut scene)).collect();
        assert_eq!(reads, [every, 2 * every], "{others} candidates before it");
    }
}

#[test]
fn a_candidate_at_the_front_of_a_long_line_reads_it_every_ttl() {
    let mut scene = CandidateTest::new().behind(FRONT_SIZE - 1);
    for place in FRONT_SIZE..OTHERS {
        scene.rival_registers(&candidate_name(place), candidate_lease(place));
    }
    assert!((0..3).all(|_| reads_the_line(&mut scene)));
}

#[test]
fn a_candidate_reads_the_line_when_its_own_key_or_one_directly_before_it_is_gone() {
    let before = |places| candidate_name(OTHERS - places);
    for (gone, reads) in
        [(ME.to_owned(), true), (before(1), true), (before(FRONT_SIZE), true), (before(FRONT_SIZE + 1), false)]
    {
        let mut scene = CandidateTest::new().behind(OTHERS);
        scene.silence_watches();
        scene.etcd.operator_deletes_candidate(&Identity::new(&gone));
        assert_eq!(reads_the_line(&mut scene), reads, "{gone}");
    }
}

#[test]
fn a_candidate_that_reaches_the_front_of_a_long_line_watches_the_lock_within_a_ttl() {
    let mut scene = CandidateTest::new().behind(OTHERS);
    for place in 1..=OTHERS - FRONT_SIZE + 1 {
        scene.etcd.revoke(candidate_lease(place));
    }
    scene.live(T);
    assert!(scene.watched().contains(&WatchTarget::Lock), "{:?}", scene.watched());
}

#[test]
fn a_read_without_the_line_shows_a_change_that_the_watch_has_missed() {
    let mut scene = CandidateTest::new().behind(OTHERS);
    scene.silence_watches();
    scene.rival_dies();
    scene.rival_claims(&candidate_name(1), candidate_lease(1));
    assert!(!reads_the_line(&mut scene));
    assert_eq!(scene.named_leader(), Some(candidate_name(1).as_str()));
}

#[test]
fn a_candidate_at_the_back_takes_a_lock_that_nobody_claims_and_announces_its_term() {
    let mut scene = CandidateTest::new().behind(OTHERS);
    scene.rival_dies();
    scene.live(T + CLAIM_DELAY_MAX + HANDOVER_HEDGE + ANNOUNCEMENT_DELAY);
    assert!(scene.leads(), "{:?}", scene.view());
    assert_eq!(scene.etcd.changes(&WatchTarget::Announcement, scene.token()).len(), 1);
}

#[test]
fn a_watch_that_is_opened_again_starts_at_the_last_read() {
    let mut scene = CandidateTest::new().behind(OTHERS);
    scene.etcd.write_other_key();
    assert!(!reads_the_line(&mut scene));
    scene.live(T - NANO);
    scene.pass(NANO);
    scene.fail(Operation::Observe, CallErrorKind::Timeout);
    let watch = scene.watch_on(&WatchTarget::Candidate(Identity::new(&candidate_name(OTHERS - 1))));
    let watch = watch.expect("the candidate watches the one ahead");
    assert!(watch.from > scene.etcd.header(watch.endpoint).revision);
}

#[test]
fn a_leader_reads_the_line_at_once_after_a_late_answer_without_it() {
    let mut scene = CandidateTest::new().behind(OTHERS);
    scene.rival_dies();
    scene.live(T);
    // The end of the watch causes a read. The claim wins while that read is in flight.
    scene.end_watch(&WatchTarget::Announcement, CallErrorKind::Unavailable);
    scene.pass(CLAIM_DELAY_MAX * 3);
    assert!(scene.is_pending(Operation::Observe));
    scene.answer(Operation::Claim);
    scene.pass(ANNOUNCEMENT_DELAY);
    scene.answer(Operation::Observe);
    scene.answer(Operation::Observe);
    assert!(scene.is_pending(Operation::Announce));
}

#[test]
fn a_read_without_the_line_shows_a_veto() {
    let mut scene = CandidateTest::new().behind(OTHERS);
    scene.etcd.blockers.other_layout = true;
    assert!(!reads_the_line(&mut scene));
    assert_eq!(scene.told(|notice| *notice == Notice::OtherLayout), 1);
}
