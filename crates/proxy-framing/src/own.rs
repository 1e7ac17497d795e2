//! The responses that the port makes itself, and the reasons for which it refuses a request.

use http::StatusCode;

use crate::headers::{STEP, Step};

/// An answer of the port. Its text goes to any client, so only the log names the cause.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Own {
    /// The request has a [`Flaw`].
    Refused(StatusCode),
    /// No application has seen the request.
    Unavailable,
    /// The request was forwarded, but got no response.
    Unanswered,
    /// The response is meant for another sidecar.
    Step(Step),
}

impl Own {
    pub(crate) const fn status(self) -> StatusCode {
        match self {
            Self::Refused(status) => status,
            Self::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            Self::Unanswered => StatusCode::BAD_GATEWAY,
            Self::Step(Step::Accept) => StatusCode::NO_CONTENT,
            // The proxy of a service mesh would send a request again by itself after 503.
            Self::Step(_) => StatusCode::MISDIRECTED_REQUEST,
        }
    }

    pub(crate) fn headers(self) -> impl Iterator<Item = (&'static str, &'static str)> {
        let plain = Some(("content-type", "text/plain"));
        let headers = match self {
            Self::Refused(_) | Self::Unanswered => [plain, None],
            Self::Unavailable => [plain, Some(("retry-after", "1"))],
            Self::Step(step) => [Some((STEP, step.into())), None],
        };
        headers.into_iter().flatten()
    }

    /// Returns the body of the response.
    pub const fn text(self) -> &'static str {
        match self {
            Self::Refused(_) => "The leader port does not take this request.\n",
            Self::Unavailable => "The request was not passed on to the leader. It can be sent again.\n",
            Self::Unanswered => {
                "The request was passed on to the leader, but got no answer. It may have had an effect.\n"
            }
            Self::Step(_) => "",
        }
    }
}

/// What is wrong with a client's request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// The head is not valid HTTP, or leaves the end of the body in doubt.
    Malformed,
    /// The head or the trailers have too many bytes or headers.
    LargeHead,
    /// The head has not arrived in time.
    SlowHead,
    /// The body has ended early, or has an invalid chunk.
    BrokenBody,
    /// The method is `CONNECT`.
    Connect,
}
