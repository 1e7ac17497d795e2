//! Why a server of the API cannot start or continue.

use std::io;
use std::path::PathBuf;

use thiserror::Error;

/// Why the listeners did not start, or have ended.
#[derive(Debug, Error)]
pub enum HttpError {
    /// An address cannot be bound.
    #[error("{flag}: cannot listen on {address}: {source}; {remedy}")]
    Bind {
        /// The flag that sets the address.
        flag: &'static str,
        /// The address, as the user writes it.
        address: String,
        /// What the operator can do.
        remedy: &'static str,
        /// The error of the system call.
        source: io::Error,
    },
    /// Another process answers on the socket.
    #[error("--http: cannot listen on unix:{0}: another process answers there; stop it or choose another path")]
    SocketInUse(PathBuf),
    /// The path of the socket has a file that is not a socket.
    #[error(
        "--http: cannot listen on unix:{0}: there is a file that is not a socket; remove it or choose another path"
    )]
    NotASocket(PathBuf),
    /// All addresses are optional, and this machine has none of them.
    #[error("--http: this machine has none of the addresses; choose one that it has")]
    NoAddress,
    /// A task has ended. Only a bug can cause that.
    #[error("{what} ended: {reason}")]
    Ended {
        /// What the task did.
        what: String,
        /// The panic, as far as it is known.
        reason: String,
    },
}
