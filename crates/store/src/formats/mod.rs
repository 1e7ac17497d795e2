//! The JSON that several stores keep alike.

pub mod claim;
pub mod deputy;
pub mod epoch;
pub mod job;
pub mod note;
pub mod version;
