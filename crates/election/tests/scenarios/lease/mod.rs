//! The rules of the lock on a Lease object.

pub mod api_server;
mod edited;
mod handover;
mod lagging_cache;
mod line;
mod long_lease;
mod losing;
mod overload;
mod pods;
mod releasing;
mod reporting;
mod restored;
mod resuming;
pub mod stage;
mod taking;
mod term_ends;
pub mod test_store;
