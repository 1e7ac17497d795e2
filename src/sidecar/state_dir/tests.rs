//! Tests for each reason to use or to ignore the saved state, and for folders and files that are damaged or misused.

use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::process::Command;

use bellwether_election::{Held, Participation};
use bellwether_store::ElectionName;
use bellwether_store_etcd::{ConfiguredEtcd, EtcdConfig};
use bellwether_types::ids::{ClusterId, Epoch, Identity, LeaseId, Revision, Term};
use bellwether_types::time::Instant;
use bellwether_types::timings::{Timings, TimingsRequest};
use tempfile::TempDir;

use super::decision::{Difference, IgnoreReason, ReleaseReason};
use super::*;

const TTL: Duration = Duration::from_secs(15);
const VALIDITY: Duration = Duration::from_secs(1);

fn election() -> ElectionConfig {
    let name = ElectionName { namespace: "default".into(), name: "web".into() };
    let key = "/bellwether/default/web".parse().expect("the key is valid");
    let etcd = EtcdConfig { endpoints: Vec::new(), tls: None, auth: None };
    ElectionConfig {
        store: Arc::new(ConfiguredEtcd::new(name, key, etcd)),
        identity: Identity::new("web-0"),
        epoch: Epoch(2),
        pod_revision: None,
        part: Participation::Candidate,
        timings: timings(TTL),
    }
}

fn timings(lease_ttl: Duration) -> Timings {
    let request =
        TimingsRequest { lease_ttl: Some(lease_ttl), answer_validity: Some(VALIDITY), ..TimingsRequest::default() };
    Timings::new(request).expect("the timings are valid")
}

fn saved_state(sent: Instant) -> SavedState {
    let term = Term { epoch: Epoch(2), token: Revision(48) };
    // These numbers are too large for a floating-point number to hold exactly.
    SavedState {
        held: Held::EtcdLease { cluster: ClusterId(u64::MAX - 1), lease: LeaseId(i64::MAX - 1), other_lease: None },
        ttl: TTL,
        term,
        sent,
        validity: VALIDITY,
        is_for_release: false,
    }
}

fn folder() -> TempDir {
    tempfile::tempdir().expect("a folder for a test")
}

async fn open(folder: &Path) -> StateDir {
    StateDir::open(folder, &election(), Duration::ZERO).await.expect("the folder is free")
}

/// A folder whose last process began `began_ago` ago, and sent its last renewal `sent_ago` ago.
async fn left_behind(began_ago: Duration, sent_ago: Duration) -> TempDir {
    let there = folder();
    let mut dir = open(there.path()).await;
    let now = clock::now().boot;
    dir.process.began = now.before(began_ago);
    dir.save(saved_state(now.before(sent_ago)));
    dir.finish().await;
    there
}

/// The folder of a process that lived longer than its lease and sent its last renewal a second ago.
async fn long_lived() -> TempDir {
    left_behind(Duration::from_mins(1), Duration::from_secs(1)).await
}

fn state_file(there: &TempDir) -> PathBuf {
    there.path().join(folder::STATE_FILE)
}

fn is_resumed(recovery: &Recovery) -> bool {
    matches!(recovery, Recovery::Resume(state) if *state == self::saved_state(state.sent))
}

/// What a process inherits from the folder after this change of its settings.
async fn inherited_by(there: &TempDir, change: impl FnOnce(&mut ElectionConfig)) -> Recovery {
    let mut me = election();
    change(&mut me);
    StateDir::open(there.path(), &me, Duration::ZERO).await.expect("the folder is free").inherit()
}

/// The verdict on the saved state, with its reason, after this change of the process.
async fn verdict(there: &TempDir, change: impl FnOnce(&mut CurrentProcess)) -> ResumeDecision {
    let mut dir = open(there.path()).await;
    change(&mut dir.process);
    let bytes = dir.folder.read(STATE_FILE).expect("the file can be read").expect("the file exists");
    dir.process.judge(&SavedTerm::parse(&bytes).expect("the saved term is valid"))
}

#[tokio::test]
async fn the_state_of_a_long_lived_process_is_resumed_exactly() {
    let there = long_lived().await;
    assert!(is_resumed(&inherited_by(&there, |_| {}).await));
}

#[tokio::test]
async fn the_state_of_a_move_names_both_leases_and_is_not_resumed() {
    let there = folder();
    let held = Held::EtcdLease { cluster: ClusterId(1), lease: LeaseId(2), other_lease: Some(LeaseId(i64::MAX)) };
    let state = SavedState { held, ..saved_state(clock::now().boot) };
    let dir = open(there.path()).await;
    dir.save(state.clone());
    dir.finish().await;
    assert_eq!(verdict(&there, |_| {}).await, ResumeDecision::Release(ReleaseReason::Move));
    assert_eq!(inherited_by(&there, |_| {}).await.saved_state(), Some(&state));
}

#[tokio::test]
async fn a_state_for_a_release_is_not_resumed() {
    let there = folder();
    let mut dir = open(there.path()).await;
    dir.process.began = clock::now().boot.before(TTL * 2);
    dir.save(SavedState { is_for_release: true, ..saved_state(clock::now().boot) });
    dir.finish().await;
    assert_eq!(verdict(&there, |_| {}).await, ResumeDecision::Release(ReleaseReason::Unconfirmed));
}

#[tokio::test]
async fn with_a_deputy_the_lock_of_a_stale_state_is_released() {
    let there = left_behind(TTL * 4, TTL * 2).await;
    assert_eq!(verdict(&there, |it| it.wants_deputy = true).await, ResumeDecision::Release(ReleaseReason::Stale));
}

#[tokio::test]
async fn an_empty_folder_has_no_saved_state() {
    assert_eq!(inherited_by(&folder(), |_| {}).await, Recovery::Nothing);
}

#[tokio::test]
async fn a_removed_state_is_not_resumed() {
    let there = long_lived().await;
    let dir = open(there.path()).await;
    dir.forget();
    dir.finish().await;
    assert_eq!(inherited_by(&there, |_| {}).await, Recovery::Nothing);
    assert!(!state_file(&there).exists());
}

#[tokio::test]
async fn a_lease_that_has_expired_is_stale() {
    let there = left_behind(Duration::from_mins(1), TTL).await;
    let verdict = verdict(&there, |_| {}).await;
    assert!(matches!(verdict, ResumeDecision::Ignore(IgnoreReason::Stale { ttl: TTL, .. })), "{verdict:?}");
    let there = left_behind(Duration::from_mins(1), TTL - Duration::from_secs(5)).await;
    assert!(is_resumed(&inherited_by(&there, |_| {}).await), "the lease has five seconds left");
}

#[tokio::test]
async fn a_state_with_another_origin_is_foreign() {
    type Change = fn(&mut StateOrigin);
    let changes: [(Change, Difference); 8] = [
        (|origin| origin.boot = "another".into(), Difference::Boot),
        (|origin| origin.lock.inode += 1, Difference::LockFile),
        (|origin| origin.lock.device += 1, Difference::LockFile),
        (|origin| origin.election = "default/api".into(), Difference::Election),
        (|origin| origin.store = Some("file".into()), Difference::Store),
        (|origin| origin.lock_key = "/other".into(), Difference::LockKey),
        (|origin| origin.identity = "web-1".into(), Difference::Identity),
        (|origin| origin.epoch = 3, Difference::Epoch),
    ];
    let there = long_lived().await;
    for (change, difference) in changes {
        let found = verdict(&there, |process| change(&mut process.origin)).await;
        assert_eq!(found, ResumeDecision::Ignore(IgnoreReason::Foreign(difference)));
    }
    assert_eq!(verdict(&there, |_| {}).await, ResumeDecision::Resume);
}

#[tokio::test]
async fn a_lease_shorter_than_is_asked_for_now_is_released_and_a_longer_one_is_resumed() {
    let there = long_lived().await;
    let wanted = TTL * 10;
    for there in [&there, &left_behind(TTL * 5, TTL * 2).await] {
        let found = verdict(there, |process| process.lease_ttl = wanted).await;
        assert_eq!(found, ResumeDecision::Release(ReleaseReason::OtherTtl { recorded: TTL, wanted }));
    }
    assert_eq!(verdict(&there, |process| process.lease_ttl = Duration::from_secs(2)).await, ResumeDecision::Resume);
}

#[tokio::test]
async fn a_long_lease_in_etcd_is_released_after_the_flag_was_lowered() {
    let (there, recorded) = (folder(), Duration::from_mins(5));
    let dir = open(there.path()).await;
    dir.save(SavedState { ttl: recorded, ..saved_state(clock::now().boot) });
    dir.finish().await;
    let found = verdict(&there, |_| {}).await;
    assert_eq!(found, ResumeDecision::Release(ReleaseReason::OtherTtl { recorded, wanted: TTL }));
}

#[tokio::test]
async fn a_state_from_the_future_is_damaged() {
    let there = long_lived().await;
    let found = verdict(&there, |process| process.began = process.began.before(Duration::from_secs(2))).await;
    assert!(matches!(found, ResumeDecision::Ignore(IgnoreReason::Damaged(_))), "{found:?}");
}

#[tokio::test]
async fn the_lock_of_a_short_lived_process_is_released_after_its_answers_expire() {
    let there = left_behind(TTL, Duration::from_millis(100)).await;
    let mut dir = open(there.path()).await;
    let recovery = dir.inherit();
    let Recovery::Release { not_before, .. } = recovery else { panic!("{recovery:?}") };
    assert_eq!(not_before, dir.process.began.after(VALIDITY));
}

#[tokio::test]
async fn a_process_that_dies_before_its_first_renewal_counts_as_short_lived() {
    let there = long_lived().await;
    assert!(is_resumed(&inherited_by(&there, |_| {}).await));
    let second = inherited_by(&there, |_| {}).await;
    assert!(matches!(second, Recovery::Release { .. }), "{second:?}");
    let third = inherited_by(&there, |_| {}).await;
    assert!(matches!(third, Recovery::Release { .. }), "{third:?}");
}

#[tokio::test]
async fn an_observer_releases_the_lock_with_any_ttl() {
    let there = long_lived().await;
    let recovery = inherited_by(&there, |me| {
        me.part = Participation::Observer;
        me.timings = timings(TTL * 2);
    });
    let recovery = recovery.await;
    assert!(matches!(recovery, Recovery::Release { .. }), "{recovery:?}");
}

#[tokio::test]
async fn a_release_waits_for_the_longest_answer_validity() {
    let long = Duration::from_secs(10);
    let there = folder();
    let mut dir = open(there.path()).await;
    dir.process.began = clock::now().boot.before(Duration::from_mins(1));
    dir.save(SavedState { validity: long, ..saved_state(clock::now().boot) });
    dir.finish().await;
    // The answers of the next process are valid for only a second. It dies after its first renewal.
    let mut dir = open(there.path()).await;
    let recovery = dir.inherit();
    assert!(matches!(&recovery, Recovery::Resume(state) if state.validity == long), "{recovery:?}");
    dir.save(saved_state(clock::now().boot));
    dir.finish().await;
    for _life in 0..2 {
        let mut dir = open(there.path()).await;
        let recovery = dir.inherit();
        let Recovery::Release { not_before, .. } = recovery else { panic!("{recovery:?}") };
        assert_eq!(not_before, dir.process.began.after(long));
    }
}

#[tokio::test]
async fn a_damaged_file_is_ignored_and_removed() {
    let there = long_lived().await;
    let good = fs::read(state_file(&there)).expect("the file exists");
    for length in 0..good.len() - 1 {
        assert!(SavedTerm::parse(&good[..length]).is_err(), "cut at {length}");
    }
    let text = String::from_utf8(good).expect("JSON");
    for (what, with) in [
        ("\"version\":1", "\"version\":2"),
        ("\"version\":1,", ""),
        ("\"lease\":9223372036854775806", "\"lease\":0"),
        ("\"lease\":9223372036854775806", "\"lease\":9223372036854775808"),
        ("\"term\":48", "\"term\":-48"),
        ("\"term\":48", "\"term\":\"48\""),
        ("\"lease_ttl_ns\":15000000000", "\"lease_ttl_ns\":0"),
        ("\"lease_ttl_ns\":15000000000", "\"lease_ttl_ns\":15000000000000"),
        ("\"boot\":", "\"boots\":"),
        ("\"sent_ns\":", "\"sent_ns\":-"),
    ] {
        assert!(text.contains(what), "{text}");
        fs::write(state_file(&there), text.replace(what, with)).expect("the file can be written");
        assert_eq!(inherited_by(&there, |_| {}).await, Recovery::Nothing, "{with}");
        assert!(!state_file(&there).exists(), "an invalid file is removed, so that it is reported only once");
    }
}

#[tokio::test]
async fn a_file_that_this_program_cannot_have_written_is_ignored_unread() {
    type Make = fn(&Path, &Path);
    let makes: [Make; 5] = [
        |file, good| symlink(good, file).expect("a link can be created"),
        |file, _| fs::create_dir(file).expect("a folder can be created"),
        |file, _| nix::unistd::mkfifo(file, nix::sys::stat::Mode::S_IRWXU).expect("a pipe can be created"),
        |file, good| {
            fs::copy(good, file).expect("the file can be copied");
            fs::set_permissions(file, fs::Permissions::from_mode(0o666)).expect("this process created the file");
        },
        |file, _| fs::write(file, vec![b' '; 1 << 20]).expect("the file can be written"),
    ];
    for make in makes {
        let there = long_lived().await;
        let good = there.path().join("good");
        fs::rename(state_file(&there), &good).expect("the file exists");
        make(&state_file(&there), &good);
        assert_eq!(inherited_by(&there, |_| {}).await, Recovery::Nothing);
        assert!(good.exists(), "the target of a link is not removed");
    }
}

#[tokio::test]
async fn writing_follows_no_link_and_leaves_a_file_for_this_user_alone() {
    let there = folder();
    let elsewhere = there.path().join("elsewhere");
    fs::write(&elsewhere, "untouched").expect("the file can be written");
    for name in [folder::STATE_FILE, "state.json.new"] {
        symlink(&elsewhere, there.path().join(name)).expect("a link can be created");
    }
    let dir = open(there.path()).await;
    dir.save(saved_state(clock::now().boot));
    dir.finish().await;
    assert_eq!(fs::read_to_string(&elsewhere).expect("the file exists"), "untouched");
    let about = fs::symlink_metadata(state_file(&there)).expect("the file exists");
    assert!(about.is_file());
    assert_eq!(about.permissions().mode() & 0o777, 0o600);
}

#[tokio::test]
async fn a_lock_file_that_is_a_link_is_refused() {
    let there = folder();
    symlink("elsewhere", there.path().join(folder::LOCK_FILE)).expect("a link can be created");
    let refused = StateDir::open(there.path(), &election(), Duration::ZERO).await;
    assert!(matches!(refused, Err(StateDirError::NotWritable { .. })), "{refused:?}");
    assert!(!there.path().join("elsewhere").exists());
}

#[tokio::test]
async fn the_newest_state_is_saved() {
    let there = folder();
    let dir = open(there.path()).await;
    let first = clock::now().boot.before(Duration::from_secs(5));
    for nanos in 0..1000 {
        dir.save(saved_state(first.after(Duration::from_nanos(nanos))));
    }
    dir.finish().await;
    let left =
        SavedTerm::parse(&fs::read(state_file(&there)).expect("the file exists")).expect("the saved term is valid");
    assert_eq!(left.state.sent, first.after(Duration::from_nanos(999)));
}

/// A folder has the name of the temporary file, so no write can succeed.
#[tokio::test]
async fn a_write_that_fails_leaves_the_file_as_it_was_and_the_next_one_that_works_counts() {
    let there = long_lived().await;
    let in_the_way = there.path().join("state.json.new");
    fs::create_dir(&in_the_way).expect("a folder can be created");
    let before = fs::read(state_file(&there)).expect("the file exists");
    let mut dir = open(there.path()).await;
    assert!(is_resumed(&dir.inherit()), "a term can be resumed although its state cannot be saved");
    dir.save(saved_state(clock::now().boot));
    tokio::time::sleep(Duration::from_millis(20)).await;
    assert_eq!(fs::read(state_file(&there)).expect("the file exists"), before);
    fs::remove_dir(&in_the_way).expect("the folder is empty");
    dir.save(saved_state(clock::now().boot));
    dir.finish().await;
    assert_ne!(fs::read(state_file(&there)).expect("the file exists"), before);
}

#[tokio::test]
async fn a_folder_that_is_held_is_refused_after_a_second_and_the_stop_time() {
    let there = folder();
    let held = open(there.path()).await;
    let stop_time = Duration::from_millis(300);
    let begin = clock::now().boot;
    let refused = StateDir::open(there.path(), &election(), stop_time).await;
    assert!(matches!(refused, Err(StateDirError::Held(_))), "{refused:?}");
    assert!(clock::now().boot.since(begin) >= LOCK_TIMEOUT + stop_time);
    drop(held);
    open(there.path()).await;
}

#[tokio::test]
async fn a_folder_that_becomes_free_in_time_is_taken() {
    let there = folder();
    let held = open(there.path()).await;
    let me = election();
    let (next, ()) = tokio::join!(StateDir::open(there.path(), &me, Duration::from_secs(30)), async {
        tokio::time::sleep(Duration::from_millis(50)).await;
        drop(held);
    });
    next.expect("the folder is free now");
}

/// The guardian of a killed process still has a copy of the descriptor. A command that the process started has none.
#[tokio::test]
async fn the_folder_is_held_until_the_last_copy_of_its_descriptor_is_closed_and_commands_get_none() {
    let there = folder();
    let dir = open(there.path()).await;
    let guardian = dir.try_clone_lock().expect("the descriptor can be copied");
    let mut command = Command::new("sleep").arg("60").spawn().expect("sleep can be started");
    let number = guardian.as_raw_fd();
    drop(dir);
    let refused = StateDir::open(there.path(), &election(), Duration::ZERO).await;
    assert!(matches!(refused, Err(StateDirError::Held(_))), "{refused:?}");
    drop(guardian);
    let free = StateDir::open(there.path(), &election(), Duration::ZERO).await;
    command.kill().expect("the command is running");
    command.wait().expect("this process started the command");
    free.unwrap_or_else(|error| panic!("a command has inherited descriptor {number}: {error}"));
}

#[tokio::test]
async fn a_replaced_lock_file_makes_the_old_state_foreign() {
    let there = long_lived().await;
    let old = open(there.path()).await;
    fs::remove_file(there.path().join(folder::LOCK_FILE)).expect("the file exists");
    let recovery = inherited_by(&there, |_| {}).await;
    assert_eq!(recovery, Recovery::Nothing);
    drop(old);
}

#[tokio::test]
async fn a_missing_folder_is_made_for_this_user_alone_and_its_parents_are_not() {
    let there = folder();
    let path = there.path().join("state");
    open(&path).await;
    assert_eq!(fs::metadata(&path).expect("the folder was created").permissions().mode() & 0o777, 0o700);
    let refused = StateDir::open(&there.path().join("not/there"), &election(), Duration::ZERO).await;
    assert!(matches!(refused, Err(StateDirError::NoParent(_))), "{refused:?}");
}

#[tokio::test]
async fn a_path_that_is_not_a_folder_is_refused() {
    let there = folder();
    let file = there.path().join("file");
    fs::write(&file, "").expect("the file can be written");
    for path in [file.clone(), file.join("below")] {
        let refused = StateDir::open(&path, &election(), Duration::ZERO).await;
        assert!(matches!(refused, Err(StateDirError::NotAFolder(_))), "{refused:?}");
    }
}
