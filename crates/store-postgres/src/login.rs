//! Connects to one address of a host, and logs in.

use std::sync::Arc;

use bellwether_net::resolver::Address;
use futures_util::FutureExt as _;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio_postgres::config::SslNegotiation;
use tokio_rustls::TlsConnector;

use super::certificate::channel_binding;
use super::database::Database;
use super::failure::{NO_ENTRY_IN_HBA, PostgresError, Remedy};
use super::host::Host;
use super::password::{self, Found};
use super::pipeline::Pipeline;
use super::session::Session;
use super::settings::Settings;
use super::tls::{Outcome, SslMode};
use super::wire::{Established, Wire};

/// The message that asks a server for TLS: its length, and the code 1234.5679.
const TLS_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];

/// What is needed to log in to one host.
pub(super) struct Login<'a> {
    settings: &'a Settings,
    pub(super) host: &'a Host,
    password: Found,
    tls: Arc<ClientConfig>,
}

/// Reads the password and the certificates for a host.
pub(super) async fn login(database: &Arc<Database>, host: usize) -> Result<Login<'_>, PostgresError> {
    let (settings, of_thread) = (&database.settings, Arc::clone(database));
    let read = move || {
        let settings = &of_thread.settings;
        let password = password::find(&settings.password, &settings.hosts[host], &settings.database, &settings.user);
        (password, settings.tls.config())
    };
    let (password, tls) = tokio::task::spawn_blocking(read).await.map_err(std::io::Error::from)?;
    Ok(Login { settings, host: &settings.hosts[host], password, tls: tls? })
}

impl Login<'_> {
    /// Connects to this address of the host, or else to its Unix socket. That never has TLS, as in psql.
    pub(super) async fn open(&self, address: Option<&Address>) -> Result<Session, PostgresError> {
        let mode = if address.is_some() { self.settings.tls.mode } else { SslMode::Disable };
        let mut has_tls = mode >= SslMode::Prefer;
        let first = match self.open_with(address, &mut has_tls).boxed().await {
            Ok(session) => {
                if mode == SslMode::Prefer {
                    self.settings.tls.report(self.host, if has_tls { Outcome::Encrypted } else { Outcome::NotOffered });
                }
                return Ok(session);
            }
            Err(failure) => failure,
        };
        let is_other_way_open = mode == SslMode::Allow || (mode == SslMode::Prefer && has_tls);
        let may_differ =
            first.code == NO_ENTRY_IN_HBA || first.message.contains("TLS") || first.message.contains("SSL");
        if !(is_other_way_open && may_differ) {
            return Err(first);
        }
        let session = self.open_with(address, &mut !has_tls).boxed().await.map_err(|second| {
            let way = if has_tls { "without" } else { "with" };
            PostgresError { message: format!("{}; and {way} TLS: {}", first.message, second.message), ..second }
        })?;
        if has_tls {
            self.settings.tls.report(self.host, Outcome::Failed(&first));
        }
        Ok(session)
    }

    /// `has_tls` becomes false if the server offers no TLS, and the mode allows that.
    async fn open_with(&self, address: Option<&Address>, has_tls: &mut bool) -> Result<Session, PostgresError> {
        let wire = match address {
            Some(address) => self.dial(address, has_tls).await?,
            None => Wire::new(UnixStream::connect(self.host.socket().unwrap_or_default()).await?, None, None),
        };
        let (port, idle) = (wire.port, Arc::clone(&wire.idle));
        let Settings { user, database, application_name, options, .. } = self.settings;
        let mut config = tokio_postgres::Config::new();
        config.user(user).dbname(database).application_name(application_name);
        config.channel_binding(self.settings.channel_binding);
        // With these two the library leaves TLS to `Established`.
        config.ssl_mode(tokio_postgres::config::SslMode::Require).ssl_negotiation(SslNegotiation::Direct);
        if let Some(options) = options {
            config.options(options);
        }
        if let Ok(password) = &self.password {
            config.password(password);
        }
        let (client, connection) = config.connect_raw(wire, Established).await.map_err(|error| {
            let failure = PostgresError::from(error);
            match &self.password {
                Err(why) if failure.message.ends_with("password missing") => {
                    PostgresError::new(Remedy::PersonIfItLasts, format!("it asks for a password, but {why}"))
                }
                Ok(password) if failure.message.ends_with("the password") && password.trim_ascii() != password => {
                    PostgresError {
                        message: format!("{}: it begins or ends with white space", failure.message),
                        ..failure
                    }
                }
                Ok(_) | Err(_) if failure.message.ends_with("channel binding") => PostgresError::refused(
                    "channel_binding=require needs TLS and a SCRAM password; set both up, or leave it out",
                ),
                Ok(_) | Err(_) => failure,
            }
        })?;
        Ok(Session::new(Pipeline::new(client, connection, idle), *has_tls, port))
    }

    async fn dial(&self, address: &Address, has_tls: &mut bool) -> Result<Wire, PostgresError> {
        let mut tcp = address.connect().await?;
        let port = Some(tcp.local_addr()?.port());
        if *has_tls && !self.settings.tls.is_direct {
            tcp.write_all(&TLS_REQUEST).await?;
            match tcp.read_u8().await? {
                b'S' => {}
                b'N' if self.settings.tls.mode < SslMode::Require => *has_tls = false,
                b'N' => {
                    let why = "it offers no TLS, which sslmode demands; set ssl = on there";
                    return Err(PostgresError::new(Remedy::PersonIfItLasts, why));
                }
                _ => {
                    return Err(PostgresError::passing(
                        "it does not answer like PostgreSQL; check the host and the port",
                    ));
                }
            }
        }
        if !*has_tls {
            return Ok(Wire::new(tcp, None, port));
        }
        let name = ServerName::try_from(self.host.name.clone()).map_err(|_why| {
            PostgresError::refused("TLS cannot be used with this host name; use another name of the server")
        })?;
        let stream = TlsConnector::from(Arc::clone(&self.tls)).connect(name, tcp).await?;
        let binding = stream.get_ref().1.peer_certificates().and_then(|chain| channel_binding(chain.first()?));
        Ok(Wire::new(stream, binding, port))
    }
}
