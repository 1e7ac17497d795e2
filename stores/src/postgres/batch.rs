//! Behind a pooler, a connection carries one transaction in each round trip. That is too few for the renewals of many jobs
//! on a slow network. So the statements that wait for the connection share its next transaction.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, WeakShared};

use super::failure::PostgresError;
use super::session::{Column, Session, Values};

/// A batch keeps its rows locked until its last statement has ended. So many take some tens of milliseconds.
const STATEMENTS_MAX: usize = 128;

/// The first column of each statement, in the order of their arrival. `None`: one has failed, so all were rolled back.
type Results = Result<Option<Arc<[Vec<String>]>>, PostgresError>;
/// The values and the text of each statement. `None` when the batch has been sent.
type Statements = Arc<Mutex<Option<Vec<(Vec<Option<String>>, String)>>>>;

/// What keeps a session open.
pub(super) trait SessionOwner: Send + Sync + 'static {
    fn session(&self) -> &Session;
}

/// The batches of one connection.
#[derive(Default)]
pub(super) struct Batches {
    newest: Mutex<Option<Batch>>,
    /// Held while a batch waits for its response.
    turn: Arc<tokio::sync::Mutex<()>>,
}

/// Each of its callers drives it, so any of them may leave.
struct Batch {
    statements: Statements,
    results: WeakShared<BoxFuture<'static, Results>>,
}

impl Batches {
    /// Runs a statement that locks at most one row, whose key is in its first values.
    pub(super) async fn run(
        &self,
        owner: &Arc<impl SessionOwner>,
        sql: &str,
        values: Values<'_>,
        timeout: Duration,
    ) -> Column {
        let statement = (values.iter().map(|value| value.map(str::to_owned)).collect(), sql.to_owned());
        let (place, results) = {
            let mut newest = lock(&self.newest);
            let joined = newest.as_ref().and_then(|batch| {
                let (results, mut statements) = (batch.results.upgrade()?, lock(&batch.statements));
                let statements = statements.as_mut().filter(|all| all.len() < STATEMENTS_MAX)?;
                statements.push(statement.clone());
                Some((statements.len() - 1, results))
            });
            joined.unwrap_or_else(|| {
                let statements = Arc::new(Mutex::new(Some(vec![statement])));
                let results = send(Arc::clone(owner), Arc::clone(&self.turn), Arc::clone(&statements), timeout);
                let results = results.boxed().shared();
                *newest = results.downgrade().map(|results| Batch { statements, results });
                (0, results)
            })
        };
        match results.await? {
            Some(results) => Ok(results[place].clone()),
            // A locked row of another job must not fail this one.
            None => owner.session().run(sql, values, timeout).await,
        }
    }
}

async fn send(
    owner: Arc<impl SessionOwner>,
    turn: Arc<tokio::sync::Mutex<()>>,
    all: Statements,
    timeout: Duration,
) -> Results {
    let _turn = turn.lock().await;
    let mut all: Vec<_> = lock(&all).take().into_iter().flatten().zip(0_usize..).collect();
    // All processes lock rows in the same order, so their batches cannot deadlock.
    all.sort();
    let values: Vec<Vec<_>> =
        all.iter().map(|((values, _), _)| values.iter().map(Option::as_deref).collect()).collect();
    let statements: Vec<_> = all.iter().zip(&values).map(|(((_, sql), _), values)| (&**sql, &**values)).collect();
    let mut results = vec![Vec::new(); all.len()];
    for (column, (_, place)) in owner.session().run_all(&statements, timeout).await?.into_iter().zip(&all) {
        results[*place] = match column {
            Ok(rows) => rows,
            Err(failure) => return if all.len() == 1 { Err(failure) } else { Ok(None) },
        };
    }
    Ok(Some(results.into()))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
