//! What the records of a group's members say, besides who wrote them.

use strum::{EnumString, IntoStaticStr};

/// How many failing shards a note names. All members read all notes, so these must stay small.
pub const FAILING_NAMED_MAX: usize = 16;

/// The process behind a membership or a note.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Mark {
    /// The random number of the process. Unlike the session, it stays when etcd gets a new leader.
    pub process: u64,
    /// How many earlier processes of this replica have crashed in a row.
    pub crashes: u8,
}

/// What a process tells the others about one of its members. A claim cannot change, so this is a second record in the
/// members' slots. The newest one counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Note {
    /// The slot of the membership. `None`: the process waits after crashes, and only passes on their count.
    pub member: Option<u16>,
    /// Whether the member wants shards.
    pub state: MemberState,
    /// What its owner has reported.
    pub failing: Failing,
}

/// Whether a member wants shards.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, EnumString, IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum MemberState {
    /// It does.
    #[default]
    Working,
    /// Only if no member is working.
    Unhealthy,
    /// Never again.
    Leaving,
}

/// The shards of one member whose work fails or cannot start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Failing {
    /// How many there are.
    pub count: u16,
    named: [Option<u16>; FAILING_NAMED_MAX],
}

impl Failing {
    /// The lowest indexes.
    pub fn named(&self) -> impl Iterator<Item = u16> {
        self.named.iter().flatten().copied()
    }
}

impl FromIterator<u16> for Failing {
    fn from_iter<T: IntoIterator<Item = u16>>(sorted: T) -> Self {
        let mut failing = Self::default();
        for index in sorted {
            if let Some(place) = failing.named.get_mut(usize::from(failing.count)) {
                *place = Some(index);
            }
            failing.count = failing.count.saturating_add(1);
        }
        failing
    }
}
