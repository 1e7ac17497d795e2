//! Reads the head of a request of HTTP/1, and writes it for the next hop.

use std::mem::MaybeUninit;

use httparse::Status;

use super::body::Body;
use super::fields::{Fields, Framing, Name, words, write_header};
use crate::headers::{
    ASK_PATH, ELECTION, FORWARDED_FOR, HEAD_BYTES_MAX, HEADERS_MAX, RELAYED_HEAD_BYTES_MAX, Relayed, STEP, Step, size,
    write_forwarded_for,
};
use crate::own::Flaw;

/// With room for what a standby adds.
const RELAYED_HEADERS_MAX: usize = HEADERS_MAX + 8;
/// What the port adds to most heads fits into this.
const ADDED_BYTES: usize = 96;

/// The methods that the port tells apart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Method {
    /// The request may be repeated if it has no body.
    Get,
    /// The request may be repeated like a GET, and its response has no body.
    Head,
    /// The request may have an effect.
    #[default]
    Other,
}

/// Who gets an answer that comes before the end of its upload, if the connection can go on after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Early {
    /// The request came directly from a client.
    ForClient,
    /// The request came from a standby.
    ForSidecar,
}

/// What the answer to a request depends on.
#[derive(Clone, Copy, Debug, Default)]
pub struct Terms {
    /// The method decides whether the response can have a body.
    pub method: Method,
    /// The client speaks HTTP/1.0, and so cannot read chunks or interim responses.
    pub is_http_10: bool,
    /// The response may switch to another protocol.
    pub offers_upgrade: bool,
    /// The connection ends after the answer.
    pub is_last: bool,
    /// This is set while the upload has not ended.
    pub early: Option<Early>,
}

/// A request whose head the port has accepted.
#[derive(Debug)]
pub struct Request {
    /// The head for any next hop, without its empty line. It is always HTTP/1.1, whose answers show their end.
    pub text: Vec<u8>,
    /// What the response must respect.
    pub terms: Terms,
    /// This is set if another sidecar has forwarded the request.
    pub relayed: Option<Relayed>,
    /// The length of the body, or `None` if the body is chunked.
    pub length: Option<u64>,
    /// The body, which follows in the input.
    pub body: Body,
}

impl Request {
    /// Returns the request at the start of `input` and the length of its head, or `None` if the head is not complete.
    ///
    /// # Errors
    /// If the port must refuse the request.
    pub fn read(input: &[u8], client: &str) -> Result<Option<(Self, usize)>, Flaw> {
        let (mut room, mut head) = ([MaybeUninit::uninit(); RELAYED_HEADERS_MAX], httparse::Request::new(&mut []));
        let used = match head.parse_with_uninit_headers(input, &mut room) {
            Ok(Status::Complete(used)) if used <= RELAYED_HEAD_BYTES_MAX as usize => used,
            Ok(Status::Partial) if input.len() < RELAYED_HEAD_BYTES_MAX as usize => return Ok(None),
            Ok(_) | Err(httparse::Error::TooManyHeaders) => return Err(Flaw::LargeHead),
            Err(_) => return Err(Flaw::Malformed),
        };
        let (method, target) = head.method.zip(head.path).expect("the head is complete");
        let (fields, is_http_10) = (Fields::of(head.headers).ok_or(Flaw::Malformed)?, head.version == Some(0));
        let relayed = fields.values(ELECTION).next().map(|election| Relayed {
            election: election.to_vec(),
            steps: fields.values(STEP).map(Step::of).collect(),
        });
        let bytes = target.len() + size(head.headers.iter().map(|header| header.name.len() + header.value.len()));
        if relayed.is_none() && (head.headers.len() > HEADERS_MAX || bytes > HEAD_BYTES_MAX as usize) {
            return Err(Flaw::LargeHead);
        }
        let length = match fields.framing {
            Framing::Unstated => Some(0),
            Framing::Length(length) => Some(length),
            Framing::Chunked if !is_http_10 => None,
            Framing::Chunked | Framing::OtherCoding => return Err(Flaw::Malformed),
        };
        let terms = Terms {
            method: match method {
                "CONNECT" => return Err(Flaw::Connect),
                "GET" => Method::Get,
                "HEAD" => Method::Head,
                _ => Method::Other,
            },
            is_http_10,
            offers_upgrade: !is_http_10 && offers_upgrade(&fields),
            is_last: fields.is_last(is_http_10),
            early: None,
        };
        let mut text = Vec::with_capacity(used + ADDED_BYTES);
        for part in [method, " ", target, " HTTP/1.1\r\n"] {
            text.extend_from_slice(part.as_bytes());
        }
        write_headers(&fields, terms, relayed.is_none().then_some(client), &mut text);
        let body = length.map_or(Body::chunked(true), Body::of_length);
        Ok(Some((Self { text, terms, relayed, length, body }, used)))
    }

    /// The text of [`Step::Ask`]. It has the request's host, by which the proxy of a service mesh routes.
    pub fn question(&self) -> Vec<u8> {
        let is_host = |line: &&[u8]| line.get(..5).is_some_and(|name| name.eq_ignore_ascii_case(b"host:"));
        let host = self.text.split_inclusive(|byte| *byte == b'\n').find(is_host).unwrap_or_default();
        [b"OPTIONS ", ASK_PATH.as_bytes(), b" HTTP/1.1\r\n", host].concat()
    }
}

/// HTTP/2 does not count: its requests would pass without a term.
fn offers_upgrade(fields: &Fields<'_>) -> bool {
    let offers = || fields.values("upgrade").flat_map(words);
    fields.has_option("upgrade") && offers().next().is_some() && !offers().any(|it| it.eq_ignore_ascii_case(b"h2c"))
}

/// `client` is `None` if a standby has added it.
fn write_headers(fields: &Fields<'_>, terms: Terms, client: Option<&str>, text: &mut Vec<u8>) {
    fields.write(text, |name| {
        (name != Name::Upgrade || terms.offers_upgrade) && (name != Name::ForwardedFor || client.is_none())
    });
    if terms.is_http_10 && fields.values("host").next().is_none() {
        write_header(text, "host", b"localhost");
    }
    if terms.offers_upgrade {
        write_header(text, "connection", b"upgrade");
    } else if terms.is_last {
        write_header(text, "connection", b"close");
    }
    if let Some(client) = client {
        text.extend_from_slice(FORWARDED_FOR.as_bytes());
        text.extend_from_slice(b": ");
        write_forwarded_for(fields.values(FORWARDED_FOR), client, text);
        text.extend_from_slice(b"\r\n");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The headers for the next hop, without the client's address, and the length of the body.
    fn passed(version: &str, headers: &str) -> Result<(String, Option<u64>), Flaw> {
        let head = format!("POST / HTTP/{version}\r\n{}\r\n\r\n", headers.replace('|', "\r\n"));
        let (request, _) = Request::read(head.as_bytes(), "client")?.unwrap();
        let lines: Vec<_> = str::from_utf8(&request.text).unwrap().lines().collect();
        Ok((lines[1..lines.len() - 1].join("|"), request.length))
    }

    #[test]
    fn the_next_hop_finds_the_same_end_of_the_body() {
        for (headers, expected, length) in [
            ("Content-Length: 5|content-length: 5", "Content-Length: 5", Some(5)),
            ("Content-Length: 5, 5", "Content-Length: 5", Some(5)),
            ("Content-Length: 5|Connection: content-length", "Content-Length: 5", Some(5)),
            ("Transfer-Encoding: gzip, Chunked", "Transfer-Encoding: gzip, Chunked", None),
            ("Content-Length: 5|Transfer-Encoding: chunked", "Transfer-Encoding: chunked|connection: close", None),
        ] {
            assert_eq!(passed("1.1", headers), Ok((expected.into(), length)));
        }
    }

    #[test]
    fn a_request_whose_end_is_in_doubt_is_refused() {
        let lengths = ["", "+5", "-5", "5 5", "0x5", "5, 6", "5|Content-Length: 6", "18446744073709551616"];
        let codings = ["", "gzip", "chunked, gzip", "chunked|Transfer-Encoding: gzip", "| chunked", "\x0bchunked"];
        let lengths = lengths.map(|length| format!("Content-Length: {length}"));
        let codings = codings.map(|coding| format!("Transfer-Encoding: {coding}"));
        for headers in lengths.iter().map(String::as_str).chain(codings.iter().map(String::as_str)) {
            assert_eq!(passed("1.1", headers), Err(Flaw::Malformed), "{headers}");
        }
        assert_eq!(passed("1.1", "Content-Length : 5"), Err(Flaw::Malformed));
        assert_eq!(passed("1.1", "Transfer-Encoding: é, chunked"), Err(Flaw::Malformed));
        assert_eq!(passed("1.0", "Transfer-Encoding: chunked"), Err(Flaw::Malformed));
    }
}
