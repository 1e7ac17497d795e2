//! Against a real kube-apiserver: the sidecar's label and events, the charts, the admission policy.

mod admission;
mod api_server_faults;
mod application;
mod chart_rendering;
mod charts;
mod claims;
mod conflicts;
mod deletion_cost;
mod events;
mod failovers;
mod fixture;
mod former_leaders;
mod gate;
mod label;
mod last_container;
mod lease;
mod manifests;
mod order;
mod other_lock;
mod pods;
mod policy;
mod readiness;
mod rights;
mod starts_and_stops;
mod wait;
mod watches;

use support::kubernetes::helm;
