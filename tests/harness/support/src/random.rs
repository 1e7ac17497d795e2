//! Random numbers for the order and the parameters of a run, from its seed.

use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::time::Duration;

/// The whole run follows from its seed.
pub struct Random(bellwether_types::random::Random);

impl Random {
    /// The numbers of a run with this seed.
    pub fn seeded(seed: u64) -> Self {
        Self(bellwether_types::random::Random::from_seed(seed))
    }

    /// A new seed, for a run without a given one.
    pub fn new_seed() -> u64 {
        RandomState::new().build_hasher().finish()
    }

    /// A number below `bound`, which is above 0.
    pub fn number_below(&mut self, bound: u64) -> u64 {
        self.0.below(bound)
    }

    /// An index below `bound`, which is above 0.
    pub fn below(&mut self, bound: usize) -> usize {
        let bound = u64::try_from(bound).expect("a usize fits in a u64");
        usize::try_from(self.number_below(bound)).expect("the number is less than a usize")
    }

    /// One of these choices.
    pub fn one_of<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    /// A time in this range, in steps of 10 ms.
    pub fn between(&mut self, least: Duration, most: Duration) -> Duration {
        let step = Duration::from_millis(10);
        let steps = most.saturating_sub(least).as_millis() / step.as_millis() + 1;
        let steps = self.below(usize::try_from(steps).expect("a trial lasts only seconds"));
        least + step * u32::try_from(steps).expect("a trial lasts only seconds")
    }
}

/// Cards that are all dealt once before any is dealt again.
pub struct Deck<T> {
    cards: Vec<T>,
    left: Vec<T>,
}

impl<T: Copy> Deck<T> {
    /// A full deck.
    pub fn of(cards: &[T]) -> Self {
        Self { cards: cards.to_vec(), left: Vec::new() }
    }

    /// The next card, at random. When none is left, all cards can be dealt again.
    pub fn deal(&mut self, random: &mut Random) -> T {
        if self.left.is_empty() {
            self.left.clone_from(&self.cards);
        }
        let index = random.below(self.left.len());
        self.left.swap_remove(index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_seed_deals_the_same_cards_and_each_once_before_any_twice() {
        const CARDS: [u8; 5] = [1, 2, 3, 4, 5];
        let deal = |seed| {
            let (mut random, mut deck) = (Random::seeded(seed), Deck::of(&CARDS));
            (0..10).map(|_| deck.deal(&mut random)).collect::<Vec<_>>()
        };
        assert_eq!(deal(7), deal(7));
        assert_ne!(deal(7), deal(8));
        let mut first = deal(7)[..5].to_vec();
        first.sort_unstable();
        assert_eq!(first, CARDS);
    }
}
