//! Splits and joins the elements of DER, the encoding of certificates. An element is a tag, a length and a content.

pub(super) const SEQUENCE: u8 = 0x30;

/// The content of the first element, and what follows that element.
fn split(der: &[u8]) -> Option<(&[u8], &[u8])> {
    match der {
        [_, length @ ..=0x7f, rest @ ..] => rest.split_at_checked(usize::from(*length)),
        // TLS limits a certificate to three bytes of length.
        [_, count @ 0x81..=0x83, rest @ ..] => {
            let (bytes, rest) = rest.split_at_checked(usize::from(count - 0x80))?;
            rest.split_at_checked(bytes.iter().fold(0, |length, byte| length << 8 | usize::from(*byte)))
        }
        _ => None,
    }
}

/// The content of exactly one element.
pub(super) fn content(element: &[u8]) -> Option<&[u8]> {
    split(element).filter(|(_, after)| after.is_empty()).map(|(content, _)| content)
}

/// The elements inside an element with this tag, each with its header.
pub(super) fn inside(tag: u8, element: &[u8]) -> Option<Vec<&[u8]>> {
    let mut rest = content(element).filter(|_| element.starts_with(&[tag]))?;
    let mut all = Vec::new();
    while !rest.is_empty() {
        let (element, after) = rest.split_at(rest.len() - split(rest)?.1.len());
        all.push(element);
        rest = after;
    }
    Some(all)
}

/// An element whose content is these parts.
pub(super) fn element(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let length: Vec<_> = content.len().to_be_bytes().into_iter().skip_while(|byte| *byte == 0).collect();
    let header = match length[..] {
        [] => vec![tag, 0],
        [short @ ..=0x7f] => vec![tag, short],
        _ => [&[tag, 0x80 + u8::try_from(length.len()).expect("a usize has few bytes")], &length[..]].concat(),
    };
    [header, content].concat()
}
