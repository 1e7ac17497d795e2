//! The manual's migration as a hook of Helm, in a chart that uses the library.

use std::fs;
use std::os::unix::fs::symlink;

use anyhow::{Context as _, Result, ensure};
use support::kubernetes::helm::{TRIAL_ETCD, chart};
use tempfile::TempDir;

use crate::manual::{migration, uninstall};
use crate::scenario::Scenario;

/// No label may have the `+` of its version.
const CHART: &str = "{apiVersion: v2, name: shop, version: 1.0.0, appVersion: 1.4+7, \
                     dependencies: [{name: bellwether-lib, version: '*', alias: bellwether}]}";
/// The objects have the names that the manual's commands to uninstall expect.
const OBJECTS: &str = r#"{{- define "shop.fullname" }}demo-bellwether{{ end -}}
{{- include "bellwether.objects" (dict "root" $ "config" .Values.bellwether "name" (include "shop.fullname" .)) -}}"#;
const NOTES: &str = r#"{{- include "bellwether.warnings" (dict "root" $ "config" .Values.bellwether "name" (include "shop.fullname" .) "hook" true) }}"#;

/// Installs or upgrades the release, and returns what Helm prints. The migration is `bellwether` with this argument.
fn deploy(scenario: &Scenario, argument: &str, values: &str) -> Result<String> {
    let folder = TempDir::new()?;
    let file = |name: &str| folder.path().join(name);
    fs::create_dir(file("templates"))?;
    fs::create_dir(file("charts"))?;
    symlink(chart().with_file_name("bellwether-lib"), file("charts/bellwether-lib"))?;
    fs::write(file("Chart.yaml"), CHART)?;
    fs::write(file("templates/bellwether.yaml"), OBJECTS)?;
    fs::write(file("templates/NOTES.txt"), NOTES)?;
    // A chart may give all templates the dict of its notes.
    let job = migration("hook", argument)?.replace(r#"dict "root" $"#, r#"dict "hook" true "root" $"#);
    fs::write(file("templates/migrate.yaml"), job)?;
    let chart = folder.path().to_str().context("the path is text")?;
    let deployed = scenario.helm(&["upgrade", "--install", "demo", chart, "--timeout=120s", "--set", values]);
    deployed.map(|said| said.stdout).with_context(|| {
        let log = scenario.kubectl(&["logs", "job/demo-bellwether-migrate"]);
        format!("{log:?}\n{:?}", scenario.describe())
    })
}

#[test]
fn a_migration_runs_under_its_lock_before_an_install_and_an_upgrade_and_leaves_nothing() -> Result<()> {
    let scenario = Scenario::begin("a migration as a hook")?;
    deploy(&scenario, "--version", "bellwether.lock.kind=lease")?;
    let notes = deploy(&scenario, "--version", "bellwether.lock.kind=lease,bellwether.admissionPolicy.enabled=false")?;
    ensure!(notes.contains("no policy limits the hook's account demo-bellwether.hook"), "{notes}");
    let with_locks = "bellwether.lock.kind=lease,bellwether.lock.leaseName=demo-bellwether,bellwether.rbac.locks=true";
    let notes = deploy(&scenario, "--version", with_locks)?;
    ensure!(!notes.contains("WARNING"), "{notes}");
    ensure!(scenario.kubectl(&["get", "jobs", "--output=name"])?.is_empty());

    let other_lock = format!("{with_locks},bellwether.sidecar.extraArgs={{--namespace=other}}");
    let refused = deploy(&scenario, "--version", &other_lock).err().context("the hook has taken another lock")?;
    ensure!(format!("{refused:#}").contains("move it to election.namespace"), "{refused:#}");

    let failed = deploy(&scenario, "--no-such-flag", with_locks).err().context("the upgrade has succeeded")?;
    ensure!(format!("{failed:#}").contains("--no-such-flag"), "{failed:#}");
    // Helm treats its timeout as a failure too, and then the migration still needs these.
    scenario.kubectl(&["get", "serviceaccounts,roles,rolebindings", "demo-bellwether.hook"])?;
    let candidates = scenario.kubectl(&["get", "pods", "--selector=bellwether.dev/election", "--output=name"])?;
    ensure!(candidates.is_empty(), "{candidates}");
    scenario.helm(&["rollback", "demo", "1"])?;
    uninstall(&scenario, &["uninstall", "leases", "hooks"], &[])
}

mod soak {
    use std::net::IpAddr;

    use support::Proxy;
    use support::certificates::Authority;
    use support::postgres::{DATABASE, PASSWORD, Postgres, PostgresOptions, USER};

    use super::*;

    #[test]
    fn the_same_hook_takes_its_lock_in_etcd_and_in_postgresql() -> Result<()> {
        let scenario = Scenario::begin("a migration as a hook, with other stores")?;
        let authority = Authority::new("db")?;
        // Pods reach this machine at the API server's address, also if they have only IPv6.
        let slice =
            scenario.client().get("/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes")?.ok()?;
        let host: IpAddr =
            slice["endpoints"][0]["addresses"][0].as_str().context("the server has no address")?.parse()?;
        let certificate = authority.server(&[&host.to_string()])?;
        let server = Postgres::start_with(&PostgresOptions { tls: Some(&certificate), ..Default::default() })?;
        let proxy = Proxy::start_on((host, 0).into(), server.address())?;
        let (password, ca) =
            (format!("--from-literal=password={PASSWORD}"), format!("--from-literal=ca.crt={}", authority.cert_pem));
        scenario.kubectl(&["create", "secret", "generic", "db", &password, &ca])?;
        let postgres = format!(
            "bellwether.lock.kind=postgres,bellwether.postgres.url=postgres://{USER}@{}/{DATABASE},\
             bellwether.postgres.auth.existingSecret=db,bellwether.postgres.tls.ca.existingSecret=db",
            proxy.address()
        );
        deploy(&scenario, "--version", &postgres)?;
        let elections = server.sql("SELECT election FROM bellwether")?;
        ensure!(elections.contains("demo-bellwether/locks"), "{elections}");

        let chart = chart();
        let trial =
            ["install", "store", chart.to_str().context("the path is text")?, TRIAL_ETCD, "--set=replicas=0", "--wait"];
        scenario.helm(&trial)?;
        let endpoint = format!("http://store-bellwether-etcd-trial.{}.svc:2379", scenario.namespace);
        deploy(
            &scenario,
            "--version",
            &format!("bellwether.etcd.endpoints={{{endpoint}}},bellwether.election.epoch=2"),
        )?;
        Ok(())
    }
}
