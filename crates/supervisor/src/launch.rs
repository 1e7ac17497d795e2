//! How a guardian starts its command, with all that happens between fork and exec.

use std::io::{self, Write as _};
use std::os::fd::{FromRawFd as _, IntoRawFd as _, OwnedFd, RawFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use bellwether_process::clock;
use bellwether_types::time::Instant;
use nix::errno::Errno;
use nix::sys::prctl;
use nix::sys::signal::{SigHandler, SigSet, Signal};
use nix::unistd::{Pid, getpid, getppid, setsid};

/// The most digits that a process id can have: 2^31 has ten.
const PID_DIGITS_MAX: usize = 10;

/// Starts the command, and reports its id on `socket`. After `last_moment` it fails with `ETIME`.
pub(super) fn launch(command: &mut Command, last_moment: Instant, socket: RawFd) -> io::Result<Pid> {
    let guardian = getpid();
    // SAFETY: the closure makes system calls only, each async-signal-safe, on memory of its own stack; it allocates
    // nothing and takes no lock.
    #[expect(unsafe_code, reason = "a child can be tied to its parent only between fork and exec")]
    unsafe {
        command.pre_exec(move || prepare_command(guardian, last_moment, socket));
    }
    // A process id is positive and fits.
    Ok(Pid::from_raw(i32::try_from(command.spawn()?.id()).unwrap_or(i32::MAX)))
}

/// Makes the command lead a session, and so a group. A terminal stops a background group that reads it, but only in its
/// own session. So the command can read while bellwether stays in the foreground and gets Ctrl-C.
pub(super) fn in_own_session(command: &mut Command) -> &mut Command {
    // SAFETY: the closure makes one system call, which is async-signal-safe, and allocates nothing.
    #[expect(unsafe_code, reason = "a child gets its own session only between fork and exec")]
    unsafe {
        command.pre_exec(|| Ok(setsid().map(drop)?))
    }
}

/// What the child does between fork and exec.
fn prepare_command(guardian: Pid, last_moment: Instant, socket: RawFd) -> io::Result<()> {
    // Other ignored signals stay ignored. But without this one, each stop would end with SIGKILL.
    // SAFETY: the default action calls no function of this program.
    #[expect(unsafe_code, reason = "what is ignored stays ignored across exec, unless it is set back")]
    unsafe {
        nix::sys::signal::signal(Signal::SIGTERM, SigHandler::SigDfl)?;
    }
    SigSet::empty().thread_set_mask()?;
    prctl::set_pdeathsig(Signal::SIGKILL)?;
    // The guardian may have died before the line above. Then the signal never comes.
    if getppid() != guardian {
        return Err(Errno::ESRCH.into());
    }
    if clock::now().boot >= last_moment {
        return Err(Errno::ETIME.into());
    }
    report_start(socket)
}

/// Tells bellwether the number of the group before the command runs. If the guardian dies, bellwether can then kill the
/// group. This function does not use the heap: the process is a copy of one that may have held the heap's lock.
fn report_start(socket: RawFd) -> io::Result<()> {
    const WORD: &[u8] = b"started ";
    let mut line = [0; WORD.len() + PID_DIGITS_MAX + 1];
    let mut at = line.len() - 1;
    line[at] = b'\n';
    let mut rest = getpid().as_raw().unsigned_abs();
    while at > WORD.len() {
        at -= 1;
        line[at] = b'0' + u8::try_from(rest % 10).unwrap_or(0);
        rest /= 10;
        if rest == 0 {
            break;
        }
    }
    let begin = at - WORD.len();
    line[begin..at].copy_from_slice(WORD);
    // SAFETY: the socket is open in this copy of the process, and `into_raw_fd` below leaves it open.
    #[expect(unsafe_code, reason = "the number of a socket is all that may be handed over a fork")]
    let mut socket = UnixStream::from(unsafe { OwnedFd::from_raw_fd(socket) });
    let written = socket.write_all(&line[begin..]);
    let _open_until_exec: RawFd = socket.into_raw_fd();
    written
}
