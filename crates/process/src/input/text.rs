//! How the text of a setting is cleaned. The same rules apply to all settings:
//!
//! * From most values, a byte-order mark, white space and one pair of quotes around the value are removed. Shells,
//!   editors, Secrets made from files and `docker --env-file` can leave them there.
//! * From names that identify the lock (election, namespace, lock key, the Lease's name) nothing is removed: such
//!   characters are refused, and so is a comment.
//! * Commands are used unchanged.
//! * From a password, the newlines at the end are removed.

use std::borrow::Cow;
use std::path::Path;
use std::str::FromStr;

const BYTE_ORDER_MARK: char = '\u{feff}';
const QUOTES: [char; 2] = ['"', '\''];

/// Errors do not show longer values. No valid setting is this long, but the content of a file can be.
const SHOWN_BYTES_MAX: usize = 600;

/// Why a text is not a valid value, as a phrase that follows the quoted text: `has no port; write for example …`.
pub type FaultPhrase = Cow<'static, str>;

/// The value without the characters around it that do not belong to it.
pub fn clean(text: &str) -> &str {
    let text = text.trim_start_matches(BYTE_ORDER_MARK).trim();
    let unquoted = QUOTES.iter().find_map(|quote| text.strip_prefix(*quote)?.strip_suffix(*quote));
    unquoted.map_or(text, str::trim)
}

/// Refuses what only some sources of a setting would remove from it.
pub(super) fn check_surroundings(text: &str) -> Result<(), FaultPhrase> {
    if has_comment(text) {
        let why = "has a comment, which some sources keep (systemd, docker --env-file) and a shell removes: two \
                   replicas would contend for two locks; put the comment on its own line";
        return Err(why.into());
    }
    let Some(what) = surrounding_characters(text) else { return Ok(()) };
    let why = format!(
        "has {what} around it, which some sources keep (docker --env-file, a Secret made from a file) and others \
         remove: two replicas would contend for two locks; write the value without it"
    );
    Err(why.into())
}

/// What [`clean`] would remove from this value, if anything.
fn surrounding_characters(text: &str) -> Option<&'static str> {
    if text.starts_with(BYTE_ORDER_MARK) {
        return Some("a byte-order mark");
    }
    if text != text.trim() {
        return Some("white space");
    }
    (text.starts_with(QUOTES) || text.ends_with(QUOTES)).then_some("quotes")
}

/// Whether the value has a `#` next to white space. systemd drops the white space before the `#` if the value in front
/// of it is quoted or empty, so white space after the `#` counts, too.
fn has_comment(text: &str) -> bool {
    text.match_indices('#')
        .any(|(at, _)| text[..at].ends_with(char::is_whitespace) || text[at + 1..].starts_with(char::is_whitespace))
}

/// A number of digits only. `str::parse` would also take a `+` before them.
pub fn whole_number<T: FromStr>(text: &str) -> Option<T> {
    text.parse().ok().filter(|_| text.bytes().all(|byte| byte.is_ascii_digit()))
}

/// The password without the newlines that an editor or `echo` puts at its end.
#[must_use]
pub fn password_of(text: &str) -> &str {
    text.trim_end_matches(['\r', '\n'])
}

/// The value for an error. Possible secrets are hidden: a password in a URL, or the content of a file instead of its
/// path.
pub fn redacted(value: &str) -> String {
    if value.contains("-----BEGIN") {
        return "(a PEM block, not repeated here)".to_owned();
    }
    if value.len() > SHOWN_BYTES_MAX {
        return format!("({} bytes, not repeated here)", value.len());
    }
    format!("{:?}", without_credentials(value))
}

/// The same for a path.
pub fn redacted_path(path: &Path) -> String {
    redacted(&path.to_string_lossy())
}

/// The name of a program for an error. A whole command line or an assignment in its place can contain a secret.
pub fn redacted_program(name: &str) -> String {
    name.split_once(|c: char| c.is_whitespace() || c == '=').map_or(name.to_owned(), |(first, _)| format!("{first} …"))
}

/// Replaces everything between the scheme and the last `@` with `…`. It may contain a password, and the password may
/// contain slashes.
fn without_credentials(item: &str) -> String {
    let Some((before, host)) = item.rsplit_once('@') else {
        return item.to_owned();
    };
    match before.split_once("://") {
        Some((scheme, _)) => format!("{scheme}://…@{host}"),
        None if before.contains(':') => format!("…@{host}"),
        None => item.to_owned(),
    }
}

/// Escapes the control characters in text from elsewhere, such as the value of the lock key. Otherwise it could forge
/// log lines, move the terminal's cursor, change its colours or reorder a line.
pub fn printable(text: &str) -> String {
    text.chars().flat_map(|c| if is_unprintable(c) { c.escape_default().collect() } else { vec![c] }).collect()
}

/// Whether it is a control character, sets the direction of text, ends a line or is invisible. The two joiners, U+200C and
/// U+200D, are not: Persian and emoji need them.
pub fn is_unprintable(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}')
        || matches!(c, BYTE_ORDER_MARK | '\u{e0000}'..='\u{e007f}')
}

/// The text as one word of a shell command.
pub fn shell_word(text: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '/' | '-' | '_' | '.' | ':' | ',' | '@' | '%' | '+');
    if !text.is_empty() && text.chars().all(plain) {
        text.to_owned()
    } else {
        format!("'{}'", text.replace('\'', "'\\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn characters_around_a_value_are_removed() {
        for text in ["web", " web\n", "\u{feff}web\r\n", "\"web\"", "' web '", "\u{feff} \"web\" "] {
            assert_eq!(clean(text), "web", "{text:?}");
        }
        for (text, cleaned) in
            [("", ""), ("\"", "\""), ("\"\"", ""), ("a\"b", "a\"b"), ("\"web", "\"web"), ("\"'web'\"", "'web'")]
        {
            assert_eq!(clean(text), cleaned, "{text:?}");
        }
    }

    #[test]
    fn characters_around_a_value_are_named() {
        for (text, what) in [
            ("web", None),
            ("a key", None),
            ("web\n", Some("white space")),
            ("\u{feff}web", Some("a byte-order mark")),
            ("\"/shop/leader\"", Some("quotes")),
            ("/shop/leader'", Some("quotes")),
        ] {
            assert_eq!(surrounding_characters(text), what, "{text:?}");
        }
    }

    #[test]
    fn a_password_loses_its_last_newlines_and_no_more() {
        for (text, password) in [("p", "p"), ("p\n", "p"), ("p\r\n", "p"), ("p\n\n", "p"), (" \"p\" ", " \"p\" ")] {
            assert_eq!(password_of(text), password, "{text:?}");
        }
    }

    #[test]
    fn a_secret_in_the_wrong_place_is_not_repeated() {
        for secret in [
            "https://root:hunter2@etcd:1",
            "https://root:hunter2@x/hunter2@etcd:1",
            "root:hunter2@etcd:1",
            "-----BEGIN PRIVATE KEY-----\nhunter2",
            &"hunter2".repeat(100),
        ] {
            assert!(!redacted(secret).contains("hunter2"), "{}", redacted(secret));
        }
        assert_eq!(redacted("worker@host"), "\"worker@host\"");
    }

    #[test]
    fn control_characters_are_spelled_out_and_everything_else_stays() {
        assert_eq!(printable("wéb-0\x1b[2J\n"), "wéb-0\\u{1b}[2J\\n");
    }
}
