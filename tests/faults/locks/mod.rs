//! Locks by name, with real sidecars and real stores.

mod random;

const BINARY: &str = env!("CARGO_BIN_EXE_bellwether");
