//! The goals of shards, and their tables.

use super::{Kind, Moves, Shards, Size};
use crate::markdown::{Row, percentile, table};
use crate::names::tables::ratio;
use crate::stats::{mebibytes, three_digits, whole};

/// Besides its writes, a move needs a watch, a read of the members by each sidecar, and responses to the owners, because
/// the former owner must have stopped. After a kill, the owners that receive the shards first read who is still alive.
const MOVE_RATIO_MAX: f64 = 3.5;
/// A sidecar that joins also reads all shards, which are eight times as many as move. Files need eleven system calls for
/// each. On PostgreSQL it first opens three connections and checks the server on each, which takes two fifths of the time.
const JOIN_RATIO_MAX: f64 = 6.0;
/// For ten times the shards, with room for noise.
const GROWTH_RATIO_MAX: f64 = 12.0;

/// A ratio, and the most that it may be.
#[derive(Clone, Copy, Debug)]
pub struct Goal {
    pub ratio: f64,
    pub most: f64,
}

impl Goal {
    fn of(ratio: Option<f64>, most: f64) -> Self {
        Self { ratio: ratio.unwrap_or(f64::NAN), most }
    }
}

impl Shards {
    /// Each event, its trials, and their median divided by that of the floor.
    pub fn events(&self) -> [(&'static str, &Moves, Goal); 3] {
        let join = if matches!(self.store, Kind::File | Kind::Postgres) { JOIN_RATIO_MAX } else { MOVE_RATIO_MAX };
        [
            ("joins", &self.joins, join),
            ("leaves", &self.leaves, MOVE_RATIO_MAX),
            ("is killed", &self.kills, MOVE_RATIO_MAX),
        ]
        .map(|(event, it, most)| (event, it, Goal::of(ratio(&it.times, &it.floor), most)))
    }

    /// Each figure at both sizes, and the second divided by the first.
    pub fn growth(&self) -> [(&'static str, [String; 2], Goal); 3] {
        let [few, many] = &self.sizes;
        let both = |written: fn(&Size) -> String| self.sizes.each_ref().map(written);
        let memory = mebibytes(many.bytes) / mebibytes(few.bytes);
        [
            ("time of a join", both(|it| percentile(&it.joins, 50.0)), ratio(&many.joins, &few.joins)),
            ("time of a leave", both(|it| percentile(&it.leaves, 50.0)), ratio(&many.leaves, &few.leaves)),
            ("memory", both(|it| format!("{} MiB", three_digits(mebibytes(it.bytes)))), Some(memory)),
        ]
        .map(|(what, figures, ratio)| (what, figures, Goal::of(ratio, GROWTH_RATIO_MAX)))
    }
}

impl Moves {
    /// The shards that have moved, divided by those that must.
    #[expect(clippy::cast_precision_loss, reason = "far below 2^53")]
    pub fn excess(&self) -> Goal {
        Goal { ratio: self.moved as f64 / self.must as f64, most: 1.0 }
    }
}

/// Each table with the name of its marker.
pub fn all(stores: &[Shards]) -> [(&'static str, String); 3] {
    [
        ("shards that move", table(stores.iter().flat_map(moves), |row| row)),
        ("shards at rest", table(stores, rest)),
        ("ten times the shards", table(stores.iter().flat_map(growth), |row| row)),
    ]
}

fn moves(it: &Shards) -> [Row; 3] {
    it.events().map(|(event, moves, goal)| {
        vec![
            ("Store", it.store.name().to_owned()),
            ("One replica", event.to_owned()),
            ("Shards moved", format!("{} of {}", moves.moved, whole(it.of))),
            ("Median", percentile(&moves.times, 50.0)),
            ("Longest", percentile(&moves.times, 100.0)),
            ("Baseline", percentile(&moves.floor, 50.0)),
            ("Median ÷ baseline", three_digits(goal.ratio)),
        ]
    })
}

fn rest(it: &Shards) -> Row {
    vec![
        ("store", it.store.name().to_owned()),
        ("sessions written", it.rest.sessions.to_string()),
        ("other records written", it.rest.others.to_string()),
    ]
}

fn growth(it: &Shards) -> [Row; 3] {
    it.growth().map(|(what, [few, many], goal)| {
        vec![
            ("store", it.store.name().to_owned()),
            ("shards", it.sizes.each_ref().map(|size| whole(size.of)).join(" and ")),
            ("figure", what.to_owned()),
            ("with few", few),
            ("with many", many),
            ("ratio", three_digits(goal.ratio)),
        ]
    })
}
