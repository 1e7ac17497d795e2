//! What the headers of a message of HTTP/1 say about its end and its connection, and which of them are passed on.

use std::io::Write as _;

use httparse::Header;

use crate::headers::{FORWARDED_FOR, is_own};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Name {
    Connection,
    KeepAlive,
    Upgrade,
    Length,
    Coding,
    Host,
    Te,
    ForwardedFor,
    Own,
    Other,
}

impl Name {
    pub(super) fn of(header: &Header<'_>) -> Self {
        const KNOWN: [(&str, Name); 8] = [
            ("connection", Name::Connection),
            ("keep-alive", Name::KeepAlive),
            ("upgrade", Name::Upgrade),
            ("content-length", Name::Length),
            ("transfer-encoding", Name::Coding),
            ("host", Name::Host),
            ("te", Name::Te),
            (FORWARDED_FOR, Name::ForwardedFor),
        ];
        match KNOWN.iter().find(|(known, _)| known.eq_ignore_ascii_case(header.name)) {
            Some((_, name)) => *name,
            None if is_own(header.name.as_bytes()) => Self::Own,
            None => Self::Other,
        }
    }
}

/// Where a body ends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Framing {
    Unstated,
    Length(u64),
    Chunked,
    /// Its last coding is not `chunked`.
    OtherCoding,
}

pub(super) struct Fields<'a> {
    all: &'a [Header<'a>],
    pub(super) framing: Framing,
    /// The words of `Connection`.
    options: Vec<&'a [u8]>,
}

impl<'a> Fields<'a> {
    /// Returns `None` if `Content-Length` is not one number, or `Transfer-Encoding` is not ASCII.
    pub(super) fn of(all: &'a [Header<'a>]) -> Option<Self> {
        let (mut length, mut coding, mut options) = (None, None, Vec::new());
        for header in all {
            let name = Name::of(header);
            if name == Name::Length {
                for word in words(header.value) {
                    let digits = str::from_utf8(word).ok().filter(|word| !word.starts_with('+'))?;
                    let stated = Framing::Length(digits.parse().ok()?);
                    length.replace(stated).is_none_or(|earlier| earlier == stated).then_some(())?;
                }
            } else if name == Name::Coding {
                // hyper does not find `chunked` in a line with other bytes, and would read on until the connection ends.
                header.value.is_ascii().then_some(())?;
                let is_chunked = words(header.value).next_back().is_some_and(|it| it.eq_ignore_ascii_case(b"chunked"));
                coding = Some(if is_chunked { Framing::Chunked } else { Framing::OtherCoding });
            } else if name == Name::Connection {
                options.extend(words(header.value));
            }
        }
        if coding.is_some() && length.is_some() {
            // A proxy before the port may have found another end, so nothing after this message can be trusted.
            options.push(b"close");
        }
        Some(Self { all, framing: coding.or(length).unwrap_or(Framing::Unstated), options })
    }

    pub(super) fn has_option(&self, option: &str) -> bool {
        self.options.iter().any(|word| word.eq_ignore_ascii_case(option.as_bytes()))
    }

    /// Whether its sender ends the connection after it.
    pub(super) fn is_last(&self, is_http_10: bool) -> bool {
        self.has_option("close") || (is_http_10 && !self.has_option("keep-alive"))
    }

    pub(super) fn values(&self, name: &str) -> impl Iterator<Item = &'a [u8]> {
        self.all.iter().filter(move |header| header.name.eq_ignore_ascii_case(name)).map(|header| header.value)
    }

    /// Writes the headers in their order, except those for one connection and those that `passes` refuses.
    pub(super) fn write(&self, output: &mut Vec<u8>, passes: impl Fn(Name) -> bool) {
        let mut length = if let Framing::Length(length) = self.framing { Some(length) } else { None };
        for header in self.all {
            let name = Name::of(header);
            match name {
                _ if !passes(name) => {}
                Name::Connection | Name::KeepAlive | Name::Own => {}
                Name::Length => match length.take() {
                    Some(length) if header.value.contains(&b',') => {
                        write!(output, "{}: {length}\r\n", header.name).expect("a Vec takes all bytes");
                    }
                    Some(_) => write_header(output, header.name, header.value),
                    None => {}
                },
                Name::ForwardedFor | Name::Other if self.has_option(header.name) => {}
                // `Connection` cannot remove the first four, which say where a message ends or goes.
                Name::Coding | Name::Host | Name::Te | Name::Upgrade | Name::ForwardedFor | Name::Other => {
                    write_header(output, header.name, header.value);
                }
            }
        }
    }
}

pub(super) fn words(value: &[u8]) -> impl DoubleEndedIterator<Item = &[u8]> {
    value.split(|byte| *byte == b',').map(<[u8]>::trim_ascii)
}

/// Appends one header line to `output`.
pub fn write_header(output: &mut Vec<u8>, name: &str, value: &[u8]) {
    output.extend_from_slice(name.as_bytes());
    output.extend_from_slice(b": ");
    if value.contains(&b'\n') {
        // The value of an answer may be folded.
        let lines: Vec<_> = value.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii).collect();
        output.extend(lines.join(&b' '));
    } else {
        output.extend_from_slice(value);
    }
    output.extend_from_slice(b"\r\n");
}
