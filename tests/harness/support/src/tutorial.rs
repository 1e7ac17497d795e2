//! The commands of a tutorial, and the output that its page promises for them.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};

use crate::PATIENCE;

/// The script prints this line after each step, so that a step cannot pass with the output of another.
const END_OF_STEP: &str = "--- end of step ---";

/// Each `sh` block of a page is a step. A `text` or `json` block is output of the step before it.
#[derive(Debug)]
pub struct Tutorial(Vec<Step>);

#[derive(Debug)]
struct Step {
    commands: String,
    output: String,
}

impl Tutorial {
    /// Reads a page of the repository. Steps that call `make` or `docker` are left out, because the tests have built
    /// the binary and the image already.
    ///
    /// # Errors
    /// When the page cannot be read, or promises no output.
    pub fn read(page: &str) -> Result<Self> {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..").join(page);
        Self::parse(&fs::read_to_string(path).with_context(|| format!("cannot read {page}"))?)
    }

    fn parse(page: &str) -> Result<Self> {
        let mut steps = Vec::new();
        for (language, text) in page.split("```").skip(1).step_by(2).filter_map(|block| block.split_once('\n')) {
            match language {
                "sh" => steps.push(Step { commands: text.to_owned(), output: String::new() }),
                "text" | "json" => steps.last_mut().context("output stands before all commands")?.output += text,
                _ => {}
            }
        }
        steps
            .retain(|step| !step.commands.lines().any(|line| line.starts_with("make ") || line.starts_with("docker ")));
        ensure!(steps.iter().any(|step| !step.output.is_empty()), "the page promises no output");
        Ok(Self(steps))
    }

    /// All steps as one shell script, which ends at the first failure. A reader is slower than a script, so after each
    /// step the script waits until the shell command `settled` succeeds.
    pub fn script(&self, settled: &str) -> String {
        let patience = PATIENCE.as_secs();
        let pause = format!(
            "waited=0; until {{ {settled}; }} >&2; do test $((waited += 1)) -le {patience}; sleep 1; done\n\
             echo; echo '{END_OF_STEP}'"
        );
        let steps = self.0.iter().map(|step| format!("{}{pause}", step.commands));
        format!("set -e\n{}\n", steps.collect::<Vec<_>>().join("\n"))
    }

    /// Compares the standard output of the script with the page. The page may leave lines out, or order them otherwise.
    ///
    /// # Errors
    /// When a step has not ended, or has not printed a line that the page shows.
    pub fn check(&self, printed: &str) -> Result<()> {
        let mut rest = printed;
        for Step { commands, output } in &self.0 {
            let (printed, later) =
                rest.split_once(END_OF_STEP).with_context(|| format!("{commands}failed:\n{rest}"))?;
            let mut lines: Vec<_> = printed.lines().map(stable_words).collect();
            for line in output.lines().filter(|line| !line.is_empty()) {
                let found = lines.iter().position(|words| *words == stable_words(line));
                lines.swap_remove(found.with_context(|| format!("{commands}did not print {line:?}, but:\n{printed}"))?);
            }
            rest = later;
        }
        Ok(())
    }
}

/// The words that are the same in every run: no times, terms or generated names of pods.
fn stable_words(line: &str) -> Vec<&str> {
    let varies = |word: &str| word.contains(char::is_numeric) || word.contains("demo-bellwether-");
    line.split_whitespace().filter(|word| !varies(word)).collect()
}

#[test]
fn a_step_must_end_and_print_each_promised_line() {
    let tutorial = Tutorial::parse("```sh\none\n```\n```text\na leads, term 5\n```\n```sh\ntwo\n```").unwrap();
    let passes = |printed: &str| tutorial.check(&printed.replace('|', END_OF_STEP)).is_ok();
    assert!(passes("more\na  leads, term 71\n||"));
    assert!(!passes("b leads, term 5\n||"));
    assert!(!passes("|a leads, term 5\n|"));
    assert!(!passes("a leads, term 5\n|"));
}
