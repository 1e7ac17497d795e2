//! While the API server's watch cache lags, reads wait, and the adapter fetches the object without the store's version.

use bellwether_election::{Event, NotLeading, RecordAnswer, RecordCall, RecordErrorKind, RecordEvent};
use bellwether_types::ids::{OpId, Revision, Server};

use super::api_server::error;
use super::stage::{LeaseCandidateTest, MILLI, RIVAL, T};

/// How many versions other objects have used since the last write of the Lease.
const OTHER_WRITES: i64 = 1000;

fn begin_read(stage: &mut LeaseCandidateTest) -> OpId {
    stage.end_watch(Some(error(RecordErrorKind::Unknown)));
    while stage.requests().is_empty() {
        stage.pass(MILLI * 100);
    }
    let read = stage.take();
    assert_eq!(read.call, RecordCall::Read);
    read.id
}

fn fetch(stage: &mut LeaseCandidateTest, id: OpId) {
    let record = stage.api.object().clone();
    stage.event(Event::Record(RecordEvent::Fetched { id, record }));
}

fn end_read(stage: &mut LeaseCandidateTest, id: OpId, other_writes: i64) {
    let record = stage.api.object().clone();
    let at = Revision(record.version.0 + other_writes);
    let result = Ok(RecordAnswer::Read { record: Some(record), at, server: Server::ONLY });
    stage.event(Event::Record(RecordEvent::Answered { id, result }));
}

/// A standby that knows a higher version of the store than of the Lease, and its next read.
fn standby_in_a_busy_cluster() -> (LeaseCandidateTest, OpId) {
    let mut stage = LeaseCandidateTest::standby();
    stage.live(T / 3);
    let first = begin_read(&mut stage);
    end_read(&mut stage, first, OTHER_WRITES);
    let next = begin_read(&mut stage);
    (stage, next)
}

fn is_barred(stage: &LeaseCandidateTest) -> bool {
    stage.view().not_leading == Some(NotLeading::StoreReset { is_replicated: false })
}

#[test]
fn a_released_lease_is_claimed_before_the_read_ends() {
    let mut stage = LeaseCandidateTest::standby();
    stage.live(T / 3);
    let read = begin_read(&mut stage);
    stage.api.edit(|object| object.spec.holder = None);
    fetch(&mut stage, read);
    stage.live(MILLI * 500);
    assert!(stage.leads());
}

#[test]
fn the_version_of_the_object_is_not_taken_for_that_of_the_store() {
    let (mut stage, read) = standby_in_a_busy_cluster();
    let sent = stage.sent;
    fetch(&mut stage, read);
    stage.pass(MILLI * 1000);
    assert!(!is_barred(&stage));
    assert_eq!(stage.sent, sent, "no watch begins before the read ends");
}

#[test]
fn the_read_still_shows_a_restore_that_has_kept_the_object() {
    let (mut stage, read) = standby_in_a_busy_cluster();
    fetch(&mut stage, read);
    end_read(&mut stage, read, OTHER_WRITES - 1);
    assert!(is_barred(&stage));
}

#[test]
fn a_write_below_the_known_version_of_the_store_shows_a_restore() {
    let (mut stage, read) = standby_in_a_busy_cluster();
    stage.api.rival_writes(RIVAL, T, 2);
    fetch(&mut stage, read);
    assert!(is_barred(&stage));
}

#[test]
fn an_older_object_shows_a_restore() {
    let mut stage = LeaseCandidateTest::standby();
    let backup = stage.api.object().clone();
    stage.live(T / 3);
    let read = begin_read(&mut stage);
    stage.api.restore(backup, true);
    fetch(&mut stage, read);
    assert!(is_barred(&stage));
}
