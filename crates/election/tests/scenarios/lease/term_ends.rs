//! What a standby says about the end of another sidecar's term.

use std::time::Duration;

use bellwether_election::{
    Event, HeartbeatKey, Holder, Leaderless, NamedDeputy, NotedTerm, Notice, Peer, SharedRecord, TermEnd,
};
use bellwether_types::ids::{DeputyId, Epoch, Identity, MachineId, Revision};
use bellwether_types::time::WallTime;

use super::api_server::ApiServerModel;
use super::stage::{LeaseCandidateTest, RIVAL, T};

const SECOND: Duration = Duration::from_secs(1);

/// A standby that has just seen a renewal, which the leader wrote at second 5 of its own clock.
fn standby(has_deputy: bool) -> LeaseCandidateTest {
    let machine = MachineId(1);
    let peer = Peer { address: "web-0:4043".into(), key: HeartbeatKey([0; 16]), machine };
    let deputy = NamedDeputy { id: DeputyId(1), identity: Identity::new("web-2"), machine, lacks_store: false };
    let (peer, deputy) = has_deputy.then_some((peer, deputy)).unzip();
    let mut api = ApiServerModel::new();
    api.rival_writes(RIVAL, T, 1);
    api.edit(|it| {
        it.note.term = Some(NotedTerm { peer, deputy, ..NotedTerm::new(Holder::new(RIVAL), Epoch(0), Revision(1)) });
    });
    let mut stage = LeaseCandidateTest::new(api);
    run(&mut stage, 4);
    stage.api.rival_writes(RIVAL, T, 5);
    stage
}

/// Gives the candidate a turn in each second, as the driver does. The event means nothing to a standby.
fn run(stage: &mut LeaseCandidateTest, seconds: u32) {
    for _ in 0..seconds {
        stage.live(SECOND);
        stage.event(Event::ClientsGone);
    }
}

fn release(record: &mut SharedRecord, silence: u32) {
    record.spec.holder = None;
    record.spec.renewed = Some(WallTime::from_unix_nanos(0).after(SECOND * (5 + silence)));
}

fn verdict(mut stage: LeaseCandidateTest) -> (Option<TermEnd>, Option<Leaderless>) {
    run(&mut stage, 1);
    assert_eq!(stage.notices.iter().filter(|notice| matches!(notice, Notice::TermEnded { .. })).count(), 1);
    let term = stage.view().recent_terms.last().expect("it has seen the rival");
    (term.ended, term.leaderless)
}

#[test]
fn the_time_without_a_leader_includes_the_expired_lease() {
    let mut stage = standby(false);
    run(&mut stage, 15);
    assert_eq!(verdict(stage), (Some(TermEnd::Expired), Some(Leaderless { min: Duration::ZERO, max: Some(T) })));
}

#[test]
fn a_release_after_a_long_silence_is_not_the_leaders_own() {
    for (silence, how, max) in [(5, TermEnd::Released, 0), (8, TermEnd::ReleasedByDeputy, 8)] {
        let mut stage = standby(false);
        run(&mut stage, silence);
        stage.api.edit(|record| release(record, silence));
        assert_eq!(verdict(stage), (Some(how), Some(Leaderless { min: Duration::ZERO, max: Some(SECOND * max) })));
    }
}

#[test]
fn a_release_that_still_names_another_deputy_can_be_of_either() {
    for (keeps_deputy, how) in [(true, TermEnd::Unknown), (false, TermEnd::Released)] {
        let mut stage = standby(true);
        run(&mut stage, 4);
        stage.api.edit(|record| {
            release(record, 4);
            record.note.term.as_mut().expect("a sidecar leads").deputy.take_if(|_| !keeps_deputy);
        });
        assert_eq!(verdict(stage).0, Some(how));
    }
}

#[test]
fn a_standby_that_was_cut_off_does_not_blame_the_leader() {
    let mut stage = standby(false);
    run(&mut stage, 1);
    stage.silence_watch();
    stage.pass(T * 2);
    stage.api.edit(|record| release(record, 30));
    stage.api.rival_writes("web-2", T, 36);
    stage.api.edit(|record| record.spec.transitions += 1);
    run(&mut stage, 5);
    assert_eq!(verdict(stage).0, Some(TermEnd::Unknown));
}

#[test]
fn an_overwritten_holder_has_not_released_the_lock() {
    let mut stage = standby(false);
    run(&mut stage, 1);
    stage.api.rival_writes("an operator", T, 6);
    assert_eq!(verdict(stage).0, Some(TermEnd::Unknown));
}
