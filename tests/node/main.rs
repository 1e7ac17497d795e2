//! `helm install` on real nodes, where a kubelet starts, probes and stops the containers.
//!
//! Each test, called a scenario, installs the chart into its own namespace and requests `/leader` in every pod all the
//! time. Then it checks the answers: there must never be two leaders. It also writes down how long there was none.
//! `make test ARGS='--test node'` runs the tests and lists the times.

mod broken;
mod crashes;
mod cron_job;
mod deputy;
#[path = "../peers/document.rs"]
#[expect(dead_code, reason = "the tests of tests/peers use the rest")]
mod document;
mod etcd_with_users;
mod exec;
mod existing_deployment;
mod grace_period;
mod hooks;
mod hung_leader;
mod images;
mod injection;
mod install;
mod journal;
mod manual;
mod namespace_admin;
mod nodes;
mod one_change;
mod postgres;
mod requests;
mod reset;
mod rollout_gate;
mod rollouts;
mod scenario;
mod service_account;
mod trial_etcd;
mod tutorial;
mod upgrade;
mod watching;

mod soak {
    mod networks;
    mod ordinary_week;
    mod series;
}
