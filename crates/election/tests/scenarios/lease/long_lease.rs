//! Candidates of an election with a deputy, whose lease lasts minutes.

use std::time::Duration;

use bellwether_election::{
    Event, HeartbeatKey, Holder, NotedTerm, Notice, Participation, Peer, RecordAnswer, RecordCall, RecordErrorKind,
    RecordEvent, RecordRequest, Settings,
};
use bellwether_types::ids::{Epoch, MachineId, Revision};
use bellwether_types::timings::{Timings, TimingsRequest};

use super::api_server::{ApiServerModel, error};
use super::stage::{LeaseCandidateTest, MILLI, RIVAL, T, settings};

const LONG: Duration = Duration::from_mins(5);

fn peer() -> Peer {
    Peer { address: "web:4043".into(), key: HeartbeatKey([0; 16]), machine: MachineId(1) }
}

#[test]
fn an_observer_with_a_silent_watch_learns_of_a_failover_as_soon_as_with_the_default_lease() {
    let mut api = ApiServerModel::new();
    api.rival_writes(RIVAL, LONG, 1);
    let term = NotedTerm { peer: Some(peer()), ..NotedTerm::new(Holder::new(RIVAL), Epoch(0), Revision(1)) };
    api.edit(|object| object.note.term = Some(term));
    let mut stage = LeaseCandidateTest::of(api, Settings { part: Participation::Observer, ..settings() });
    stage.answer();
    let sent = stage.sent;
    for stamp in 2..6 {
        stage.live(Duration::from_secs(10));
        stage.api.rival_writes(RIVAL, LONG, stamp);
        stage.deliver_changes();
    }
    assert_eq!(stage.sent, sent, "it reads nothing while renewals arrive");
    // The first check finds no change.
    stage.live(T + T / 3);
    stage.silence_watch();
    stage.api.rival_writes("next", LONG, 6);
    stage.live(T + MILLI);
    assert_eq!(stage.view().leader.as_ref().map(|leader| leader.identity.as_str()), Some("next"));
}

/// A standby that is not listed has sent this claim, which has not arrived.
fn with_a_late_claim() -> (LeaseCandidateTest, RecordRequest) {
    let request = TimingsRequest { lease_ttl: Some(LONG), failover_time: Some(T / 5), ..TimingsRequest::default() };
    let mut api = ApiServerModel::new();
    api.rival_writes(RIVAL, T, 1);
    api.edit(|object| object.spec.holder = None);
    let timings = Timings::new(request).expect("the timings are valid");
    let mut stage = LeaseCandidateTest::of(api, Settings { timings, heartbeat: Some(peer()), ..settings() });
    stage.answer();
    stage.pass(Duration::from_secs(1));
    let claim = stage.take();
    assert!(matches!(claim.call, RecordCall::Write(_)));
    (stage, claim)
}

fn stopping_with_a_late_claim() -> (LeaseCandidateTest, RecordRequest) {
    let (mut stage, claim) = with_a_late_claim();
    stage.event(Event::Stop);
    (stage, claim)
}

/// An API server keeps the version if a write changes nothing, and would then still accept the claim.
#[test]
fn a_standby_that_stops_rules_its_late_claim_out_with_a_few_writes() {
    let (mut stage, claim) = stopping_with_a_late_claim();
    stage.give_up(&claim);
    stage.live(T / 3);
    assert!(stage.exited && stage.sent < 10, "{} requests", stage.sent);
    stage.carry_out(&claim);
    assert!(!stage.holds());
    assert_eq!(stage.api.object().note.standbys, []);
}

#[test]
fn it_warns_if_it_may_leave_the_lock_held() {
    for (has_arrived, is_refused) in [(false, false), (false, true), (true, false), (true, true)] {
        let (mut stage, claim) = stopping_with_a_late_claim();
        stage.pass(T / 4);
        if has_arrived {
            stage.carry_out(&claim);
            stage.deliver_changes();
        }
        while !stage.exited {
            if is_refused && !stage.requests().is_empty() {
                stage.fail(error(RecordErrorKind::Refused));
            }
            stage.pass(MILLI * 100);
            assert!(stage.sent < 100);
        }
        assert!(stage.notices.contains(&Notice::Released { confirmed: false }), "{has_arrived}, {is_refused}");
    }
}

/// PostgreSQL refuses other writes while a claim waits for its synchronous replica server.
#[test]
fn the_refusal_of_a_later_write_does_not_end_the_wait_for_the_claim() {
    let (mut stage, claim) = with_a_late_claim();
    stage.give_up(&claim);
    stage.pass(T / 10);
    stage.fail(error(RecordErrorKind::Refused));
    stage.event(Event::Stop);
    assert!(!stage.exited);
    stage.carry_out(&claim);
    stage.live(T / 3);
    assert!(stage.exited && !stage.holds());
}

#[test]
fn it_does_not_flood_an_api_server_that_undoes_its_writes() {
    let (mut stage, _claim) = stopping_with_a_late_claim();
    let unchanged = stage.api.object().clone();
    for _ in 0..5000 {
        stage.pass(MILLI);
        if !stage.requests().is_empty() {
            let (request, record) = (stage.take(), unchanged.clone());
            let answer = match request.call {
                RecordCall::Read => {
                    RecordAnswer::Read { at: record.version, server: record.written_on, record: Some(record) }
                }
                RecordCall::Create(_) | RecordCall::Write(_) => RecordAnswer::Written(record),
            };
            stage.event(Event::Record(RecordEvent::Answered { id: request.id, result: Ok(answer) }));
        }
    }
    assert!(stage.sent < 20, "{} requests in 5 s", stage.sent);
}

/// A proxy can repeat a claim that has succeeded, and pass on the second answer.
#[test]
fn a_conflict_or_a_429_does_not_rule_its_claim_out() {
    for kind in [RecordErrorKind::Conflict, RecordErrorKind::Throttled] {
        let (mut stage, claim) = with_a_late_claim();
        stage.silence_watch();
        stage.carry_out(&claim);
        stage.event(Event::Record(RecordEvent::Answered { id: claim.id, result: Err(error(kind)) }));
        stage.event(Event::Stop);
        stage.live(T / 3);
        assert!(stage.exited && !stage.holds(), "{kind:?}");
    }
}
