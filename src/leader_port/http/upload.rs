//! The body of a request. If a next hop refuses the request, it can go to another one as long as its start is kept.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use hyper::Version;
use hyper::body::{Body as _, Bytes, Frame, Incoming};

use super::body::{BodyError, Holdings, next_frame};

/// A server of HTTP/2 can refuse a stream that has begun. Until it answers, its window usually takes 64 KiB.
const KEPT_BYTES_MAX: usize = 128 * 1024;
/// What a kept frame needs besides its bytes.
const FRAME_BYTES: usize = 128;

pub(super) struct Upload(RefCell<State>);

struct State {
    rest: Incoming,
    progress: Progress,
    /// Only this attempt may read.
    attempt: u32,
    /// What this attempt has read. `None`: it was too much, or the request has been answered.
    read: Option<VecDeque<Frame<Bytes>>>,
    /// What earlier attempts have read, and this one has not.
    unread: VecDeque<Frame<Bytes>>,
    /// How much more of `rest` may be kept.
    room: usize,
    is_http_2: bool,
    holdings: Holdings,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    Arriving,
    Complete,
    Broken,
}

impl Upload {
    /// `None`: it is empty.
    pub(super) fn of(rest: Incoming, version: Version) -> Option<Rc<Self>> {
        let is_http_2 = version == Version::HTTP_2;
        (!rest.is_end_stream()).then(|| {
            Rc::new(Self(RefCell::new(State {
                rest,
                progress: Progress::Arriving,
                attempt: 0,
                read: Some(VecDeque::new()),
                unread: VecDeque::new(),
                room: if is_http_2 { KEPT_BYTES_MAX } else { 0 },
                is_http_2,
                holdings: Holdings::default(),
            })))
        })
    }

    /// The attempt can read no more. Returns whether another one would get the whole body.
    pub(super) fn end_attempt(&self) -> bool {
        let state = &mut *self.0.borrow_mut();
        (state.attempt, state.holdings) = (state.attempt + 1, Holdings::default());
        state.read.is_some()
    }

    /// Goes back to its start, and returns the number of the new attempt.
    pub(super) fn begin_attempt(&self, holdings: Holdings) -> u32 {
        let state = &mut *self.0.borrow_mut();
        while let Some(frame) = state.read.as_mut().and_then(VecDeque::pop_back) {
            state.unread.push_front(frame);
        }
        state.holdings = holdings;
        state.attempt
    }

    /// No other attempt follows.
    pub(super) fn keep_nothing(&self) {
        self.0.borrow_mut().read = None;
    }

    /// Whether the last attempt has read all of it.
    pub(super) fn has_ended(&self) -> bool {
        let state = self.0.borrow();
        state.progress == Progress::Complete && state.unread.is_empty()
    }

    /// Whether its client has stopped in the middle, or has sent something that is not HTTP.
    pub(super) fn is_broken(&self) -> bool {
        self.0.borrow().progress == Progress::Broken
    }

    pub(super) fn poll_frame(
        &self,
        attempt: u32,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        let state = &mut *self.0.borrow_mut();
        if attempt != state.attempt || state.progress == Progress::Broken {
            return Poll::Ready(Some(Err("the body is not available any more".into())));
        }
        let next = state.unread.pop_front().map_or_else(|| state.poll_rest(context), |it| Poll::Ready(Ok(Some(it))));
        let frame = ready!(next)?;
        if let (Some(read), Some(frame)) = (&mut state.read, &frame) {
            // A slice would hold the whole buffer into which it was read.
            let data = frame.data_ref().map(|data| Frame::data(Bytes::copy_from_slice(data)));
            read.extend(data.or_else(|| frame.trailers_ref().cloned().map(Frame::trailers)));
        }
        Poll::Ready(frame.map(Ok))
    }
}

impl State {
    fn poll_rest(&mut self, context: &mut Context<'_>) -> Poll<Result<Option<Frame<Bytes>>, BodyError>> {
        if self.progress == Progress::Complete {
            return Poll::Ready(Ok(None));
        }
        let frame = ready!(next_frame(&mut self.rest, self.is_http_2, context)).transpose();
        let frame = frame.inspect_err(|_| self.progress = Progress::Broken)?;
        if self.rest.is_end_stream() || frame.as_ref().is_none_or(Frame::is_trailers) {
            self.progress = Progress::Complete;
        }
        match self.room.checked_sub(FRAME_BYTES + frame.as_ref().and_then(Frame::data_ref).map_or(0, Bytes::len)) {
            Some(room) => self.room = room,
            None => self.read = None,
        }
        Poll::Ready(Ok(frame))
    }
}
