//! A connection without a pooler. Its settings and its prepared statements last, so a call sends only its values.

use futures_util::future::try_join;
use tokio::io::AsyncReadExt as _;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Error, Row, Statement};

use super::wire::{Established, Wire};

/// Has a row if the process `$1` serves this connection, and sees the port `$2` at its other end. PgBouncer announces a
/// process that it has made up. A pooler that repeats what a server has announced still connects from another port.
pub(super) const IS_DIRECT: &str =
    "SELECT '' WHERE pg_backend_pid()::text = $1 AND inet_client_port()::text IS NOT DISTINCT FROM $2";

/// Each statement is planned once. That plan must use the index, also if the table is still empty.
const SETTINGS: &str = "SET default_transaction_isolation = 'read committed'; \
    SET plan_cache_mode = force_generic_plan; SET enable_seqscan = off; SET jit = off";

pub(super) struct Direct {
    /// Statements that are sent before the next one.
    settings: String,
    /// The time limit that the server has, in milliseconds.
    limit: u128,
    /// No statement contains a value, so there are only as many as the program has.
    prepared: Vec<(String, Statement)>,
}

/// The id of the server's process, as it was announced at the login. The library shows it only in a request to cancel,
/// so this writes one into memory: its length, its code, the id and a key.
pub(super) async fn announced_process(client: &Client) -> Option<String> {
    let (into, mut request) = tokio::io::duplex(1024);
    client.cancel_token().cancel_query_raw(Wire::plain(into), Established).await.ok()?;
    request.read_u64().await.ok()?;
    Some(request.read_i32().await.ok()?.to_string())
}

impl Direct {
    pub(super) fn new(common_settings: &str) -> Self {
        Self { settings: format!("{SETTINGS}; {common_settings};"), limit: 0, prepared: Vec::new() }
    }

    /// Runs one statement in a transaction of its own, and returns after the commit. The first use of a statement takes
    /// a second round trip.
    pub(super) async fn query(
        &mut self,
        client: &Client,
        sql: &str,
        values: &[Option<String>],
        limit: u128,
    ) -> Result<Vec<Row>, Error> {
        let Self { settings, limit: known, prepared } = self;
        let set = async {
            if *known != limit {
                let limits = format!("SET statement_timeout = {limit}; SET lock_timeout = {}", limit / 2);
                client.batch_execute(&format!("{settings}{limits}")).await?;
                (*settings, *known) = (String::new(), limit);
            }
            Ok(())
        };
        let query = async {
            let at = prepared.iter().position(|(text, _)| text == sql).unwrap_or(prepared.len());
            if at == prepared.len() {
                prepared.push((sql.to_owned(), client.prepare_typed(sql, &vec![Type::TEXT; values.len()]).await?));
            }
            let values: Vec<_> = values.iter().map(|value| value as &(dyn ToSql + Sync)).collect();
            client.query(&prepared[at].1, &values).await
        };
        Ok(try_join(set, query).await?.1)
    }
}
