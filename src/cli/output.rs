//! Text to a terminal or a pipe.

use std::fmt::Display;
use std::io::{self, Write};

use super::exit::Exit;
use crate::telemetry::outlet::STDERR;

/// Writes to stdout. A closed pipe (`bellwether status | head -1`) is not an error of this program.
pub fn print(text: &str) {
    let mut stdout = io::stdout().lock();
    // A drawing of `status --watch` has no end of a line, and would stay in the buffer.
    let _reader_gone = stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush());
}

/// Writes to stderr, which may be closed or full.
pub fn print_error(text: &str) {
    STDERR.send(text.as_bytes());
}

/// Prints an error, and returns the exit code that it causes.
pub fn fail(exit: Exit, why: impl Display) -> Exit {
    print_error(&format!("error: {why}\n"));
    exit
}

/// Prints why a sidecar or a store did not answer, and returns the exit code for that.
pub fn no_answer(why: impl Display) -> Exit {
    print_error(&format!("no answer: {why}\n"));
    Exit::NoAnswer
}
