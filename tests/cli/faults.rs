//! A wrong configuration is refused at the start: exit code 64, one line per fault, all faults at once.

use std::fs;

use rcgen::{CertificateParams, KeyPair};
use tempfile::TempDir;

use crate::program::{CommandOutput, run_with, say};

/// The flags that have no default, and an identity that does not depend on the machine.
pub const MINIMAL: [&str; 7] =
    ["run", "--election", "web", "--etcd-endpoints", "http://localhost:2379", "--identity", "web-0"];

/// The same with an endpoint that needs TLS.
pub const HTTPS: [&str; 7] =
    ["run", "--election", "web", "--identity", "web-0", "--etcd-endpoints", "https://127.0.0.1:1"];

/// Every line but the last, which points to the help.
pub fn faults(said: &CommandOutput) -> Vec<&str> {
    assert_eq!((said.code, said.out.as_str()), (Some(64), ""), "{}", said.err);
    let mut lines: Vec<&str> = said.err.lines().collect();
    assert_eq!(lines.pop(), Some("See bellwether run --help."), "{}", said.err);
    lines.iter().map(|line| line.strip_prefix("error: ").expect("every fault is marked as an error")).collect()
}

/// The only fault of the necessary flags together with these.
pub fn fault(more: &[&str]) -> String {
    fault_of(&[&MINIMAL, more].concat())
}

/// As [`fault`], with an endpoint that needs TLS.
pub fn fault_with_tls(more: &[&str]) -> String {
    fault_of(&[&HTTPS, more].concat())
}

fn fault_of(arguments: &[&str]) -> String {
    let said = say(arguments);
    let faults = faults(&said);
    assert_eq!(faults.len(), 1, "{faults:#?}");
    faults[0].to_owned()
}

#[test]
fn settings_without_a_default_are_required_and_an_empty_variable_counts_as_not_set() {
    let empty = [
        ("BELLWETHER_ELECTION", ""),
        ("BELLWETHER_ETCD_ENDPOINTS", ""),
        ("BELLWETHER_LEASE_TTL", ""),
        ("BELLWETHER_HTTP", ""),
        ("BELLWETHER_ALLOW_REMOTE_RESIGN", ""),
        ("BELLWETHER_ETCD_PASSWORD", ""),
    ];
    let said = run_with(&["run", "--identity", "web-0"], &empty);
    assert_eq!(
        faults(&said),
        [
            "--election: is missing; name the election, for example --election web",
            "--etcd-endpoints: is missing; list etcd's URLs, for example --etcd-endpoints \
             https://etcd-0:2379,https://etcd-1:2379; in Kubernetes without an etcd, use --lock lease; elsewhere \
             --lock postgres, or on one machine --lock file",
        ]
    );
}

#[test]
fn all_faults_are_reported_at_once() {
    let arguments = "run --identity a/b --etcd-endpoints ftp://a:1,,http://b:2,http://B:2/ --ttl 4s --safety-margin 3s \
                     --answer-validity 11s --http nowhere --log-level loud --epoch none";
    let arguments: Vec<&str> = arguments.split_ascii_whitespace().collect();
    let environment =
        [("BELLWETHER_ELECTION", "web/1"), ("BELLWETHER_NAMESPACE", "Shop"), ("BELLWETHER_DRAIN_TIMEOUT", "10s")];
    assert_eq!(
        faults(&run_with(&arguments, &environment)),
        [
            "--election: \"web/1\" is not a Kubernetes label value; use letters, digits, '-', '_' and '.', with a \
             letter or digit at both ends (set by BELLWETHER_ELECTION)",
            "--namespace: \"Shop\" is not a Kubernetes namespace; use lower-case letters, digits and '-', with a \
             letter or digit at both ends (set by BELLWETHER_NAMESPACE)",
            "--etcd-endpoints: \"ftp://a:1\" has the unknown scheme \"ftp\"; use http or https",
            "--etcd-endpoints: item 2 is empty; leave out the extra comma",
            "--etcd-endpoints: \"http://b:2\" is listed twice; leave one out",
            "--identity: \"a/b\" contains '/', which separates the parts of etcd keys; leave it out",
            "--epoch: \"none\" is not a whole number from 0 to 18446744073709551615; write for example 1",
            "--lease-ttl: 4s is too short for two renewal attempts: --keepalive-interval 1s333ms + 2 × \
             --attempt-timeout 666ms + --safety-margin 3s = 5s666ms > 4s; raise --lease-ttl or lower one \
             of the others",
            "--answer-validity: 11s > --drain-timeout 10s: a release waits until the last answer has expired, so \
             --drain-timeout must be at least as long; lower --answer-validity or raise --drain-timeout (set by \
             BELLWETHER_DRAIN_TIMEOUT)",
            "--http: \"nowhere\" does not start with an IP address; write for example 127.0.0.1:4040, [::1]:4040 or \
             localhost:4040",
            "--log-level: \"loud\" is unknown; choose one of error, warn, info, debug",
        ]
    );
}

#[test]
fn a_flag_wins_over_its_variable() {
    let said = run_with(&[&MINIMAL[..], &["--ttl", "1s"]].concat(), &[("BELLWETHER_LEASE_TTL", "nonsense")]);
    assert_eq!(faults(&said), ["--lease-ttl: 1s is out of range; choose 2s to 1h"]);
}

#[test]
fn a_mistyped_flag_is_refused_with_a_suggestion() {
    let said = say(&[&MINIMAL[..], &["--lease-tt", "2s"]].concat());
    assert_eq!(said.code, Some(64));
    assert!(said.err.contains("'--lease-tt'") && said.err.contains("did you mean --lease-ttl?"), "{}", said.err);
}

#[test]
fn aliases_of_a_flag_have_the_same_effect() {
    for (name, fault_of_empty) in [
        ("--id", "--identity: \"\" is empty"),
        ("--election-namespace", "--namespace: \"\" is empty"),
        ("--ttl", "--lease-ttl: \"\" is empty; write for example 15s"),
    ] {
        let mut arguments = vec!["run", "--election", "web", "--etcd-endpoints", "http://localhost:2379", name, ""];
        if name != "--id" {
            arguments.extend(["--identity", "web-0"]);
        }
        assert_eq!(fault_of(&arguments), fault_of_empty, "{name}");
    }
}

#[test]
fn the_password_is_not_taken_from_a_flag_and_not_repeated() {
    for arguments in [&["run", "--etcd-password", "hunter2"][..], &["run", "--etcd-password=hunter2"]] {
        let said = say(arguments);
        assert_eq!((said.code, said.out.as_str()), (Some(64), ""));
        assert_eq!(
            said.err,
            "error: --etcd-password: does not exist, because everyone on the machine can read command lines; put the \
             password into a file and give --etcd-password-file, or set the environment variable \
             BELLWETHER_ETCD_PASSWORD\n"
        );
    }
}

#[test]
fn a_part_of_a_connection_string_that_belongs_to_no_flag_is_not_repeated() {
    for rest in [&["--postgres-url", "host=db", "password=hunter2"][..], &["postgres://app:hunter2@db/shop"]] {
        for command in [&["run"][..], &["exec"], &["once", "report", "--every", "1h"]] {
            let said = say(&[command, rest].concat());
            assert!(said.code == Some(64) && !said.err.contains("hunter2"), "{command:?}: {}", said.err);
        }
    }
}

/// The flags that no other test here gives a wrong value. Each parser has its own test, with all its reasons.
#[test]
fn a_wrong_value_is_refused_with_its_flag() {
    for (flags, message) in [
        (&["--attempt-timeout", "1ms"][..], "--attempt-timeout: 1ms is too short; choose at least 10ms"),
        (
            &["--reconnect-window", "5"],
            "--reconnect-window: \"5\" has no unit; write 5s for seconds or 5ms for milliseconds",
        ),
        (&["--lock-key", "/a/"], "--lock-key: \"/a/\" ends with '/'; leave the last '/' out"),
        (
            &["--http", "unix:/a", "--http", "unix:/a"],
            "--http: unix:/a collides with --http unix:/a; choose another address or port for one of them",
        ),
        (
            &["--telemetry", "unix:/a"],
            "--telemetry: \"unix:/a\" is a unix socket; telemetry listens on TCP, for example 0.0.0.0:4041",
        ),
        (&["--log-format", "xml"], "--log-format: \"xml\" is unknown; choose one of auto, text, json"),
        (&["--allow-remote-resign=maybe"], "--allow-remote-resign: \"maybe\" is unknown; choose one of true, false"),
    ] {
        assert_eq!(fault(flags), message);
    }
}

#[test]
fn user_and_password_must_be_set_together_and_in_one_place() {
    let folder = TempDir::new().expect("a temporary folder can be created");
    let file = write(&folder, "password", "hunter2\n");
    let empty = write(&folder, "empty", "\n");
    assert_eq!(
        fault(&["--etcd-user", "web"]),
        "--etcd-user: is set without a password; give --etcd-password-file or the environment variable \
         BELLWETHER_ETCD_PASSWORD"
    );
    assert_eq!(
        fault(&["--etcd-password-file", &file]),
        "--etcd-password-file: is set without --etcd-user; give both or neither"
    );
    assert_eq!(
        fault(&["--etcd-user", "web", "--etcd-password-file", &empty]),
        format!("--etcd-password-file: \"{empty}\" is empty; write the password into it")
    );
    let password = [("BELLWETHER_ETCD_PASSWORD", "hunter2")];
    let said = run_with(&MINIMAL, &password);
    assert_eq!(faults(&said), ["BELLWETHER_ETCD_PASSWORD: is set without --etcd-user; give both or neither"]);
    let said = run_with(&[&MINIMAL[..], &["--etcd-user", "web", "--etcd-password-file", &file]].concat(), &password);
    assert_eq!(faults(&said), ["--etcd-password-file: is set, and so is BELLWETHER_ETCD_PASSWORD; keep one of them"]);
}

#[test]
fn the_ca_certificate_is_read_before_anything_is_started() {
    let folder = TempDir::new().expect("a temporary folder can be created");
    let text = write(&folder, "text", "not PEM at all\n");
    let broken = write(&folder, "broken", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n");
    let with = |ca_file: &str| fault_with_tls(&["--etcd-ca-file", ca_file]);

    assert_eq!(
        fault_with_tls(&[]),
        "--etcd-ca-file: is missing; https endpoints need the PEM file of the authority that signed etcd's \
         certificates, which etcdctl takes as --cacert"
    );
    assert_eq!(
        with(&text),
        format!(
            "--etcd-ca-file: \"{text}\" holds no PEM certificate; give a file with a block \"-----BEGIN CERTIFICATE-----\""
        )
    );
    let of_broken = with(&broken);
    let start = format!("--etcd-ca-file: \"{broken}\" holds a certificate that cannot be used");
    assert!(of_broken.starts_with(&start), "{of_broken}");
    assert_eq!(
        with("/dev/zero"),
        "--etcd-ca-file: \"/dev/zero\" is larger than 1 MiB; give a file with only the data that is needed"
    );
}

#[test]
fn a_client_certificate_needs_its_own_key() {
    let folder = TempDir::new().expect("a temporary folder can be created");
    let (certificate, key) = certificate(&folder, "web");
    let (_, other_key) = self::certificate(&folder, "other");
    let ca = ["--etcd-ca-file", certificate.as_str()];
    let with = |more: &[&str]| fault_with_tls(&[&ca[..], more].concat());

    assert_eq!(
        with(&["--etcd-cert-file", &certificate]),
        "--etcd-cert-file: is set without --etcd-key-file; give both or neither"
    );
    assert_eq!(
        with(&["--etcd-key-file", &key]),
        "--etcd-key-file: is set without --etcd-cert-file; give both or neither"
    );
    assert_eq!(
        with(&["--etcd-cert-file", &certificate, "--etcd-key-file", &certificate]),
        format!(
            "--etcd-key-file: \"{certificate}\" holds no PEM private key; give a file with a block \"-----BEGIN PRIVATE \
             KEY-----\""
        )
    );
    assert_eq!(
        with(&["--etcd-cert-file", &certificate, "--etcd-key-file", &other_key]),
        format!(
            "--etcd-cert-file: \"{certificate}\" does not belong to --etcd-key-file \"{other_key}\"; give the key it was \
             issued for"
        )
    );
    assert_eq!(
        with(&["--etcd-server-name", "not a name"]),
        "--etcd-server-name: \"not a name\" is not a host name or IP address; write for example etcd.example.com"
    );
    assert_eq!(
        fault(&ca),
        "--etcd-ca-file: is set, but --etcd-endpoints is not https; write https:// there or leave --etcd-ca-file out"
    );
}

#[test]
fn an_unknown_protection_in_the_test_switch_is_refused() {
    let said = run_with(&MINIMAL, &[("BELLWETHER_SABOTAGE", "nothing")]);
    let faults = faults(&said);
    assert_eq!(faults.len(), 1, "{faults:#?}");
    let start = "BELLWETHER_SABOTAGE: \"nothing\" cannot be turned off in this build; ";
    assert!(faults[0].starts_with(start), "{faults:#?}");
}

pub fn write(folder: &TempDir, name: &str, content: &str) -> String {
    let path = folder.path().join(name);
    fs::write(&path, content).expect("a file in a temporary folder can be written");
    path.to_str().expect("temporary paths are text").to_owned()
}

/// A self-signed certificate and its key, as files.
pub fn certificate(folder: &TempDir, name: &str) -> (String, String) {
    let key = KeyPair::generate().expect("a key can be generated");
    let params = CertificateParams::new(vec![name.to_owned()]).expect("a name in a test is a DNS name");
    let certificate = params.self_signed(&key).expect("a certificate can sign itself");
    (
        write(folder, &format!("{name}.pem"), &certificate.pem()),
        write(folder, &format!("{name}-key.pem"), &key.serialize_pem()),
    )
}
