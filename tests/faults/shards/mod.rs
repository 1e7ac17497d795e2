//! Shards, with real sidecars and real stores.

mod random;
mod restarts;
mod rollout;
