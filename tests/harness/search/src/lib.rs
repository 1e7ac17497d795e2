//! Searches of all states of two small models, within bounds. Both run the shipped core against its models of the stores.

mod checker;
pub mod deputy;
pub mod locks;
mod memo;

pub use self::checker::{Bound, Findings, Violation};
