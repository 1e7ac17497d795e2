//! Prints the results, for people or as JSON.

use bellwether_process::input::printable;
use bellwether_store::{Finding, Findings, Verdict};
use serde_json::json;

use super::timings::Outlook;
use crate::settings::StatusFormat;

/// There is no `outlook` if the settings are invalid.
pub(super) fn render(format: StatusFormat, found: &Findings, outlook: Option<&Outlook>) -> String {
    match format {
        StatusFormat::Json => {
            format!("{:#}\n", json!({"ok": !found.has_failed(), "checks": found, "timings": outlook}))
        }
        StatusFormat::Table => table(found, outlook),
    }
}

fn table(found: &Findings, outlook: Option<&Outlook>) -> String {
    let mut lines: Vec<String> = found.0.iter().map(line).collect();
    let [passed, warned, failed] = [Verdict::Ok, Verdict::Warning, Verdict::Failed]
        .map(|verdict| found.0.iter().filter(|finding| finding.verdict == verdict).count());
    lines.push(format!("\nResult        {failed} failed, {warned} with a warning, {passed} ok"));
    if let Some(Outlook { failover, store_outage, worst_case }) = outlook {
        let rows = [("Failover", failover), ("Store outage", store_outage), ("Worst case", worst_case)];
        lines.extend(rows.map(|(title, estimate)| format!("{title:<14}{}", estimate.message)));
    }
    lines.join("\n") + "\n"
}

fn line(Finding { topic, verdict, message }: &Finding) -> String {
    let verdict = match verdict {
        Verdict::Ok => "ok",
        Verdict::Warning => "WARN",
        Verdict::Failed => "FAIL",
    };
    format!("{verdict:<6}{:<12}{}", <&str>::from(topic), printable(message))
}
