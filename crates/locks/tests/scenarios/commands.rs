//! `bellwether lock` as an owner of a healthy process, which is a sidecar or its own session.

use std::time::Duration;

use bellwether_locks::{CommandResult, LockCommand};
use bellwether_types::command::{CommandAction, CommandMachine as _};
use bellwether_types::time::{ClockReading, WallTime};
use bellwether_types::timings::{Timings, TimingsRequest};
use models::StoreKind;

use super::stage::{SECOND, Stage};

/// Runs a command through three renewals. `None`: it was never stopped.
fn result(kind: StoreKind, request: TimingsRequest) -> Option<CommandResult> {
    let mut stage = Stage::new(kind, 0);
    stage.start_with_timings(0, request, 4);
    let interval = Timings::new(request).expect("the caller has checked them").keepalive_interval();
    let now = |stage: &Stage| ClockReading { boot: stage.boot(), wall: WallTime::from_unix_nanos(0).after(stage.now) };
    let (mut command, mut until, mut end) = (LockCommand::new(now(&stage), 1, None, None), None, Duration::MAX);
    while stage.now < end {
        let action = command.poll_action();
        if until.is_some_and(|until| stage.boot() >= until) {
            return Some(CommandResult::NotRenewed(None));
        }
        match action {
            Some(CommandAction::Ask(kind)) => {
                let reply = stage.ask(0, "n", kind);
                command.handle_reply(now(&stage), reply.into());
            }
            Some(CommandAction::Start(_, times)) => {
                (until, end) = (Some(times.until.boot()), stage.now + interval * 3 + SECOND);
            }
            Some(CommandAction::Extend(times)) => until = Some(times.until.boot()),
            Some(CommandAction::Tell(_)) => {}
            Some(CommandAction::Exit(result)) => return Some(result),
            Some(other) => panic!("{other:?}"),
            None => {
                stage.play(command.poll_timeout().expect("it has no open request").since(stage.boot()));
                command.handle_timeout(now(&stage));
            }
        }
    }
    None
}

/// The accepted timings of this lease: from the shortest to the longest interval, with margins from 10 ms to most of it.
fn accepted(lease: Duration) -> Vec<TimingsRequest> {
    let shortest = Duration::from_millis(10);
    let mut all = vec![TimingsRequest { lease_ttl: Some(lease), ..TimingsRequest::default() }];
    for margin in [shortest, lease / 5, lease / 2, lease.saturating_sub(SECOND * 6 / 10)] {
        for attempt in [shortest, SECOND / 10, SECOND] {
            let longest = lease.saturating_sub(margin + attempt * 2);
            all.extend([shortest, longest / 2, longest * 3 / 4, longest].map(|interval| TimingsRequest {
                lease_ttl: Some(lease),
                keepalive_interval: Some(interval),
                attempt_timeout: Some(attempt),
                safety_margin: Some(margin),
                ..TimingsRequest::default()
            }));
        }
    }
    all.retain(|request| Timings::new(*request).is_ok());
    all
}

#[test]
fn a_healthy_command_runs_with_all_accepted_timings() {
    let all: Vec<_> = [2, 3, 5, 10, 15, 60, 300].into_iter().flat_map(|seconds| accepted(SECOND * seconds)).collect();
    assert!(all.len() > 250, "{}", all.len());
    for kind in [StoreKind::File, StoreKind::Etcd] {
        let stopped: Vec<_> = all.iter().filter_map(|request| Some((result(kind, *request)?, request))).collect();
        assert!(stopped.is_empty(), "{kind:?}: {} of {}, first {:?}", stopped.len(), all.len(), stopped[0]);
    }
}

#[test]
fn a_sidecar_whose_answers_are_always_too_short_is_named_as_the_cause() {
    let request = TimingsRequest {
        lease_ttl: Some(SECOND * 2),
        keepalive_interval: Some(SECOND / 10),
        attempt_timeout: Some(SECOND / 10),
        safety_margin: Some(SECOND * 16 / 10),
        ..TimingsRequest::default()
    };
    let result = result(StoreKind::File, request);
    assert!(matches!(&result, Some(CommandResult::Refused(why)) if why.contains("--safety-margin")), "{result:?}");
}
