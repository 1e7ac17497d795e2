//! `docs/fencing.md` and `examples/fencing`: in each example, an old leader is paused between reading its term and
//! writing. A control does the same without the guard.

mod etcd;
mod object_storage;
mod postgres;
mod postgres_lock;
mod postgres_named_lock;
mod postgres_shards;

use anyhow::{Context, Result};

use crate::document::Document;
use crate::fixture::LeaderAndStandby;
use crate::script::{PAUSE, Script, ScriptResult};

/// The examples that the tests here run. Other examples in the document would not be tested, although it says that all
/// are.
const RUN: [&str; 13] = [
    "etcd-write",
    "etcd-write.py",
    "pg-fence",
    "pg-lock-function",
    "pg-lock-rights",
    "pg-lock-write",
    "pg-named-write",
    "pg-options",
    "pg-shard-write",
    "pg-table",
    "pg-transaction",
    "pg-trigger",
    "read-term",
];

pub fn fencing() -> Result<Document> {
    Document::read("fencing.md")
}

/// One way to write, used by an old leader and by a new one.
pub struct FencedWrite<'a> {
    /// Defines what the other parts use. `read_term` is already defined.
    pub given: &'a str,
    /// What the leader does between reading its term and the pause.
    pub before: &'a str,
    /// What the leader does after the pause. `$name` is `old` or `new`.
    pub write: &'a str,
    pub files: &'a [(&'a str, &'a str)],
    pub environment: &'a [(String, String)],
}

impl FencedWrite<'_> {
    fn script(&self, name: &str, pause: &str) -> Result<String> {
        let document = fencing()?;
        let read_term = document.example("read-term")?;
        let Self { given, before, write, .. } = self;
        Ok(format!("name={name}\n{read_term}\n{given}\nread_term || exit 9\n{before}\n{pause}\n{write}\n"))
    }

    /// The old leader reads its term and is paused. It is still the only leader.
    pub fn pause_the_old_leader(&self, fixture: &LeaderAndStandby) -> Result<Script> {
        let environment = [&fixture.environment(&fixture.old), self.environment].concat();
        let mut script = Script::start(&self.script("old", PAUSE)?, self.files, &environment)?;
        script.wait_until_paused()?;
        Ok(script)
    }

    /// The new leader does the same without a pause.
    pub fn let_the_new_leader_write(&self, fixture: &LeaderAndStandby) -> Result<()> {
        let environment = [&fixture.environment(&fixture.new), self.environment].concat();
        let ended = Script::start(&self.script("new", "")?, self.files, &environment)?.wait()?;
        anyhow::ensure!(ended.code == Some(0), "the new leader could not write: {ended:?}");
        Ok(())
    }
}

/// Runs all trials at once: the old leaders are paused, a new leader takes over and writes, and then the old ones
/// continue. Returns how each old one ended.
pub fn run<const N: usize>(fixture: &mut LeaderAndStandby, trials: [&FencedWrite<'_>; N]) -> Result<[ScriptResult; N]> {
    let mut paused = Vec::with_capacity(N);
    for trial in trials {
        paused.push(trial.pause_the_old_leader(fixture)?);
    }
    fixture.fail_over()?;
    for trial in trials {
        trial.let_the_new_leader_write(fixture)?;
    }
    let ended: Result<Vec<ScriptResult>> = paused.into_iter().map(Script::resume).collect();
    ended?.try_into().ok().context("every trial must have a result")
}

#[test]
fn every_example_of_the_document_is_run() -> Result<()> {
    assert_eq!(fencing()?.names(), RUN);
    Ok(())
}

#[tokio::test]
async fn a_standby_reads_no_term() -> Result<()> {
    let fixture = LeaderAndStandby::start().await?;
    let term = fixture.old.wait_until_leading()?;
    let text = format!("{}\nread_term && echo $epoch/$term", fencing()?.example("read-term")?);
    for (sidecar, out) in [(&fixture.old, format!("0/{term}\n")), (&fixture.new, String::new())] {
        let ended = Script::start(&text, &[], &fixture.environment(sidecar))?.wait()?;
        assert_eq!(ended.out, out, "{ended:?}");
        assert_eq!(ended.code == Some(0), !out.is_empty(), "{ended:?}");
    }
    Ok(())
}
