//! With `--lock postgres`, the application compares its term with the lock's own row.

use anyhow::{Result, ensure};
use support::postgres::{DATABASE, PASSWORD, Postgres};
use support::{Sidecar, SidecarOptions, wait_for};

use super::fencing;
use super::postgres::{application, assert_refused, server};
use crate::script::Script;

/// The line with which `psql` pauses itself.
pub const PAUSE: &str = "\\! kill -STOP $PPID\n";
/// Turns off the document's time limit for a paused transaction.
pub const NO_TIME_LIMIT: &str = "SET idle_in_transaction_session_timeout = 0;\n";
/// The totals that the old and the new leader write.
const OLD: &str = "1";
const NEW: &str = "2";

/// An election whose first leader leads.
struct Election {
    old: Sidecar,
    postgres: Postgres,
}

pub fn join(postgres: &Postgres, identity: &str) -> Result<Sidecar> {
    let mut options = SidecarOptions::new(identity, &[]);
    "web".clone_into(&mut options.election);
    let options = options.with(&["--namespace", "default", "--lease-ttl", "3s", "--lock", "postgres"]);
    Sidecar::start(&options.with(&["--postgres-url", &postgres.url()]).with_env("PGPASSWORD", PASSWORD))
}

impl Election {
    fn start(example: &str) -> Result<Self> {
        let postgres = server()?;
        let old = join(&postgres, "web-0")?;
        old.wait_until_leading()?;
        let document = fencing()?;
        postgres.sql(&[document.example("pg-table")?, document.example(example)?].concat())?;
        Ok(Self { old, postgres })
    }

    /// The application of this sidecar reads its term, and runs the SQL.
    fn run(&self, sidecar: &Sidecar, total: &str, sql: &str) -> Result<Script> {
        let script = format!(
            "BELLWETHER_API=http://{}\n{}\nuntil read_term; do sleep 0.1; done\n\
             exec psql -X -v ON_ERROR_STOP=1 -v epoch=$epoch -v term=$term -v total={total} -f sql",
            sidecar.http(),
            fencing()?.example("read-term")?,
        );
        Script::start(&script, &[("sql", sql)], &application(&self.postgres, DATABASE))
    }

    fn pause_the_old_leader(&self, sql: &str) -> Result<Script> {
        let mut script = self.run(&self.old, OLD, sql)?;
        script.wait_until_paused()?;
        Ok(script)
    }

    /// Freezes the old leader's sidecar too, and starts another one.
    fn replace_the_old_leader(&mut self) -> Result<Sidecar> {
        self.old.freeze()?;
        join(&self.postgres, "web-1")
    }

    fn let_the_new_leader_write(&self, new: &Sidecar, sql: &str) -> Result<()> {
        new.wait_until_leading()?;
        let ended = self.run(new, NEW, sql)?.wait()?;
        ensure!(ended.code == Some(0), "the new leader could not write: {ended:?}");
        Ok(())
    }

    fn total(&self) -> Result<String> {
        self.postgres.sql("SELECT total FROM report")
    }
}

fn example(name: &str) -> Result<String> {
    Ok(fencing()?.example(name)?.to_owned())
}

/// The transaction with a pause between the check and the write.
pub fn paused_in_the_middle(sql: &str) -> String {
    sql.replace("INSERT", &format!("{PAUSE}INSERT"))
}

#[test]
fn a_leader_that_was_frozen_before_its_write_is_refused_after_the_next_claim() -> Result<()> {
    let mut election = Election::start("pg-lock-rights")?;
    let sql = example("pg-lock-write")?;
    let checked = election.pause_the_old_leader(&format!("{PAUSE}{sql}"))?;
    let unchecked = election.pause_the_old_leader(&format!("{PAUSE}{}", sql.replace("1 / count(*)", "count(*)")))?;
    let new = election.replace_the_old_leader()?;
    new.wait_until_leading()?;

    let ended = checked.resume()?;
    assert!(ended.err.contains("division by zero"), "{ended:?}");
    assert_eq!(election.total()?, "", "it is refused although the new leader has not written yet");
    election.let_the_new_leader_write(&new, &sql)?;
    assert_eq!(election.total()?, NEW);
    unchecked.resume()?;
    assert_eq!(election.total()?, OLD, "without the check, the old leader's write succeeds");
    Ok(())
}

/// The old leader is frozen between its check and its write. It continues when the next claim waits, or when the next
/// leader has written. Returns the total in the end.
fn freeze_in_the_middle(setup: &str, sql: &str) -> Result<String> {
    let mut election = Election::start(setup)?;
    let old = election.pause_the_old_leader(&format!("{NO_TIME_LIMIT}{}", paused_in_the_middle(sql)))?;
    // The transaction must not block renewals, and they must not end its lock.
    for _ in 0..2 {
        let version = election.postgres.sql("SELECT version FROM bellwether")?;
        election.postgres.wait_until(&format!("SELECT version > {version} FROM bellwether"))?;
    }
    let new = election.replace_the_old_leader()?;
    let leads = || anyhow::Ok(new.leader()?.0 == 200);
    wait_for("the next claim waits or succeeds", || {
        Ok(leads()? || election.postgres.sql("SELECT count(*) > 0 FROM pg_locks WHERE NOT granted")? == "t")
    })?;
    let has_overtaken = leads()?;
    if has_overtaken {
        election.let_the_new_leader_write(&new, sql)?;
    }
    let ended = old.resume()?;
    ensure!(ended.code == Some(0), "the old leader could not commit: {ended:?}");
    if !has_overtaken {
        election.let_the_new_leader_write(&new, sql)?;
    }
    election.total()
}

#[test]
fn a_leader_that_is_frozen_in_its_transaction_commits_before_the_next_one_leads() -> Result<()> {
    assert_eq!(freeze_in_the_middle("pg-lock-rights", &example("pg-lock-write")?)?, NEW);
    Ok(())
}

#[test]
fn control_without_the_row_lock_old_work_lands_after_the_new_leaders() -> Result<()> {
    let sql = example("pg-lock-write")?.replace("FOR KEY SHARE", "");
    assert_eq!(freeze_in_the_middle("pg-lock-rights", &sql)?, OLD);
    Ok(())
}

#[test]
fn the_time_limit_ends_a_frozen_transaction_and_lets_the_next_one_lead() -> Result<()> {
    let mut election = Election::start("pg-lock-rights")?;
    let sql = example("pg-lock-write")?;
    let old = election.pause_the_old_leader(&paused_in_the_middle(&sql))?;
    let new = election.replace_the_old_leader()?;
    election.let_the_new_leader_write(&new, &sql)?;
    let ended = old.resume()?;
    assert_eq!(ended.code, Some(2), "psql must have lost its connection: {ended:?}");
    assert_eq!(election.total()?, NEW);
    Ok(())
}

#[test]
fn the_function_needs_no_rights_on_the_lock_and_works_in_the_trigger() -> Result<()> {
    let sql = example("pg-transaction")?;
    assert_eq!(freeze_in_the_middle("pg-lock-function", &sql)?, NEW);

    let mut election = Election::start("pg-lock-function")?;
    election.postgres.sql(&example("pg-trigger")?)?;
    let sql =
        "SET bellwether.epoch = :'epoch'; SET bellwether.term = :'term'; INSERT INTO report VALUES (now(), :total)";
    let old = election.pause_the_old_leader(&format!("{PAUSE}{sql}"))?;
    let new = election.replace_the_old_leader()?;
    election.let_the_new_leader_write(&new, sql)?;
    assert_refused(&old.resume()?, 3);
    Ok(())
}
