//! The id with which a process of the application holds a named lock, or acts as the leader.

use std::sync::Arc;

/// Room for a UUID after a host name.
pub const OWNER_BYTES_MAX: usize = 128;

/// One use of a lock, or of the lead. The client makes it up. It is never stored or shown to others, because it can
/// release the lock.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Owner(Arc<str>);

impl Owner {
    /// Checks an id.
    ///
    /// # Errors
    /// A phrase that follows the name of the parameter.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        if (1..=OWNER_BYTES_MAX).contains(&text.len()) {
            Ok(Self(text.into()))
        } else {
            Err("must have 1 to 128 bytes; make a new random id for each use, such as a UUID")
        }
    }

    /// The text as it was given.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}
