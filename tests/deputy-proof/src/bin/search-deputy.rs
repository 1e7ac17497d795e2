//! `make search-deputy`: all states of a leader, its deputy and one lock.
//!
//! Exit code 0: no violation. With `--control` it is the other way round: 0 when the missing rule was detected.

use std::process::ExitCode;
use std::time::Instant;

use bellwether_core::protections::Protection;
use deputy_proof::{Bound, LARGE, MEDIUM, SMALL};

fn bounds() -> impl Iterator<Item = &'static Bound> {
    SMALL.iter().chain(MEDIUM).chain(LARGE)
}

fn controls() -> impl Iterator<Item = (&'static Bound, Protection)> {
    bounds().flat_map(|bound| bound.controls.iter().map(move |control| (bound, *control)))
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let searches: Vec<_> = match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [] => bounds().map(|bound| (bound, None)).collect(),
        ["--only", name] => bounds().filter(|bound| bound.name == name).map(|bound| (bound, None)).collect(),
        ["--control", name] => {
            controls().filter(|(_, it)| it.name() == name).map(|(bound, it)| (bound, Some(it))).collect()
        }
        _ => Vec::new(),
    };
    if searches.is_empty() {
        eprintln!("usage: search-deputy [--only BOUND | --control CONTROL]");
        eprintln!("bounds: {}", bounds().map(|bound| bound.name).collect::<Vec<_>>().join(", "));
        eprintln!("controls: {}", controls().map(|(_, control)| control.name()).collect::<Vec<_>>().join(", "));
        return ExitCode::from(2);
    }
    for (bound, control) in searches {
        let began = Instant::now();
        let findings = bound.search(control);
        println!("{}: {:.1?}, {findings}", bound.name, began.elapsed());
        if if control.is_some() { !findings.show_harm() } else { !findings.are_good() } {
            return ExitCode::FAILURE;
        }
    }
    ExitCode::SUCCESS
}
