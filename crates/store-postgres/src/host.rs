//! The address of one PostgreSQL server.

use std::fmt;
use std::path::{Path, PathBuf};

/// The name of a server's Unix socket, before its port.
const SOCKET_NAME: &str = ".s.PGSQL.";

/// One server.
pub(super) struct Host {
    /// A host name, an IP address, or the folder of a Unix socket.
    pub(super) name: String,
    pub(super) port: u16,
}

impl Host {
    /// Some drivers name the socket itself, not its folder.
    pub(super) fn new(name: &str, port: u16) -> Self {
        let socket = name.rsplit_once('/').filter(|(folder, _)| !folder.is_empty());
        let socket = socket.and_then(|(folder, file)| Some((folder, file.strip_prefix(SOCKET_NAME)?.parse().ok()?)));
        let (name, port) = socket.unwrap_or((name, port));
        Self { name: name.into(), port }
    }

    /// The path of its Unix socket, if it is one.
    pub(super) fn socket(&self) -> Option<PathBuf> {
        self.name.starts_with('/').then(|| Path::new(&self.name).join(format!("{SOCKET_NAME}{}", self.port)))
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, port } = self;
        if name.contains([':', '/']) { write!(f, "[{name}]:{port}") } else { write!(f, "{name}:{port}") }
    }
}
