//! Advice on versions of etcd.

use tracing::{debug, info, warn};

/// The oldest version of each release line that has none of the known problems.
const RECOMMENDED: &str = "3.5.32, 3.6.12 or later";

/// Logs the known problem of this version.
pub fn advise_on_version(endpoint: &str, version: &str) {
    match Advice::on(version) {
        Advice::Fine => debug!(endpoint, version, "etcd's version"),
        Advice::StatusNeedsRoot => {
            info!(endpoint, version, "this etcd shows its status only to the root role; {RECOMMENDED} is recommended");
        }
        Advice::EndOfLife => info!(endpoint, version, "{}", known_problem(version).unwrap_or_default()),
        Advice::StaleReads => warn!(endpoint, version, "{}", known_problem(version).unwrap_or_default()),
        Advice::Unknown => info!(endpoint, version, "etcd's version is not known to this program"),
    }
}

/// Why an operator should upgrade from this version.
pub(super) fn known_problem(version: &str) -> Option<String> {
    match Advice::on(version) {
        Advice::Fine | Advice::StatusNeedsRoot | Advice::Unknown => None,
        Advice::EndOfLife => Some(format!("etcd 3.4 has reached its end of life; {RECOMMENDED} is recommended")),
        Advice::StaleReads => Some(format!(
            "this etcd can serve stale reads (etcd issue 20418), so each renewal is confirmed with a write to its log, \
             and a disk that stalls for seconds leaves nobody leading; {RECOMMENDED} needs no such writes"
        )),
    }
}

/// Whether the linearizable reads of this version are never stale.
pub(super) fn has_fresh_reads(version: &str) -> bool {
    !matches!(Advice::on(version), Advice::StaleReads | Advice::Unknown)
}

/// The worst known problem of a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Advice {
    Fine,
    StatusNeedsRoot,
    EndOfLife,
    StaleReads,
    Unknown,
}

impl Advice {
    fn on(version: &str) -> Self {
        let Some(version) = numbers(version) else { return Self::Unknown };
        match version {
            (0..=2, ..) | (3, 0..=3, _) | (3, 4, 0..=41) | (3, 5, 0..=27) | (3, 6, 0..=8) => Self::StaleReads,
            (3, 4, _) => Self::EndOfLife,
            (3, 5, 28..=31) | (3, 6, 9..=11) => Self::StatusNeedsRoot,
            _ => Self::Fine,
        }
    }
}

/// The three numbers of a version such as `3.5.32`, without what pre-releases and builds append.
fn numbers(version: &str) -> Option<(u64, u64, u64)> {
    let core = version.trim_start_matches('v').split(['-', '+']).next()?;
    let mut parts = core.split('.').map(|part| part.parse().ok());
    let numbers = (parts.next()??, parts.next()??, parts.next()??);
    parts.next().is_none().then_some(numbers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_worst_known_problem_of_a_version_is_reported() {
        for (version, advice) in [
            ("3.3.27", Advice::StaleReads),
            ("3.4.41", Advice::StaleReads),
            ("3.4.42", Advice::EndOfLife),
            ("3.5.0", Advice::StaleReads),
            ("3.5.27", Advice::StaleReads),
            ("3.5.28", Advice::StatusNeedsRoot),
            ("3.5.31", Advice::StatusNeedsRoot),
            ("v3.5.32", Advice::Fine),
            ("3.6.0-rc.1", Advice::StaleReads),
            ("3.6.8", Advice::StaleReads),
            ("3.6.9", Advice::StatusNeedsRoot),
            ("3.6.12+custom", Advice::Fine),
            ("3.7.0", Advice::Fine),
            ("2.3.8", Advice::StaleReads),
            ("4.0.0", Advice::Fine),
            ("3.6", Advice::Unknown),
            ("", Advice::Unknown),
        ] {
            assert_eq!(Advice::on(version), advice, "{version}");
        }
    }
}
