//! Scheduled jobs: first the rules without IO, then `bellwether once` and `POST /once` with real sidecars. The
//! store is a file, or a real server where a test needs it.

mod commands;
mod crontabs;
mod crowds;
mod every_store;
mod faults;
mod file;
mod fixture;
mod group;
mod layouts;
mod lease;
mod messages;
mod postgres;
mod questions;
mod retries;
mod schedules;
mod settings;
mod slow_commits;
mod stores;
mod updates;
mod zones;
