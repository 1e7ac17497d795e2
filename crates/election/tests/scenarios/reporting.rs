//! What a candidate says about the election: who leads, who else takes part, and why it does not lead.

use std::time::Duration;

use bellwether_election::etcd::{EtcdEvent, Operation, Unsupported};
use bellwether_election::{AppHealthCheck, NotLeading, Reason, StoreContact, View};
use bellwether_types::ids::Identity;
use bellwether_types::named::Named;

use crate::queue::queued;
use crate::scene::{CandidateTest, K, M, ME, NANO, RIVAL, RIVAL_LEASE, T};

#[test]
fn the_view_lists_the_candidates_by_name() {
    for scene in [CandidateTest::new(), queued(1, AppHealthCheck::NotChecked)] {
        let mut scene = scene.heir();
        scene.live(T);
        let names: Vec<&str> = scene.view().candidates.iter().map(|candidate| candidate.identity.as_str()).collect();
        assert_eq!((names, scene.view().candidates_total), (vec![RIVAL, ME], Some(2)));
        assert_eq!(scene.view().leader.as_ref().map(|leader| &leader.identity), Some(&Identity::new(RIVAL)));
    }
}

#[test]
fn a_free_lock_is_told_from_an_etcd_without_space() {
    for (no_space, why) in [(false, "lock_free"), (true, "etcd_no_space")] {
        let mut scene = CandidateTest::new().heir();
        scene.etcd.alarms.no_space = no_space;
        scene.live(T * 2);
        scene.etcd.revoke(RIVAL_LEASE);
        scene.catch_up();
        assert!(scene.is_pending(Operation::Claim));
        assert_eq!(
            (scene.view().alarms.no_space, scene.view().not_leading.as_ref().map(Named::as_str)),
            (no_space, Some(why))
        );
    }
}

#[test]
fn an_answer_is_valid_until_the_right_to_lead_ends_at_most() {
    let mut scene = CandidateTest::new().leader();
    assert_eq!(scene.view().valid_for(scene.now(), K), K);
    assert_eq!(scene.view().valid_for(scene.now(), T), T - M);
    scene.freeze(T - M - NANO);
    assert_eq!(scene.view().valid_for(scene.now(), K), NANO);
    scene.freeze(NANO);
    assert_eq!(scene.view().valid_for(scene.now(), K), Duration::ZERO);
}

#[test]
fn contact_and_term_are_part_of_the_answer_and_the_candidates_are_not() {
    let view = CandidateTest::new().leader().view().clone();
    assert!(!view.has_same_response(&View { contact: StoreContact::Unreachable, ..view.clone() }));
    assert!(!view.has_same_response(&View { lead: None, ..view.clone() }));
    assert!(view.has_same_response(&View { candidates: Vec::new(), ..view.clone() }));
}

#[test]
fn a_reason_names_its_cause_and_says_whether_jobs_may_start() {
    for (why, cause, forbids_jobs) in [
        (NotLeading::AppUnhealthy(Some("it answered 500".into())), "(--app-health): it answered 500", true),
        (NotLeading::UnsupportedServer(Unsupported::Kine), "leads to kine", true),
        (NotLeading::CoolingDown(Reason::WorkFailed), "hook failed", false),
        (NotLeading::CoolingDown(Reason::LockDeleted), "deleted or overwrote", false),
        (NotLeading::CoolingDown(Reason::SeveralClusters), "another etcd cluster", false),
        (NotLeading::CoolingDown(Reason::OtherLayout), "--lock queue", false),
        (NotLeading::CoolingDown(Reason::StoreReset), "wiped or restored", false),
    ] {
        assert!(why.sentence().contains(cause) && why.forbids_jobs() == forbids_jobs, "{}", why.sentence());
    }
}

#[test]
fn a_leader_is_named_for_one_ttl_after_the_last_answer() {
    let mut scene = CandidateTest::new().heir();
    scene.live(K + M);
    scene.event(EtcdEvent::CredentialsRenewed);
    scene.answer_all();
    scene.pass(T - NANO);
    assert!(scene.view().leader.is_some() && scene.view().contact == StoreContact::Unreachable);
    assert_eq!(scene.next_deadline(), Some(scene.now().boot.after(NANO)));
    scene.pass(NANO);
    assert_eq!(scene.view().leader, None);
}
