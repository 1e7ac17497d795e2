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

/// Adds the value for each flag in the note, unless the note names that value already.
pub(super) fn with_chart_values(note: &str) -> String {
    let has_word =
        |word: &str| note.split(|letter: char| !letter.is_alphanumeric() && letter != '-').any(|it| it == word);
    let missing = VALUES.iter().filter(|(flag, value)| has_word(flag) && !note.contains(value));
    let named: Vec<_> = missing.map(|(flag, value)| format!("{flag} is {value}")).collect();
    if named.is_empty() { note.to_owned() } else { format!("{note} (in the charts, {})", named.join(", ")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flag_gets_its_value_once() {
        assert_eq!(
            with_chart_values("correct --etcd-endpoints, or --lock-key; see --etcd-endpoints"),
            "correct --etcd-endpoints, or --lock-key; see --etcd-endpoints (in the charts, --etcd-endpoints is \
             etcd.endpoints, --lock-key is election.lockKey)"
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
