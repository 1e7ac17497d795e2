//! Records by name, one file for each. A write waits for the disk: a run that a power cut erased would be repeated.

use std::sync::Arc;

use serde::Deserialize;

use super::fault::FolderFault;
use super::folder::Folder;
use super::location::Location;
use super::names::Names;
use super::replace::{Survives, remove, replace};
use super::threads::Threads;
use crate::contract::{ConditionalWrite, NamedRecord, RECORDS_LISTED_MAX, Records, StoreCall};
use crate::ids::Revision;
use crate::once::JobName;
use crate::random::random;
use crate::records::{Lookup, Stored, Version};

/// They have threads of their own, so that they cannot delay a renewal of the lock.
#[derive(Debug)]
pub(super) struct RecordFiles {
    location: Arc<Location>,
    threads: Threads,
}

/// The field that a file has besides the record.
#[derive(Deserialize)]
struct WriteId {
    /// A random number, so that it does not repeat after the file was removed. A file that was copied from another store
    /// has none.
    #[serde(default)]
    write_id: u64,
}

impl RecordFiles {
    pub(super) fn new(location: Arc<Location>) -> Self {
        Self { location, threads: Threads::new() }
    }

    fn in_folder<T: Send + 'static>(
        &self,
        operation: impl FnOnce(&Folder<'_>, &Names) -> Result<T, FolderFault> + Send + 'static,
    ) -> StoreCall<'_, T> {
        let location = Arc::clone(&self.location);
        Box::pin(self.threads.run(move || Ok(operation(&location.open()?, &location.names)?)))
    }
}

impl Records for RecordFiles {
    fn read<'a>(&'a self, name: &'a JobName) -> StoreCall<'a, Lookup<Vec<u8>>> {
        let file = self.location.names.job(name);
        self.in_folder(move |folder, _| Ok(Lookup::on_only_server(folder.read(&file)?.map(stored))))
    }

    fn list(&self) -> StoreCall<'_, Vec<NamedRecord>> {
        self.in_folder(|folder, names| Ok(read_all(folder, names, &folder.list(|file| names.job_in(file).is_some())?)))
    }

    fn replace<'a>(&'a self, name: &'a JobName, write: &'a ConditionalWrite) -> StoreCall<'a, Option<Version>> {
        let (file, last) = (self.location.names.job(name), write.unchanged.version.clone());
        let new = content_of(&write.content, random()).into_bytes();
        self.in_folder(move |folder, _| {
            let old = folder.read(&file)?;
            let is_written = old.as_deref().map(version_of) == last
                && replace(folder, &file, old.as_deref(), &new, Survives::PowerCut)?;
            Ok(is_written.then(|| version_of(&new)))
        })
    }

    fn delete<'a>(&'a self, name: &'a JobName, version: &'a Version) -> StoreCall<'a, bool> {
        let (file, version) = (self.location.names.job(name), version.clone());
        self.in_folder(move |folder, _| match folder.read(&file)? {
            Some(old) if version_of(&old) == version => remove(folder, &file, &old),
            Some(_) | None => Ok(false),
        })
    }
}

/// The election's records among `files`. One that cannot be read has no content.
pub(super) fn read_all(folder: &Folder<'_>, names: &Names, files: &[String]) -> Vec<NamedRecord> {
    let read = |file: &String| Some((names.job_in(file)?, stored(folder.read(file).unwrap_or(Some(Vec::new()))?)));
    files.iter().filter_map(read).take(RECORDS_LISTED_MAX).collect()
}

fn content_of(json: &str, write_id: u64) -> String {
    let fields = json.strip_suffix('}').expect("a record is a JSON object");
    format!("{fields},\"write_id\":{write_id}}}\n")
}

fn stored(content: Vec<u8>) -> Stored<Vec<u8>> {
    Stored { version: version_of(&content), content }
}

fn version_of(content: &[u8]) -> Version {
    Version::numbered(Revision(
        serde_json::from_slice(content).map_or(0, |WriteId { write_id }| write_id.cast_signed()),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::formats::job::{read_record, record_json};

    const TAKEN: &str = concat!(
        r#"{"version":1,"run":"01890a5d-ac96-774b-bcce-b302099a8057","by":"web-0","every_ms":86400000,"#,
        r#""slot":"2027-01-15T08:00:00Z","taken_at":"2027-01-15T08:00:03Z","starts":1,"state":"taken","write_id":7}"#,
        "\n"
    );

    #[test]
    fn the_format_is_stable() {
        assert_eq!(
            read_record(TAKEN.as_bytes()).map(|record| content_of(&record_json(&record), 7)).as_deref(),
            Ok(TAKEN)
        );
        assert_eq!(version_of(TAKEN.as_bytes()).number, Revision(7));
    }
}
