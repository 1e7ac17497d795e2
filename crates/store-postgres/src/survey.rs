//! Reads the state of elections, for the command line.

use std::sync::Arc;
use std::time::Duration;

use bellwether_store::{ElectionName, ElectionState, LockState, StoreCall, StoreError, Survey, SurveyScope, Surveyor};
use bellwether_types::ids::shortened;

use super::connector::LinkUse;
use super::database::Database;
use super::failure::PostgresError;
use super::link::Link;
use super::record::read_record;
use super::records::named;
use super::rows::{Row, Rows};
use super::search::COMPARISON_TIMEOUT;

/// The longest list of elections with nine jobs each. They take a few megabytes.
const ROWS_MAX: usize = 10_000;

pub(super) struct RowSurveyor {
    rows: Rows,
    timeout: Duration,
}

impl RowSurveyor {
    pub(super) fn new(database: &Database, timeout: Duration) -> Self {
        let link = Link::new(&Arc::new(database.only_to_read()), LinkUse::Election);
        Self { rows: Rows { link }, timeout }
    }
}

impl Surveyor for RowSurveyor {
    fn survey(&mut self, scope: SurveyScope) -> StoreCall<'_, Survey> {
        // The table may have been created since the last read.
        if self.rows.link.database.known().lacks_table {
            *self = Self::new(&self.rows.link.database, self.timeout);
        }
        Box::pin(survey(&self.rows, scope, self.timeout))
    }
}

async fn survey(rows: &Rows, scope: SurveyScope, timeout: Duration) -> Result<Survey, StoreError> {
    let database = &rows.link.database;
    // A silent host must not use up the time of one that has answered.
    let limit = if database.settings.hosts.len() > 1 { timeout.saturating_add(COMPARISON_TIMEOUT) } else { timeout };
    let read = tokio::time::timeout(limit, rows.of_elections(scope, ROWS_MAX + 1, limit)).await;
    let read = read.unwrap_or_else(|_elapsed| {
        let connector = &rows.link.connector;
        // The next survey must not depend on a connection that may be dead.
        connector.begin_second_try();
        Err(connector.explain_silence(PostgresError::silent(limit), connector.current().as_deref()))
    });
    let (server, rows) = match read {
        Err(_) if database.known().lacks_table => {
            let note = if database.settings.schema.is_some() {
                "the schema in the URL has no table bellwether; leave out ?schema= to look in the others"
            } else {
                "this database has no table bellwether that the user can see"
            };
            return Ok(Survey { notes: vec![note.into()], ..Survey::default() });
        }
        rows => rows?,
    };
    let missing =
        || if server.of_new_record() == server { LockState::Missing } else { LockState::MissingAfterFailover(server) };
    let election = |name: ElectionName, rows: &[Row]| {
        let lock_in = |row| read_record(row).map(|record| LockState::of(record, row.unrenewed_for(), server));
        let lock = rows.iter().find(|row| row.job.is_empty()).map_or_else(|| Ok(missing()), lock_in);
        ElectionState {
            name,
            kind: "postgres",
            place: database.settings.place(),
            lock: lock.map_err(|it| StoreError::Refused(it.message)),
            records: Ok(rows.iter().filter_map(named).collect()),
        }
    };
    let elections = rows.chunk_by(|one, next| (&one.namespace, &one.election) == (&next.namespace, &next.election));
    let name_of =
        |row: &Row| ElectionName { namespace: shortened(&row.namespace).into(), name: shortened(&row.election).into() };
    let mut elections: Vec<_> = elections.map(|rows| election(name_of(&rows[0]), rows)).collect();
    if scope == SurveyScope::Election && elections.is_empty() {
        elections.push(election(database.election.clone(), &[]));
    }
    let warnings = database.known().warnings.clone();
    let mut survey = Survey { elections, warnings, ..Survey::default() };
    if rows.len() > ROWS_MAX {
        // The last election may have more rows.
        survey.elections.pop();
        survey.is_cut = true;
    }
    Ok(survey)
}
