//! Options of TCP sockets that bound what the kernel holds for a peer that does not read.

use std::io;
use std::os::fd::AsFd;

use nix::sys::socket::setsockopt;
use nix::sys::socket::sockopt::{self, SetUsize};
use nix::{libc, setsockopt_impl};

/// `TCP_NOTSENT_LOWAT`, in bytes.
#[derive(Clone, Copy, Debug)]
struct UnsentLimit;

setsockopt_impl!(UnsentLimit, libc::IPPROTO_TCP, libc::TCP_NOTSENT_LOWAT, usize, SetUsize);

/// Makes a TCP socket send each write at once, and take none while anything is unsent. Unlike a small send buffer, this
/// does not slow down a distant peer. Accepted sockets inherit it from their listener.
///
/// # Errors
/// When the system lacks an option.
pub fn prepare_sending(socket: &impl AsFd) -> io::Result<()> {
    setsockopt(socket, sockopt::TcpNoDelay, &true)?;
    Ok(setsockopt(socket, UnsentLimit, &1)?)
}

/// Makes a close a reset, also when this process is killed. The kernel then discards what is unsent.
pub fn set_reset_on_close(socket: &impl AsFd, resets: bool) {
    // It fails only on a broken socket, which the next read reports.
    setsockopt(socket, sockopt::Linger, &libc::linger { l_onoff: resets.into(), l_linger: 0 }).ok();
}
