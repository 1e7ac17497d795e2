//! Text that the encoding of a database lacks. It is stored as in HTML, `&#26481;`, which needs no quoting in JSON.

const MARK: &str = "&#";

/// How a session sends text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// The database stores any text.
    Utf8,
    /// It has stored all text so far. Older sidecars read such text as it is.
    Other,
    /// It has refused a character.
    AsciiOnly,
}

impl Encoding {
    pub(super) fn of_server(name: Option<&str>) -> Self {
        if matches!(name, None | Some("UTF8" | "SQL_ASCII")) { Self::Utf8 } else { Self::Other }
    }

    pub(super) fn encode(self, text: &str) -> String {
        if self == Self::Utf8 {
            return text.to_owned();
        }
        let text = text.replace(MARK, "&#38;#");
        let stays = |it: char| it.is_ascii() || self == Self::Other;
        text.chars().map(|it| if stays(it) { it.to_string() } else { format!("{MARK}{};", u32::from(it)) }).collect()
    }

    /// The text that was stored as `text` in a database with this encoding.
    pub fn decode(self, text: String) -> String {
        if self == Self::Utf8 {
            return text;
        }
        let mut parts = text.split(MARK);
        let first = parts.next().unwrap_or_default().to_owned();
        parts.fold(first, |text, part| match leading_character(part) {
            Some((character, rest)) => text + character.encode_utf8(&mut [0; 4]) + rest,
            None => text + MARK + part,
        })
    }
}

/// A text in SQL, for statements that cannot have parameters.
pub(super) fn literal(text: &str) -> String {
    format!("E'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

/// Only the characters that `encode` writes: a quotation mark would break the JSON around it.
fn leading_character(part: &str) -> Option<(char, &str)> {
    let (number, rest) = part.split_once(';')?;
    char::from_u32(number.parse().ok()?).filter(|it| *it == '&' || !it.is_ascii()).map(|it| (it, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_text_is_read_as_it_was_written() {
        for text in ["", "web-1", "é東🐑", "&#233;", "&&##38;#", "&#", "&#34;"] {
            for encoding in [Encoding::Utf8, Encoding::Other, Encoding::AsciiOnly] {
                assert_eq!(encoding.decode(encoding.encode(text)), text);
            }
            assert!(Encoding::AsciiOnly.encode(text).is_ascii());
        }
        assert_eq!(Encoding::Other.decode("&#34;&#x".into()), "&#34;&#x", "an older sidecar has written it");
    }
}
