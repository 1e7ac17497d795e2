//! The command line, by the real binary.
#![expect(clippy::panic_in_result_fn, reason = "a test may both assert and use `?`")]

mod application;
mod check;
mod clients;
mod copy_binary;
mod election;
mod faults;
mod files;
mod guesses;
mod help;
mod one_answer;
mod program;
mod reference;
mod run;
mod scripts;
mod service;
mod stray_characters;
mod timings;
