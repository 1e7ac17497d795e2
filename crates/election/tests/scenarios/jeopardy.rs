//! The end of the keep-alive stream, the reconnect window, jeopardy, and the clocks.

use std::time::Duration;

use bellwether_election::etcd::{EtcdEvent, Operation};
use bellwether_election::{Event, NotLeading, Notice, PublicState, Reason};
use bellwether_types::ids::Identity;
use bellwether_types::timings::TimingsRequest;

use crate::scene::{CandidateTest, K, M, ME, MILLI, NANO, Pending, R, RIVAL, RIVAL_LEASE, T, V};

const WINDOW: Duration = Duration::from_secs(5);

fn with_window(window: Duration) -> CandidateTest {
    CandidateTest::with_timings(TimingsRequest { reconnect_window: Some(window), ..TimingsRequest::default() }).leader()
}

/// A leader whose stream ends half a second after a confirmed renewal.
fn stream_ends(scene: &mut CandidateTest) {
    let stream = scene.until_next_keep_alive();
    scene.answer_all();
    scene.pass(Duration::from_millis(500));
    scene.end_stream(stream);
}

/// Cuts the process off from etcd: all its requests are lost.
fn without_etcd(scene: &mut CandidateTest, duration: Duration) {
    let end = scene.now().boot.after(duration);
    while scene.now().boot < end {
        scene.lose_all();
        scene.pass(Duration::from_millis(10).min(end.since(scene.now().boot)));
    }
    scene.lose_all();
}

/// Answers every confirm under another raft term than its keep-alive, until the candidate revokes the lease.
fn unconfirmed_until_revoked(scene: &mut CandidateTest) {
    let seen = scene.now().boot;
    while !scene.is_pending(Operation::Revoke) {
        if scene.is_pending(Operation::KeepAlive) {
            scene.answer(Operation::KeepAlive);
        }
        if scene.is_pending(Operation::Confirm) {
            scene.etcd.raft_term += 1;
            scene.answer(Operation::Confirm);
        }
        scene.pass(MILLI * 10);
        assert!(scene.now().boot < seen.after(T + K), "it never releases the lock");
    }
    assert!(scene.now().boot >= seen.after(T));
}

#[test]
fn the_end_of_the_stream_leaves_the_reconnect_window() {
    let mut scene = CandidateTest::new().leader();
    stream_ends(&mut scene);
    assert_eq!(scene.told(|notice| *notice == Notice::StreamEnded { window: WINDOW }), 1);
    assert_eq!(scene.remaining(), WINDOW);
    without_etcd(&mut scene, WINDOW - NANO);
    assert!(scene.leads());
    without_etcd(&mut scene, NANO);
    assert!(!scene.leads());
    assert_eq!(scene.transitions(), [(PublicState::Jeopardy, Reason::StreamEnded)]);
}

#[test]
fn the_window_never_reaches_beyond_until() {
    let mut scene = with_window(Duration::from_hours(1));
    stream_ends(&mut scene);
    assert_eq!(scene.remaining(), T - M - Duration::from_millis(500));
    without_etcd(&mut scene, T - M - Duration::from_millis(500));
    assert_eq!(scene.transitions(), [(PublicState::Jeopardy, Reason::UntilPassed)]);
}

#[test]
fn a_stream_reopened_in_time_changes_nothing() {
    let mut scene = CandidateTest::new().leader();
    stream_ends(&mut scene);
    scene.until_next_keep_alive();
    scene.pass(R - MILLI);
    scene.answer(Operation::KeepAlive);
    assert!(scene.remaining() < WINDOW - R + MILLI * 50, "the reconnect window ends only after a confirmed renewal");
    scene.answer(Operation::Confirm);
    assert_eq!(scene.transitions(), []);
    scene.live(T);
    assert!(scene.leads());
}

#[test]
fn without_a_window_the_end_of_the_stream_stands_down_at_once() {
    let mut scene = with_window(Duration::ZERO);
    stream_ends(&mut scene);
    assert!(!scene.leads());
    assert_eq!(scene.state(), PublicState::Jeopardy);
}

#[test]
fn a_window_does_not_start_anew_with_every_stream_that_ends() {
    let mut scene = CandidateTest::new().leader();
    stream_ends(&mut scene);
    for _ in 0..4 {
        scene.pass(Duration::from_secs(1));
        let stream = scene.until_next_keep_alive();
        scene.end_stream(stream);
    }
    scene.lose_all();
    without_etcd(&mut scene, Duration::from_secs(1));
    assert_eq!(scene.state(), PublicState::Jeopardy);
}

#[test]
fn a_lease_that_is_gone_stands_down_whatever_the_window() {
    let mut scene = with_window(Duration::from_hours(1));
    stream_ends(&mut scene);
    let lease = scene.my_lease();
    scene.etcd.revoke(lease);
    scene.until_next_keep_alive();
    scene.answer(Operation::KeepAlive);
    assert_eq!(scene.transitions(), [(PublicState::Standby, Reason::LeaseLost)]);
}

#[test]
fn the_end_of_a_stream_that_was_replaced_is_not_the_streams_end() {
    let mut scene = with_window(Duration::ZERO);
    let old = scene.until_next_keep_alive();
    scene.answer_all();
    scene.event(EtcdEvent::CredentialsRenewed);
    scene.answer_all();
    scene.end_stream(old);
    assert!(scene.leads());
}

#[test]
fn the_end_of_a_hedge_is_not_the_streams_end() {
    let timings = TimingsRequest { reconnect_window: Some(Duration::ZERO), ..TimingsRequest::default() };
    let mut scene = CandidateTest::with(timings, 2, 1).leader();
    scene.until_next_keep_alive();
    let slow = scene.take(Operation::KeepAlive);
    scene.pass(Duration::from_millis(500));
    let Pending::KeepAlive { stream: hedge, .. } = scene.take(Operation::KeepAlive) else {
        unreachable!("a keep-alive")
    };
    scene.end_stream(hedge);
    assert!(scene.leads());
    scene.deliver(&slow);
    scene.answer(Operation::Confirm);
    assert!(scene.leads());
}

#[test]
fn a_confirmed_renewal_in_jeopardy_resumes_the_same_term() {
    let mut scene = CandidateTest::new().leader();
    let term = scene.lead().term;
    let lease = scene.my_lease();
    // The candidate cannot reach etcd. Meanwhile etcd elects another leader, which extends every lease.
    without_etcd(&mut scene, T - M);
    assert_eq!(scene.state(), PublicState::Jeopardy);
    assert_eq!(scene.view().not_leading, Some(NotLeading::Jeopardy));
    assert_eq!(scene.view().jeopardy_episodes, 1);
    assert_eq!(scene.view().leader, None, "it must not name itself");
    scene.etcd.elect_leader(scene.now().boot.nanos());
    without_etcd(&mut scene, MILLI);
    assert!(scene.my_lock().is_some() && scene.etcd.has_lease(lease), "the lock is not released in Jeopardy");
    scene.until_next_keep_alive();
    scene.answer(Operation::KeepAlive);
    assert!(!scene.leads());
    scene.answer(Operation::Confirm);
    scene.answer_move();
    assert!(!scene.leads());
    scene.answer(Operation::Confirm);
    assert!(scene.leads());
    assert_eq!(scene.lead().term, term);
    assert_eq!(scene.transitions().last(), Some(&(PublicState::Leading, Reason::Resumed)));
}

/// The local API accepts a resignation while the candidate leads. The right to lead can end before the candidate
/// handles the resignation.
#[test]
fn a_resignation_that_is_heard_in_jeopardy_ends_the_term() {
    let mut scene = CandidateTest::new().leader();
    stream_ends(&mut scene);
    without_etcd(&mut scene, WINDOW);
    scene.event(Event::Resign { cooldown: T });
    assert_eq!(scene.state(), PublicState::StandingDown);
    scene.settle_answers();
    scene.answer_all();
    // The candidate may come back when the lock has been free for a second.
    scene.live(MILLI * 900);
    assert!(!scene.leads());
    assert_eq!(scene.etcd.lock(), None);
}

#[test]
fn a_lease_gone_in_jeopardy_means_to_campaign_again() {
    let mut scene = CandidateTest::new().leader();
    let token = scene.token();
    without_etcd(&mut scene, T - M);
    let lease = scene.my_lease();
    scene.etcd.revoke(lease);
    scene.until_next_keep_alive();
    scene.answer(Operation::KeepAlive);
    assert_eq!(scene.state(), PublicState::Standby);
    scene.live(Duration::from_secs(1));
    assert!(scene.leads());
    assert!(scene.token() > token);
    assert!(scene.transitions().contains(&(PublicState::Standby, Reason::LeaseLost)));
}

#[test]
fn a_key_gone_in_jeopardy_means_to_campaign_again_without_staying_away() {
    let mut scene = CandidateTest::new().leader();
    without_etcd(&mut scene, T - M);
    scene.etcd.delete_lock();
    scene.until_next_keep_alive();
    scene.answer(Operation::KeepAlive);
    scene.answer(Operation::Confirm);
    assert_eq!(scene.transitions().last(), Some(&(PublicState::Standby, Reason::LockDeleted)));
    scene.live(Duration::from_millis(300));
    assert!(scene.leads());
}

#[test]
fn jeopardy_that_cannot_be_confirmed_revokes_the_lease_after_one_ttl() {
    let mut scene = CandidateTest::new().leader();
    without_etcd(&mut scene, T - M);
    // etcd is back, but every confirm is answered under another raft term. Whatever the reason is, this must end.
    unconfirmed_until_revoked(&mut scene);
    assert_eq!(scene.transitions().last(), Some(&(PublicState::Standby, Reason::LeaseLost)));
    scene.answer(Operation::Revoke);
    assert!(scene.etcd.lock().is_none());
}

#[test]
fn jeopardy_without_etcd_waits_for_it() {
    let mut scene = CandidateTest::new().leader();
    without_etcd(&mut scene, T * 10);
    assert_eq!(scene.state(), PublicState::Jeopardy);
    assert!(!scene.is_releasing());
}

#[test]
fn a_wall_clock_that_runs_ahead_by_more_than_the_margin_ends_the_lead() {
    let mut scene = CandidateTest::new().leader();
    scene.wall_jumps(M);
    assert!(scene.leads(), "a jump as long as the safety margin is allowed");
    scene.wall_jumps(NANO);
    assert!(!scene.leads(), "it stops leading at once, before it handles the next event");
    assert_eq!(scene.remaining(), Duration::ZERO);
    scene.wake();
    assert_eq!(scene.transitions(), [(PublicState::Jeopardy, Reason::ClockJumped)]);
    assert!(scene.is_pending(Operation::KeepAlive), "it renews at once");
    scene.answer_all();
    assert!(scene.leads(), "the next confirmed renewal measures from the new wall time");
    assert_eq!(scene.transitions().last(), Some(&(PublicState::Leading, Reason::Resumed)));
}

#[test]
fn a_keep_alive_sent_before_the_clock_jumped_does_not_count() {
    let mut scene = CandidateTest::new().leader();
    scene.until_next_keep_alive();
    scene.wall_jumps(M + NANO);
    scene.answer(Operation::KeepAlive);
    scene.answer(Operation::Confirm);
    assert_eq!(scene.state(), PublicState::Jeopardy);
    assert!(!scene.is_pending(Operation::KeepAlive), "it waits before the next keep-alive");
    scene.live(Duration::from_millis(50));
    assert!(scene.leads());
}

#[test]
fn a_leader_whose_key_is_deleted_stands_down_at_once_and_lets_others_go_first() {
    let mut scene = CandidateTest::new().leader();
    scene.rival_registers(RIVAL, RIVAL_LEASE);
    scene.etcd.delete_lock();
    scene.catch_up();
    assert!(!scene.leads());
    assert_eq!(scene.transitions(), [(PublicState::Standby, Reason::LockDeleted)]);
    assert_eq!(scene.view().not_leading, Some(NotLeading::CoolingDown(Reason::LockDeleted)));
    scene.live(V + Duration::from_secs(1) - MILLI);
    assert!(scene.etcd.lock().is_none());
    scene.live(MILLI * 2);
    assert!(scene.leads(), "no other candidate claims the lock");
}

#[test]
fn a_leader_whose_key_is_deleted_goes_to_the_end_of_the_line() {
    let mut scene = CandidateTest::new().leader();
    let me = Identity::new(ME);
    let place = scene.etcd.candidate(&me).expect("registered").create_revision;
    scene.rival_registers(RIVAL, RIVAL_LEASE);
    let rival = scene.etcd.candidate(&Identity::new(RIVAL)).expect("registered").create_revision;
    assert!(place < rival);
    scene.etcd.delete_lock();
    scene.catch_up();
    scene.answer_all();
    let place = scene.etcd.candidate(&me).expect("the candidate has registered again").create_revision;
    assert!(place > rival, "it must register behind the rival, or it would delay the next handover");
}

#[test]
fn a_leader_whose_key_is_overwritten_stands_down_at_once() {
    for keeps_the_lease in [false, true] {
        let mut scene = CandidateTest::new().leader();
        let lease = keeps_the_lease.then(|| scene.my_lease());
        scene.etcd.overwrite_lock("operator", lease);
        scene.catch_up();
        assert_eq!(scene.transitions(), [(PublicState::Standby, Reason::LockOverwritten)]);
        scene.pass(V);
        scene.answer(Operation::DeleteLock);
        assert_eq!(scene.etcd.blockers.held, None);
        assert_eq!(
            scene.etcd.lock().is_none(),
            keeps_the_lease,
            "a key that its own lease keeps alive would block all others"
        );
    }
}

#[test]
fn my_lease_on_the_lock_is_adopted_after_a_confirmed_renewal() {
    let mut scene = CandidateTest::new().heir();
    scene.rival_dies();
    let claim = scene.take(Operation::Claim);
    scene.apply(&claim);
    // The answer never arrives. The watch reports that the key exists, with this candidate's lease.
    scene.catch_up();
    assert_eq!(scene.view().not_leading, Some(NotLeading::Unconfirmed));
    scene.pass(Duration::from_millis(100));
    scene.answer(Operation::KeepAlive);
    scene.answer(Operation::Confirm);
    assert_eq!(scene.transitions(), [(PublicState::Leading, Reason::Adopted)]);
    assert!(!scene.is_pending(Operation::Claim));
}

#[test]
fn my_lease_on_the_lock_that_cannot_be_confirmed_is_revoked_after_one_ttl() {
    let mut scene = CandidateTest::new().heir();
    scene.rival_dies();
    scene.etcd.raft_term += 1;
    scene.answer(Operation::Claim);
    unconfirmed_until_revoked(&mut scene);
    scene.answer(Operation::Revoke);
    scene.answer_all();
    assert!(scene.leads(), "with a new lease");
}

/// Both copies of a claim are sent. One wins. etcd applies the other after the candidate has released the lock.
fn resigned_before_a_late_claim(cooldown: Duration) -> CandidateTest {
    let mut scene = CandidateTest::with_endpoints(2).heir();
    scene.rival_dies();
    scene.pass(Duration::from_millis(500));
    scene.answer(Operation::Claim);
    let late = scene.take(Operation::Claim);
    scene.event(Event::Resign { cooldown });
    scene.settle_answers();
    scene.answer(Operation::DeleteLock);
    scene.apply(&late);
    scene
}

#[test]
fn a_late_claim_after_a_resignation_is_deleted() {
    let mut scene = resigned_before_a_late_claim(Duration::from_secs(30));
    assert!(scene.my_lock().is_some(), "etcd has applied it now");
    scene.answer_all();
    assert!(scene.etcd.lock().is_none(), "the lock is deleted");
    assert!(!scene.leads());
}

#[test]
fn a_key_whose_deletion_is_under_way_is_not_adopted_when_the_cool_down_ends() {
    let mut scene = resigned_before_a_late_claim(Duration::from_millis(50));
    scene.answer(Operation::Observe);
    let delete = scene.take(Operation::DeleteLock);
    scene.pass(Duration::from_millis(50));
    for _ in 0..100 {
        for operation in [Operation::KeepAlive, Operation::Confirm, Operation::Unregister, Operation::Register] {
            if scene.is_pending(operation) {
                scene.answer(operation);
            }
        }
        assert!(!scene.leads(), "it leads although its own pending delete will end the term");
        scene.pass(MILLI);
    }
    scene.deliver(&delete);
    scene.answer_all();
    scene.live(Duration::from_millis(200));
    assert!(scene.leads(), "it claims the lock again");
}

#[test]
fn a_claim_given_up_for_a_rival_and_applied_late_leads_all_the_same() {
    let mut scene = CandidateTest::new().heir();
    scene.rival_dies();
    let late = scene.take(Operation::Claim);
    scene.rival_claims("web-9", RIVAL_LEASE);
    scene.catch_up();
    scene.etcd.revoke(RIVAL_LEASE);
    scene.apply(&late);
    scene.answer_all();
    assert!(scene.leads());
}

#[test]
fn the_end_of_an_overdue_stream_opens_no_window_but_its_successors_end_does() {
    let mut scene = CandidateTest::new().leader();
    let slow = scene.until_next_keep_alive();
    scene.take(Operation::KeepAlive);
    scene.pass(R);
    scene.end_stream(slow);
    assert_eq!(scene.told(|notice| matches!(notice, Notice::StreamEnded { .. })), 0);
    let refused = scene.until_next_keep_alive();
    scene.end_stream(refused);
    assert_eq!(scene.told(|notice| matches!(notice, Notice::StreamEnded { .. })), 1);
}

#[test]
fn the_end_of_the_stream_in_use_opens_the_window_although_a_hedge_is_under_way() {
    let mut scene = CandidateTest::with_endpoints(2).leader();
    let stream = scene.until_next_keep_alive();
    scene.take(Operation::KeepAlive);
    scene.pass(Duration::from_millis(500));
    scene.end_stream(stream);
    assert!(scene.remaining() <= WINDOW);
    assert_eq!(scene.told(|notice| matches!(notice, Notice::StreamEnded { .. })), 1);
    scene.answer(Operation::KeepAlive);
    scene.answer(Operation::Confirm);
    assert!(scene.remaining() > WINDOW, "the hedge came in time");
}

#[test]
fn a_lead_that_a_clock_jump_ended_is_no_lead_for_whatever_comes_next() {
    let mut scene = CandidateTest::new().leader();
    scene.wall_jumps(M + NANO);
    scene.event(Event::Resign { cooldown: Duration::ZERO });
    assert_eq!(
        scene.transitions(),
        [(PublicState::Jeopardy, Reason::ClockJumped), (PublicState::StandingDown, Reason::Resigned),]
    );
}

#[test]
fn the_time_in_jeopardy_counts_as_time_without_a_leader() {
    let mut scene = with_window(Duration::ZERO);
    stream_ends(&mut scene);
    without_etcd(&mut scene, WINDOW);
    scene.live(R * 2);
    assert!(scene.leads());
    let is_the_gap = |it: &Notice| matches!(it, Notice::TermContinued { leaderless } if (WINDOW..=WINDOW + R * 2).contains(leaderless));
    assert_eq!(scene.told(is_the_gap), 1);
}
