//! How to reach the database. The parameters mean what they mean to psql.

use std::net::Ipv6Addr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bellwether_process::input::{Faults, Flag, Setting, Takes, clean, flags, variable};
use bellwether_store::Store;
use bellwether_store::store_settings::{LockChoice, StoreRequest, StoreSettings};
use nix::unistd::{Uid, User};
use tokio_postgres::config::ChannelBinding;

use super::ConfiguredPostgres;
use super::host::Host;
use super::parameters::{Parameters, Variables};
use super::password::Password;
use super::tls::TlsSettings;
use super::url::without_password;

const PORT_DEFAULT: u16 = 5432;
/// While there is no primary, all hosts are tried at the same time.
const HOSTS_MAX: usize = 16;
/// The values of `target_session_attrs` that allow a primary, in psql and in JDBC. Only a primary is used.
const WITH_PRIMARY: &[&str] =
    &["any", "read-write", "primary", "prefer-standby", "master", "preferPrimary", "preferSecondary", "preferSlave"];
/// PostgreSQL cuts longer names.
const NAME_BYTES_MAX: usize = 63;
/// psql waits for ever, but by default the server ends a login after this time. A connection that hangs blocks no newer one.
const CONNECT_TIMEOUT_DEFAULT: Duration = Duration::from_mins(1);
/// A statement waits half of this for a locked table, so the error comes long before the `connect_timeout`.
const SET_UP_TIMEOUT_MAX: Duration = Duration::from_secs(5);

flags! {
    /// Which database. The variables of psql fill the gaps.
    pub struct PostgresFlags {
        /// The PostgreSQL connection URL, such as
        /// postgresql://app@db-1,db-2/shop?schema=bellwether&sslmode=verify-full. The format is psql's, and the extra
        /// parameter schema names the schema of Bellwether's table. The URL may contain a password only if you pass it
        /// as an environment variable [default: from PGHOST, PGDATABASE, PGUSER and psql's other environment variables]
        postgres_url: Flag<String> = Takes::text("URL"),
        /// The file with the PostgreSQL password. Trailing newlines are ignored [default: the password from
        /// PGPASSWORD, PGPASSFILE or ~/.pgpass]
        postgres_password_file: Flag<PathBuf> = Takes::path("FILE"),
    }
}

impl StoreSettings for PostgresFlags {
    fn kinds(&self) -> &'static [LockChoice] {
        &[LockChoice { word: "postgres", help: "a row in PostgreSQL (--postgres-url)" }]
    }

    fn parse(&self, request: &StoreRequest<'_>, faults: &mut Faults) -> Option<Arc<dyn Store>> {
        let settings = Settings::parse(self, &|name| std::env::var_os(name), faults)?;
        Some(Arc::new(ConfiguredPostgres::new(request.name?.clone(), settings)))
    }

    fn address(&self) -> Option<&Setting> {
        Some(&self.postgres_url)
    }

    /// Only the password goes. Without the URL, a nested `bellwether once` would use the application's `PGHOST`, and could
    /// repeat a job in another database. `PGPASSWORD` stays, because the application's own driver reads it too.
    fn variables_for_children(&self) -> Vec<(String, Option<String>)> {
        let name = variable(self.postgres_url.name());
        let url = std::env::var(&name).ok().and_then(|url| without_password(clean(&url)));
        vec![(name, url)]
    }
}

/// The parsed settings. They have no `Debug`, because they may contain the password.
pub(super) struct Settings {
    pub(super) hosts: Vec<Host>,
    pub(super) database: String,
    pub(super) user: String,
    pub(super) password: Password,
    pub(super) tls: TlsSettings,
    pub(super) channel_binding: ChannelBinding,
    pub(super) options: Option<String>,
    pub(super) application_name: String,
    /// It replaces the user's `search_path`. Its case counts, and it has no character that is special inside quotes. A
    /// `search_path` in `options` is not here: a pooler may drop it, so only the server knows its effect.
    pub(super) schema: Option<String>,
    /// For each host.
    pub(super) connect_timeout: Duration,
}

impl Settings {
    /// Also reads the files once, so that a bad one is refused at the start.
    pub(super) fn parse(flags: &PostgresFlags, variables: Variables<'_>, faults: &mut Faults) -> Option<Self> {
        let url = &flags.postgres_url;
        let given = Parameters::collect(url, variables, faults)?;
        let account = || User::from_uid(Uid::effective()).ok().flatten();
        let home = variables("HOME").filter(|home| !home.is_empty()).map(PathBuf::from);
        let home = home.or_else(|| Some(account()?.dir));
        let hosts = parse_hosts(url, &given, faults);
        let user = given.text("user").map(str::to_owned).or_else(|| Some(account()?.name));
        if user.is_none() && hosts.is_some() {
            faults
                .push(&[], format!("{url}: names no user, and this process has no user name; name one, or set PGUSER"));
        }
        let password =
            Password::parse(&given, &flags.postgres_url, &flags.postgres_password_file, home.as_deref(), faults);
        let tls = TlsSettings::parse(&given, home.as_deref(), faults);
        given.choice("target_session_attrs", WITH_PRIMARY, 0, faults);
        let channel_binding = given.choice("channel_binding", &["disable", "prefer", "require"], 1, faults);
        let connect_timeout = parse_connect_timeout(&given, faults);
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_-".contains(&byte);
        if let Some(schema) = given.get("schema").filter(|schema| !schema.value.bytes().all(is_plain)) {
            let why = "must be one name of A-Z, a-z, 0-9, _ and -; for others use ALTER ROLE … SET search_path";
            return schema.refuse(why, faults);
        }
        if let Some(schema) = given.get("schema").filter(|schema| schema.value.len() > NAME_BYTES_MAX) {
            return schema.refuse(&format!("is longer than {NAME_BYTES_MAX} bytes; use a shorter name"), faults);
        }
        let (hosts, user) = (hosts?, user?);
        Some(Self {
            hosts,
            database: given.text("dbname").unwrap_or(&user).to_owned(),
            user,
            password: password?,
            tls: tls?,
            channel_binding: [ChannelBinding::Disable, ChannelBinding::Prefer, ChannelBinding::Require]
                [channel_binding?],
            options: given.options(),
            application_name: given.text("application_name").unwrap_or("bellwether").to_owned(),
            schema: given.text("schema").map(str::to_owned),
            connect_timeout: connect_timeout?,
        })
    }

    /// The attempt timeout of the statements that set up a new connection.
    pub(super) fn set_up_timeout(&self) -> Duration {
        self.connect_timeout.min(SET_UP_TIMEOUT_MAX)
    }

    /// The hosts and the database.
    pub(super) fn place(&self) -> String {
        format!("postgresql://{}/{}", self.host_names().join(","), self.scope())
    }

    /// Each host with its port.
    pub(super) fn host_names(&self) -> Vec<String> {
        self.hosts.iter().map(Host::to_string).collect()
    }

    /// The database and the schema.
    pub(super) fn scope(&self) -> String {
        let schema = self.schema.as_ref().map_or_default(|schema| format!("?schema={schema}"));
        format!("{}{schema}", self.database)
    }
}

/// There is no default host: replicas that each use the server of their own machine would each elect a leader.
fn parse_hosts(url: &Setting, given: &Parameters, faults: &mut Faults) -> Option<Vec<Host>> {
    let Some(hosts) = given.get("host") else {
        let example = "for example postgresql://app@db.example.com/shop";
        faults.push(
            &[],
            format!("{url}: is missing or names no host, and PGHOST is not set; name the server, {example}"),
        );
        return None;
    };
    let names: Vec<_> = hosts.value.split(',').map(str::trim).collect();
    let is_name = |name: &str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    let is_host = |name: &&str| name.starts_with('/') || name.parse::<Ipv6Addr>().is_ok() || is_name(name);
    if names.contains(&"") || !names.iter().all(is_host) {
        let why = "must be host names, IP addresses or absolute folders of Unix sockets, with commas between them; \
                   give ports separately";
        return hosts.refuse(why, faults);
    }
    if names.len() > HOSTS_MAX {
        return hosts.refuse(&format!("has more than {HOSTS_MAX} hosts; name only those that can be promoted"), faults);
    }
    let mut ports = vec![PORT_DEFAULT];
    if let Some(given) = given.get("port") {
        let parse =
            |port: &str| if port.is_empty() { Some(PORT_DEFAULT) } else { port.parse().ok().filter(|it| *it > 0) };
        match given.value.split(',').map(str::trim).map(parse).collect::<Option<Vec<_>>>() {
            Some(parsed) if parsed.len() == 1 || parsed.len() == names.len() => ports = parsed,
            Some(_) | None => return given.refuse("must be one number from 1 to 65535, or one for each host", faults),
        }
    }
    Some(names.iter().zip(ports.iter().cycle()).map(|(name, port)| Host::new(name, *port)).collect())
}

fn parse_connect_timeout(given: &Parameters, faults: &mut Faults) -> Option<Duration> {
    let Some(given) = given.get("connect_timeout") else { return Some(CONNECT_TIMEOUT_DEFAULT) };
    match given.value.parse::<u16>() {
        Ok(0) => Some(CONNECT_TIMEOUT_DEFAULT),
        Ok(seconds) => Some(Duration::from_secs(seconds.into())),
        Err(_) => given.refuse("must be a number of seconds up to 65535, for example 5", faults),
    }
}

#[cfg(test)]
mod tests;
