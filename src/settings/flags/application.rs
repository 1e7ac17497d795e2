//! The flags that say whether this sidecar may lead: never, or only while the application is healthy.

use clap::Args;

use super::Switch as _;

/// Whether this sidecar may lead.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Election")]
pub struct PartFlags {
    /// Only observe: report who leads, but never lead, take no lease and do not join the line of candidates [default:
    /// false]
    #[arg(long, env = "BELLWETHER_NEVER_LEAD", switch())]
    pub never_lead: Option<String>,
}

/// How to check the application's health.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Health of the application")]
pub struct AppHealthFlags {
    /// Lead only while the application is healthy. http://<host>:<port>/<path>: it answers with 2xx or 3xx.
    /// tcp://<host>:<port>: it accepts connections. unix:<socket>?path=/<path>: the same, over a unix socket.
    /// exec:<command>: /bin/sh -c exits with 0. file:<path>?max-age=10s: the file exists and is not older. pod: in
    /// Kubernetes, the pod's containers run. Ready pods then claim the lock first, unless it is pod?prefer-ready=false.
    /// pod?ready=true: the containers must also be ready. With pod, leave out the flags below
    /// [default: not checked]
    #[arg(long, value_name = "TARGET", env = "BELLWETHER_APP_HEALTH")]
    pub app_health: Option<String>,

    /// The time from one probe to the next [default: 2s]
    #[arg(long, value_name = "DURATION", env = "BELLWETHER_APP_HEALTH_INTERVAL")]
    pub app_health_interval: Option<String>,

    /// How long a probe may take, at most the interval [default: 1s]
    #[arg(long, value_name = "DURATION", env = "BELLWETHER_APP_HEALTH_TIMEOUT")]
    pub app_health_timeout: Option<String>,

    /// How many probes must fail in a row before the application counts as unhealthy [default: 3]
    #[arg(long, value_name = "NUMBER", env = "BELLWETHER_APP_HEALTH_FAILURES")]
    pub app_health_failures: Option<String>,

    /// How many probes must succeed in a row before the application counts as healthy [default: 1]
    #[arg(long, value_name = "NUMBER", env = "BELLWETHER_APP_HEALTH_SUCCESSES")]
    pub app_health_successes: Option<String>,

    /// How long the application may take to become healthy after its start. Failures during that time do not count
    /// [default: 30s]
    #[arg(long, value_name = "DURATION", env = "BELLWETHER_APP_HEALTH_START_GRACE")]
    pub app_health_start_grace: Option<String>,
}
