//! Moves a body of HTTP/1 from one socket to the other, one chunk at a time.

use std::task::{Context, Poll, ready};

use bellwether_proxy_framing::http_1::body::{Body, Broken};

use crate::http::kept::Kept;
use crate::http::wire::Wire;

/// Why a body has not arrived.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stop {
    /// It is not valid.
    Broken,
    /// Its sender has ended in order.
    Closed,
    CannotRead,
    CannotWrite,
}

impl From<Broken> for Stop {
    fn from(Broken: Broken) -> Self {
        Self::Broken
    }
}

/// Moves what `from` has read already.
pub(super) fn convert(body: &mut Body, from: &mut Wire, to: &mut Wire, kept: &mut Kept) -> Result<(), Broken> {
    if !body.has_ended() && !from.input.is_empty() {
        let output = to.output.back();
        let (start, used) = (output.len(), body.convert(&from.input, output)?);
        kept.add(&output[start..]);
        from.input.consume(used);
    }
    Ok(())
}

/// Completes when the kernel has all of the body, and all that `to` had to send before it.
pub(super) fn poll_pass(
    context: &mut Context<'_>,
    body: &mut Body,
    from: &mut Wire,
    to: &mut Wire,
    kept: &mut Kept,
) -> Poll<Result<(), Stop>> {
    loop {
        convert(body, from, to, kept)?;
        ready!(to.poll_flush(context)).map_err(|_| Stop::CannotWrite)?;
        if body.has_ended() {
            return Poll::Ready(Ok(()));
        }
        if ready!(from.poll_fill(context)).map_err(|_| Stop::CannotRead)? == 0 {
            body.end(to.output.back()).map_err(|Broken| Stop::Closed)?;
        }
    }
}
