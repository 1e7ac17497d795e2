//! stdout and stderr of a process that holds a lock. A reader that stops reading must not stop the renewals, so a line
//! that finds the pipe full waits in a backlog. A thread exists only while there is one.

use std::io::{self, IsTerminal as _, Write};
use std::os::fd::{AsFd as _, BorrowedFd};
use std::sync::Condvar;
use std::time::Duration;
use std::{mem, thread};

use bellwether_process::mutex::Mutex;
use bellwether_process::signals::block_sigcont;
use nix::errno::Errno;
use nix::libc::PIPE_BUF;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

/// About a thousand lines of the log. Later lines are counted, and dropped.
const BACKLOG_BYTES_MAX: usize = 256 << 10;
/// How long a process that exits waits for a reader. No signal ends it meanwhile, and its next run may be waiting.
const LAST_LINES_WAIT: Duration = Duration::from_secs(5);

/// The process's stdout.
pub static STDOUT: Outlet = Outlet::new(Stream::Stdout);
/// The process's stderr.
pub static STDERR: Outlet = Outlet::new(Stream::Stderr);

#[derive(Clone, Copy, Debug, strum::Display)]
#[strum(serialize_all = "lowercase")]
enum Stream {
    Stdout,
    Stderr,
}

#[derive(Debug)]
struct Backlog {
    text: Vec<u8>,
    dropped_lines: u64,
    /// While the thread runs, all lines pass through it. That keeps their order.
    has_thread: bool,
}

/// A stream whose writers never wait for its reader.
#[derive(Debug)]
pub struct Outlet {
    stream: Stream,
    backlog: Mutex<Backlog>,
    emptied: Condvar,
}

impl Outlet {
    const fn new(stream: Stream) -> Self {
        let backlog = Backlog { text: Vec::new(), dropped_lines: 0, has_thread: false };
        Self { stream, backlog: Mutex::new(backlog), emptied: Condvar::new() }
    }

    /// Writes whole lines now, or later if the reader is behind.
    pub fn send(&'static self, lines: &[u8]) {
        let mut backlog = self.backlog.lock();
        // A terminal is ready while it has any room, so a write to it can still block.
        let rest = if backlog.has_thread || self.is_terminal() {
            lines
        } else {
            self.write_while_ready(lines, PollTimeout::ZERO)
        };
        if rest.is_empty() {
            return;
        }
        if backlog.text.len() < BACKLOG_BYTES_MAX {
            backlog.text.extend(rest);
        } else {
            backlog.dropped_lines += 1;
        }
        // If no thread can be started, the next line tries again.
        backlog.has_thread = backlog.has_thread || thread::Builder::new().spawn(|| self.write_backlog()).is_ok();
    }

    fn is_terminal(&self) -> bool {
        match self.stream {
            Stream::Stdout => io::stdout().is_terminal(),
            Stream::Stderr => io::stderr().is_terminal(),
        }
    }

    fn write_while_ready<'a>(&self, text: &'a [u8], patience: PollTimeout) -> &'a [u8] {
        match self.stream {
            Stream::Stdout => write_while_ready(io::stdout().as_fd(), text, patience),
            Stream::Stderr => write_while_ready(io::stderr().as_fd(), text, patience),
        }
    }

    fn write_backlog(&self) {
        block_sigcont();
        loop {
            let mut backlog = self.backlog.lock();
            let (text, lines) = (mem::take(&mut backlog.text), mem::take(&mut backlog.dropped_lines));
            if text.is_empty() {
                backlog.has_thread = false;
                return self.emptied.notify_all();
            }
            drop(backlog);
            // One at a time, so that a command which shares the pipe does not write into the middle of a line.
            for line in text.split_inclusive(|byte| *byte == b'\n') {
                self.write_while_ready(line, PollTimeout::NONE);
            }
            if lines > 0 {
                tracing::error!(lines, "the reader of {} was too slow, so lines were dropped", self.stream);
            }
        }
    }

    fn wait_until_written(&self) {
        drop(self.emptied.wait_timeout_while(self.backlog.lock(), LAST_LINES_WAIT, |backlog| backlog.has_thread));
    }
}

/// Before the process exits: gives the reader of each stream time for the last lines.
pub fn wait_for_readers() {
    STDOUT.wait_until_written();
    STDERR.wait_until_written();
}

/// Returns what has not fitted. A pipe that is ready takes `PIPE_BUF` bytes at once. `O_NONBLOCK` cannot be used, because
/// it would apply to each process that shares the pipe.
fn write_while_ready<'a>(stream: BorrowedFd<'_>, mut text: &'a [u8], patience: PollTimeout) -> &'a [u8] {
    while !text.is_empty() {
        let written = match poll(&mut [PollFd::new(stream, PollFlags::POLLOUT)], patience) {
            Ok(0) => break,
            ready => ready.and_then(|_| nix::unistd::write(stream, &text[..text.len().min(PIPE_BUF)])),
        };
        match written {
            Ok(bytes @ 1..) => text = &text[bytes..],
            Err(Errno::EINTR) => {}
            Err(Errno::EAGAIN) if patience == PollTimeout::ZERO => break,
            Err(Errno::EAGAIN) => {}
            // The disk is full, or the reader has ended. There is no other place to say so.
            Ok(0) | Err(_) => return &[],
        }
    }
    text
}

impl Write for &'static Outlet {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        self.send(lines);
        Ok(lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
