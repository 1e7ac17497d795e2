//! How an input describes the traffic of a connection: eight bytes of parameters, and then the bytes that arrive.
//!
//! The parameters can repeat a part of the bytes, so that a short input reaches the port's limits.

/// A part is repeated only if all these bits are set in the options, because long traffic is slow to check.
const REPEATS: u8 = 0xe0;
/// This is more than the largest head, and more than the budget of empty frames.
const REPEATED_BYTES_MAX: usize = 100_000;
/// The port parses an incomplete head again after each read, so long traffic arrives in larger reads.
const READS_MAX: usize = 256;

#[derive(Debug)]
pub struct Case {
    /// Each fuzzer gives the lower five bits its own meaning.
    pub options: u8,
    pub read_sizes: [u8; 3],
    pub bytes: Vec<u8>,
}

impl Case {
    pub fn decode(input: &[u8]) -> Option<Self> {
        let (&[options, read_sizes @ .., start, length, high, low], rest) = input.split_first_chunk::<8>()?;
        let mut bytes = rest.to_vec();
        if options & REPEATS == REPEATS {
            let part = usize::from(start)..usize::from(start) + usize::from(length);
            let times = REPEATED_BYTES_MAX.checked_div(part.len())?.min(u16::from_be_bytes([high, low]).into());
            bytes = [rest.get(..part.start)?, &rest.get(part.clone())?.repeat(times), &rest[part.end..]].concat();
        }
        Some(Self { options, read_sizes, bytes })
    }

    pub const fn has(&self, option: u8) -> bool {
        self.options & option != 0
    }

    /// Splits `bytes` into the reads in which they arrive.
    pub fn reads<'a>(&self, mut bytes: &'a [u8]) -> Vec<&'a [u8]> {
        let least = 1 + bytes.len() / READS_MAX;
        let sizes = self.read_sizes.iter().cycle().map(|size| least + usize::from(*size));
        sizes.map_while(|size| bytes.split_off(..size.min(bytes.len())).filter(|read| !read.is_empty())).collect()
    }
}

pub fn seed(options: u8, bytes: &[u8]) -> Vec<u8> {
    [&[options, 0, 0, 0, 0, 0, 0, 0], bytes].concat()
}

pub fn long_seed(options: u8, before: &[u8], repeated: &[u8], times: u16, after: &[u8]) -> Vec<u8> {
    let [start, length] = [before, repeated].map(|part| u8::try_from(part.len()).expect("the part is short"));
    [&[options | REPEATS, 255, 255, 255, start, length][..], &times.to_be_bytes(), before, repeated, after].concat()
}
