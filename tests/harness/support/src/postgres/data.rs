//! Creates the data folder of a server. `initdb` computes for over a second, so the tests of one run share its result.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context as _, Result};

use super::Postgres;
use crate::tools::run_command;

/// Copies have the same system identifier. Only the first server of a process is a copy, so that two servers of one test
/// are unrelated.
static HAS_COPY: AtomicBool = AtomicBool::new(false);

impl Postgres {
    /// `scripts/test.sh` sets `POSTGRES_TEMPLATE` to a path that it removes afterwards.
    pub(super) fn create_data(&self) -> Result<()> {
        let template = std::env::var_os("POSTGRES_TEMPLATE").filter(|_| !HAS_COPY.swap(true, Ordering::Relaxed));
        let Some(template) = template.map(PathBuf::from) else { return self.initdb() };
        let data = self.folder.path().join("data");
        let lock = File::create(template.with_extension("lock"))?;
        lock.lock()?;
        if template.exists() {
            drop(lock);
            return copy(&template, &data);
        }
        self.initdb()?;
        // A test that is killed must not leave half a template.
        let unfinished = template.with_extension(std::process::id().to_string());
        copy(&data, &unfinished)?;
        Ok(fs::rename(unfinished, template)?)
    }

    fn initdb(&self) -> Result<()> {
        let mut initdb = self.program("initdb");
        initdb.args(["--no-locale", "--encoding=UTF8", "--username=postgres", "--no-sync", "--wal-segsize=1", "data"]);
        let advice = "this needs PostgreSQL: run it with `scripts/tools.sh with postgres -- …`";
        run_command(initdb, "").context(advice).map(drop)
    }
}

/// Keeps the owner and the permissions, which the server checks.
fn copy(from: &Path, to: &Path) -> Result<()> {
    let mut copy = Command::new("cp");
    copy.arg("-a").args([from, to]);
    run_command(copy, "").map(drop)
}
