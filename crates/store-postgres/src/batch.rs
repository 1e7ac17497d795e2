//! Behind a pooler, a connection carries one transaction in each round trip. That is too few for the renewals of many jobs
//! on a slow network. So the statements that wait for the connection share its next transaction.

use std::sync::Arc;
use std::time::Duration;

use bellwether_process::mutex::Mutex;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, WeakShared};

use super::failure::{PostgresError, WAITS_FOR_REPLICA};
use super::session::{Column, Session};

/// A batch keeps its rows locked until its last statement has ended. So many take some tens of milliseconds.
const STATEMENTS_MAX: usize = 128;
/// The namespace, the election and the job.
const KEY_VALUES: usize = 3;

/// One for each statement, in the order of their arrival.
type Results = Result<Arc<[Column]>, PostgresError>;
/// `None` when the batch has been sent.
type Unsent = Arc<Mutex<Option<Vec<JobStatement>>>>;

/// It locks at most one row, whose key is in its first values.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct JobStatement {
    pub(super) sql: String,
    pub(super) values: Vec<Option<String>>,
    pub(super) is_write: bool,
}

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
    statements: Unsent,
    results: WeakShared<BoxFuture<'static, Results>>,
}

impl Batches {
    pub(super) async fn run(
        &self,
        owner: &Arc<impl SessionOwner>,
        statement: JobStatement,
        timeout: Duration,
    ) -> Column {
        let (place, results) = {
            let mut newest = self.newest.lock();
            let joined = newest.as_ref().and_then(|batch| {
                let results = batch.results.upgrade()?;
                Some((add(batch.statements.lock().as_mut()?, &statement)?, results))
            });
            joined.unwrap_or_else(|| {
                let statements = Arc::new(Mutex::new(Some(vec![statement])));
                let (owner, turn, unsent) = (Arc::clone(owner), Arc::clone(&self.turn), Arc::clone(&statements));
                let results = async move {
                    let _turn = turn.lock().await;
                    let all = unsent.lock().take().unwrap_or_default();
                    send(owner.session(), &all, timeout).await
                };
                let results = results.boxed().shared();
                *newest = results.downgrade().map(|results| Batch { statements, results });
                (0, results)
            })
        };
        results.await?[place].clone()
    }
}

/// Returns the place of the statement's result. Equal lists of all jobs share one, or they could take up all memory.
fn add(all: &mut Vec<JobStatement>, new: &JobStatement) -> Option<usize> {
    let equal =
        all.iter().position(|it| it == new).filter(|_| !new.is_write && new.key().last() == Some(&Some(String::new())));
    equal.or_else(|| {
        (all.len() < STATEMENTS_MAX).then(|| {
            all.push(new.clone());
            all.len() - 1
        })
    })
}

/// A statement that the server refuses rolls all back. It keeps its error, and the others are sent again.
async fn send(session: &Session, all: &[JobStatement], timeout: Duration) -> Results {
    let values: Vec<Vec<_>> = all.iter().map(|it| it.values.iter().map(Option::as_deref).collect()).collect();
    let (mut results, mut open) = (vec![Ok(Vec::new()); all.len()], (0..all.len()).collect::<Vec<_>>());
    // All processes lock rows in the same order, so their batches cannot deadlock.
    open.sort_by_key(|place| all[*place].key());
    while !open.is_empty() {
        let statements: Vec<_> = open.iter().map(|place| (&*all[*place].sql, &*values[*place])).collect();
        let mut columns = session.run_all(&statements, timeout).await?;
        match columns.iter().enumerate().find_map(|(at, column)| Some((at, column.as_ref().err()?))) {
            // The transaction may have committed.
            Some((_, failure)) if failure.code.is_empty() && failure.message != WAITS_FOR_REPLICA => {
                return Err(failure.clone());
            }
            Some((at, _)) => results[open.remove(at)] = columns.swap_remove(at),
            None => open.drain(..).zip(columns).for_each(|(place, column)| results[place] = column),
        }
    }
    Ok(results.into())
}

impl JobStatement {
    fn key(&self) -> &[Option<String>] {
        &self.values[..KEY_VALUES]
    }
}
