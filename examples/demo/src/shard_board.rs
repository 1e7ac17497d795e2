//! Which application was allowed to work on which shard, and when.

use std::time::Duration;

use support::Moment;

/// One line of the screen has room for them, and one to four replicas get equal shares.
pub(crate) const SHARDS: usize = 24;
pub(crate) const NOBODY: char = '.';

/// A time for which one replica's answers have listed a shard.
#[derive(Clone, Copy, Debug)]
struct Span {
    replica: char,
    from: Moment,
    /// The end of the last answer's validity, or the arrival of an answer without the shard.
    until: Moment,
    crashed: Option<Moment>,
}

impl Span {
    fn work_ends(&self) -> Moment {
        self.crashed.map_or(self.until, |crashed| crashed.min(self.until))
    }
}

/// The spans of each shard, in the order of their starts.
#[derive(Debug, Default)]
pub(crate) struct Board([Vec<Span>; SHARDS]);

impl Board {
    pub(crate) fn on_answer(&mut self, now: Moment, replica: char, listed: &[usize], valid_until: Moment) {
        for (shard, spans) in self.0.iter_mut().enumerate() {
            match (spans.iter_mut().find(|it| it.replica == replica && now < it.until), listed.contains(&shard)) {
                (Some(span), true) => span.until = span.until.max(valid_until),
                (Some(span), false) => span.until = now,
                (None, true) if now < valid_until => {
                    spans.push(Span { replica, from: now, until: valid_until, crashed: None });
                }
                (None, _) => {}
            }
        }
    }

    /// Its work ends now, but nobody else may get its shards while its last answer is valid.
    pub(crate) fn on_crash(&mut self, now: Moment, replica: char) {
        self.0.iter_mut().flatten().filter(|it| it.replica == replica).for_each(|it| it.crashed = Some(now));
    }

    /// The owner of each shard.
    pub(crate) fn picture(&self, now: Moment) -> String {
        let owner = |spans: &Vec<Span>| spans.iter().rfind(|it| now < it.work_ends()).map_or(NOBODY, |it| it.replica);
        self.0.iter().map(owner).collect()
    }

    /// Each shard with each of its spans and the next one.
    fn successions(&self) -> impl Iterator<Item = (usize, Span, Span)> {
        self.0.iter().enumerate().flat_map(|(shard, spans)| spans.windows(2).map(move |it| (shard, it[0], it[1])))
    }

    /// A shard that has had two owners at once, and these owners.
    pub(crate) fn overlap(&self) -> Option<(usize, char, char)> {
        let mut overlaps = self.successions().filter(|(_, old, new)| new.from < old.until);
        overlaps.next().map(|(shard, old, new)| (shard, old.replica, new.replica))
    }

    /// How often a shard got an owner at or after `since`, and the longest time that it had none before.
    pub(crate) fn moves(&self, since: Moment) -> (usize, Duration) {
        let recent = || self.successions().filter(|(.., new)| new.from >= since);
        let longest = recent().map(|(_, old, new)| new.from.since(old.work_ends())).max();
        (recent().filter(|(_, old, new)| old.replica != new.replica).count(), longest.unwrap_or_default())
    }
}

#[test]
fn the_gap_after_a_crash_counts_from_the_crash_and_an_overlap_until_the_last_answer_ends() {
    let at = Moment::from_nanos;
    let mut board = Board::default();
    board.on_answer(at(1), 'a', &[0, 1, 2], at(20));
    board.on_answer(at(2), 'a', &[0, 1], at(20));
    board.on_answer(at(4), 'b', &[2], at(30));
    assert_eq!((&board.picture(at(4))[..4], board.moves(at(0))), ("aab.", (1, Duration::from_nanos(2))));
    board.on_crash(at(5), 'a');
    assert_eq!((&board.picture(at(5))[..4], board.overlap()), ("..b.", None));
    board.on_answer(at(19), 'b', &[1, 2], at(30));
    assert_eq!((board.moves(at(5)), board.overlap()), ((1, Duration::from_nanos(14)), Some((1, 'a', 'b'))));
}
