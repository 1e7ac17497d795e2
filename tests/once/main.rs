//! Scheduled jobs: first the rules without IO, then `bellwether once` and `POST /once` with real sidecars and a real
//! etcd.

mod commands;
mod crontabs;
mod faults;
mod fixture;
mod group;
mod messages;
mod questions;
mod schedules;
mod stores;
mod updates;
