//! Shards, with real sidecars and real stores.

mod members;
mod moves;
mod random;
mod restarts;
mod rollout;
