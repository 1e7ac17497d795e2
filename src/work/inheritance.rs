//! What commands, hooks and probes inherit from bellwether: the signals that its caller ignores, and none of its
//! passwords.
//!
//! `PGPASSWORD` stays, because the application's own driver reads it too.

use std::env;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use nix::sys::signal::{SigHandler, Signal, signal};

use crate::signals::caller_ignores_sighup;
use crate::stores::input::{PASSWORD_VARIABLE, clean};

const URL_VARIABLE: &str = "BELLWETHER_POSTGRES_URL";

/// Call this for each child of bellwether.
pub(crate) fn prepare_child(child: &mut Command) -> &mut Command {
    child.env_remove(PASSWORD_VARIABLE);
    // Only the password goes. Without the URL, a nested `bellwether once` would use the application's `PGHOST`, and
    // could repeat a job in another database.
    match env::var(URL_VARIABLE).ok().and_then(|url| without_password(clean(&url))) {
        Some(url) => child.env(URL_VARIABLE, url),
        None => child.env_remove(URL_VARIABLE),
    };
    // The kernel passes on the other ignored signals, for which bellwether has no handler.
    if caller_ignores_sighup() {
        // SAFETY: the closure makes one system call, which is async-signal-safe. Ignoring a signal runs no code.
        #[expect(unsafe_code, reason = "a child's signal action can be set only between fork and exec")]
        unsafe {
            child.pre_exec(|| Ok(signal(Signal::SIGHUP, SigHandler::SigIgn).map(drop)?));
        }
    }
    child
}

/// The connection string with all other parts as they were written. `None`: it is malformed, so any part may be secret.
/// No parser has checked a variable that a flag has overridden.
fn without_password(text: &str) -> Option<String> {
    let kept = match text.split_once("://").filter(|(scheme, _)| !scheme.contains('=')) {
        Some((scheme, rest)) => format!("{scheme}://{}", url_without_password(rest)?),
        None => keywords_without_password(text)?,
    };
    // A wrong separator hides a password in another value.
    let has_password = kept.match_indices('=').any(|(at, _)| ends_with_password(&kept[..at]));
    (!has_password).then_some(kept)
}

fn ends_with_password(text: &str) -> bool {
    let text = text.trim_end().to_ascii_lowercase();
    text.ends_with("password") || text.ends_with("pwd")
}

fn url_without_password(url: &str) -> Option<String> {
    let (before_query, query) = url.split_once('?').unwrap_or((url, ""));
    let (authority, path) = before_query.split_at(before_query.find('/').unwrap_or(before_query.len()));
    let mut kept = match authority.rsplit_once('@') {
        Some((credentials, hosts)) => format!("{}@{hosts}{path}", credentials.split(':').next()?),
        None => before_query.to_owned(),
    };
    let mut separator = '?';
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let (name, _) = form_urlencoded::parse(pair.as_bytes()).next().filter(|_| pair.contains('='))?;
        if ends_with_password(&name) {
            continue;
        }
        // A password with a ? ends the host too early. A / does the same, below.
        if pair.contains('@') && name != "user" {
            return None;
        }
        kept.push(separator);
        kept.push_str(pair);
        separator = '&';
    }
    (!path.contains('@')).then_some(kept)
}

fn keywords_without_password(mut text: &str) -> Option<String> {
    let mut kept = Vec::new();
    while !text.is_empty() {
        let (name, value) = text.split_once('=')?;
        let rest = after_value(value.trim_start());
        if !name.trim_end().bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
            return None;
        }
        if !ends_with_password(name) {
            kept.push(text[..text.len() - rest.len()].trim_end());
        }
        text = rest.trim_start();
    }
    Some(kept.join(" "))
}

/// The text after the value with which it begins.
fn after_value(text: &str) -> &str {
    let quoted = text.strip_prefix('\'');
    let mut characters = quoted.unwrap_or(text).chars();
    while let Some(character) = characters.next() {
        match (character, quoted) {
            ('\\', _) => _ = characters.next(),
            ('\'', Some(_)) => break,
            (_, None) if character.is_whitespace() => break,
            _ => {}
        }
    }
    characters.as_str()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_password_is_removed() {
        for (given, inherited) in [
            (
                "postgresql://app:s%2F:@s@a:1,[::1]/shop?sslmode=require",
                "postgresql://app@a:1,[::1]/shop?sslmode=require",
            ),
            ("jdbc:postgresql://db/shop?password=s@s&user=a@b&ssl=true", "jdbc:postgresql://db/shop?user=a@b&ssl=true"),
            ("postgres://db?p%61ssword=s&sslpassword=s", "postgres://db"),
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
        ] {
            assert_eq!(without_password(given), None, "{given}");
        }
    }
}
