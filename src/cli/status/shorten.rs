//! Shortens texts to a width, so that different ones stay different.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use super::page::{cells, width};

/// `…`, and the `#` and four digits of a checksum.
const CHECKSUM_WIDTH: usize = 6;

/// Leaves out the middle. More of the end stays, because there the names of pods differ.
pub fn shorten(text: &str, room: usize) -> String {
    if width(text) <= room {
        return text.to_owned();
    }
    let Some(room) = room.checked_sub(1) else { return String::new() };
    let beginning = beginning(text, room * 2 / 5);
    let end = fitting(text.chars().rev(), room - width(beginning));
    format!("{beginning}…{}", &text[text.len() - end..])
}

/// The longest beginning that fits.
pub fn beginning(text: &str, room: usize) -> &str {
    &text[..fitting(text.chars(), room)]
}

/// How many bytes of these characters fit.
fn fitting(characters: impl Iterator<Item = char>, room: usize) -> usize {
    let fit = characters.scan(room, |left, c| {
        *left = left.checked_sub(cells(c))?;
        Some(c.len_utf8())
    });
    fit.sum()
}

/// The short form of each text. Those that would look alike show where they differ, or else a checksum.
pub fn shorten_all<'a>(texts: impl Iterator<Item = &'a str>, room: usize) -> BTreeMap<&'a str, String> {
    let mut short: BTreeMap<_, _> = texts.map(|text| (text, shorten(text, room))).collect();
    for alike in look_alike(&short) {
        let (first, last) = (alike[0], alike[alike.len() - 1]);
        let common: usize =
            first.chars().zip(last.chars()).take_while(|(a, b)| a == b).map(|(c, _)| c.len_utf8()).sum();
        let from = common - fitting(first[..common].chars().rev(), room / 3);
        for text in alike.into_iter().filter(|text| width(text) > room) {
            let part = beginning(&text[from..], room.saturating_sub(2));
            short.insert(text, format!("…{part}{}", if from + part.len() < text.len() { "…" } else { "" }));
        }
    }
    for text in look_alike(&short).into_iter().flatten().filter(|text| width(text) > room) {
        let mut hasher = DefaultHasher::new();
        text.hash(&mut hasher);
        let part = beginning(text, room.saturating_sub(CHECKSUM_WIDTH));
        short.insert(text, format!("{part}…#{:04x}", hasher.finish() & 0xffff));
    }
    short
}

/// The groups of texts with the same short form, each sorted.
fn look_alike<'a>(short: &BTreeMap<&'a str, String>) -> Vec<Vec<&'a str>> {
    let mut groups = BTreeMap::<_, BTreeSet<_>>::new();
    for (text, form) in short {
        groups.entry(form).or_default().insert(*text);
    }
    groups.into_values().filter(|group| group.len() > 1).map(Vec::from_iter).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_form_has_the_beginning_and_the_end() {
        assert_eq!(shorten("shop-worker-7d9f8b6c5d-x2x4q", 13), "shop…5d-x2x4q");
        assert_eq!(shorten("日本語の長い名前です", 10), "日…前です");
        assert_eq!(shorten("web-0", 5), "web-0");
    }

    #[test]
    fn texts_that_differ_only_in_the_middle_stay_different() {
        let name =
            |tenant, part| format!("import/of/tenant/{tenant}/all/orders/of/part/{part}/since/the/last/full/run");
        let two = [name("7", "a"), name("8", "a")];
        let short = shorten_all(two.iter().map(String::as_str), 12);
        assert_eq!(short.into_values().collect::<Vec<_>>(), ["…ant/7/all/…", "…ant/8/all/…"]);
        let four = [name("7", "a"), name("7", "b"), name("鍵", "a"), name("鍵", "b")];
        for room in CHECKSUM_WIDTH..70 {
            let short: BTreeSet<_> = shorten_all(four.iter().map(String::as_str), room).into_values().collect();
            assert!(short.len() == 4 && short.iter().all(|it| width(it) <= room), "{room}: {short:?}");
        }
    }
}
