//! The content of the state file, as JSON.

use std::time::Duration;

use bellwether_election::{Held, Holder, SavedState};
use bellwether_types::ids::{ClusterId, Epoch, LeaseId, Revision, Term, Uid};
use bellwether_types::time::{Instant, WallTime};
use bellwether_types::timings::LEASE_TTL_MAX;
use serde::{Deserialize, Serialize};

use super::folder::FileId;

/// The format for a lock in etcd, which the first release wrote. It is raised whenever an older program would misread
/// what a newer one writes.
const VERSION_OF_ETCD: u32 = 1;
/// The format for a lock on a Lease object. A program that knows only etcd refuses to read it.
const VERSION_OF_LEASE: u32 = 2;
/// The format for a record in another store, which it names. Earlier programs would take it for a Lease.
const VERSION_OF_RECORD: u32 = 3;

/// Which sidecar wrote the state, in which boot and in which folder. The next process uses the state only if all of
/// this is the same.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateOrigin {
    /// The kernel's id for the boot. Times on the boot clock mean nothing in another boot.
    pub boot: String,
    /// The lock file. A copy of the folder has another one.
    pub lock: FileId,
    /// `<namespace>/<election>`
    pub election: String,
    /// `--lock`, unless the lock is in etcd or is a Lease.
    pub store: Option<String>,
    /// The key in etcd, the name of the Lease, or the place of the record.
    pub lock_key: String,
    /// `--identity`
    pub identity: String,
    /// `--epoch`
    pub epoch: u64,
}

/// The state that a process saves for the next one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SavedTerm {
    /// Which sidecar wrote it, and where.
    pub origin: StateOrigin,
    /// When the process that wrote it began.
    pub began: Instant,
    /// The lease and the term.
    pub state: SavedState,
}

/// The file. Times are nanoseconds on the boot clock.
#[derive(Deserialize, Serialize)]
struct File {
    version: u32,
    boot: String,
    lock_device: u64,
    lock_inode: u64,
    election: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    store: Option<String>,
    lock_key: String,
    identity: String,
    epoch: u64,
    began_ns: u64,
    answer_validity_ns: u64,
    #[serde(flatten)]
    held: HeldInFile,
    lease_ttl_ns: u64,
    term: i64,
    sent_ns: u64,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    for_release: bool,
}

/// The fields that depend on the version.
#[derive(Deserialize, Serialize)]
#[serde(untagged)]
enum HeldInFile {
    Etcd {
        cluster: u64,
        lease: i64,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        other_lease: Option<i64>,
    },
    Record {
        uid: String,
        holder: String,
        acquired_unix_ns: i64,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        claimants: Vec<String>,
    },
}

/// The version. It is read first, because the other fields depend on it.
#[derive(Deserialize)]
struct Versioned {
    version: u32,
}

impl SavedTerm {
    /// Turns the state into the content of a file.
    pub fn to_bytes(&self) -> Vec<u8> {
        let Self { origin, began, state } = self;
        let (version, held) = match &state.held {
            Held::EtcdLease { cluster, lease, other_lease } => {
                let other_lease = other_lease.map(|lease| lease.0);
                (VERSION_OF_ETCD, HeldInFile::Etcd { cluster: cluster.0, lease: lease.0, other_lease })
            }
            Held::Record { uid, holder, acquired, claimants } => {
                let claimants = claimants.iter().map(|it| it.as_str().to_owned()).collect();
                let (uid, holder) = (uid.0.as_ref().to_owned(), holder.as_str().to_owned());
                let version = if origin.store.is_some() { VERSION_OF_RECORD } else { VERSION_OF_LEASE };
                (version, HeldInFile::Record { uid, holder, acquired_unix_ns: acquired.unix_nanos(), claimants })
            }
        };
        let file = File {
            version,
            boot: origin.boot.clone(),
            lock_device: origin.lock.device,
            lock_inode: origin.lock.inode,
            election: origin.election.clone(),
            store: origin.store.clone(),
            lock_key: origin.lock_key.clone(),
            identity: origin.identity.clone(),
            epoch: origin.epoch,
            began_ns: began.nanos(),
            answer_validity_ns: nanos(state.validity),
            held,
            lease_ttl_ns: nanos(state.ttl),
            term: state.term.token.0,
            sent_ns: state.sent.nanos(),
            for_release: state.is_for_release,
        };
        let mut bytes = serde_json::to_vec(&file).expect("numbers and texts can be written");
        bytes.push(b'\n');
        bytes
    }

    /// Reads the content of a file.
    ///
    /// # Errors
    /// When this program cannot have written it.
    pub fn parse(bytes: &[u8]) -> Result<Self, Damage> {
        let not_json = |error: serde_json::Error| Damage::Unreadable(error.to_string());
        let Versioned { version } = serde_json::from_slice(bytes).map_err(not_json)?;
        if !matches!(version, VERSION_OF_ETCD..=VERSION_OF_RECORD) {
            return Err(Damage::Version(version));
        }
        let file: File = serde_json::from_slice(bytes).map_err(not_json)?;
        let ttl = Duration::from_nanos(file.lease_ttl_ns);
        let held = match (version, file.held) {
            (VERSION_OF_ETCD, HeldInFile::Etcd { cluster, lease, other_lease }) if lease > 0 => Held::EtcdLease {
                cluster: ClusterId(cluster),
                lease: LeaseId(lease),
                other_lease: other_lease.map(LeaseId),
            },
            (VERSION_OF_LEASE | VERSION_OF_RECORD, HeldInFile::Record { uid, holder, acquired_unix_ns, claimants }) => {
                Held::Record {
                    uid: Uid(uid.into()),
                    holder: Holder::new(&holder),
                    acquired: WallTime::from_unix_nanos(acquired_unix_ns),
                    claimants: claimants.iter().map(|it| Holder::new(it)).collect(),
                }
            }
            (_, HeldInFile::Etcd { .. } | HeldInFile::Record { .. }) => {
                return Err(Damage::NoLease);
            }
        };
        if file.store.is_some() != (version == VERSION_OF_RECORD) {
            return Err(Damage::NoStore);
        }
        if file.term <= 0 {
            return Err(Damage::Term);
        }
        if ttl.is_zero() || ttl > LEASE_TTL_MAX {
            return Err(Damage::Ttl(ttl));
        }
        let lock = FileId { device: file.lock_device, inode: file.lock_inode };
        Ok(Self {
            began: Instant::from_nanos(file.began_ns),
            state: SavedState {
                held,
                ttl,
                term: Term { epoch: Epoch(file.epoch), token: Revision(file.term) },
                sent: Instant::from_nanos(file.sent_ns),
                validity: Duration::from_nanos(file.answer_validity_ns),
                is_for_release: file.for_release,
            },
            origin: StateOrigin {
                boot: file.boot,
                lock,
                election: file.election,
                store: file.store,
                lock_key: file.lock_key,
                identity: file.identity,
                epoch: file.epoch,
            },
        })
    }
}

/// Why saved state cannot be from this program, as a clause.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Damage {
    /// The message of the system or of the parser.
    #[error("{0}")]
    Unreadable(String),
    /// It has this version of the format.
    #[error("its version is {0}, and this program supports {VERSION_OF_ETCD} to {VERSION_OF_RECORD}")]
    Version(u32),
    /// It lacks the lease.
    #[error("it does not say which lease was held")]
    NoLease,
    /// It lacks the store.
    #[error("it does not say which store held the lock")]
    NoStore,
    /// Its fencing token is impossible.
    #[error("its term is not a positive number")]
    Term,
    /// Its lease TTL is impossible.
    #[error("a lease cannot last {0:?}")]
    Ttl(Duration),
    /// Its times are later than the clock.
    #[error("its times are in the future")]
    InFuture,
}

/// A duration in nanoseconds. If it does not fit, it is longer than any machine runs.
fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
