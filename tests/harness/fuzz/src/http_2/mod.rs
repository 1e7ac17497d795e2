//! The properties of HTTP/2. h2 reads each connection twice: as it was sent, and as the port passes it to h2.

mod frame;
mod judge;
mod port;
pub mod seeds;

use bellwether_proxy_framing::http_2::budget::EMPTY_FRAMES_MAX;
use bellwether_proxy_framing::http_2::heads::{Head, Packed, remove_own};
use hyper::{HeaderMap, Method, Request, Uri};

use self::frame::{Frame, PREFACE, frames};
use self::judge::{Event, Judge};
use self::port::pass;
use self::seeds::FROM_SERVER;
use crate::case::Case;
use crate::headers::without_own;

/// h2 is slow on long traffic, which only repeats itself.
const JUDGED_FRAMES_MAX: usize = 128;

pub fn check(case: &Case) -> usize {
    let preface = if case.has(FROM_SERVER) { &[] } else { PREFACE };
    let traffic = [preface, &case.bytes].concat();
    let passed = pass(case, &[&traffic], traffic.len() + 1);
    let split = pass(case, &case.reads(&traffic), 1 + usize::from(case.read_sizes[1]));
    assert_eq!(split, passed, "what h2 gets depends on the reads");
    let (sent, bytes) =
        (frames(&case.bytes).collect::<Vec<_>>(), passed.bytes.strip_prefix(preface).expect("h2 gets the preface"));
    let events = compare_streams(&sent, bytes, case.has(FROM_SERVER));
    check_dropped_frames(&sent, bytes, passed.is_cut);
    for (_, event) in &events {
        match event {
            Event::Request(method, uri, headers) => check_request(method, uri, headers),
            Event::Response(_, headers) => {
                let mut forwarded = headers.clone();
                remove_own(&mut forwarded);
                assert_eq!(forwarded, without_own(headers));
            }
            Event::End(Some(trailers)) => assert_eq!(Packed::of(trailers).to_map(), without_own(trailers)),
            Event::End(None) | Event::Data(_) | Event::Error(_) => {}
        }
    }
    events.iter().filter(|(_, event)| matches!(event, Event::End(_))).count()
}

/// Returns what the streams receive behind the port.
fn compare_streams(sent: &[Frame<'_>], passed: &[u8], is_from_server: bool) -> Vec<(u32, Event)> {
    let (mut direct, mut behind_port) = (Judge::new(is_from_server), Judge::new(is_from_server));
    frames(passed).take(JUDGED_FRAMES_MAX).for_each(|frame| behind_port.read(frame.bytes));
    for (number, frame) in sent.iter().enumerate() {
        let (events, is_expected) = (direct.events.len(), direct.expects_data_on(frame.stream));
        direct.read(frame.bytes);
        // The port also drops the empty frames that h2 would refuse, for their number or for their place.
        let is_forgiven = frame.has_no_effect() && (direct.has_ended || !is_expected);
        if is_forgiven || number == JUDGED_FRAMES_MAX {
            direct.events.truncate(events);
            behind_port.events.truncate(events);
            break;
        }
    }
    assert_eq!(direct.events, behind_port.events, "the streams have changed");
    behind_port.events
}

fn check_dropped_frames(sent: &[Frame<'_>], passed: &[u8], is_cut: bool) {
    let kept = sent.iter().filter(|frame| !frame.has_no_effect()).map(|frame| frame.bytes).collect::<Vec<_>>().concat();
    let mut empty_runs = sent.split(|frame| frame.length > 0).map(<[_]>::len);
    if is_cut {
        assert!(kept.starts_with(passed), "h2 gets other frames than were sent");
        assert!(empty_runs.sum::<usize>() > EMPTY_FRAMES_MAX as usize, "the port cuts a connection within its budget");
    } else {
        assert_eq!(kept, passed, "h2 gets other frames than were sent");
        assert!(empty_runs.all(|run| run <= EMPTY_FRAMES_MAX as usize), "the port takes a flood of empty frames");
    }
}

fn check_request(method: &Method, uri: &Uri, headers: &HeaderMap) {
    let (mut sent, ()) = Request::new(()).into_parts();
    (sent.method, sent.uri, sent.headers) = (method.clone(), uri.clone(), headers.clone());
    let Ok((head, relayed)) = Head::of(sent, "192.0.2.1") else { return };
    let (mut forwarded, mut expected) = (head.request(), without_own(headers));
    if relayed.is_none() {
        expected.remove("x-forwarded-for");
        let clients = forwarded.headers_mut().remove("x-forwarded-for");
        assert!(clients.is_some_and(|clients| clients.as_bytes().ends_with(b"192.0.2.1")));
    }
    assert_eq!((forwarded.method(), forwarded.headers()), (method, &expected));
    assert!(uri.path().is_empty() || (uri.path(), uri.query()) == (forwarded.uri().path(), forwarded.uri().query()));
    assert_eq!(head.question().uri().authority(), forwarded.uri().authority());
}
