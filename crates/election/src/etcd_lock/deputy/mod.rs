//! The requests to etcd that a deputy adds. The heartbeat and its rules are in `election/deputy/`.

mod leader;
pub mod lease;
mod standby;

pub use leader::{Appointment, allowed_writes, appointing_token};
pub use standby::LeaderReads;
