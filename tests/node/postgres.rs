//! A release whose lock is in a PostgreSQL outside the cluster.

use anyhow::{Context as _, Result, ensure};
use support::certificates::Authority;
use support::postgres::{DATABASE, PASSWORD, Postgres, PostgresOptions, USER};
use support::{Lab, Proxy};

use crate::scenario::{POLL_INTERVAL, Scenario};

#[test]
fn a_release_with_postgres_uses_its_secrets_hands_over_and_passes_its_own_test() -> Result<()> {
    let scenario = Scenario::begin("install with lock.kind=postgres, then delete the leader")?;
    let authority = Authority::new("db")?;
    let certificate = authority.server(&[&Lab::address().to_string()])?;
    let access = &["hostnossl all all all reject"];
    let server = Postgres::start_with(&PostgresOptions { tls: Some(&certificate), access, ..Default::default() })?;
    // The server listens on loopback, which pods cannot reach.
    let proxy = Proxy::start_on((Lab::address(), 0).into(), server.address())?;
    let (password, ca) =
        (format!("--from-literal=password={PASSWORD}"), format!("--from-literal=ca.crt={}", authority.cert_pem));
    scenario.kubectl(&["create", "secret", "generic", "db", &password, &ca])?;

    let watching = scenario.watch(POLL_INTERVAL)?;
    let url = format!("postgres.url=postgres://{USER}@{}/{DATABASE}", proxy.address());
    let secrets = "postgres.auth.existingSecret=db,postgres.tls.ca.existingSecret=db";
    scenario.install(&["--set", "lock.kind=postgres", "--set", &url, "--set", secrets])?;
    let leader = scenario.wait_for_leader(|_| true)?;
    let name = leader["metadata"]["name"].as_str().context("a pod has a name")?;
    let holder = server.sql("SELECT holder FROM bellwether")?;
    ensure!(holder.starts_with(name), "{name} leads, but the row names {holder}");
    watching.catch_up();
    scenario.helm_test()?;

    scenario.kubectl(&["delete", "pod", name, "--wait=false"])?;
    scenario.wait_for_leader(|next| next["metadata"]["name"] != name)?;
    ensure!(scenario.judge(watching)?.takeovers.len() == 1);
    Ok(())
}
