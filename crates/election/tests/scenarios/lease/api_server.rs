//! What the scenarios do with the model of the API server's store.

use std::ops::{Deref, DerefMut};
use std::time::Duration;

use bellwether_election::{
    Holder, RecordAnswer, RecordCall, RecordError, RecordErrorKind, RecordEvent, RecordSpec, SharedRecord,
};
use bellwether_types::ids::{Revision, WatchId};
use bellwether_types::random::Random;
use bellwether_types::time::WallTime;
use models::{LeaseStore, StoredChange};

use super::test_store::TestStore;

pub struct ApiServerModel(LeaseStore);

impl Deref for ApiServerModel {
    type Target = LeaseStore;

    fn deref(&self) -> &LeaseStore {
        &self.0
    }
}

impl DerefMut for ApiServerModel {
    fn deref_mut(&mut self) -> &mut LeaseStore {
        &mut self.0
    }
}

impl TestStore for ApiServerModel {
    fn carry_out(&mut self, call: &RecordCall, _now: WallTime) -> Result<RecordAnswer, RecordErrorKind> {
        self.call(call)
    }

    fn report(&self, watch: WatchId, from: Revision) -> Option<(RecordEvent, Revision)> {
        let change = self.changes_after(from)?.into_iter().next()?;
        let version = change.version;
        Some((change.into_event(watch), version))
    }
}

pub fn error(kind: RecordErrorKind) -> RecordError {
    RecordError { kind, message: "as the scenario wants it".into(), retry_after: None }
}

impl ApiServerModel {
    pub fn new() -> Self {
        Self(LeaseStore::new(Random::from_seed(1), true))
    }

    pub fn object(&self) -> &SharedRecord {
        self.0.object().expect("the object exists")
    }

    pub fn exists(&self) -> bool {
        self.0.object().is_some()
    }

    pub fn holder(&self) -> Option<String> {
        self.0.object()?.spec.holder.as_ref().map(ToString::to_string)
    }

    /// Another program changes the object, although it may not hold the lock.
    pub fn edit(&mut self, change: impl FnOnce(&mut SharedRecord)) {
        let mut object = self.object().clone();
        change(&mut object);
        self.put(object);
    }

    /// Another holder takes or renews the lock, for this duration.
    pub fn rival_writes(&mut self, rival: &str, lasts: Duration, stamp: i64) {
        if !self.exists() {
            self.create(RecordSpec::default());
        }
        self.edit(|object| {
            object.spec.holder = Some(Holder::new(rival));
            object.spec.duration = Some(lasts);
            object.spec.renewed = Some(WallTime::from_unix_nanos(stamp * 1_000_000_000));
        });
    }

    /// Replaces the store by a backup with this object. The versions go back, or on if the revision is bumped.
    pub fn restore(&mut self, object: SharedRecord, bumps_revision: bool) {
        self.0.restore(&StoredChange { version: object.version, object: Some(object) }, bumps_revision);
    }
}
