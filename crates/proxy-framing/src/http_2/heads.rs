//! The heads and trailers of HTTP/2 on their way through the port.

use http::header::{self, HeaderMap, HeaderName, HeaderValue};
use http::request::Parts;
use http::{Method, Request, Response, Uri};

use crate::headers::{
    ASK_PATH, ELECTION, FORWARDED_FOR, HEAD_BYTES_MAX, HTTP_2_HEADERS_MAX, RELAYED_HEAD_BYTES_MAX, Relayed, STEP, Step,
    is_own, size, write_forwarded_for,
};
use crate::own::{Flaw, Own};

/// The most that a header can take from the table of its connection, and not from its own frames.
const HPACK_TABLE_BYTES: u32 = 4096;

/// The limit that h2 gets for heads and trailers of which the port takes `limit` bytes.
///
/// h2 drops the trailers beyond its own limit without an error. With this one, that shows: either more than `limit`
/// bytes are left, or one trailer has twice as many. Compression saves 3 of 8 bytes at most, so its frames are then
/// [`surely_too_large`].
pub const fn limit_for_h2(limit: u32) -> u32 {
    3 * limit + HPACK_TABLE_BYTES
}

/// Whether frames of this size have more than `limit` bytes of headers.
pub const fn surely_too_large(frame_bytes: usize, limit: u32) -> bool {
    frame_bytes > limit as usize / 4 * 5
}

/// Returns the size with which these headers count for a limit.
pub fn size_of_map(headers: &HeaderMap) -> usize {
    size(headers.iter().map(|(name, value)| name.as_str().len() + value.len()))
}

/// What stands for a head or trailers that are over the port's limit.
pub fn too_large() -> h2::Error {
    h2::Reason::INTERNAL_ERROR.into()
}

/// Whether it is [`too_large`]. Each error of h2 itself has one of these kinds.
pub fn is_too_large(error: &h2::Error) -> bool {
    !error.is_reset() && !error.is_go_away() && !error.is_io() && error.reason().is_some()
}

/// The head of a request, fit for any next hop.
pub struct Head {
    /// The method decides whether the request may be repeated.
    pub method: Method,
    uri: Uri,
    host: Option<HeaderValue>,
    headers: Packed,
    /// `Content-Length`
    pub length: Option<usize>,
}

impl Head {
    /// Converts a head that h2 has decoded. `client` is the address for `X-Forwarded-For`.
    ///
    /// # Errors
    /// If the port must refuse the request.
    pub fn of(head: Parts, client: &str) -> Result<(Self, Option<Relayed>), Flaw> {
        let Parts { method, mut uri, mut headers, .. } = head;
        let relayed = headers.get(ELECTION).map(|election| election.as_bytes().to_vec());
        let relayed = relayed.map(|election| Relayed { election, steps: steps_of(&headers).collect() });
        let target = uri.path_and_query().map_or("/", |target| target.as_str());
        let limit = if relayed.is_some() { RELAYED_HEAD_BYTES_MAX } else { HEAD_BYTES_MAX };
        if target.len() + size_of_map(&headers) > limit as usize
            || (relayed.is_none() && headers.len() > HTTP_2_HEADERS_MAX)
        {
            return Err(Flaw::LargeHead);
        }
        if method == Method::CONNECT {
            return Err(Flaw::Connect);
        }
        // HAProxy sends `host` in place of the authority, and nginx refuses a request that has both.
        let host = headers.get(header::HOST).cloned();
        if uri.authority().is_none() && host.is_none() {
            let whole = Uri::builder().scheme("http").authority("localhost").path_and_query(target).build();
            uri = whole.map_err(|_| Flaw::Malformed)?;
        }
        if relayed.is_none() {
            let mut all = Vec::new();
            write_forwarded_for(headers.get_all(FORWARDED_FOR).iter().map(HeaderValue::as_bytes), client, &mut all);
            headers.insert(FORWARDED_FOR, HeaderValue::try_from(all).expect("its parts are valid"));
        }
        let length = headers.get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
        Ok((Self { method, uri, host, headers: Packed::of(&headers), length }, relayed))
    }

    /// Builds the request for one attempt to forward it.
    pub fn request(&self) -> Request<()> {
        let mut request = Request::new(());
        (*request.method_mut(), *request.uri_mut()) = (self.method.clone(), self.uri.clone());
        *request.headers_mut() = self.headers.to_map();
        request
    }

    /// The request for [`Step::Ask`]. It has the request's host, by which the proxy of a service mesh routes.
    pub fn question(&self) -> Request<()> {
        let mut uri = self.uri.clone().into_parts();
        uri.path_and_query = Some(ASK_PATH.try_into().expect("the path is valid"));
        let mut question = Request::new(());
        *question.method_mut() = Method::OPTIONS;
        *question.uri_mut() = Uri::from_parts(uri).unwrap_or_else(|_| self.uri.clone());
        question.headers_mut().extend(self.host.clone().map(|host| (header::HOST, host)));
        question
    }
}

/// Builds the head of a response of the port itself.
pub fn own(own: Own) -> Response<()> {
    let mut answer = Response::new(());
    *answer.status_mut() = own.status();
    answer.headers_mut().extend(from_static(own.headers()));
    answer
}

/// Headers or trailers that wait, without the port's own. A `HeaderMap` takes a hundred bytes more for each.
pub struct Packed(Vec<u8>);

impl Packed {
    /// Joins the names and values with line feeds, which neither can contain.
    pub fn of(headers: &HeaderMap) -> Self {
        let passed = headers.iter().filter(|(name, _)| !is_own(name.as_str().as_bytes()));
        let parts: Vec<_> = passed.flat_map(|(name, value)| [name.as_str().as_bytes(), value.as_bytes()]).collect();
        Self(parts.join(&b'\n'))
    }

    /// Restores the headers for sending.
    pub fn to_map(&self) -> HeaderMap {
        let mut parts = self.0.split(|byte| *byte == b'\n');
        let valid = "it was part of a map";
        std::iter::from_fn(|| parts.next().zip(parts.next()))
            .map(|(name, value)| {
                (HeaderName::from_lowercase(name).expect(valid), HeaderValue::from_bytes(value).expect(valid))
            })
            .collect()
    }
}

/// Returns the values of [`STEP`].
pub fn steps_of(headers: &HeaderMap) -> impl Iterator<Item = Step> {
    headers.get_all(STEP).iter().map(|step| Step::of(step.as_bytes()))
}

/// Removes the headers that only sidecars may send.
pub fn remove_own(headers: &mut HeaderMap) {
    while let Some(name) = headers.keys().find(|name| is_own(name.as_str().as_bytes())).cloned() {
        headers.remove(name);
    }
}

/// Whether the message belongs to a gRPC call, whose status is in the trailers.
pub fn is_grpc(headers: &HeaderMap) -> bool {
    let rest = headers.get(header::CONTENT_TYPE).and_then(|kind| kind.as_bytes().strip_prefix(b"application/grpc"));
    // gRPC-Web has no trailers.
    rest.is_some_and(|rest| !rest.starts_with(b"-"))
}

/// The trailers of a call that was cut.
pub fn grpc_unavailable() -> HeaderMap {
    from_static([("grpc-status", "14"), ("grpc-message", "the connection to the leader has ended")]).collect()
}

fn from_static(
    headers: impl IntoIterator<Item = (&'static str, &'static str)>,
) -> impl Iterator<Item = (HeaderName, HeaderValue)> {
    headers.into_iter().map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value)))
}
