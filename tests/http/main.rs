//! The local API and the telemetry, served on real sockets to real clients.

#![expect(
    clippy::panic_in_result_fn,
    reason = "a test asserts what it is about, and returns the failures of what it only needs"
)]

mod bad_clients;
mod browsers;
mod check;
mod client;
mod compat;
mod crowds;
mod events;
mod leader;
mod locks;
mod long_poll;
mod memory;
mod openapi;
mod owners;
mod promises;
mod resign;
mod sidecar;
mod sockets;
mod stops;
mod streams;
mod telemetry;
mod validity;
