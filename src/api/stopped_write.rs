//! A process can be stopped (SIGSTOP) between the last check of the clock and the write of an answer, and continue
//! (SIGCONT) long after the answer has expired. Clients count the validity from their request, so they must not rely on
//! such an answer anyway. This module prevents that it is sent at all.
//!
//! The kernel runs the signal handler for SIGCONT before the stopped code continues. So the number of the socket is
//! stored before the check, and the handler shuts this socket down. Then the write fails. The client sees a closed
//! connection, which means "not leader". This does not cover a process that continues without SIGCONT, for example
//! after a frozen cgroup or a paused machine.

use std::io;
use std::os::fd::RawFd;
use std::sync::atomic::{AtomicI32, Ordering};

use nix::errno::Errno;
use nix::sys::socket::{Shutdown, shutdown};
use signal_hook::SigId;
use signal_hook::consts::SIGCONT;

/// No socket has this number.
const NONE: RawFd = -1;

/// The socket that is being written to. One is enough: the program serves on one thread.
static WRITING_TO: AtomicI32 = AtomicI32::new(NONE);

/// Held from before the last check of the clock until the write has returned.
#[derive(Debug)]
pub(super) struct StoppableWrite;

impl StoppableWrite {
    pub(super) fn to(socket: RawFd) -> Self {
        WRITING_TO.store(socket, Ordering::SeqCst);
        Self
    }
}

impl Drop for StoppableWrite {
    fn drop(&mut self) {
        WRITING_TO.store(NONE, Ordering::SeqCst);
    }
}

/// Installs the handler for SIGCONT: if the process is stopped just before a write, the write fails when the process
/// continues. Call this once, on the thread that serves.
///
/// # Errors
/// When the system refuses the signal handler.
pub fn install_sigcont_handler() -> io::Result<SigId> {
    // SAFETY: the handler does only what signal-safety(7) allows: it reads an atomic and calls shutdown(2), and it
    // leaves errno as it was. It allocates nothing, takes no lock and cannot panic.
    #[expect(unsafe_code, reason = "a signal action; why it may run at any point is said above")]
    unsafe {
        signal_hook::low_level::register(SIGCONT, abort_current_write)
    }
}

fn abort_current_write() {
    let socket = WRITING_TO.load(Ordering::SeqCst);
    if socket != NONE {
        let errno = Errno::last_raw();
        // It fails only when the other side has closed it already.
        let _already_closed = shutdown(socket, Shutdown::Both);
        Errno::set_raw(errno);
    }
}

#[cfg(test)]
mod tests {
    use std::io::{ErrorKind, Read as _, Write as _};
    use std::os::fd::AsRawFd as _;
    use std::os::unix::net::UnixStream;

    use super::*;

    #[test]
    fn only_the_interrupted_write_fails() {
        let (mut stopped, mut its_client) = UnixStream::pair().expect("a pair of sockets");
        let (mut other, mut others_client) = UnixStream::pair().expect("a pair of sockets");
        let write = StoppableWrite::to(stopped.as_raw_fd());
        abort_current_write();
        let error = stopped.write_all(b"200").expect_err("the socket was shut down");
        assert_eq!(error.kind(), ErrorKind::BrokenPipe);
        drop(write);
        abort_current_write();
        other.write_all(b"200").expect("this socket was not shut down");
        drop((stopped, other));
        let (mut nothing, mut something) = (String::new(), String::new());
        its_client.read_to_string(&mut nothing).expect("the connection has ended");
        others_client.read_to_string(&mut something).expect("the answer can be read");
        assert_eq!((nothing.as_str(), something.as_str()), ("", "200"));
    }
}
