//! Records by name. `tests/stores` checks all that is promised here, against every store.

use std::fmt::Debug;

use bellwether_election::RecordSpec;
use bellwether_jobs::{JOBS_MAX, JobName};
use bellwether_types::records::{Lookup, Stored, Unchanged, Version};

use super::StoreCall;

/// A list has no more records than an election may have.
pub const RECORDS_LISTED_MAX: usize = JOBS_MAX;
/// A store applies this limit before the names that no job can have are left out. Those must not hide a full election.
pub const NAMES_LISTED_MAX: usize = 2 * JOBS_MAX;

/// The records of one election. Their names follow the rules of jobs, and their content is a JSON object. A store may
/// change the order of its fields, and add fields of its own.
pub trait Records: Debug + Send + Sync {
    /// The current record, never from a cache.
    fn read<'a>(&'a self, name: &'a JobName) -> StoreCall<'a, Lookup<Vec<u8>>>;

    /// All records, at most [`RECORDS_LISTED_MAX`], in any order.
    fn list(&self) -> StoreCall<'_, Vec<NamedRecord>>;

    /// The names of all records, at most [`NAMES_LISTED_MAX`], in any order and never from a cache.
    fn names(&self) -> StoreCall<'_, Vec<JobName>>;

    /// Writes the record, and returns its new version. `None`: the condition did not hold, and nothing has changed.
    fn replace<'a>(&'a self, name: &'a JobName, write: &'a ConditionalWrite) -> StoreCall<'a, Option<Version>>;

    /// Deletes exactly this version. `false`: the name has another version or none, and nothing has changed.
    fn delete<'a>(&'a self, name: &'a JobName, version: &'a Version) -> StoreCall<'a, bool>;

    /// The next calls about this name renew or end a run. A store that delays calls must not delay these.
    fn expect_renewal(&self, _name: &JobName) {}

    /// Whether a process that may hold the lock may still be forbidden to read the records.
    fn need_rights_of_their_own(&self) -> bool {
        false
    }
}

/// A record in a list.
pub type NamedRecord = (JobName, Stored<Vec<u8>>);

/// A conditional write.
#[derive(Clone, Debug)]
pub struct ConditionalWrite {
    /// The write must fail unless this holds.
    pub unchanged: Unchanged,
    /// A JSON object with at least one field.
    pub content: String,
    /// Holder and times for people, in a store whose own tools show them.
    pub shown: RecordSpec,
    /// What the write means to its sender.
    pub purpose: WritePurpose,
}

/// A claim gives its sender the right to act. So a store first checks that no second record can give the same right.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WritePurpose {
    /// It gives no new right.
    Update,
    /// A claim by a candidate, which watches all the time whether others use another `--lock`.
    Claim,
    /// A claim by a process that takes no part in the election.
    ClaimOutsideElection,
}
