//! The deputy, with several real candidates on each store.

mod bad_days;
mod choice;
mod etcd_leases;
mod events;
mod hindered;
mod pings;
mod restarts;
mod stage;
mod stops;
