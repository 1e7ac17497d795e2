//! Reads the head of an answer of HTTP/1, and writes it for the client.

use std::io::Write as _;
use std::mem::MaybeUninit;

use httparse::{ParserConfig, Status};

use super::body::Body;
use super::fields::{Fields, Framing, Name, write_header};
use super::request::{Early, Method, Terms};
use crate::headers::{ANSWER_HEAD_BYTES_MAX, ANSWER_HEADERS_MAX, STEP, Step};
use crate::own::Own;

/// A word of `Connection`, beside `close`: the application reads the rest of the upload. A standby must still get `close`,
/// or it would reset the connection as idle, and discard the end of the upload.
const READS_ON: &str = "bellwether-reads-on";

/// What the head of a response means for the port.
pub enum Head {
    /// Another head follows.
    Interim,
    /// The leader's sidecar has made this response itself, and the client does not get it.
    Step {
        /// What that sidecar says about the request.
        step: Step,
        /// The connection to that sidecar takes another request.
        is_reusable: bool,
    },
    /// The head belongs to the response that ends the request.
    Final(Answer),
}

/// A final response whose head has been written for the client.
pub struct Answer {
    /// The status code.
    pub status: u16,
    /// The body, which follows in the input.
    pub body: Body,
    /// The next hop takes another request.
    pub is_reusable: bool,
    /// The client's connection ends after this response.
    pub is_last: bool,
}

impl Head {
    /// Writes the head at the start of `input` to `output`. Returns the head and its length in `input`, or `None` if it
    /// is not complete.
    ///
    /// # Errors
    /// If the head is invalid or too large. The text is for the log.
    pub fn read(
        input: &[u8],
        terms: Terms,
        is_of_sidecar: bool,
        output: &mut Vec<u8>,
    ) -> Result<Option<(Self, usize)>, String> {
        #[expect(clippy::large_stack_arrays, reason = "only the headers that exist are written")]
        let (mut room, mut head) = ([MaybeUninit::uninit(); ANSWER_HEADERS_MAX], httparse::Response::new(&mut []));
        // Most clients accept these faults. The head is written without them.
        let parsed = ParserConfig::default()
            .allow_multiple_spaces_in_response_status_delimiters(true)
            .allow_obsolete_multiline_headers_in_responses(true)
            .allow_spaces_after_header_name_in_responses(true)
            .parse_response_with_uninit_headers(&mut head, input, &mut room);
        let used = match parsed.map_err(|error| error.to_string())? {
            Status::Complete(used) if used <= ANSWER_HEAD_BYTES_MAX as usize => used,
            Status::Partial if input.len() < ANSWER_HEAD_BYTES_MAX as usize => return Ok(None),
            Status::Complete(_) | Status::Partial => return Err("its head is too large".into()),
        };
        let fields = Fields::of(head.headers).ok_or("invalid Content-Length or Transfer-Encoding")?;
        let (status, reason) = head.code.zip(head.reason).expect("the head is complete");
        let has_body = terms.method != Method::Head && !matches!(status, ..200 | 204 | 304);
        let (body, is_framed) = match fields.framing {
            _ if !has_body => (Body::of_length(0), true),
            Framing::Length(length) => (Body::of_length(length), true),
            Framing::Chunked => (Body::chunked(!terms.is_http_10), true),
            Framing::Unstated | Framing::OtherCoding => (Body::until_the_end(!terms.is_http_10), false),
        };
        let is_reusable = is_framed && !fields.is_last(head.version == Some(0));
        if let Some(step) = fields.values(STEP).next().filter(|_| is_of_sidecar) {
            let is_reusable = is_reusable && body.has_ended();
            return Ok(Some((Self::Step { step: Step::of(step), is_reusable }, used)));
        }
        let is_interim = match status {
            ..100 => return Err("invalid status".into()),
            101 if !terms.offers_upgrade => return Err("it switches to a protocol that was not offered".into()),
            100 | 102..200 if terms.is_http_10 => return Ok(Some((Self::Interim, used))),
            100 | 102..200 => true,
            101 | 200.. => false,
        };
        let names_upgrade = matches!(status, 101 | 426);
        write_status(output, terms, status, reason);
        fields.write(output, |name| {
            (name != Name::Upgrade || names_upgrade) && (name != Name::Coding || !terms.is_http_10)
        });
        if !is_framed && !terms.is_http_10 {
            write_header(output, "transfer-encoding", b"chunked");
        }
        if names_upgrade {
            write_header(output, "connection", b"upgrade");
        }
        // After `close`, curl would stop its upload and report success.
        let reads_on = matches!(status, 200..300) && (is_reusable || (is_of_sidecar && fields.has_option(READS_ON)));
        let early = terms.early.filter(|_| reads_on);
        if early == Some(Early::ForSidecar) {
            write_header(output, "connection", READS_ON.as_bytes());
        }
        let is_last = (terms.is_last && early != Some(Early::ForClient))
            || (terms.is_http_10 && has_body && !matches!(fields.framing, Framing::Length(_)));
        write_end(output, Terms { is_last: is_last && status >= 200, ..terms });
        let head = if is_interim { Self::Interim } else { Self::Final(Answer { status, body, is_reusable, is_last }) };
        Ok(Some((head, used)))
    }
}

/// Writes a whole response of the port itself.
pub fn write_own(output: &mut Vec<u8>, terms: Terms, own: Own) {
    let (status, text) = (own.status(), own.text());
    write_status(output, terms, status.as_u16(), status.canonical_reason().unwrap_or_default());
    for (name, value) in own.headers() {
        write_header(output, name, value.as_bytes());
    }
    if own != Own::Step(Step::Accept) {
        write!(output, "content-length: {}\r\n", text.len()).expect("a Vec takes all bytes");
    }
    write_end(output, terms);
    if terms.method != Method::Head {
        output.extend_from_slice(text.as_bytes());
    }
}

/// The status line has the client's version. Otherwise an application with HTTP/1.0 would end the client's connection.
fn write_status(output: &mut Vec<u8>, terms: Terms, status: u16, reason: &str) {
    output.extend_from_slice(if terms.is_http_10 { b"HTTP/1.0 " } else { b"HTTP/1.1 " });
    output.extend([100, 10, 1].map(|place| b'0' + (status / place % 10) as u8));
    output.push(b' ');
    output.extend_from_slice(reason.as_bytes());
    output.extend_from_slice(b"\r\n");
}

fn write_end(output: &mut Vec<u8>, terms: Terms) {
    if terms.is_last {
        write_header(output, "connection", b"close");
    } else if terms.is_http_10 {
        write_header(output, "connection", b"keep-alive");
    }
    output.extend_from_slice(b"\r\n");
}
