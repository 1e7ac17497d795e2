//! The start of an upload. If a next hop refuses the request, it can go to another one as long as all that was sent is kept.

use std::cell::Cell;

/// For all requests together. Each place can still have what a server's usual window takes.
const ALL_BYTES_MAX: usize = 64 << 20;

thread_local! {
    static ALL_BYTES: Cell<usize> = const { Cell::new(0) };
}

#[derive(Default)]
pub(super) struct Kept {
    /// `None`: it was too much, or no other attempt can follow.
    bytes: Option<Vec<u8>>,
    limit: usize,
}

impl Kept {
    pub(super) const fn up_to(limit: usize) -> Self {
        Self { bytes: Some(Vec::new()), limit }
    }

    pub(super) fn add(&mut self, more: &[u8]) {
        let all = ALL_BYTES.get() + more.len();
        match &mut self.bytes {
            Some(bytes) if bytes.len() + more.len() <= self.limit && all <= ALL_BYTES_MAX => {
                bytes.extend_from_slice(more);
                ALL_BYTES.set(all);
            }
            Some(_) | None => *self = Self::default(),
        }
    }

    pub(super) fn bytes(&self) -> Option<&[u8]> {
        self.bytes.as_deref()
    }
}

impl Drop for Kept {
    fn drop(&mut self) {
        ALL_BYTES.set(ALL_BYTES.get() - self.bytes().map_or(0, <[u8]>::len));
    }
}
