//! Whatever a candidate believes about its keys, it deletes and revokes nothing until its answers and its work have
//! ended.

use bellwether_election::etcd::{EtcdEvent, EtcdKeys, Layout, WatchedChange};
use bellwether_election::{Event, LockKind, Recovery, Settings};
use bellwether_types::ids::EndpointId;
use bellwether_types::timings::TimingsRequest;

use crate::recovery::{self, SOON, life};
use crate::scene::{CandidateTest, K, MILLI, V, bare, lease_of};
use crate::work;

const LAYOUTS: [Layout; 2] = [Layout::Key, Layout::Queue];

fn leader(layout: Layout, settings: Settings) -> CandidateTest {
    let lock = LockKind::Etcd(EtcdKeys { layout, ..EtcdKeys::new(1) });
    let mut scene = CandidateTest::of(Settings { lock, ..settings });
    scene.etcd.is_queue = layout == Layout::Queue;
    scene.leader()
}

/// The watches report deletions that have not happened.
fn mislead(scene: &mut CandidateTest) {
    let header = scene.etcd.header(EndpointId(0));
    for watch in scene.watches().iter().map(|watch| watch.id).collect::<Vec<_>>() {
        scene.event(EtcdEvent::WatchChanged { watch, header, change: WatchedChange::Deleted(header.revision) });
    }
    assert!(!scene.leads());
}

#[test]
fn a_leader_that_takes_its_lock_for_deleted_keeps_it_until_its_answers_expire() {
    for layout in LAYOUTS {
        let mut scene = leader(layout, bare());
        let lock = scene.etcd.lock().cloned();
        mislead(&mut scene);
        scene.live(V - MILLI);
        assert_eq!(scene.etcd.lock(), lock.as_ref(), "{layout:?}");
        scene.live(MILLI);
        assert_ne!(scene.etcd.lock(), lock.as_ref(), "{layout:?}");
    }
}

#[test]
fn a_leader_that_takes_its_lock_for_deleted_keeps_it_until_its_work_has_ended() {
    for layout in LAYOUTS {
        let mut scene = leader(layout, work::settings());
        let (lock, id) = (scene.etcd.lock().cloned(), work::started(&mut scene));
        mislead(&mut scene);
        scene.live(K);
        assert_eq!(scene.etcd.lock(), lock.as_ref(), "{layout:?}");
        scene.event(Event::WorkStopped { id });
        scene.answer_all();
        assert_ne!(scene.etcd.lock(), lock.as_ref(), "{layout:?}");
    }
}

#[test]
fn a_stop_after_a_lost_term_revokes_the_lease_only_when_the_answers_have_expired() {
    for layout in LAYOUTS {
        let mut scene = leader(layout, bare());
        mislead(&mut scene);
        scene.event(Event::Stop);
        scene.answer_all();
        assert!(scene.my_lock().is_some(), "{layout:?}");
        scene.settle_answers();
        scene.live(V);
        assert!(scene.my_lock().is_none() && scene.has_exited(), "{layout:?}");
    }
}

#[test]
fn a_leader_whose_lease_was_revoked_leads_a_new_term_although_its_old_answers_are_valid() {
    let request = TimingsRequest { answer_validity: Some(V * 5), ..TimingsRequest::default() };
    let mut scene = CandidateTest::with_timings(request).leader();
    scene.etcd.revoke(scene.my_lease());
    scene.live(V * 2);
    assert!(scene.leads(), "{:?}", scene.view().not_leading);
}

#[test]
fn a_process_that_is_stopped_while_it_fails_to_resume_waits_without_spinning() {
    let (mut scene, saved) = recovery::leader();
    let lease = lease_of(&saved);
    scene.etcd.delete_lock();
    let mut scene = scene.restarted(SOON, Settings { recovery: Recovery::Resume(saved), ..life(2) }).after_probes();
    scene.event(Event::Stop);
    scene.live(V * 2);
    assert!(scene.next_deadline().is_none_or(|at| at > scene.now().boot));
    assert!(scene.etcd.has_lease(lease));
    scene.settle_answers();
    scene.answer_all();
    assert!(!scene.etcd.has_lease(lease) && scene.has_exited());
}
