//! Opens the samples of stored data in `samples/` with today's decoders.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use anyhow::{Context as _, Error, Result};
use bellwether::sidecar::state_dir::{FileId, SavedTerm, StateOrigin};
use bellwether_election::etcd::{CandidateRecord, LockKey};
use bellwether_election::{
    HeartbeatKey, Held, Holder, LeaseChange, NamedDeputy, NotedStandby, NotedSuccessor, NotedTerm, Peer, Readiness,
    RecordNote, RecordSpec, SavedState,
};
use bellwether_jobs::{CommandHash, JobInterval, JobRecord, KeepAlive, Neighbours, Report, RunId, RunState, Trouble};
use bellwether_locks::{
    Claimant, Mark, MemberState, Note, Process, Purpose, Raise, ServerRecord, SessionId, SessionRecord,
};
use bellwether_store::formats::{claim, epoch, job};
use bellwether_types::ids::{
    Address, ClusterId, DeputyId, Epoch, Identity, LeaseId, MachineId, Nonce, PodRevision, Priority, Protocol,
    Revision, Server, Term, Uid,
};
use bellwether_types::time::{Instant, WallTime};

const HOLDER: &str = "web-0_00000000deadbeef";
const EPOCH: Epoch = Epoch(3);
const TERM: Revision = Revision(48_213);
const TERM_OF_RECORD: Revision = Revision(1_800_000_000_000);
const TTL: Duration = Duration::from_secs(15);
const SECOND: Duration = Duration::from_secs(1);
const DAY: i64 = 86_400;

/// The samples that have not been opened yet, by their file names.
struct Samples(BTreeMap<String, Vec<u8>>);

impl Samples {
    fn take(&mut self, name: &str) -> Result<Vec<u8>> {
        self.0.remove(&format!("{name}.json")).with_context(|| format!("the sample {name} is missing"))
    }

    fn json<T: serde::de::DeserializeOwned>(&mut self, name: &str) -> Result<T> {
        Ok(serde_json::from_slice(&self.take(name)?)?)
    }
}

#[test]
fn every_sample_opens_with_the_values_that_were_stored() -> Result<()> {
    let mut samples = Samples(BTreeMap::new());
    for entry in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/formats/samples"))? {
        let entry = entry?;
        samples.0.insert(entry.file_name().to_string_lossy().into_owned(), fs::read(entry.path())?);
    }
    for open in [keys_in_etcd, records, jobs, claims, server_rows, state_files] {
        open(&mut samples)?;
    }
    assert!(samples.0.is_empty(), "these samples were not opened: {:?}", samples.0.keys());
    Ok(())
}

/// Counts from 2027-01-15T08:00:00Z.
fn at(seconds: i64) -> WallTime {
    WallTime::from_unix_nanos((1_800_000_000 + seconds) * 1_000_000_000)
}

fn web(number: u8) -> Identity {
    Identity::new(&format!("web-{number}"))
}

fn ports_and_deputy() -> (Option<Address>, Option<Peer>, Option<NamedDeputy>) {
    let key = HeartbeatKey([0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15]);
    (
        Some(Address::new("10.1.0.7:4042", Protocol::Http)),
        Some(Peer { address: "10.1.0.7:4043".into(), key, machine: MachineId(0xaa) }),
        Some(NamedDeputy { id: DeputyId(u64::MAX), identity: web(1), machine: MachineId(0xbb), lacks_store: true }),
    )
}

fn keys_in_etcd(samples: &mut Samples) -> Result<()> {
    let first = CandidateRecord {
        leading_since: Some(at(0)),
        nonce: Some(Nonce(0xfedc_ba98_7654_3210)),
        ..CandidateRecord::new(EPOCH, WallTime::from_unix_nanos(1_700_000_000_123_456_789))
    };
    let (address, peer, deputy) = ports_and_deputy();
    let full = CandidateRecord {
        pod_revision: Some(PodRevision::new("7d9f")),
        priority: Priority(7),
        readiness: Readiness::OfJob,
        has_worker: true,
        keepalive_interval: Some(SECOND * 10),
        address,
        peer,
        deputy,
        invited: Some(false),
        ..first
    };
    for (name, expected) in [("candidate-82a7c03", first), ("candidate-4c098b9", full)] {
        assert_eq!(bellwether_store_etcd::parse_record(&samples.take(name)?), Some(expected), "{name}");
    }
    for (name, mod_revision, successor) in
        [("announced-82a7c03", TERM, None), ("announced-055d90e", Revision(48_300), Some(web(1)))]
    {
        let lock = LockKey { holder: web(0), lease: None, create_revision: TERM, mod_revision };
        assert_eq!(
            bellwether_store_etcd::read_announcement(&samples.take(name)?, None),
            Some((lock, successor)),
            "{name}"
        );
    }
    assert_eq!(bellwether_store_etcd::parse_reset_mark(&samples.take("reset-1fae758")?), Some(EPOCH));
    assert_eq!(bellwether_store_etcd::parse_held_ttl(&samples.take("held-055d90e")?), Some(TTL));
    Ok(())
}

/// The election's record, in a Lease, a file and a row.
fn records(samples: &mut Samples) -> Result<()> {
    let spec = RecordSpec {
        holder: Some(Holder::new(HOLDER)),
        duration: Some(TTL),
        acquired: Some(at(0)),
        renewed: Some(at(5)),
        transitions: 4,
        is_coordinated: false,
    };
    let term = NotedTerm::new(Holder::new(HOLDER), EPOCH, TERM_OF_RECORD);
    let standby = NotedStandby::new(web(1), Some(PodRevision::new("7d9f")));
    let first = RecordNote { term: Some(term.clone()), standbys: vec![standby.clone()], ..RecordNote::default() };
    let (address, peer, deputy) = ports_and_deputy();
    let full = RecordNote {
        term: Some(NotedTerm {
            acquired: Some(at(0)),
            lease: Some(TTL),
            priority: Some(Priority(7)),
            readiness: Readiness::Ready,
            keepalive_interval: Some(SECOND * 10),
            address,
            peer,
            deputy,
            ..term
        }),
        standbys: vec![NotedStandby {
            priority: Priority(5),
            readiness: Readiness::OfJob,
            has_worker: true,
            nonce: Some(Nonce(0xcd)),
            ..standby
        }],
        successor: Some(NotedSuccessor { identity: web(1), has_accepted: true }),
        lease_change: None,
    };
    for ([in_lease, in_file, in_row], note) in [
        (["lease-75e2f1f", "file-1fae758", "row-1fae758"], first),
        (["lease-4c098b9", "file-4c098b9", "row-4c098b9"], full),
    ] {
        let term = note.term.clone().map(|term| NotedTerm { answer_validity: Some(SECOND), ..term });
        let of_file = RecordNote { term, ..note.clone() };
        let lease_change = Some(LeaseChange { shortest: SECOND * 5, longest: TTL, remaining: SECOND * 60 });
        let of_row = RecordNote { lease_change, ..note.clone() };
        for (name, read, expected) in [
            (in_lease, bellwether_store_lease::read_lease(&samples.json(in_lease)?).ok(), note),
            (in_file, bellwether_store_file::parse_record(&samples.take(in_file)?).ok(), of_file),
            (in_row, bellwether_store_postgres::read_record(&samples.json(in_row)?).ok(), of_row),
        ] {
            let read = read.map(|record| (record.version, record.spec, record.note));
            assert_eq!(read, Some((Revision(1_800_000_005_000), spec.clone(), expected)), "{name}");
        }
    }
    Ok(())
}

fn jobs(samples: &mut Samples) -> Result<()> {
    let run = RunId::parse("01890a5d-ac96-774b-bcce-b302099a8057").map_err(Error::msg)?;
    let taken = JobRecord {
        run,
        by: web(0),
        every: JobInterval::new(Duration::from_hours(24)).map_err(Error::msg)?,
        slot: at(0),
        taken_at: at(3),
        starts: 1,
        state: RunState::Taken,
        last_success: None,
        neighbours: None,
        program: None,
        command_hash: None,
        report: None,
    };
    let running = RunState::Running { keep_alive: KeepAlive::new(TTL, true).map_err(Error::msg)?, renewed_at: at(5) };
    let trouble = Some(Trouble::Failed(3));
    let full = JobRecord {
        state: RunState::Ended { exit_code: 3, at: at(5) },
        neighbours: Some(Neighbours { previous: at(-DAY), next: at(DAY) }),
        program: Some("report".into()),
        command_hash: Some(CommandHash::parse("a7").map_err(Error::msg)?),
        report: Some(Report {
            to: run,
            at: at(3),
            slot: at(-DAY),
            by: web(1),
            trouble,
            missed_after: None,
            up_to: at(0),
        }),
        ..taken.clone()
    };
    for (name, expected) in [
        ("job-75e2f1f", JobRecord { state: running, last_success: Some(at(-DAY)), ..taken.clone() }),
        ("job-lost-75e2f1f", JobRecord { state: RunState::Lost { at: at(5), take_over: true }, ..taken.clone() }),
        ("job-file-1fae758", taken),
        ("job-4c098b9", full),
    ] {
        assert_eq!(job::read_record(&samples.take(name)?), Ok(expected), "{name}");
    }
    Ok(())
}

/// The records of named locks and shards.
fn claims(samples: &mut Samples) -> Result<()> {
    let by = |lease, purpose| Claimant {
        session: SessionId(0xab),
        identity: web(0),
        epoch: EPOCH,
        lease,
        since: at(0),
        purpose,
        process: None,
        from_line: false,
    };
    let mark = Mark { process: 0xfedc_ba98_7654_3210, crashes: 2 };
    let note = Box::new(Note { member: Some(1), state: MemberState::Leaving, failing: [3, 5].into_iter().collect() });
    for (name, expected) in [
        ("claim-40be6a8", by(None, Purpose::Lock)),
        ("member-40be6a8", by(None, Purpose::Member { of: 12, mark: None })),
        ("shard-40be6a8", by(None, Purpose::Shard { member: 1 })),
        ("claim-055d90e", Claimant { process: Some(Process::new(42, "report")), ..by(Some(TTL), Purpose::Lock) }),
        ("member-055d90e", by(Some(TTL), Purpose::Member { of: 12, mark: Some(mark) })),
        ("note-055d90e", by(Some(TTL), Purpose::Note { of: 12, mark, note })),
        ("waiter-055d90e", by(Some(TTL), Purpose::Waiter { requests: 4 })),
    ] {
        let slot = claim::slot_of(expected.purpose.space(), "tenants", 2).context("the slot is valid")?;
        assert_eq!(claim::read_claim(&samples.take(name)?), Ok((slot, expected)), "{name}");
    }
    let escaped = String::from_utf8(samples.take("claim-latin1-40be6a8")?)?;
    let (_, claimant) = claim::read_claim(bellwether_store_postgres::Encoding::Other.decode(escaped).as_bytes())?;
    assert_eq!(claimant.identity.as_str(), "東-0");
    let session = SessionRecord { identity: web(0), lease: TTL, renewed: at(5), age: None, has_gone: false };
    assert_eq!(claim::read_session(&samples.take("session-40be6a8")?), Ok(session));
    assert_eq!(epoch::read_epoch(&samples.take("epoch-055d90e")?), Ok(EPOCH));
    Ok(())
}

fn server_rows(samples: &mut Samples) -> Result<()> {
    for (name, created, raise) in [
        ("server-row-40be6a8", Revision(0), None),
        ("server-row-055d90e", TERM_OF_RECORD, Some(Raise { from: SECOND * 5, remaining: SECOND * 60 })),
    ] {
        let expected = ServerRecord { open_on: Server { timeline: 2, started: at(-DAY) }, longest_lease: TTL, raise };
        let read = bellwether_store_postgres::server_record(&samples.json(name)?).ok();
        assert_eq!(read.map(|it| (it.version.number, it.content)), Some((created, expected)), "{name}");
    }
    Ok(())
}

fn state_files(samples: &mut Samples) -> Result<()> {
    const KEY: &str = "/bellwether/default/web";
    let in_etcd = |other_lease| Held::EtcdLease { cluster: ClusterId(11), lease: LeaseId(12), other_lease };
    let in_record = |claimants: &[&str]| Held::Record {
        uid: Uid("7a".into()),
        holder: Holder::new(HOLDER),
        acquired: at(0),
        claimants: claimants.iter().map(|it| Holder::new(it)).collect(),
    };
    for (name, store, lock_key, held, is_for_release) in [
        ("state-82a7c03", None, KEY, in_etcd(None), false),
        ("state-75e2f1f", None, "web", in_record(&[]), false),
        ("state-1fae758", Some("file"), "/run/locks/default.web.json", in_record(&[]), false),
        ("state-etcd-4c098b9", None, KEY, in_etcd(Some(LeaseId(13))), true),
        ("state-lease-4c098b9", None, "web", in_record(&["web-0_00000000000000ab"]), false),
    ] {
        let origin = StateOrigin {
            boot: "3f29b1a2-44c8-4cbd-9f7e-0c1d2e3f4a5b".into(),
            lock: FileId { device: 64, inode: 77 },
            election: "default/web".into(),
            store: store.map(Into::into),
            lock_key: lock_key.into(),
            identity: "web-0".into(),
            epoch: EPOCH.0,
        };
        let [began, sent] = [10, 70].map(|seconds| Instant::from_nanos(seconds * 1_000_000_000));
        let term = Term { epoch: EPOCH, token: TERM };
        let state = SavedState { held, ttl: TTL, term, sent, validity: SECOND, is_for_release };
        let expected = SavedTerm { origin, began, state };
        assert_eq!(SavedTerm::parse(&samples.take(name)?), Ok(expected), "{name}");
    }
    Ok(())
}
