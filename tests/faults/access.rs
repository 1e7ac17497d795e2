//! How all clients connect to etcd: without TLS, or with a certificate and a password.

use std::fs;
use std::time::Duration;

use anyhow::{Context as _, Result};
use etcd_client::{Certificate, Client, ConnectOptions, Identity, TlsOptions};
use support::etcd::{ClientTls, EtcdCluster, EtcdOptions};
use tokio::time::timeout;

use crate::certificates::authority;
use crate::group::LOCK_KEY;

/// The timeout for the connection, and for the first answer.
const PATIENCE: Duration = Duration::from_millis(800);
/// A connection that is silent for this long is checked with a ping. etcd allows a ping every 5 s at most.
const ASK_AFTER: Duration = Duration::from_secs(6);
/// If the ping is not answered within this time, the connection is closed.
const GIVE_UP_AFTER: Duration = Duration::from_secs(2);

/// Shorter than a keep-alive interval. So a client finds at its next request that its token has expired.
const TOKEN_TTL: Duration = Duration::from_secs(1);
/// The user of the sidecars, and its password. It may access only the keys of the election.
pub const SIDECAR: [&str; 2] = ["bellwether", "secret"];
/// The user of applications and witnesses, and its password. It may access everything.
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
    ///
    /// # Errors
    /// When etcd refuses.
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
    ///
    /// # Errors
    /// When a path is not UTF-8.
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

    /// How applications and witnesses connect.
    ///
    /// # Errors
    /// When their certificate cannot be read.
    pub fn access(self, etcd: &EtcdCluster) -> Result<EtcdAccess> {
        match self {
            Self::Open => Ok(EtcdAccess::with(ConnectOptions::new())),
            Self::Secured => {
                let identity =
                    Identity::from_pem(fs::read(etcd.client_cert_file())?, fs::read(etcd.client_key_file())?);
                let ca = Certificate::from_pem(&authority(etcd)?.cert_pem);
                let tls = TlsOptions::new().ca_certificate(ca).identity(identity).domain_name("localhost");
                Ok(EtcdAccess::with(ConnectOptions::new().with_tls(tls).with_user(APPLICATION[0], APPLICATION[1])))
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

/// What a client needs in addition to an address.
#[derive(Clone)]
pub struct EtcdAccess {
    options: ConnectOptions,
}

impl EtcdAccess {
    fn with(options: ConnectOptions) -> Self {
        let options = options.with_connect_timeout(PATIENCE).with_keep_alive(ASK_AFTER, GIVE_UP_AFTER);
        Self { options: options.with_keep_alive_while_idle(true) }
    }

    /// A client of these endpoints.
    ///
    /// # Errors
    /// When none of them answers in time.
    pub async fn connect(&self, endpoints: &[String]) -> Result<Client> {
        Ok(timeout(PATIENCE, Client::connect(endpoints, Some(self.options.clone()))).await??)
    }
}
