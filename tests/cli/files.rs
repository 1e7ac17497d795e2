//! Files that are missing or not supported, and what is checked in a kubeconfig at the start.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rcgen::KeyPair;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::faults::{HTTPS, MINIMAL, certificate, faults, write};
use crate::program::{run_with, say};

const SERVER: &str = "https://127.0.0.1:1";
const LEASE: [&str; 7] = ["run", "--election", "web", "--identity", "web-0", "--lock", "lease"];

/// rcgen cannot write this version.
const VERSION_1: &str = "\
-----BEGIN CERTIFICATE-----
MIIBFzCBvQIUcb9s4vyPrSQQ1ohinH7DkarkOHcwCgYIKoZIzj0EAwIwDjEMMAoG
A1UEAwwDd2ViMB4XDTI2MTIyNTA3MDQwOVoXDTI3MDEyNDA3MDQwOVowDjEMMAoG
A1UEAwwDd2ViMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAETKUWRr4dH62ro5sm
bp90TKzS62Mf4kxyu9Ar6MLRS1IL/tRv7NxqXKrOGYj18n6KhhB5jOWBdBxT4Xav
W5BsuDAKBggqhkjOPQQDAgNJADBGAiEAob9HYkNEydhqjHXUEMMPNuvYJ6NymtQt
RsW+oZEtVGgCIQDX+NHsOBTzhJUHKRFng5i2IqlT19nAKy6Rbm+Tiz3HdQ==
-----END CERTIFICATE-----
";

fn kubeconfig(folder: &TempDir, cluster: &Value, user: &Value) -> String {
    let content = json!({
        "clusters": [{"name": "k", "cluster": cluster}],
        "users": [{"name": "u", "user": user}],
        "contexts": [{"name": "c", "context": {"cluster": "k", "user": "u"}}],
        "current-context": "c",
    });
    write(folder, "config", &content.to_string())
}

/// The faults of these settings, one per line. A wrong log level is added, so that the sidecar never starts.
fn faults_of(start: &[&str], more: &[&str], environment: &[(&str, &str)]) -> String {
    let said = run_with(&[start, more, &["--log-level", "loud"]].concat(), environment);
    let mut faults = faults(&said);
    faults.retain(|fault| !fault.starts_with("--log-level"));
    faults.join("\n")
}

fn faults_of_user(folder: &TempDir, user: &Value) -> String {
    faults_of(&LEASE, &["--kubeconfig", &kubeconfig(folder, &json!({"server": SERVER}), user)], &[])
}

#[test]
fn a_file_that_may_arrive_later_has_exit_code_75() {
    let folder = TempDir::new().expect("a temporary folder can be created");
    let (pem, key) = certificate(&folder, "web");
    let missing = folder.path().join("missing").display().to_string();
    for (late, why) in [(missing, "cannot be read: No such file"), (write(&folder, "empty", ""), "is empty")] {
        let config = kubeconfig(&folder, &json!({"server": SERVER, "certificate-authority": late}), &json!({}));
        for (start, more) in [
            (HTTPS, &["--etcd-ca-file", &late][..]),
            (HTTPS, &["--etcd-ca-file", &pem, "--etcd-cert-file", &late, "--etcd-key-file", &key]),
            (HTTPS, &["--etcd-ca-file", &pem, "--etcd-cert-file", &pem, "--etcd-key-file", &late]),
            (MINIMAL, &["--etcd-user", "web", "--etcd-password-file", &late]),
            (LEASE, &["--kubeconfig", &late]),
            (LEASE, &["--kubeconfig", &config]),
        ] {
            let said = say(&[&start, more].concat());
            assert!(said.code == Some(75) && said.err.contains(why), "{more:?}: {said:?}");
            assert!(faults_of(&start, more, &[]).contains(why), "with another fault, the exit code is 64");
        }
        assert_eq!(say(&[&["exec"], &LEASE[1..], &["--kubeconfig", &late, "--", "/bin/true"]].concat()).code, Some(75));
    }
    for never in [&folder.path().display().to_string(), "", VERSION_1] {
        assert_eq!(say(&[&HTTPS[..], &[&format!("--etcd-ca-file={never}")]].concat()).code, Some(64), "{never}");
    }
}

#[test]
fn a_certificate_of_version_1_is_named() {
    let folder = TempDir::new().expect("a temporary folder can be created");
    let (ca, key) = certificate(&folder, "web");
    let old = write(&folder, "old.pem", VERSION_1);
    let data = BASE64_STANDARD.encode(VERSION_1);
    for said in [
        faults_of_user(&folder, &json!({"client-certificate": old, "client-key": key})),
        faults_of_user(&folder, &json!({"client-certificate-data": data, "client-key": key})),
        faults_of(&HTTPS, &["--etcd-ca-file", &ca, "--etcd-cert-file", &old, "--etcd-key-file", &key], &[]),
    ] {
        assert!(said.contains("X.509 version 1"), "{said:?}");
    }
}

#[test]
fn wrong_credentials_of_a_kubeconfig_are_refused_and_missing_ones_are_waited_for() {
    let folder = TempDir::new().expect("a temporary folder can be created");
    let (pem, key) = certificate(&folder, "web");
    let other = BASE64_STANDARD.encode(KeyPair::generate().expect("a key can be generated").serialize_pem());
    for (user, why) in [
        (json!({"token": "hunter2\nhunter2"}), "has a token that is not one line"),
        (json!({"client-certificate": pem}), "give both"),
        (json!({"client-certificate": pem, "client-key-data": "hunter2!"}), "has a client-key that is not base64"),
        (json!({"client-certificate": pem, "client-key-data": format!("{other}\n")}), "does not belong to"),
    ] {
        let said = faults_of_user(&folder, &user);
        assert!(said.contains(why) && !said.contains("hunter2"), "{why}: {said:?}");
    }
    for user in [
        json!({"client-certificate": pem, "client-key": key}),
        json!({"client-certificate": "late.pem", "client-key": key}),
        json!({"tokenFile": "late"}),
    ] {
        assert_eq!(faults_of_user(&folder, &user), "");
    }
}

#[test]
fn a_kubeconfig_that_could_block_the_sidecar_is_refused() {
    let folder = TempDir::new().expect("a temporary folder can be created");
    let exec = json!({"exec": {"apiVersion": "client.authentication.k8s.io/v1", "command": "cloud"}});
    let provider = json!({"auth-provider": {"name": "gcp", "config": {"cmd-path": "cloud"}}});
    let no_url = "is no URL; write for example https://10.0.0.1:6443";
    for (cluster, user, why) in [
        (json!({"server": SERVER}), exec, "use a token, a tokenFile or a client certificate"),
        (json!({"server": SERVER}), provider, "use a token, a tokenFile or a client certificate"),
        (json!({"server": "127.0.0.1:1"}), json!({}), no_url),
        (json!({"server": "/api"}), json!({}), no_url),
        (json!({"server": "grpc://127.0.0.1:1"}), json!({}), no_url),
        (json!({"server": SERVER, "proxy-url": SERVER}), json!({}), "behind a proxy"),
    ] {
        let said = faults_of(&MINIMAL, &["--kubeconfig", &kubeconfig(&folder, &cluster, &user)], &[]);
        assert!(said.starts_with("--kubeconfig: ") && said.contains(why) && said.lines().count() == 1, "{said}");
    }
}

#[test]
fn no_proxy_exempts_the_api_server_from_the_proxy() {
    let folder = TempDir::new().expect("a temporary folder can be created");
    let config = kubeconfig(&folder, &json!({"server": "https://api.shop.invalid:6443"}), &json!({}));
    let with = |name, list| faults_of(&LEASE, &["--kubeconfig", &config], &[("HTTPS_PROXY", SERVER), (name, list)]);
    assert_eq!(with("NO_PROXY", "localhost, .shop.invalid"), "");
    assert_eq!(with("no_proxy", "*"), "");
    assert!(with("NO_PROXY", "localhost").contains("add the server to NO_PROXY"));
}

#[test]
fn a_list_of_kubeconfigs_is_refused_with_the_way_to_merge_them() {
    let folder = TempDir::new().expect("a temporary folder can be created");
    let config = kubeconfig(&folder, &json!({"server": SERVER}), &json!({}));
    let said = say(&[&LEASE[..], &["--kubeconfig", &format!("{config}:{config}")]].concat());
    assert!(faults(&said)[0].contains("kubectl config view --minify --flatten"), "{said:?}");
    let with_colon = format!("{config}:prod");
    std::fs::rename(config, &with_colon).expect("both are in one folder");
    assert_eq!(faults_of(&LEASE, &["--kubeconfig", &with_colon], &[]), "");
}

#[test]
fn a_comment_from_an_env_file_is_refused_in_names_of_locks() {
    // systemd reads the last two from `KEY="/shop/leader" # same` and `KEY= # the default`.
    for key in ["/shop/leader   # same on all", "/shop/leader\t#same", "/shop/leader# same", "# the default"] {
        let said = faults_of(&MINIMAL, &[], &[("BELLWETHER_LOCK_KEY", key)]);
        assert!(said.contains("has a comment"), "{key}: {said:?}");
    }
    for variable in ["BELLWETHER_ELECTION", "BELLWETHER_NAMESPACE", "BELLWETHER_LEASE_NAME"] {
        let said = faults_of(&["run", "--lock", "lease"], &[], &[(variable, "web # ours")]);
        assert!(said.contains("has a comment"), "{variable}: {said:?}");
    }
    for key in ["/shop/a#b", "/my shop", "/shop/c#", "#shop"] {
        assert_eq!(faults_of(&MINIMAL, &[], &[("BELLWETHER_LOCK_KEY", key)]), "");
    }
}
