//! A server that allows claims while a right from the previous one lasts. Neither check reaches that, because it needs
//! a broken condition, such as a replica server that lags by more than an hour.

use std::time::Duration;

use bellwether_core::election::{Epoch, Identity, Timings, TimingsRequest};
use bellwether_core::locks::FailoverOperation::{ReadServer, Rewrite, WriteServer};
use bellwether_core::locks::{
    Answer, Call, LockEffect, LockEvent, LockName, LockNotice, LockSettings, Operation, Owner, Request, ServerRecord,
    Ticket, VALID_FOR_MAX, Wish,
};
use bellwether_core::model::{ClaimStore, StoreKind};

use crate::process::{Clock, Process};

const LEASE: Duration = Duration::from_secs(10);

/// Another process ends the wait on the server.
fn allow_claims(store: &mut ClaimStore, like: &Call) {
    let mut apply = |operation| store.apply(Clock::TRUE.read(Duration::ZERO).boot, &Call { operation, ..like.clone() });
    let Ok(Answer::Server(found)) = apply(Operation::Failover(ReadServer)) else {
        panic!("PostgreSQL has that operation")
    };
    let record = ServerRecord { open_on: found.server, longest_lease: LEASE, raise: None };
    assert!(matches!(
        apply(Operation::Failover(WriteServer(found.unchanged().version, record))),
        Ok(Answer::Written(_))
    ));
}

#[test]
fn a_holder_sends_few_calls_and_loses_its_lock_if_the_server_refuses_to_write_it_again() {
    let (kind, request) = (StoreKind::Postgres, TimingsRequest { lease_ttl: Some(LEASE), ..TimingsRequest::default() });
    let timings = Timings::new(request).expect("the defaults fit");
    let settings =
        LockSettings { identity: Identity::new("a"), epoch: Epoch(0), timings, store: kind.capabilities(), seed: 0 };
    let (mut process, mut store) = (Process::new(settings, Clock::TRUE), ClaimStore::new(kind));
    let (name, owner) = (LockName::parse("n").expect("it is short"), Owner::parse("a").expect("it is short"));
    let wish = Wish::Take { of: 1, wait: LEASE, valid_for: VALID_FOR_MAX };
    let mut events = vec![LockEvent::Request(Ticket(0), Request { name, owner, wish })];
    let (mut rewrites, mut is_lost) = (0, false);
    for now in (0..).map(Duration::from_millis).take_while(|now| *now < LEASE) {
        for effect in process.step(now, events.pop()).expect("no promise breaks") {
            match effect {
                LockEffect::Call(call) => {
                    if let Operation::Failover(Rewrite(..)) = call.operation {
                        allow_claims(&mut store, &call);
                        rewrites += 1;
                    }
                    events.push(LockEvent::Answered(
                        call.subject.clone(),
                        store.apply(Clock::TRUE.read(now).boot, &call),
                    ));
                }
                LockEffect::Reply(..) => store.restart(),
                LockEffect::Tell(LockNotice::NotRewritten(_)) => is_lost = true,
                _ => {}
            }
        }
    }
    assert!(is_lost);
    // Five in the second until it reads the server record again.
    assert!((1..=5).contains(&rewrites), "{rewrites}");
}
