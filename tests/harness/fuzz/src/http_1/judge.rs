//! Lets hyper read the first message of some bytes, and finds out where it has stopped.

use std::cell::Cell;
use std::convert::Infallible;
use std::future::pending;
use std::pin::Pin;
use std::task::{Context, Poll};

use bellwether_proxy_framing::headers::ANSWER_HEADERS_MAX;
use futures_util::FutureExt as _;
use hyper::body::{Body as _, Incoming};
use hyper::service::service_fn;
use hyper::{HeaderMap, Method, Request, Response, client, server};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};

use crate::in_memory::{at_once, connection, run_until_stalled};

/// hyper must take all that the port does, and the port limits trailers only by their size.
const HEADERS_MAX: usize = 10 * ANSWER_HEADERS_MAX;
/// This is more than any input has.
const HEAD_BYTES_MAX: usize = 256 * 1024;

/// Whether the connection ends after the bytes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Then {
    Closes,
    StaysOpen,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Message {
    /// The method and target of a request, or the status of a response.
    pub subject: String,
    pub headers: HeaderMap,
    pub body: Vec<u8>,
    pub trailers: HeaderMap,
    /// The number of bytes after the message.
    pub unread: usize,
}

/// The error says why hyper has found no whole message.
pub type Verdict = Result<Message, String>;

#[derive(Default)]
struct Reader {
    message: Message,
    body: Option<Incoming>,
    end: Option<hyper::Result<()>>,
}

impl Reader {
    fn begin(&mut self, subject: String, headers: HeaderMap, body: Incoming) {
        (self.message.subject, self.message.headers, self.body) = (subject, headers, Some(body));
    }

    fn poll_body(&mut self, context: &mut Context<'_>) {
        while self.end.is_none()
            && let Some(body) = &mut self.body
            && let Poll::Ready(frame) = Pin::new(body).poll_frame(context)
        {
            match frame.map(|frame| frame.map(hyper::body::Frame::into_data)) {
                Some(Ok(Ok(data))) => self.message.body.extend_from_slice(&data),
                Some(Ok(Err(other))) => self.message.trailers = other.into_trailers().expect("it is no data"),
                Some(Err(error)) => self.end = Some(Err(error)),
                None => self.end = Some(Ok(())),
            }
        }
    }

    fn verdict(self, buffered: &[u8], io: TokioIo<DuplexStream>) -> Verdict {
        self.end.ok_or("the message is incomplete")?.map_err(|error| format!("{error:?}"))?;
        let mut unread = buffered.to_vec();
        io.into_inner().read_to_end(&mut unread).now_or_never();
        Ok(Message { unread: unread.len(), ..self.message })
    }
}

fn send(peer: &mut DuplexStream, bytes: &[u8], then: Then) {
    at_once(peer.write_all(bytes));
    if then == Then::Closes {
        at_once(peer.shutdown());
    }
}

/// hyper prepares room for as many headers as it may read, which is slow for a high limit.
fn headers_max(bytes: &[u8]) -> usize {
    HEADERS_MAX.min(bytes.len() / 2)
}

pub fn request(bytes: &[u8], then: Then) -> Verdict {
    let ((io, mut peer), received, mut reader) = (connection(), Cell::new(None), Reader::default());
    // Without a response, hyper does not go on to the next request.
    let service = service_fn(|request: Request<Incoming>| {
        received.set(Some(request.into_parts()));
        pending::<Result<Response<String>, Infallible>>()
    });
    let mut server = server::conn::http1::Builder::new()
        .half_close(true)
        .max_headers(headers_max(bytes))
        .max_header_size(HEAD_BYTES_MAX)
        .serve_connection(TokioIo::new(io), service);
    send(&mut peer, bytes, then);
    run_until_stalled(|context| {
        if reader.end.is_none()
            && let Poll::Ready(Err(error)) = server.poll_without_shutdown(context)
        {
            reader.end = Some(Err(error));
        }
        if let Some((head, body)) = received.take() {
            reader.begin(format!("{} {}", head.method, head.uri), head.headers, body);
        }
        reader.poll_body(context);
    });
    let parts = server.into_parts();
    reader.verdict(&parts.read_buf, parts.io)
}

/// With `is_lenient`, hyper accepts the obsolete forms of headers that the port accepts but must not forward.
pub fn response(bytes: &[u8], then: Then, method: &Method, is_lenient: bool) -> Verdict {
    let ((io, mut peer), mut reader) = (connection(), Reader::default());
    let handshake = client::conn::http1::Builder::new()
        .allow_obsolete_multiline_headers_in_responses(is_lenient)
        .allow_spaces_after_header_name_in_responses(is_lenient)
        .max_headers(headers_max(bytes))
        .max_header_size(HEAD_BYTES_MAX)
        .handshake(TokioIo::new(io));
    let (mut sender, mut client) = at_once(handshake);
    let request = Request::builder().method(method).body(String::new()).expect("the request is valid");
    let (mut response, mut has_ended) = (Box::pin(sender.send_request(request).fuse()), false);
    // hyper refuses a response that arrives before it has sent the request.
    run_until_stalled(|context| _ = client.poll_without_shutdown(context));
    send(&mut peer, bytes, then);
    run_until_stalled(|context| {
        has_ended = has_ended || client.poll_without_shutdown(context).is_ready();
        match response.poll_unpin(context).map_ok(Response::into_parts) {
            Poll::Ready(Ok((head, body))) => reader.begin(head.status.to_string(), head.headers, body),
            Poll::Ready(Err(error)) => reader.end = Some(Err(error)),
            Poll::Pending => {}
        }
        reader.poll_body(context);
    });
    let parts = client.into_parts();
    reader.verdict(&parts.read_buf, parts.io)
}
