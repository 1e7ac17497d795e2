//! After a restore from a backup, the store's versions start again from an earlier one.

use bellwether_election::{NotLeading, RecordCall, RecordErrorKind, Settings};
use bellwether_types::ids::{Epoch, Revision};

use super::api_server::error;
use super::stage::{LeaseCandidateTest, RIVAL, T, settings_with_seed};

#[test]
fn a_leader_stops_when_the_store_shows_lower_versions_than_before() {
    let mut stage = LeaseCandidateTest::leader();
    let backup = stage.api.object().clone();
    stage.live(T);
    stage.api.restore(backup, false);
    stage.live(T * 3);
    assert!(!stage.leads());
    assert_eq!(stage.view().not_leading, Some(NotLeading::StoreReset { is_replicated: false }));
}

#[test]
fn a_standby_notices_it_as_well() {
    let mut stage = LeaseCandidateTest::standby();
    let backup = stage.api.object().clone();
    stage.live(T / 2);
    stage.api.restore(backup, false);
    stage.end_watch(Some(error(RecordErrorKind::Unknown)));
    stage.live(T * 3);
    assert!(!stage.leads() && !stage.holds());
}

#[test]
fn an_older_object_shows_a_restore_although_the_version_of_the_store_has_grown() {
    let mut stage = LeaseCandidateTest::leader();
    let backup = stage.api.object().clone();
    stage.live(T);
    stage.api.restore(backup.clone(), true);
    stage.live(T * 3);
    assert_eq!(
        (&stage.view().not_leading, stage.api.object()),
        (&Some(NotLeading::StoreReset { is_replicated: false }), &backup)
    );
}

#[test]
fn an_object_from_another_cluster_needs_a_higher_epoch() {
    for is_released in [false, true] {
        let mut api = LeaseCandidateTest::leader().api;
        api.edit(|object| {
            object.note.term.as_mut().expect("it had a leader").token = Revision(987_000_001);
            object.spec.holder.take_if(|_| is_released);
        });
        let mut stage = LeaseCandidateTest::of(api, settings_with_seed(8));
        stage.live(T * 3);
        assert_eq!(stage.view().not_leading, Some(NotLeading::StoreReset { is_replicated: false }));

        let mut stage = LeaseCandidateTest::of(stage.api, Settings { epoch: Epoch(1), ..settings_with_seed(9) });
        stage.live(T * 2);
        let term = stage.view().lead.expect("it leads").term;
        assert!(stage.view().recent_terms.iter().all(|named| named.leader.term <= term), "{:?}", stage.view());
    }
}

/// The candidate was paused. When it continues, it sends a read, and then handles what the watch had reported before.
#[test]
fn a_read_is_compared_with_what_the_watch_has_shown_while_it_was_under_way() {
    let mut stage = LeaseCandidateTest::standby();
    stage.live(T / 3);
    let backup = stage.api.object().clone();
    stage.pass(T / 5);
    let read = stage.take();
    assert_eq!(read.call, RecordCall::Read);
    stage.api.rival_writes(RIVAL, T, 2);
    stage.deliver_changes();
    stage.api.restore(backup, true);
    let answer = stage.carry_out(&read);
    stage.event(answer);
    assert_eq!(stage.view().not_leading, Some(NotLeading::StoreReset { is_replicated: false }));
}
