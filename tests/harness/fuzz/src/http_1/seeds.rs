//! The inputs and words from which the fuzzers of HTTP/1 start.

use crate::case::{long_seed, seed};

// These options describe the request to which a response belongs, and who sends that response.
pub const TO_HEAD: u8 = 1;
pub const TO_HTTP_10: u8 = 2;
pub const TO_UPGRADE: u8 = 4;
/// The response arrives before the upload has ended.
pub const EARLY: u8 = 8;
pub const FROM_SIDECAR: u8 = 16;

pub const WORDS: &[&[u8]] = &[
    b"\r\n",
    b"\n",
    b"\r\n ",
    b",",
    b";",
    b"\t",
    b"0\r\n\r\n",
    b"1\r\na\r\n",
    b"ffffffffffffffff",
    b"18446744073709551615",
    b"chunked",
    b"close",
    b"keep-alive",
    b"h2c",
    b"CONNECT",
    b"HTTP/1.0",
    b"Content-Length: 1\r\n",
    b"Transfer-Encoding: chunked\r\n",
    b"Connection: content-length, transfer-encoding\r\n",
    b"Expect: 100-continue\r\n",
    b"Bellwether_Term: 1\r\n",
];

pub fn requests() -> Vec<Vec<u8>> {
    let mut seeds = messages(0, b"POST /a?b HTTP/1.1\r\n");
    seeds.extend([
        seed(
            0,
            b"HEAD / HTTP/1.0\r\nConnection: keep-alive, a\r\nA: b\r\nX-Forwarded-For: c\r\n\r\nGET / HTTP/1.0\n\n",
        ),
        seed(0, b"GET / HTTP/1.1\r\nHost: web\r\nConnection: upgrade\r\nUpgrade: websocket\r\nTE: trailers\r\n\r\n"),
        seed(0, b"OPTIONS * HTTP/1.1\r\nBellwether-Election: a/b/1\r\nBellwether-Step: ask\r\n\r\n"),
    ]);
    seeds
}

pub fn responses() -> Vec<Vec<u8>> {
    let mut seeds = [0, TO_HTTP_10].map(|options| messages(options, b"HTTP/1.1 200 OK\r\n")).concat();
    seeds.extend([
        seed(0, b"HTTP/1.0 200 OK\r\nA : b\r\n c\r\n\r\nuntil the end"),
        seed(0, b"HTTP/1.1 103 Hints\r\nLink: a\r\n\r\nHTTP/1.1 304 Same\r\nContent-Length: 5\r\n\r\n"),
        seed(TO_HEAD | EARLY, b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"),
        seed(TO_UPGRADE, b"HTTP/1.1 101 Switching\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\ntunnel"),
        seed(FROM_SIDECAR, b"HTTP/1.1 204 No Content\r\nBellwether-Step: accept\r\n\r\n"),
    ]);
    seeds
}

/// Returns each kind of body twice on a connection, and a message beyond each limit.
fn messages(options: u8, first_line: &[u8]) -> Vec<Vec<u8>> {
    let twice = |rest: &[u8]| seed(options, &[first_line, rest].concat().repeat(2));
    let long = |before: &[u8], repeated: &[u8], times| {
        long_seed(options, &[first_line, before].concat(), repeated, times, b"\r\n\r\n")
    };
    vec![
        twice(b"Content-Length: 5\r\nA: b\r\n\r\nhello"),
        twice(b"Content-Length: 1, 1\r\ncontent-length: 1\r\n\r\na"),
        twice(b"Transfer-Encoding: gzip, chunked\r\n\r\n2;a=b\r\nhi\r\n0\r\nA: b\r\nBellwether-Term: 1\r\n\r\n"),
        twice(b"Content-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n00A \r\n0123456789\r\n0\r\n\r\n"),
        twice(b"Transfer-Encoding: \xff, chunked\r\n\r\n0\r\n\r\n"),
        long(b"A: ", b"bb", 34_000),
        long(b"A: b", b"\r\nA: b", 1000),
        long(b"Transfer-Encoding: chunked\r\n\r\n0;", b"a", 40_000),
        long(b"Transfer-Encoding: chunked\r\n\r\n0\r\nA: ", b"b", 40_000),
    ]
}
