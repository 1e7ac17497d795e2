//! The deputy, with several real candidates on each store.

mod choice;
mod etcd_leases;
mod events;
mod hindered;
mod pings;
mod restarts;
mod stage;
mod stops;
