//! The highest epoch of an election's named locks, as JSON. Every later version must be able to read it.

use bellwether_locks::Failure;
use bellwether_types::ids::Epoch;
use serde::{Deserialize, Serialize};

use super::claim::{Unreadable, read};

#[derive(Deserialize, Serialize)]
struct EpochJson {
    version: u32,
    epoch: u64,
}

/// Encodes the record of the epoch.
pub fn epoch_json(epoch: Epoch) -> String {
    serde_json::to_string(&EpochJson { version: 1, epoch: epoch.0 }).expect("numbers can be written")
}

/// A candidate's key in etcd has the same two fields.
pub fn read_epoch(text: &[u8]) -> Result<Epoch, Unreadable> {
    read(text, |json: EpochJson| Some(Epoch(json.epoch)))
}

/// The write has lost against another one, which may have noted a lower epoch.
pub fn changed_meanwhile() -> Failure {
    Failure::Unavailable("another process has just noted its epoch".into())
}
