//! Bellwether in place of other sidecars, the check of the term at a resource, and traffic to the leader. The tests do
//! what `docs/migration.md`, `docs/fencing.md` and `docs/routing.md` say, with the real binary, a real etcd and
//! the programs that users have.

#![expect(
    clippy::panic_in_result_fn,
    reason = "a test asserts what it is about, and returns the failures of what it only needs"
)]

mod compat;
mod document;
mod fencing;
mod fixture;
mod load_balancers;
mod migrations;
mod queue;
mod script;
mod sidecar;
mod singletons;
mod tutorial;
