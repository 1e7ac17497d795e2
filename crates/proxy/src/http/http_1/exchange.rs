//! One request of HTTP/1 and its answer. Both move at the same time.

use std::future::poll_fn;
use std::task::{Context, Poll, ready};

use bellwether_proxy_framing::headers::Step;
use bellwether_proxy_framing::http_1::answer::{Answer, Head, write_own};
use bellwether_proxy_framing::http_1::request::{Early, Method, Request, Terms};
use bellwether_proxy_framing::own::Own;
use tokio::time::timeout;

use super::hop::{self, Hop};
use super::passage::{Stop, convert, poll_pass};
use super::{End, skip_empty_lines};
use crate::http::UPLOAD_TIMEOUT;
use crate::http::answers::{Loss, warn_of};
use crate::http::forward::{Exchange, Failure, forward};
use crate::http::kept::Kept;
use crate::http::wire::Wire;
use crate::route::{Obstacle, Route};
use crate::router::Router;
use crate::socket::end_writing;

/// Most bodies are smaller. For a larger one, the question to the leader costs little beside the body itself.
const KEPT_BYTES_MAX: usize = 32 * 1024;
const CONNECTED: &str = "it has connected";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Upload {
    NotBegun,
    Sending,
    /// The kernel has all of it.
    Sent,
    /// The client has ended its writing, and the next hop knows that.
    HalfClosed,
    /// The next hop takes no more. Its answer must still be read: one that refuses an upload often closes at once.
    Undelivered,
}

pub(super) struct Http1Exchange<'a> {
    router: &'a Router,
    client: &'a mut Wire,
    hop: &'a mut Option<Hop>,
    request: Request,
    upload: Upload,
    kept: Kept,
    is_relayed: bool,
}

impl<'a> Http1Exchange<'a> {
    pub(super) fn new(router: &'a Router, client: &'a mut Wire, hop: &'a mut Option<Hop>, request: Request) -> Self {
        let is_relayed = request.relayed.is_some();
        Self { router, client, hop, request, upload: Upload::NotBegun, kept: Kept::up_to(KEPT_BYTES_MAX), is_relayed }
    }

    /// # Errors
    /// If the client's connection ends after this request.
    pub(super) async fn pass(&mut self) -> Result<(), End> {
        let relayed = self.request.relayed.take();
        let (mut answer, _release) = match forward(self.router, self, relayed).await {
            Ok(forwarded) => forwarded,
            Err(own) => return self.answer_itself(own).await,
        };
        (self.request.text, self.kept) = Default::default();
        poll_fn(|context| self.poll_answer(context, &mut answer)).await?;
        if self.upload == Upload::Sending {
            Box::pin(self.finish_upload(&mut answer)).await;
        }
        let hop = self.hop.as_mut().expect(CONNECTED);
        match self.upload {
            Upload::Sent | Upload::HalfClosed if answer.status == 101 => return Err(End::Tunnel),
            Upload::Sent | Upload::HalfClosed => hop.end(),
            // The client takes its upload for delivered, unless the answer says otherwise.
            Upload::Undelivered if answer.status < 300 => {
                if hop.wire.socket.traffic.is_cut.get() {
                    warn_of(self.router, &hop.route, &Loss::Cut);
                }
                return Err(End::Reset);
            }
            Upload::Undelivered | Upload::Sending | Upload::NotBegun => return Err(End::Linger),
        }
        if !answer.is_reusable || self.upload != Upload::Sent || hop.route.relays_bytes() {
            match self.hop.take_if(|_| self.request.length != Some(0)) {
                // The answer may have come early, and a reset would discard the end of the upload.
                Some(hop) => hop.wire.close(),
                None => hop::close(self.hop),
            }
        }
        if answer.is_last { Err(self.orderly_end()) } else { Ok(()) }
    }

    /// Call this when the client has gone. If its whole request has arrived, the next hop gets it, as it would without
    /// the port.
    pub(super) async fn abandon(&mut self) {
        let (Some(hop), Upload::Sending | Upload::Sent) = (self.hop.as_mut(), self.upload) else { return };
        let deliver = async {
            while convert(&mut self.request.body, self.client, &mut hop.wire, &mut Kept::default()).is_ok() {
                if self.request.body.has_ended() {
                    return hop.wire.deliver().await;
                }
                if !matches!(self.client.fill().await, Ok(1..)) {
                    return;
                }
            }
        };
        timeout(UPLOAD_TIMEOUT, deliver).await.ok();
    }

    /// A connection that the port closed later could be closed just when the client uses it. And nobody can tell
    /// whether a client sends the rest of its body after an early refusal.
    fn terms(&self) -> Terms {
        let must_end = self.request.terms.is_last || self.upload == Upload::Undelivered;
        let is_early = !self.request.body.has_ended() || self.upload == Upload::Sending;
        let early = if self.is_relayed { Early::ForSidecar } else { Early::ForClient };
        let is_last = must_end || is_early || self.router.wants_connections_back();
        Terms { is_last, early: (is_early && !must_end).then_some(early), ..self.request.terms }
    }

    fn orderly_end(&self) -> End {
        let has_sent_all = self.request.terms.is_last && self.request.length == Some(0) && self.client.input.is_empty();
        if has_sent_all { End::Close } else { End::Linger }
    }

    async fn answer_itself(&mut self, own: Own) -> Result<(), End> {
        // The connection to the application stays only for the request that was accepted.
        let is_accept = own == Own::Step(Step::Accept);
        if !is_accept {
            hop::close(self.hop);
        }
        self.upload = Upload::NotBegun;
        let terms = if is_accept && self.request.body.has_ended() { self.request.terms } else { self.terms() };
        write_own(self.client.output.back(), terms, own);
        self.client.flush().await.map_err(|_| End::Gone)?;
        if terms.is_last { Err(self.orderly_end()) } else { Ok(()) }
    }

    /// Moves the upload on, and then watches for the end of the client's writing. It fails only by the client's fault.
    fn poll_upload(&mut self, context: &mut Context<'_>) -> Result<(), Stop> {
        let hop = self.hop.as_mut().expect(CONNECTED);
        if self.upload == Upload::Sending {
            self.upload = match poll_pass(context, &mut self.request.body, self.client, &mut hop.wire, &mut self.kept) {
                Poll::Pending => Upload::Sending,
                Poll::Ready(Ok(())) => Upload::Sent,
                Poll::Ready(Err(Stop::CannotWrite)) => Upload::Undelivered,
                Poll::Ready(Err(stop)) => return Err(stop),
            };
        }
        // The client has either gone, or waits for its answer. The application decides, as it would without the port.
        if self.upload == Upload::Sent && self.has_client_ended(context)? {
            self.half_close();
        }
        Ok(())
    }

    /// Whether the client has ended its writing after this request. The port does not read beyond a next request.
    fn has_client_ended(&mut self, context: &mut Context<'_>) -> Result<bool, Stop> {
        loop {
            // What follows an upgrade may belong to the tunnel.
            if !self.request.terms.offers_upgrade {
                skip_empty_lines(self.client);
            }
            if !self.client.input.is_empty() {
                return Ok(false);
            }
            match self.client.poll_fill(context) {
                Poll::Ready(Ok(0)) => return Ok(true),
                Poll::Ready(Ok(_)) => {}
                Poll::Ready(Err(_)) => return Err(Stop::CannotRead),
                Poll::Pending => return Ok(false),
            }
        }
    }

    fn half_close(&mut self) {
        end_writing(self.hop.as_ref().expect(CONNECTED).wire.socket.stream());
        self.upload = Upload::HalfClosed;
    }

    /// `has_begun` says whether a byte of an answer has come.
    fn poll_head(&mut self, context: &mut Context<'_>, has_begun: &mut bool) -> Poll<Result<Answer, Failure>> {
        if self.poll_upload(context).is_err() {
            return Poll::Ready(Err(if self.upload == Upload::Sent {
                Failure::Abandoned
            } else {
                Failure::BrokenBody
            }));
        }
        let terms = self.terms();
        let hop = self.hop.as_mut().expect(CONNECTED);
        let why = loop {
            if !hop.wire.input.is_empty() {
                *has_begun = true;
                let head = hop.take_head(terms, self.client.output.back());
                match head.map_err(|why| Failure::Lost(Loss::Unreadable(why)))? {
                    Some(Head::Final(answer)) => return Poll::Ready(Ok(answer)),
                    Some(Head::Interim) => continue,
                    Some(Head::Step { step, is_reusable }) => {
                        if is_reusable && self.upload == Upload::Sent {
                            hop.end();
                        }
                        return Poll::Ready(Err(Failure::Refused(step)));
                    }
                    None => {}
                }
            }
            if let Err(error) = hop.wire.socket.check_cut(context) {
                break error.to_string();
            }
            ready!(self.client.poll_flush(context)).map_err(|_| Failure::Abandoned)?;
            match ready!(hop.wire.poll_fill(context)) {
                Ok(0) => break "the connection has ended".into(),
                Ok(_) => {}
                Err(error) => break error.to_string(),
            }
        };
        Poll::Ready(Err(match hop.loss(why) {
            _ if !hop.has_written() => Failure::Unsent("it has closed the connection".into()),
            // Many servers take a half-close for an abort.
            Loss::Ended(_) if self.upload == Upload::HalfClosed && !hop.route.reads_http() => Failure::Abandoned,
            Loss::Ended(why) if hop.has_served && !*has_begun => Failure::Stale(why),
            loss @ (Loss::Cut | Loss::Unreadable(_) | Loss::WrongChunk | Loss::Flood(_) | Loss::Ended(_)) => {
                Failure::Lost(loss)
            }
        }))
    }

    fn poll_answer(&mut self, context: &mut Context<'_>, answer: &mut Answer) -> Poll<Result<(), End>> {
        let (hop, nothing) = (self.hop.as_mut().expect(CONNECTED), &mut Kept::default());
        let passed = match convert(&mut answer.body, &mut hop.wire, self.client, nothing) {
            Ok(()) => {
                if answer.is_last && answer.status != 101 && answer.body.has_ended() && self.upload == Upload::Sent {
                    self.client.socket.announce_end();
                }
                poll_pass(context, &mut answer.body, &mut hop.wire, self.client, nothing)
            }
            Err(broken) => Poll::Ready(Err(broken.into())),
        };
        let loss = match passed {
            Poll::Ready(Ok(())) => return Poll::Ready(Ok(())),
            Poll::Ready(Err(Stop::CannotWrite)) => return Poll::Ready(Err(End::Gone)),
            Poll::Ready(Err(Stop::Broken)) => Loss::WrongChunk,
            Poll::Ready(Err(Stop::Closed | Stop::CannotRead)) => hop.loss(String::new()),
            // Nothing reads the next hop while the client is stalled.
            Poll::Pending if !answer.body.has_ended() && hop.wire.socket.check_cut(context).is_err() => Loss::Cut,
            Poll::Pending => {
                match self.poll_upload(context) {
                    Ok(()) => {}
                    // A client that is refused may end its upload, and still read why.
                    Err(Stop::Closed) if answer.status >= 300 => self.half_close(),
                    Err(Stop::CannotRead) => return Poll::Ready(Err(End::Gone)),
                    Err(Stop::Closed | Stop::Broken | Stop::CannotWrite) => return Poll::Ready(Err(End::Reset)),
                }
                return Poll::Pending;
            }
        };
        // An application that ends its own answer knows why.
        if !matches!(loss, Loss::Ended(_)) {
            warn_of(self.router, &hop.route, &loss);
        }
        Poll::Ready(Err(End::Reset))
    }

    /// Passes on the rest of an upload whose answer has ended. If the client fails, it stays [`Upload::Sending`].
    async fn finish_upload(&mut self, answer: &mut Answer) {
        let (hop, mut has_ended) = (self.hop.as_mut().expect(CONNECTED), false);
        // What follows a 101 belongs to the tunnel.
        let is_tunnel = answer.status == 101;
        self.upload = poll_fn(|context| {
            if hop.wire.socket.check_cut(context).is_err() {
                return Poll::Ready(Upload::Undelivered);
            }
            while !is_tunnel
                && !has_ended
                && let Poll::Ready(read) = hop.wire.poll_fill(context)
            {
                hop.wire.input.clear();
                match read {
                    // The application may still read. The client may wait for this end.
                    Ok(0) => has_ended = true,
                    Ok(_) => continue,
                    Err(_) => return Poll::Ready(Upload::Undelivered),
                }
                end_writing(self.client.socket.stream());
            }
            poll_pass(context, &mut self.request.body, self.client, &mut hop.wire, &mut self.kept).map(|it| match it {
                Ok(()) => Upload::Sent,
                Err(Stop::CannotWrite) => Upload::Undelivered,
                Err(Stop::Broken | Stop::Closed | Stop::CannotRead) => Upload::Sending,
            })
        })
        .await;
        // Another request would run, but could get no answer.
        answer.is_last |= has_ended;
    }
}

impl Exchange for Http1Exchange<'_> {
    type Answer = Answer;

    async fn connect(&mut self, route: &Route) -> Result<(), Obstacle> {
        self.upload = Upload::NotBegun;
        // The kernel may know of an end that this thread has not seen yet.
        let is_repeatable = self.is_repeatable();
        if !self.hop.as_mut().is_some_and(|hop| hop.reserve(route) && (is_repeatable || !hop.wire.socket.has_news())) {
            hop::close(self.hop);
            *self.hop = Some(Hop::open(self.router, route).await?);
        }
        Ok(())
    }

    fn must_ask(&self) -> bool {
        let is_small = self.request.length.is_some_and(|length| length <= KEPT_BYTES_MAX as u64);
        !is_small || !self.hop.as_ref().expect(CONNECTED).has_served
    }

    async fn ask(&mut self) -> Result<Option<Step>, String> {
        let hop = self.hop.as_mut().expect(CONNECTED);
        hop.begin(&self.request.question(), &[Step::Ask]);
        hop.wire.flush().await.map_err(|error| error.to_string())?;
        loop {
            if hop.wire.fill().await.map_err(|error| error.to_string())? == 0 {
                return Err("it has closed the connection".into());
            }
            match hop.take_head(Terms::default(), &mut Vec::new())? {
                Some(Head::Step { step, is_reusable: true }) => {
                    hop.end();
                    hop.has_served = step == Step::Accept;
                    return Ok(Some(step));
                }
                Some(Head::Step { step: Step::Accept, .. }) => return Err("it has closed the connection".into()),
                Some(Head::Step { step, .. }) => return Ok(Some(step)),
                Some(Head::Final(_) | Head::Interim) => return Ok(None),
                None => {}
            }
        }
    }

    async fn send(&mut self, steps: &[Step]) -> Result<Answer, Failure> {
        let hop = self.hop.as_mut().expect(CONNECTED);
        hop.begin(&self.request.text, steps);
        hop.wire.output.back().extend_from_slice(self.kept.bytes().expect("only a request that is kept goes again"));
        self.upload = Upload::Sending;
        let mut has_begun = false;
        let head = poll_fn(|context| self.poll_head(context, &mut has_begun)).await;
        if matches!(head, Err(Failure::Abandoned)) {
            Box::pin(self.abandon()).await;
        }
        head
    }

    fn is_kept(&self) -> bool {
        self.kept.bytes().is_some()
    }

    fn is_repeatable(&self) -> bool {
        self.request.terms.method != Method::Other && self.request.length == Some(0)
    }
}
