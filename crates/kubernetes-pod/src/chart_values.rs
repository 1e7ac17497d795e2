//! Whoever reads an event has most likely installed a chart, and has never seen the flags that the event names.

/// The flags that an event can advise, and the value of the charts for each.
const VALUES: [(&str, &str); 21] = [
    ("--app-health", "appHealth.target"),
    ("--attempt-timeout", "timings.attemptTimeout"),
    ("--election", "election.name"),
    ("--epoch", "election.epoch"),
    ("--etcd-ca-file", "etcd.tls.ca"),
    ("--etcd-cert-file", "etcd.tls.client"),
    ("--etcd-endpoints", "etcd.endpoints"),
    ("--etcd-password-file", "etcd.auth"),
    ("--etcd-server-name", "etcd.tls.serverName"),
    ("--etcd-user", "etcd.auth"),
    ("--failover-time", "timings.failoverTime"),
    ("--lease-name", "lock.leaseName"),
    ("--lease-ttl", "timings.leaseTtl"),
    ("--lock", "lock.kind"),
    ("--lock-key", "election.lockKey"),
    ("--namespace", "election.namespace"),
    ("--never-lead", "election.neverLead"),
    ("--postgres-password-file", "postgres.auth"),
    ("--postgres-url", "postgres.url"),
    ("--prefer-after", "election.preferAfter"),
    ("--priority", "election.priority"),
];

/// Adds the values to each clause that names their flags, unless the note names them already. They are not appended to the
/// note, because it can end with a command to paste.
pub(super) fn with_chart_values(note: &str) -> String {
    let mut explained = String::new();
    for clause in note.split_inclusive([',', ';']) {
        let words = clause.split(|letter: char| !letter.is_alphanumeric() && letter != '-');
        let values = words.filter_map(|word| Some(VALUES.iter().find(|(flag, _)| *flag == word)?.1));
        let mut missing: Vec<_> = values.filter(|value| !note.contains(value) && !explained.contains(value)).collect();
        missing.dedup();
        let text = clause.trim_end_matches([',', ';']);
        explained += text;
        if !missing.is_empty() {
            explained.extend([" (", &missing.join(" and "), " in the charts)"]);
        }
        explained += &clause[text.len()..];
    }
    explained
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flag_gets_its_value_once() {
        assert_eq!(
            with_chart_values(
                "add --lock queue, correct --election or --namespace; see --lock, then: etcdctl del /web"
            ),
            "add --lock queue (lock.kind in the charts), correct --election or --namespace (election.name and \
             election.namespace in the charts); see --lock, then: etcdctl del /web"
        );
        for complete in ["web-1 became leader", "use --epoch 2 (election.epoch in the charts)"] {
            assert_eq!(with_chart_values(complete), complete);
        }
    }

    #[test]
    fn each_flag_and_each_value_exists() {
        let (flags, values) = (include_str!("../../../docs/cli.md"), include_str!("../../../docs/values.md"));
        for (flag, value) in VALUES {
            assert!(flags.contains(&format!("`{flag}")), "{flag}");
            assert!(values.contains(&format!("| `{value}")), "{value}");
        }
    }
}
