//! Configurations for unit tests, from the flags that a user would write.

use bellwether_process::input::{ElectionVariables, Faults, StoreEnvironment, VariableNames};
use clap::{Args as _, FromArgMatches as _};

use crate::settings::environment::ProcessEnvironment;
use crate::settings::{CommandFlags, RunFlags};
use crate::sidecar::Config;

/// The host `web-0`, which is not in Kubernetes.
pub(crate) fn outside_a_cluster() -> ProcessEnvironment {
    ProcessEnvironment {
        store: StoreEnvironment {
            password: None,
            namespace_file: "/nonexistent/namespace".into(),
            token_file: "/nonexistent/token".into(),
            in_cluster: false,
            election: ElectionVariables::default(),
            variables: VariableNames::default(),
            runs_credential_plugin: false,
        },
        host_name: "web-0".into(),
        pod_election: None,
        pod_is_of_job: false,
        pod_and_node_ip: None,
        trial_etcd: None,
        has_term: false,
        has_failover_time: false,
        has_command_health: false,
        session_ttl: None,
        own_ips: || vec![[127, 0, 0, 1].into(), [10, 1, 0, 7].into()],
        elector_variable: |_| None,
    }
}

/// That host, after a change of what the stores know about it.
pub(crate) fn outside_with(change: impl FnOnce(&mut StoreEnvironment)) -> ProcessEnvironment {
    let mut environment = outside_a_cluster();
    change(&mut environment.store);
    environment
}

/// The pod `web-0` in the namespace `default`. The configuration checks only that the token's file exists.
pub(crate) fn in_a_pod() -> ProcessEnvironment {
    let namespace_file = concat!(env!("CARGO_MANIFEST_DIR"), "/src/settings/testing-namespace.txt").into();
    outside_with(|it| (it.token_file, it.namespace_file, it.in_cluster) = ("/dev/null".into(), namespace_file, true))
}

/// Parses these flags of `run`, or of `exec` if a command follows them. The election is `web`, and a lock in etcd has one
/// endpoint, unless the flags say more.
pub(crate) fn parse_in(environment: &ProcessEnvironment, flags: &str) -> Result<Config, Vec<String>> {
    let subcommand = if flags.contains("-- ") { "exec" } else { "run" };
    let is_in_etcd = !["lease", "file", "postgres"].iter().any(|kind| flags.contains(&format!("--lock {kind}")));
    let etcd = if is_in_etcd { "--etcd-endpoints http://a:2379" } else { "" };
    let line = format!("{subcommand} --election web {etcd} {flags}");
    let parser = RunFlags::augment_args(clap::Command::new(subcommand));
    let parser = if subcommand == "exec" { CommandFlags::augment_args(parser) } else { parser };
    // The variables of the test's own process must not count.
    let parser = parser.args_override_self(true).mut_args(|flag| flag.env(None));
    let matches = parser.try_get_matches_from(line.split_whitespace()).expect("the flags exist");
    let run = RunFlags::from_arg_matches(&matches).expect("every value is text");
    let command = (subcommand == "exec").then(|| CommandFlags::from_arg_matches(&matches).expect("it has a command"));
    let mut faults = Faults::default();
    let config = Config::parse(&run, command.as_ref(), environment, &mut faults);
    faults.finish(config).map_err(|faults| faults.iter().map(ToString::to_string).collect())
}

/// The configuration of these flags, in a pod.
pub(crate) fn config(flags: &str) -> Config {
    parse_in(&in_a_pod(), flags).expect("the configuration is valid")
}

/// The faults of these flags, in a pod.
pub(crate) fn faults(flags: &str) -> Vec<String> {
    parse_in(&in_a_pod(), flags).expect_err("the configuration is invalid")
}

/// The only fault of these flags, in a pod.
pub(crate) fn fault(flags: &str) -> String {
    let [fault] = faults(flags).try_into().expect("there is one fault");
    fault
}
