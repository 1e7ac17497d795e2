//! Contact with etcd: etcd can receive requests while its answers are lost, and it can answer with a refusal.

use bellwether_election::etcd::{CallErrorKind, Operation};
use bellwether_election::{Event, NotLeading, Notice, PublicState, Reason, StoreContact};
use bellwether_types::timings::TimingsRequest;

use crate::scene::{CandidateTest, K, MILLI, R, T};

/// Each attempt is followed by a hedge, and that by another one. All of them must stop when no answer arrives.
#[test]
fn a_candidate_that_receives_no_answers_does_not_keep_the_lock_forever() {
    for (endpoints, seed) in (0..20).map(|seed| (3, seed)).chain([(1, 1)]) {
        let mut scene = CandidateTest::with(TimingsRequest::default(), endpoints, seed).leader();
        scene.unheard(2 * T + R);
        assert_eq!(scene.state(), PublicState::Jeopardy, "seed {seed}");
        assert!(scene.my_lock().is_none(), "seed {seed}: its keep-alives still arrive and keep its lease");
    }
}

#[test]
fn while_it_is_not_heard_that_the_lease_is_alive_it_goes_on_asking_and_renews_when_it_is_answered() {
    let mut scene = CandidateTest::new().leader();
    scene.etcd.stop_expiring();
    let token = scene.token();
    scene.pass(3 * T);
    scene.lose_all();
    scene.pass(R);
    assert!(!scene.is_pending(Operation::KeepAlive));
    scene.lose_all();
    scene.pass(T);
    scene.live(K);
    assert!(scene.leads(), "etcd was unreachable, but the lease has not expired: {:?}", scene.view());
    assert_eq!(scene.token(), token);
    assert_eq!(scene.transitions().last(), Some(&(PublicState::Leading, Reason::Resumed)));
    scene.live(K + MILLI);
    assert!(scene.leads());
}

#[test]
fn a_standby_that_receives_no_answers_does_not_name_a_leader() {
    let mut scene = CandidateTest::new().heir();
    assert!(matches!(scene.view().not_leading, Some(NotLeading::LockHeld(_))));
    scene.unheard(T + K);
    assert_eq!(scene.view().contact, StoreContact::Unreachable);
    assert_eq!(scene.view().not_leading, Some(NotLeading::EtcdUnreachable));
}

#[test]
fn an_etcd_that_is_out_of_space_answers() {
    let mut scene = CandidateTest::new().heir();
    scene.rival_dies();
    let begin = scene.now().boot;
    while scene.now().boot < begin.after(R + MILLI) {
        if scene.is_pending(Operation::Claim) {
            scene.fail(Operation::Claim, CallErrorKind::NoSpace);
        }
        scene.pass(MILLI);
    }
    assert_eq!(scene.view().contact, StoreContact::Connected);
}

#[test]
fn a_standby_that_stops_during_its_claim_warns_if_it_cannot_revoke_the_lease() {
    for (has_claimed, is_seen) in [(true, true), (true, false), (false, false)] {
        let mut scene = CandidateTest::new().heir();
        if has_claimed {
            scene.rival_dies();
            let claim = scene.take(Operation::Claim);
            scene.apply(&claim);
        }
        if is_seen {
            scene.catch_up();
        }
        scene.event(Event::Stop);
        scene.pass(T);
        assert!(scene.has_exited());
        assert_eq!(scene.told(|notice| *notice == Notice::Released { confirmed: false }), usize::from(has_claimed));
    }
}
