//! Named locks: the connections that carry their calls, and the watch.

use std::fmt;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use bellwether_locks::FailoverOperation::{ReadServer, WriteServer};
use bellwether_locks::PeerOperation::RenewSession;
use bellwether_locks::{Answer, Call, Failure, Limits, Operation, Slot, Space, Subject, WatchReport};
use bellwether_process::clock;
use bellwether_process::input::HumanDuration;
use bellwether_process::random::random;
use bellwether_store::claim_access::{ClaimAccess, WithFailovers};
use bellwether_store::{Answers, ClaimsUser, Releases};
use bellwether_types::ids::Server;
use bellwether_types::response_time::response_limit;
use futures_util::future::{BoxFuture, join_all, select_all};
use futures_util::{FutureExt as _, StreamExt as _, stream};
use serde_json::Value;
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::sleep;

use super::claim_rows::{SERVER_JOB, answer, join_payload, read_payload, release_payload, slot_job};
use super::claim_statements::LIMITS;
use super::connector::{IDLE_MAX, LinkUse};
use super::database::Database;
use super::link::Link;
use super::listener::{Listener, channel};
use super::parts::LOCKS;
use super::pipeline::NOTIFICATIONS_MAX;
use super::search::Primary;
use super::statement::{Expected, Statement};

/// The connections that only overlapping calls need are closed after so long. The application may need their places.
const EXTRA_IDLE_MAX: Duration = Duration::from_secs(5);
/// A call waits this long for a busy connection before it opens another. A new one costs the server about as much time.
const CONNECT_DELAY: Duration = Duration::from_millis(25);
/// A command's call waits for this part of the attempt timeout. So only a slow server gets another connection.
const SPARE_DELAY_DIVISOR: u32 = 4;
/// On a slow server, that connection serves some renewals of the default lease, and a new one would come too late for them.
const SPARE_IDLE_MAX: Duration = Duration::from_secs(30);

pub(super) struct PostgresClaims {
    session: Link,
    /// A call takes the first link whose mutex is free. So the others connect only when calls overlap.
    pool: [(Mutex<()>, Link); LIMITS.calls_max],
    /// `None` unless this is a command, which has one name and needs no pool. Its calls take turns on the session's link.
    command_turn: Option<Mutex<()>>,
    listener: Listener,
    /// Where new members and the releases that others wait for are announced.
    channel: String,
}

impl PostgresClaims {
    pub(super) fn new(database: &Arc<Database>, user: ClaimsUser) -> Self {
        Self {
            session: Link::new(database, LinkUse::Session),
            pool: std::array::from_fn(|_| (Mutex::new(()), Link::new(database, LinkUse::Locks))),
            command_turn: (user == ClaimsUser::Command).then(Mutex::default),
            listener: Listener::new(&random().to_string()),
            channel: channel(&format!("{}{LOCKS}", database.election)),
        }
    }

    /// On a slow server, a renewal has no time to wait for another call. So a call that has to wait also tries a spare
    /// link. It must not depend on that: behind a pooler in session mode, commands could wait for each other for ever.
    async fn call_of_command(
        &self,
        turn: &Mutex<()>,
        call: &Call<WithFailovers>,
        timeout: Duration,
    ) -> Result<Answer, Failure> {
        // In an outage, the calls that wait share each login.
        self.session.connector.connection(timeout).await?;
        let spare = &self.pool[0].1;
        spare.connector.close_if_idle(SPARE_IDLE_MAX);
        let connect_spare = || async {
            sleep(timeout / SPARE_DELAY_DIVISOR).await;
            // A new connection takes several slow round trips.
            self.session.connector.current().is_some()
                && spare.connector.connection(response_limit(timeout)).await.is_ok()
        };
        // No claim waits for these lists, so they have time for that.
        let is_list = call.subject == Subject::Upkeep && !matches!(call.operation, Operation::RaiseEpoch(_));
        if !(is_list && self.session.has_slow_writes(timeout) && connect_spare().await) {
            tokio::select! {
                biased;
                _turn = turn.lock() => return self.carry_out(&self.session, call, timeout).await,
                true = connect_spare() => {}
            }
        }
        let result = self.carry_out(spare, call, timeout).await;
        note_result(spare, &result);
        result
    }

    /// Waits until a link is free. One without a connection counts only if `may_connect`.
    async fn free_link(&self, may_connect: bool) -> (MutexGuard<'_, ()>, &Link) {
        let turns = self.pool.iter().enumerate().map(|(at, (turn, link))| async move {
            if link.connector.current().is_none() {
                if !may_connect {
                    pending::<()>().await;
                } else if at > 0 {
                    sleep(CONNECT_DELAY).await;
                }
            }
            (turn.lock().await, link)
        });
        select_all(turns.map(Box::pin)).await.0
    }

    /// Returns one answer for each call. Only writes of shards can be several.
    async fn call_in_pool(&self, calls: &[Call<WithFailovers>], timeout: Duration) -> Result<Vec<Answer>, Failure> {
        let wait = response_limit(timeout);
        let (turn, link) = tokio::time::timeout(wait, self.free_link(true)).await.map_err(|_elapsed| {
            Failure::Unavailable(format!("all connections to PostgreSQL were busy for {}", HumanDuration(wait)).into())
        })?;
        // Connecting takes several round trips, so a busy connection may be free sooner.
        let ((_turn, link), failure) = tokio::select! {
            biased;
            connected = link.connector.connection(timeout) => ((turn, link), connected.err()),
            other = self.free_link(false) => {
                drop(turn);
                (other, None)
            }
        };
        let result = match (failure.filter(|_| !link.database.known().lacks_table), calls) {
            (Some(failure), _) => Err(failure.into()),
            (None, [call]) => self.carry_out(link, call, timeout).await.map(|answer| vec![answer]),
            (None, several) => self.write_shards(link, several, timeout).await,
        };
        note_result(link, &result);
        result
    }

    async fn call_together(
        &self,
        calls: Vec<Call<WithFailovers>>,
        timeout: Duration,
    ) -> Vec<(Subject, Result<Answer, Failure>)> {
        let began = clock::now().boot;
        let result = self.call_in_pool(&calls, timeout).await;
        // An application's transaction may have locked one of the rows. That must not keep the others from moving.
        let is_early = clock::now().boot.since(began) < timeout / 2;
        if result.is_err() && is_early && matches!(calls[0].operation, Operation::Release(..)) {
            return join_all(calls.into_iter().map(|call| self.call_alone(call, timeout))).await.concat();
        }
        let result = |at: usize| result.as_ref().map(|answers| answers[at].clone()).map_err(Failure::clone);
        calls.into_iter().enumerate().map(|(at, call)| (call.subject, result(at))).collect()
    }

    async fn write_shards(
        &self,
        link: &Link,
        calls: &[Call<WithFailovers>],
        timeout: Duration,
    ) -> Result<Vec<Answer>, Failure> {
        let (server, found) = Statement::of_shards(calls).run::<Value>(link, calls[0].server, timeout).await?;
        if server != calls[0].server || found.first() == Some(&Value::Bool(false)) {
            return Err(Failure::OtherServer);
        }
        if found.first() == Some(&Value::Bool(true)) {
            return Ok(vec![Answer::NoSession; calls.len()]);
        }
        if let Some(Value::String(uid)) = found.first() {
            check_counter(link, server, uid, timeout).await?;
        }
        let (mut answers, mut payloads) = (Vec::new(), Vec::new());
        for Call { operation, .. } in calls {
            let job = shard_of(operation).map(slot_job);
            answers.push(match (operation, found.iter().find(|row| row["job"].as_str() == job.as_deref())) {
                (_, None) => Answer::Conflict,
                (Operation::Release(slot, _), Some(row)) => {
                    payloads.push(release_payload(row["holder"].as_str().unwrap_or_default(), slot));
                    Answer::Deleted { was_wanted: false }
                }
                (_claim, Some(row)) => answer(operation, server, std::slice::from_ref(row))?,
            });
        }
        link.announce(&self.channel, &payloads, true, timeout).await;
        // What drops one delete drops them all, so one read is enough.
        if let (release @ Operation::Release(_, version), true) = (&calls[0].operation, payloads.is_empty()) {
            Statement::of(release).check_not_dropped(link, server, Expected::of(version), timeout).await?;
        }
        Ok(answers)
    }

    async fn carry_out(&self, link: &Link, call: &Call<WithFailovers>, timeout: Duration) -> Result<Answer, Failure> {
        let operation = &call.operation;
        let statement = Statement::of(operation);
        let (server, found) = match statement.run::<Value>(link, call.server, timeout).await {
            // A reader creates no table, and nobody holds a lock without one.
            Err(_) if link.database.known().lacks_table => (call.server, Vec::new()),
            result => result?,
        };
        if server != call.server && *operation != Operation::Failover(ReadServer) {
            return Err(Failure::OtherServer);
        }
        let mut payload = None;
        match (operation, found.first()) {
            (Operation::Release(slot, _), Some(Value::String(holder))) => payload = Some(release_payload(holder, slot)),
            (Operation::Claim(slot, by), Some(Value::Object(_))) => {
                payload = by.purpose.of().and(slot.name.group()).as_ref().map(join_payload);
            }
            (Operation::Claim(..), Some(Value::String(uid))) => {
                return check_counter(link, server, uid, timeout).await.map(|()| Answer::Conflict);
            }
            // Claims often conflict, so only the other writes look for the cause of each conflict.
            (Operation::OpenSession(..) | Operation::Failover(WriteServer(..)), None) => {
                let expected = if let Operation::Failover(WriteServer(Some(replaced), _)) = operation {
                    Expected::Uid(&replaced.uid.0)
                } else {
                    Expected::Missing
                };
                statement.check_not_dropped(link, server, expected, timeout).await?;
            }
            (
                Operation::Release(_, version)
                | Operation::EndSession(_, version)
                | Operation::Peer(RenewSession(_, version, _)),
                None,
            ) => {
                statement.check_not_dropped(link, server, Expected::of(version), timeout).await?;
            }
            _ => {}
        }
        link.announce(&self.channel, payload.as_slice(), true, timeout).await;
        answer(operation, server, &found)
    }
}

/// For a link of the pool.
fn note_result<T>(link: &Link, result: &Result<T, Failure>) {
    match result {
        // Its address may lead to the session's server by now.
        Err(Failure::OtherServer) => link.connector.disconnect(),
        Err(Failure::Unavailable(_) | Failure::Refused(_)) => link.database.known().session_host = None,
        Ok(_) => {}
    }
}

/// A claim has not changed the server row. That is a conflict only if somebody has just deleted the row.
async fn check_counter(link: &Link, server: Server, uid: &str, timeout: Duration) -> Result<(), Failure> {
    let counter = Statement::read_row(LOCKS, SERVER_JOB.to_owned());
    Ok(counter.check_not_dropped(link, server, Expected::Uid(uid), timeout).await?)
}

/// The shard that an operation claims or releases.
fn shard_of(operation: &WithFailovers) -> Option<&Slot> {
    let (Operation::Claim(slot, _) | Operation::Release(slot, _)) = operation else { return None };
    (slot.name.space() == Space::Shards).then_some(slot)
}

/// Whether two calls can share [a statement](Statement::of_shards).
fn are_alike(one: &Call<WithFailovers>, other: &Call<WithFailovers>) -> bool {
    let key = |call: &Call<WithFailovers>| {
        let session = if let Operation::Claim(_, by) = &call.operation { Some(by.session) } else { None };
        Some((shard_of(&call.operation)?.name.clone(), session, call.server))
    };
    key(one).is_some_and(|its| Some(its) == key(other))
}

fn reports(listening: Arc<Primary>) -> Releases<'static> {
    let next = |listening: Arc<Primary>| async move {
        let payloads = listening.session.notified().await.ok()?;
        let missed = (payloads.len() == NOTIFICATIONS_MAX).then_some(WatchReport::Began);
        Some((stream::iter(payloads.into_iter().map(|payload| read_payload(&payload)).chain(missed)), listening))
    };
    stream::iter([WatchReport::Began]).chain(stream::unfold(listening, next).flatten()).boxed()
}

impl fmt::Debug for PostgresClaims {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PostgresClaims").finish_non_exhaustive()
    }
}

impl ClaimAccess for PostgresClaims {
    type Operation = WithFailovers;
    const LIMITS: Limits = LIMITS;

    fn call(&self, call: Call<WithFailovers>, timeout: Duration) -> BoxFuture<'_, Result<Answer, Failure>> {
        Box::pin(async move {
            if let Some(turn) = &self.command_turn {
                return self.call_of_command(turn, &call, timeout).await;
            }
            if call.subject != Subject::Session {
                return Ok(self.call_in_pool(&[call], timeout).await?.swap_remove(0));
            }
            for (at, (_, link)) in self.pool.iter().enumerate() {
                link.connector.close_if_idle(if at == 0 { IDLE_MAX } else { EXTRA_IDLE_MAX });
            }
            self.carry_out(&self.session, &call, timeout).await
        })
    }

    fn call_all(&self, mut calls: Vec<Call<WithFailovers>>, timeout: Duration) -> Vec<Answers<'_>> {
        let mut requests = Vec::new();
        while !calls.is_empty() {
            let first = calls.remove(0);
            let others = calls.extract_if(.., |call| are_alike(&first, call));
            let mut together: Vec<_> = others.take(LIMITS.shards_per_write - 1).collect();
            requests.push(if together.is_empty() {
                self.call_alone(first, timeout)
            } else {
                together.insert(0, first);
                self.call_together(together, timeout).boxed()
            });
        }
        requests
    }

    fn watch(&self) -> Releases<'_> {
        let link = if self.command_turn.is_none() { &self.pool[0].1 } else { &self.session };
        let session = self.listener.listen(link, &self.channel);
        stream::once(session).flat_map(|session| stream::iter(session.ok()).flat_map(reports)).boxed()
    }
}
