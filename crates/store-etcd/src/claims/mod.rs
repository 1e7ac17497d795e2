//! Named locks: a session is a lease, and a claim is a key that is attached to it.

mod epoch;
mod keys;
mod layouts;
mod names;
mod releases;
mod sessions;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bellwether_election::etcd::{CallError, CallErrorKind};
use bellwether_locks::ExpiryOperation::{Confirm, KeepAlive, Move, ReplaceSession};
use bellwether_locks::{Answer, Call, Failure, Limits, Operation, Subject};
use bellwether_net::rotation::Rotation;
use bellwether_process::input::HumanDuration;
use bellwether_store::claim_access::{ClaimAccess, WithExpiry};
use bellwether_store::lock_key::LockKeyName;
use bellwether_store::{Answers, ClaimsUser, Releases};
use bellwether_types::ids::RaftTerm;
use bellwether_types::response_time::response_limit;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

use self::keys::ClaimKeys;
use self::layouts::OtherLayout;
use self::sessions::Opening;
use super::cluster::Cluster;
use super::confirm::{ReadPath, confirm};
use super::error::{Failures, call_error};
use super::pool::{Endpoints, Pool, ReadPolicy};
use super::session::Session;

/// One request costs etcd more than one write in it. This is far below its default `--max-txn-ops` of 128.
const WRITES_TOGETHER_MAX: usize = 16;

/// A healthy etcd renews a lease in far less time, so at rest only one endpoint is asked. A paused leader of etcd also
/// silences the members that have forwarded a call to it, and a holder cannot wait for one timeout after another.
const HEDGE_DELAY: Duration = Duration::from_millis(500);

/// What a working endpoint has answered, or why the call cannot succeed now.
type Outcome = Result<Answer, Failure>;

pub(super) struct EtcdClaims {
    lock: LockKeyName,
    keys: ClaimKeys,
    other_layout: OtherLayout,
    user: ClaimsUser,
    for_session: Arc<Pool>,
    for_names: Arc<Pool>,
    rotation: Rotation,
}

impl std::fmt::Debug for EtcdClaims {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("EtcdClaims").field("prefix", &self.keys.prefix).finish_non_exhaustive()
    }
}

impl ClaimAccess for EtcdClaims {
    type Operation = WithExpiry;
    /// etcd writes calls that arrive together with one wait for its disk.
    const LIMITS: Limits = Limits { calls_max: 64, ..Limits::USUAL };
    /// The keys of the candidates end with their processes.
    const KEEPS_EPOCH_OF_LEADER: bool = false;

    fn call(&self, call: Call<WithExpiry>, timeout: Duration) -> BoxFuture<'_, Result<Answer, Failure>> {
        Box::pin(async move {
            let pool = if call.subject == Subject::Session { &self.for_session } else { &self.for_names };
            Ok(self.request(pool, &[call.operation], timeout).await?.swap_remove(0))
        })
    }

    /// Kinds are not mixed. A full etcd still takes releases, and a lease that has ended fails a whole transaction.
    fn call_all(&self, mut calls: Vec<Call<WithExpiry>>, timeout: Duration) -> Vec<Answers<'_>> {
        let kinds: [fn(&mut Call<WithExpiry>) -> bool; 3] = [
            |call| matches!(call.operation, Operation::Expiry(Move(..))),
            |call| matches!(call.operation, Operation::Claim(..)),
            |call| matches!(call.operation, Operation::Release(..)),
        ];
        let mut requests = Vec::new();
        for is_alike in kinds {
            loop {
                let together: Vec<_> = calls.extract_if(.., is_alike).take(WRITES_TOGETHER_MAX).collect();
                if together.is_empty() {
                    break;
                }
                requests.push(self.write_together(together, timeout).boxed());
            }
        }
        requests.extend(calls.into_iter().map(|call| self.call_alone(call, timeout)));
        requests
    }

    fn watch(&self) -> Releases<'_> {
        releases::watch(&self.for_names, &self.keys)
    }
}

impl EtcdClaims {
    /// Makes no connection before the first call.
    pub(super) fn new(lock: &LockKeyName, cluster: &Cluster, user: ClaimsUser) -> Self {
        let for_session = Arc::new(Pool::new(cluster));
        let for_names = match user {
            ClaimsUser::Sidecar => Arc::new(Pool::new(cluster)),
            // One name cannot delay the session, and a second connection costs a handshake.
            ClaimsUser::Command | ClaimsUser::Reader => Arc::clone(&for_session),
        };
        Self {
            lock: lock.clone(),
            keys: ClaimKeys::new(lock),
            other_layout: OtherLayout::of(lock),
            user,
            for_session,
            for_names,
            rotation: Rotation::default(),
        }
    }

    async fn write_together(
        &self,
        calls: Vec<Call<WithExpiry>>,
        timeout: Duration,
    ) -> Vec<(Subject, Result<Answer, Failure>)> {
        let (subjects, operations): (Vec<_>, Vec<_>) = calls.into_iter().map(|it| (it.subject, it.operation)).unzip();
        let answers = self.request(&self.for_names, &operations, timeout).await;
        let result = |at: usize| answers.as_ref().map(|all| all[at].clone()).map_err(Failure::clone);
        subjects.into_iter().enumerate().map(|(at, subject)| (subject, result(at))).collect()
    }

    /// Returns one answer for each operation. Only claims, moves or releases can be several.
    async fn request(&self, pool: &Pool, operations: &[WithExpiry], timeout: Duration) -> Result<Vec<Answer>, Failure> {
        let known = tokio::time::timeout(timeout, pool.endpoints()).await.map_err(|_elapsed| {
            Failure::Unavailable(
                format!("etcd: the files of the credentials were not read within {}", HumanDuration(timeout)).into(),
            )
        })?;
        let known = known.map_err(|error| error.during(&self.rotation))?;
        let granted_in = OnceLock::new();
        let send = |link| self.send(link, &known, operations, &granted_in);
        let is_renewal = matches!(operations[0], Operation::Expiry(KeepAlive(_) | Confirm(_)));
        let result = if is_renewal || self.user == ClaimsUser::Reader {
            let (hedge_delay, limit) = (HEDGE_DELAY.min(timeout / 2), response_limit(timeout));
            let policy = ReadPolicy { hedge_delay, attempt_timeout: timeout, limit, fails_fast: is_renewal };
            pool.read(&known, policy, send).await
        } else {
            let result = known.in_use().call(timeout, send).await;
            if let Err(error) = &result
                && error.kind != CallErrorKind::LeaseNotFound
            {
                pool.handle_failure(&known, error).await;
            }
            result.map_err(|error| Failures::at(known.in_use().url(), error))
        };
        // Names follow the session, but not the reverse: a flood of them must not move it.
        self.for_names.follow_from(&known, pool);
        match result.map_err(|failures| (failures.first().kind, failures.about(&self.keys.prefix))) {
            Ok(outcome) => {
                self.rotation.on_accepted();
                outcome
            }
            Err((CallErrorKind::LeaseNotFound, _)) => Ok(vec![Answer::Conflict; operations.len()]),
            Err((CallErrorKind::Unauthenticated, failure)) => Err(failure.during(&self.rotation).into()),
            Err((_, failure)) => Err(failure.into()),
        }
    }

    async fn send(
        &self,
        link: Session,
        known: &Endpoints,
        operations: &[WithExpiry],
        granted_in: &OnceLock<RaftTerm>,
    ) -> Result<Result<Vec<Answer>, Failure>, CallError> {
        let (link, keys) = (&link, &self.keys);
        let outcome: Result<Outcome, CallError> = match &operations[0] {
            Operation::Claim(..) | Operation::Expiry(Move(..)) | Operation::Release(..) => {
                return names::write(link, (keys, &self.other_layout), operations).await;
            }
            Operation::Read { name, slots, holds: true, .. } => {
                confirm(link, |path| names::read(link, keys, name, slots, path)).await
            }
            Operation::Read { name, slots, .. } => names::read(link, keys, name, slots, ReadPath::ReadIndex).await,
            Operation::ListOwn(id) => names::list_own(link, keys, *id).await.map(Ok),
            Operation::ListClaims(except) => names::list(link, keys, &keys.prefix, except).await.map(Ok),
            Operation::ListSpace(space) => names::list(link, keys, &keys.space(*space), &[]).await.map(Ok),
            operation @ (Operation::OpenSession(id, record) | Operation::Expiry(ReplaceSession { id, record, .. })) => {
                let former =
                    if let Operation::Expiry(ReplaceSession { former, .. }) = operation { Some(*former) } else { None };
                let unchecked = (self.user == ClaimsUser::Command).then_some(&self.lock);
                let opening = Opening { keys, id: *id, record, former, unchecked, granted_in };
                // Boxed, because it would make the future of every call several times larger.
                let outcome = Box::pin(opening.run(link, known)).await;
                // The endpoint for names may be the former leader, and the moves have no time to find that out.
                if former.is_some() && outcome.is_ok() {
                    self.for_names.follow(known);
                }
                outcome
            }
            Operation::RaiseEpoch(own) => Box::pin(epoch::raise(link, &self.lock, *own)).await,
            Operation::EndSession(id, _) => sessions::end(link, *id).await.map(Ok),
            Operation::Expiry(KeepAlive(id)) => sessions::keep_alive(link, *id).await.map(Ok),
            Operation::Expiry(Confirm(id)) => sessions::confirm(link, keys, *id).await.map(Ok),
            Operation::Peer(never) | Operation::Failover(never) => match *never {},
        };
        let outcome = outcome?;
        // Only a renewal that has gone to another endpoint can get here, and that endpoint may belong to another etcd.
        if matches!(outcome, Ok(Answer::Conflict)) && !known.in_use().is_source_of(link) {
            return Err(call_error(CallErrorKind::Unavailable, "this endpoint does not know the session"));
        }
        Ok(outcome.map(|answer| vec![answer]))
    }
}
