//! The names of locks and of groups of shards, their processes and their sessions.

use std::fmt;
use std::sync::Arc;

/// With its escapes, the longest name still fits into a key of PostgreSQL's index and into a line of the log.
pub const NAME_BYTES_MAX: usize = 200;
/// Enough to recognise a program. Each held lock keeps the name in memory and in the store.
const PROGRAM_BYTES_MAX: usize = 64;
/// The largest `of` of a lock, and the most members of a group. One call reads so many slots.
pub const SLOTS_MAX: u16 = 1024;
/// The largest `of` of a group. One process may get all shards, and the list of them stays below half a megabyte.
pub const SHARDS_MAX: u16 = 10 * SLOTS_MAX;

/// Equal texts in different spaces are different names, so no lock is ever taken for a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Space {
    /// Named locks.
    Locks,
    /// Each slot is one member of a group.
    Members,
    /// Each slot is one shard of a group.
    Shards,
    /// Each slot is the place of one process in the line for a lock.
    Waiters,
}

impl Space {
    /// Every space.
    pub const ALL: [Self; 4] = [Self::Locks, Self::Members, Self::Shards, Self::Waiters];

    /// All indexes are below this.
    /// A member that is leaving, is unhealthy or reports failed work takes two slots.
    pub const fn slots_max(self) -> u16 {
        match self {
            Self::Locks | Self::Members | Self::Waiters => SLOTS_MAX,
            Self::Shards => SHARDS_MAX,
        }
    }
}

/// The name of a lock: any text without control characters. Case counts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LockName {
    space: Space,
    text: Arc<str>,
}

impl LockName {
    /// Checks a name in [`Space::Locks`].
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
        Ok(Self { space: Space::Locks, text: text.into() })
    }

    /// The same text in another space.
    #[must_use]
    pub fn in_space(self, space: Space) -> Self {
        Self { space, ..self }
    }

    /// The name of the places in the line for this lock.
    #[must_use]
    pub fn line(&self) -> Self {
        self.clone().in_space(Space::Waiters)
    }

    /// What its slots are.
    pub const fn space(&self) -> Space {
        self.space
    }

    /// One of its slots.
    pub fn slot(&self, index: u16) -> Slot {
        Slot { name: self.clone(), index }
    }

    /// The group whose members or shards its slots are.
    pub fn group(&self) -> Option<GroupName> {
        matches!(self.space, Space::Members | Space::Shards).then(|| GroupName(Arc::clone(&self.text)))
    }

    /// The text as it was given.
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for LockName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// The name of a group of shards. It has the form of a lock's name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GroupName(Arc<str>);

impl GroupName {
    /// Checks a name.
    ///
    /// # Errors
    /// A phrase that follows the name.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let why = "is not a group's name; use 1 to 200 bytes without line breaks, tabs and other control characters";
        LockName::parse(text).map(|name| Self(name.text)).or(Err(why))
    }

    /// The name of its members' slots.
    pub fn members(&self) -> LockName {
        LockName { space: Space::Members, text: Arc::clone(&self.0) }
    }

    /// The name of its shards' slots.
    pub fn shards(&self) -> LockName {
        LockName { space: Space::Shards, text: Arc::clone(&self.0) }
    }

    /// The text as it was given.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for GroupName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The process that uses a lock, as it has named itself. It is only shown to people.
///
/// It is one pointer, because each call and each shard has the room for one.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Process(Arc<(u32, Box<str>)>);

impl Process {
    /// Any text will do, because a program's name is no reason to refuse a lock.
    pub fn new(pid: u32, program: &str) -> Self {
        let program = &program[..program.floor_char_boundary(PROGRAM_BYTES_MAX)];
        Self(Arc::new((pid, program.replace(char::is_control, "?").into())))
    }

    /// Its id in its own container, or on its machine.
    pub fn pid(&self) -> u32 {
        self.0.0
    }

    /// The name of its program, without arguments.
    pub fn program(&self) -> &str {
        &self.0.1
    }
}

/// What one owner holds. A lock without `of` has only the index 0.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Slot {
    /// The lock.
    pub name: LockName,
    /// Below [`Space::slots_max`].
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
