//! The records of jobs, one file for each. A write waits for the disk: a run that a power cut erased would be repeated.

use std::sync::Arc;

use serde::Deserialize;

use super::folder::{Folder, FolderFault};
use super::location::Location;
use super::names::Names;
use super::replace::{Survives, remove, replace};
use super::threads::Threads;
use crate::election::Revision;
use crate::jobs::{JobCall, JobRecords, JobsFault, StoredRecord, read_record, record_json};
use crate::once::{JOBS_MAX, JobName, JobRecord};

/// The jobs of one election. They have threads of their own, so that they cannot delay a renewal of the lock.
#[derive(Debug)]
pub(super) struct JobFiles {
    location: Arc<Location>,
    threads: Threads,
}

/// The field that a file has besides the job's record.
#[derive(Deserialize)]
struct WriteId {
    /// A random number, so that it does not repeat after the file was removed. A file that was copied from another store
    /// has none.
    #[serde(default)]
    write_id: u64,
}

impl JobFiles {
    pub(super) fn new(location: Arc<Location>) -> Self {
        Self { location, threads: Threads::new() }
    }

    fn in_folder<T: Send + 'static>(
        &self,
        operation: impl FnOnce(&Folder<'_>, &Names) -> Result<T, JobsFault> + Send + 'static,
    ) -> JobCall<'_, T> {
        let location = Arc::clone(&self.location);
        Box::pin(self.threads.run(move || operation(&location.open()?, &location.names)))
    }
}

impl JobRecords for JobFiles {
    fn read<'a>(&'a self, job: &'a JobName) -> JobCall<'a, Option<StoredRecord<Revision>>> {
        let name = self.location.names.job(job);
        self.in_folder(move |folder, _| {
            let Some(content) = folder.read(&name)? else { return Ok(None) };
            Ok(Some(StoredRecord { record: Some(read_record(&content)?), version: version_of(&content) }))
        })
    }

    fn write<'a>(&'a self, job: &'a JobName, last: Option<Revision>, record: &'a JobRecord) -> JobCall<'a, bool> {
        let (name, new) = (self.location.names.job(job), content_of(record, super::random()));
        self.in_folder(move |folder, _| {
            let old = folder.read(&name)?;
            Ok(old.as_deref().map(version_of) == last
                && replace(folder, &name, old.as_deref(), new.as_bytes(), Survives::PowerCut)?)
        })
    }

    fn forget<'a>(&'a self, job: &'a JobName) -> JobCall<'a, bool> {
        let name = self.location.names.job(job);
        self.in_folder(move |folder, _| Ok(remove(folder, &name)?))
    }

    fn list(&self) -> JobCall<'_, Vec<(JobName, JobRecord)>> {
        self.in_folder(|folder, names| {
            let files = folder.list(|name| names.job_in(name).is_some())?;
            let read = |name: &String| Some((names.job_in(name)?, read_record(&folder.read(name).ok()??).ok()?));
            Ok(files.iter().filter_map(read).take(JOBS_MAX).collect())
        })
    }
}

impl From<FolderFault> for JobsFault {
    fn from(fault: FolderFault) -> Self {
        Self(fault.0)
    }
}

fn content_of(record: &JobRecord, write_id: u64) -> String {
    let json = record_json(record);
    let fields = json.strip_suffix('}').expect("a record is a JSON object");
    format!("{fields},\"write_id\":{write_id}}}\n")
}

fn version_of(content: &[u8]) -> Revision {
    Revision(serde_json::from_slice(content).map_or(0, |WriteId { write_id }| write_id.cast_signed()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::file_store::names::tests::names;

    const TAKEN: &str = concat!(
        r#"{"version":1,"run":"01890a5d-ac96-774b-bcce-b302099a8057","by":"web-0","every_ms":86400000,"#,
        r#""slot":"2027-01-15T08:00:00Z","taken_at":"2027-01-15T08:00:03Z","starts":1,"state":"taken","write_id":7}"#,
        "\n"
    );

    #[test]
    fn the_format_is_stable() {
        assert_eq!(read_record(TAKEN.as_bytes()).map(|record| content_of(&record, 7)).as_deref(), Ok(TAKEN));
        assert_eq!(version_of(TAKEN.as_bytes()), Revision(7));
    }

    #[tokio::test]
    async fn a_write_replaces_only_the_version_that_was_read() -> Result<(), JobsFault> {
        let tmp = tempfile::tempdir().expect("a temporary folder");
        let files = JobFiles::new(Arc::new(Location::given(tmp.path().into(), names("default", "web"))));
        let (job, record) = (JobName::parse("report").expect("the name is valid"), read_record(TAKEN.as_bytes())?);
        assert!(files.write(&job, None, &record).await? && !files.write(&job, None, &record).await?);
        let first = files.read(&job).await?.map(|stored| stored.version);
        assert!(files.forget(&job).await? && !files.forget(&job).await?);
        assert!(!files.write(&job, first, &record).await?, "the record was removed");
        assert!(files.write(&job, None, &record).await?);
        assert!(!files.write(&job, first, &record).await?, "it is another record");
        assert_eq!(files.list().await?, [(job, record)]);
        Ok(())
    }
}
