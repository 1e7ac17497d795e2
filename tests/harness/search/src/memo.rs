//! Results that are computed once, and values that do not make two states differ.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Mutex;

/// A result holds a process of some kilobytes, so this keeps a memo below a gigabyte.
const RESULTS_MAX: usize = 150_000;

/// The results of one function. Millions of states consist of far fewer states of a process or a store.
#[derive(Debug)]
pub(crate) struct Memo<T>(Mutex<HashMap<u64, T>>);

impl<T: Clone> Memo<T> {
    pub fn new() -> Self {
        Self(Mutex::default())
    }

    /// Like a state, an input is known by its hash.
    pub fn get(&self, input: impl Hash, compute: impl FnOnce() -> T) -> T {
        let mut known = self.0.lock().expect("a panic ends the search");
        if known.len() == RESULTS_MAX {
            known.clear();
        }
        known.entry(hash_of(input)).or_insert_with(compute).clone()
    }
}

pub(crate) fn hash_of(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// A value that does not make two states differ.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Unhashed<T>(pub T);

impl<T> PartialEq for Unhashed<T> {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl<T> Eq for Unhashed<T> {}

impl<T> Hash for Unhashed<T> {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}
