//! How all clients connect to etcd: without TLS, or with a certificate and a password. Operators rotate the certificates.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result};
use etcd_client::{Certificate, ConnectOptions, Identity, TlsOptions};

use super::{ClientTls, EtcdCluster, EtcdOptions};
use crate::certificates::{Authority, Issued};

/// The lock key of the election `test`.
pub const LOCK_KEY: &str = "/bellwether/default/test";
/// Shorter than a keep-alive interval. So a client finds at its next request that its token has expired.
const TOKEN_TTL: Duration = Duration::from_secs(1);
/// The user of the sidecars, and its password. It may access only the keys of the election.
pub const SIDECAR: [&str; 2] = ["bellwether", "secret"];
/// The user of applications and watchers, and its password. It may access everything.
const APPLICATION: [&str; 2] = ["application", "also-secret"];

/// Whether the members authenticate their clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Security {
    /// They do not.
    Open,
    /// They require TLS with a client certificate, a user and a password. Tokens expire within a second.
    Secured,
}

impl Security {
    /// Adds the options that etcd needs for this.
    pub fn apply(self, options: EtcdOptions) -> EtcdOptions {
        match self {
            Self::Open => options,
            Self::Secured => EtcdOptions { tls: ClientTls::Mutual, auth_token_ttl: Some(TOKEN_TTL), ..options },
        }
    }

    /// Adds the users, and enables authentication in etcd.
    pub async fn enable(self, etcd: &mut EtcdCluster) -> Result<()> {
        match self {
            Self::Open => Ok(()),
            Self::Secured => {
                for ([user, password], prefix) in [(SIDECAR, LOCK_KEY), (APPLICATION, "/")] {
                    etcd.add_user(user, password, prefix).await?;
                }
                fs::write(etcd.path("password"), SIDECAR[1])?;
                etcd.enable_auth().await
            }
        }
    }

    /// The arguments with which the sidecars connect.
    pub fn arguments(self, etcd: &EtcdCluster) -> Result<Vec<String>> {
        match self {
            Self::Open => Ok(Vec::new()),
            Self::Secured => {
                let files = [
                    ("--etcd-ca-file", etcd.ca_file()),
                    ("--etcd-cert-file", etcd.client_cert_file()),
                    ("--etcd-key-file", etcd.client_key_file()),
                    ("--etcd-password-file", etcd.path("password")),
                ];
                let mut arguments = ["--etcd-user", SIDECAR[0]].map(str::to_owned).to_vec();
                for (flag, path) in files {
                    let path = path.to_str().context("a temporary path is UTF-8")?;
                    arguments.extend([flag.to_owned(), path.to_owned()]);
                }
                Ok(arguments)
            }
        }
    }

    /// How applications and watchers connect.
    pub fn application(self, etcd: &EtcdCluster) -> Result<ConnectOptions> {
        match self {
            Self::Open => Ok(ConnectOptions::new()),
            Self::Secured => {
                let identity =
                    Identity::from_pem(fs::read(etcd.client_cert_file())?, fs::read(etcd.client_key_file())?);
                let ca = Certificate::from_pem(&authority(etcd)?.cert_pem);
                let tls = TlsOptions::new().ca_certificate(ca).identity(identity).domain_name("localhost");
                Ok(ConnectOptions::new().with_tls(tls).with_user(APPLICATION[0], APPLICATION[1]))
            }
        }
    }

    /// The scheme of etcd's URLs.
    pub const fn scheme(self) -> &'static str {
        match self {
            Self::Open => "http",
            Self::Secured => "https",
        }
    }
}

/// Replaces the certificate of the members with a new one from this authority. Each member uses it from the next
/// connection on.
pub fn renew_the_servers(etcd: &EtcdCluster, by: &Authority, members: usize) -> Result<()> {
    let hosts = (0..members).filter_map(|member| etcd.host(member)).map(|host| host.address().to_string());
    let names: Vec<String> = ["127.0.0.1".to_owned(), "localhost".to_owned()].into_iter().chain(hosts).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    put(&by.server(&names)?, &etcd.path("server.crt"), &etcd.path("server.key"))
}

/// Replaces the certificate of the clients with a new one from this authority. Each sidecar uses it after SIGHUP.
pub fn renew_the_clients(etcd: &EtcdCluster, by: &Authority) -> Result<()> {
    put(&by.client("rotated")?, &etcd.client_cert_file(), &etcd.client_key_file())
}

/// The authority that the cluster was started with.
pub fn authority(etcd: &EtcdCluster) -> Result<&Authority> {
    etcd.authority.as_ref().context("the cluster was started without TLS")
}

fn put(issued: &Issued, certificate: &Path, key: &Path) -> Result<()> {
    // Files are renamed into place, as by the tools that rotate certificates. So no process reads half a file.
    for (pem, path) in [(&issued.cert_pem, certificate), (&issued.key_pem, key)] {
        let fresh = path.with_extension("new");
        fs::write(&fresh, pem)?;
        fs::rename(fresh, path)?;
    }
    Ok(())
}
