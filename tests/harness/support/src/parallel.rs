//! Plays the cases of one test at the same time, because most of them wait for seconds.

use std::fmt::Debug;
use std::thread;

use anyhow::{Result, anyhow, ensure};

/// Plays each case on its own thread, and returns the results in the order of the cases. The error names every case that
/// has failed.
pub fn in_parallel<Case: Copy + Debug + Send, T: Send>(
    cases: impl IntoIterator<Item = Case>,
    play: impl Fn(Case) -> Result<T> + Sync,
) -> Result<Vec<T>> {
    let (mut results, mut failures) = (Vec::new(), Vec::new());
    thread::scope(|scope| {
        let play = &play;
        let threads: Vec<_> = cases.into_iter().map(|case| (case, scope.spawn(move || play(case)))).collect();
        for (case, thread) in threads {
            match thread.join().unwrap_or_else(|_panic| Err(anyhow!("it has panicked"))) {
                Ok(result) => results.push(result),
                Err(why) => failures.push(format!("{case:?}: {why:#}")),
            }
        }
    });
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(results)
}

/// The same for cases without a result.
pub fn each<Case: Copy + Debug + Send>(
    cases: impl IntoIterator<Item = Case>,
    play: impl Fn(Case) -> Result<()> + Sync,
) -> Result<()> {
    in_parallel(cases, play).map(drop)
}
