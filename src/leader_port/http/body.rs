//! The body of a request or an answer on its way through the port.

use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, ready};

use hyper::Version;
use hyper::body::{Body, Bytes, Frame, Incoming, SizeHint};
use hyper::http::response::Parts;

use super::headers::{grpc_unavailable, is_grpc, remove_own};
use super::upload::Upload;
use super::upstream::{Upstream, error_of_http_2};
use super::usage::Use;
use crate::api::ReleaseHold;
use crate::leader_port::slots::Slot;
use crate::leader_port::socket::Traffic;

pub(super) type BodyError = Box<dyn std::error::Error + Send + Sync>;

pub(super) struct PassedBody {
    source: Source,
    pub(super) holdings: Holdings,
    /// The socket of HTTP/1 to which it goes. hyper would queue up to 16 chunks for one that is stalled.
    pub(super) destination: Option<Rc<Traffic>>,
}

enum Source {
    Text(Option<Bytes>),
    Request { upload: Rc<Upload>, attempt: u32 },
    Answer(AnswerBody),
}

struct AnswerBody {
    body: Incoming,
    is_http_2: bool,
    is_grpc: bool,
    upload: Weak<Upload>,
}

impl Drop for AnswerBody {
    /// hyper does not notice that a stream is cancelled while its upload waits for the application.
    fn drop(&mut self) {
        if self.is_http_2 && !self.body.is_end_stream() {
            self.upload.upgrade().as_deref().map(Upload::end_attempt);
        }
    }
}

/// What a request keeps until both its bodies have been read.
#[derive(Clone, Default)]
pub(super) struct Holdings {
    pub(super) client: Option<(Use, Option<Rc<Slot>>)>,
    #[expect(dead_code, reason = "it acts when it is dropped")]
    pub(super) next_hop: Option<(Use, Option<ReleaseHold>)>,
    /// Only the answer has it, because it owns the body of the request.
    pub(super) upstream: Option<Rc<Upstream>>,
}

impl PassedBody {
    pub(super) fn text(text: &'static str) -> Self {
        Self {
            source: Source::Text((!text.is_empty()).then(|| text.into())),
            holdings: Holdings::default(),
            destination: None,
        }
    }

    pub(super) fn of_request(upload: &Rc<Upload>, holdings: Holdings) -> Self {
        let source = Source::Request { upload: Rc::clone(upload), attempt: upload.begin_attempt(holdings) };
        Self { source, holdings: Holdings::default(), destination: None }
    }

    pub(super) fn of_answer(head: &Parts, body: Incoming, upload: Weak<Upload>, holdings: Holdings) -> Self {
        let is_http_2 = head.version == Version::HTTP_2;
        let body = AnswerBody { body, is_http_2, is_grpc: is_http_2 && is_grpc(&head.headers), upload };
        Self { source: Source::Answer(body), holdings, destination: None }
    }
}

/// hyper takes a stream of HTTP/2 that is reset with `NO_ERROR` for complete, also if its end has not come.
pub(super) fn next_frame(
    body: &mut Incoming,
    is_http_2: bool,
    context: &mut Context<'_>,
) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
    Poll::Ready(match ready!(Pin::new(&mut *body).poll_frame(context)) {
        None if is_http_2 && !body.is_end_stream() => Some(Err("the stream was reset before its end".into())),
        frame => frame.map(|frame| Ok(frame?)),
    })
}

impl Body for PassedBody {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        if let Some(destination) = &self.destination {
            ready!(destination.poll_flushed(context));
        }
        let frame = match &mut self.source {
            Source::Text(text) => text.take().map(Frame::data).map(Ok),
            Source::Request { upload, attempt } => ready!(upload.poll_frame(*attempt, context)),
            Source::Answer(answer) => match ready!(next_frame(&mut answer.body, answer.is_http_2, context)) {
                // Clients take a reset stream for a bug, and a lost connection for a reason to call again.
                Some(Err(error)) if answer.is_grpc && !error_of_http_2(&*error).is_some_and(h2::Error::is_reset) => {
                    self.source = Source::Text(None);
                    Some(Ok(Frame::trailers(grpc_unavailable())))
                }
                frame => frame,
            },
        };
        Poll::Ready(frame).map_ok(|mut frame| {
            frame.trailers_mut().map(remove_own);
            frame
        })
    }

    fn is_end_stream(&self) -> bool {
        match &self.source {
            Source::Text(text) => text.is_none(),
            Source::Request { upload, .. } => upload.has_ended(),
            Source::Answer(answer) => answer.body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.source {
            Source::Text(text) => SizeHint::with_exact(text.as_ref().map_or(0, |text| text.len() as u64)),
            // The headers say it.
            Source::Request { .. } | Source::Answer(_) => SizeHint::new(),
        }
    }
}
