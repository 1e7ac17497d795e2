//! What a process does with an event. Millions of states consist of far fewer states of a process, so it is computed once.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::{Arc, Mutex};

use bellwether_core::locks::{LockEffect, LockEvent};
use bellwether_core::time::ClockReading;
use simulation::Violation;
use simulation::locks::Process;

use super::shared::Shared;

/// The process after an event, and its effects.
type Reaction = (Shared<Process>, Arc<[LockEffect]>);

/// All states of one search share it. Like a state, an input is known by its hash.
#[derive(Debug, Default)]
pub(super) struct Memo(RandomState, Mutex<HashMap<u64, Reaction>>);

impl Memo {
    /// [`Process::step`]
    pub fn step(
        &self,
        process: &Shared<Process>,
        now: ClockReading,
        event: Option<LockEvent>,
    ) -> Result<Reaction, Violation> {
        let input = self.0.hash_one((process, now, &event));
        let mut known = self.1.lock().expect("a panic ends the search");
        if let Some(reaction) = known.get(&input) {
            return Ok(reaction.clone());
        }
        let mut next = Process::clone(process);
        let effects = next.step(now, event)?;
        // Most requests to keep a lock change nothing, and a copy would take memory.
        let next = if next == **process { process.clone() } else { Shared::new(next) };
        Ok(known.entry(input).or_insert((next, effects.into())).clone())
    }
}
