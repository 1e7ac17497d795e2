//! Finds the end of a body of HTTP/1, and writes the body for the other side.
//!
//! The lines around chunks are written anew. So the other side finds the same end as the port, however it parses.

use std::io::Write as _;

use http::header::{HeaderName, HeaderValue};
use httparse::Status;

use crate::headers::{HEAD_BYTES_MAX, is_own};

/// The size of a chunk with its extensions. Go allows as much.
const SIZE_LINE_BYTES_MAX: usize = 4096;
const LINE_END: &[u8] = b"\r\n";

/// The body has an invalid chunk or trailer, or has ended early.
#[derive(Debug, PartialEq, Eq)]
pub struct Broken;

/// The state of a body that is being forwarded.
#[derive(Debug)]
pub struct Body {
    next: Next,
    writes_chunks: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    Bytes(u64),
    AllUntilTheEnd,
    ChunkSize,
    Chunk(u64),
    ChunkEnd,
    /// The number says how many more bytes the trailers may have.
    Trailers(usize),
    Nothing,
}

impl Body {
    pub(crate) const fn of_length(length: u64) -> Self {
        Self { next: if length == 0 { Next::Nothing } else { Next::Bytes(length) }, writes_chunks: false }
    }

    pub(crate) const fn chunked(writes_chunks: bool) -> Self {
        Self { next: Next::ChunkSize, writes_chunks }
    }

    pub(crate) const fn until_the_end(writes_chunks: bool) -> Self {
        Self { next: Next::AllUntilTheEnd, writes_chunks }
    }

    /// Whether the whole body has been written.
    pub fn has_ended(&self) -> bool {
        self.next == Next::Nothing
    }

    /// Writes as much of `input` as possible, and returns the number of bytes used.
    ///
    /// # Errors
    /// If a chunk or a trailer is invalid or too long.
    pub fn convert(&mut self, input: &[u8], output: &mut Vec<u8>) -> Result<usize, Broken> {
        let mut rest = input;
        while !rest.is_empty() {
            match self.step(rest, output)? {
                0 => break,
                used => rest = &rest[used..],
            }
        }
        Ok(input.len() - rest.len())
    }

    /// Call this when the sender has closed its connection in order.
    ///
    /// # Errors
    /// If the body has a stated length or chunks, and so is incomplete.
    pub fn end(&mut self, output: &mut Vec<u8>) -> Result<(), Broken> {
        if self.next != Next::AllUntilTheEnd {
            return Err(Broken);
        }
        self.frame(b"0\r\n\r\n", output);
        self.next = Next::Nothing;
        Ok(())
    }

    /// Returns the number of bytes used, which is 0 if more input is needed or the body has ended.
    fn step(&mut self, input: &[u8], output: &mut Vec<u8>) -> Result<usize, Broken> {
        let (line, next) = match self.next {
            Next::Nothing => return Ok(0),
            Next::Bytes(left) => return Ok(self.copy(input, output, left, Next::Bytes, Next::Nothing)),
            Next::Chunk(left) => return Ok(self.copy(input, output, left, Next::Chunk, Next::ChunkEnd)),
            Next::AllUntilTheEnd => {
                self.frame_size(input.len() as u64, output);
                output.extend_from_slice(input);
                self.frame(LINE_END, output);
                return Ok(input.len());
            }
            Next::ChunkSize => {
                let Some(line) = first_line(input, SIZE_LINE_BYTES_MAX)? else { return Ok(0) };
                // httparse takes a line without digits for the last chunk.
                let size = httparse::parse_chunk_size(line).ok().filter(|_| line[0].is_ascii_hexdigit());
                let Some(Status::Complete((_, size))) = size else { return Err(Broken) };
                self.frame_size(size, output);
                (line, if size == 0 { Next::Trailers(HEAD_BYTES_MAX as usize) } else { Next::Chunk(size) })
            }
            Next::ChunkEnd => {
                let Some(line) = first_line(input, LINE_END.len())? else { return Ok(0) };
                self.frame(line, output);
                (line, Next::ChunkSize)
            }
            Next::Trailers(room) => {
                let Some(line) = first_line(input, room)? else { return Ok(0) };
                if line == LINE_END || !is_own(name_of_trailer(line)?) {
                    self.frame(line, output);
                }
                (line, if line == LINE_END { Next::Nothing } else { Next::Trailers(room - line.len()) })
            }
        };
        self.next = next;
        Ok(line.len())
    }

    fn copy(&mut self, input: &[u8], output: &mut Vec<u8>, left: u64, more: fn(u64) -> Next, after: Next) -> usize {
        let length = usize::try_from(left).map_or(input.len(), |left| left.min(input.len()));
        output.extend_from_slice(&input[..length]);
        self.next = if left == length as u64 { after } else { more(left - length as u64) };
        length
    }

    fn frame(&self, bytes: &[u8], output: &mut Vec<u8>) {
        if self.writes_chunks {
            output.extend_from_slice(bytes);
        }
    }

    fn frame_size(&self, size: u64, output: &mut Vec<u8>) {
        if self.writes_chunks {
            write!(output, "{size:x}\r\n").expect("a Vec takes all bytes");
        }
    }
}

/// The returned line includes its CRLF. A lone line feed is refused, because parsers disagree about it, so a proxy
/// before the port could have found another end.
fn first_line(input: &[u8], limit: usize) -> Result<Option<&[u8]>, Broken> {
    match input.iter().take(limit).position(|byte| *byte == b'\n') {
        Some(end) if input[..=end].ends_with(LINE_END) => Ok(Some(&input[..=end])),
        None if input.len() < limit => Ok(None),
        Some(_) | None => Err(Broken),
    }
}

fn name_of_trailer(line: &[u8]) -> Result<&[u8], Broken> {
    let colon = line.iter().position(|byte| *byte == b':').ok_or(Broken)?;
    let (name, value) = (&line[..colon], &line[colon + 1..line.len() - LINE_END.len()]);
    if HeaderName::from_bytes(name).is_ok() && HeaderValue::from_bytes(value).is_ok() { Ok(name) } else { Err(Broken) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns what it writes and what it leaves, if the input comes in parts of this size and has the end.
    fn converted(mut body: Body, input: &str, part: usize) -> Result<Option<(String, String)>, Broken> {
        let (mut waiting, mut output) = (Vec::new(), Vec::new());
        for part in input.as_bytes().chunks(part) {
            waiting.extend_from_slice(part);
            let used = body.convert(&waiting, &mut output)?;
            waiting.drain(..used);
        }
        Ok(body.has_ended().then(|| (String::from_utf8(output).unwrap(), String::from_utf8(waiting).unwrap())))
    }

    #[test]
    fn chunks_keep_their_sizes_and_trailers_and_the_next_request_stays() {
        let input = "00A ;x=\"y\"\r\n0123456789\r\n1\r\n\n\r\n0\r\nX-Sum:7\r\nBellwether_Term: 1\r\n\r\nGET";
        for part in 1..=input.len() {
            let chunks = "a\r\n0123456789\r\n1\r\n\n\r\n0\r\nX-Sum:7\r\n\r\n";
            assert_eq!(converted(Body::chunked(true), input, part), Ok(Some((chunks.into(), "GET".into()))));
            assert_eq!(converted(Body::chunked(false), input, part), Ok(Some(("0123456789\n".into(), "GET".into()))));
        }
    }

    #[test]
    fn what_parsers_read_differently_is_refused() {
        let (long_size, long_trailers) =
            (format!("1;{}", "a".repeat(5000)), format!("0\r\n{}", "a: b\r\n".repeat(6000)));
        let sizes = ["\r\n", ";a\r\n", " 1\r\n", "+1\r\n", "0x1\r\n", "1 1\r\n", "1\n", "1;a\nb\r\n", "1;a\rb\r\n"];
        let others = ["10000000000000000\r\n", "1\r\nab\r\n", "1\r\na\n", "0\r\n\n", "0\r\na\r\n", "0\r\n a: b\r\n"];
        for input in sizes.into_iter().chain(others).chain(["0\r\na: b\rc\r\n", &long_size, &long_trailers]) {
            assert_eq!(converted(Body::chunked(true), input, 1000), Err(Broken), "{input:.30?}");
        }
    }

    #[test]
    fn only_a_body_without_a_length_may_end_with_its_connection() {
        let (mut body, mut output) = (Body::until_the_end(true), Vec::new());
        assert_eq!((body.convert(b"all", &mut output), body.end(&mut output)), (Ok(3), Ok(())));
        assert_eq!(output, b"3\r\nall\r\n0\r\n\r\n");
        assert_eq!(
            [Body::of_length(1), Body::chunked(true)].map(|mut it| it.end(&mut output)),
            [Err(Broken), Err(Broken)]
        );
    }
}
