//! The terms that a sidecar has seen: how each ended, and for how long nobody led afterwards.

use std::time::Duration;

use bellwether_process::input::{HumanDuration, printable};

use super::page::{Style, Table};
use crate::api::TermBody;

/// `terms` begins with the newest. `is_held`: that term still has the lock. Such a term alone is no history.
pub fn table(terms: &[TermBody], is_held: bool, style: Style) -> Table {
    let row = |(index, it): (usize, &TermBody)| {
        let ended = match it.ended.as_deref() {
            None if index == 0 && is_held => "-".into(),
            None => "unknown".into(),
            Some("released_by_deputy") => "released by the deputy or force-release".into(),
            Some(other) => printable(other),
        };
        let gap = match (it.leaderless_min_ms.map(rounded), it.leaderless_max_ms.map(rounded)) {
            (None, None) => if index == 0 { "-" } else { "unknown" }.into(),
            (Some(least), Some(most)) if least == most => most,
            (Some(least), None) => format!("at least {least}"),
            (_, Some(most)) => format!("up to {most}"),
        };
        [it.term.to_string(), printable(&it.name), style.time(&it.seen_at), ended, gap]
    };
    let shown = if is_held && terms.len() == 1 { &[] } else { terms };
    Table::new(["TERM", "LEADER", "FIRST SEEN", "ENDED", "THEN NO LEADER FOR"], shown.iter().enumerate().map(row))
}

/// The JSON has the exact numbers.
fn rounded(millis: u64) -> String {
    match millis {
        0..1000 => format!("{millis}ms"),
        1000..60_000 => format!("{:.1}s", Duration::from_millis(millis).as_secs_f64()),
        60_000.. => HumanDuration(Duration::from_secs(millis / 1000)).to_string(),
    }
}
