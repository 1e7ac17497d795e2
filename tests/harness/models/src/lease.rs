//! The store behind all API servers: one object, and versions that count every write of any object.

use bellwether_election::{
    RecordAnswer, RecordCall, RecordErrorKind, RecordEvent, RecordNote, RecordSpec, SharedRecord,
};
use bellwether_types::ids::{Revision, Server, Uid, WatchId};
use bellwether_types::random::Random;

/// Before each read or write of the object, fewer than this many writes of other objects are counted.
const OTHER_WRITES_MAX: u64 = 4;
/// More than the number of restores in a run.
const HISTORIES: i64 = 8;
/// More than the number of writes in a run.
const REVISION_BUMP: i64 = 1_000_000;
/// How many changes are kept for watches that begin at an earlier version.
const CHANGES_KEPT: usize = 40;

/// The object after a change; `None` if it was deleted.
#[derive(Clone, Debug)]
pub struct StoredChange {
    /// The version of the store.
    pub version: Revision,
    /// The object after the change. `None`: it was deleted.
    pub object: Option<SharedRecord>,
}

impl StoredChange {
    /// How a watch reports it.
    pub fn into_event(self, watch: WatchId) -> RecordEvent {
        match self.object {
            Some(object) => RecordEvent::Changed { watch, record: object },
            None => RecordEvent::Deleted { watch, at: self.version },
        }
    }
}

/// One object. Other objects only raise the version. `tests/harness/conformance` compares it with a real API server.
#[derive(Clone, Debug)]
pub struct LeaseStore {
    version: i64,
    object: Option<SharedRecord>,
    changes: Vec<StoredChange>,
    /// Versions below this one are not known any more.
    compacted: i64,
    uids: u64,
    /// How often it was restored.
    history: i64,
    random: Random,
    /// Whether a write must name the current version. Only a control turns this off.
    is_guarded: bool,
}

impl LeaseStore {
    /// An empty store. `random` decides how often other objects are written.
    pub const fn new(random: Random, is_guarded: bool) -> Self {
        Self {
            version: 1000,
            object: None,
            changes: Vec::new(),
            compacted: 1000,
            uids: 0,
            history: 0,
            random,
            is_guarded,
        }
    }

    /// The object, if it exists.
    pub const fn object(&self) -> Option<&SharedRecord> {
        self.object.as_ref()
    }

    /// The version of the store.
    pub const fn version(&self) -> Revision {
        Revision(self.version)
    }

    /// Carries out a call, if its condition holds. A read uses no cache.
    ///
    /// # Errors
    /// Why the call was not carried out.
    pub fn call(&mut self, call: &RecordCall) -> Result<RecordAnswer, RecordErrorKind> {
        match call {
            RecordCall::Read => {
                self.others_write();
                Ok(RecordAnswer::Read { record: self.object.clone(), at: self.version(), server: Server::ONLY })
            }
            RecordCall::Create(_) if self.object.is_some() => Err(RecordErrorKind::Conflict),
            RecordCall::Create(_) => Ok(RecordAnswer::Written(self.create(RecordSpec::default()))),
            RecordCall::Write(write) => {
                let object = self.object.as_ref().filter(|object| object.uid == write.uid);
                let object = object.filter(|object| !self.is_guarded || object.version == write.version);
                let old = object.ok_or(RecordErrorKind::Conflict)?;
                let new = SharedRecord { spec: write.spec.clone(), note: write.note.clone(), ..old.clone() };
                // An API server stores nothing if nothing changes, and the version stays the same.
                Ok(RecordAnswer::Written(if new == *old { new } else { self.put(new) }))
            }
        }
    }

    /// Creates the object with this spec. client-go names itself as the holder at once. The object must not exist yet.
    pub fn create(&mut self, spec: RecordSpec) -> SharedRecord {
        assert!(self.object.is_none(), "a create must not replace an object");
        self.uids += 1;
        let uid = Uid(format!("uid-{}", self.uids).into());
        self.put(SharedRecord {
            uid,
            version: Revision(0),
            written_on: Server::ONLY,
            spec,
            note: RecordNote::default(),
        })
    }

    /// Stores the object without a condition: for operators, and for writes whose condition holds.
    pub fn put(&mut self, mut object: SharedRecord) -> SharedRecord {
        self.next_version();
        object.version = self.version();
        self.change(Some(object.clone()));
        object
    }

    /// Deletes the object, if there is one.
    pub fn delete(&mut self) {
        if self.object.is_some() {
            self.next_version();
            self.change(None);
        }
    }

    /// The changes after a version; `None` when it is too old.
    pub fn changes_after(&self, from: Revision) -> Option<Vec<StoredChange>> {
        let known = from.0 >= self.compacted;
        known.then(|| self.changes.iter().filter(|change| change.version > from).cloned().collect())
    }

    /// The events of a watch from this version on; `None` if the version is too old.
    pub fn watch(&self, watch: WatchId, from: Revision) -> Option<Vec<RecordEvent>> {
        Some(self.changes_after(from)?.into_iter().map(|change| change.into_event(watch)).collect())
    }

    /// The newest change, unless the store was restored since.
    pub fn last_change(&self) -> Option<&StoredChange> {
        self.changes.last()
    }

    /// The store goes back to its state after this change, and counts versions from there, or from a number that
    /// is higher than all before (`etcdutl snapshot restore --bump-revision`).
    pub fn restore(&mut self, backup: &StoredChange, bumps_revision: bool) {
        self.version = if bumps_revision { self.version + REVISION_BUMP } else { backup.version.0 };
        self.object.clone_from(&backup.object);
        self.history += 1;
        self.changes.clear();
        self.compacted = self.version;
    }

    /// The store is replaced by that of a younger cluster, in which a backup tool creates a copy of the object.
    pub fn move_to_another_cluster(&mut self, object: SharedRecord) {
        self.restore(&StoredChange { version: Revision(self.version / 4), object: None }, false);
        self.uids += 1;
        self.put(SharedRecord { uid: Uid(format!("uid-{}", self.uids).into()), ..object });
    }

    /// Other objects are written.
    fn others_write(&mut self) {
        self.version += i64::try_from(self.random.below(OTHER_WRITES_MAX)).expect("the number is small");
    }

    fn next_version(&mut self) {
        self.others_write();
        self.version += 1;
        // Two histories of the store could give the object the same version, and no client could tell them apart. With
        // the numbers of a real store this hardly ever happens. So here each history uses versions of its own.
        while self.version % HISTORIES != self.history % HISTORIES {
            self.version += 1;
        }
    }

    fn change(&mut self, object: Option<SharedRecord>) {
        self.object.clone_from(&object);
        self.changes.push(StoredChange { version: self.version(), object });
        if self.changes.len() > CHANGES_KEPT {
            self.compacted = self.changes.remove(0).version.0;
        }
    }
}
