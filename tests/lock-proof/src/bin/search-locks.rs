//! `make search-locks`: all states of two processes and one lock.

use std::process::ExitCode;
use std::time::Instant;

use clap::Parser;
use clap::builder::PossibleValuesParser;
use lock_proof::search::{LARGE, SMALL};

/// Searches all states of two processes with the shipped core, within the bounds of tests/lock-proof/README.md.
///
/// Exit code 0: no promise broke. With --control it is the other way round: 0 when the missing rule was detected.
#[derive(Debug, Parser)]
#[command(name = "search-locks")]
struct Arguments {
    /// Search only this bound.
    #[arg(long, value_name = "NAME", value_parser = PossibleValuesParser::new(SMALL.iter().chain(LARGE).map(|it| it.name)))]
    only: Option<String>,
    /// Remove a rule, and print a shortest way to a broken promise.
    #[arg(long, value_name = "NAME", conflicts_with = "only", value_parser = controls())]
    control: Option<String>,
}

fn controls() -> PossibleValuesParser {
    PossibleValuesParser::new(SMALL.iter().flat_map(|bound| bound.controls).map(|control| control.name()))
}

fn main() -> ExitCode {
    let Arguments { only, control: wanted } = Arguments::parse();
    for bound in SMALL.iter().chain(LARGE).filter(|bound| only.as_ref().is_none_or(|name| name == bound.name)) {
        let control = bound.controls.iter().copied().find(|control| Some(control.name()) == wanted.as_deref());
        if control.is_some() != wanted.is_some() {
            continue;
        }
        let began = Instant::now();
        let findings = bound.search(control);
        println!("{}: {:.1?}, {findings}", bound.name, began.elapsed());
        let is_good = findings.broken.is_none() && findings.unreached.is_empty();
        if if control.is_some() { findings.broken.is_none() } else { !is_good } {
            return ExitCode::FAILURE;
        }
    }
    ExitCode::SUCCESS
}
