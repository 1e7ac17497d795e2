//! Calls the framing of HTTP/1 in the order in which the leader port does, with given reads in place of a socket.

use std::slice;

use bellwether_proxy_framing::headers::{ANSWER_HEAD_BYTES_MAX, HEAD_BYTES_MAX, RELAYED_HEAD_BYTES_MAX};
use bellwether_proxy_framing::http_1::answer::Head;
use bellwether_proxy_framing::http_1::body::Body;
use bellwether_proxy_framing::http_1::request::{Request, Terms};
use bellwether_proxy_framing::queue::Queue;

/// What the port has done with one message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Forwarded {
        /// The port reads another message from the sender.
        reads_on: bool,
        /// The port closes the receiver's connection after the message.
        closes: bool,
    },
    /// The connection has ended while the port waited for more of the message.
    Incomplete,
    Refused,
}

pub struct Port<'a> {
    reads: slice::Iter<'a, &'a [u8]>,
    input: Queue,
    pub consumed: usize,
    pub output: Vec<u8>,
}

impl<'a> Port<'a> {
    pub fn new(reads: &'a [&'a [u8]]) -> Self {
        Self { reads: reads.iter(), input: Queue::default(), consumed: 0, output: Vec::new() }
    }

    pub fn forward_request(&mut self) -> Outcome {
        loop {
            match Request::read(&self.input, "192.0.2.1") {
                Ok(Some((request, used))) => {
                    self.consume(used);
                    self.output = [&request.text[..], b"\r\n"].concat();
                    return self.forward_body(request.body, !request.terms.is_last, false);
                }
                Ok(None) if self.fill(RELAYED_HEAD_BYTES_MAX) => {}
                Ok(None) => return Outcome::Incomplete,
                Err(_) => return Outcome::Refused,
            }
        }
    }

    pub fn forward_response(&mut self, terms: Terms, is_of_sidecar: bool) -> Outcome {
        loop {
            match Head::read(&self.input, terms, is_of_sidecar, &mut self.output) {
                Ok(Some((Head::Interim, used))) => self.consume(used),
                Ok(Some((Head::Final(answer), used))) => {
                    self.consume(used);
                    return self.forward_body(answer.body, answer.is_reusable && answer.status != 101, answer.is_last);
                }
                Ok(None) if self.fill(ANSWER_HEAD_BYTES_MAX) => {}
                Ok(None) => return Outcome::Incomplete,
                Ok(Some((Head::Step { .. }, _))) | Err(_) => return Outcome::Refused,
            }
        }
    }

    fn forward_body(&mut self, mut body: Body, reads_on: bool, closes: bool) -> Outcome {
        while !body.has_ended() {
            let Ok(used) = body.convert(&self.input, &mut self.output) else { return Outcome::Refused };
            self.consume(used);
            if !body.has_ended() && !self.fill(HEAD_BYTES_MAX) && body.end(&mut self.output).is_err() {
                return Outcome::Incomplete;
            }
        }
        Outcome::Forwarded { reads_on, closes }
    }

    fn consume(&mut self, length: usize) {
        self.input.consume(length);
        self.consumed += length;
    }

    /// Returns `false` at the end of the connection.
    fn fill(&mut self, waiting_bytes_max: u32) -> bool {
        assert!(self.input.len() < waiting_bytes_max as usize, "the port reads on although its buffer is full");
        self.input.shrink();
        self.reads.next().map(|read| self.input.back().extend_from_slice(read)).is_some()
    }
}
