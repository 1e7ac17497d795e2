//! A read of a Lease is a LIST, which waits while the API server's watch cache lags. A GET does not, so the adapter
//! fetches the object meanwhile. That is enough for a claim. But a GET lacks the version of the store, so the read goes
//! on: it completes the check for a restore, and gives the watch its start.

use bellwether_types::ids::OpId;
use bellwether_types::time::ClockReading;

use super::RecordLock;
use super::parts::Source;
use crate::record::SharedRecord;

impl RecordLock {
    pub(super) fn on_fetched(&mut self, now: ClockReading, id: OpId, record: SharedRecord) {
        let Some(reading) = self.reads.in_flight().filter(|reading| reading.id == id) else { return };
        self.contact.on_round_trip(reading.sent);
        self.contact.on_reached(now.boot);
        let at = reading.floor.store_version_with(&record);
        self.check_read(now, reading.floor, at, Some(&record));
        self.observe_record(now, at, Some(record), Source::Answer);
    }
}
