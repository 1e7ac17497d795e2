//! The port frames HTTP/1 itself, and httparse splits the heads for it.

pub mod answer;
pub mod body;
pub mod fields;
pub mod request;
