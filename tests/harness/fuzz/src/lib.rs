//! Properties of the crate `bellwether-proxy-framing` that must hold for any bytes from the network.
//!
//! `make fuzz` checks them on inputs that libFuzzer chooses by coverage. The tests below check them on the same seeds,
//! with mutations that are equal in each run.

mod case;
mod headers;
mod http_1;
mod http_2;
mod in_memory;

use self::case::Case;

/// The properties of one kind of traffic, and the material from which its inputs are made.
pub struct Fuzzer {
    /// Returns the inputs that are mutated. Add an input here when it has shown a fault.
    pub seeds: fn() -> Vec<Vec<u8>>,
    /// A mutation may insert one of these.
    pub words: &'static [&'static [u8]],
    properties: fn(&Case) -> usize,
}

impl Fuzzer {
    /// Finds a fuzzer by its name in scripts/fuzz.sh.
    pub fn named(name: &str) -> Option<Self> {
        Some(match name {
            "requests" => {
                Self { seeds: http_1::seeds::requests, words: http_1::seeds::WORDS, properties: http_1::check_requests }
            }
            "responses" => Self {
                seeds: http_1::seeds::responses,
                words: http_1::seeds::WORDS,
                properties: http_1::check_responses,
            },
            "frames" => {
                Self { seeds: http_2::seeds::connections, words: http_2::seeds::WORDS, properties: http_2::check }
            }
            _ => return None,
        })
    }

    /// Panics if a property does not hold. Returns the number of whole messages that hyper or h2 has compared.
    pub fn check(&self, input: &[u8]) -> usize {
        Case::decode(input).map_or(0, |case| (self.properties)(&case))
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::{Index, select};
    use proptest::test_runner::{Config, RngSeed, TestRunner};

    use super::*;

    /// A debug build checks so many inputs in about a second.
    const CASES: u32 = 2000;

    fn check_seeds_and_mutations(name: &str) {
        let fuzzer = Fuzzer::named(name).unwrap();
        let mut seeds = (fuzzer.seeds)();
        for seed in &seeds {
            fuzzer.check(seed);
        }
        // Mutations of the seeds that expand to the port's limits would take most of the time.
        seeds.retain(|seed| Case::decode(seed).unwrap().bytes.len() < seed.len());
        let insertion = prop_oneof![select(fuzzer.words).prop_map(<[u8]>::to_vec), vec(any::<u8>(), 0..2)];
        let edits = vec((any::<Index>(), 0..2_usize, insertion), 0..4);
        let cases = (select(seeds), any::<[u8; 3]>(), edits).prop_map(|(seed, read_sizes, edits)| {
            let mut case = Case { read_sizes, ..Case::decode(&seed).unwrap() };
            for (at, removed, insertion) in edits {
                let at = at.index(case.bytes.len());
                case.bytes.splice(at..at + removed, insertion);
            }
            case
        });
        let config =
            Config { cases: CASES, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() };
        let compared = Cell::new(0);
        let result = TestRunner::new(config).run(&cases, |case| {
            compared.set(compared.get() + u32::from((fuzzer.properties)(&case) > 0));
            Ok(())
        });
        result.unwrap();
        assert!(compared.get() > CASES / 4, "only {compared:?} inputs had a message to compare");
    }

    #[test]
    fn hyper_reads_the_same_requests_before_and_after_the_port() {
        check_seeds_and_mutations("requests");
    }

    #[test]
    fn hyper_reads_the_same_responses_before_and_after_the_port() {
        check_seeds_and_mutations("responses");
    }

    #[test]
    fn h2_reads_the_same_streams_with_and_without_the_port() {
        check_seeds_and_mutations("frames");
    }
}
