//! An unhealthy application has shards only while no healthy one is a member.

use std::time::Duration;

use bellwether_locks::{ListParameters, LockEvent, LockNotice, NoShare, Operation, Space};
use bellwether_types::timings::TimingsRequest;
use models::StoreKind;

use super::stage::{LEASE, Route, SECOND, Stage, Watch, group, list};

const LIST: ListParameters = list(12, Duration::from_secs(5));

fn is_told(stage: &Stage, process: usize) -> bool {
    stage[process].notices.contains(&LockNotice::MemberDelayed(group(), NoShare::Unhealthy))
}

#[test]
fn the_healthy_members_get_its_shards_until_it_recovers() {
    for kind in StoreKind::ALL {
        let mut stage = Stage::with_three_members(kind, &LIST);
        stage.tell(0, LockEvent::Health(false));
        assert!(stage.play_until(|stage| stage.shares() == [0, 6, 6]) < SECOND * 4, "{kind:?}");
        stage.play(LEASE * 2);
        assert_eq!(stage.store.claims().keys().filter(|slot| slot.name.space() == Space::Members).count(), 2);
        assert!(is_told(&stage, 0));
        stage.tell(0, LockEvent::Health(true));
        assert!(stage.play_until(|stage| stage.shares() == [4; 3]) < SECOND, "{kind:?}");
    }
}

#[test]
fn no_shard_moves_if_all_get_unhealthy_and_recover_one_probe_apart() {
    for (kind, apart) in StoreKind::ALL.into_iter().flat_map(|kind| [(kind, Duration::ZERO), (kind, SECOND)]) {
        let mut stage = Stage::with_three_members(kind, &LIST);
        let before = [0, 1, 2].map(|process| stage[process].shards.clone());
        for is_healthy in [false, true] {
            for process in 0..3 {
                stage.tell(process, LockEvent::Health(is_healthy));
                stage.play(apart);
            }
            stage.play(LEASE * 2);
            assert!((0..3).all(|at| stage[at].shards == before[at] && !stage[at].has_lapsed), "{kind:?}, {apart:?}");
        }
    }
}

#[test]
fn an_unhealthy_newcomer_gets_shards_only_when_the_healthy_have_gone() {
    for kind in StoreKind::ALL {
        let mut stage = Stage::new(kind, 2);
        stage.join(0, LIST);
        stage.play(SECOND);
        stage.tell(1, LockEvent::Health(false));
        stage.join(1, LIST);
        stage.play(LEASE);
        assert!(stage.shares() == [12, 0] && is_told(&stage, 1));
        stage.tell(0, LockEvent::Stop);
        assert!(stage.play_until(|stage| stage[1].shards.len() == 12) < SECOND, "{kind:?}");
    }
}

#[test]
fn an_application_that_is_healthy_only_without_work_waits_longer_each_time() {
    let mut stage = Stage::with_three_members(StoreKind::Etcd, &LIST);
    let waits = [(); 4].map(|()| {
        stage.tell(0, LockEvent::Health(false));
        stage.play_until(|stage| stage[0].shards.is_empty());
        stage.play(SECOND);
        stage.tell(0, LockEvent::Health(true));
        stage.play_until(|stage| stage[0].shards.len() == 4).as_secs()
    });
    assert_eq!(waits[1..], [2, 4, 8]);
}

#[test]
fn a_member_with_failing_shards_keeps_all_when_it_recovers_in_time() {
    for kind in StoreKind::ALL {
        let mut stage = Stage::with_three_members(kind, &LIST);
        let before = stage[0].shards.clone();
        stage.say(0, |it| it.failing = [before[0].0].into());
        for (is_healthy, lasts) in [(true, LEASE), (false, SECOND * 2), (true, LEASE)] {
            stage.tell(0, LockEvent::Health(is_healthy));
            stage.play(lasts);
        }
        assert_eq!(stage[0].shards, before, "{kind:?}");
    }
}

#[test]
fn a_note_still_counts_after_another_tool_has_labelled_the_lease_of_its_member() {
    let mut stage = Stage::with_three_members(StoreKind::Lease, &LIST);
    for process in 0..3 {
        stage.tell(process, LockEvent::Health(false));
    }
    stage.play(LEASE);
    for (slot, claim) in stage.store.claims().clone() {
        if slot.name.space() == Space::Members && claim.content.by.purpose.note().is_none() {
            stage.store.label_claim(&slot);
        }
    }
    stage.tell(1, LockEvent::Health(true));
    stage.play(LEASE);
    assert_eq!(stage.shares(), [0, 12, 0]);
}

#[test]
fn it_stays_out_while_a_healthy_member_renews_as_rarely_as_it_may() {
    let mut stage = Stage::new(StoreKind::Postgres, 0);
    stage.watch = Watch::NeverBegins;
    let timings = TimingsRequest {
        lease_ttl: Some(LEASE),
        keepalive_interval: Some(SECOND * 11),
        attempt_timeout: Some(SECOND),
        safety_margin: Some(SECOND * 2),
        ..TimingsRequest::default()
    };
    for (replica, seed) in [(0, 0x1_0004), (1, 0x2_0008)] {
        stage.start_with_timings(replica, timings, seed);
        stage.join(replica, LIST);
    }
    stage.play(LEASE);
    stage.tell(1, LockEvent::Health(false));
    stage.play(LEASE);
    let claims = |stage: &Stage| stage.count(|operation| matches!(operation, Operation::Claim(..)));
    let before = claims(&stage);
    stage.play(LEASE * 4);
    assert_eq!((stage.shares(), claims(&stage)), ([12, 0], before));
}

#[test]
fn a_shard_whose_release_is_refused_counts_as_failing_and_brings_no_other_back() {
    let mut stage = Stage::new(StoreKind::Postgres, 2);
    for process in 0..2 {
        stage.join(process, LIST);
    }
    stage.play(LEASE);
    let stuck = group().shards().slot(stage[0].shards[0].0);
    stage.tell(0, LockEvent::Health(false));
    for second in 0..60 {
        stage.play_with(SECOND, |_, _, call| {
            Route::lost_if(matches!(&call.operation, Operation::Release(it, _) if *it == stuck))
        });
        assert!(second < 5 || stage.shares() == [0, 11], "{second}: {:?}", stage.shares::<2>());
    }
    assert_eq!(stage[0].locks.group_counts(stage.boot())[0].failing, 1);
    assert_eq!(stage[0].locks.group_counts(stage.boot().after(LEASE))[0].failing, 0, "old reads do not count");
    assert!(!stage[0].notices.iter().any(|it| matches!(it, LockNotice::MemberStalled(..))));
    stage.play(LEASE);
    assert_eq!((stage.shares(), stage[0].locks.group_counts(stage.boot())[0].failing), ([0, 12], 0));
}
