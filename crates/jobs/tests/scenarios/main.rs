//! Scheduled jobs.

mod request;
mod rules;
mod runner;
