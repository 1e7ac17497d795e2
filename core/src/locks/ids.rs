//! The names of locks, their owners and their sessions.

use std::fmt;
use std::sync::Arc;

/// With its escapes, the longest name still fits into a key of PostgreSQL's index and into a line of the log.
pub const NAME_BYTES_MAX: usize = 200;
/// Room for a UUID after a host name.
pub const OWNER_BYTES_MAX: usize = 128;
/// The largest `of`. One call reads all slots of a name.
pub const SLOTS_MAX: u16 = 1024;

/// The name of a lock: any text without control characters. Case counts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LockName(Arc<str>);

impl LockName {
    /// Checks a name.
    ///
    /// # Errors
    /// A phrase that follows the name.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        if !(1..=NAME_BYTES_MAX).contains(&text.len()) {
            return Err("is not a lock's name; use 1 to 200 bytes, or a hash of a longer text");
        }
        if text.contains(char::is_control) {
            return Err("is not a lock's name; remove its line breaks, tabs and other control characters");
        }
        Ok(Self(text.into()))
    }

    /// The text as it was given.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for LockName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// One use of a lock, or of the lead. The client makes it up. It is never stored or shown to others, because it can
/// release the lock.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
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

/// What one owner holds. A lock without `of` has only the index 0.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Slot {
    /// The lock.
    pub name: LockName,
    /// Below [`SLOTS_MAX`].
    pub index: u16,
}

/// One session. It is positive, because in etcd it is the id of the lease. No id is sent to a store for a second start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId(pub i64);

impl SessionId {
    /// The id that [`Display`](fmt::Display) has written.
    pub fn parse(text: &str) -> Option<Self> {
        i64::from_str_radix(text, 16).ok().map(Self).filter(|id| id.to_string() == text)
    }
}

impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// Connects a request with its reply. The caller chooses one that no open request has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);
