//! `make search`: visits all states of one model.

use std::process::ExitCode;
use std::time::Instant;

use clap::{Parser, ValueEnum};
use search::{Bound, deputy, locks};

/// Searches all states of a model with the shipped core, within the bounds of tests/harness/search/README.md.
///
/// Exit code 0: no violation. With --control it is the other way round: 0 when the missing protection was detected.
#[derive(Debug, Parser)]
#[command(name = "search")]
struct Arguments {
    /// The model.
    what: What,
    /// Search only this bound.
    #[arg(long, value_name = "NAME")]
    only: Option<String>,
    /// Turn a protection off, and print a shortest way to a violation.
    #[arg(long, value_name = "NAME", conflicts_with = "only")]
    control: Option<String>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum What {
    Deputy,
    Locks,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    match arguments.what {
        What::Deputy => search(&deputy::SMALL.iter().chain(deputy::LARGE).collect::<Vec<_>>(), &arguments),
        What::Locks => search(&locks::SMALL.iter().chain(locks::LARGE).collect::<Vec<_>>(), &arguments),
    }
}

fn search(bounds: &[&'static impl Bound], arguments: &Arguments) -> ExitCode {
    let controls = || bounds.iter().flat_map(|&bound| bound.controls().iter().map(move |&control| (bound, control)));
    let searches: Vec<_> = if let Some(name) = &arguments.control {
        controls().filter(|(_, control)| control.name() == name).map(|(bound, it)| (bound, Some(it))).collect()
    } else {
        let is_wanted = |name| arguments.only.as_ref().is_none_or(|only| only == name);
        bounds.iter().filter(|bound| is_wanted(bound.name())).map(|&bound| (bound, None)).collect()
    };
    if searches.is_empty() {
        eprintln!("this model has no bound or control of that name");
        eprintln!("bounds: {}", bounds.iter().map(|bound| bound.name()).collect::<Vec<_>>().join(", "));
        eprintln!("controls: {}", controls().map(|(_, control)| control.name()).collect::<Vec<_>>().join(", "));
        return ExitCode::from(2);
    }
    for (bound, control) in searches {
        let began = Instant::now();
        let findings = bound.search(control);
        println!("{}: {:.1?}, {findings}", bound.name(), began.elapsed());
        let is_as_expected = if control.is_some() { findings.show_harm() } else { findings.are_good() };
        if !is_as_expected {
            return ExitCode::FAILURE;
        }
    }
    ExitCode::SUCCESS
}
