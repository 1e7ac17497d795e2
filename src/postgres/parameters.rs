//! The parameters of a connection, from the connection string and from the variables of psql.

use std::collections::BTreeMap;
use std::ffi::OsString;

use super::{URL, url};
use crate::config::Faults;

/// Looks up a variable of the environment.
pub(super) type Variables<'a> = &'a dyn Fn(&str) -> Option<OsString>;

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
    ("gssencmode", "PGGSSENCMODE", &["disable", "prefer"]),
];

/// The names that JDBC and other drivers have for supported parameters.
const ALIASES: &[(&str, &str)] = &[
    ("ApplicationName", "application_name"),
    ("channelBinding", "channel_binding"),
    ("connectTimeout", "connect_timeout"),
    ("currentSchema", "schema"),
    ("search_path", "schema"),
    ("targetServerType", "target_session_attrs"),
];

/// These tune an application's own driver or pool. They are accepted so that both can use one URL.
const WITHOUT_EFFECT: &str = "client_encoding connection_limit fallback_application_name keepalives keepalives_count \
    keepalives_idle keepalives_interval load_balance_hosts loadBalanceHosts pgbouncer pool_max_conns pool_min_conns \
    pool_timeout prepareThreshold reWriteBatchedInserts socket_timeout socketTimeout sslcompression \
    statement_cache_size supa tcp_user_timeout tcpKeepAlive";

/// The value of one parameter.
pub(super) struct Parameter {
    pub(super) value: String,
    /// Its variable, or its name in the connection string after that flag.
    pub(super) source: String,
}

impl Parameter {
    pub(super) fn is_in_url(&self) -> bool {
        self.source.starts_with(URL)
    }

    /// Adds a fault. It does not repeat the value, which may be a part of a password.
    pub(super) fn refuse<T>(&self, why: &str, faults: &mut Faults) -> Option<T> {
        faults.push(if self.is_in_url() { &[URL] } else { &[] }, format!("{}: {why}", self.source));
        None
    }
}

/// The supported parameters that are set.
pub(super) struct Parameters(BTreeMap<&'static str, Parameter>);

impl Parameters {
    /// The connection string wins over the variables. An empty value counts as not set.
    pub(super) fn collect(text: Option<&str>, variables: Variables<'_>, faults: &mut Faults) -> Option<Self> {
        let pairs = text.map_or(Ok(Vec::new()), url::split);
        let pairs = pairs.map_err(|why| faults.push(&[URL], format!("{URL}: {why}"))).ok()?;
        let mut all = Self(BTreeMap::new());
        // A password in the query ends at the next &, so the names after it may be the rest of it.
        let mut may_be_secret = false;
        let has_password_parameter = text.is_some_and(|text| text.contains("password"));
        for (name, value) in pairs {
            let parameter = Parameter { value, source: format!("{URL}: {name}") };
            if !all.add(&name, parameter, faults) {
                let name = if may_be_secret { "after the password".into() } else { format!("{name:?}") };
                faults.push(&[URL], format!("{URL}: the parameter {name} is not supported; leave it out"));
                return None;
            }
            may_be_secret |= has_password_parameter && name.ends_with("password");
        }
        let unsupported = UNSUPPORTED.iter().map(|(name, variable, _)| (*name, *variable));
        for (name, variable) in SUPPORTED.iter().copied().chain(unsupported) {
            if variable.is_empty() || all.0.contains_key(name) {
                continue;
            }
            let Some(value) = variables(variable) else { continue };
            let Ok(text) = value.into_string() else {
                faults.push(&[], format!("{variable}: is not UTF-8; set another value"));
                return None;
            };
            let value =
                if name == "password" { crate::config::password_of(&text) } else { crate::config::clean(&text) };
            all.add(name, Parameter { value: value.to_owned(), source: variable.to_owned() }, faults);
        }
        Some(all)
    }

    /// Returns whether the name is known.
    fn add(&mut self, name: &str, mut parameter: Parameter, faults: &mut Faults) -> bool {
        if name == "ssl" {
            match parameter.value.as_str() {
                "true" | "1" => parameter.value = "require".into(),
                "false" | "0" => parameter.value = "disable".into(),
                _ => {}
            }
            self.0.entry("sslmode").or_insert(parameter);
            return true;
        }
        let name = ALIASES.iter().find(|(alias, _)| *alias == name).map_or(name, |(_, name)| name);
        if let Some((name, _)) = SUPPORTED.iter().find(|(known, _)| *known == name) {
            if !parameter.value.is_empty() {
                self.0.insert(name, parameter);
            }
        } else if let Some((name, _, harmless)) = UNSUPPORTED.iter().find(|(known, ..)| *known == name) {
            if !parameter.value.is_empty() && !harmless.contains(&parameter.value.as_str()) {
                parameter.refuse::<()>("is not supported, and it would not be safe to ignore it; leave it out", faults);
            }
            self.0.insert(name, parameter);
        } else {
            return WITHOUT_EFFECT.split(' ').any(|known| known == name);
        }
        true
    }

    pub(super) fn get(&self, name: &str) -> Option<&Parameter> {
        self.0.get(name)
    }

    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.get(name).map(|parameter| parameter.value.as_str())
    }

    /// The position of the value among `words`, or `default`; `None`: a fault was added.
    pub(super) fn choice(&self, name: &str, words: &[&str], default: usize, faults: &mut Faults) -> Option<usize> {
        let Some(parameter) = self.get(name) else { return Some(default) };
        let found = words.iter().position(|word| *word == parameter.value);
        found.or_else(|| parameter.refuse(&format!("must be one of {}", words.join(", ")), faults))
    }
}
