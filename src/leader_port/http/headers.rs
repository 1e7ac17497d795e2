//! The headers that the port adds and removes, and what sidecars tell each other. No IO.
//!
//! A sidecar names the election and the term in `Bellwether-Election`, and the leader refuses what is not meant for it.
//! A body cannot be sent twice, and a new connection may lead to any server. So before either, a sidecar asks with a
//! request of its own. Sidecars of different versions must agree on all of this.

use hyper::header::{self, Entry, HeaderMap, HeaderName, HeaderValue};
use hyper::http::request::Parts;
use strum::{EnumString, IntoStaticStr};

/// The largest head of a client's request. nginx allows as much.
pub(super) const HEAD_BYTES_MAX: u32 = 32 * 1024;
/// hyper reads 100 without an allocation, and a sidecar adds up to four.
pub(super) const HEADERS_MAX: usize = 96;
/// What HTTP/2 counts for each header besides its name and value.
const HEADER_BYTES: usize = 32;

pub(super) const TERM: HeaderName = HeaderName::from_static("bellwether-term");
pub(super) const EPOCH: HeaderName = HeaderName::from_static("bellwether-epoch");
/// `<namespace>/<election>/<term>`
pub(super) const ELECTION: HeaderName = HeaderName::from_static("bellwether-election");
const STEP: HeaderName = HeaderName::from_static("bellwether-step");
const KEEP_ALIVE: HeaderName = HeaderName::from_static("keep-alive");
const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
/// The path of [`Step::Ask`]. It shows the owner of another server who has sent that request.
pub(super) const ASK_PATH: &str = "/.well-known/bellwether";

/// The values of `Bellwether-Step`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumString, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub(super) enum Step {
    /// A request: will the leader take the next one?
    Ask,
    /// The answer: it will.
    Accept,
    /// That next request.
    Accepted,
    /// This and the following are refusals. No application has seen the request.
    OtherElection,
    NotLeading,
    Handover,
    NoApplication,
    Full,
}

impl Step {
    pub(super) fn of(headers: &HeaderMap) -> Option<Self> {
        // A later version may have more reasons to refuse.
        headers.get(STEP).map(|step| step.to_str().ok().and_then(|step| step.parse().ok()).unwrap_or(Self::NotLeading))
    }

    pub(super) fn add_to(self, headers: &mut HeaderMap) {
        headers.insert(STEP, HeaderValue::from_static(self.into()));
    }
}

/// hyper's own limit is higher, so that the leader takes what a standby has taken and added to.
pub(super) fn is_too_large(head: &Parts) -> bool {
    let headers = head.headers.iter().map(|(name, value)| name.as_str().len() + value.len() + HEADER_BYTES);
    let bytes = headers.sum::<usize>() + head.uri.path_and_query().map_or(0, |target| target.as_str().len());
    bytes > HEAD_BYTES_MAX as usize || (head.version != hyper::Version::HTTP_2 && head.headers.len() > HEADERS_MAX)
}

pub(super) fn is_grpc(headers: &HeaderMap) -> bool {
    let rest = headers.get(header::CONTENT_TYPE).and_then(|kind| kind.as_bytes().strip_prefix(b"application/grpc"));
    // gRPC-Web has no trailers.
    rest.is_some_and(|rest| !rest.starts_with(b"-"))
}

/// The trailers of a call that was cut.
pub(super) fn grpc_unavailable() -> HeaderMap {
    let trailers = [("grpc-status", "14"), ("grpc-message", "the connection to the leader has ended")];
    trailers.into_iter().map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value))).collect()
}

/// Removes the headers of sidecars. CGI and WSGI read a `_` in a name like a `-`.
pub(super) fn remove_own(headers: &mut HeaderMap) {
    let is_own = |name: &&HeaderName| {
        let rest = name.as_str().strip_prefix("bellwether").and_then(|rest| rest.strip_prefix(['-', '_']));
        matches!(rest, Some("term" | "epoch" | "election" | "step"))
    };
    while let Some(name) = headers.keys().find(is_own).cloned() {
        headers.remove(name);
    }
}

/// Removes what concerns only one connection. With `is_upgrade` the offer or the switch of a protocol stays.
pub(super) fn remove_hop_by_hop(headers: &mut HeaderMap, is_upgrade: bool) {
    // These say where a message ends or goes, and hyper has obeyed them already.
    const KEPT: [HeaderName; 5] =
        [header::CONTENT_LENGTH, header::TRANSFER_ENCODING, header::HOST, header::TE, header::UPGRADE];
    if let Entry::Occupied(connection) = headers.entry(header::CONNECTION) {
        let named: Vec<_> = connection.remove_entry_mult().1.collect();
        let is_kept = |name: &str| KEPT.iter().any(|kept| name.eq_ignore_ascii_case(kept.as_str()));
        for name in named.iter().filter(|it| *it != "keep-alive").flat_map(words).filter(|name| !is_kept(name)) {
            headers.remove(name);
        }
    }
    headers.remove(KEEP_ALIVE);
    if headers.contains_key(header::TRANSFER_ENCODING) {
        headers.remove(header::CONTENT_LENGTH);
    }
    if is_upgrade {
        headers.insert(header::CONNECTION, HeaderValue::from_static("upgrade"));
    } else {
        headers.remove(header::UPGRADE);
    }
}

/// Whether a request offers another protocol. HTTP/2 does not count: its requests would pass without a term.
pub(super) fn offers_upgrade(headers: &HeaderMap) -> bool {
    let has_word =
        |name, wanted: &str| headers.get_all(name).iter().flat_map(words).any(|word| word.eq_ignore_ascii_case(wanted));
    headers.contains_key(header::UPGRADE)
        && has_word(header::CONNECTION, "upgrade")
        && !has_word(header::UPGRADE, "h2c")
}

fn words(value: &HeaderValue) -> impl Iterator<Item = &str> {
    value.to_str().unwrap_or_default().split(',').map(str::trim)
}

/// Appends the client to `X-Forwarded-For`. The result is one line, because many servers read only the first.
pub(super) fn add_client(headers: &mut HeaderMap, client: &HeaderValue) {
    let all = if headers.contains_key(FORWARDED_FOR) {
        let parts: Vec<_> = headers.get_all(FORWARDED_FOR).iter().chain([client]).map(HeaderValue::as_bytes).collect();
        HeaderValue::from_bytes(&parts.join(&b", "[..])).expect("its parts are valid")
    } else {
        client.clone()
    };
    headers.insert(FORWARDED_FOR, all);
}
