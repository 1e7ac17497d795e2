//! Runs `bellwether check`, and reads its results.

use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

/// The JSON output of one run.
pub struct Checked(pub Value);

impl Checked {
    /// Runs it with these arguments, and without variables.
    ///
    /// # Errors
    /// When it has another exit code.
    pub fn run(arguments: &[&[&str]], code: i32) -> Result<Self> {
        Self::of(crate::bellwether().arg("check").args(arguments.concat()), code)
    }

    /// The same for a prepared command.
    ///
    /// # Errors
    /// When it has another exit code.
    pub fn of(command: &mut Command, code: i32) -> Result<Self> {
        let output = command.env("BELLWETHER_TIMEOUT", "1m").env("BELLWETHER_OUTPUT", "json").output()?;
        let report: Value = serde_json::from_slice(&output.stdout).with_context(|| format!("{output:?}"))?;
        ensure!(output.status.code() == Some(code) && report["ok"] == (code == 0), "{}: {report:#}", output.status);
        Ok(Self(report))
    }

    /// # Errors
    /// When no line has this result, this check and these words.
    pub fn has(&self, result: &str, check: &str, words: &str) -> Result<&Self> {
        let says = |line: &Value| line["message"].as_str().is_some_and(|message| message.contains(words));
        let mut lines = self.0["checks"].as_array().into_iter().flatten();
        let is_found = lines.any(|line| line["result"] == result && line["check"] == check && says(line));
        ensure!(is_found, "no line is {result} {check} {words:?}: {:#}", self.0);
        Ok(self)
    }
}
