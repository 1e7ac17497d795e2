//! What the subcommands that send requests to a running sidecar have in common.

#![expect(clippy::doc_markdown, reason = "these comments are shown on a terminal, where backticks are noise")]

use std::net::Ipv4Addr;
use std::time::Duration;

use clap::Args;

use crate::config::{ApiAddress, Faults, HTTP_PORT, parse_http_item, variable};

/// The address of the local API.
#[derive(Args, Clone, Debug, Default)]
pub struct ApiFlags {
    /// The address of the sidecar's local API: http://<host>:<port> or unix:<path> [default: the first address in
    /// BELLWETHER_HTTP, which the sidecar's own container may have; else http://127.0.0.1:4040]
    #[arg(long, value_name = "ADDRESS", env = "BELLWETHER_API")]
    pub api: Option<String>,
}

/// How long to wait for an answer.
#[derive(Args, Clone, Debug, Default)]
pub struct TimeoutFlags {
    /// How long to wait for an answer [default: 1s]
    #[arg(long, value_name = "DURATION", env = "BELLWETHER_TIMEOUT")]
    pub timeout: Option<String>,
}

/// `--from`: the API of a sidecar, or the store of the lock.
#[derive(Clone, Copy)]
pub(crate) enum Source {
    Api,
    Store,
}

/// On loopback an answer takes a millisecond. 1 s is also the default of Kubernetes for a probe.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(1);

impl ApiFlags {
    /// The address of the local API.
    pub(crate) fn parse(&self, faults: &mut Faults) -> Option<ApiAddress> {
        if let Some(text) = faults.value("--api", self.api.as_ref()) {
            return faults.parsed("--api", text, ApiAddress::parse);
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

    /// The default of `--from`. `of_store` has the flags that select the store, and whether each is set. They count only
    /// on the command line, because a sidecar's container has them in its environment. `None`: a fault was added.
    pub(crate) fn default_source(&self, of_store: &[(&str, bool)], faults: &mut Faults) -> Option<Source> {
        let is_typed = |flag: &str, is_set: bool| is_set && faults.variable_of(flag).is_none();
        match of_store.iter().find(|(flag, is_set)| is_typed(flag, *is_set)) {
            None => Some(Source::Api),
            Some((flag, _)) if is_typed("--api", self.api.is_some()) => {
                faults.push_conflict("--api", flag);
                None
            }
            Some(_) => Some(Source::Store),
        }
    }
}

impl TimeoutFlags {
    /// The time to wait.
    pub(crate) fn parse(&self, faults: &mut Faults) -> Option<Duration> {
        faults.duration("--timeout", self.timeout.as_ref(), TIMEOUT_DEFAULT)
    }
}
