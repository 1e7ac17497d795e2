//! Against a real kube-apiserver: the sidecar's label and events, the charts, the admission policy.

mod admission;
mod application;
mod check;
mod claims;
mod conflicts;
mod declared_ports;
mod deletion_cost;
mod diagnosis;
mod event_causes;
mod events;
mod fixture;
mod former_leaders;
mod gate;
mod grace_period;
mod label;
mod last_container;
mod lease;
mod lease_policy;
mod order;
mod other_lock;
mod other_revision;
mod pod_revision;
mod pods;
mod readiness;
mod rights;
mod rollout_gate;
mod starts_and_stops;
mod watches;

mod slow {
    mod api_server_faults;
    mod chart_defaults;
    mod chart_deputy;
    mod chart_exec;
    mod chart_monitoring;
    mod chart_rendering;
    mod chart_versions;
    mod library_workload;
    mod manifests;
    mod policy;
    mod routes;
    mod warnings;
}

mod trials {
    mod charts;
    mod failovers;
}

use support::kubernetes::helm;
