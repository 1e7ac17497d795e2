//! One direction of a stream: its data, and how it ends. The sender gets its window back only for what was passed on, so
//! a flow holds one window at most.

use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bellwether_proxy_framing::headers::HTTP_2_HEADERS_MAX;
use bellwether_proxy_framing::http_2::frames::Pace;
use bellwether_proxy_framing::http_2::heads::{Packed, size_of_map, surely_too_large, too_large};
use bytes::{Bytes, BytesMut};
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use h2::{RecvStream, SendStream};
use hyper::HeaderMap;

use crate::http::kept::Kept;

/// The receiver has reset the stream, or its connection has ended.
pub(super) struct NotTaken;

enum End {
    NotYet,
    Plain,
    Trailers(Packed),
    Broken(h2::Error),
}

pub(super) struct Flow {
    from: RecvStream,
    /// That of `from`.
    pace: Rc<Pace>,
    trailer_bytes_max: u32,
    waiting: BytesMut,
    end: End,
    pub(super) kept: Kept,
    /// How much of `waiting` an earlier attempt has sent already.
    resent: usize,
    caught_up: Option<LocalBoxFuture<'static, ()>>,
}

impl Flow {
    pub(super) fn new(from: RecvStream, pace: Rc<Pace>, trailer_bytes_max: u32, kept: Kept) -> Self {
        Self {
            from,
            pace,
            trailer_bytes_max,
            waiting: BytesMut::new(),
            end: End::NotYet,
            kept,
            resent: 0,
            caught_up: None,
        }
    }

    /// Takes what has arrived. Call this each time the task runs.
    pub(super) fn receive(&mut self, context: &mut Context<'_>) {
        while matches!(self.end, End::NotYet)
            && let Poll::Ready(data) = self.from.poll_data(context)
        {
            match data {
                Some(Ok(data)) => self.waiting.extend_from_slice(&data),
                Some(Err(error)) => self.end = End::Broken(error),
                None => {
                    self.end = match self.from.poll_trailers(context) {
                        Poll::Pending => return,
                        Poll::Ready(Ok(None)) => End::Plain,
                        Poll::Ready(Ok(Some(trailers))) => self.end_with(&trailers),
                        Poll::Ready(Err(error)) => End::Broken(error),
                    }
                }
            }
        }
    }

    fn end_with(&self, trailers: &HeaderMap) -> End {
        let (frame_bytes, limit) = (self.pace.large_block_of(self.from.stream_id().as_u32()), self.trailer_bytes_max);
        let is_too_large = trailers.len() > HTTP_2_HEADERS_MAX
            || size_of_map(trailers) > limit as usize
            || surely_too_large(frame_bytes, limit);
        if is_too_large { End::Broken(too_large()) } else { End::Trailers(Packed::of(trailers)) }
    }

    pub(super) const fn has_arrived(&self) -> bool {
        matches!(self.end, End::Plain | End::Trailers(_))
    }

    pub(super) const fn error(&self) -> Option<&h2::Error> {
        if let End::Broken(error) = &self.end { Some(error) } else { None }
    }

    /// Goes back to its start, for another next hop.
    pub(super) fn rewind(&mut self) {
        let kept = self.kept.bytes().expect("only a request that is kept goes again");
        if kept.len() > self.resent {
            self.waiting = Bytes::from([kept, &self.waiting[self.resent..]].concat()).into();
        }
        (self.resent, self.caught_up) = (kept.len(), None);
    }

    /// Completes when it has sent all, also the end. If it is broken, it sends all but the end.
    pub(super) fn poll_send(
        &mut self,
        context: &mut Context<'_>,
        to: &mut SendStream<Bytes>,
        pace: &Rc<Pace>,
    ) -> Poll<Result<(), NotTaken>> {
        while !self.waiting.is_empty() {
            ready!(self.poll_caught_up(context, pace));
            to.reserve_capacity(self.waiting.len());
            let length = to.capacity().min(self.waiting.len());
            if length == 0 {
                ready!(to.poll_capacity(context)).and_then(Result::ok).ok_or(NotTaken)?;
                continue;
            }
            let (data, resent) = (self.waiting.split_to(length).freeze(), self.resent.min(length));
            self.resent -= resent;
            self.kept.add(&data[resent..]);
            // It fails only if the sender has gone.
            self.from.flow_control().release_capacity(length - resent).ok();
            let is_last = self.waiting.is_empty() && matches!(self.end, End::Plain);
            to.send_data(data, is_last).map_err(|_| NotTaken)?;
            if is_last {
                return Poll::Ready(Ok(()));
            }
        }
        if matches!(self.end, End::Trailers(_)) {
            ready!(self.poll_caught_up(context, pace));
        }
        let sent = match &self.end {
            End::NotYet => return Poll::Pending,
            End::Plain => to.send_data(Bytes::new(), true),
            End::Trailers(trailers) => to.send_trailers(trailers.to_map()),
            End::Broken(_) => Ok(()),
        };
        Poll::Ready(sent.map_err(|_| NotTaken))
    }

    fn poll_caught_up(&mut self, context: &mut Context<'_>, pace: &Rc<Pace>) -> Poll<()> {
        if pace.is_behind() {
            let caught_up = self.caught_up.get_or_insert_with(|| {
                let pace = Rc::clone(pace);
                async move { pace.caught_up().await }.boxed_local()
            });
            ready!(caught_up.poll_unpin(context));
        }
        self.caught_up = None;
        Poll::Ready(())
    }
}
