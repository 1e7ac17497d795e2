//! Listen addresses: `127.0.0.1:4040`, `[::1]:4040`, `localhost:4040`, `:4040`, `unix:/run/bellwether.sock`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;

use bellwether_process::input::{FaultPhrase, Faults, Flag, Setting, Takes, clean, flags, whole_number};

use crate::api::HttpListen;

/// The port of the local API.
pub const HTTP_PORT: u16 = 4040;
/// The port of telemetry.
pub const TELEMETRY_PORT: u16 = 4041;
/// The leader port in examples.
const LEADER_PORT: u16 = 4042;
/// The port of the heartbeat.
pub(super) const HEARTBEAT_PORT: u16 = 4043;
/// The path in a `sockaddr_un` has 108 bytes, of which the last is the terminating zero.
const UNIX_PATH_BYTES_MAX: usize = 107;

flags! {
    pub struct HttpFlags under "HTTP API and telemetry" {
        /// The listen addresses of the HTTP API, which serves /leader to the application: <ip>:<port>, localhost:<port>
        /// or unix:<path>. Separate addresses with commas, or repeat the flag [default: localhost:4040, on IPv4 and, if
        /// available, IPv6]
        http: Flag<Vec<HttpListen>> = Takes::value("ADDRESS,…", parse_http_item).repeated(),
        /// Accept API requests that change state from other machines too. These are POST /resign, /leader?owner=, and
        /// POST and DELETE on /once, /locks and /shards [default: accept them only from loopback and Unix sockets]
        allow_remote_resign: Flag<bool> = Takes::switch(),
        /// The listen address for /livez, /readyz and /metrics [default: 0.0.0.0:4041]
        telemetry: Flag<SocketAddr> = Takes::value("ADDRESS", parse_telemetry),
    }
}

/// The valid addresses of `--http`, `--allow-remote-resign` and `--telemetry`.
pub(super) fn parse_listeners(
    flags: &HttpFlags,
    faults: &mut Faults,
) -> (Vec<HttpListen>, Option<bool>, Option<SocketAddr>) {
    let mut listen = if flags.http.is_set() { Vec::new() } else { default_http() };
    for item in flags.http.texts().flat_map(|list| list.split(',')).map(clean) {
        listen.extend(faults.read_item(&flags.http, item).unwrap_or_default());
    }
    let telemetry = faults.read_or(&flags.telemetry, default_telemetry());
    (listen, faults.read_or(&flags.allow_remote_resign, false), telemetry)
}

pub(super) fn find_collisions(
    flags: &HttpFlags,
    listen: &[HttpListen],
    ports: [(&Setting, Option<SocketAddr>); 3],
    faults: &mut Faults,
) {
    let mut seen: Vec<(&Setting, HttpListen)> = Vec::new();
    let http = listen.iter().cloned().map(|address| (&*flags.http, address));
    let ports = ports.into_iter().filter_map(|(flag, address)| Some((flag, HttpListen::Tcp(address?))));
    for (flag, address) in http.chain(ports) {
        match seen.iter().find(|(_, other)| address.collides_with(other)) {
            Some((other_flag, other)) => {
                let both = [flag, other_flag];
                let remedy = "choose another address or port for one of them";
                faults.push(
                    if flag == *other_flag { &both[..1] } else { &both },
                    format!("{flag}: {address} collides with {other_flag} {other}; {remedy}"),
                );
            }
            None => seen.push((flag, address)),
        }
    }
}

/// The default of the local API: both loopback addresses. `[::1]` is skipped if the machine lacks it.
#[must_use]
pub fn default_http() -> Vec<HttpListen> {
    loopbacks(HTTP_PORT).to_vec()
}

/// The default of telemetry: all addresses, because kubelet and Prometheus connect to the pod's address.
#[must_use]
pub fn default_telemetry() -> SocketAddr {
    (Ipv4Addr::UNSPECIFIED, TELEMETRY_PORT).into()
}

/// One item of `--http`; `localhost` becomes both loopback addresses.
pub fn parse_http_item(text: &str) -> Result<Vec<HttpListen>, FaultPhrase> {
    if let Some(path) = text.strip_prefix("unix:") {
        check_socket_path(path)?;
        return Ok(vec![HttpListen::Unix(PathBuf::from(path))]);
    }
    Ok(match parse_tcp(text, HTTP_PORT)? {
        Tcp::Localhost(port) => loopbacks(port).to_vec(),
        Tcp::Address(address) => vec![HttpListen::Tcp(address)],
    })
}

/// The path of a unix socket.
pub(super) fn check_socket_path(path: &str) -> Result<(), FaultPhrase> {
    match path.len() {
        0 => Err("has no path; write for example unix:/run/bellwether.sock".into()),
        1..=UNIX_PATH_BYTES_MAX => Ok(()),
        length => {
            Err(format!("has a path of {length} bytes; a unix socket's path has at most {UNIX_PATH_BYTES_MAX}").into())
        }
    }
}

/// `--telemetry`: one TCP address.
fn parse_telemetry(text: &str) -> Result<SocketAddr, FaultPhrase> {
    if text.starts_with("unix:") {
        return Err("is a unix socket; telemetry listens on TCP, for example 0.0.0.0:4041".into());
    }
    parse_tcp(text, TELEMETRY_PORT).map(Tcp::one_address)
}

pub(super) fn parse_leader_port(text: &str) -> Result<SocketAddr, FaultPhrase> {
    parse_advertised_port(text, LEADER_PORT)
}

pub(super) fn parse_heartbeat_port(text: &str) -> Result<SocketAddr, FaultPhrase> {
    parse_advertised_port(text, HEARTBEAT_PORT)
}

/// One TCP address, with a port that the other sidecars can be told.
fn parse_advertised_port(text: &str, usual: u16) -> Result<SocketAddr, FaultPhrase> {
    if text.is_empty() || text.starts_with("unix:") || whole_number::<u16>(text).is_some() {
        return Err(format!("is not an IP address with a port; write for example 0.0.0.0:{usual}").into());
    }
    let address = parse_tcp(text, usual)?.one_address();
    if address.port() == 0 {
        return Err(format!("has port 0, but clients must know the port; write for example {usual}").into());
    }
    Ok(address)
}

enum Tcp {
    Localhost(u16),
    Address(SocketAddr),
}

impl Tcp {
    fn one_address(self) -> SocketAddr {
        match self {
            Self::Localhost(port) => (Ipv4Addr::LOCALHOST, port).into(),
            Self::Address(address) => address,
        }
    }
}

/// `usual` is the port for the examples in errors.
fn parse_tcp(text: &str, usual: u16) -> Result<Tcp, FaultPhrase> {
    let not_an_address = || {
        FaultPhrase::Owned(format!(
            "does not start with an IP address; write for example 127.0.0.1:{usual}, [::1]:{usual} or localhost:{usual}"
        ))
    };
    let no_port = || FaultPhrase::Owned(format!("has no port; write for example {text}:{usual}"));
    if text.is_empty() {
        return Err("is empty; write for example 127.0.0.1:4040 or unix:/run/bellwether.sock".into());
    }
    if let Some((_, address)) = text.split_once("://") {
        return Err(format!("has a scheme, but a listen address has none; write {address}").into());
    }
    if text.parse::<IpAddr>().is_ok_and(|ip| ip.is_ipv4()) || text == "localhost" {
        return Err(no_port());
    }
    let (host, port) = text.rsplit_once(':').ok_or_else(not_an_address)?;
    if text.starts_with('[') && text.ends_with(']') {
        return Err(no_port());
    }
    let port: u16 = whole_number(port).ok_or("has no valid port; a port is a number from 0 to 65535")?;
    if host.is_empty() {
        return Ok(Tcp::Address((Ipv4Addr::UNSPECIFIED, port).into()));
    }
    if host == "localhost" {
        return Ok(Tcp::Localhost(port));
    }
    if let Some(inside) = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        let ip: Ipv6Addr = inside.parse().map_err(|_why| not_an_address())?;
        return Ok(Tcp::Address((ip, port).into()));
    }
    if host.contains(':') {
        return Err(format!("is an IPv6 address without brackets; write for example [::1]:{usual}").into());
    }
    let ip: Ipv4Addr = host.parse().map_err(|_why| not_an_address())?;
    Ok(Tcp::Address((ip, port).into()))
}

pub(super) fn loopbacks(port: u16) -> [HttpListen; 2] {
    [
        HttpListen::Tcp((Ipv4Addr::LOCALHOST, port).into()),
        HttpListen::TcpIfAvailable((Ipv6Addr::LOCALHOST, port).into()),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tcp(text: &str) -> HttpListen {
        HttpListen::Tcp(text.parse().expect("the test passes a valid address"))
    }

    #[test]
    fn every_form_of_an_address_is_understood() {
        assert_eq!(parse_http_item("127.0.0.1:4040"), Ok(vec![tcp("127.0.0.1:4040")]));
        assert_eq!(parse_http_item("[::1]:4040"), Ok(vec![tcp("[::1]:4040")]));
        assert_eq!(parse_http_item(":4040"), Ok(vec![tcp("0.0.0.0:4040")]));
        assert_eq!(parse_http_item("127.0.0.1:0"), Ok(vec![tcp("127.0.0.1:0")]));
        assert_eq!(parse_http_item("localhost:4040"), Ok(default_http()));
        assert_eq!(parse_http_item("unix:/run/b.sock"), Ok(vec![HttpListen::Unix("/run/b.sock".into())]));
        assert_eq!(parse_telemetry(":4041"), Ok(default_telemetry()));
        assert_eq!(parse_telemetry("localhost:9"), Ok("127.0.0.1:9".parse().expect("the address is valid")));
    }

    #[test]
    fn every_other_form_is_refused_for_its_reason() {
        for (text, why) in [
            ("http://localhost:4040", "write localhost:4040"),
            ("", "is empty"),
            ("127.0.0.1", "write for example 127.0.0.1:4040"),
            ("localhost", "write for example localhost:4040"),
            ("[::1]", "write for example [::1]:4040"),
            ("::1:4040", "without brackets"),
            ("127.0.0.1:70000", "no valid port"),
            ("127.0.0.1:+80", "no valid port"),
            ("127.0.0.1:", "no valid port"),
            ("web:4040", "does not start with an IP address"),
            ("4040", "does not start with an IP address"),
            ("[web]:4040", "does not start with an IP address"),
            ("unix:", "has no path"),
        ] {
            let fault = parse_http_item(text).expect_err(text);
            assert!(fault.contains(why), "{text}: {fault}");
        }
        let long = format!("unix:/{}", "x".repeat(107));
        assert!(parse_http_item(&long).is_err_and(|why| why.contains("108 bytes")));
        assert!(parse_telemetry("unix:/x").is_err_and(|why| why.contains("listens on TCP")));
    }

    #[test]
    fn only_loopback_addresses_count_as_loopback() {
        assert!(default_http().iter().all(HttpListen::is_loopback) && tcp("[::ffff:127.0.0.1]:1").is_loopback());
        assert!(!tcp("0.0.0.0:1").is_loopback() && !tcp("[::]:1").is_loopback() && !tcp("10.0.0.1:1").is_loopback());
        assert!(!HttpListen::Unix("/run/b.sock".into()).is_loopback());
    }

    #[test]
    fn addresses_collide_when_the_kernel_says_so() {
        for (one, two) in [
            ("127.0.0.1:1", "127.0.0.1:1"),
            ("0.0.0.0:1", "127.0.0.1:1"),
            ("127.0.0.1:1", "0.0.0.0:1"),
            ("[::]:1", "127.0.0.1:1"),
            ("[::]:1", "0.0.0.0:1"),
            ("[::]:1", "[::1]:1"),
            ("[::ffff:127.0.0.1]:1", "127.0.0.1:1"),
        ] {
            assert!(tcp(one).collides_with(&tcp(two)), "{one} {two}");
        }
        for (one, two) in [
            ("127.0.0.1:1", "127.0.0.1:2"),
            ("127.0.0.1:1", "127.0.0.2:1"),
            ("0.0.0.0:1", "[::1]:1"),
            ("127.0.0.1:0", "127.0.0.1:0"),
        ] {
            assert!(!tcp(one).collides_with(&tcp(two)), "{one} {two}");
        }
        let socket = HttpListen::Unix("/a".into());
        assert!(socket.collides_with(&socket.clone()));
        assert!(!socket.collides_with(&HttpListen::Unix("/b".into())));
        assert!(!socket.collides_with(&tcp("127.0.0.1:1")));
    }
}
