//! Shards, with real sidecars and real stores. `make test` leaves out the modules that are called `soak`.

mod random;
mod restarts;

const BINARY: &str = env!("CARGO_BIN_EXE_bellwether");
