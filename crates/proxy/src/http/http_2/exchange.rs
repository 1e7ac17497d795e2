//! A request of HTTP/2, until the head of its answer has come.

use std::cell::RefCell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bellwether_proxy_framing::headers::{ANSWER_HEAD_BYTES_MAX, HEAD_BYTES_MAX, HTTP_2_HEADERS_MAX, Step};
use bellwether_proxy_framing::http_2::frames::Pace;
use bellwether_proxy_framing::http_2::heads::{Head, is_too_large, remove_own, size_of_map, steps_of, too_large};
use bellwether_proxy_framing::own::Flaw;
use bytes::Bytes;
use futures_util::FutureExt as _;
use h2::client::ResponseFuture;
use h2::server::SendResponse;
use h2::{Reason, RecvStream, SendStream};
use hyper::{Method, Response};

use super::Connection;
use super::flow::{Flow, NotTaken};
use super::link::Seat;
use crate::http::answers::{Loss, refused};
use crate::http::forward::{Exchange, Failure};
use crate::http::kept::Kept;
use crate::route::{Obstacle, Route};
use crate::router::Router;

/// A GOAWAY can leave out a stream that has begun. Until a server answers, its window usually takes 64 KiB.
const KEPT_BYTES_MAX: usize = 128 * 1024;
/// No window limits interim answers, so more are dropped while the client does not read. These are a 100 and a 103.
const WAITING_INTERIMS_MAX: usize = 2;
/// A larger one is dropped then too. This is enough for some dozen links.
const WAITING_INTERIM_BYTES_MAX: usize = 4096;
const CONNECTED: &str = "it has connected";

/// The request's body, and the stream that takes it to the next hop.
pub(super) struct Upload {
    pub(super) flow: Flow,
    pub(super) to: Option<Destination>,
}

pub(super) struct Destination {
    pub(super) stream: SendStream<Bytes>,
    pub(super) seat: Seat,
    /// `None`: it is being sent.
    result: Option<Result<(), NotTaken>>,
}

impl Upload {
    pub(super) fn new(body: RecvStream, pace: Rc<Pace>) -> Self {
        Self { flow: Flow::new(body, pace, HEAD_BYTES_MAX, Kept::up_to(KEPT_BYTES_MAX)), to: None }
    }

    /// Completes with whether the next hop has taken all of it. It may be called again.
    pub(super) fn poll_pass(&mut self, context: &mut Context<'_>) -> Poll<bool> {
        self.flow.receive(context);
        let Some(Destination { stream, seat, result }) = &mut self.to else { return Poll::Pending };
        if result.is_none() {
            *result = Some(ready!(self.flow.poll_send(context, stream, &seat.pace)));
        }
        Poll::Ready(matches!(result, Some(Ok(()))))
    }

    /// The code with which the client must be reset, if its trailers are too large.
    pub(super) fn refusal(&self, router: &Router) -> Option<Reason> {
        self.flow.error().filter(|error| is_too_large(error))?;
        refused(router, Flaw::LargeHead);
        Some(Reason::INTERNAL_ERROR)
    }

    /// Tells the next hop that the client has reset its stream, or has gone.
    pub(super) fn cancel(&mut self, reason: Option<Reason>) {
        if let Some(to) = &mut self.to {
            // Some servers take a request that is reset with `NO_ERROR` for complete.
            to.stream.send_reset(reason.filter(|reason| *reason != Reason::NO_ERROR).unwrap_or(Reason::CANCEL));
        }
    }
}

pub(super) struct Http2Exchange<'a> {
    pub(super) connection: &'a Rc<Connection>,
    pub(super) head: Head,
    pub(super) has_body: bool,
    pub(super) upload: &'a RefCell<Upload>,
    pub(super) respond: &'a RefCell<SendResponse<Bytes>>,
    pub(super) seat: Option<Seat>,
}

impl Http2Exchange<'_> {
    /// `interims` is how many may still wait for the client. `None`: none has come.
    fn poll_head(
        &self,
        context: &mut Context<'_>,
        answer: &mut ResponseFuture,
        interims: &mut Option<usize>,
    ) -> Poll<Result<Response<RecvStream>, h2::Error>> {
        // If the next hop takes no more, its answer says why.
        _ = self.upload.borrow_mut().poll_pass(context);
        while let Some(interim) = ready!(answer.poll_informational(context)).transpose()? {
            let mut interim = within_limit(interim)?;
            let waiting = interims.filter(|_| self.connection.pace.is_behind()).unwrap_or_default();
            *interims = Some(waiting + 1);
            let is_small = size_of_map(interim.headers()) <= WAITING_INTERIM_BYTES_MAX;
            if !self.connection.pace.is_behind() || (waiting < WAITING_INTERIMS_MAX && is_small) {
                remove_own(interim.headers_mut());
                // It fails only if the client has gone, which the stream's task notices.
                self.respond.borrow_mut().send_informational(interim).ok();
            }
        }
        answer.poll_unpin(context).map(|answer| within_limit(answer?))
    }
}

fn within_limit<B>(answer: Response<B>) -> Result<Response<B>, h2::Error> {
    let headers = answer.headers();
    let is_too_large = headers.len() > HTTP_2_HEADERS_MAX || size_of_map(headers) > ANSWER_HEAD_BYTES_MAX as usize;
    if is_too_large { Err(too_large()) } else { Ok(answer) }
}

impl Exchange for Http2Exchange<'_> {
    /// The error is the code with which the next hop has reset the stream.
    type Answer = Result<Response<RecvStream>, Reason>;

    async fn connect(&mut self, route: &Route) -> Result<(), Obstacle> {
        self.seat = None;
        self.seat = Some(self.connection.seat(route).await?);
        Ok(())
    }

    fn must_ask(&self) -> bool {
        let is_small =
            self.upload.borrow().flow.has_arrived() || self.head.length.is_some_and(|it| it <= KEPT_BYTES_MAX);
        !is_small || !self.seat.as_ref().expect(CONNECTED).has_served.get()
    }

    async fn ask(&mut self) -> Result<Option<Step>, String> {
        let seat = self.seat.take().expect(CONNECTED);
        let (answer, _stream) = match seat.begin(|| self.head.question(), &[Step::Ask], false).await {
            Ok(begun) => begun,
            Err(Failure::Unsent(why)) => return Err(why),
            Err(_) => return Err("it takes no more streams".into()),
        };
        let step = steps_of(answer.await.map_err(|error| error.to_string())?.headers()).next();
        if step == Some(Step::Accept) {
            seat.has_served.set(true);
            self.seat = Some(seat);
        }
        Ok(step)
    }

    async fn send(&mut self, steps: &[Step]) -> Result<Self::Answer, Failure> {
        let seat = self.seat.take().expect(CONNECTED);
        let (mut answer, stream) = seat.begin(|| self.head.request(), steps, self.has_body).await?;
        let (is_reused, is_of_sidecar, mut interims) = (seat.has_served.get(), seat.route.reads_http(), None);
        self.upload.borrow_mut().flow.rewind();
        self.upload.borrow_mut().to = Some(Destination { stream, seat, result: (!self.has_body).then_some(Ok(())) });
        let error = match poll_fn(|context| self.poll_head(context, &mut answer, &mut interims)).await {
            Ok(answer) => {
                let mut upload = self.upload.borrow_mut();
                if let Some(step) = steps_of(answer.headers()).next().filter(|_| is_of_sidecar) {
                    upload.to = None;
                    if step == Step::StreamRefused {
                        return Ok(Err(Reason::REFUSED_STREAM));
                    }
                    return Err(Failure::Refused(step));
                }
                upload.to.as_ref().expect(CONNECTED).seat.has_served.set(true);
                return Ok(Ok(answer));
            }
            Err(error) => error,
        };
        let Destination { seat, .. } = self.upload.borrow_mut().to.take().expect(CONNECTED);
        Err(match error.reason().filter(|_| error.is_remote()) {
            // The server says that it has not begun the stream.
            Some(Reason::NO_ERROR) if error.is_go_away() && interims.is_none() => {
                seat.note_spent();
                Failure::Unsent(error.to_string())
            }
            // A sidecar refuses with a step, so this is from a proxy before it.
            // HAProxy sends it also for a request that has run.
            Some(Reason::REFUSED_STREAM) if error.is_reset() && is_of_sidecar => Failure::Refused(Step::Again),
            // The application may be HAProxy too, so the client decides whether to send a refused stream again.
            Some(reason) if error.is_reset() => return Ok(Err(reason)),
            Some(_) | None => match seat.loss(&error) {
                Loss::Ended(why) if is_reused && interims.is_none() => {
                    seat.note_spent();
                    Failure::Stale(why)
                }
                loss @ (Loss::Cut | Loss::Unreadable(_) | Loss::WrongChunk | Loss::Flood(_) | Loss::Ended(_)) => {
                    Failure::Lost(loss)
                }
            },
        })
    }

    fn is_kept(&self) -> bool {
        self.upload.borrow().flow.kept.bytes().is_some()
    }

    fn is_repeatable(&self) -> bool {
        matches!(self.head.method, Method::GET | Method::HEAD) && !self.has_body
    }
}
