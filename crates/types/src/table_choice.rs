//! Which table an election uses, if a database has a table `bellwether` in several schemas, or in none. Each table has
//! its own leader. The `search_path` cannot decide alone, because it can change between two starts.

use crate::protections::Sabotage;

/// A table of Bellwether that exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FoundTable {
    /// The `search_path` of this process leads to it.
    pub is_on_path: bool,
    /// It has a row of this election, or of one of its jobs.
    pub has_election: bool,
}

/// What to do about the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TableChoice {
    /// Use the table at this position.
    Use(usize),
    /// There is none, so create one.
    Create,
    /// Other candidates may use another table than this one would. A person must name the schema.
    Ambiguous,
}

impl TableChoice {
    /// `used` is the position of the table that this process has used so far, if that still exists.
    #[must_use]
    pub fn among(tables: &[FoundTable], used: Option<usize>) -> Self {
        let on_path = tables.iter().position(|table| table.is_on_path);
        if Sabotage::TableBySearchPath.is_on() {
            return on_path.map_or(Self::Create, Self::Use);
        }
        let fits = |at: &usize| tables[*at].has_election || tables.iter().all(|table| !table.has_election);
        match (used.or(on_path.filter(fits)), tables.len()) {
            (Some(at), _) => Self::Use(at),
            (None, 0) => Self::Create,
            (None, 1) => Self::Use(0),
            (None, _) => Self::Ambiguous,
        }
    }
}
