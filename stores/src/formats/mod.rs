//! The JSON that several stores keep alike.

pub mod job;
pub(crate) mod note;
