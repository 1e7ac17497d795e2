//! Detects a password that a typing error has put into another parameter, so that no message shows it.

use super::url::is_in_name;

pub(super) const MISPLACED: &str = "seems to contain a password behind a wrong separator, and is not shown; take the \
                                    password out, and give --postgres-password-file or set PGPASSWORD";

/// Whether the value of this parameter contains a password that is marked as one. The log, the status and the server's
/// errors show values.
pub(super) fn is_inside(name: &str, value: &str) -> bool {
    const LONG: [&str; 3] = ["password", "passwd", "pwd"];
    const SHORT: [&str; 2] = ["pass", "pw"];
    let text = value.to_ascii_lowercase().replace("%3d", "=");
    let is_marked = text.match_indices(['=', ':']).any(|(at, sign)| {
        let before = text[..at].trim_end_matches([' ', '"', '\'']);
        let word = &before[before.trim_end_matches(is_in_name).len()..];
        let is_word = LONG.contains(&word) || SHORT.contains(&word);
        // Such a setting belongs to the application: `-c app.password=…`.
        let is_setting = name == "options" && word.contains('.');
        // A socket of Cloud SQL is in the folder `project:region:instance`.
        if sign == ":" {
            is_word && name != "host"
        } else {
            is_word || (!is_setting && LONG.iter().any(|it| word.ends_with(it)))
        }
    });
    let is_url = ["dbname", "user"].contains(&name) && text.contains("://") && text.contains('@');
    !name.ends_with("password") && (is_marked || is_url)
}
