//! Records that a read of an election's locks finds, although no process of the election would give a record that name.
//!
//! A name makes a claim exclusive. So such a record holds nothing, whatever it says, and must not stop the read. A record with
//! one of the election's names is different: if it cannot be read, it counts as held.

use std::collections::BTreeSet;

use bellwether_process::input::printable;
use bellwether_process::mutex::Mutex;
use bellwether_types::ids::shortened;
use tracing::warn;

/// A person who has seen this many knows what to look for.
const NAMED_MAX: usize = 100;

/// Warns of a record that is skipped, once in this process. `record` says what and where it is.
pub fn skip(record: &str) {
    static NAMED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let record = shortened(record);
    let mut named = NAMED.lock();
    if named.len() < NAMED_MAX && named.insert(record.to_string()) {
        warn!(
            "{} is skipped, because no lock, shard or session of this election has that name; find out who wrote it, and \
             remove it if it is a copy",
            printable(&record)
        );
    }
}
