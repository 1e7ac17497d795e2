//! Rows in PostgreSQL.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use tokio::runtime::Runtime;
use tokio_postgres::{Client, Row, Statement};

use super::{CLAIM, Kind, Record, Share, Store, Write, in_tasks};
use crate::environment::runtime;
use crate::postgres::Server;

const TABLE: &str = "CREATE TABLE IF NOT EXISTS claims (name text PRIMARY KEY, record text)";
const CREATE: &str = "INSERT INTO claims VALUES ($1, $2) ON CONFLICT DO NOTHING";
const DELETE: &str = "DELETE FROM claims WHERE name = $1 AND record = $2";
/// Each write gives a row another `xmin`.
const RECORDS: &str = "SELECT job, xmin::text, election = 'test/sessions' FROM bellwether WHERE election <> 'test'";
const SESSION: &str = "SELECT FROM bellwether WHERE (namespace, election, job) = ('default', 'test/sessions', $1)";

struct Connection {
    client: Client,
    create: Statement,
    delete: Statement,
}

pub(super) struct Rows {
    /// One for each writer of the floor.
    connections: Vec<Arc<Connection>>,
    runtime: Runtime,
    server: Server,
}

impl Rows {
    pub(super) fn start() -> Result<Self> {
        let (server, runtime) = (Server::start()?, runtime()?);
        let connect = async || {
            let client = server.connect().await?;
            client.batch_execute(TABLE).await?;
            let (create, delete) = (client.prepare(CREATE).await?, client.prepare(DELETE).await?);
            anyhow::Ok(Arc::new(Connection { client, create, delete }))
        };
        let connections = Kind::Postgres.shares(0).map(|_| runtime.block_on(connect())).collect::<Result<_>>()?;
        Ok(Self { connections, runtime, server })
    }
}

impl Store for Rows {
    fn flags(&self) -> Vec<String> {
        vec!["--postgres-url".into(), self.server.url()]
    }

    fn records(&self) -> Result<Vec<Record>> {
        let rows = self.runtime.block_on(self.connections[0].client.query(RECORDS, &[]))?;
        let record = |row: &Row| Record { name: row.get(0), version: row.get(1), is_session: row.get(2) };
        Ok(rows.iter().map(record).collect())
    }

    fn has_session(&self, name: &str) -> Result<bool> {
        Ok(self.runtime.block_on(self.connections[0].client.execute(SESSION, &[&name]))? > 0)
    }

    fn write(&self, write: Write, records: usize) -> Result<Duration> {
        let writer = |(connection, share): (Arc<Connection>, Share)| async move {
            let statement = match write {
                Write::Create => &connection.create,
                Write::Delete => &connection.delete,
            };
            for index in share {
                ensure!(connection.client.execute(statement, &[&index.to_string(), &CLAIM]).await? == 1);
            }
            Ok(())
        };
        in_tasks(&self.runtime, self.connections.iter().cloned().zip(Kind::Postgres.shares(records)).map(writer))
    }
}
