//! What each name of a parameter means, in psql and in the drivers of applications.

use crate::url::is_in_name;

/// The parameters that are used, each with its variable.
const SUPPORTED: &[(&str, &str)] = &[
    ("host", "PGHOST"),
    ("port", "PGPORT"),
    ("dbname", "PGDATABASE"),
    ("user", "PGUSER"),
    ("password", "PGPASSWORD"),
    ("passfile", "PGPASSFILE"),
    ("options", "PGOPTIONS"),
    ("application_name", "PGAPPNAME"),
    ("connect_timeout", "PGCONNECT_TIMEOUT"),
    ("target_session_attrs", "PGTARGETSESSIONATTRS"),
    ("channel_binding", "PGCHANNELBINDING"),
    ("sslmode", "PGSSLMODE"),
    ("sslnegotiation", "PGSSLNEGOTIATION"),
    ("sslrootcert", "PGSSLROOTCERT"),
    ("sslcert", "PGSSLCERT"),
    ("sslkey", "PGSSLKEY"),
    ("sslaccept", ""),
    ("schema", ""),
];

/// These choose the server or protect the connection, so they must not be ignored. Each has its variable, and the
/// values that ask for nothing else than what is done anyway.
const UNSUPPORTED: &[(&str, &str, &[&str])] = &[
    ("hostaddr", "PGHOSTADDR", &[]),
    ("service", "PGSERVICE", &[]),
    ("sslcrl", "PGSSLCRL", &[]),
    ("sslcrldir", "PGSSLCRLDIR", &[]),
    ("sslpassword", "", &[]),
    ("sslcertmode", "PGSSLCERTMODE", &["allow"]),
    ("sslsni", "PGSSLSNI", &["1"]),
    ("ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION", &["TLSv1", "TLSv1.1", "TLSv1.2"]),
    ("ssl_max_protocol_version", "PGSSLMAXPROTOCOLVERSION", &["TLSv1.3"]),
    ("requiressl", "PGREQUIRESSL", &["0"]),
    ("requirepeer", "PGREQUIREPEER", &[]),
    ("require_auth", "PGREQUIREAUTH", &[]),
    ("gssencmode", "PGGSSENCMODE", &["disable", "allow", "prefer"]),
    ("min_protocol_version", "", &["3.0"]),
    ("replication", "", &["0", "false", "off", "no"]),
    ("role", "", &[]),
    ("readOnly", "", &["false"]),
    ("cloudSqlInstance", "", &[]),
    ("socketFactory", "", &[]),
    ("sslfactory", "", &["org.postgresql.ssl.LibPQFactory", "org.postgresql.ssl.NonValidatingFactory"]),
    ("sslhostnameverifier", "", &[]),
    ("authenticationPluginClassName", "", &[]),
    ("sslidentity", "", &[]),
];

/// The names that drivers have for the parameters above.
const ALIASES: &[(&str, &str)] = &[
    // JDBC
    ("ApplicationName", "application_name"),
    ("channelBinding", "channel_binding"),
    ("connectTimeout", "connect_timeout"),
    ("gssEncMode", "gssencmode"),
    ("requireAuth", "require_auth"),
    ("sslNegotiation", "sslnegotiation"),
    ("targetServerType", "target_session_attrs"),
    // Rails, pgx, Django
    ("database", "dbname"),
    ("username", "user"),
    ("assume_role", "role"),
    // Ecto, pg8000
    ("socket", "host"),
    ("socket_dir", "host"),
    ("unix_sock", "host"),
    // sqlx
    ("ssl-ca", "sslrootcert"),
    ("ssl-cert", "sslcert"),
    ("ssl-key", "sslkey"),
    ("ssl-mode", "sslmode"),
    ("ssl-root-cert", "sslrootcert"),
];

/// These tune an application's own driver, pool or session. They are accepted so that both can use one URL.
const WITHOUT_EFFECT: &[&str] = &[
    // libpq. Those of Kerberos are harmless, because a server that asks for it is refused.
    "client_encoding fallback_application_name gssdelegation gsslib keepalives keepalives_count keepalives_idle \
     keepalives_interval krbsrvname load_balance_hosts max_protocol_version sslcompression tcp_user_timeout",
    // Settings of the session, which pgx, asyncpg and node-postgres pass on.
    "client_min_messages datestyle default_transaction_isolation extra_float_digits \
     idle_in_transaction_session_timeout idle_session_timeout intervalstyle jit lock_timeout plan_cache_mode \
     statement_timeout timezone work_mem",
    // JDBC
    "adaptiveFetch adaptiveFetchMaximum adaptiveFetchMinimum allowEncodingChanges assumeMinServerVersion autosave \
     binaryTransfer binaryTransferDisable binaryTransferEnable cancelSignalTimeout cleanupSavepoints \
     convertBooleanToNumeric databaseMetadataCacheFields databaseMetadataCacheFieldsMiB defaultRowFetchSize \
     disableColumnSanitiser escapeSyntaxCallMode groupStartupParameters gssResponseTimeout hideUnprivilegedObjects \
     hostRecheckSeconds jaasApplicationName jaasLogin kerberosServerName loadBalanceHosts loggerFile loggerLevel \
     loginTimeout logServerErrorDetail logUnclosedConnections maxResultBuffer maxSendBufferSize preferQueryMode \
     preparedStatementCacheQueries preparedStatementCacheSizeMiB prepareThreshold protocolVersion queryTimeout \
     quoteReturningIdentifiers readOnlyMode receiveBufferSize reWriteBatchedInserts sendBufferSize socketTimeout \
     sslResponseTimeout stringtype tcpKeepAlive tcpNoDelay unknownLength",
    // JDBC ignores these of MySQL, so they stay in the settings of many Spring applications.
    "autoReconnect characterEncoding serverTimezone useUnicode",
    // SQLAlchemy, asyncpg, psycopg, Django
    "async_fallback atomic_requests autocommit command_timeout conn_health_checks conn_max_age \
     disable_server_side_cursors isolation_level prepare_threshold prepared_statement_cache_size server_side_binding",
    // Prisma, node-postgres, Postgres.js
    "binary connection_limit connectionTimeoutMillis idleTimeoutMillis keepAlive max max_connection_lifetime \
     max_idle_connection_lifetime max_lifetime pgbouncer pool_timeout query_timeout socket_timeout \
     statement_cache_size uselibpqcompat",
    // pgx, lib/pq, sqlx
    "binary_parameters default_query_exec_mode description_cache_capacity disable_prepared_binary_result \
     pool_health_check_period pool_max_conn_idle_time pool_max_conn_lifetime pool_max_conn_lifetime_jitter \
     pool_max_conns pool_min_conns pool_min_idle_conns pool_ping_timeout prefer_simple_protocol \
     statement_cache_capacity statement_cache_mode statement-cache-capacity",
    // Rails, Ecto, Doctrine
    "advisory_locks charset checkout_timeout encoding idle_interval idle_timeout max_connections min_connections \
     min_messages pool pool_count pool_size prepare prepared_statements queue_interval queue_target reaping_frequency \
     reconnect serverVersion statement_limit timeout",
    // Supabase
    "supa workaround",
];

/// What a parameter asks for.
#[derive(Clone, Copy)]
pub(super) enum Meaning<'a> {
    /// With its name in psql.
    Supported(&'static str),
    /// With its name in psql, and its harmless values.
    Unsupported(&'static str, &'static [&'static str]),
    /// `sslmode`, unless that is given too.
    Ssl,
    /// One schema or several, as SQL writes them.
    SearchPath,
    /// This setting of the server. sqlx writes it as `options[name]`.
    Setting(&'a str),
    WithoutEffect,
}

pub(super) fn meaning_of(name: &str) -> Option<Meaning<'_>> {
    let name = ALIASES.iter().find(|(alias, _)| *alias == name).map_or(name, |(_, name)| name);
    if let Some((name, _)) = SUPPORTED.iter().find(|(known, _)| *known == name) {
        return Some(Meaning::Supported(name));
    }
    if let Some((name, _, harmless)) = UNSUPPORTED.iter().find(|(known, ..)| *known == name) {
        return Some(Meaning::Unsupported(name, harmless));
    }
    if let Some(setting) = name.strip_prefix("options[").and_then(|rest| rest.strip_suffix(']')) {
        let meaning = if setting == "search_path" { Meaning::SearchPath } else { Meaning::Setting(setting) };
        return setting.chars().all(is_in_name).then_some(meaning);
    }
    let mut without_effect = WITHOUT_EFFECT.iter().flat_map(|names| names.split(' '));
    match name {
        "ssl" => Some(Meaning::Ssl),
        "currentSchema" | "search_path" | "schema_search_path" => Some(Meaning::SearchPath),
        _ => without_effect.any(|known| known.eq_ignore_ascii_case(name)).then_some(Meaning::WithoutEffect),
    }
}

/// Each parameter that has a variable, with that variable.
pub(super) fn with_variables() -> impl Iterator<Item = (&'static str, &'static str)> {
    let unsupported = UNSUPPORTED.iter().map(|(name, variable, _)| (*name, *variable));
    SUPPORTED.iter().copied().chain(unsupported).filter(|(_, variable)| !variable.is_empty())
}
