//! What the subcommands that send requests to a running sidecar have in common.

use std::net::Ipv4Addr;
use std::time::Duration;

use bellwether_process::input::{Faults, Flag, Takes, flags, variable};

use crate::settings::{ApiAddress, HTTP_PORT, parse_http_item};

/// On loopback an answer takes a millisecond. 1 s is also the default of Kubernetes for a probe.
pub(super) const SIDECAR_TIMEOUT: Duration = Duration::from_secs(1);

flags! {
    /// Which sidecar to ask.
    pub struct ApiFlags {
        /// The address of the sidecar's HTTP API: http://<host>:<port> or unix:<path> [default: the first address in
        /// BELLWETHER_HTTP if that is set, else http://127.0.0.1:4040]
        api: Flag<ApiAddress> = Takes::value("ADDRESS", ApiAddress::parse),
    }
}

flags! {
    /// For a command that asks only a sidecar.
    pub struct TimeoutFlags {
        /// How long to wait for the sidecar's response [default: 1s]
        timeout: Flag<Duration> = Takes::duration(),
    }
}

impl ApiFlags {
    /// The address of the local API.
    pub(crate) fn parse(&self, faults: &mut Faults) -> Option<ApiAddress> {
        if let Some(address) = faults.read(&self.api).ok()? {
            return Some(address);
        }
        // In the sidecar's own container, this is where `run` listens. A faulty value is ignored here, because `run`
        // reports it.
        let listeners = std::env::var(variable("--http")).unwrap_or_default();
        let first = listeners.split(',').next().and_then(|item| parse_http_item(item.trim()).ok());
        Some(match first.as_deref() {
            Some([first, ..]) => ApiAddress::of_http(first),
            Some([]) | None => ApiAddress::of((Ipv4Addr::LOCALHOST, HTTP_PORT).into()),
        })
    }
}

impl TimeoutFlags {
    /// The time to wait.
    pub(crate) fn parse(&self, faults: &mut Faults) -> Option<Duration> {
        faults.read_or(&self.timeout, SIDECAR_TIMEOUT)
    }
}
