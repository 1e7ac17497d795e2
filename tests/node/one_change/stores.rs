//! The servers outside the cluster that the values can name, and the Secrets for them.

use std::fs;
use std::net::{IpAddr, SocketAddr};

use anyhow::Result;
use serde_json::json;
use support::Proxy;
use support::etcd::security::authority;
use support::etcd::{ClientTls, EtcdOptions, EtcdServer};
use support::postgres::{DATABASE, PASSWORD, Postgres, PostgresOptions, USER};
use support::rig::block_on;

use crate::scenario::Scenario;

pub struct Stores {
    /// The servers listen on loopback, which pods cannot reach. Several proxies stand for the members of one etcd.
    proxies: Vec<(&'static str, Proxy)>,
    _servers: ([EtcdServer; 2], Postgres),
}

impl Stores {
    /// Starts PostgreSQL and two etcds. The same certificates and the same login are valid for both.
    pub fn start(scenario: &Scenario) -> Result<Self> {
        let host = scenario.address_of_this_machine()?;
        let start = |tls| block_on(EtcdServer::start_with(EtcdOptions { tls, ..EtcdOptions::default() }));
        let mut etcds = [start(ClientTls::Mutual)?, start(ClientTls::Server)?];
        let by = authority(&etcds[0])?;
        let (ca, client) = (by.cert_pem.clone(), by.client("web")?);
        let server = by.server(&["127.0.0.1", "localhost", &host.to_string()])?;
        for etcd in &mut etcds {
            block_on(etcd.add_user("web", PASSWORD, "/bellwether/"))?;
            block_on(etcd.enable_auth())?;
            fs::write(etcd.path("server.crt"), &server.cert_pem)?;
            fs::write(etcd.path("server.key"), &server.key_pem)?;
        }
        let postgres = Postgres::start_with(&PostgresOptions { tls: Some(&server), ..PostgresOptions::default() })?;
        let [etcd, other]: [SocketAddr; 2] = [etcds[0].client_address(0).parse()?, etcds[1].client_address(0).parse()?];
        // A word must come before the words with which it begins.
        let words = [("$ETCD_2", etcd), ("$ETCD_3", etcd), ("$ETCD_4", etcd), ("$ETCD", etcd), ("$OTHER_ETCD", other)];
        let proxy = |(word, server)| Ok((word, proxy_on(host, server)?));
        let proxies = words.into_iter().chain([("$POSTGRES", postgres.address())]).map(proxy).collect::<Result<_>>()?;
        let stores = Self { proxies, _servers: (etcds, postgres) };

        let url = stores.fill_in("$POSTGRES").replace('@', &format!(":{PASSWORD}@"));
        let of_etcd = json!({
            "ca.crt": ca, "tls.crt": client.cert_pem, "tls.key": client.key_pem, "username": "web", "password": PASSWORD,
        });
        let of_postgres = json!({
            "ca.crt": ca, "username": "other", "password": PASSWORD, "uri": url, "other-schema": format!("{url}?schema=other"),
        });
        let create = |kind: &str, name: &str, field: &str, data| {
            let object = json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, field: data});
            scenario.client().apply_object(&scenario.namespace, &object)?.ok()
        };
        for (name, data) in
            [("web-etcd", &of_etcd), ("web-etcd-user", &of_etcd), ("copy", &of_etcd), ("db", &of_postgres)]
        {
            create("Secret", name, "stringData", data)?;
        }
        create("ConfigMap", "ca", "data", &json!({"ca.crt": ca}))?;
        Ok(stores)
    }

    /// Replaces the words for the servers with their URLs.
    pub fn fill_in(&self, text: &str) -> String {
        self.proxies.iter().fold(text.to_owned(), |text, (word, proxy)| {
            let address = proxy.address();
            match *word {
                "$POSTGRES" => text.replace(word, &format!("postgres://{USER}@{address}/{DATABASE}")),
                _ => text.replace(word, &format!("https://{address}")),
            }
        })
    }
}

fn proxy_on(host: IpAddr, server: SocketAddr) -> Result<Proxy> {
    Proxy::start_on((host, 0).into(), server)
}
