//! A running program of `actors/`. It makes one call of its package, and prints a line for each event:
//! `<Unix time in µs> <event>`.
//!
//! | event | meaning |
//! |---|---|
//! | `asking` | the call begins |
//! | `start <term> <index>` | the work begins |
//! | `valid <index>` | the hold was valid just after this time; every 20 ms |
//! | `told <index>` | the signal of the loss has reached the work |
//! | `returned`, `skipped`, `cancelled`, `error <kind> <message>` | the call is over |
//! | `runs <state>…` | after that, what the double says of the job |
//!
//! It obeys the lines `end`, `fail`, `ignore`, `heed`, `heed_once` and `cancel` on its stdin, and with the option
//! `double` also `refuse`, `take_away` and `grant`. SIGTERM makes it exit with 0.

use std::fmt::{self, Display};
use std::io::Write as _;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use support::Moment;

use crate::jvm::java_of;
use crate::program::{Output, Program, READ_INTERVAL};
use crate::runner::{Runner, build_go};
use crate::step::Kind;

#[derive(Clone, Debug)]
pub struct Event {
    /// Since 1970.
    pub at: Duration,
    pub text: String,
}

impl Event {
    pub fn parse(line: &str) -> Result<Self> {
        let parts = line.split_once(' ').and_then(|(time, text)| Some((time.parse().ok()?, text)));
        let (micros, text) = parts.with_context(|| format!("{line:?} is no event"))?;
        Ok(Self { at: Duration::from_micros(micros), text: text.to_owned() })
    }

    pub fn is(&self, word: &str) -> bool {
        self.text.split(' ').next() == Some(word)
    }

    /// The index of the hold that it is about, if it is about one.
    pub fn index(&self) -> Option<&str> {
        self.text.rsplit(' ').next().filter(|_| ["start", "valid", "told"].iter().any(|word| self.is(word)))
    }
}

/// The time on the actors' clock.
pub fn now() -> Duration {
    SystemTime::UNIX_EPOCH.elapsed().expect("the clock is after 1970")
}

pub struct Actor {
    pub program: Program,
    /// The events that have been read.
    pub events: Vec<Event>,
    stdout: Output,
}

impl Actor {
    /// `tree` has the packages and their actors: it is the repository, or the folder of a release.
    pub fn start(
        runner: Runner,
        tree: &Path,
        kind: Kind,
        options: &Value,
        variables: &[(&str, String)],
    ) -> Result<Self> {
        let (mut command, actors) = (runner.command(), tree.join("tests/clients/actors"));
        match runner {
            Runner::Threads | Runner::Asyncio => {
                command.env("PYTHONPATH", tree.join("clients/python")).arg(actors.join("actor.py"))
            }
            Runner::Node => command.arg(actors.join("actor.mjs")),
            Runner::Java => {
                command = java_of(tree, "Actor", None)?;
                &mut command
            }
            Runner::Go => {
                command = Command::new(build_go(actors.join("go"), ".")?);
                &mut command
            }
        };
        command.args([kind.to_string(), options.to_string()]).args((runner == Runner::Asyncio).then_some("asyncio"));
        command.env_remove("no_proxy").env_remove("NO_PROXY").envs(variables.iter().cloned());
        let stdout = Output::new()?;
        Ok(Self { program: Program::start(command, &stdout)?, events: Vec::new(), stdout })
    }

    /// An actor that has exited gets no order. Its events show why.
    pub fn order(&mut self, order: &str) {
        if let Some(stdin) = &mut self.program.process.child_mut().stdin {
            stdin.write_all(format!("{order}\n").as_bytes()).ok();
        }
    }

    /// The next event; `None` if there is none before the deadline.
    pub fn next(&mut self, deadline: Moment) -> Result<Option<Event>> {
        loop {
            let exit = self.program.process.exited()?;
            if let Some(line) = self.stdout.next_line()? {
                self.events.push(Event::parse(&line)?);
                return Ok(self.events.last().cloned());
            }
            ensure!(exit.is_none(), "the actor has exited: {exit:?}");
            if deadline.passed() {
                return Ok(None);
            }
            thread::sleep(READ_INTERVAL);
        }
    }

    /// Kills it, and reads the rest of its events.
    pub fn finish(&mut self) -> Result<()> {
        self.program.process.child_mut().kill()?;
        while let Some(line) = self.stdout.next_line()? {
            self.events.push(Event::parse(&line)?);
        }
        Ok(())
    }
}

/// Its output, with only the first and the last `valid` of each series.
impl Display for Actor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for series in self.events.chunk_by(|one, next| one.is("valid") && next.is("valid")) {
            for event in series.first().into_iter().chain(series[1..].last()) {
                let at = jiff::Timestamp::UNIX_EPOCH + event.at;
                writeln!(f, "{at:.6} {}", event.text)?;
            }
        }
        f.write_str(&self.program.stderr())
    }
}
