//! No command that changes a lock guesses which lock is meant.

use std::fs;

use anyhow::Result;
use tempfile::TempDir;

use crate::program::{CommandOutput, run_with};

const IN_A_POD: (&str, &str) = ("KUBERNETES_SERVICE_HOST", "127.0.0.1");
/// Each command, and what follows the flags of its store. The timeout of `run` is wrong, so that it never starts.
const COMMANDS: [(&str, &str); 6] = [
    ("run --drain-timeout soon", ""),
    ("exec --http 127.0.0.1:0 --telemetry 127.0.0.1:0", "-- /bin/true"),
    ("once report --every 1d", "-- /bin/true"),
    ("once report --forget", ""),
    ("lock migrate", "-- /bin/true"),
    ("force-release --leader web-0 --yes", ""),
];

/// Runs a command whose store is a new folder.
fn run((command, end): (&str, &str), flags: &str, environment: &[(&str, &str)]) -> Result<CommandOutput> {
    let folder = TempDir::new()?;
    let line = format!("{command} --election web --lock-dir {} {flags} {end}", folder.path().display());
    Ok(run_with(&line.split_whitespace().collect::<Vec<_>>(), environment))
}

#[test]
fn in_a_pod_without_a_token_the_namespace_must_be_given() -> Result<()> {
    const REFUSAL: &str = "--namespace: is missing; this container has no service account token";
    if fs::exists("/var/run/secrets/kubernetes.io/serviceaccount/namespace")? {
        return support::skip("the tests run in a pod with a token");
    }
    for command in COMMANDS {
        let said = run(command, "", &[IN_A_POD])?;
        assert!(said.code == Some(64) && said.err.contains(REFUSAL), "{command:?}: {said:?}");
        let said = run(command, "--namespace shop", &[IN_A_POD])?;
        assert!(!said.err.contains(REFUSAL), "{command:?}: {said:?}");
    }
    let said = run(("check", ""), "", &[IN_A_POD])?;
    assert!(said.code == Some(64) && said.out.contains("--namespace: is missing"), "{said:?}");
    let said = run(("status", ""), "", &[IN_A_POD])?;
    assert!(said.code != Some(64) && !said.err.contains(REFUSAL), "it only reads: {said:?}");
    Ok(())
}

#[test]
fn a_misspelt_namespace_is_refused_unless_the_namespace_is_set() -> Result<()> {
    const REFUSAL: &str = "error: BELLWETHER_NAMESPCE: is set, but BELLWETHER_NAMESPACE is not";
    for command in COMMANDS {
        let said = run(command, "", &[("BELLWETHER_NAMESPCE", "shop")])?;
        assert!(said.code == Some(64) && said.err.contains(REFUSAL), "{command:?}: {said:?}");
        for (flags, value) in [("--namespace shop", "shop"), ("", "")] {
            let said = run(command, flags, &[("BELLWETHER_NAMESPCE", value)])?;
            assert!(!said.err.contains(REFUSAL), "{command:?}: {said:?}");
        }
    }
    let said = run(("check", ""), "", &[("BELLWETHER_NAMESPCE", "shop")])?;
    assert!(said.code == Some(64) && said.out.contains("BELLWETHER_NAMESPCE: is set, but"), "{said:?}");
    Ok(())
}

#[test]
fn a_near_miss_of_each_variable_that_decides_the_lock_is_refused() {
    for (source, near_miss, meant) in [
        ("store", "BELLWEATHER_NAMESPACE", "NAMESPACE"),
        ("store", "bellwether_namespace", "NAMESPACE"),
        ("store", "BELLWETHER_NAME_SPACE", "NAMESPACE"),
        ("store", "BELLWETHER_ELECTION_NAMESPACE", "NAMESPACE"),
        ("store", "BELLWETHER_ELECTON", "ELECTION"),
        ("store", "BELLWETHER_LOKC", "LOCK"),
        ("store", "BELLWETHER_LOCKKEY", "LOCK_KEY"),
        ("store", "BELLWETHER_LEASE_NAEM", "LEASE_NAME"),
        ("store", "BELLWETHER_LOCK_DIRS", "LOCK_DIR"),
        ("store", "BELLWETHER_ETCD_ENDPOINT", "ETCD_ENDPOINTS"),
        ("store", "BELLWETHER_POSTGRES_URI", "POSTGRES_URL"),
        ("store", "BELLWETHER_KUBE_CONFIG", "KUBECONFIG"),
        ("store", "BELLWETHER_EPOC", "EPOCH"),
        ("", "BELLWETHER_FORM", "FROM"),
        ("", "BELLWETHER__API", "API"),
    ] {
        // The command is missing, so nothing is asked.
        let said = run_with(&["lock", "migrate"], &[("BELLWETHER_FROM", source), (near_miss, "secret")]);
        let refusal = format!("error: {near_miss}: is set, but BELLWETHER_{meant} is not");
        assert!(said.err.contains(&refusal) && !said.err.contains("secret"), "{said:?}");
    }
}

#[test]
fn the_variables_of_services_and_other_unknown_variables_refuse_nothing() -> Result<()> {
    let services = ["", "_LOCK", "_NAMESPACE", "_ELECTION", "_ETCD", "_ETCD_END", "_POSTGRES", "_LEASE", "_API"];
    let ends = ["PORT", "SERVICE_HOST", "SERVICE_PORT", "SERVICE_PORT_API", "PORT_80_TCP", "PORT_80_TCP_ADDR"];
    let of_services = services.iter().flat_map(|name| ends.map(|end| format!("BELLWETHER{name}_{end}")));
    let others =
        ["APP", "POSTGRES", "POSTGRES_USER", "LOCK_TTL", "POD_NAMESPCE"].map(|end| format!("BELLWETHER_{end}"));
    let names: Vec<String> = of_services.chain(others).collect();
    let environment: Vec<_> = names.iter().map(|name| (name.as_str(), "tcp://10.0.0.1:80")).collect();
    let said = run(("lock migrate", "-- /bin/echo ran"), "", &environment)?;
    assert_eq!((said.code, said.out.as_str()), (Some(0), "ran\n"), "{said:?}");
    Ok(())
}
