//! Tests that could not show their claim on this machine.
//!
//! Rust's test harness cannot skip a test that has begun. So the test adds itself to a list, and scripts/test.sh counts it
//! as skipped instead of passed. In CI a skip fails the run, unless .ci/allowed-skips.txt has its reason.

use std::env;
use std::fs::OpenOptions;
use std::io::{self, Write as _};

use anyhow::Result;

/// The variable with the path of the list. A line has the test's program, a space, its name, a tab and the reason.
const LIST: &str = "SKIPPED_TESTS";

/// Ends a test that has not shown its claim: `return skip("why")`.
///
/// # Errors
/// When the list cannot be written. Otherwise the test would count as passed.
pub fn skip(why: &str) -> Result<()> {
    // The harness hides what `eprintln!` prints in a test that passes.
    writeln!(io::stderr(), "    skipped: {why}").ok();
    let Some(list) = env::var_os(LIST) else { return Ok(()) };
    let (program, test) = (env::var("NEXTEST_BINARY_ID")?, env::var("NEXTEST_TEST_NAME")?);
    let line = format!("{program} {test}\t{}\n", why.replace('\n', " "));
    // One write, so that the lines of parallel tests stay whole.
    Ok(OpenOptions::new().append(true).create(true).open(list)?.write_all(line.as_bytes())?)
}
