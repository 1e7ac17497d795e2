//! Values that cost nothing to copy, compare or hash.

use std::fmt::{Debug, Write as _};
use std::hash::{Hash, Hasher};
use std::ops::Deref;
use std::sync::Arc;

use crate::memo::hash_of;

/// The text of a candidate fits into this.
const TEXT_SIZE: usize = 16_384;

/// A value that states share. It is known by its hash.
#[derive(Debug)]
pub(crate) struct Hashed<T> {
    value: Arc<T>,
    hash: u64,
    is_of_text: bool,
}

impl<T: Debug> Hashed<T> {
    /// The types of the core have no `Hash`, but their `Debug` shows every field except the heartbeat's key.
    pub fn by_text(value: T) -> Self {
        Self::by(value, ()).with_hash_of_text()
    }

    /// Equal values of different origins have the same hash afterwards.
    pub fn with_hash_of_text(&self) -> Self {
        let mut text = String::with_capacity(TEXT_SIZE);
        write!(text, "{:?}", self.value).expect("a string takes any text");
        Self { hash: hash_of(text), is_of_text: true, ..self.clone() }
    }

    pub const fn is_known_by_text(&self) -> bool {
        self.is_of_text
    }
}

impl<T> Hashed<T> {
    /// `origin` must determine the value.
    pub fn by(value: T, origin: impl Hash) -> Self {
        Self { value: Arc::new(value), hash: hash_of(origin), is_of_text: false }
    }
}

impl<T> Clone for Hashed<T> {
    fn clone(&self) -> Self {
        Self { value: Arc::clone(&self.value), ..*self }
    }
}

impl<T> Deref for Hashed<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T> PartialEq for Hashed<T> {
    fn eq(&self, other: &Self) -> bool {
        self.hash == other.hash
    }
}

impl<T> Hash for Hashed<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.hash);
    }
}
