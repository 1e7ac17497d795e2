//! Records by name: one row for each.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bellwether_jobs::JobName;
use bellwether_store::{ConditionalWrite, NamedRecord, Records, StoreCall};
use bellwether_types::records::{Lookup, Stored, Unchanged, Version};

use super::connector::LinkUse;
use super::database::Database;
use super::link::Link;
use super::rows::{Change, Row, Rows};

/// Jobs have no timings of their own, so this is the default of an election.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(2500);

pub(super) struct RecordRows(Rows);

impl RecordRows {
    pub(super) fn new(database: &Arc<Database>) -> Self {
        Self(Rows { link: Link::new(database, LinkUse::Jobs) })
    }
}

impl fmt::Debug for RecordRows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RecordRows").finish_non_exhaustive()
    }
}

impl Records for RecordRows {
    fn read<'a>(&'a self, name: &'a JobName) -> StoreCall<'a, Lookup<Vec<u8>>> {
        Box::pin(async move {
            let answer = self.0.read(name.as_str(), ATTEMPT_TIMEOUT).await?;
            Ok(Lookup { server: answer.server, stored: answer.row.as_ref().map(stored) })
        })
    }

    fn list(&self) -> StoreCall<'_, Vec<NamedRecord>> {
        Box::pin(async move { Ok(self.0.jobs(ATTEMPT_TIMEOUT).await?.iter().filter_map(named).collect()) })
    }

    fn names(&self) -> StoreCall<'_, Vec<JobName>> {
        Box::pin(async move {
            Ok(self.0.job_names(ATTEMPT_TIMEOUT).await?.iter().filter_map(|name| JobName::parse(name).ok()).collect())
        })
    }

    fn replace<'a>(&'a self, name: &'a JobName, write: &'a ConditionalWrite) -> StoreCall<'a, Option<Version>> {
        Box::pin(async move {
            let (Unchanged { server, version }, record) = (write.unchanged.clone(), write.content.clone());
            let written = if let Some(Version { uid, number: version, .. }) = version {
                let change =
                    Change { server, uid: &uid.0, version, holder: None, term: None, begins_term: false, record };
                self.0.write(name.as_str(), &change, ATTEMPT_TIMEOUT).await?
            } else {
                self.0.create(name.as_str(), [server; 2], &record, ATTEMPT_TIMEOUT).await?
            };
            Ok(written.map(|row| row.version()))
        })
    }

    fn delete<'a>(&'a self, name: &'a JobName, version: &'a Version) -> StoreCall<'a, bool> {
        Box::pin(async move { Ok(self.0.delete(name.as_str(), version, ATTEMPT_TIMEOUT).await?) })
    }
}

pub(super) fn named(row: &Row) -> Option<NamedRecord> {
    Some((JobName::parse(&row.job).ok()?, stored(row)))
}

fn stored(row: &Row) -> Stored<Vec<u8>> {
    Stored { version: row.version(), content: row.record.to_string().into_bytes() }
}
