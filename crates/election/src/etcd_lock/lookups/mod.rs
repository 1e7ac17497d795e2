//! Reads that only inform: no decision about the lock depends on them.

mod leader_address;
mod term_ends;

pub use leader_address::LeaderAddress;
pub use term_ends::TermEnds;
