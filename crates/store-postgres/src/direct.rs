//! A connection without a pooler. Its settings and its prepared statements last, so a call sends only its values.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_process::mutex::Mutex;
use futures_util::future::try_join3;
use tokio::io::AsyncReadExt as _;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Error, Row, Statement};

use super::server_settings;
use super::wire::{Established, Wire};

/// Has a row if the process `$1` serves this connection, and sees the port `$2` at its other end. PgBouncer announces a
/// process that it has made up. A pooler that repeats what a server has announced still connects from another port.
pub(super) const IS_DIRECT: &str =
    "SELECT '' WHERE pg_backend_pid()::text = $1 AND inet_client_port()::text IS NOT DISTINCT FROM $2";

#[derive(Default)]
pub(super) struct Direct {
    sent: Mutex<Sent>,
}

#[derive(Default)]
struct Sent {
    /// What the server's time limits are derived from.
    attempt_timeout: Option<Duration>,
    /// The statements that have succeeded. None contains a value, so there are only as many as the program has.
    statements: BTreeMap<String, Option<Statement>>,
}

/// The id of the server's process, as it was announced at the login. The library shows it only in a request to cancel,
/// so this writes one into memory: its length, its code, the id and a key.
pub(super) async fn announced_process(client: &Client) -> Option<String> {
    let (into, mut request) = tokio::io::duplex(1024);
    client.cancel_token().cancel_query_raw(Wire::new(into, None, None), Established).await.ok()?;
    request.read_u64().await.ok()?;
    Some(request.read_i32().await.ok()?.to_string())
}

impl Direct {
    /// Runs one statement in a transaction of its own, and returns after the commit. That always takes one round trip: a
    /// statement is prepared alongside its second use, for the later ones.
    pub(super) async fn query(
        &self,
        client: &Client,
        sql: &str,
        values: &[(&(dyn ToSql + Sync), Type)],
        attempt_timeout: Duration,
    ) -> Result<Vec<Row>, Error> {
        let known = self.sent.lock().statements.get(sql).cloned();
        let set = async {
            if self.sent.lock().attempt_timeout.replace(attempt_timeout) != Some(attempt_timeout) {
                client.batch_execute(&server_settings::for_connection(attempt_timeout)).await?;
            }
            Ok(())
        };
        let prepare = async {
            if matches!(known, Some(None)) {
                let prepared = client.prepare_typed(sql, &vec![Type::TEXT; values.len()]).await?;
                self.sent.lock().statements.insert(sql.to_owned(), Some(prepared));
            }
            Ok(())
        };
        let query = async {
            if let Some(Some(prepared)) = &known {
                let values: Vec<_> = values.iter().map(|(value, _)| *value).collect();
                return client.query(prepared, &values).await;
            }
            let rows = client.query_typed(sql, values).await?;
            self.sent.lock().statements.entry(sql.to_owned()).or_default();
            Ok(rows)
        };
        Ok(try_join3(set, prepare, query).await?.2)
    }
}
