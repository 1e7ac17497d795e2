//! Waits for changes that the server and its controllers make asynchronously.

use std::fmt::Debug;
use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use support::Moment;
use support::kubernetes::WAIT_TIMEOUT;

/// The pause between two checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Calls `look` until `is_it` accepts the result, and returns it.
pub fn wait_until<T: Debug>(what: &str, look: impl Fn() -> Result<T>, is_it: impl Fn(&T) -> bool) -> Result<T> {
    let deadline = Moment::now().after(WAIT_TIMEOUT);
    loop {
        let seen = look()?;
        if is_it(&seen) {
            return Ok(seen);
        }
        ensure!(!deadline.passed(), "not within {WAIT_TIMEOUT:?}: {what}; last seen: {seen:#?}");
        thread::sleep(CHECK_INTERVAL);
    }
}
