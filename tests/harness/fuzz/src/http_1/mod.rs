//! The properties of HTTP/1. hyper reads each message twice: as it was sent to the port, and as the port forwards it.
//!
//! The port may refuse a message that hyper accepts. It may also accept a message that hyper refuses, such as one with
//! `Content-Length: 5, 5`, but must then forward it in a form that hyper accepts.

mod judge;
mod port;
pub mod seeds;

use bellwether_proxy_framing::http_1::request::{Early, Method, Terms};

use self::judge::{Message, Then, Verdict};
use self::port::{Outcome, Port};
use self::seeds::{EARLY, FROM_SIDECAR, TO_HEAD, TO_HTTP_10, TO_UPGRADE};
use crate::case::Case;
use crate::headers::{end_to_end, without_own};

/// The port keeps no state between messages, so more of them on a connection would only take time.
const MESSAGES_MAX: usize = 4;
/// The headers that the port adds to a message fit into this.
const ADDED_BYTES_MAX: usize = 256;

pub fn check_requests(case: &Case) -> usize {
    check(case, None)
}

pub fn check_responses(case: &Case) -> usize {
    let terms = Terms {
        method: if case.has(TO_HEAD) { Method::Head } else { Method::Get },
        is_http_10: case.has(TO_HTTP_10),
        offers_upgrade: case.has(TO_UPGRADE) && !case.has(TO_HTTP_10),
        is_last: case.has(EARLY),
        early: case.has(EARLY).then_some(if case.has(FROM_SIDECAR) { Early::ForClient } else { Early::ForSidecar }),
    };
    check(case, Some(terms))
}

/// With `terms` the messages are responses, and without they are requests.
fn check(case: &Case, terms: Option<Terms>) -> usize {
    let forward = |port: &mut Port<'_>| {
        port.output.clear();
        match terms {
            Some(terms) => port.forward_response(terms, case.has(FROM_SIDECAR)),
            None => port.forward_request(),
        }
    };
    let judge = |bytes: &[u8], then, is_lenient| match terms.map(|terms| terms.method) {
        Some(Method::Head) => judge::response(bytes, then, &hyper::Method::HEAD, is_lenient),
        Some(_) => judge::response(bytes, then, &hyper::Method::GET, is_lenient),
        None => judge::request(bytes, then),
    };
    let (one_read, reads) = ([&case.bytes[..]], case.reads(&case.bytes));
    let (mut whole, mut split, mut compared) = (Port::new(&one_read), Port::new(&reads), 0);
    for _ in 0..MESSAGES_MAX {
        let input = &case.bytes[whole.consumed..];
        let outcome = forward(&mut whole);
        assert_eq!(forward(&mut split), outcome, "the outcome depends on the reads");
        assert!(whole.output.len() <= 2 * input.len() + ADDED_BYTES_MAX, "the port inflates the message");
        // The port resets the connection after a broken message, which its receiver cannot take for an orderly end.
        let then =
            if matches!(outcome, Outcome::Forwarded { closes: true, .. }) { Then::Closes } else { Then::StaysOpen };
        let (sent, forwarded) = (judge(input, Then::Closes, true), judge(&whole.output, then, false));
        // A body that ends with its connection gets one chunk for each read, so the bytes may differ.
        if split.output != whole.output {
            assert_eq!(judge(&split.output, then, false), forwarded, "the message depends on the reads");
        }
        let Outcome::Forwarded { reads_on, .. } = outcome else {
            assert!(forwarded.is_err(), "a part of a message looks whole: {forwarded:?}");
            assert!(outcome == Outcome::Refused || sent.is_err(), "the port waits beyond the end of {sent:?}");
            break;
        };
        assert_eq!(split.consumed, whole.consumed, "the end of the message depends on the reads");
        let forwarded = readable(forwarded);
        if let Ok(sent) = sent {
            let forwarded = forwarded.expect("a valid target stays valid");
            assert_eq!(case.bytes.len() - whole.consumed, sent.unread, "hyper finds another end of {sent:?}");
            assert_same(&sent, &forwarded, terms.is_none_or(|terms| !terms.is_http_10));
            compared += 1;
        }
        if !reads_on {
            break;
        }
    }
    compared
}

/// Asserts that the port has forwarded exactly one message.
fn readable(forwarded: Verdict) -> Option<Message> {
    // The port leaves it to the application which targets are valid.
    if forwarded.as_ref().is_err_and(|error| error.contains("Parse(Uri)")) {
        return None;
    }
    let message = forwarded.expect("hyper reads what the port forwards");
    assert_eq!(message.unread, 0, "the port forwards bytes after the end of {message:?}");
    for headers in [&message.headers, &message.trailers] {
        assert_eq!(*headers, without_own(headers), "a header of the sidecars has passed");
    }
    Some(message)
}

fn assert_same(sent: &Message, forwarded: &Message, keeps_trailers: bool) {
    assert_eq!((&sent.subject, &sent.body), (&forwarded.subject, &forwarded.body), "the message has changed");
    assert_eq!(end_to_end(&sent.headers, &sent.headers), end_to_end(&forwarded.headers, &sent.headers));
    if keeps_trailers {
        assert_eq!(without_own(&sent.trailers), forwarded.trailers);
    }
}
