//! What all states of one search share.

use crate::deputy::bounds::Bound;
use crate::deputy::hashed::Hashed;
use crate::deputy::process::{Process, Reaction};
use crate::deputy::store::Landing;
use crate::memo::Memo;

pub(crate) struct Search {
    pub bound: &'static Bound,
    pub turns: Memo<Reaction>,
    pub landings: Memo<Landing>,
    texts: Memo<Hashed<Process>>,
}

impl Search {
    pub fn new(bound: &'static Bound) -> Self {
        Self { bound, turns: Memo::new(), landings: Memo::new(), texts: Memo::new() }
    }

    pub fn known_by_text(&self, process: &Hashed<Process>) -> Hashed<Process> {
        if process.is_known_by_text() {
            process.clone()
        } else {
            self.texts.get(process, || process.with_hash_of_text())
        }
    }
}
