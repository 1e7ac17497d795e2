//! The flags of the leader port.

use clap::Args;

/// Where connections for the leader's application arrive, and where they go.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Leader port: passes connections to the leader's application")]
pub struct LeaderPortFlags {
    /// Accept TCP connections on this address, for example 0.0.0.0:4042, and pass them to the application of the
    /// leader. While there is no leader, they wait for up to 5s. Set it on all replicas [default: off]
    #[arg(long, value_name = "ADDRESS", env = "BELLWETHER_LEADER_PORT")]
    pub leader_port: Option<String>,

    /// The port on which this replica's application listens, on localhost [required with --leader-port, unless
    /// --never-lead is set]
    #[arg(long, value_name = "PORT", env = "BELLWETHER_FORWARD")]
    pub forward: Option<String>,

    /// What the application speaks. http: the port routes each request, so clients keep their connections when the
    /// leader changes; for HTTP/1.1, WebSocket, and HTTP/2 and gRPC, all without TLS. tcp: it routes each connection
    /// [default: tcp]
    #[arg(long, value_name = "PROTOCOL", env = "BELLWETHER_FORWARD_PROTOCOL")]
    pub forward_protocol: Option<String>,

    /// The name or IP address at which the other sidecars reach this leader port. Add :<port> if they reach it on
    /// another port [default: in a pod, its IP address; required elsewhere]
    #[arg(long, value_name = "HOST", env = "BELLWETHER_ADVERTISE")]
    pub advertise: Option<String>,
}
