//! No candidate leads beside keys of the other layout, or in a store that is marked as reset for its epoch.

use bellwether_election::etcd::{Blockers, CallErrorKind, Operation, WatchTarget};
use bellwether_election::{AppHealthCheck, NotLeading, Notice, PublicState, Reason, Settings};
use bellwether_types::ids::{EndpointId, Epoch};

use crate::etcd::EtcdModel;
use crate::queue::queued;
use crate::scene::{CandidateTest, HEDGE, K, NANO, RIVAL, RIVAL_LEASE, T, bare};

const VETOES: [(Blockers, Reason, NotLeading); 2] = [
    (Blockers { other_layout: true, reset_in: None, held: None }, Reason::OtherLayout, NotLeading::OtherLayout),
    (
        Blockers { other_layout: false, reset_in: Some(Epoch(0)), held: None },
        Reason::StoreReset,
        NotLeading::StoreReset { is_replicated: false },
    ),
];

fn with_epoch(epoch: u64) -> Settings {
    Settings { epoch: Epoch(epoch), seed: 10 + epoch, ..bare() }
}

#[test]
fn a_leader_resigns_at_its_next_renewal_and_leads_again_when_the_veto_is_gone() {
    for (blockers, reason, why) in VETOES {
        for scene in [CandidateTest::new(), queued(1, AppHealthCheck::NotChecked)] {
            let mut scene = scene.leader();
            scene.etcd.blockers = blockers;
            scene.live(K);
            assert_eq!(scene.transitions(), [(PublicState::StandingDown, reason)]);
            assert!(scene.etcd.lock().is_some(), "its answers are still valid");
            scene.settle_answers();
            scene.live(T * 2);
            assert_eq!((scene.etcd.lock(), scene.view().not_leading.as_ref()), (None, Some(&why)));
            scene.etcd.blockers = Blockers::default();
            scene.live(K);
            assert!(scene.leads());
        }
    }
}

#[test]
fn a_claim_that_shows_a_veto_makes_no_leader() {
    for (blockers, ..) in VETOES {
        let mut scene = CandidateTest::new().heir();
        scene.etcd.blockers = blockers;
        scene.rival_dies();
        scene.answer_all();
        assert_eq!((scene.transitions(), scene.etcd.lock()), (vec![], None));
    }
}

#[test]
fn a_vetoed_candidate_never_enters_a_queue() {
    let mut scene = queued(1, AppHealthCheck::NotChecked);
    scene.etcd.blockers.other_layout = true;
    let before = scene.etcd.header(EndpointId(0)).revision;
    scene.live(T * 2);
    assert_eq!(scene.etcd.header(EndpointId(0)).revision, before);
}

#[test]
fn after_a_wipe_only_a_newcomer_with_a_higher_epoch_leads() {
    let mut scene = CandidateTest::of(with_epoch(1)).leader();
    scene.etcd.wipe();
    scene.live(K);
    for epoch in 0..3 {
        scene = scene.restarted(T + NANO, with_epoch(epoch));
        scene.live(T);
        assert_eq!(scene.view().not_leading, (epoch < 2).then_some(NotLeading::StoreReset { is_replicated: false }));
    }
}

#[test]
fn a_term_that_is_given_out_again_shows_a_wipe_although_no_revision_went_back() {
    let mut scene = CandidateTest::new().leader();
    let token = scene.token();
    scene.etcd = EtcdModel::new();
    scene.rival_registers(RIVAL, RIVAL_LEASE);
    scene.rival_claims(RIVAL, RIVAL_LEASE);
    assert_eq!(scene.etcd.lock().map(|lock| lock.create_revision), Some(token));
    scene.live(K);
    assert_eq!(scene.etcd.blockers.reset_in, Some(Epoch(0)));
}

/// Returns the store as it was before one read showed it wiped.
fn read_a_wiped_store(scene: &mut CandidateTest) -> EtcdModel {
    let before = scene.etcd.clone();
    scene.etcd.wipe();
    scene.end_watch(&WatchTarget::Lock, CallErrorKind::Unavailable);
    scene.pass(HEDGE);
    scene.answer(Operation::Observe);
    assert_eq!(scene.view().not_leading, Some(NotLeading::StoreReset { is_replicated: false }));
    before
}

#[test]
fn a_mark_that_was_lost_is_written_again() {
    let mut scene = CandidateTest::new().heir();
    read_a_wiped_store(&mut scene);
    scene.answer(Operation::Observe);
    scene.fail(Operation::MarkReset, CallErrorKind::Unavailable);
    scene.live(K);
    assert_eq!(scene.etcd.blockers.reset_in, Some(Epoch(0)));
}

#[test]
fn one_answer_of_another_store_leaves_no_mark_in_the_right_one() {
    let mut scene = CandidateTest::with_endpoints(3).heir();
    scene.etcd = read_a_wiped_store(&mut scene);
    scene.live(T * 2);
    assert_eq!(scene.etcd.blockers.reset_in, None);
}

#[test]
fn a_veto_is_reported() {
    let notices = [Notice::OtherLayout, Notice::ResetMarkFound { epoch: Epoch(0) }];
    for ((blockers, ..), expected) in VETOES.into_iter().zip(notices) {
        let mut scene = CandidateTest::new().heir();
        scene.etcd.blockers = blockers;
        scene.live(T);
        assert!(scene.told(|notice| *notice == expected) > 0 && scene.view().leader.is_some());
    }
}

#[test]
fn a_barred_candidate_replaces_only_the_mark_of_a_lower_epoch() {
    for (marked, expected) in [(0, 1), (2, 2)] {
        let mut scene = CandidateTest::of(with_epoch(1)).heir();
        scene.etcd.wipe();
        scene.etcd.blockers.reset_in = Some(Epoch(marked));
        scene.live(T * 3);
        assert_eq!(scene.etcd.blockers.reset_in, Some(Epoch(expected)));
    }
}
