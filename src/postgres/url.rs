//! Splits a connection string into its parameters. It is a URL, or has the form `host=db user=app`.
//!
//! Errors are constant texts: any part of a malformed string may be a part of the password.

/// Names and values, in their order.
pub(super) type Pairs = Vec<(String, String)>;

const FORM: &str = "is not a connection string; write postgresql://user@host:5432/database, or host=… user=… dbname=…";
const ESCAPE: &str = "has a % that does not begin an escape of UTF-8 text; write % itself as %25";
const STRAY_AT: &str =
    "has an @ after the host; in a user name, a password or a value write @ as %40, / as %2F and ? as %3F";

/// The parameters of a connection string.
pub(super) fn split(text: &str) -> Result<Pairs, &'static str> {
    let pairs = match text.split_once("://").filter(|(scheme, _)| !scheme.contains('=')) {
        Some((scheme, rest)) => split_url(&scheme.to_ascii_lowercase(), rest)?,
        None => split_keywords(text)?,
    };
    if pairs.iter().any(|(_, value)| value.contains('\0')) {
        return Err("has a zero byte, which PostgreSQL does not accept; remove it");
    }
    Ok(pairs)
}

fn split_url(scheme: &str, rest: &str) -> Result<Pairs, &'static str> {
    let jdbc = scheme.strip_prefix("jdbc:");
    // SQLAlchemy names its driver after a plus sign.
    if !matches!(jdbc.unwrap_or(scheme).split('+').next(), Some("postgresql" | "postgres")) {
        return Err("is a URL of another kind; it must begin with postgresql://");
    }
    let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (authority, database) = rest.split_once('/').unwrap_or((rest, ""));
    let (credentials, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
    let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
    let query: Vec<_> = query.split('&').filter(|pair| !pair.is_empty()).collect();
    // A password with a / or a ? ends the host too early, and its parts would be shown as host and database.
    let may_have_at = |pair: &str| pair.starts_with("user=") || pair.starts_with("password=");
    if database.contains('@') || query.iter().any(|pair| pair.contains('@') && !may_have_at(pair)) {
        return Err(STRAY_AT);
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
    for pair in query {
        pairs.push(match pair.split_once('=').ok_or("has a parameter without a value; write name=value")? {
            ("ssl", "true") if jdbc.is_some() => ("ssl".to_owned(), "verify-full".to_owned()),
            (name, value) => (decode(name)?, decode(value)?),
        });
    }
    Ok(pairs)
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

fn split_keywords(text: &str) -> Result<Pairs, &'static str> {
    let mut pairs = Pairs::new();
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
        if name != "password" && value.contains(';') && value.contains('=') && quoted.is_none() {
            return Err(FORM);
        }
        pairs.push((name.to_owned(), value));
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
}
