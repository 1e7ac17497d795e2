//! The JSON that several stores keep alike.

pub(crate) mod claim;
pub mod job;
pub(crate) mod note;
