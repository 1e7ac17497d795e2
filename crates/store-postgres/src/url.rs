//! Splits a connection string into its parameters. It is a URL, or has the form `host=db user=app`.
//!
//! Errors are constant texts: any part of a malformed string may be a part of the password.

/// Names and values, in their order.
pub(super) type Pairs = Vec<(String, String)>;

const FORM: &str = "is not a connection string; write postgresql://user@host:5432/database, or host=… user=… dbname=…";
const ESCAPE: &str = "has a % that does not begin an escape of UTF-8 text; write % itself as %25";
const STRAY_AT: &str =
    "has an @ after the host; in a user name, a password or a value write @ as %40, / as %2F and ? as %3F";
const WRONG_SEPARATOR: &str = "has a parameter behind a wrong separator; write ? before the first parameter and & \
                               before each other one. If the = is a part of a value, write it as %3D";

/// Whose URL it is, as far as its scheme tells.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Driver {
    /// Most drivers share the schemes of psql. Where they disagree with psql, psql wins or the URL is refused.
    Any,
    Jdbc,
    SqlAlchemy,
    Django,
    Ecto,
}

impl Driver {
    fn of_scheme(scheme: &str) -> Option<Self> {
        match scheme.split_once('+').unwrap_or((scheme, "")) {
            ("postgresql" | "postgres", "") => Some(Self::Any),
            ("postgresql" | "postgres", _) => Some(Self::SqlAlchemy),
            ("jdbc:postgresql" | "jdbc:postgres", _) => Some(Self::Jdbc),
            ("pgsql" | "psql" | "postgis" | "timescale" | "timescalegis", "") => Some(Self::Django),
            ("ecto", "") => Some(Self::Ecto),
            _ => None,
        }
    }
}

/// The parameters of a connection string.
pub(super) fn split(text: &str) -> Result<Pairs, &'static str> {
    let pairs = match scheme_and_rest(text) {
        Some((scheme, rest)) => split_url(&scheme.to_ascii_lowercase(), rest)?,
        None => split_keywords(text)?.into_iter().map(|it| (it.name.to_owned(), it.value)).collect(),
    };
    if pairs.iter().any(|(_, value)| value.contains('\0')) {
        return Err("has a zero byte, which PostgreSQL does not accept; remove it");
    }
    Ok(pairs)
}

/// The connection string with all other parts as they were written. `None`: it is malformed, so any part may be secret.
/// Its values need not be valid: nothing has checked a variable that a flag has overridden.
pub(super) fn without_password(text: &str) -> Option<String> {
    let kept = if let Some((scheme, rest)) = scheme_and_rest(text) {
        let UrlParts { user, after_credentials, query, .. } = UrlParts::of(rest).ok()?;
        let mut kept = format!("{scheme}://{user}{after_credentials}");
        let mut separator = '?';
        for pair in query {
            // Only this parameter of JDBC needs no value.
            if pair == "ssl" || !ends_with_password(&decode(pair.split_once('=')?.0).ok()?) {
                kept.extend([std::mem::replace(&mut separator, '&')].into_iter().chain(pair.chars()));
            }
        }
        kept
    } else {
        let others = split_keywords(text).ok()?.into_iter().filter(|it| !ends_with_password(it.name));
        others.map(|it| it.written).collect::<Vec<_>>().join(" ")
    };
    // A wrong separator hides a password in another value.
    let has_password = kept.match_indices('=').any(|(at, _)| ends_with_password(&kept[..at]));
    (!has_password).then_some(kept)
}

fn ends_with_password(text: &str) -> bool {
    let text = text.trim_end().to_ascii_lowercase();
    text.ends_with("password") || text.ends_with("pwd")
}

/// `None`: it is no URL.
fn scheme_and_rest(text: &str) -> Option<(&str, &str)> {
    text.split_once("://").filter(|(scheme, _)| !scheme.contains('='))
}

/// The parts of a URL after its scheme, as they were written.
struct UrlParts<'a> {
    user: &'a str,
    password: &'a str,
    hosts: &'a str,
    database: &'a str,
    /// The hosts and the database, with the `@` before them if there is one.
    after_credentials: &'a str,
    query: Vec<&'a str>,
}

impl<'a> UrlParts<'a> {
    fn of(rest: &'a str) -> Result<Self, &'static str> {
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, database) = rest.split_once('/').unwrap_or((rest, ""));
        let (credentials, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
        let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
        let query: Vec<_> = query.split('&').filter(|pair| !pair.is_empty()).collect();
        // A password with a / or a ? ends the host too early, and its parts would be shown as host and database.
        let may_have_at = |pair: &str| ["user=", "username=", "password="].iter().any(|name| pair.starts_with(name));
        if database.contains('@') || query.iter().any(|pair| pair.contains('@') && !may_have_at(pair)) {
            return Err(STRAY_AT);
        }
        if [user, database].iter().any(|part| has_parameter_after(part, |separator| !is_in_name(separator))) {
            return Err(WRONG_SEPARATOR);
        }
        Ok(Self { user, password, hosts, database, after_credentials: &rest[credentials.len()..], query })
    }
}

fn split_url(scheme: &str, rest: &str) -> Result<Pairs, &'static str> {
    let driver = Driver::of_scheme(scheme).ok_or("is a URL of another kind; it must begin with postgresql://")?;
    let UrlParts { user, password, hosts, database, query, .. } = UrlParts::of(rest)?;
    if hosts.is_empty() && database.starts_with('/') {
        return Err("has a folder in the place of the database; write postgresql://user@/database?host=/folder");
    }
    if driver == Driver::Jdbc && database.contains('+') {
        return Err("has a + in the database, which only JDBC reads as a space; write + as %2B, and a space as %20");
    }
    let (hosts, ports): (Vec<_>, Vec<_>) = hosts.split(',').map(split_host).collect::<Result<_, _>>()?;
    let ports = if ports.iter().all(|port| port.is_empty()) { String::new() } else { ports.join(",") };
    let mut pairs = Pairs::new();
    for (name, value) in
        [("user", user), ("host", &hosts.join(",")), ("port", &ports), ("dbname", database), ("password", password)]
    {
        if !value.is_empty() {
            pairs.push((name.to_owned(), decode(value)?));
        }
    }
    let query = read_query(&query, driver)?;
    let hosts = listed_hosts(&query, driver)?;
    Ok([pairs, query, hosts].concat())
}

fn read_query(query: &[&str], driver: Driver) -> Result<Pairs, &'static str> {
    let is_unchecked = query.contains(&"sslfactory=org.postgresql.ssl.NonValidatingFactory");
    let mut pairs = Pairs::new();
    for pair in query {
        let pair = if driver == Driver::Jdbc && ["ssl", "ssl="].contains(pair) { "ssl=true" } else { pair };
        let (name, value) = pair.split_once('=').ok_or("has a parameter without a value; write name=value")?;
        if !name.ends_with("password") && has_parameter_after(value, |separator| "?;".contains(separator)) {
            return Err(WRONG_SEPARATOR);
        }
        // Only psql and Rails keep a +. With them, these options would make no sense.
        let plus_is_space =
            driver != Driver::Any || (name == "options" && (value.contains("-c+") || value.contains("+-")));
        let value = match (driver, name, value.to_ascii_lowercase().as_str()) {
            (Driver::Jdbc | Driver::Ecto, "ssl", "true") if !is_unchecked => "verify-full".into(),
            // JDBC still prefers TLS.
            (Driver::Jdbc, "ssl", "false") => continue,
            _ if plus_is_space => decode(&value.replace('+', " "))?,
            _ => decode(value)?,
        };
        pairs.push((decode(name)?, value));
    }
    if driver == Driver::Any && differ(&values_of(&pairs, "options")) {
        return Err(
            "has options twice, and drivers disagree on whether both count; write all into one, with %20 between",
        );
    }
    Ok(pairs)
}

/// The parameters that replace `host=a:1&host=b:2`, the list of hosts in SQLAlchemy.
#[expect(clippy::doc_markdown, reason = "the name of a product")]
fn listed_hosts(query: &Pairs, driver: Driver) -> Result<Pairs, &'static str> {
    let (hosts, ports) = (values_of(query, "host"), values_of(query, "port"));
    let (names, own_ports): (Vec<_>, Vec<_>) = hosts
        .iter()
        .map(|host| {
            let is_port = |(name, port): &(&str, &str)| name.chars().all(is_in_name) && port.parse::<u16>().is_ok();
            host.split_once(':').filter(is_port).unwrap_or((host, ""))
        })
        .unzip();
    let has_own_ports = own_ports.iter().any(|port| !port.is_empty());
    if driver == Driver::Jdbc || !(has_own_ports || differ(&hosts)) {
        let has_list = driver == Driver::SqlAlchemy && ports.len() > 1;
        return Ok(has_list.then(|| ("port".into(), ports.join(","))).into_iter().collect());
    }
    if !has_own_ports && driver != Driver::SqlAlchemy {
        return Err("has host twice, and drivers disagree on whether both count; keep one, or write host=a,b");
    }
    if !ports.is_empty() {
        return Err("mixes two ways to list hosts; write host=a,b&port=1,2");
    }
    Ok(vec![("host".into(), names.join(",")), ("port".into(), own_ports.join(","))])
}

fn values_of<'a>(pairs: &'a Pairs, wanted: &str) -> Vec<&'a str> {
    pairs.iter().filter(|(name, value)| name == wanted && !value.is_empty()).map(|(_, value)| value.as_str()).collect()
}

fn differ(values: &[&str]) -> bool {
    values.iter().any(|value| *value != values[0])
}

/// Whether the names of parameters and of the server's settings can have this character.
pub(super) fn is_in_name(character: char) -> bool {
    character.is_ascii_alphanumeric() || "_-.".contains(character)
}

/// Whether the text has `name=` behind such a separator.
fn has_parameter_after(text: &str, is_separator: fn(char) -> bool) -> bool {
    text.match_indices('=').any(|(at, _)| text[..at].trim_end_matches(is_in_name).ends_with(is_separator))
}

fn split_host(text: &str) -> Result<(&str, &str), &'static str> {
    const IPV6: &str = "has a host that cannot be read; write an IPv6 address as [2001:db8::1]:5432";
    let Some(bracketed) = text.strip_prefix('[') else {
        return Some(text.split_once(':').unwrap_or((text, ""))).filter(|(_, port)| !port.contains(':')).ok_or(IPV6);
    };
    match bracketed.split_once(']').ok_or(IPV6)? {
        (address, "") => Ok((address, "")),
        (address, port) => Ok((address, port.strip_prefix(':').ok_or(IPV6)?)),
    }
}

fn decode(text: &str) -> Result<String, &'static str> {
    let mut parts = text.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at_checked(2).filter(|_| !part.starts_with('+')).ok_or(ESCAPE)?;
        bytes.push(u8::from_str_radix(digits, 16).map_err(|_why| ESCAPE)?);
        bytes.extend(rest.as_bytes());
    }
    String::from_utf8(bytes).map_err(|_why| ESCAPE)
}

/// One `name=value` of a string that is no URL.
struct Keyword<'a> {
    name: &'a str,
    value: String,
    /// Both, as they were written.
    written: &'a str,
}

fn split_keywords(text: &str) -> Result<Vec<Keyword<'_>>, &'static str> {
    let mut pairs = Vec::new();
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let (name, after) = rest.split_once('=').ok_or(FORM)?;
        let (name, after) = (name.trim_end(), after.trim_start());
        if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
            return Err(FORM);
        }
        let quoted = after.strip_prefix('\'');
        let mut characters = quoted.unwrap_or(after).chars();
        let mut value = String::new();
        loop {
            match (characters.next(), quoted) {
                (None, Some(_)) => return Err("has a quote that is not closed; write ' inside a value as \\'"),
                (None, None) | (Some('\''), Some(_)) => break,
                (Some(space), None) if space.is_whitespace() => break,
                (Some('\\'), _) => value.extend(characters.next()),
                (Some(character), _) => value.push(character),
            }
        }
        // In `Host=db;Password=…` of .NET, the first value would contain all others.
        let has_more =
            (value.contains(';') && value.contains('=')) || has_parameter_after(&value, |it| "?&".contains(it));
        if has_more && name != "password" && quoted.is_none() {
            return Err(FORM);
        }
        pairs.push(Keyword { name, value, written: rest[..rest.len() - characters.as_str().len()].trim_end() });
        rest = characters.as_str().trim_start();
    }
    Ok(pairs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_are_split_as_psql_does() {
        for (text, expected) in [
            ("postgresql://", ""),
            ("postgres://a%40b:p%2F+@s@db:1/sh%C3%B6p", "user=a@b|host=db|port=1|dbname=shöp|password=p/+@s"),
            ("postgresql+psycopg2://a,[::1]:2/x?user=a@b", "host=a,::1|port=,2|dbname=x|user=a@b"),
            ("jdbc:postgresql://db?ssl=true", "host=db|ssl=verify-full"),
            ("postgresql://%2Frun%2Fpg/x?options=-c%20a=b&", "host=/run/pg|dbname=x|options=-c a=b"),
            (r"host = db password='a \' ://' user=a\ b", "host=db|password=a ' ://|user=a b"),
        ] {
            let pairs = split(text).expect("the string is valid");
            let pairs: Vec<_> = pairs.iter().map(|(name, value)| format!("{name}={value}")).collect();
            assert_eq!(pairs.join("|"), expected);
        }
    }

    #[test]
    fn only_the_password_is_removed() {
        for (given, inherited) in [
            (
                "postgresql://app:s%2F:@s@a:1,[::1]/shop?sslmode=require",
                "postgresql://app@a:1,[::1]/shop?sslmode=require",
            ),
            ("jdbc:postgresql://db/shop?password=s@s&user=a@b&ssl=true", "jdbc:postgresql://db/shop?user=a@b&ssl=true"),
            ("jdbc:postgresql://db/shop?ssl&password=s", "jdbc:postgresql://db/shop?ssl"),
            ("postgres://db?p%61ssword=s&sslpassword=s", "postgres://db"),
            ("postgres://db?username=a@b&password=s", "postgres://db?username=a@b"),
            ("postgres://app:s%s@db?unknown=1", "postgres://app@db?unknown=1"),
            ("postgres://app@db:1/passwords", "postgres://app@db:1/passwords"),
            (r"host = db password = 's \' ://' user='a b'", "host = db user='a b'"),
            (r"password=s\ s host=db", "host=db"),
        ] {
            assert_eq!(without_password(given).as_deref(), Some(inherited));
        }
    }

    #[test]
    fn a_malformed_string_is_removed_as_a_whole() {
        for given in [
            "postgresql://app@db/shop&password=s",
            "postgresql://db/shop?user=app;Password=s",
            "postgresql://db/shop?password=s&s",
            "postgresql://app:s/s@db/shop",
            "postgresql://app:s?s=s@db/shop",
            "app:s@db/shop?sslmode=require",
            "host=db password=s s",
            "Host=db;Pwd=s",
            "host=db user='a s",
        ] {
            assert_eq!(without_password(given), None, "{given}");
        }
    }
}
