//! Flags and variables. Builds the settings of the parts below it, and none of them imports this.
//!
//! Each file declares its flags with [`flags!`](bellwether_process::flags), and parses them.

mod api;
mod app_health;
mod candidate;
mod check;
pub mod client;
mod compat;
mod default_deputy;
pub mod environment;
mod force_release;
mod heartbeat;
mod labels;
mod leader_port;
mod listen;
mod lock;
mod lock_label;
mod log;
mod once;
mod own_pod;
mod parse;
mod part;
mod pod_health;
mod preference;
mod related;
mod run_flags;
mod source;
mod state_dir;
mod status;
#[cfg(test)]
pub(crate) mod testing;
mod timings;
pub mod wanted;
mod work;

pub use self::api::ApiAddress;
pub use self::check::CheckFlags;
pub use self::force_release::{ForceReleaseConfig, ForceReleaseFlags};
pub(crate) use self::listen::parse_http_item;
pub use self::listen::{HTTP_PORT, TELEMETRY_PORT, default_http, default_telemetry};
pub use self::lock::{LockConfig, NamedLockFlags};
pub use self::once::{JobTimes, OnceConfig, OnceFlags, OnceRun, OnceTask};
pub use self::run_flags::RunFlags;
pub use self::source::Target;
pub use self::status::{SidecarQuery, StatusConfig, StatusFlags, StatusFormat, StatusSource, StoreQuery};
pub use self::work::CommandFlags;
