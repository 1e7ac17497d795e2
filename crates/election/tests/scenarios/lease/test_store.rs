//! What the test of one candidate needs from a modelled store.

use bellwether_election::{RecordAnswer, RecordCall, RecordErrorKind, RecordEvent};
use bellwether_types::ids::{Revision, WatchId};
use bellwether_types::time::WallTime;

/// The model of a store, as the candidate sees it.
pub trait TestStore {
    fn carry_out(&mut self, call: &RecordCall, now: WallTime) -> Result<RecordAnswer, RecordErrorKind>;

    /// What a watch reports next if it has reported this version, and the version after that.
    fn report(&self, watch: WatchId, from: Revision) -> Option<(RecordEvent, Revision)>;
}
