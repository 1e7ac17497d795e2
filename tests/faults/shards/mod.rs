//! Shards, with real sidecars and real stores. `make test` leaves out the modules that are called `soak`.

mod random;
mod restarts;
mod rollout;
