//! When `bellwether force-release` may release a lock.

use std::time::Duration;

use bellwether_election::etcd::LockKey;
use bellwether_election::{
    BlockingLock, ForcedWrite, Holder, RecordCreation, RecordKind, RenewalWatch, SharedRecord, WatchVerdict,
};
use bellwether_types::ids::{Identity, LeaseId, Revision, Server, Uid};
use bellwether_types::time::{ClockReading, Instant, WallTime};

const RESTARTED: Server = Server { started: WallTime::from_unix_nanos(1), ..Server::ONLY };

/// Reads once a second, with a renewal interval of 10 s. Returns the second of the verdict, and the verdict.
fn watch(read: impl Fn(u64) -> Option<BlockingLock>) -> (u64, WatchVerdict) {
    let mut watch = RenewalWatch::new(read(0).expect("the lock is held"), Duration::from_secs(10));
    let judge = |second| {
        let now =
            ClockReading { boot: Instant::from_nanos(second * 1_000_000_000), wall: WallTime::from_unix_nanos(9) };
        (second, watch.judge(now.boot, now, read(second).as_ref()))
    };
    (0..60).map(judge).find(|(_, verdict)| !matches!(verdict, WatchVerdict::Wait(_))).expect("the watch ends")
}

fn key_with_ttl(seconds: u64) -> Option<BlockingLock> {
    let (holder, token) = (Identity::new("a"), Revision(7));
    let lock = LockKey { holder, lease: Some(LeaseId(1)), create_revision: token, mod_revision: token };
    BlockingLock::of_keys(&lock, None, Duration::from_secs(seconds))
}

fn row(server: Server, change: impl FnOnce(&mut SharedRecord)) -> Option<BlockingLock> {
    let creation = RecordCreation { server: Server::ONLY, duration: Duration::from_secs(300) };
    let mut record = creation.record(Uid("row".into()), Revision(0));
    record.spec.holder = Some(Holder::new("a"));
    change(&mut record);
    BlockingLock::of_record(&record, server, RecordKind::Replicated)
}

#[test]
fn in_etcd_the_ttl_must_fall_for_the_whole_watch() {
    assert!(matches!(watch(|second| key_with_ttl(299 - second)), (16, WatchVerdict::Release(_))));
    assert_eq!(watch(|second| key_with_ttl(299 - second % 14)), (14, WatchVerdict::Renewed));
    assert_eq!(watch(|_| key_with_ttl(299)).1, WatchVerdict::Renewed);
}

#[test]
fn a_lease_that_is_about_to_be_revoked_does_not_count_as_renewed() {
    assert_eq!(watch(|second| key_with_ttl(0).filter(|_| second < 4)), (4, WatchVerdict::Changed));
}

#[test]
fn writes_of_standbys_are_no_renewals_and_the_release_replaces_the_last_one() {
    let verdict = watch(|second| row(Server::ONLY, |it| it.version = Revision(second.cast_signed())));
    let (15, WatchVerdict::Release(ForcedWrite::Record(write))) = verdict else { panic!("{verdict:?}") };
    assert_eq!((write.version, write.spec.holder), (Revision(15), None));
}

#[test]
fn a_renewal_a_new_term_or_a_new_server_ends_the_watch_of_a_record() {
    let late = |second| (second == 15).then_some(WallTime::from_unix_nanos(1));
    assert_eq!(watch(|second| row(Server::ONLY, |it| it.spec.renewed = late(second))).1, WatchVerdict::Renewed);
    assert_eq!(watch(|second| row(Server::ONLY, |it| it.spec.acquired = late(second))).1, WatchVerdict::Changed);
    assert_eq!(watch(|second| row(late(second).map_or(Server::ONLY, |_| RESTARTED), |_| {})).1, WatchVerdict::Changed);
}

#[test]
fn a_released_row_is_written_again_only_if_an_earlier_server_wrote_it() {
    assert_eq!(row(Server::ONLY, |it| it.spec.holder = None), None);
    let (_, verdict) = watch(|_| row(RESTARTED, |it| it.spec.holder = None));
    assert!(matches!(verdict, WatchVerdict::Release(ForcedWrite::Record(write)) if write.server == RESTARTED));
}

#[test]
fn a_row_that_may_be_lost_is_created_only_if_it_stays_missing_on_the_same_server() {
    let missing = Some(BlockingLock::Missing(RESTARTED));
    assert!(matches!(watch(|_| missing.clone()), (15, WatchVerdict::Release(ForcedWrite::Creation(_)))));
    for later in [row(RESTARTED, |_| {}), Some(BlockingLock::Missing(Server::ONLY))] {
        assert_eq!(watch(|second| if second < 15 { missing.clone() } else { later.clone() }).1, WatchVerdict::Changed);
    }
}
