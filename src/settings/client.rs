//! What the subcommands that send requests to a running sidecar have in common.

#![expect(clippy::doc_markdown, reason = "these comments are shown on a terminal, where backticks are noise")]

use std::iter::once;
use std::net::Ipv4Addr;
use std::time::Duration;

use clap::Args;

use crate::settings::{ApiAddress, HTTP_PORT, parse_http_item};
use crate::stores::input::{Faults, GivenFlag, variable};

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

/// The flags with which a command reaches the store without a sidecar.
pub(crate) struct StoreFlags<'a> {
    /// The values of `--from` that mean the store.
    pub(crate) words: &'a [&'a str],
    /// The flags that only the store needs.
    pub(crate) all: Vec<GivenFlag<'a>>,
    /// Those of them that select the store when they are typed.
    pub(crate) selecting: &'a [&'a str],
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

    /// Where to ask. What is typed wins over the variable of `--from`, and a typed flag of the other source is refused.
    /// Variables of the store select nothing, because a sidecar's container has them. `None`: a fault was added.
    pub(crate) fn source(&self, from: Option<&String>, store: &StoreFlags<'_>, faults: &mut Faults) -> Option<Source> {
        let selects =
            |(flag, given): &&GivenFlag<'_>| store.selecting.contains(flag) && faults.typed(flag, *given).is_some();
        let typed = match (store.all.iter().find(selects), faults.typed("--api", self.api.as_ref())) {
            (Some((flag, _)), Some(_)) => {
                faults.push_conflict("--api", flag);
                return None;
            }
            (Some(_), None) => Some(Source::Store),
            (None, api) => api.map(|_| Source::Api),
        };
        let known: Vec<_> =
            once(("api", Source::Api)).chain(store.words.iter().map(|word| (*word, Source::Store))).collect();
        let given = faults.choice("--from", from, &known, Source::Api)?;
        let source = typed.filter(|_| faults.typed("--from", from).is_none()).unwrap_or(given);
        let word = store.words[0];
        match source {
            Source::Api => {
                let why = format!("has no effect when a sidecar is asked; leave it out, or set --from {word}");
                for (flag, given) in &store.all {
                    faults.refuse_if_typed(flag, *given, &why);
                }
            }
            Source::Store => {
                let why = format!("has no effect with --from {word}; leave one of them out");
                faults.refuse_if_typed("--api", self.api.as_ref(), &why);
            }
        }
        Some(source)
    }
}

impl TimeoutFlags {
    /// The time to wait.
    pub(crate) fn parse(&self, faults: &mut Faults) -> Option<Duration> {
        faults.duration("--timeout", self.timeout.as_ref(), TIMEOUT_DEFAULT)
    }
}
