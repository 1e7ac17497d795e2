//! Reads files that may hold secrets.
//!
//! An error has a constant text, and perhaps a line, a column or the system's error number. So no content of the file
//! can get into an error, as it could with the parser's own message.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};

use nix::libc;

use crate::mutex::Mutex;

/// The limit for a file. A device file would never end, and a bundle of all public certificate authorities has a
/// quarter of this size.
const FILE_BYTES_MAX: u64 = 1024 * 1024;

/// The first bytes of a UTF-16 text, in either byte order.
const UTF16_MARKS: [&[u8]; 2] = [&[0xff, 0xfe], &[0xfe, 0xff]];

/// What was read from each pipe, such as `<(…)` of a shell. A pipe gives its content only once, but each file is read
/// at the start and again later. The settings name only a few files, so this stays small.
static PIPES: Mutex<BTreeMap<PathBuf, Vec<u8>>> = Mutex::new(BTreeMap::new());

/// Why a file cannot be used. A message has the file's path first, then this text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileFault {
    /// The field of the file that holds or names the wrong data.
    field: Option<&'static str>,
    what: &'static str,
    place: Option<FilePosition>,
    /// The system's error number, if the file cannot be read.
    system: Option<i32>,
}

/// A place in a file. Line and column count from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FilePosition {
    /// The line.
    pub line: usize,
    /// The column, if the parser knows it.
    pub column: Option<usize>,
}

impl FileFault {
    /// The file has no content.
    pub const EMPTY: Self = Self::whole("is empty; check the program that writes it");

    /// A fault of the whole file.
    #[must_use]
    pub const fn whole(what: &'static str) -> Self {
        Self { field: None, what, place: None, system: None }
    }

    /// A fault at one place.
    #[must_use]
    pub const fn at(place: FilePosition, what: &'static str) -> Self {
        Self { field: None, what, place: Some(place), system: None }
    }

    /// An error of the system. Only its number is kept.
    #[must_use]
    pub fn of_system(error: &io::Error) -> Self {
        Self { field: None, what: "cannot be read", place: None, system: error.raw_os_error() }
    }

    /// The same fault, as that of a file whose `field` holds or names the wrong data.
    #[must_use]
    pub const fn of(self, field: &'static str) -> Self {
        Self { field: Some(field), ..self }
    }

    /// Whether a later read may succeed with the same settings. A file that is being installed is first missing, then
    /// empty, and may get its permissions last.
    pub fn is_temporary(self) -> bool {
        let is_wrong_path = |number| matches!(number, libc::EISDIR | libc::ENOTDIR | libc::ENAMETOOLONG);
        self.what == Self::EMPTY.what || self.system.is_some_and(|number| !is_wrong_path(number))
    }
}

impl fmt::Display for FileFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(field) = self.field {
            write!(f, "has a {field} that ")?;
        }
        match self.place {
            Some(FilePosition { line, column: Some(column) }) => {
                write!(f, "is wrong at line {line}, column {column}: ")?;
            }
            Some(FilePosition { line, column: None }) => write!(f, "is wrong at line {line}: ")?,
            None => {}
        }
        f.write_str(self.what)?;
        match self.system {
            Some(number) => write!(f, ": {}", io::Error::from_raw_os_error(number)),
            None => Ok(()),
        }
    }
}

impl std::error::Error for FileFault {}

/// Reads the whole file. A pipe is read only the first time.
///
/// # Errors
/// When the file cannot be read, is empty, is larger than 1 MiB, or is UTF-16 text.
pub fn read(path: &Path) -> Result<Vec<u8>, FileFault> {
    if !path.metadata().is_ok_and(|file| file.file_type().is_fifo()) {
        return read_now(path);
    }
    if let Some(content) = PIPES.lock().get(path) {
        return Ok(content.clone());
    }
    let content = read_now(path)?;
    PIPES.lock().insert(path.to_owned(), content.clone());
    Ok(content)
}

fn read_now(path: &Path) -> Result<Vec<u8>, FileFault> {
    let mut content = Vec::new();
    File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut content))
        .map_err(|error| FileFault::of_system(&error))?;
    if content.is_empty() {
        return Err(FileFault::EMPTY);
    }
    if content.len() as u64 > FILE_BYTES_MAX {
        return Err(FileFault::whole("is larger than 1 MiB; give a file with only the data that is needed"));
    }
    if UTF16_MARKS.iter().any(|mark| content.starts_with(mark)) {
        return Err(FileFault::whole("is UTF-16 text, as Windows PowerShell writes it; save it as UTF-8"));
    }
    Ok(content)
}
