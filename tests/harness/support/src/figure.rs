//! Figures that tests have measured, for the readers of their output.

use std::fmt::Display;
use std::io::Write as _;

/// Prints a figure. The test does not depend on it.
pub fn figure(what: &str, value: impl Display) {
    // It is no failure if the output has no reader.
    writeln!(std::io::stderr(), "    figure: {what}: {value}").ok();
}
