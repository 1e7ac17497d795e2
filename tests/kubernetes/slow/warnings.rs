//! Warning events that say why nobody leads. A sidecar records them only after a while, so the cases of a test run together.

use std::time::Duration;

use anyhow::{Result, ensure};
use etcd_client::Permission;
use support::etcd::security::{LOCK_KEY, SIDECAR, Security};
use support::etcd::{EtcdCluster, EtcdOptions};
use support::ports::free_loopback_address;
use support::postgres::{PASSWORD, Postgres, USER, url_of};
use support::{SidecarOptions, wait_for};

use crate::events::{wait_for_warning, warnings};
use crate::fixture::{ELECTION, LONG_LEASE, PodFixture, RULES, pod_options};
use crate::rollout_gate::HASH;

/// Starts a sidecar in a new pod, with a store other than the fixture's.
fn start(
    fixture: &mut PodFixture,
    pod: &str,
    election: &str,
    arguments: &[&str],
    variables: &[(&str, &str)],
) -> Result<()> {
    fixture.create(&pod_options(pod).labelled(ELECTION, election))?;
    fixture.start(pod, |options| {
        let options = SidecarOptions { election: election.to_owned(), etcd_endpoints: Vec::new(), ..options };
        variables.iter().fold(options.with(arguments), |options, (name, value)| options.with_env(name, value))
    })
}

fn grant_on_leases(fixture: &PodFixture, verbs: &str) -> Result<()> {
    fixture.grant(&format!(
        "[{{apiGroups: [coordination.k8s.io], resources: [leases], verbs: [{verbs}]}}, {}",
        &RULES[1..]
    ))
}

#[tokio::test]
async fn a_sidecar_that_cannot_use_etcd_names_the_cause() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE]).await?;
    let options = EtcdOptions { auth_token_ttl: None, ..Security::Secured.apply(EtcdOptions::fast()) };
    let mut etcd = EtcdCluster::start(options).await?;
    etcd.add_user("reader", SIDECAR[1], "/elsewhere").await?;
    etcd.any_client().await?.role_grant_permission("reader", Permission::read(LOCK_KEY).with_prefix()).await?;
    Security::Secured.enable(&mut etcd).await?;
    let (right, wrong) = (etcd.endpoint(0), format!("https://{}", free_loopback_address()?));
    let trial = ["--etcd-endpoints", &wrong.replace("https", "http")];
    start(&mut fixture, "trial", "trial", &trial, &[("BELLWETHER_TRIAL_ETCD_RECOVERY", "")])?;
    let cases: [(_, _, _, &[&str], _); 5] = [
        ("one-member-down", &format!("{wrong},{right}"), SIDECAR[0], &[], ""),
        ("endpoint", &wrong, SIDECAR[0], &[], "check the host and port in --etcd-endpoints"),
        ("server-name", &right, SIDECAR[0], &["--etcd-server-name=other"], "is for another name"),
        ("password", &right, "application", &[], "--etcd-user or its password"),
        ("permission", &right, "reader", &[], "grant-permission ROLE readwrite"),
    ];
    let secured = Security::Secured.arguments(&etcd)?;
    let files: Vec<_> = secured[2..].iter().map(String::as_str).collect();
    for (pod, endpoints, user, more, _) in cases {
        let own = ["--etcd-endpoints", endpoints, "--etcd-user", user, "--lock-key", LOCK_KEY];
        start(&mut fixture, pod, pod, &[&own, &files[..], more].concat(), &[])?;
    }
    for (pod, .., cause) in &cases[1..] {
        ensure!(!wait_for_warning(&fixture, pod, &["cannot use", cause])?.contains(SIDECAR[1]));
    }
    for (pod, count) in [("trial", 0), ("one-member-down", 0), ("endpoint", 1)] {
        let notes = warnings(&fixture, pod)?;
        ensure!(notes.len() == count, "{pod}: {notes:?}");
    }
    Ok(())
}

#[tokio::test]
async fn a_fault_that_follows_a_recovery_gets_a_warning_of_its_own() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&["--lock=lease"]]).await?;
    grant_on_leases(&fixture, "get, list, watch")?;
    start(&mut fixture, "web", "web", &[], &[])?;
    wait_for_warning(&fixture, "web", &["cannot use"])?;
    grant_on_leases(&fixture, "get, list, watch, create, update")?;
    fixture.wait_for("web", |status, _| status == 200)?;
    // Longer than `RECOVERY_TIME`.
    tokio::time::sleep(Duration::from_secs(25)).await;
    grant_on_leases(&fixture, "get, list, watch, create")?;
    fixture.wait_for("web", |status, _| status == 503)?;
    wait_for("a second warning", || Ok(warnings(&fixture, "web")?.len() == 2))
}

#[tokio::test]
async fn a_sidecar_that_cannot_use_another_store_names_the_cause() -> Result<()> {
    let mut fixture = PodFixture::shared(&[]).await?;
    grant_on_leases(&fixture, "get, list, watch")?;
    start(&mut fixture, "lease", "lease", &["--lock=lease"], &[])?;

    let folder = tempfile::tempdir()?;
    let locks = folder.path().join("locks");
    std::fs::create_dir(&locks)?;
    start(&mut fixture, "file", "file", &["--lock=file", &format!("--lock-dir={}", locks.display())], &[])?;
    fixture.wait_for("file", |status, _| status == 200)?;
    std::fs::write(locks.join("damaged"), "not a record")?;
    std::fs::rename(locks.join("damaged"), locks.join(format!("{}.file.json", fixture.namespace)))?;

    let server = Postgres::start()?;
    server
        .sql(&format!("CREATE ROLE reader LOGIN PASSWORD '{PASSWORD}'; REVOKE CREATE ON SCHEMA public FROM PUBLIC"))?;
    let cases = [
        ("address", url_of(&[free_loopback_address()?]), PASSWORD, "check the host and port"),
        ("password", server.url(), "mistyped", "check the user and the password"),
        ("permission", server.url().replace(&format!("{USER}@"), "reader@"), PASSWORD, "CREATE"),
    ];
    for (pod, url, password, _) in &cases {
        start(&mut fixture, pod, pod, &["--lock=postgres", "--postgres-url", url], &[("PGPASSWORD", password)])?;
    }
    // The application has the same wrong password, so it never starts.
    let absent = format!("--app-health=tcp://{}", free_loopback_address()?);
    start(&mut fixture, "both", "both", &["--postgres-url", &server.url(), &absent], &[("PGPASSWORD", "mistyped")])?;
    wait_for_warning(&fixture, "both", &["check the user and the password"])?;
    for (pod, _, password, cause) in cases {
        ensure!(!wait_for_warning(&fixture, pod, &["cannot use", cause])?.contains(password));
    }
    wait_for_warning(&fixture, "lease", &["cannot use", r#"resources: ["leases"]"#])?;
    wait_for_warning(&fixture, "file", &["cannot use", &locks.display().to_string()]).map(drop)
}

#[tokio::test]
async fn a_lower_epoch_and_a_refused_label_are_warnings_that_do_not_blame_the_store() -> Result<()> {
    let mut refused = PodFixture::shared(&[&LONG_LEASE]).await?;
    refused.grant(&RULES.replace("[get, list, watch, patch]", "[get, list, watch]"))?;
    refused.join("leader")?;

    let mut fixture = PodFixture::shared(&[&LONG_LEASE]).await?;
    for (pod, revision, epoch) in [("a-old", "1", "--epoch=1"), ("new", "2", "--epoch=0")] {
        fixture.create(&pod_options(pod).labelled(HASH, revision))?;
        fixture.start(pod, |options| options.with(&[epoch]))?;
        fixture.wait_for_role("a-old", Some("leader"))?;
    }
    wait_for_warning(&fixture, "new", &["this sidecar cannot lead", "--epoch 1"])?;
    wait_for_warning(&refused, "leader", &["cannot get the leader's label", "cannot patch"]).map(drop)
}

/// The holders renew every ten minutes, so their silence cannot be what the standbys notice.
#[tokio::test]
async fn a_lease_whose_holder_has_no_pod_is_a_warning_that_names_force_release() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&["--lock=lease", "--lease-ttl=30m"]]).await?;
    grant_on_leases(&fixture, "get, list, watch, create, update")?;
    for pod in ["alive", "gone", "same-name"] {
        start(&mut fixture, pod, pod, &[], &[])?;
        fixture.wait_for(pod, |status, _| status == 200)?;
    }
    start(&mut fixture, "standby", "alive", &[], &[])?;
    for (old, new) in [("gone", "new"), ("same-name", "same-name")] {
        fixture.sidecar(old)?.kill9()?;
        fixture.admin().delete_pod(&fixture.namespace, old)?;
        start(&mut fixture, new, old, &[], &[])?;
    }
    wait_for_warning(&fixture, "new", &["ends in 2", "exec -it new ", "force-release --leader gone"])?;
    wait_for_warning(&fixture, "same-name", &["force-release --leader same-name"])?;
    ensure!(warnings(&fixture, "standby")?.is_empty());
    Ok(())
}

#[tokio::test]
async fn a_long_wait_for_a_silent_holder_is_a_warning_that_names_force_release() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&["--lease-ttl=5m", "--failover-time=3s", "--advertise=127.0.0.1"]]).await?;
    for pod in ["web-0", "web-1"] {
        fixture.create(&pod_options(pod))?;
    }
    let port = format!("--heartbeat-port={}", free_loopback_address()?);
    fixture.start("web-0", |options| options.with(&[&port]))?;
    fixture.wait_for("web-0", |status, _| status == 200)?;
    fixture.sidecar("web-0")?.kill9()?;
    let port = format!("--heartbeat-port={}", free_loopback_address()?);
    fixture.start("web-1", |options| options.with(&[&port]))?;
    wait_for_warning(&fixture, "web-1", &["has not renewed", "force-release --leader web-0"]).map(drop)
}

#[tokio::test]
async fn an_application_that_fails_is_a_warning_only_while_no_work_is_done() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE, &["--answer-validity", "1s"]]).await?;
    fixture.join("web-0")?;
    fixture.wait_until_settled()?;
    let target = format!("--app-health=tcp://{}", free_loopback_address()?);
    let arguments = ["--etcd-endpoints", &fixture.etcd.endpoint(), &target, "--app-health-start-grace=1s"];
    start(&mut fixture, "web-1", "test", &arguments, &[])?;
    start(&mut fixture, "alone", "alone", &arguments, &[])?;
    start(&mut fixture, "hook", "hook", &[arguments[0], arguments[1], "--on-lead=false"], &[])?;
    start(&mut fixture, "worker", "worker", &arguments[..2], &[])?;
    let leader = fixture.sidecar("worker")?;
    leader.wait_until_leading()?;
    leader.request("GET", "/leader?owner=a", &[])?;
    leader.request("DELETE", "/leader?owner=a&outcome=failed", &[])?;
    wait_for_warning(&fixture, "alone", &["nobody", "--app-health", "cannot connect"])?;
    wait_for_warning(&fixture, "hook", &["on-lead hook failed"])?;
    wait_for_warning(&fixture, "worker", &["nobody does the leader's work"])?;
    ensure!(warnings(&fixture, "web-1")?.is_empty());
    Ok(())
}
