//! The buffer for the bytes that a connection has received or has to send.

use std::cell::RefCell;
use std::ops::Deref;

/// A request needs a buffer only while it is copied, so a few serve all connections.
const SPARE_BUFFERS_MAX: usize = 8;

thread_local! {
    static SPARE: RefCell<Vec<Vec<u8>>> = const { RefCell::new(Vec::new()) };
}

/// A queue of bytes that holds memory only while it is not empty.
#[derive(Default)]
pub struct Queue {
    bytes: Vec<u8>,
    start: usize,
}

impl Queue {
    /// Returns the vector to which the caller appends bytes.
    pub fn back(&mut self) -> &mut Vec<u8> {
        if self.bytes.capacity() == 0 {
            self.bytes = SPARE.with_borrow_mut(Vec::pop).unwrap_or_default();
        }
        self.bytes.drain(..std::mem::take(&mut self.start));
        &mut self.bytes
    }

    /// Removes `length` bytes from the front.
    pub fn consume(&mut self, length: usize) {
        self.start += length;
        if self.is_empty() && self.bytes.capacity() > 0 {
            let Self { mut bytes, .. } = std::mem::take(self);
            bytes.clear();
            SPARE.with_borrow_mut(|spare| spare.extend((spare.len() < SPARE_BUFFERS_MAX).then_some(bytes)));
        }
    }

    /// Removes all bytes, and releases their memory.
    pub fn clear(&mut self) {
        self.consume(self.len());
    }

    /// Call this before a wait, so that a few bytes do not hold a large buffer.
    pub fn shrink(&mut self) {
        if self.bytes.capacity() > 2 * self.len() {
            let bytes = self.to_vec();
            self.clear();
            self.bytes = bytes;
        }
    }
}

impl Deref for Queue {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes[self.start..]
    }
}
