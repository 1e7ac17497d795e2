//! A file that the application keeps and updates while it is healthy.

use std::fs::Metadata;
use std::io;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bellwether_process::clock;
use bellwether_process::input::HumanDuration;
use bellwether_types::time::WallTime;
use tokio::task::JoinSet;

use super::probe_failure::{ProbeFailure, ensure_none_hangs};

/// Checks a file, one check at a time. On a file system whose server is gone, a check never ends.
#[derive(Debug, Default)]
pub(super) struct FileChecks {
    checks: JoinSet<io::Result<Metadata>>,
}

impl FileChecks {
    /// Whether the file exists, is a regular file, and is not too old.
    ///
    /// # Errors
    /// [`ProbeFailure::NotRunning`] only if the file does not exist.
    pub(super) async fn check(&mut self, path: &Path, max_age: Option<Duration>) -> Result<(), ProbeFailure> {
        ensure_none_hangs(&mut self.checks)?;
        let file = path.to_owned();
        self.checks.spawn_blocking(move || std::fs::metadata(file));
        let looked = self.checks.join_next().await.expect("it was begun just now");
        let metadata = looked.map_err(|error| ProbeFailure::Unhealthy(format!("the file check failed: {error}")))?;
        let metadata =
            metadata.map_err(|error| ProbeFailure::of_path(&error, format!("{}: {error}", path.display())))?;
        if !metadata.is_file() {
            return Err(ProbeFailure::Unhealthy(format!("{} is not a regular file", path.display())));
        }
        let age = metadata.modified().ok().and_then(|modified| age_of(modified, clock::now().wall));
        match (max_age, age) {
            (Some(max_age), Some(age)) if age > max_age => {
                // The exact age would change the cause with each probe, and each change wakes all waiting clients.
                Err(ProbeFailure::Unhealthy(format!(
                    "{} was written more than {} ago",
                    path.display(),
                    HumanDuration(max_age)
                )))
            }
            (Some(_) | None, Some(_) | None) => Ok(()),
        }
    }
}

/// `None`: the file was written in the future, because the clock has been set back.
fn age_of(modified: SystemTime, now: WallTime) -> Option<Duration> {
    let modified = modified.duration_since(UNIX_EPOCH).ok()?;
    let now = Duration::from_nanos(u64::try_from(now.unix_nanos()).ok()?);
    now.checked_sub(modified)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use tempfile::TempDir;

    use super::*;

    #[tokio::test]
    async fn a_recent_regular_file_is_healthy() {
        let folder = TempDir::new().expect("a temporary folder");
        let path = folder.path().join("alive");
        let mut checks = FileChecks::default();
        let second = Duration::from_secs(1);
        assert!(checks.check(&path, None).await.expect_err("the file does not exist").is_not_running());
        assert!(checks.check(&path.join("below"), None).await.expect_err("the file does not exist").is_not_running());

        fs::write(&path, "").expect("the file can be written");
        assert_eq!(checks.check(&path, None).await, Ok(()));
        assert_eq!(checks.check(&path, Some(60 * second)).await, Ok(()));
        let file = fs::File::open(&path).expect("the file exists");
        let long_ago = UNIX_EPOCH + Duration::from_secs(1_000_000_000);
        file.set_modified(long_ago).expect("the modification time can be set");
        let old = checks.check(&path, Some(60 * second)).await.expect_err("the file is too old");
        assert!(!old.is_not_running() && old.to_string().contains(" was written "), "{old}");
        assert_eq!(checks.check(&path, None).await, Ok(()), "without a maximum age, an old file is accepted");

        let not_regular = checks.check(folder.path(), None).await.expect_err("a folder is not a regular file");
        assert!(!not_regular.is_not_running(), "{not_regular}");
    }

    #[test]
    fn a_file_from_the_future_has_no_age() {
        let at = |seconds: u64| UNIX_EPOCH + Duration::from_secs(seconds);
        let now = WallTime::from_unix_nanos(10_000_000_000);
        assert_eq!(age_of(at(4), now), Some(Duration::from_secs(6)));
        assert_eq!(age_of(at(11), now), None);
    }
}
