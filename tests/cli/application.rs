//! Wrong flags for the application's health are refused at the start, like all other wrong flags.

use crate::faults::{MINIMAL, fault, faults};
use crate::program::{run_with, say};

#[test]
fn probe_settings_out_of_range_are_refused() {
    let asked = ["--app-health", "tcp://localhost:5432"];
    assert_eq!(
        fault(&[&asked[..], &["--app-health-timeout", "1ms"]].concat()),
        "--app-health-timeout: 1ms is out of range; choose 10ms to 1h"
    );
    assert_eq!(
        fault(&[&asked[..], &["--app-health-start-grace", "2h"]].concat()),
        "--app-health-start-grace: 2h is out of range; choose 0s to 1h"
    );
    for count in ["0", "101", "+1", "two"] {
        assert_eq!(
            fault(&[&asked[..], &["--app-health-failures", count]].concat()),
            format!("--app-health-failures: {count:?} is not a whole number from 1 to 100; write for example 3")
        );
    }
}

#[test]
fn all_probe_errors_are_reported_at_once_with_their_sources() {
    let environment = [("BELLWETHER_APP_HEALTH_INTERVAL", "50ms"), ("BELLWETHER_APP_HEALTH_SUCCESSES", "0")];
    let more = ["--app-health", "ftp://x", "--app-health-timeout", "soon"];
    assert_eq!(
        faults(&run_with(&[&MINIMAL[..], &more].concat(), &environment)),
        [
            "--app-health: is none of http://, tcp://, unix:, exec:, file: and pod; write for example \
             http://localhost:8080/healthz",
            "--app-health-interval: 50ms is out of range; choose 100ms to 1h (set by BELLWETHER_APP_HEALTH_INTERVAL)",
            "--app-health-timeout: \"soon\" is not a duration; write for example 15s, 500ms or 1m30s",
            "--app-health-successes: \"0\" is not a whole number from 1 to 100; write for example 3 (set by \
             BELLWETHER_APP_HEALTH_SUCCESSES)",
        ]
    );
}

#[test]
fn probe_settings_without_a_target_are_refused() {
    let said = say(&[&MINIMAL[..], &["--app-health-timeout", "1s", "--app-health-failures", "2"]].concat());
    assert_eq!(
        faults(&said),
        [
            "--app-health-timeout: is set without --app-health; set --app-health too, or leave it out",
            "--app-health-failures: is set without --app-health; set --app-health too, or leave it out",
        ]
    );
}

#[test]
fn the_pod_needs_a_token_and_is_not_asked() {
    let token = "/var/run/secrets/kubernetes.io/serviceaccount/token";
    let no_token = format!(
        "--app-health: pod reads the pod's status from the API server, but {token:?}, the token for it, does not \
         exist; mount the service account token into this container, give --kubeconfig, or probe the \
         application itself, for example with http://localhost:8080/healthz"
    );
    assert_eq!(fault(&["--app-health", "pod"]), no_token);
    assert_eq!(fault(&["--app-health", "pod?ready=true", "--pod-label", "off"]), no_token);
    let said = say(&[&MINIMAL[..], &["--app-health", "pod?ready=1", "--app-health-interval", "1s"]].concat());
    assert_eq!(
        faults(&said),
        [
            "--app-health: \"pod?ready=1\" has a ready that is neither true nor false; write pod?ready=true or pod?ready=false",
            "--app-health-interval: is for probes, but --app-health pod reads the pod's status instead; leave it out",
            no_token.as_str(),
        ]
    );
}

#[test]
fn settings_for_leading_are_refused_for_an_observer() {
    assert_eq!(
        fault(&["--never-lead", "--app-health", "tcp://localhost:5432"]),
        "--app-health: has no effect with --never-lead; leave one of them out"
    );
    assert_eq!(fault(&["--never-lead=perhaps"]), "--never-lead: \"perhaps\" is unknown; choose one of true, false");
}
