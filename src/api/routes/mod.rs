//! The handlers of all paths, and the routers that choose among them: `local_api` and `probes`.

mod check;
mod compat;
mod events;
mod fallback;
pub(super) mod leader;
pub(super) mod local_api;
mod locks;
pub(super) mod once;
mod owners;
pub(super) mod probes;
pub(super) mod resign;
mod status;
