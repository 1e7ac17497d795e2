//! The body of a request. If a next hop refuses the request, it can go to another one as long as its start is kept.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use hyper::Version;
use hyper::body::{Body as _, Bytes, Frame, Incoming};

/// A server of HTTP/2 can refuse a stream that has begun. Until it answers, its window usually takes 64 KiB.
const KEPT_BYTES_MAX: usize = 128 * 1024;
/// What a kept frame needs besides its bytes.
const FRAME_BYTES: usize = 128;

pub(super) type BodyError = Box<dyn std::error::Error + Send + Sync>;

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
        let room = if version == Version::HTTP_2 { KEPT_BYTES_MAX } else { 0 };
        let (progress, read, unread) = (Progress::Arriving, Some(VecDeque::new()), VecDeque::new());
        (!rest.is_end_stream()).then(|| Rc::new(Self(State { rest, progress, attempt: 0, read, unread, room }.into())))
    }

    pub(super) fn can_go_again(&self) -> bool {
        self.0.borrow().read.is_some()
    }

    /// Goes back to its start, and returns the number of the new attempt.
    pub(super) fn begin_attempt(&self) -> u32 {
        let state = &mut *self.0.borrow_mut();
        while let Some(frame) = state.read.as_mut().and_then(VecDeque::pop_back) {
            state.unread.push_front(frame);
        }
        state.attempt += 1;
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
    fn poll_rest(&mut self, context: &mut Context<'_>) -> Poll<hyper::Result<Option<Frame<Bytes>>>> {
        if self.progress == Progress::Complete {
            return Poll::Ready(Ok(None));
        }
        let frame = ready!(Pin::new(&mut self.rest).poll_frame(context)).transpose();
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
