//! Folders on the disk.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use tempfile::TempDir;

use super::{CLAIM, Kind, Record, Store, Write, in_threads};
use crate::environment::Storage;

pub(super) struct Files(TempDir);

impl Files {
    pub(super) fn new() -> Result<Self> {
        let folder = tempfile::tempdir_in(Storage::Disk.folder()?)?;
        for part in ["locks", "floor"] {
            fs::create_dir(folder.path().join(part))?;
        }
        Ok(Self(folder))
    }

    fn folder_of_records(&self) -> PathBuf {
        self.0.path().join("locks/default.test.locks")
    }
}

/// Empty if it is no folder.
fn entries(folder: &Path) -> Vec<String> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|it| it.file_name().display().to_string()).collect()
}

impl Store for Files {
    fn flags(&self) -> Vec<String> {
        vec!["--lock-dir".into(), self.0.path().join("locks").display().to_string()]
    }

    /// A record is a folder with one file, whose name is its version.
    fn records(&self) -> Result<Vec<Record>> {
        let folder = self.folder_of_records();
        let record = |name: String| Record {
            version: entries(&folder.join(&name)).concat(),
            is_session: name.ends_with(".session"),
            name,
        };
        Ok(entries(&folder).into_iter().map(record).collect())
    }

    fn has_session(&self, name: &str) -> Result<bool> {
        Ok(!entries(&self.folder_of_records().join(name)).is_empty())
    }

    /// A plain file cannot be deleted on a condition. So here too a record is a folder, with a file named after its owner.
    fn write(&self, write: Write, records: usize) -> Result<Duration> {
        let floor = self.0.path().join("floor");
        in_threads(Kind::File, records, |index| {
            let record = floor.join(index.to_string());
            match write {
                Write::Create => {
                    let draft = record.with_extension("new");
                    fs::create_dir(&draft)?;
                    fs::write(draft.join("owner"), CLAIM)?;
                    Ok(fs::rename(draft, record)?)
                }
                Write::Delete => Ok(fs::remove_file(record.join("owner")).and_then(|()| fs::remove_dir(record))?),
            }
        })
    }
}
