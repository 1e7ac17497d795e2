//! Reads from the port's `Frames` as h2 does, with given reads in place of a socket.

use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::slice;
use std::task::{Context, Poll};
use std::time::Duration;

use bellwether_proxy_framing::http_2::frames::{FRAMES_PER_TURN, FRAMES_WHILE_BEHIND_MAX, Frames, Pace, Transport};
use bellwether_proxy_framing::queue::Queue;
use tokio::io::{AsyncRead as _, AsyncWrite, AsyncWriteExt as _, DuplexStream, ReadBuf, duplex};

use super::frame::{CONTINUATION, HEAD_BYTES, HEADERS, PREFACE, frames};
use super::seeds::{FROM_SERVER, NEVER_READS};
use crate::case::Case;
use crate::in_memory::{at_once, run_until_stalled};

struct Socket<'a> {
    reads: slice::Iter<'a, &'a [u8]>,
    input: Queue,
    writer: DuplexStream,
    has_just_read: bool,
}

impl Transport for Socket<'_> {
    fn input(&mut self) -> &mut Queue {
        &mut self.input
    }

    fn poll_fill(&mut self, context: &mut Context<'_>) -> Poll<io::Result<usize>> {
        assert!(self.input.len() < HEAD_BYTES, "the port reads on although it has bytes for h2");
        if std::mem::take(&mut self.has_just_read) {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        self.has_just_read = true;
        let read = self.reads.next().copied().unwrap_or_default();
        self.input.back().extend_from_slice(read);
        Poll::Ready(Ok(read.len()))
    }

    fn writer(&mut self) -> Pin<&mut impl AsyncWrite> {
        Pin::new(&mut self.writer)
    }

    /// The clock stands still, so only data refills the budget.
    fn now(&self) -> Duration {
        Duration::ZERO
    }
}

/// What h2 gets from the port.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Passed {
    pub bytes: Vec<u8>,
    /// An error has followed the bytes.
    pub is_cut: bool,
}

/// Checks the frames that h2 gets in each turn of its task.
#[derive(Default)]
struct Turns {
    checked_bytes: usize,
    block_bytes: usize,
    frames_since_flush: usize,
}

impl Turns {
    fn check(&mut self, passed: &[u8], pace: &Pace) {
        let new = frames(passed.get(self.checked_bytes..).unwrap_or_default());
        for (earlier, frame) in new.filter(|frame| frame.bytes.len() == HEAD_BYTES + frame.length).enumerate() {
            // The first frame may have begun in the turn before.
            assert!(earlier <= FRAMES_PER_TURN.into(), "h2 gets too many frames in one turn");
            self.checked_bytes += frame.bytes.len();
            self.frames_since_flush += 1;
            if frame.kind == HEADERS {
                self.block_bytes = frame.length;
            } else if frame.kind == CONTINUATION {
                self.block_bytes += frame.length;
                assert_eq!(pace.large_block_of(frame.stream), self.block_bytes, "the size of the headers is wrong");
            }
        }
    }
}

/// `room` is the size of the buffer into which h2 reads.
pub fn pass(case: &Case, reads: &[&[u8]], room: usize) -> Passed {
    // After the first byte, each write waits while the peer exists. Without the peer, each write fails.
    let ((mut writer, peer), pace) = (duplex(1), Rc::<Pace>::default());
    at_once(writer.write_u8(0));
    let _peer = case.has(NEVER_READS).then_some(peer);
    let socket = Socket { reads: reads.iter(), input: Queue::default(), writer, has_just_read: false };
    let (mut port, checked_bytes) = if case.has(FROM_SERVER) {
        (Frames::of_server(socket, Rc::clone(&pace)), 0)
    } else {
        (Frames::of_client(socket, Rc::clone(&pace)), PREFACE.len())
    };
    let (mut passed, mut turns) = (Passed::default(), Turns { checked_bytes, ..Turns::default() });
    let (mut buffer, mut has_ended) = (vec![0; room], false);
    loop {
        run_until_stalled(|context| {
            pace.begin_turn();
            let written = Pin::new(&mut port).poll_write(context, b"a");
            assert_eq!(pace.is_behind(), written.is_pending());
            let mut into = ReadBuf::new(&mut buffer);
            while !has_ended && let Poll::Ready(read) = Pin::new(&mut port).poll_read(context, &mut into) {
                (passed.is_cut, has_ended) = (read.is_err(), into.filled().is_empty());
                passed.bytes.extend_from_slice(into.filled());
                into.clear();
            }
            turns.check(&passed.bytes, &pace);
        });
        let limit = if pace.is_behind() && !case.has(FROM_SERVER) { FRAMES_WHILE_BEHIND_MAX } else { usize::MAX };
        if has_ended {
            assert!(turns.frames_since_flush <= limit, "the port reads on although its client does not read");
            return passed;
        }
        assert_eq!(std::mem::take(&mut turns.frames_since_flush), limit, "the port has stalled");
        run_until_stalled(|context| _ = Pin::new(&mut port).poll_flush(context));
    }
}
