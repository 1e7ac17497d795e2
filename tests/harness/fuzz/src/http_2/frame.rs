//! Splits bytes into HTTP/2 frames, independently of the port.

pub const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
pub const HEAD_BYTES: usize = 9;
pub const DATA: u8 = 0;
pub const HEADERS: u8 = 1;
pub const CONTINUATION: u8 = 9;
pub const END_STREAM: u8 = 1;
pub const END_HEADERS: u8 = 4;
pub const PADDED: u8 = 8;

pub struct Frame<'a> {
    /// The head and as much of the payload as has arrived.
    pub bytes: &'a [u8],
    pub length: usize,
    pub kind: u8,
    pub flags: u8,
    pub stream: u32,
}

impl Frame<'_> {
    /// Whether this is an empty DATA frame that does not end its stream.
    pub const fn has_no_effect(&self) -> bool {
        self.kind == DATA && self.length == 0 && self.flags & (END_STREAM | PADDED) == 0
    }
}

pub fn frames(mut rest: &[u8]) -> impl Iterator<Item = Frame<'_>> {
    std::iter::from_fn(move || {
        let [high, middle, low, kind, flags, stream @ ..] = *rest.first_chunk::<HEAD_BYTES>()?;
        let length = u32::from_be_bytes([0, high, middle, low]) as usize;
        let bytes = rest.split_off(..rest.len().min(HEAD_BYTES + length))?;
        Some(Frame { bytes, length, kind, flags, stream: u32::from_be_bytes(stream) & 0x7fff_ffff })
    })
}
