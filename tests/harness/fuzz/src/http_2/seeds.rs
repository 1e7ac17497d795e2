//! The inputs and words from which the fuzzer of HTTP/2 starts.

use super::frame::{CONTINUATION, DATA, END_HEADERS, END_STREAM, HEADERS, PADDED};
use crate::case::{long_seed, seed};

// These options describe the peer that sends the frames.
pub const FROM_SERVER: u8 = 1;
pub const NEVER_READS: u8 = 2;

const EMPTY_DATA: &[u8] = b"\0\0\0\0\0\0\0\0\x01";
const RST_STREAM: &[u8] = b"\0\0\x04\x03\0\0\0\0\x01\0\0\0\x08";
const SETTINGS: &[u8] = b"\0\0\0\x04\0\0\0\0\0";
const PING: &[u8] = b"\0\0\x08\x06\0\0\0\0\0--------";
const GOAWAY: &[u8] = b"\0\0\x08\x07\0\0\0\0\0\0\0\0\x01\0\0\0\0";
const WINDOW_UPDATE: &[u8] = b"\0\0\x04\x08\0\0\0\0\x01\0\0\0\x01";

pub const WORDS: &[&[u8]] = &[EMPTY_DATA, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE];

// These headers are encoded with HPACK.
const POST: &[u8] = b"\x83\x86\x84\x01\x03web";
const CONNECT: &[u8] = b"\x02\x07CONNECT\x01\x03web";
const STATUS_200: &[u8] = b"\x88";
const ORDINARY: &[u8] = b"\0\x0econtent-length\x012\0\x0fx-forwarded-for\x01a\0\x04host\x01b";
const OWN: &[u8] = b"\0\x13bellwether-election\x01a\0\x0fbellwether-step\x03ask";

fn frame(kind: u8, flags: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
    let length = u8::try_from(payload.len()).expect("the payload is short");
    [&[0, 0, length, kind, flags, 0, 0, 0, stream], payload].concat()
}

pub fn connections() -> Vec<Vec<u8>> {
    // The second frame has 512 bytes, each of which names a whole header in HPACK's static table.
    let large_head = [frame(HEADERS, 0, 1, POST), vec![0, 2, 0, CONTINUATION, END_HEADERS, 0, 0, 0, 1]].concat();
    let mut seeds =
        vec![seed(0, &frame(HEADERS, END_HEADERS, 1, CONNECT)), long_seed(0, &large_head, b"\x90", 512, b"")];
    for (options, head) in [(0, POST), (FROM_SERVER, STATUS_200)] {
        let start = [SETTINGS, &frame(HEADERS, END_HEADERS, 1, head)].concat();
        let end = frame(DATA, END_STREAM, 1, b"");
        let with_trailers = [
            frame(HEADERS, 0, 3, head),
            frame(CONTINUATION, END_HEADERS, 3, ORDINARY),
            frame(DATA, PADDED, 3, b"\x01hi\0"),
            frame(HEADERS, END_HEADERS | END_STREAM, 3, &[OWN, b"\0\x01a\0"].concat()),
        ];
        seeds.extend([
            seed(options, &[&start, EMPTY_DATA, &frame(DATA, 0, 1, b"hi"), PING, WINDOW_UPDATE, &end, GOAWAY].concat()),
            seed(options, &[&start, &with_trailers.concat(), RST_STREAM].concat()),
            seed(options, &frame(HEADERS, END_HEADERS | END_STREAM, 1, &[head, OWN].concat())),
            long_seed(options, &start, EMPTY_DATA, 10_001, &end),
            long_seed(options, &start, SETTINGS, 10_001, &end),
            long_seed(options | NEVER_READS, &start, PING, 1100, &end),
        ]);
    }
    seeds
}
