//! The etcd adapter against real etcd.

mod auth;
mod blockers;
mod calls;
mod confirm;
mod delays;
mod failures;
mod harness;
mod keep_alive;
mod logins;
mod many_clients;
mod one_name;
mod program;
mod proxies;
mod restarts;
mod resume;
mod rotation;
mod snapshot;
mod status_refuser;
mod tls;
mod watch;
