//! A small model of the API server with one Lease object. It answers when a test tells it to.

use std::time::Duration;

use bellwether_core::election::{
    Holder, LeaseAnswer, LeaseCall, LeaseError, LeaseErrorKind, LeaseNote, LeaseObject, LeaseSpec, Revision, Uid,
    WallTime,
};

pub struct ApiServerModel {
    version: i64,
    uids: u32,
    object: Option<LeaseObject>,
    /// Every change, for watches.
    pub changes: Vec<(Revision, Option<LeaseObject>)>,
}

pub fn error(kind: LeaseErrorKind) -> LeaseError {
    LeaseError { kind, message: "as the story wants it".into(), retry_after: None }
}

impl ApiServerModel {
    pub fn new() -> Self {
        Self { version: 100, uids: 0, object: None, changes: Vec::new() }
    }

    pub fn object(&self) -> &LeaseObject {
        self.object.as_ref().expect("the object exists")
    }

    pub fn exists(&self) -> bool {
        self.object.is_some()
    }

    pub fn holder(&self) -> Option<String> {
        self.object.as_ref()?.spec.holder.as_ref().map(ToString::to_string)
    }

    pub fn version(&self) -> Revision {
        Revision(self.version)
    }

    pub fn call(&mut self, call: &LeaseCall) -> Result<LeaseAnswer, LeaseError> {
        // Other objects are written in between.
        self.version += 3;
        match call {
            LeaseCall::Read => Ok(LeaseAnswer::Read { object: self.object.clone(), at: self.version() }),
            LeaseCall::Create if self.object.is_some() => Err(error(LeaseErrorKind::Conflict)),
            LeaseCall::Create => Ok(LeaseAnswer::Written(self.create(LeaseSpec::default()))),
            LeaseCall::Write(write) => {
                let guard = (&write.uid, write.version);
                let object = self.object.clone().filter(|object| (&object.uid, object.version) == guard);
                let object = object.ok_or_else(|| error(LeaseErrorKind::Conflict))?;
                let written = LeaseObject { spec: write.spec.clone(), note: write.note.clone(), ..object };
                Ok(LeaseAnswer::Written(self.put(written)))
            }
        }
    }

    pub fn create(&mut self, spec: LeaseSpec) -> LeaseObject {
        self.uids += 1;
        let uid = Uid(format!("uid-{}", self.uids).into());
        self.put(LeaseObject { uid, version: Revision(0), spec, note: LeaseNote::default() })
    }

    pub fn put(&mut self, mut object: LeaseObject) -> LeaseObject {
        self.version += 1;
        object.version = self.version();
        self.object = Some(object.clone());
        self.changes.push((self.version(), Some(object.clone())));
        object
    }

    /// Another program changes the object, although it may not hold the lock.
    pub fn edit(&mut self, change: impl FnOnce(&mut LeaseObject)) {
        let mut object = self.object().clone();
        change(&mut object);
        self.put(object);
    }

    /// Another holder takes or renews the lock, for this duration.
    pub fn rival_writes(&mut self, rival: &str, lasts: Duration, stamp: i64) {
        if self.object.is_none() {
            self.create(LeaseSpec::default());
        }
        self.edit(|object| {
            object.spec.holder = Some(Holder::new(rival));
            object.spec.duration = Some(lasts);
            object.spec.renewed = Some(WallTime::from_unix_nanos(stamp * 1_000_000_000));
        });
    }

    pub fn delete(&mut self) {
        self.version += 1;
        self.object = None;
        self.changes.push((self.version(), None));
    }

    /// Replaces the store by a backup whose revision was raised: the object is as given, and the versions go on.
    pub fn restore_with_bump(&mut self, object: LeaseObject) {
        self.version += 1_000_000;
        self.object = Some(object);
    }

    /// Replaces the store by a backup: the object is as given, and the versions go back.
    pub fn restore(&mut self, object: LeaseObject) {
        self.version = object.version.0;
        self.object = Some(object);
    }
}
