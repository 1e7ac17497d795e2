//! Starts, breaks and stops the real servers that the tests and the demo run against.
//!
//! Most of it blocks and uses threads of its own. So it neither needs an async runtime nor disturbs the one of the
//! test: a poller continues to poll, whatever the test waits for.
//!
//! A function fails if it cannot do what it says, and a wait fails at its limit. If a program is missing, the error says
//! what to do. If a server does not come up, the error has the end of its log.

#![expect(
    missing_docs,
    clippy::missing_errors_doc,
    reason = "only tests read this crate: an item has a comment if there is more to say than its name"
)]

pub mod amount;
pub mod audit;
mod background;
pub mod certificates;
pub mod check;
pub mod cluster;
pub mod crowd;
pub mod etcd;
mod figure;
pub mod group;
pub mod heartbeat;
pub mod http;
pub mod judged;
pub mod kubernetes;
pub mod lab;
pub mod moment;
mod name_server;
pub mod namespaces;
pub mod nginx;
mod parallel;
pub mod poller;
pub mod ports;
pub mod postgres;
pub mod process;
mod program;
pub mod proxy;
pub mod random;
pub mod released;
pub mod replicas;
pub mod rig;
pub mod secrets;
pub mod sidecar;
mod skip;
pub mod stall;
pub mod starve;
pub mod state_dir;
pub mod terminal;
pub mod tools;
pub mod tutorial;
mod wait;
pub mod wall_clock;

pub use audit::{Audit, audit};
pub use background::Background;
pub use figure::figure;
pub use http::{HttpClient, HttpResponse};
pub use lab::{Host, Lab};
pub use moment::Moment;
pub use name_server::NameServer;
pub use parallel::{each, in_parallel};
pub use poller::{LeaderAnswer, PollOutcome, Poller, PollerOptions, Sample};
pub use process::Process;
pub use program::{bellwether, expect, finish, program};
pub use proxy::{Direction, Flow, Proxy};
pub use random::{Deck, Random};
pub use sidecar::{Sidecar, SidecarOptions, without_election};
pub use skip::skip;
pub use stall::DiskStall;
pub use starve::Starvation;
pub use wait::{PATIENCE, Wait, eventually, wait_for, wait_for_some, wait_for_value, wait_until};
pub use wall_clock::WallClock;
