//! Scheduled jobs.

mod rules;
mod runner;
