//! In etcd a successor accepts before the leader stands down, because a candidate that has died keeps its key.

use std::time::Duration;

use bellwether_election::etcd::{Call, CandidateKey, CandidateRecord, FRONT_SIZE};
use bellwether_election::{
    Event, HandoverRefusal, NotLeading, Notice, PodCondition, PublicState, Readiness, SILENT_KUBELET_TIMEOUT,
    SUCCESSOR_CHECK_TIMEOUT, Settings,
};
use bellwether_types::ids::{Identity, LeaseId, Priority};
use models::OperatorAction;

use crate::scene::{COOLDOWN, CandidateTest, ME, RIVAL, RIVAL_LEASE, T, bare, candidate_lease};
use crate::work;

const WAIT: Duration = Duration::from_secs(4);
/// A leader reads an acceptance within this time.
const POLL: Duration = Duration::from_millis(500);

/// A rival that could accept. It does so only if its test says so.
fn register(scene: &mut CandidateTest, name: &str, lease: LeaseId, priority: u16) {
    scene.rival_registers_with(name, lease, |record| {
        (record.priority, record.readiness) = (Priority(priority), Readiness::Ready);
        record.invited = Some(false);
    });
}

fn key(scene: &CandidateTest, name: &str) -> CandidateKey {
    scene.etcd.candidate(&Identity::new(name)).expect("it is in line").clone()
}

fn is_invited(scene: &CandidateTest, name: &str) -> bool {
    key(scene, name).record.and_then(|record| record.invited).expect("it can accept")
}

fn set_invited(scene: &mut CandidateTest, name: &str, invited: bool) {
    let CandidateKey { lease: Some(lease), mod_revision, record: Some(record), .. } = key(scene, name) else {
        panic!("a sidecar has written the key of {name}");
    };
    let record = CandidateRecord { invited: Some(invited), ..record };
    scene.rival_calls(name, &Call::Amend { lease, replaces: mod_revision, record });
}

fn accept(scene: &mut CandidateTest, name: &str) {
    assert!(is_invited(scene, name));
    set_invited(scene, name, false);
    scene.live(POLL);
}

fn ask(scene: &mut CandidateTest) {
    scene.event(Event::HandOver { request: 1, to: Identity::new(RIVAL), cooldown: COOLDOWN });
    scene.answer_all();
}

fn refusal(scene: &CandidateTest) -> Option<HandoverRefusal> {
    scene.view().handover.clone().expect("the request has its answer").result.err()
}

fn preferring() -> CandidateTest {
    CandidateTest::of(Settings { prefer_after: Some(WAIT), ..bare() }).leader()
}

#[test]
fn a_higher_candidate_that_has_died_ends_no_term() {
    let mut scene = preferring();
    register(&mut scene, RIVAL, RIVAL_LEASE, 1);
    scene.live(T);
    assert_eq!(scene.transitions(), []);
    let refused = Notice::NotHandingOver { to: Identity::new(RIVAL), why: HandoverRefusal::NotAccepted };
    assert!(scene.told(|notice| *notice == refused) > 0);
}

#[test]
fn the_next_highest_candidate_is_invited_if_the_highest_has_died() {
    let mut scene = preferring();
    register(&mut scene, RIVAL, RIVAL_LEASE, 2);
    register(&mut scene, "second", candidate_lease(1), 1);
    scene.live(Duration::from_secs(1) + WAIT + SUCCESSOR_CHECK_TIMEOUT);
    accept(&mut scene, "second");
    assert_eq!(scene.told(|notice| *notice == Notice::HandingOver(Identity::new("second"))), 1);
}

#[test]
fn a_jobs_pod_invites_the_third_candidate_if_two_have_died() {
    let mut scene = CandidateTest::of(Settings { is_of_job: true, ..bare() });
    scene.live(T);
    assert!(scene.leads());
    register(&mut scene, RIVAL, RIVAL_LEASE, 2);
    register(&mut scene, "second", candidate_lease(1), 1);
    register(&mut scene, "third", candidate_lease(2), 0);
    let is_asked = (0..40).any(|_| {
        scene.live(POLL);
        is_invited(&scene, "third")
    });
    assert!(is_asked);
}

#[test]
fn a_ready_candidate_that_has_died_ends_no_term_of_a_leader_without_a_kubelet() {
    let mut scene = CandidateTest::new().leader();
    register(&mut scene, RIVAL, RIVAL_LEASE, 0);
    scene.event(Event::PodCondition(PodCondition::KubeletSilent));
    scene.live(SILENT_KUBELET_TIMEOUT + T);
    assert_eq!(scene.transitions(), []);
}

#[test]
fn a_named_candidate_must_accept_in_time_and_each_time() {
    let mut scene = CandidateTest::new().leader();
    register(&mut scene, RIVAL, RIVAL_LEASE, 0);
    ask(&mut scene);
    scene.live(SUCCESSOR_CHECK_TIMEOUT);
    assert_eq!(refusal(&scene), Some(HandoverRefusal::NotAccepted));
    accept(&mut scene, RIVAL);
    ask(&mut scene);
    scene.live(POLL);
    assert!(scene.leads(), "an acceptance of an earlier invitation does not count");
    accept(&mut scene, RIVAL);
    assert_eq!((refusal(&scene), scene.state()), (None, PublicState::StandingDown));
}

#[test]
fn a_candidate_that_leaves_the_line_is_refused_and_one_that_returns_is_invited_again() {
    for returns in [false, true] {
        let mut scene = CandidateTest::new().leader();
        register(&mut scene, RIVAL, RIVAL_LEASE, 0);
        ask(&mut scene);
        scene.etcd.revoke(RIVAL_LEASE);
        if returns {
            register(&mut scene, RIVAL, candidate_lease(1), 0);
        }
        scene.live(POLL);
        assert!(scene.leads());
        if returns {
            accept(&mut scene, RIVAL);
        }
        assert_eq!(refusal(&scene), (!returns).then_some(HandoverRefusal::NotInLine));
    }
}

#[test]
fn a_candidate_that_may_not_claim_after_a_deletion_of_its_key_does_not_accept() {
    let mut scene = CandidateTest::new().heir();
    scene.etcd.operate(&OperatorAction::DeleteCandidate(Identity::new(ME))).unwrap();
    scene.live(POLL);
    set_invited(&mut scene, ME, true);
    scene.live(POLL);
    assert!(is_invited(&scene, ME));
    assert!(matches!(scene.view().not_leading, Some(NotLeading::KeyDeleted { .. })));
    scene.live(Duration::from_mins(1));
    assert!(!is_invited(&scene, ME));
}

#[test]
fn a_former_leader_accepts_only_when_its_work_has_ended() {
    let mut scene = work::leader();
    let id = work::started(&mut scene);
    scene.etcd.revoke(scene.my_lease());
    scene.rival_claims(RIVAL, RIVAL_LEASE);
    scene.live(T);
    set_invited(&mut scene, ME, true);
    scene.live(POLL);
    assert!(is_invited(&scene, ME));
    scene.event(Event::WorkStopped { id });
    scene.answer_all();
    assert!(!is_invited(&scene, ME));
}

#[test]
fn the_key_of_an_older_version_is_enough_and_is_not_written() {
    let mut scene = CandidateTest::new().leader();
    scene.rival_registers(RIVAL, RIVAL_LEASE);
    let before = key(&scene, RIVAL);
    ask(&mut scene);
    assert_eq!((refusal(&scene), key(&scene, RIVAL)), (None, before));
}

#[test]
fn a_standby_accepts_at_once_and_keeps_its_place() {
    for others in [1, 3, FRONT_SIZE + 2, 40] {
        let mut scene = CandidateTest::new().behind(others);
        let before = key(&scene, ME);
        set_invited(&mut scene, ME, true);
        scene.answer_all();
        let after = key(&scene, ME);
        assert!(!is_invited(&scene, ME), "behind {others}");
        assert_eq!((after.create_revision, after.record), (before.create_revision, before.record));
    }
}

#[test]
fn a_standby_whose_watch_has_missed_an_invitation_accepts_the_next_one_at_once() {
    let mut scene = CandidateTest::new().heir();
    scene.silence_watches();
    set_invited(&mut scene, ME, true);
    scene.live(T);
    set_invited(&mut scene, ME, true);
    scene.answer_all();
    assert!(!is_invited(&scene, ME));
}
