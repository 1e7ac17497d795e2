//! Whether a replica can lead, and whether the work is being done.

use bellwether_election::workers::{Worker, WorkerLoss};
use bellwether_election::{
    Ability, AppHealth, AppHealthCheck, Event, LABEL_TIMEOUT, LeaderEvidence, NotLeading, Participation, PodFault,
    Settings, WorkStatus,
};
use bellwether_types::ids::Identity;
use strum::VariantArray as _;

use crate::scene::{CandidateTest, MILLI, T, bare};

fn beside_a_key_without_a_lease(settings: Settings) -> CandidateTest {
    let mut scene = CandidateTest::of(settings);
    scene.etcd.overwrite_lock("operator", None);
    scene.event(Event::AppHealth(AppHealth::Unhealthy));
    scene.live(T);
    scene
}

#[test]
fn a_reason_that_needs_a_person_is_not_hidden_by_one_that_passes() {
    let scene =
        beside_a_key_without_a_lease(Settings { application: AppHealthCheck::Checked, ..crate::work::settings() });
    assert_eq!(scene.view().not_leading, Some(NotLeading::AppUnhealthy(None)));
    assert_eq!(scene.view().ability, Ability::Blocked(NotLeading::LockWithoutLease(Identity::new("operator"))));
    assert_eq!(scene.view().work(), WorkStatus::of(LeaderEvidence::Nobody));
}

#[test]
fn an_observer_is_not_blocked_by_what_only_forbids_a_claim() {
    let scene = beside_a_key_without_a_lease(Settings { part: Participation::Observer, ..crate::work::settings() });
    assert_eq!(scene.view().ability, Ability::NotMeant(NotLeading::NeverLeads));
}

#[test]
fn a_leader_and_its_heir_are_able() {
    for scene in [CandidateTest::new().leader(), CandidateTest::new().heir()] {
        assert_eq!(scene.view().ability, Ability::Able);
        assert!(!matches!(scene.view().work(), WorkStatus::Stopped(_)));
    }
}

#[test]
fn every_loss_of_a_worker_stops_the_work_also_when_it_is_read_by_its_name() {
    let names = WorkerLoss::VARIANTS.iter().map(|loss| Worker::Lost(*loss).name());
    for name in names.chain([Some("of_a_later_version")]) {
        let work = WorkStatus::of(LeaderEvidence::Itself(Worker::named(name), None));
        assert!(matches!(work, WorkStatus::Stopped(_)), "{name:?}");
    }
}

#[test]
fn only_the_pod_of_a_leader_stops_the_work_by_being_unready() {
    for (mut scene, fault) in
        [(CandidateTest::new().leader(), Some(PodFault::NotReady)), (CandidateTest::new().heir(), None)]
    {
        scene.event(Event::PodReady(Some(false)));
        assert_eq!(scene.view().pod_fault, fault);
        assert_eq!(matches!(scene.view().work(), WorkStatus::Stopped(_)), fault.is_some());
        scene.event(Event::PodReady(None));
        assert_eq!(scene.view().pod_fault, None);
    }
}

#[test]
fn a_missing_label_stops_the_work_only_when_it_has_lasted() {
    let mut scene = CandidateTest::of(Settings { labels_pod: true, ..bare() }).leader();
    for fault in [PodFault::LabelMissing, PodFault::HigherTerm] {
        for _ in 0..2 {
            assert_eq!(scene.view().work(), WorkStatus::Running);
            scene.event(Event::LabelFailed(fault));
            scene.live(LABEL_TIMEOUT / 2 - MILLI);
        }
        scene.live(MILLI * 2);
        assert_eq!(scene.view().pod_fault, Some(fault));
        assert!(scene.leads() && matches!(scene.view().work(), WorkStatus::Stopped(_)));
        scene.role_is_seen();
        scene.live(LABEL_TIMEOUT * 2);
    }
}
