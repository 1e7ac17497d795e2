//! Records by name, one file for each. A write waits for the disk: a run that a power cut erased would be repeated.
//!
//! A reboot may empty the default folder, so each record there has a copy in a second folder. Only the record decides
//! which of two writes wins. The copy follows it before a call returns, and takes its place when it is missing. No run
//! begins unless a copy can be written. A later failure of the copy fails no call, because the record has changed by then.

use std::collections::BTreeSet;
use std::sync::Arc;

use bellwether_jobs::JobName;
use bellwether_process::random::random;
use bellwether_store::{
    ConditionalWrite, NAMES_LISTED_MAX, NamedRecord, RECORDS_LISTED_MAX, Records, StoreCall, WritePurpose,
};
use bellwether_types::ids::Revision;
use bellwether_types::records::{Lookup, Stored, Version};
use serde::Deserialize;
use tracing::error;

use super::check::try_write;
use super::fault::FolderFault;
use super::folder::Folder;
use super::location::Location;
use super::names::Names;
use super::replace::{Survives, remove, replace};
use super::threads::Threads;

/// A try fails only if another process has written the copy meanwhile, and that is mostly the same record.
const COPY_TRIES_MAX: usize = 8;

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
        operation: impl FnOnce(&Folder<'_>, &Location) -> Result<T, FolderFault> + Send + 'static,
    ) -> StoreCall<'_, T> {
        let location = Arc::clone(&self.location);
        Box::pin(self.threads.run(move || Ok(operation(&location.open()?, &location)?)))
    }

    fn with_all_files<T: Send + 'static>(
        &self,
        operation: fn(&[&Folder<'_>], &Names, &BTreeSet<String>) -> T,
    ) -> StoreCall<'_, T> {
        self.in_folder(move |folder, location| {
            let (copies, names) = (location.copies_if_usable(), &location.names);
            let folders: Vec<_> = [folder].into_iter().chain(&copies).collect();
            Ok(operation(&folders, names, &list_all(&folders, |file| names.job_in(file).is_some())?))
        })
    }
}

impl Records for RecordFiles {
    fn read<'a>(&'a self, name: &'a JobName) -> StoreCall<'a, Lookup<Vec<u8>>> {
        let file = self.location.names.job(name);
        self.in_folder(move |folder, location| {
            // Without the record, only the copy could show that the job has run.
            let record =
                read_with_copy(folder, location, &file).or_else(|fault| folder.read(&file)?.map(Some).ok_or(fault));
            Ok(Lookup::on_only_server(record?.map(stored)))
        })
    }

    fn list(&self) -> StoreCall<'_, Vec<NamedRecord>> {
        self.with_all_files(read_all)
    }

    fn names(&self) -> StoreCall<'_, Vec<JobName>> {
        self.with_all_files(|_, names, files| {
            files.iter().filter_map(|file| names.job_in(file)).take(NAMES_LISTED_MAX).collect()
        })
    }

    fn replace<'a>(&'a self, name: &'a JobName, write: &'a ConditionalWrite) -> StoreCall<'a, Option<Version>> {
        let (file, last) = (self.location.names.job(name), write.unchanged.version.clone());
        let (new, purpose) = (content_of(&write.content, random()).into_bytes(), write.purpose);
        self.in_folder(move |folder, location| {
            if let Some(copies) = location.copies.as_ref().filter(|_| purpose != WritePurpose::Update) {
                let copies = copies.open()?;
                try_write(&copies, &file).map_err(|error| copies.not_writable(&error))?;
            }
            let old = folder.read(&file)?;
            let is_written = old.as_deref().map(version_of) == last
                && replace(folder, &file, old.as_deref(), &new, Survives::PowerCut)?;
            if is_written && let Err(fault) = read_with_copy(folder, location, &file) {
                error!(%fault, "a job's record has no current copy, so a reboot could lose its last change");
            }
            Ok(is_written.then(|| version_of(&new)))
        })
    }

    fn delete<'a>(&'a self, name: &'a JobName, version: &'a Version) -> StoreCall<'a, bool> {
        let (file, version) = (self.location.names.job(name), version.clone());
        self.in_folder(move |folder, location| {
            // An outdated copy would stay, and bring the record back.
            let old = read_with_copy(folder, location, &file)?;
            let Some(old) = old.filter(|old| version_of(old) == version) else { return Ok(false) };
            let is_removed = remove(folder, &file, &old)?;
            if is_removed && let Some(copies) = &location.copies {
                remove(&copies.open()?, &file, &old)?;
            }
            Ok(is_removed)
        })
    }
}

/// Reads a record, and makes it equal to its copy: a missing record is restored, and any other is copied.
fn read_with_copy(folder: &Folder<'_>, location: &Location, file: &str) -> Result<Option<Vec<u8>>, FolderFault> {
    let Some(copies) = &location.copies else { return folder.read(file) };
    let copies = copies.open()?;
    for _ in 0..COPY_TRIES_MAX {
        // The copy is read first, so that a process that is frozen here cannot replace it with an older record.
        let copy = copies.read(file)?;
        match (folder.read(file)?, copy) {
            (None, None) => return Ok(None),
            (None, Some(copy)) => _ = replace(folder, file, None, &copy, Survives::PowerCut)?,
            (Some(record), copy) => {
                let copy = copy.as_deref();
                if copy == Some(&record) || replace(&copies, file, copy, &record, Survives::PowerCut)? {
                    return Ok(Some(record));
                }
            }
        }
    }
    Err(FolderFault::disturbed(copies.path()))
}

/// The names that `is_wanted` accepts in any of the folders.
pub(super) fn list_all(
    folders: &[&Folder<'_>],
    is_wanted: impl Fn(&str) -> bool,
) -> Result<BTreeSet<String>, FolderFault> {
    let lists: Result<Vec<_>, _> = folders.iter().map(|folder| folder.list(&is_wanted)).collect();
    Ok(lists?.into_iter().flatten().collect())
}

/// The election's records among `files`, each from the first folder that has it. One that cannot be read has no content.
pub(super) fn read_all(folders: &[&Folder<'_>], names: &Names, files: &BTreeSet<String>) -> Vec<NamedRecord> {
    let content = |file| folders.iter().find_map(|folder| folder.read(file).unwrap_or(Some(Vec::new())));
    let records = files.iter().filter_map(|file| Some((names.job_in(file)?, stored(content(file)?))));
    records.take(RECORDS_LISTED_MAX).collect()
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
    use bellwether_store::formats::job::{read_record, record_json};

    use super::*;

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
