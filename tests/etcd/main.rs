//! The etcd adapter against real etcd.

mod auth;
mod calls;
mod failures;
mod harness;
mod keep_alive;
mod resume;
mod rotation;
mod snapshot;
mod status_refuser;
mod tls;
mod vetoes;
mod watch;
