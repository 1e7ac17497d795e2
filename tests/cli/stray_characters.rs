//! Settings and files with the extra characters that shells, editors, Secrets and `docker --env-file` leave in them.

use std::process::Command;

use rcgen::KeyPair;
use tempfile::TempDir;

use crate::faults::{HTTPS, MINIMAL, certificate, fault, fault_with_tls, faults, write};
use crate::program::{run_with, say};

/// Whether the text contains a usable part of the secret: the first 8 characters of one of its lines.
fn contains_secret(text: &str, secret: &str) -> bool {
    secret.lines().filter(|line| !line.contains("-----")).any(|line| line.len() >= 8 && text.contains(&line[..8]))
}

#[test]
fn an_invalid_private_key_is_never_printed() {
    let folder = TempDir::new().expect("a temporary folder can be created");
    let key = KeyPair::generate().expect("a key can be generated").serialize_pem();
    let (ca, _) = certificate(&folder, "ca");
    let cut = write(&folder, "cut", &key[..120]);
    let said = fault_with_tls(&["--etcd-ca-file", &ca, "--etcd-cert-file", &ca, "--etcd-key-file", &cut]);
    assert!(said.contains("is wrong at line 1: the block that begins there has no end"), "{said}");
    assert!(!contains_secret(&said, &key), "{said}");
    // A setting, whichever it is, contains the key itself instead of the path of its file.
    for variable in ["BELLWETHER_ETCD_KEY_FILE", "BELLWETHER_ETCD_USER", "BELLWETHER_LEASE_TTL", "BELLWETHER_LOCK_KEY"]
    {
        let said = run_with(&[&HTTPS[..], &["--etcd-ca-file", &ca]].concat(), &[(variable, &key)]);
        assert!(!said.err.is_empty() && !contains_secret(&said.err, &key), "{variable}: {}", said.err);
    }
}

#[test]
fn a_kubeconfig_error_names_the_line_and_never_prints_its_text() {
    let folder = TempDir::new().expect("a temporary folder can be created");
    let start = "apiVersion: v1\nkind: Config\ncurrent-context: x\nusers:\n- name: u\n  user:\n";
    for (name, rest) in [
        ("tab", "\ttoken: not-a-real-token\n"),
        ("quote", "    token: \"not-a-real-token\n"),
        ("colon", "    token: not-a-real-token: more\n"),
        ("list", "    - not-a-real-token\n"),
    ] {
        let file = write(&folder, name, &format!("{start}{rest}"));
        let said = fault(&["--kubeconfig", &file]);
        assert!(said.starts_with(&format!("--kubeconfig: \"{file}\" ")) && !said.contains("not-a-real"), "{said}");
        assert!(said.contains("is wrong at line "), "{name}: {said}");
    }
}

#[test]
fn quotes_and_spaces_around_names_of_locks_are_refused() {
    for (variable, value, what) in [
        ("BELLWETHER_LOCK_KEY", "\"/shop/leader\"", "has quotes around it"),
        ("BELLWETHER_LOCK_KEY", "/shop/leader\n", "has white space around it"),
        ("BELLWETHER_ELECTION", "'web'", "has quotes around it"),
        ("BELLWETHER_NAMESPACE", "\u{feff}shop", "has a byte-order mark around it"),
    ] {
        let arguments = ["run", "--identity", "web-0", "--etcd-endpoints", "http://localhost:1"];
        let more: &[&str] = if variable == "BELLWETHER_ELECTION" { &[] } else { &["--election", "web"] };
        let said = run_with(&[&arguments[..], more].concat(), &[(variable, value)]);
        let faults = faults(&said);
        assert!(faults.len() == 1 && faults[0].contains(what), "{variable}={value}: {faults:?}");
        assert!(faults[0].contains("two replicas would contend for two locks"), "{faults:?}");
    }
}

/// Every value is invalid, so that the error message shows how it was read.
#[test]
fn quotes_and_spaces_around_other_settings_are_removed() {
    for (variable, value, read) in [
        ("BELLWETHER_LEASE_TTL", " \"1s\"\n", "--lease-ttl: 1s is out of range"),
        ("BELLWETHER_IDENTITY", "'a/b'\n", "--identity: \"a/b\" contains"),
        ("BELLWETHER_LOG_LEVEL", "\u{feff}loud", "--log-level: \"loud\" is unknown"),
        ("BELLWETHER_HTTP", "\"127.0.0.1:4041\"", "--telemetry: 0.0.0.0:4041 collides with --http 127.0.0.1:4041"),
        ("BELLWETHER_ETCD_USER", "web\n", "--etcd-user: is set without a password"),
        ("BELLWETHER_EPOCH", "\"one\"", "--epoch: \"one\" is not a whole number"),
    ] {
        let arguments = ["run", "--election", "web", "--etcd-endpoints", "http://localhost:1"];
        let more: &[&str] = if variable == "BELLWETHER_IDENTITY" { &[] } else { &["--identity", "web-0"] };
        let said = run_with(&[&arguments[..], more].concat(), &[(variable, value)]);
        let faults = faults(&said);
        assert!(faults.len() == 1 && faults[0].starts_with(read), "{variable}={value:?}: {faults:?}");
    }
}

#[test]
fn a_curve_that_is_not_supported_is_named() -> anyhow::Result<()> {
    let folder = TempDir::new().expect("a temporary folder can be created");
    let key = folder.path().join("p521.pem").display().to_string();
    let made =
        Command::new("openssl").args(["ecparam", "-name", "secp521r1", "-genkey", "-noout", "-out", &key]).output();
    let Ok(made) = made else { return support::skip("not installed: openssl, to make a key for this curve") };
    assert!(made.status.success(), "{made:?}");
    let (ca, _) = certificate(&folder, "ca");
    let said = fault_with_tls(&["--etcd-ca-file", &ca, "--etcd-cert-file", &ca, "--etcd-key-file", &key]);
    assert!(said.contains("is for the curve P-521, which is not supported"), "{said}");
    Ok(())
}

#[test]
fn a_script_with_windows_line_endings_is_refused_with_the_reason() {
    let folder = TempDir::new().expect("a temporary folder can be created");
    let script = folder.path().join("job");
    support::process::write_program(&script, "#!/bin/sh\r\ntrue\r\n")
        .expect("a file in a temporary folder can be written");
    let script = script.display().to_string();
    let said = say(&[&["exec"], &MINIMAL[1..], &["--", &script]].concat());
    assert_eq!(said.code, Some(126), "{}", said.err);
    assert!(said.err.contains("save the script with Unix line endings"), "{}", said.err);
}

#[test]
fn only_newlines_are_removed_from_the_end_of_the_password() {
    let folder = TempDir::new().expect("a temporary folder can be created");
    let file = write(&folder, "password", " \"secret\" \n\n");
    assert_eq!(bellwether_store_etcd::read_password(file.as_ref()), Ok(" \"secret\" ".to_owned()));
}
