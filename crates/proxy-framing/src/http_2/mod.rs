//! h2 implements HTTP/2. These modules limit the frames that h2 reads, and convert the heads that it has decoded.

pub mod budget;
pub mod frames;
pub mod heads;
