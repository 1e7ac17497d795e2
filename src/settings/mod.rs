//! Flags and variables. Builds the settings of the parts below it, and none of them imports this.

mod api;
mod app_health;
mod candidate;
pub mod client;
mod compat;
pub mod environment;
pub mod flags;
mod labels;
mod leader_port;
mod listen;
mod lock_label;
mod once;
mod own_pod;
mod parse;
mod part;
mod pod_health;
mod preference;
mod state_dir;
mod status;
#[cfg(test)]
pub(crate) mod testing;
pub mod wanted;
mod work;

pub use self::api::ApiAddress;
pub(crate) use self::listen::parse_http_item;
pub use self::listen::{HTTP_PORT, TELEMETRY_PORT, default_http, default_telemetry};
pub use self::once::{JobTimes, OnceConfig, OnceRun, OnceTarget, OnceTask};
pub use self::status::{SidecarQuery, StatusConfig, StatusFormat, StatusSource, StoreQuery};
