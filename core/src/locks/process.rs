//! The locks of one process.
#![allow(missing_docs, unused, clippy::all, clippy::pedantic, reason = "outline")]
use super::*;
use crate::election::{ClockReading, Instant};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Locks(LockSettings);

impl Locks {
    pub fn new(settings: LockSettings) -> Self {
        Self(settings)
    }
    pub fn handle_event(&mut self, now: ClockReading, event: LockEvent) {}
    pub fn handle_timeout(&mut self, now: ClockReading) {}
    pub fn poll_timeout(&self) -> Option<Instant> {
        None
    }
    pub fn poll_effect(&mut self) -> Option<LockEffect> {
        None
    }
    pub fn counts(&self) -> Counts {
        Counts::default()
    }
}
