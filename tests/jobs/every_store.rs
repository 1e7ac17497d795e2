//! What a job does in every store. A server takes seconds to start, so these checks share one.

use anyhow::{Context as _, Result};
use support::sidecar::{Lock, LockStore};

use crate::crontabs::one_of_five_racing_starts_runs_the_command_and_the_others_print_nothing;
use crate::retries::a_failed_run_is_repeated_until_it_succeeds;

#[tokio::test]
async fn racing_starts_run_a_job_once_and_a_failed_run_is_repeated() -> Result<()> {
    for lock in Lock::ALL {
        let store = LockStore::start(lock).await?;
        one_of_five_racing_starts_runs_the_command_and_the_others_print_nothing(&store, lock).context(lock)?;
        // The jobs of a queue differ from those of a single key only in their prefix.
        if lock != Lock::Queue {
            a_failed_run_is_repeated_until_it_succeeds(&store).context(lock)?;
        }
    }
    Ok(())
}
