use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::SystemTime;

use bellwether_locks::{Claim, Claimant, LockName, Purpose, SessionId, SessionRecord, Slot, WAITERS_MAX};
use bellwether_types::ids::{Epoch, Identity, Revision, Server};
use bellwether_types::records::{Stored, Version};
use bellwether_types::time::WallTime;
use futures_util::StreamExt as _;
use tempfile::TempDir;

use super::*;
use crate::names::draft_of;

/// Only a failing test waits this long.
const PATIENCE: Duration = Duration::from_secs(60);
const ID: SessionId = SessionId(1);

fn process(folder: &Path, user: ClaimsUser) -> FileClaims {
    FileClaims::new(Arc::new(Location::given(folder.into(), crate::names::tests::names("shop", "web"))), user)
}

/// A sidecar, and the open folder of its locks.
fn start() -> (TempDir, FileClaims, RecordFolders<'static>) {
    let tmp = tempfile::tempdir().unwrap();
    let claims = process(tmp.path(), ClaimsUser::Sidecar);
    let folder = open_or_create(&RecordFolders(claims.files.location.open().unwrap()), "shop.web.locks").unwrap();
    (tmp, claims, RecordFolders(folder))
}

fn slot(name: &str) -> Slot {
    Slot { name: LockName::parse(name).unwrap(), index: 0 }
}

fn by() -> Claimant {
    Claimant {
        session: ID,
        identity: Identity::new("one"),
        epoch: Epoch(0),
        lease: None,
        since: WallTime::from_unix_nanos(5),
        purpose: Purpose::Lock,
        process: None,
        from_line: false,
    }
}

fn entries_of(folder: &Path) -> Vec<String> {
    let mut all: Vec<_> =
        fs::read_dir(folder).unwrap().map(|it| it.unwrap().file_name().into_string().unwrap()).collect();
    all.sort();
    all
}

impl FileClaims {
    fn answer(&self, operation: &WithPeers) -> Answer {
        self.files.carry_out(operation).unwrap()
    }

    fn claim(&self, name: &str) -> Option<Version> {
        let Answer::Claimed(version, _) = self.answer(&Operation::Claim(slot(name), by())) else { return None };
        Some(version)
    }

    fn release(&self, name: &str, version: &Version) -> bool {
        self.answer(&Operation::Release(slot(name), version.clone())) != Answer::Conflict
    }

    fn read(&self, name: &str) -> Option<Stored<Claim>> {
        let read = self.answer(&Operation::Read { name: slot(name).name, slots: 0..1, waits: false, holds: false });
        let Answer::Claims(mut claims) = read else { panic!("{read:?}") };
        claims.pop().map(|(_, claim)| claim)
    }

    fn open(&self) -> Version {
        let record =
            SessionRecord { identity: by().identity, lease: PATIENCE, renewed: by().since, age: None, has_gone: false };
        let Answer::Written(version) = self.answer(&Operation::OpenSession(ID, record)) else { panic!("it exists") };
        version
    }

    fn sessions(&self) -> Vec<SessionRecord> {
        let Answer::Sessions(all) = self.answer(&Operation::Peer(ListSessions)) else { panic!("no sessions") };
        all.into_iter().map(|(_, session)| session.content).collect()
    }
}

#[test]
fn the_names_are_stable() {
    let (_tmp, claims, records) = start();
    let (session, claim) = (claims.open(), claims.claim("a").unwrap());
    let (path, of_a) = (records.0.path(), "ca978112ca1bbdcafac231b39a23dc4d.0");
    assert_eq!(entries_of(path), ["0000000000000001.session", of_a, "keep", "term"]);
    assert_eq!(entries_of(&path.join(of_a)), [format!("{}.{}", claim.uid.0, claim.number.0)]);
    assert_eq!(entries_of(&path.join("term")), [claim.number.0.to_string()]);
    assert_eq!(entries::file(&session), format!("{:016x}_5.1", claims.files.process));
}

#[test]
fn a_claim_that_is_frozen_before_its_token_holds_the_slot_until_it_is_released() {
    let (_tmp, other, records) = start();
    let pending = names::take(&records, &slot("a"), &by()).unwrap().unwrap();
    let token = names::next_token(&records).unwrap();
    assert_eq!(other.claim("a"), None);
    assert!(other.release("a", &other.read("a").unwrap().version));
    let later = other.claim("a").unwrap();
    assert_eq!(names::give_token(&records, &slot("a"), &pending, token), Ok(Answer::Conflict));
    assert_eq!(other.read("a").unwrap().version, later);
}

#[test]
fn a_release_that_is_frozen_blocks_nobody_and_deletes_no_later_claim() {
    let (_tmp, other, records) = start();
    let (first, entry) = (other.claim("a").unwrap(), entries::claim(&slot("a")));
    let opened = records.open(&entry).unwrap().unwrap();
    assert_eq!(opened.remove(&entries::file(&first)), Ok(true));
    let later = other.claim("a").unwrap();
    assert_eq!(opened.remove(&entries::file(&first)), Ok(false));
    assert!(records.0.remove_folder(&entry, &entries::file(&first)).is_ok());
    assert_eq!(other.read("a").unwrap().version, later);
}

#[test]
fn lists_remove_leftovers_and_a_frozen_process_cannot_use_its_swept_draft() {
    let (tmp, other, records) = start();
    let (parent, entry) = (RecordFolders(other.files.location.open().unwrap()), entries::claim(&slot("a")));
    let (old, young, of_parent) = (draft_of(&entry), draft_of(&entry), draft_of("shop.web.locks"));
    for (folder, draft) in [(&records, &old), (&records, &young), (&parent, &of_parent)] {
        folder.prepare(draft, "x.0", b"{}").unwrap();
        if *draft != young {
            File::open(folder.0.path().join(draft)).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
        }
    }
    for empty in [entries::claim(&slot("b")), entries::session(ID)] {
        records.0.create_folder(&empty).unwrap();
    }
    drop(life::show(&records.0, &entries::sign_of_life(7)).unwrap());
    let list = |claims: &FileClaims| (claims.sessions(), claims.answer(&Operation::ListClaims(Vec::new())));
    list(&process(tmp.path(), ClaimsUser::Reader));
    assert_eq!(entries_of(records.0.path()).len(), 6);
    assert_eq!(list(&other), (Vec::new(), Answer::Claims(Vec::new())));
    assert_eq!(entries_of(records.0.path()), [young, "keep".into()]);
    assert_eq!(entries_of(tmp.path()), ["shop.web.locks"]);
    assert_eq!(records.place(&old, &entry), Err(Fault::Disturbed));
}

#[test]
fn threads_that_race_hold_one_after_the_other_with_growing_tokens() {
    let (tmp, _, records) = start();
    // The counter is ahead of the clock, so the clock cannot hide a lost step.
    records.create(entries::COUNTER, &(1_i64 << 52).to_string(), b"").unwrap();
    let states = [(); 2].map(|()| (AtomicBool::new(false), AtomicI64::new(0)));
    let race = |name: &str, (is_held, last): &(AtomicBool, AtomicI64)| {
        let claims = process(tmp.path(), ClaimsUser::Sidecar);
        for version in std::iter::repeat_with(|| claims.claim(name)).flatten().take(50) {
            assert!(!is_held.swap(true, Ordering::SeqCst), "two holders");
            assert!(last.swap(version.number.0, Ordering::SeqCst) < version.number.0);
            claims.answer(&Operation::ListClaims(Vec::new()));
            is_held.store(false, Ordering::SeqCst);
            assert!(claims.release(name, &version));
        }
    };
    std::thread::scope(|threads| {
        for (name, state) in ["a", "b"].into_iter().zip(&states).cycle().take(6) {
            threads.spawn(move || race(name, state));
        }
    });
    assert_eq!(names::next_token(&records), Ok(Revision((1 << 52) + 301)));
    assert_eq!(entries_of(records.0.path()), ["keep", "term"]);
}

#[test]
fn blank_files_can_be_ended() {
    let (_tmp, claims, records) = start();
    let (session, a, b) = (claims.open(), claims.claim("a").unwrap(), claims.claim("b").unwrap());
    for (entry, version) in
        [(entries::session(ID), &session), (entries::claim(&slot("a")), &a), (entries::claim(&slot("b")), &b)]
    {
        fs::write(records.0.path().join(entry).join(entries::file(version)), [0; 9]).unwrap();
    }
    let blank = claims.read("a").unwrap();
    assert_eq!(claims.answer(&Operation::Peer(ReadSession(blank.content.by.session))), Answer::Sessions(Vec::new()));
    assert!(claims.release("a", &blank.version) && claims.sessions().len() == 1);
    assert_ne!(claims.answer(&Operation::EndSession(ID, session)), Answer::Conflict);
    claims.answer(&Operation::ListClaims(Vec::new()));
    assert_eq!(entries_of(records.0.path()), ["keep", "term"]);
}

#[test]
fn a_lost_claim_is_not_remembered() {
    let (tmp, winner, _records) = start();
    let loser = process(tmp.path(), ClaimsUser::Sidecar);
    assert!(winner.claim("a").is_some() && loser.claim("a").is_none());
    assert_eq!([winner, loser].map(|it| it.files.own.count()), [1, 0]);
}

#[test]
fn a_released_claim_that_a_restore_has_brought_back_is_listed() {
    let (_tmp, claims, records) = start();
    let version = claims.claim("a").unwrap();
    let (entry, file) = (entries::claim(&slot("a")), entries::file(&version));
    let backup = fs::read(records.0.path().join(&entry).join(&file)).unwrap();
    assert!(claims.release("a", &version));
    assert_eq!(claims.answer(&Operation::ListOwn(ID)), Answer::Slots(Vec::new()));
    assert!(records.create(&entry, &file, &backup).unwrap());
    assert_eq!(claims.answer(&Operation::ListOwn(ID)), Answer::Slots(vec![slot("a")]));
}

#[test]
fn folders_get_the_rights_of_their_parent_and_links_are_refused() {
    let tmp = tempfile::tempdir().unwrap();
    fs::set_permissions(tmp.path(), Permissions::from_mode(0o2770)).unwrap();
    let (claims, locks) = (process(tmp.path(), ClaimsUser::Sidecar), tmp.path().join("shop.web.locks"));
    claims.claim("a").unwrap();
    for folder in ["", "term", &entries::claim(&slot("a"))] {
        assert_eq!(locks.join(folder).metadata().unwrap().mode() & 0o7777, 0o2770);
    }
    symlink(entries::claim(&slot("a")), locks.join(entries::claim(&slot("b")))).unwrap();
    let read = Operation::Read { name: slot("b").name, slots: 0..1, waits: false, holds: false };
    for operation in [Operation::Claim(slot("b"), by()), read] {
        assert!(matches!(claims.files.carry_out(&operation), Err(Fault::Foreign(_))));
    }
    assert_eq!(claims.answer(&Operation::ListOwn(ID)), Answer::Slots(vec![slot("a")]));
}

#[tokio::test]
async fn a_removed_folder_ends_the_watch_and_tokens_still_grow() {
    let tmp = tempfile::tempdir().unwrap();
    let folder = tmp.path().join("locks");
    let (claims, reader) = (process(&folder, ClaimsUser::Sidecar), process(&folder, ClaimsUser::Reader));
    let (first, mut watch) = (claims.claim("a").unwrap(), claims.watch());
    assert_eq!(watch.next().await, Some(WatchReport::Began));
    fs::remove_dir_all(&folder).unwrap();
    assert_eq!(tokio::time::timeout(PATIENCE, watch.next()).await, Ok(None));
    assert!(!claims.release("a", &first) && reader.read("a").is_none() && reader.sessions().is_empty());
    assert!(!folder.exists());
    assert!(claims.claim("a").unwrap().number > first.number);
    assert_eq!(claims.watch().next().await, Some(WatchReport::Began));
}

#[tokio::test]
async fn a_command_has_gone_when_its_guardian_has_ended_too() {
    let (tmp, sidecar, records) = start();
    let command = process(tmp.path(), ClaimsUser::Command);
    let session = command.open();
    let (guardian, mut watch) = (command.sign_of_life().unwrap().try_clone_to_owned().unwrap(), sidecar.watch());
    assert_eq!(watch.next().await, Some(WatchReport::Began));
    drop(command);
    assert!(!sidecar.sessions()[0].has_gone);
    drop(guardian);
    // Another test's child can hold a copy of the file for a moment.
    while tokio::time::timeout(PATIENCE, watch.next()).await.unwrap().is_some() && !sidecar.sessions()[0].has_gone {}
    assert!(sidecar.sessions()[0].has_gone);
    sidecar.answer(&Operation::EndSession(ID, session));
    assert_eq!(entries_of(records.0.path()), ["keep"]);
    process(tmp.path(), ClaimsUser::Sidecar).open();
    assert!(!sidecar.sessions()[0].has_gone);
}

#[tokio::test]
async fn waiters_read_again_when_the_watch_forgets_their_names() {
    let (_tmp, claims, _) = start();
    let mut watch = claims.watch();
    assert_eq!(watch.next().await, Some(WatchReport::Began));
    for number in 0..=2 * WAITERS_MAX {
        let operation =
            Operation::Read { name: slot(&number.to_string()).name, slots: 0..1, waits: true, holds: false };
        claims.call(Call { subject: Subject::Upkeep, server: Server::ONLY, operation }, PATIENCE).await.unwrap();
    }
    assert_eq!(tokio::time::timeout(PATIENCE, watch.next()).await, Ok(Some(WatchReport::Began)));
}
