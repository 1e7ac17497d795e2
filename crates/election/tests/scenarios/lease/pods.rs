//! What the state of the pods changes in the list of standbys.

use std::time::Duration;

use bellwether_election::{
    Event, Holder, NotedStandby, NotedSuccessor, NotedTerm, PodCondition, Readiness, SILENT_KUBELET_TIMEOUT, Settings,
};
use bellwether_types::ids::{Epoch, Identity, Nonce, PodRevision, Priority, Revision};

use super::api_server::ApiServerModel;
use super::stage::{LeaseCandidateTest, ME, MILLI, RIVAL, T, settings};

const SECOND: Duration = Duration::from_secs(1);

fn old(name: &str, readiness: Readiness) -> NotedStandby {
    let entry = NotedStandby::new(Identity::new(name), Some(PodRevision::new("old")));
    NotedStandby { readiness, nonce: Some(Nonce(7)), ..entry }
}

/// A pod of this revision that has started a second ago, while these standbys were listed.
fn joined(revision: &str, condition: PodCondition, listed: &[NotedStandby]) -> LeaseCandidateTest {
    let mut api = ApiServerModel::new();
    api.rival_writes(RIVAL, T, 1);
    api.edit(|object| {
        let term = NotedTerm::new(Holder::new(RIVAL), Epoch(0), Revision(1));
        object.note.term = Some(NotedTerm { priority: Some(Priority(0)), readiness: Readiness::Ready, ..term });
        object.note.standbys = listed.to_vec();
    });
    let mut stage =
        LeaseCandidateTest::of(api, Settings { pod_revision: Some(PodRevision::new(revision)), ..settings() });
    stage.event(Event::PodCondition(condition));
    stage.live(SECOND);
    stage
}

fn names(stage: &LeaseCandidateTest) -> Vec<&str> {
    stage.api.object().note.standbys.iter().map(|standby| standby.identity.as_str()).collect()
}

#[test]
fn a_listed_pod_that_is_not_ready_waits_only_for_ready_ones() {
    for (other, waits) in [(Readiness::Ready, true), (Readiness::Unknown, true), (Readiness::NotReady, false)] {
        let mut stage = joined("new", PodCondition::NotReady, &[old("a", other)]);
        assert_eq!(names(&stage), [ME, "a"]);
        stage.api.edit(|object| object.spec.holder = None);
        stage.live(Duration::from_millis(400));
        assert_eq!(stage.leads(), !waits, "{other:?}");
        stage.live(SECOND);
        assert!(stage.leads());
    }
}

#[test]
fn a_ready_pod_claims_at_once_and_keeps_the_others_listed() {
    let mut stage = joined("old", PodCondition::Ready, &[old("a", Readiness::NotReady)]);
    stage.api.edit(|object| object.spec.holder = None);
    stage.live(MILLI);
    assert_eq!((stage.leads(), names(&stage)), (true, vec!["a"]));
}

#[test]
fn a_ready_pod_soon_takes_the_place_of_one_that_is_not() {
    let ready = ["a", "b", "c"].map(|name| old(name, Readiness::Ready));
    let mut stage = joined("old", PodCondition::Ready, &ready);
    stage.api.edit(|object| object.note.standbys[1].readiness = Readiness::NotReady);
    stage.live(SECOND);
    assert_eq!(names(&stage), ["a", "c", ME]);
}

#[test]
fn a_new_pod_that_had_no_place_or_lost_it_is_first_when_it_becomes_ready() {
    let ready = ["a", "b", "c"].map(|name| old(name, Readiness::Ready));
    for listed in [&ready[..], &ready[..2]] {
        let mut stage = joined("new", PodCondition::NotReady, listed);
        stage.api.edit(|object| object.note.standbys = ready.to_vec());
        stage.live(SECOND);
        assert_eq!(names(&stage), ["a", "b", "c"]);
        stage.event(Event::PodCondition(PodCondition::Ready));
        stage.live(SECOND);
        assert_eq!(names(&stage), [ME, "a", "b"]);
    }
}

#[test]
fn a_standby_whose_pod_is_deleted_leaves_the_list() {
    let mut stage = joined("new", PodCondition::Ready, &[old("a", Readiness::Ready)]);
    stage.event(Event::PodDeleted { deadline: stage.now().after(T) });
    stage.live(SECOND);
    assert_eq!(names(&stage), ["a"]);
}

#[test]
fn a_leader_whose_kubelet_is_silent_tries_the_next_standby_if_one_has_died() {
    let mut stage = LeaseCandidateTest::leader();
    stage.api.edit(|object| object.note.standbys = ["a", "b"].map(|name| old(name, Readiness::Ready)).to_vec());
    stage.event(Event::PodCondition(PodCondition::KubeletSilent));
    stage.live(SILENT_KUBELET_TIMEOUT + SECOND * 5);
    let asked = stage.api.object().note.successor.as_ref().map(|successor| successor.identity.as_str());
    assert_eq!((stage.leads(), names(&stage), asked), (true, vec!["b"], Some("b")));
}

#[test]
fn a_pod_that_is_not_ready_takes_the_place_of_a_jobs_pod() {
    let stage = joined("old", PodCondition::NotReady, &["a", "b", "c"].map(|name| old(name, Readiness::OfJob)));
    assert_eq!(names(&stage), ["a", "b", ME]);
}

#[test]
fn a_jobs_pod_corrects_its_entry_when_it_accepts_a_handover() {
    let mut stage = joined("new", PodCondition::NotReady, &[]);
    stage.event(Event::PodLife { ends_by: None, is_of_job: true });
    let invited = NotedSuccessor { identity: Identity::new(ME), has_accepted: false };
    stage.api.edit(|object| object.note.successor = Some(invited));
    stage.live(SECOND);
    let note = &stage.api.object().note;
    assert!(note.successor.as_ref().is_some_and(|it| it.has_accepted));
    assert_eq!(note.standbys[0].readiness, Readiness::OfJob);
}

#[test]
fn a_pod_that_has_lost_its_place_soon_enters_again_if_a_jobs_pod_leads() {
    let mut stage = joined("new", PodCondition::Ready, &[]);
    // The delay is random, so one round could pass by chance.
    for _ in 0..3 {
        stage.api.edit(|object| {
            object.note.standbys.clear();
            object.note.term.as_mut().expect("a sidecar leads").readiness = Readiness::OfJob;
        });
        stage.live(SECOND);
        assert_eq!(names(&stage), [ME]);
    }
}
