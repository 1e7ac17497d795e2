//! An etcd outside the cluster, with client certificates and only the permissions that docs/etcd.md grants.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use support::Proxy;
use support::etcd::security::authority;
use support::etcd::{ClientTls, EtcdCluster, EtcdOptions};
use support::rig::block_on;
use tempfile::TempDir;

use crate::document::Document;
use crate::scenario::Scenario;

pub struct EtcdWithUsers {
    /// The members listen on loopback, which pods cannot reach.
    pub proxies: Vec<Proxy>,
    pub cluster: EtcdCluster,
}

impl EtcdWithUsers {
    /// Grants the key that the page's table gives for `setup`, and writes the user's certificates and password into `folder`.
    pub fn start(scenario: &Scenario, setup: &str, folder: &Path, options: EtcdOptions) -> Result<Self> {
        let mut etcd = block_on(EtcdCluster::start(EtcdOptions { tls: ClientTls::Mutual, ..options }))?;
        let host = scenario.address_of_this_machine()?;
        let server = authority(&etcd)?.server(&["127.0.0.1", "localhost", &host.to_string()])?;
        fs::write(etcd.path("server.crt"), server.cert_pem)?;
        fs::write(etcd.path("server.key"), server.key_pem)?;
        let client = authority(&etcd)?.client("web")?;
        fs::write(folder.join("tls.crt"), client.cert_pem)?;
        fs::write(folder.join("tls.key"), client.key_pem)?;
        fs::copy(etcd.ca_file(), folder.join("ca.crt"))?;

        scenario.shell(&format!(
            "cd '{}'\nexport ETCDCTL_ENDPOINTS={} ETCDCTL_CACERT=ca.crt ETCDCTL_CERT=tls.crt ETCDCTL_KEY=tls.key\n{}",
            folder.display(),
            etcd.endpoint(0),
            grants(setup)?.replace("shop", &scenario.namespace)
        ))?;
        block_on(etcd.enable_auth())?;
        let proxy = |member| Proxy::start_on((host, 0).into(), etcd.client_address(member).parse()?);
        Ok(Self { proxies: (0..etcd.size()).map(proxy).collect::<Result<_>>()?, cluster: etcd })
    }

    /// Also creates the Secrets that the values in docs/kubernetes.md name.
    pub fn start_for_the_chart(scenario: &Scenario, options: EtcdOptions) -> Result<Self> {
        let folder = TempDir::new()?;
        let etcd = Self::start(scenario, "The Helm chart", folder.path(), options)?;
        let secrets = Document::read("kubernetes.md")?.example("secrets")?.to_owned();
        scenario.shell(&format!("cd '{}'\n{secrets}", folder.path().display()))?;
        Ok(etcd)
    }

    pub fn address(&self) -> SocketAddr {
        self.proxies[0].address()
    }

    /// Replaces the list of endpoints in an example with this etcd's.
    pub fn put_into(&self, example: &str) -> String {
        match (example.split_once("https://"), example.rsplit_once(":2379")) {
            (Some((before, _)), Some((_, after))) => format!("{before}https://{}{after}", self.address()),
            _ => example.to_owned(),
        }
    }
}

fn grants(setup: &str) -> Result<String> {
    let row = include_str!("../../docs/etcd.md").lines().find(|line| line.starts_with(&format!("| [{setup}]")));
    let key = row.and_then(|row| row.rsplit('`').nth(1)).with_context(|| format!("the table lacks {setup}"))?;
    let page = Document::read("etcd.md")?;
    let (_, commands) = page.example("grants")?.split_once('\n').context("the example is empty")?;
    Ok(format!("key={key}\n{commands}"))
}

#[test]
fn the_manual_s_grants_cover_the_chart_s_election_and_no_other() -> Result<()> {
    let scenario = Scenario::begin("the chart on an etcd with users")?;
    let (page, folder) = (Document::read("kubernetes.md")?, TempDir::new()?);
    let etcd = EtcdWithUsers::start_for_the_chart(&scenario, EtcdOptions::fast())?;
    let values = folder.path().join("values.yaml");
    let example: Value = serde_norway::from_str(&etcd.put_into(page.example("values")?))?;
    fs::write(&values, json!({"etcd": example["etcd"]}).to_string())?;
    scenario.install(&["--set=replicas=1", "--values", values.to_str().context("the path is text")?])?;
    scenario.wait_for_leader(|_| true)?;

    let run = |command: &str| {
        scenario.shell(&format!("kubectl exec deployment/demo-bellwether -c bellwether -- /bellwether {command} >&2"))
    };
    run("lock import -- /bellwether --version")?;
    let refused = run("status --from store --election web").err().context("etcd allows another election")?;
    ensure!(refused.to_string().contains("permission denied"), "{refused}");
    Ok(())
}
