//! docs/metrics.md describes the metrics that exist, and docs/runbooks/BellwetherNoLeader.md their reasons and codes.
//! Label values are derived from the names of variants, so these tests also fail when a renamed variant would change a
//! released name.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_election::etcd::CallErrorKind;
use bellwether_election::{NotLeading, View};
use bellwether_jobs::{JobInterval, JobName, JobRecord, RunId, RunState};
use bellwether_kubernetes_pod::KubernetesReport;
use bellwether_locks::{Counts, GroupCounts, GroupName};
use bellwether_types::ids::{Epoch, Identity};
use bellwether_types::timings::{Timings, TimingsRequest};
use strum::VariantNames as _;

use super::{ApiServerUse, Metrics};

const PAGE: &str = include_str!("../../../docs/metrics.md");
const RUNBOOK: &str = include_str!("../../../docs/runbooks/BellwetherNoLeader.md");

/// The cells of each row of the tables in this text.
fn rows(text: &str) -> impl Iterator<Item = Vec<&str>> {
    let rows = text.lines().filter_map(|line| line.strip_prefix("| "));
    rows.map(|row| row.split('|').map(|cell| cell.trim().trim_matches('`')).collect())
}

/// The words in the first column of the table below this heading of the runbook.
fn first_column(heading: &str) -> BTreeSet<&'static str> {
    let has_heading = |section: &&str| section.trim_start_matches(['#', ' ']).lines().next() == Some(heading);
    let section = RUNBOOK.split("\n#").find(has_heading).expect("the page has the heading");
    rows(section).skip(1).flat_map(|row| row[0].split(", ")).collect()
}

/// A sidecar with the label, the leader port, a deputy, locks, shards and one job, after a scrape.
fn all_metrics() -> Metrics {
    let request = TimingsRequest { failover_time: Some(std::time::Duration::from_secs(3)), ..Default::default() };
    let timings = Timings::new(request).expect("the timings are valid");
    let metrics = Metrics::new("web", &timings, ApiServerUse::Label).expect("the names differ");
    metrics.add_leader_port().expect("the names differ");
    let now = bellwether_process::clock::now();
    let record = JobRecord {
        run: RunId::random(1),
        by: Identity::new("web-0"),
        every: JobInterval::new(std::time::Duration::from_hours(24)).expect("a day is a valid interval"),
        slot: now.wall,
        taken_at: now.wall,
        starts: 1,
        state: RunState::Ended { exit_code: 0, at: now.wall },
        last_success: Some(now.wall),
        neighbours: None,
        program: None,
        command_hash: None,
        report: None,
    };
    metrics.observe_job(&JobName::parse("nightly").expect("the name is valid"), &record, None);
    metrics.set_lock_counts(Counts::default());
    let group = GroupName::parse("tenants").expect("the name is valid");
    metrics.set_group_counts(&[GroupCounts { group, of: 4, held: 1, failing: 0, unowned: Some(0) }]);
    metrics.observe_api_server(&KubernetesReport::PodReady(Some(true)));
    metrics.render(&View::starting(Epoch(0), now.wall), now).expect("the metrics can be written");
    metrics
}

#[test]
fn the_page_has_every_metric_with_its_type_and_its_labels() {
    let mut documented = BTreeMap::new();
    for row in rows(PAGE).filter(|row| matches!(row[1], "counter" | "gauge" | "histogram")) {
        let labels = row[2].split("` `").chain(["election"]).filter(|label| !label.is_empty());
        documented.insert(row[0], (row[1].to_owned(), labels.collect::<BTreeSet<_>>()));
    }
    let families = all_metrics().registry.gather();
    for family in &families {
        let kind = format!("{:?}", family.get_field_type()).to_lowercase();
        let labels = family.get_metric()[0].get_label().iter().map(prometheus::proto::LabelPair::name).collect();
        assert_eq!(documented.remove(family.name()), Some((kind, labels)), "{}", family.name());
    }
    assert!(documented.is_empty(), "these do not exist: {documented:?}");
}

#[test]
fn the_pages_have_every_value_of_a_label() {
    let mut words: BTreeSet<&str> = PAGE.split(|c: char| !c.is_alphanumeric() && c != '_').collect();
    words.extend(["Reasons not to lead", "etcd", "The API server"].into_iter().flat_map(first_column));
    // Users and clients choose these, or docs/openapi.yaml lists them. An operation is an internal step.
    let is_free = |metric: &str, label: &str| {
        matches!(label, "election" | "name" | "job_name" | "group" | "version" | "operation")
            || metric == "bellwether_http_requests_total"
    };
    for family in all_metrics().registry.gather() {
        let labels = family.get_metric().iter().flat_map(prometheus::proto::Metric::get_label);
        for label in labels.filter(|label| !is_free(family.name(), label.name())) {
            assert!(words.contains(label.value()), "{} has {}={}", family.name(), label.name(), label.value());
        }
    }
}

#[test]
fn the_runbook_explains_every_reason_not_to_lead_and_every_code_of_etcd() {
    assert_eq!(first_column("Reasons not to lead"), NotLeading::VARIANTS.iter().copied().collect());
    assert_eq!(first_column("etcd"), CallErrorKind::VARIANTS.iter().copied().collect());
}
