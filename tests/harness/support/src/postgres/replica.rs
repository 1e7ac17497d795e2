//! A replica server with asynchronous replication.

use std::fs;
use std::time::Duration;

use anyhow::{Context as _, Result};

use super::{DATABASE, Postgres};
use crate::Proxy;
use crate::proxy::{Direction, Flow};
use crate::tools::run_command;

const REPLICATION_USER: &str = "replicator";
const REPLICATION_PASSWORD: &str = "password-of-replicator";

impl Postgres {
    /// Starts a replica server of this one, and waits until it answers.
    pub fn replica(&self) -> Result<Self> {
        self.sql(&format!(
            "DROP USER IF EXISTS {REPLICATION_USER};
             CREATE USER {REPLICATION_USER} REPLICATION PASSWORD '{REPLICATION_PASSWORD}'"
        ))?;
        let mut replica = Self::without_data()?;
        replica.follow(self)?;
        Ok(replica)
    }

    /// Starts a synchronous replica server whose confirmations are late, so each commit of this server takes `delay`.
    pub fn slow_replica(&self, delay: Duration) -> Result<Self> {
        let replica = self.replica()?;
        self.sql("ALTER SYSTEM SET synchronous_standby_names = '*'; SELECT pg_reload_conf()")?;
        self.wait_until("SELECT count(*) = 1 FROM pg_stat_replication WHERE sync_state = 'sync'")?;
        replica.replication.as_ref().context("it has no primary")?.set(Direction::ToServer, Flow::Delay(delay));
        Ok(replica)
    }

    /// Replaces the data of this stopped server with a copy of the primary's, and starts it as a replica server.
    pub fn follow(&mut self, primary: &Self) -> Result<()> {
        assert!(self.postmaster.is_none(), "a running server cannot get other data");
        let data = self.folder.path().join("data");
        if data.exists() {
            fs::remove_dir_all(data)?;
        }
        let mut backup = self.program("pg_basebackup");
        backup.args(["--pgdata=data", "--checkpoint=fast", "--wal-method=fetch", "--no-sync", "--no-manifest"]);
        backup.envs(primary.environment(DATABASE));
        run_command(backup, "")?;

        let proxy = Proxy::start(primary.address)?;
        let (host, port) = (proxy.address().ip(), proxy.address().port());
        let source = format!("host={host} port={port} user={REPLICATION_USER} password={REPLICATION_PASSWORD}");
        self.folder.write("data/postgresql.auto.conf", &format!("primary_conninfo = '{source}'\n"))?;
        self.folder.write("data/standby.signal", "")?;
        self.replication = Some(proxy);
        self.start_again()
    }

    /// Waits until this replica server has all that the primary has committed by now.
    pub fn catch_up_with(&self, primary: &Self) -> Result<()> {
        let position = primary.sql("SELECT pg_current_wal_flush_lsn()")?;
        self.wait_until(&format!("SELECT pg_last_wal_replay_lsn() >= '{position}'")).with_context(|| self.log())
    }

    /// Nothing that the primary writes after this call reaches this replica server.
    ///
    /// # Errors
    /// When it is not a replica server.
    pub fn cut_replication(&mut self) -> Result<()> {
        self.replication.as_ref().context("this is not a replica server")?.cut_and_refuse();
        self.wait_until("SELECT count(*) = 0 FROM pg_stat_wal_receiver WHERE status = 'streaming'")
    }

    /// Makes this replica server a primary, on a new timeline. Returns when it accepts writes.
    ///
    /// # Errors
    /// When it is not a replica server.
    pub fn promote(&mut self) -> Result<()> {
        self.sql("SELECT pg_promote(wait => false)")?;
        self.wait_until("SELECT NOT pg_is_in_recovery()")?;
        self.replication = None;
        Ok(())
    }
}
