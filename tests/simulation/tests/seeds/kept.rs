//! The seeds that have once found a bug.

use clap::ValueEnum as _;
use simulation::runner::parse_left_out;
use simulation::{FaultProfile, Lock, Scenario, Simulated, run};

/// `profile seed [faults left out] [bare] [lock] [world]`
fn parse(plan: &str) -> Option<Scenario> {
    let mut words = plan.split_whitespace();
    let (profile, seed) = (FaultProfile::from_str(words.next()?, false).ok()?, words.next()?.parse().ok()?);
    let mut scenario = Scenario::of_seed(Lock::Etcd, seed, profile);
    for word in words {
        match (Lock::from_str(word, false), Simulated::from_str(word, false)) {
            (Ok(lock), _) => scenario.lock = lock,
            (_, Ok(what)) => scenario.what = what,
            _ if word == "bare" => scenario.bare = true,
            _ => scenario.left_out = parse_left_out(word).ok()?,
        }
    }
    Some(scenario)
}

#[test]
fn no_kept_seed_breaks_anything_again() {
    for line in include_str!("../../seeds/kept.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let scenario = line.split_once('#').and_then(|(plan, _)| parse(plan));
        let outcome = run(&scenario.unwrap_or_else(|| panic!("not of the form at the top of kept.txt: {line}")));
        if let Err(violation) = outcome.verdict {
            panic!("{line}\nfails again: {violation}\n{}", outcome.trace.join("\n"));
        }
    }
}
