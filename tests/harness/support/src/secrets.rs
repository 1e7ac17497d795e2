//! The secrets that tests use. No output of a sidecar may contain them.
//!
//! A test that creates a password, a key or a token registers it here. When a sidecar is dropped, its output is
//! searched for all of them.

use std::sync::{Mutex, PoisonError};

/// A shorter part could occur in a log by chance.
const PART_LENGTH_MIN: usize = 8;

static KNOWN: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// From now on this must not occur in any output. For a PEM block, this holds for each line.
pub fn keep(secret: &str) {
    let lines =
        secret.lines().map(str::trim).filter(|line| line.len() >= PART_LENGTH_MIN && !line.starts_with("-----"));
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    for line in lines {
        if !known.iter().any(|other| other == line) {
            known.push(line.to_owned());
        }
    }
}

/// The first line that contains a secret.
#[must_use]
pub fn leak(lines: &[String]) -> Option<String> {
    let known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    lines.iter().find(|line| known.iter().any(|secret| line.contains(secret))).cloned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_that_repeats_a_part_of_a_key_is_found() {
        keep("-----BEGIN PRIVATE KEY-----\nabcdefghijklmnop\nqrstuvwxyz012345\nshort\n-----END PRIVATE KEY-----\n");
        let lines = |text: &str| vec!["started".to_owned(), text.to_owned()];
        assert_eq!(leak(&lines("error in \"qrstuvwxyz012345\"")).as_deref(), Some("error in \"qrstuvwxyz012345\""));
        assert_eq!(leak(&lines("short -----BEGIN PRIVATE KEY-----")), None);
    }
}
