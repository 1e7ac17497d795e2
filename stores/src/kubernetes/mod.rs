//! Clients of the Kubernetes API server. The store of Leases uses them, and so does the program for its own pod.

mod access;
mod client;
mod fault;
mod kubeconfig;
mod plugin;
mod proxy;
mod server_clock;
mod token;

pub use self::access::{ClientCache, with_timeout};
pub use self::client::{ApiServerAccess, Clients};
pub use self::fault::{ApiCode, ApiFault, ApiOperation};
pub use self::kubeconfig::KubeconfigFile;
pub use server_clock::ServerClock;
