//! `bellwether lock` when the store loses its records. The holder is frozen, so its command runs until its right ends.

use std::fs;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, bail, ensure};
use etcd_client::DeleteOptions;
use nix::sys::signal::Signal;
use support::postgres::{PASSWORD, Postgres, url_of};
use support::process::Process;
use support::sidecar::{Lock, LockStore};
use support::{PATIENCE, wait_for};
use tempfile::TempDir;

/// It ends only when it is killed.
const HOLDER: &str = "trap '' TERM; echo $$ > pid.new; mv pid.new pid; while :; do sleep 0.05; done";
/// It notes whether the holder's command still runs.
const WAITER: &str = "if grep -qs '^State:.[^Z]' /proc/$(cat pid)/status; then touch overlap; fi";

/// The commands of one lock.
struct Commands {
    store: Vec<String>,
    control: Option<&'static str>,
    folder: TempDir,
}

impl Commands {
    fn new(store: &[&str], control: Option<&'static str>) -> Result<Self> {
        Ok(Self { store: store.iter().map(ToString::to_string).collect(), control, folder: TempDir::new()? })
    }

    fn start(&self, lease: &str, script: &str) -> Result<Process> {
        Process::spawn(self.command(lease, script))
    }

    fn command(&self, lease: &str, script: &str) -> Command {
        let mut command = support::bellwether();
        command.env("PGPASSWORD", PASSWORD);
        command.envs(self.control.map(|name| ("BELLWETHER_SABOTAGE", name)));
        command.args(["lock", "migrate", "--election", "test", "--lease-ttl", lease]).args(&self.store);
        command.args(["--", "/bin/sh", "-c", script]).current_dir(&self.folder).stdin(Stdio::null());
        command
    }

    fn start_holder(&self, lease: &str) -> Result<Process> {
        let holder = self.start(lease, HOLDER)?;
        wait_for("the holder's command", || Ok(self.folder.path().join("pid").exists()))?;
        Ok(holder)
    }

    fn loses_its_lock(&self, lease: &str, fault: impl FnOnce() -> Result<()>, words: &str) -> Result<String> {
        let (mut command, log) = (self.command(lease, HOLDER), self.folder.path().join("log"));
        command.stderr(fs::File::create(&log)?);
        let mut holder = Process::spawn(command)?;
        wait_for("the holder's command", || Ok(self.folder.path().join("pid").exists()))?;
        fault()?;
        let (code, said) = (holder.wait_exit()?.code(), fs::read_to_string(log)?);
        ensure!(code == Some(75) && said.contains(words), "{said}");
        Ok(said)
    }

    /// The waiters must run after the holder. In a control, one must run beside it.
    fn judge(&self, waiters: impl IntoIterator<Item = Process>) -> Result<()> {
        for mut waiter in waiters {
            ensure!(waiter.wait_exit()?.success());
        }
        let has_overlap = self.folder.path().join("overlap").exists();
        ensure!(has_overlap == self.control.is_some(), "overlap: {has_overlap}, without {:?}", self.control);
        Ok(())
    }
}

async fn delete_all(store: &LockStore, lock: Lock) -> Result<()> {
    let value_of = |flag| store.arguments().into_iter().skip_while(|it| *it != flag).nth(1).context(flag);
    match lock {
        Lock::Postgres => {
            // A waiter would exit if it saw the new schema without the permission.
            let anew = "DROP SCHEMA public CASCADE; CREATE SCHEMA public; GRANT ALL ON SCHEMA public TO PUBLIC";
            store.postgres()?.sql(&format!("BEGIN; {anew}; COMMIT"))?;
        }
        Lock::Etcd => {
            store.etcd()?.any_client().await?.delete("/bellwether/", Some(DeleteOptions::new().with_prefix())).await?;
        }
        Lock::File => fs::rename(value_of("--lock-dir")?, format!("{}.old", value_of("--lock-dir")?))?,
        Lock::Queue | Lock::Lease => bail!("{lock} is not tested here"),
    }
    Ok(())
}

async fn delete_while_two_wait(lock: Lock, control: Option<&'static str>) -> Result<()> {
    let store = LockStore::start(lock).await?;
    let commands = Commands::new(&store.arguments(), control)?;
    let mut holder = commands.start_holder("10s")?;
    let waiters = [commands.start("10s", WAITER)?, commands.start("10s", WAITER)?];
    let has_all = async {
        // Three sessions and one claim. In a folder, each process also has a sign of life.
        while store.records_of_locks().await?.iter().filter(|it| !it.contains("alive") && !it.contains('+')).count() < 4
        {
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
        anyhow::Ok(())
    };
    tokio::time::timeout(PATIENCE, has_all).await??;
    holder.signal(Signal::SIGSTOP)?;
    delete_all(&store, lock).await?;
    commands.judge(waiters)
}

fn lose_a_longer_lease(control: Option<&'static str>) -> Result<()> {
    let mut old = Postgres::start()?;
    let mut new = old.replica()?;
    let commands = Commands::new(&["--postgres-url", &url_of(&[old.address(), new.address()])], control)?;
    ensure!(commands.start("4s", "true")?.wait_exit()?.success());
    new.catch_up_with(&old)?;
    new.cut_replication()?;
    let mut holder = commands.start_holder("2m")?;
    old.kill9()?;
    holder.signal(Signal::SIGSTOP)?;
    new.promote()?;
    commands.judge([commands.start("4s", WAITER)?])
}

#[tokio::test]
async fn waiters_do_not_take_a_new_table_for_free() -> Result<()> {
    delete_while_two_wait(Lock::Postgres, None).await
}

#[tokio::test]
async fn waiters_do_not_take_a_deleted_prefix_for_free() -> Result<()> {
    delete_while_two_wait(Lock::Etcd, None).await
}

#[tokio::test]
async fn waiters_do_not_take_a_new_folder_for_free() -> Result<()> {
    delete_while_two_wait(Lock::File, None).await
}

#[test]
fn a_command_that_loses_its_lock_names_the_limit_of_its_lease() -> Result<()> {
    let mut server = Postgres::start()?;
    let commands = Commands::new(&["--postgres-url", &server.url()], None)?;
    ensure!(commands.start("6s", "true")?.wait_exit()?.success());
    let said = commands.loses_its_lock("60s", || server.kill9(), "its lease was only 6s")?;
    ensure!(!said.contains("named locks keep to"), "cron would mail this for every run: {said}");
    Ok(())
}

#[test]
fn a_command_whose_table_is_dropped_names_that_cause() -> Result<()> {
    let server = Postgres::start()?;
    let commands = Commands::new(&["--postgres-url", &server.url()], None)?;
    let said =
        commands.loses_its_lock("16s", || server.sql("DROP TABLE bellwether").map(drop), "somebody has deleted")?;
    ensure!(!said.contains("its lease was only"), "{said}");
    Ok(())
}

/// Only `make soak` runs these. A control needs the second command to be faster than the holder's right.
mod soak {
    use super::*;

    #[test]
    fn a_failover_that_loses_a_longer_lease_gives_no_second_holder() -> Result<()> {
        lose_a_longer_lease(None)
    }

    #[cfg(feature = "sabotage")]
    #[tokio::test]
    async fn without_the_wait_after_a_deletion_two_commands_run() -> Result<()> {
        for lock in [Lock::Postgres, Lock::Etcd, Lock::File] {
            delete_while_two_wait(lock, Some("no-deletion-wait")).await.with_context(|| lock.to_string())?;
        }
        Ok(())
    }

    #[cfg(feature = "sabotage")]
    #[test]
    fn with_the_longer_lease_at_once_two_commands_run() -> Result<()> {
        lose_a_longer_lease(Some("no-shortest-lease"))
    }
}
