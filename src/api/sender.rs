//! Which clients may make this sidecar resign, be an owner, or take a lock or a run of a job.
//!
//! Any web page can make a browser on this machine send requests to loopback. It can use the loopback address
//! (cross-site request forgery), or a name of its own that resolves to that address (DNS rebinding). The headers reveal
//! such a request: its `Origin` is that of the page, its `Host` is that name, or it has [a browser's](browser) headers.
//!
//! A reverse proxy on this machine connects from loopback too, for clients anywhere. Only its headers can reveal that.

use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, Uri, header};

use super::browser;
use super::listener::Peer;
use super::query::truncated;
use super::refusal::Refusal;
use super::shared::Shared;

/// The headers that proxies add to a request, besides those that begin with `x-forwarded-`.
const PROXY_HEADERS: [&str; 7] =
    ["forwarded", "via", "x-real-ip", "x-client-ip", "true-client-ip", "cf-connecting-ip", "x-envoy-external-address"];

/// A client that may do this.
pub(super) struct Allowed;

impl FromRequestParts<Arc<Shared>> for Allowed {
    type Rejection = Refusal;

    fn from_request_parts(parts: &mut Parts, shared: &Arc<Shared>) -> impl Future<Output = Result<Self, Refusal>> {
        let peer = *parts.extensions.get::<Peer>().expect("every connection has one");
        std::future::ready(
            check_sender(peer, &parts.uri, &parts.headers, shared.info.allow_remote_resign).map(|()| Self),
        )
    }
}

/// Refuses a client that may not do this. `allow_remote` is `--allow-remote-resign`.
pub(super) fn check_sender(peer: Peer, uri: &Uri, headers: &HeaderMap, allow_remote: bool) -> Result<(), Refusal> {
    let forbidden = |error: &str| Err(Refusal::new(StatusCode::FORBIDDEN, error));
    if !peer.is_local() && !allow_remote {
        return forbidden(
            "only clients on loopback or the unix socket may do this; --allow-remote-resign allows others",
        );
    }
    let proxy_header = proxy_header(headers);
    if let Some(name) = proxy_header.filter(|_| !allow_remote) {
        return forbidden(&format!(
            "the header {} shows that a proxy has forwarded this request; send it directly from this machine, or allow \
             other machines with --allow-remote-resign",
            truncated(name)
        ));
    }
    // Clients on other machines use names for this sidecar that it does not know. So their `Host` is not checked.
    if peer.is_local() && proxy_header.is_none() && !is_host_local(peer, uri, headers) {
        return forbidden("the Host of the request is not localhost, 127.0.0.1 or [::1]");
    }
    let host = headers.get(header::HOST);
    if !headers.get_all(header::ORIGIN).iter().all(|origin| is_same_local_origin(origin, host)) {
        return forbidden("the Origin of the request is a web page that this sidecar did not serve");
    }
    browser::sign_of_a_page(headers).map_or(Ok(()), |name| {
        forbidden(&format!(
            "the header {name} shows that a browser has sent this request, and any web page could cause that; send it \
             from the application, or with curl"
        ))
    })
}

/// For the reads that take a place to wait or a call to the store. An application may pass them on for its own pages.
pub(super) fn refuse_other_sites(headers: &HeaderMap) -> Result<(), Refusal> {
    if browser::is_of_another_site(headers) && proxy_header(headers).is_none() {
        let why = "the header Sec-Fetch-Site shows that a web page of another site has sent this request; open the \
                   address yourself, or use curl";
        return Err(Refusal::new(StatusCode::FORBIDDEN, why));
    }
    Ok(())
}

fn proxy_header(headers: &HeaderMap) -> Option<&str> {
    let is_of_a_proxy = |name: &&str| name.starts_with("x-forwarded-") || PROXY_HEADERS.contains(name);
    headers.keys().map(HeaderName::as_str).find(is_of_a_proxy)
}

fn is_host_local(peer: Peer, uri: &Uri, headers: &HeaderMap) -> bool {
    let mut hosts = headers.get_all(header::HOST).iter();
    let host_is_local = match (hosts.next(), hosts.next()) {
        (None, _) => peer == Peer::Unix,
        (Some(host), None) => host.to_str().is_ok_and(|host| host.parse().is_ok_and(|host| is_local(&host))),
        (Some(_), Some(_)) => false,
    };
    host_is_local && uri.authority().is_none_or(is_local)
}

/// Whether the page was loaded from the address in `host`, and that address is local. `null`, which sandboxed pages
/// send, is not.
fn is_same_local_origin(origin: &HeaderValue, host: Option<&HeaderValue>) -> bool {
    let (Ok(origin), Some(Ok(host))) = (origin.to_str(), host.map(HeaderValue::to_str)) else { return false };
    let authority = origin.strip_prefix("http://").or_else(|| origin.strip_prefix("https://"));
    authority.is_some_and(|authority| {
        authority.eq_ignore_ascii_case(host) && authority.parse().is_ok_and(|authority| is_local(&authority))
    })
}

/// Whether the host is `localhost` or a loopback address. The port does not matter.
fn is_local(authority: &Authority) -> bool {
    if authority.as_str().contains('@') {
        return false;
    }
    let host = authority.host();
    let address = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    host.eq_ignore_ascii_case("localhost") || address.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_accepted(peer: &str, headers: &[(&'static str, &'static str)], allow_remote: bool) -> bool {
        let peer = Peer::Tcp(peer.parse().expect("the test passes a valid address"));
        let headers =
            headers.iter().map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value)));
        check_sender(peer, &Uri::from_static("/resign"), &headers.collect(), allow_remote).is_ok()
    }

    #[test]
    fn only_this_machine_may_ask_unless_allowed() {
        let (local, named) = ([("host", "localhost:4040")], [("host", "web-1.web:4040")]);
        for near in ["127.0.0.1:50000", "[::1]:50000", "[::ffff:127.0.0.1]:50000"] {
            assert!(is_accepted(near, &local, false), "{near}");
            assert!(
                !is_accepted(near, &named, true),
                "{near}: a web page could make a local browser send this request"
            );
        }
        for far in ["10.0.0.7:50000", "[fd00::7]:50000", "[::ffff:10.0.0.7]:50000"] {
            assert!(!is_accepted(far, &local, false), "{far}");
            assert!(is_accepted(far, &named, true), "{far}");
            assert!(
                !is_accepted(far, &[("host", "web-1.web:4040"), ("origin", "http://web-1.web:4040")], true),
                "{far}"
            );
        }
    }

    #[test]
    fn a_browser_on_another_machine_is_refused_although_it_sends_no_sec_fetch_site() {
        let firefox = ("user-agent", "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0");
        assert!(!is_accepted("10.0.0.7:50000", &[("host", "10.0.0.8:4040"), firefox, ("accept-language", "*")], true));
    }

    #[test]
    fn a_forwarded_request_counts_as_one_from_another_machine() {
        let (proxy, forwarded) = ("127.0.0.1:50000", ("x-forwarded-for", "192.0.2.7"));
        for host in [("host", "localhost:4040"), ("host", "web.example")] {
            assert!(!is_accepted(proxy, &[host, forwarded], false));
            assert!(is_accepted(proxy, &[host, forwarded], true));
            assert!(!is_accepted(proxy, &[host, forwarded, ("origin", "http://web.example")], true));
        }
    }

    #[test]
    fn only_names_of_this_machine_are_local() {
        for local in ["localhost", "LocalHost:4040", "127.0.0.1:1", "[::1]:4040", "[::1]"] {
            assert!(local.parse().is_ok_and(|it| is_local(&it)), "{local}");
        }
        for foreign in
            ["localhost.evil.example", "evil.example:4040", "10.0.0.1", "[fe80::1]", "localhost@evil.example"]
        {
            assert!(!foreign.parse().is_ok_and(|it| is_local(&it)), "{foreign}");
        }
    }

    #[test]
    fn only_the_same_local_origin_passes() {
        let passes = |origin: &'static str, host: &'static str| {
            is_same_local_origin(&HeaderValue::from_static(origin), Some(&HeaderValue::from_static(host)))
        };
        assert!(passes("http://localhost:4040", "localhost:4040"));
        assert!(!passes("http://localhost:3000", "localhost:4040"), "another server on this machine");
        assert!(!passes("http://evil.example", "evil.example"), "a foreign name may resolve to this machine");
        assert!(!passes("https://evil.example", "localhost:4040"));
        assert!(!passes("http://localhost.evil.example", "localhost:4040"));
        assert!(!passes("null", "localhost:4040"));
        assert!(!is_same_local_origin(&HeaderValue::from_static("http://localhost:4040"), None));
    }
}
