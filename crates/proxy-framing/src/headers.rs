//! The headers that the port adds and removes, and what sidecars tell each other.
//!
//! A sidecar names the election and the term in `Bellwether-Election`, and the leader refuses what is not meant for it.
//! A large body cannot be sent twice, and a new connection may lead to any server. So before either, a sidecar asks with a
//! request of its own. Sidecars of different versions must agree on all of this.

use strum::{EnumString, IntoStaticStr};

/// The largest head of a client's request. nginx allows as much.
pub const HEAD_BYTES_MAX: u32 = 32 * 1024;
/// The largest head of a request from a standby, which has added its own headers.
pub const RELAYED_HEAD_BYTES_MAX: u32 = HEAD_BYTES_MAX + 2048;
/// The most headers in an HTTP/1 request. A standby adds its own, and a leader of 0.6.0 reads 104.
pub const HEADERS_MAX: usize = 96;
/// The most headers in an HTTP/2 head or its trailers. A browser sends each of up to 180 cookies by itself. h2 needs so
/// much memory for each header that more would not fit.
pub const HTTP_2_HEADERS_MAX: usize = 256;
/// The largest head of a response. Each open request may hold one in memory.
pub const ANSWER_HEAD_BYTES_MAX: u32 = 64 * 1024;
/// The most headers in an HTTP/1 response. Common clients read fewer.
pub const ANSWER_HEADERS_MAX: usize = 1000;
/// What HTTP/2 counts for each header besides its name and value.
const HEADER_BYTES: usize = 32;

/// This header gives the application the leader's fencing token.
pub const TERM: &str = "bellwether-term";
/// This header gives the application the epoch of that token.
pub const EPOCH: &str = "bellwether-epoch";
/// A standby names the leader that it expects in this header, as `<namespace>/<election>/<term>`.
pub const ELECTION: &str = "bellwether-election";
/// This header carries a [`Step`] between sidecars.
pub const STEP: &str = "bellwether-step";
pub(crate) const FORWARDED_FOR: &str = "x-forwarded-for";
/// The path of [`Step::Ask`]. It shows the owner of another server who has sent that request.
pub(crate) const ASK_PATH: &str = "/.well-known/bellwether";

/// The values of `Bellwether-Step`. A request may have two.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumString, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Step {
    /// A request: will the leader take the next one?
    Ask,
    /// The answer: it will.
    Accept,
    /// That next request.
    Accepted,
    /// An answer: the request has met a connection that the application was closing, and may be repeated. Only a
    /// request with this step gets it, because only its sender is known to limit the repeats.
    Again,
    /// An answer: the application has reset the stream with `REFUSED_STREAM`, which the client must get. That code
    /// itself could also be from a proxy between the sidecars.
    StreamRefused,
    /// The sidecar belongs to another election. After this refusal and those below, no application has seen the
    /// request.
    OtherElection,
    /// The sidecar does not lead in the term that the request names.
    NotLeading,
    /// The leader is stepping down.
    Handover,
    /// The leader cannot connect to its application.
    NoApplication,
    /// The leader has reached its limit of connections.
    Full,
}

impl Step {
    pub(crate) fn of(value: &[u8]) -> Self {
        // A later version may have more reasons to refuse.
        str::from_utf8(value).ok().and_then(|step| step.parse().ok()).unwrap_or(Self::NotLeading)
    }
}

/// What another sidecar says about its request.
#[derive(Debug)]
pub struct Relayed {
    /// The value of [`ELECTION`].
    pub election: Vec<u8>,
    /// The values of [`STEP`].
    pub steps: Vec<Step>,
}

/// Whether only sidecars may send this header. CGI and WSGI read a `_` in a name like a `-`.
pub(crate) fn is_own(name: &[u8]) -> bool {
    const PREFIX: &[u8] = b"bellwether";
    let Some((prefix, [b'-' | b'_', rest @ ..])) = name.split_at_checked(PREFIX.len()) else { return false };
    prefix.eq_ignore_ascii_case(PREFIX)
        && ["term", "epoch", "election", "step"].iter().any(|own| rest.eq_ignore_ascii_case(own.as_bytes()))
}

/// The size that counts for a limit. `headers` has the length of each name with its value.
pub(crate) fn size(headers: impl Iterator<Item = usize>) -> usize {
    headers.map(|length| length + HEADER_BYTES).sum()
}

/// Writes the value of `X-Forwarded-For`. It is one line, because many servers read only the first.
pub(crate) fn write_forwarded_for<'a>(earlier: impl Iterator<Item = &'a [u8]>, client: &str, into: &mut Vec<u8>) {
    for value in earlier {
        into.extend_from_slice(value);
        into.extend_from_slice(b", ");
    }
    into.extend_from_slice(client.as_bytes());
}
