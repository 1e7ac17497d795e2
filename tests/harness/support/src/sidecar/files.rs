//! A folder beside each store, for the files of a test and of the commands that it runs.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};

use super::LockStore;
use crate::{bellwether, wait_for};

/// The file to which commands append what they have done.
const BOOK: &str = "book";

impl LockStore {
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder().join(name)
    }

    /// A file that does not exist yet is empty.
    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    pub fn lines(&self, name: &str) -> Vec<String> {
        self.read(name).lines().map(str::to_owned).collect()
    }

    /// The lines that commands wrote to the file `book`.
    pub fn book(&self) -> Vec<String> {
        self.lines(BOOK)
    }

    /// Waits until the book has this number of lines.
    pub fn wait_for_lines(&self, count: usize) -> Result<Vec<String>> {
        self.wait_for_book(&format!("there are no {count} lines"), |book| book.len() >= count)
    }

    /// Waits until `is_it` accepts the book.
    pub fn wait_for_book(&self, what_if_not: &str, is_it: impl Fn(&[String]) -> bool) -> Result<Vec<String>> {
        wait_for("the expected lines in the book", || Ok(is_it(&self.book())))
            .with_context(|| format!("{what_if_not}: {:?}", self.book()))?;
        Ok(self.book())
    }

    /// `bellwether once JOB …` on a machine that sends its requests directly to the store.
    pub fn once(&self, machine: &str, arguments: &[&str]) -> Command {
        let mut command = bellwether();
        command.arg("once").args(arguments).args(["--election", "test", "--identity", machine]).args(self.arguments());
        command
    }

    /// The same with a shell script as the command, which finds the path of the book in `$BOOK`.
    pub fn crontab(&self, machine: &str, arguments: &[&str], script: &str) -> Command {
        let mut command = self.once(machine, arguments);
        command.args(["--", "/bin/sh", "-c", script]).env("BOOK", self.path(BOOK));
        command
    }
}
