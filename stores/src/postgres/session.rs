//! One connection to one server. It has no task: it does its IO while a caller waits for it.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, try_join3};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UnixStream};
use tokio_postgres::config::SslNegotiation;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{AsyncMessage, Client, Connection, Row};
use tokio_rustls::TlsConnector;

use super::certificate::channel_binding;
use super::direct::{self, Direct};
use super::encoding::{Encoding, literal};
use super::failure::{LOCK_TIMEOUT, NO_ENTRY_IN_HBA, PostgresError, Remedy, UNTRANSLATABLE, WAITS_FOR_REPLICA};
use super::host::Host;
use super::password::Found;
use super::settings::Settings;
use super::tls::{Outcome, SslMode};
use super::wire::{Established, Wire};

const READ_ONLY: &str = "READ ONLY";
/// The message that asks a server for TLS: its length, and the code 1234.5679.
const TLS_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];

/// The settings that would change an answer or a stored text, with the values that all statements expect.
const FIXED_SETTINGS: [&str; 3] = ["quote_all_identifiers = off", "TimeZone = 'UTC'", "row_security = on"];

const ALWAYS_REPLICATED: &str = "'on'";
/// An election is safe if a failover loses its writes. So it waits for a replica server only if the application does.
const AS_APPLICATION: &str = "CASE WHEN current_setting('synchronous_standby_names') <> '' \
    AND current_setting('synchronous_commit') IN ('off', 'local') THEN 'local' ELSE 'on' END";
/// A commit that waits for a replica server keeps its locks, also after its client has gone. Usually it waits for
/// milliseconds.
const WAITING_COMMITS: &str = "SELECT '' FROM pg_stat_activity \
    WHERE wait_event = 'SyncRep' AND query_start < now() - interval '200 ms' LIMIT 1";

/// How many notifications are kept until somebody asks, in less than a megabyte. Each sidecar can release 128 shards at once.
pub(super) const NOTIFICATIONS_MAX: usize = 2048;

/// The parameters of a statement. All are text, and the statement converts them.
pub(super) type Values<'a> = &'a [Option<&'a str>];

pub(super) struct Session {
    /// `None` only while the session is dropped.
    client: Option<Client>,
    io: Io,
    encoding: Encoding,
    /// The value for `synchronous_commit`, as SQL.
    set_commit: &'static str,
    /// The access mode of transactions, as SQL.
    access: &'static str,
    /// The statement that ends a transaction.
    ending: &'static str,
    pub(super) has_tls: bool,
    /// The local port, if it is TCP.
    port: Option<u16>,
    /// `None`: a pooler may give each transaction to another process of the server.
    direct: Option<Direct>,
}

struct Io {
    connection: Connection<Wire, Wire>,
    payloads: Vec<String>,
}

/// What is needed to log in to one host.
pub(super) struct Login<'a> {
    pub(super) settings: &'a Settings,
    pub(super) host: &'a Host,
    pub(super) password: Found,
    pub(super) tls: Arc<ClientConfig>,
}

impl Login<'_> {
    /// Connects to this address of the host, or else to its Unix socket. That never has TLS, as in psql.
    pub(super) async fn open(&self, address: Option<SocketAddr>) -> Result<Session, PostgresError> {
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
    async fn open_with(&self, address: Option<SocketAddr>, has_tls: &mut bool) -> Result<Session, PostgresError> {
        let wire = match address {
            Some(address) => self.dial(address, has_tls).await?,
            None => Wire::plain(UnixStream::connect(self.host.socket().unwrap_or_default()).await?),
        };
        let port = wire.port;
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
        let encoding = Encoding::of_server(connection.parameter("server_encoding"));
        Ok(Session {
            client: Some(client),
            io: Io { connection, payloads: Vec::new() },
            encoding,
            set_commit: AS_APPLICATION,
            access: "",
            ending: "COMMIT",
            has_tls: *has_tls,
            port,
            direct: None,
        })
    }

    async fn dial(&self, address: SocketAddr, has_tls: &mut bool) -> Result<Wire, PostgresError> {
        let mut tcp = TcpStream::connect(address).await?;
        tcp.set_nodelay(true)?;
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
            return Ok(Wire { port, ..Wire::plain(tcp) });
        }
        let name = ServerName::try_from(self.host.name.clone()).map_err(|_why| {
            PostgresError::refused("TLS cannot be used with this host name; use another name of the server")
        })?;
        let stream = TlsConnector::from(Arc::clone(&self.tls)).connect(name, tcp).await?;
        let binding = stream.get_ref().1.peer_certificates().and_then(|chain| channel_binding(chain.first()?));
        Ok(Wire { stream: Box::new(stream), binding, port })
    }
}

impl Session {
    /// What the server has reported about itself.
    pub(super) fn parameter(&self, name: &str) -> Option<&str> {
        self.io.connection.parameter(name)
    }

    /// Whether the server has not closed the connection, as far as is known without waiting.
    pub(super) fn is_open(&mut self) -> bool {
        self.io.poll(&mut Context::from_waker(Waker::noop())).is_pending()
    }

    /// Makes each commit wait for the synchronous replica server, also if the application's commits do not.
    pub(super) const fn insist_on_replica(&mut self) {
        self.set_commit = ALWAYS_REPLICATED;
    }

    /// Overrides a read-only default that another client of a pooler has left. A replica server would refuse that.
    pub(super) const fn insist_on_writing(&mut self) {
        self.access = "READ WRITE";
    }

    /// The server refuses every write of this session. Its role may be read-only, and the server still counts as a primary.
    pub(super) const fn only_read(&mut self) {
        self.access = READ_ONLY;
    }

    /// From now on, [`run`](Self::run) commits nothing.
    pub(super) const fn always_roll_back(&mut self) {
        self.ending = "ROLLBACK";
    }

    /// Makes the session fit for named locks. A name must be the same key for all processes, whatever other text they
    /// have sent. And their statements take longer to plan than to run, so they are prepared unless there is a pooler.
    pub(super) async fn use_for_claims(&mut self, limit: Duration) -> Result<(), PostgresError> {
        if self.encoding == Encoding::Other {
            self.encoding = Encoding::AsciiOnly;
        }
        if self.access == READ_ONLY {
            return Ok(());
        }
        let client = self.client.as_ref().expect("the session is not being dropped");
        let (process, port) = (direct::announced_process(client).await, self.port.map(|port| port.to_string()));
        if !self.run(direct::IS_DIRECT, &[process.as_deref(), port.as_deref()], limit).await?.is_empty() {
            self.direct = Some(Direct::new(&settings(self.set_commit, false)));
        }
        Ok(())
    }

    /// Runs one statement in a transaction of its own, and returns its first column after the commit.
    pub(super) async fn run(
        &mut self,
        sql: &str,
        values: Values<'_>,
        limit: Duration,
    ) -> Result<Vec<String>, PostgresError> {
        let failure = match self.transaction(sql, values, limit).await {
            Ok(rows) => return Ok(rows),
            Err(failure) => failure,
        };
        if failure.code == UNTRANSLATABLE && self.encoding == Encoding::Other {
            self.encoding = Encoding::AsciiOnly;
            return self.transaction(sql, values, limit).await;
        }
        if failure.code == LOCK_TIMEOUT
            && self.transaction(WAITING_COMMITS, &[], limit).await.is_ok_and(|it| !it.is_empty())
        {
            return Err(PostgresError::new(Remedy::TimeOrPerson, WAITS_FOR_REPLICA));
        }
        Err(failure)
    }

    /// All three parts are sent together, so they take one round trip, and no lock waits for this process. The settings
    /// end with the transaction, so a pooler can share the connection. `DEFAULT` is the setting of the role, not
    /// what another client of a pooler has set. The server gives up after `limit`: otherwise the statements of clients
    /// that have gone would pile up behind a lock.
    async fn transaction(
        &mut self,
        sql: &str,
        values: Values<'_>,
        limit: Duration,
    ) -> Result<Vec<String>, PostgresError> {
        let (millis, encoding) = (millis(limit), self.encoding);
        let values: Vec<_> = values.iter().map(|value| value.map(|text| encoding.encode(text))).collect();
        let client = self.client.as_ref().expect("the session is not being dropped");
        let texts = |rows: Vec<Row>| rows.iter().map(|row| Ok(encoding.decode(row.try_get(0)?))).collect();
        if let Some(direct) = &mut self.direct {
            return self.io.drive(async { texts(direct.query(client, sql, &values, millis).await?) }.boxed()).await;
        }
        let begin = format!(
            "BEGIN ISOLATION LEVEL READ COMMITTED {}; SET LOCAL statement_timeout = {millis}; SET LOCAL lock_timeout = {}; \
             SET LOCAL idle_in_transaction_session_timeout = {}; SET LOCAL search_path TO DEFAULT; \
             SET LOCAL role TO DEFAULT; SET LOCAL default_transaction_read_only TO {}; {}",
            self.access,
            millis / 2,
            millis.max(1000),
            if self.access == READ_ONLY { "off" } else { "DEFAULT" },
            settings(self.set_commit, true)
        );
        let values: Vec<_> = values.iter().map(|value| (value as &(dyn ToSql + Sync), Type::TEXT)).collect();
        let all = try_join3(
            client.batch_execute(&begin),
            client.query_typed(sql, &values),
            client.batch_execute(self.ending),
        );
        self.io.drive(async { texts(all.await?.1) }.boxed()).await
    }

    /// A transaction that notifies holds a lock of the whole cluster until its commit is answered. So this one writes
    /// nothing, and waits for no replica server.
    pub(super) async fn notify(
        &mut self,
        channel: &str,
        payloads: &[String],
        limit: Duration,
    ) -> Result<(), PostgresError> {
        let settings = format!("SET LOCAL lock_timeout = {}; SET LOCAL synchronous_commit = off", millis(limit) / 2);
        let notify = |payload: &String| format!("NOTIFY {channel}, {}", literal(&self.encoding.encode(payload)));
        let statements: Vec<_> = std::iter::once(settings).chain(payloads.iter().map(notify)).collect();
        self.execute(&statements.join("; ")).await
    }

    /// Runs statements without parameters. They are one transaction.
    pub(super) async fn execute(&mut self, sql: &str) -> Result<(), PostgresError> {
        let client = self.client.as_ref().expect("the session is not being dropped");
        self.io.drive(client.batch_execute(sql).map(|done| done.map(|()| Vec::new())).boxed()).await.map(drop)
    }

    /// Waits until at least one notification has arrived since the last call. Returns the payloads of the first
    /// [`NOTIFICATIONS_MAX`].
    pub(super) async fn notified(&mut self) -> Result<Vec<String>, PostgresError> {
        poll_fn(|context| match self.io.poll(context) {
            Poll::Ready(failure) => Poll::Ready(Err(failure)),
            Poll::Pending if self.io.payloads.is_empty() => Poll::Pending,
            Poll::Pending => Poll::Ready(Ok(self.io.payloads.drain(..).map(|it| self.encoding.decode(it)).collect())),
        })
        .await
    }
}

/// The statements that set what all connections need, for the transaction or else for the session. A schema before
/// `pg_catalog` could replace functions and operators. The rest of the path stays, because triggers may need it.
fn settings(commit: &str, is_local: bool) -> String {
    let set = if is_local { "SET LOCAL" } else { "SET" };
    let fixed = FIXED_SETTINGS.map(|setting| format!("{set} {setting}; ")).concat();
    format!(
        "{fixed}SELECT pg_catalog.set_config('search_path', \
           pg_catalog.rtrim(pg_catalog.concat('pg_catalog,', pg_catalog.current_setting('search_path')), ', '), {is_local}); \
         SELECT set_config('synchronous_commit', {commit}, {is_local}) WHERE current_setting('synchronous_commit') <> 'remote_apply'"
    )
}

/// Half of it is at least 1, because 0 would mean no limit.
fn millis(limit: Duration) -> u128 {
    limit.as_millis().max(2)
}

/// Says goodbye if that needs no waiting. Otherwise the server logs an error.
impl Drop for Session {
    fn drop(&mut self) {
        self.client = None;
        self.is_open();
    }
}

impl Io {
    /// Sends and receives what it can. It is ready when the connection has ended.
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<PostgresError> {
        loop {
            match std::task::ready!(self.connection.poll_message(context)) {
                Some(Ok(AsyncMessage::Notification(it))) if self.payloads.len() < NOTIFICATIONS_MAX => {
                    self.payloads.push(it.payload().to_owned());
                }
                Some(Ok(_)) => {}
                Some(Err(error)) => return Poll::Ready(error.into()),
                None => return Poll::Ready(PostgresError::passing("connection closed")),
            }
        }
    }

    async fn drive(
        &mut self,
        mut work: BoxFuture<'_, Result<Vec<String>, tokio_postgres::Error>>,
    ) -> Result<Vec<String>, PostgresError> {
        poll_fn(|context| {
            // The work comes second, so that it gets the server's last words.
            let end = self.poll(context);
            match work.poll_unpin(context) {
                Poll::Ready(result) => Poll::Ready(result.map_err(PostgresError::from)),
                Poll::Pending => end.map(Err),
            }
        })
        .await
    }
}
