//! The address of a sidecar's API: `http://127.0.0.1:4040`, `127.0.0.1:4040` or `unix:<path>`.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;

use bellwether_process::input::FaultPhrase;

use crate::api::HttpListen;
use crate::health::HostPort;

/// The address at which a client connects to a sidecar.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ApiAddress {
    /// Over TCP.
    Tcp(HostPort),
    /// Over a unix socket.
    Unix(PathBuf),
}

const NO_PORT: FaultPhrase = FaultPhrase::Borrowed("has no valid port; write for example http://127.0.0.1:4040");
const MALFORMED: FaultPhrase =
    FaultPhrase::Borrowed("is not an address; write for example http://127.0.0.1:4040 or unix:/run/bellwether.sock");

impl ApiAddress {
    /// Parses an address given to `--api`.
    ///
    /// # Errors
    /// What is wrong with the text.
    pub fn parse(text: &str) -> Result<Self, FaultPhrase> {
        if let Some(path) = text.strip_prefix("unix:") {
            return if path.is_empty() { Err(MALFORMED) } else { Ok(Self::Unix(path.into())) };
        }
        if text.starts_with("https:") {
            return Err("is https, which the local API does not support; write http://".into());
        }
        let authority = text.strip_prefix("http://").unwrap_or(text);
        let authority = authority.strip_suffix('/').unwrap_or(authority);
        let (host, port) = authority.rsplit_once(':').ok_or(NO_PORT)?;
        let port: u16 = port.parse().ok().filter(|port| *port != 0).ok_or(NO_PORT)?;
        if let Some(inside) = host.strip_prefix('[') {
            let inside = inside.strip_suffix(']').ok_or(MALFORMED)?;
            return Ok(Self::of((inside.parse::<Ipv6Addr>().map_err(|_not_one| MALFORMED)?, port).into()));
        }
        if host.is_empty() {
            return Ok(Self::of((Ipv4Addr::UNSPECIFIED, port).into()));
        }
        if let Ok(ip) = host.parse::<Ipv4Addr>() {
            return Ok(Self::of((ip, port).into()));
        }
        let in_a_name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '.' | '_');
        if host.chars().all(in_a_name) { Ok(Self::Tcp(HostPort { host: host.into(), port })) } else { Err(MALFORMED) }
    }

    /// The address at which a client on the same machine reaches this listener. `0.0.0.0` and `[::]` become
    /// `127.0.0.1`: both accept IPv4, and a machine may lack `[::1]`.
    #[must_use]
    pub fn of(listener: SocketAddr) -> Self {
        let host = if listener.ip().is_unspecified() { IpAddr::from(Ipv4Addr::LOCALHOST) } else { listener.ip() };
        Self::Tcp(HostPort { host: host.to_string(), port: listener.port() })
    }

    /// As [`ApiAddress::of`], for a listener of the local API.
    #[must_use]
    pub fn of_http(listener: &HttpListen) -> Self {
        match listener {
            HttpListen::Tcp(address) | HttpListen::TcpIfAvailable(address) => Self::of(*address),
            HttpListen::Unix(path) => Self::Unix(path.clone()),
        }
    }

    /// The value of the `Host` header.
    #[must_use]
    pub fn host_header(&self) -> String {
        match self {
            Self::Tcp(host) => host.to_string(),
            Self::Unix(_) => "localhost".into(),
        }
    }
}

impl fmt::Display for ApiAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(host) => write!(f, "http://{host}"),
            Self::Unix(path) => write!(f, "unix:{}", path.display()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_is_understood_and_every_address_becomes_loopback() {
        for (text, shown) in [
            ("http://127.0.0.1:4040", "http://127.0.0.1:4040"),
            ("http://localhost:4040/", "http://localhost:4040"),
            ("web-0.web:4040", "http://web-0.web:4040"),
            ("[::1]:4040", "http://[::1]:4040"),
            (":4040", "http://127.0.0.1:4040"),
            ("0.0.0.0:4041", "http://127.0.0.1:4041"),
            ("[::]:4041", "http://127.0.0.1:4041"),
            ("unix:/run/b.sock", "unix:/run/b.sock"),
        ] {
            assert_eq!(ApiAddress::parse(text).map(|address| address.to_string()), Ok(shown.into()), "{text}");
        }
    }

    #[test]
    fn every_other_form_is_refused_for_its_reason() {
        for (text, fault) in [
            (
                "https://127.0.0.1:4040",
                FaultPhrase::Borrowed("is https, which the local API does not support; write http://"),
            ),
            ("", NO_PORT),
            ("localhost", NO_PORT),
            ("http://localhost:0", NO_PORT),
            ("http://localhost:4040/leader", NO_PORT),
            ("unix:", MALFORMED),
            ("http://user:secret@localhost:4040", MALFORMED),
            ("[::1:4040", MALFORMED),
            ("::1:4040", MALFORMED),
        ] {
            assert_eq!(ApiAddress::parse(text), Err(fault), "{text}");
        }
    }
}
