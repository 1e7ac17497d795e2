//! The PostgreSQL of the electors: what it counts, and how long a commit takes.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use serde::{Deserialize, Serialize};
use support::Moment;
use support::postgres::{Postgres, PostgresOptions, USER};
use tokio_postgres::{Client, NoTls};

use crate::elector::Elector;
use crate::machine::{file_system, said};
use crate::stats::Times;

/// Each has a database of its own, because the server counts by database.
const ELECTORS: [Elector; 3] = [Elector::BellwetherPostgres, Elector::BellwetherPostgresAtOnce, Elector::ShedLock];
/// Commits wait for the disk. Autovacuum would add its own connections and writes to the counts.
const SETTINGS: [&str; 3] = ["fsync = on", "autovacuum = off", "shared_preload_libraries = 'pg_stat_statements'"];
/// `ShedLock` does not create its table.
const SHEDLOCK_TABLE: &str = "CREATE TABLE shedlock \
    (name varchar(64) PRIMARY KEY, lock_until timestamp NOT NULL, locked_at timestamp NOT NULL, locked_by text NOT NULL)";

/// What the candidates of one idle election cost the server.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct DatabaseLoad {
    pub connections: u32,
    /// Per minute.
    pub statements: f64,
    /// Commits that write, per minute. Each of them writes one row, and the server counts the rows.
    pub commits: f64,
}

/// A running server.
pub struct Server(Postgres);

impl Server {
    /// Starts it. It asks for no password, like the etcd that it is compared with.
    pub fn start() -> Result<Self> {
        let access = [&*format!("host all {USER} 127.0.0.1/32 trust")];
        let options = PostgresOptions { access: &access, settings: &SETTINGS, ..PostgresOptions::default() };
        let server = Postgres::start_with(&options)?;
        server.sql(&format!(
            "CREATE EXTENSION pg_stat_statements; SET ROLE {USER}; CREATE TABLE floor AS SELECT 0 AS version"
        ))?;
        for elector in ELECTORS {
            server.sql(&format!("CREATE DATABASE {} OWNER {USER}", elector.slug()))?;
        }
        server.sql_in(&Elector::ShedLock.slug(), &format!("SET ROLE {USER}; {SHEDLOCK_TABLE}"))?;
        // Otherwise the server writes the new databases to the disk during the measurements.
        server.sql("CHECKPOINT")?;
        Ok(Self(server))
    }

    pub const fn address(&self) -> SocketAddr {
        self.0.address()
    }

    /// What a sidecar needs for the database `postgres`.
    pub fn url(&self) -> String {
        format!("postgres://{USER}@{}/postgres", self.address())
    }

    /// A connection to that database. It works while the current runtime runs.
    pub async fn connect(&self) -> Result<Client> {
        let socket = tokio::net::TcpStream::connect(self.address()).await?;
        socket.set_nodelay(true)?;
        let (client, io) =
            tokio_postgres::Config::new().user(USER).dbname("postgres").connect_raw(socket, NoTls).await?;
        tokio::spawn(io);
        Ok(client)
    }

    /// Its version, and the file system of its data. That is a temporary folder, which may be in memory.
    pub fn version(&self) -> Result<String> {
        let version = self.0.sql("SELECT split_part(current_setting('server_version'), ' ', 1)")?;
        Ok(format!("{version}, with its data on {}", file_system(self.0.socket_folder())?))
    }

    /// The times of updates of one row on an open TCP connection, each after this pause, as `psql` measures them.
    pub fn commits(&self, pause: Duration, amount: usize) -> Result<Times> {
        let mut psql = self.0.psql("postgres");
        let (update, sleep) = ("UPDATE floor SET version = version + 1", format!("\\! sleep {}", pause.as_secs_f64()));
        // The first statement of a connection is slower, and the electors have already sent theirs.
        psql.args(["--dbname", &self.0.url(), "-c", update, "-c", "\\timing on"]);
        let output = said(psql.args(["-c", &sleep, "-c", update].repeat(amount)))?;
        let millis = output.lines().filter_map(|line| line.strip_prefix("Time: ")?.split(' ').next()?.parse().ok());
        let times: Times = millis.map(|millis: f64| Duration::from_secs_f64(millis / 1e3)).collect();
        ensure!(times.len() == amount, "psql has not printed {amount} times: {output}");
        Ok(times)
    }

    /// Waits this long, and returns what each elector has done meanwhile.
    pub fn loads(&self, length: Duration) -> Result<BTreeMap<Elector, DatabaseLoad>> {
        let count = |it| anyhow::Ok((it, Moment::now(), self.counters(it)?));
        let before = ELECTORS.into_iter().map(count).collect::<Result<Vec<_>>>()?;
        std::thread::sleep(length);
        let load = |(elector, begun, [_, statements, rows]): (_, _, [u32; 3])| {
            let minutes = Moment::now().since(begun).as_secs_f64() / 60.0;
            let [connections, statements_now, rows_now] = self.counters(elector)?;
            let [statements, commits] =
                [statements_now - statements, rows_now - rows].map(|it| f64::from(it) / minutes);
            Ok((elector, DatabaseLoad { connections, statements, commits }))
        };
        before.into_iter().map(load).collect()
    }

    /// Its open connections, and its statements and written rows so far.
    fn counters(&self, elector: Elector) -> Result<[u32; 3]> {
        let row = self.0.sql(&format!(
            "SELECT numbackends, (SELECT coalesce(sum(calls), 0) FROM pg_stat_statements WHERE dbid = datid),
                tup_inserted + tup_updated + tup_deleted
             FROM pg_stat_database WHERE datname = '{}'",
            elector.slug()
        ))?;
        let numbers = row.split('|').map(str::parse).collect::<Result<Vec<u32>, _>>().with_context(|| row.clone())?;
        let Ok(numbers) = numbers.try_into() else { bail!("PostgreSQL has not sent three counters: {row}") };
        Ok(numbers)
    }
}
