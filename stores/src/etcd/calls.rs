//! The unary calls, one function each.

use std::time::Duration;

use etcd_client::{
    Client, Compare, CompareOp, GetOptions, LeaseGrantOptions, PutOptions, SortOrder, SortTarget, Txn, TxnOp,
    TxnOpResponse, TxnResponse,
};

use super::endpoint::{Endpoint, Session};
use super::error::{call_error, from_client_error, is_lease_exists, missing_in_answer};
use super::held::HeldOps;
use super::keys::{ElectionKeys, announcement_json, candidate_record_json, header, parse_announcement};
use super::probe::probe;
use crate::election::{
    Answer, Body, CANDIDATES_FOUND_MAX, CANDIDATES_LISTED_MAX, Call, CallError, CallErrorKind, CandidateRecord,
    ClaimGuard, Epoch, FRONT_SIZE, Header, Identity, LeaseId, LockKey, MovedKeys, Place, Request, Revision,
    WatchTarget,
};

pub(super) async fn execute(endpoint: &Endpoint, keys: &ElectionKeys, request: &Request) -> Result<Answer, CallError> {
    // Boxed, because the largest call makes this future 18 KiB, which is too much for the stack.
    endpoint.call(request.timeout, |session| Box::pin(dispatch(endpoint, session, keys, request))).await
}

async fn dispatch(
    endpoint: &Endpoint,
    session: Session,
    keys: &ElectionKeys,
    request: &Request,
) -> Result<Answer, CallError> {
    if request.call == Call::Probe {
        return probe(endpoint, &session).await;
    }
    let mut client = session.client().await?;
    match &request.call {
        Call::Probe => unreachable!("a probe takes more than a client"),
        Call::Grant { lease, ttl } => grant(client, keys, *lease, *ttl).await,
        Call::Observe { place } => observe(client, keys, place.as_ref()).await,
        Call::Register { lease, record } => register(client, keys, request.queued, *lease, record).await,
        Call::Amend { lease, replaces, record } => {
            amend(client, keys, &keys.my_candidate(Some(*lease)), *lease, *replaces, record).await
        }
        Call::Invite { to, lease, replaces, record } => {
            amend(client, keys, &keys.watch_key(&WatchTarget::Candidate(to.clone())), *lease, *replaces, record).await
        }
        Call::Unregister { create_revision } => {
            let key = keys.my_candidate(request.queued);
            let txn = Txn::new().when([created_at(&key, *create_revision)]).and_then([TxnOp::delete(key, None)]);
            gone(&client.txn(txn).await.map_err(|error| from_client_error(&error))?)
        }
        Call::Claim { lease, record, guard } => claim(client, keys, *lease, record, *guard).await,
        Call::Move { from, to, ttl, keys: moved } => {
            move_keys(client, keys, request.queued, [*from, *to], *ttl, *moved).await
        }
        Call::Hold { lease, token, ttl } => hold(client, keys, *lease, *token, *ttl).await,
        Call::Resume { lease, token, record } => resume(client, keys, *lease, *token, record).await,
        Call::Announce { lease, token, version } => announce(client, keys, *lease, [*token, *version], None).await,
        Call::NameSuccessor { lease, token, version, successor } => {
            announce(client, keys, *lease, [*token, *version], Some(successor)).await
        }
        Call::ReadSuccessor { token } => read_successor(client, keys, *token).await,
        Call::Find { only } => find(client, keys, only.clone()).await,
        Call::MarkReset { epoch } => mark_reset(client, keys, *epoch).await,
        Call::Confirm => confirm(client, keys, request.queued).await,
        Call::DeleteLock { create_revision, lease } => {
            delete_lock(client, keys, request.queued, *create_revision, *lease).await
        }
        Call::DeleteHeld(key) => {
            let delete = |held: HeldOps<'_>| held.if_of(Some(key.create_revision), key.lease, held.delete());
            gone(&keys.held.write(&mut client, |held| linearizable(keys, Vec::new(), held.map(delete))).await?)
        }
        Call::Revoke { lease } => revoke(client, keys, *lease).await,
    }
}

async fn grant(mut client: Client, keys: &ElectionKeys, lease: LeaseId, ttl: Duration) -> Result<Answer, CallError> {
    let seconds = i64::try_from(ttl.as_secs()).unwrap_or(i64::MAX);
    match client.lease_grant(seconds, Some(LeaseGrantOptions::new().with_id(lease.0))).await {
        Ok(granted) => granted_answer(header(granted.header())?, granted.ttl()),
        Err(error) if is_lease_exists(&error) => {
            let existing = client.lease_time_to_live(lease.0, None).await.map_err(|error| from_client_error(&error))?;
            granted_answer(linearizable_header(&mut client, keys).await?, existing.granted_ttl())
        }
        Err(error) => Err(from_client_error(&error)),
    }
}

/// If the lease has expired in the meantime, `seconds` is not positive.
fn granted_answer(header: Header, seconds: i64) -> Result<Answer, CallError> {
    match u64::try_from(seconds) {
        Ok(seconds) if seconds > 0 => Ok(Answer { header, body: Body::Granted { ttl: Duration::from_secs(seconds) } }),
        _ => Err(call_error(CallErrorKind::LeaseNotFound, "the lease expired while it was granted again")),
    }
}

/// The header of a linearizable read, for answers without a usable revision: errors have no header, and etcd answers a
/// lease's time to live from local state.
async fn linearizable_header(client: &mut Client, keys: &ElectionKeys) -> Result<Header, CallError> {
    let options = GetOptions::new().with_count_only();
    let read = client.get(keys.lock(), Some(options)).await.map_err(|error| from_client_error(&error))?;
    header(read.header())
}

/// Selects this many of the oldest keys with a prefix.
fn oldest(limit: usize) -> GetOptions {
    let limit = i64::try_from(limit).expect("a small constant");
    GetOptions::new().with_prefix().with_sort(SortTarget::Create, SortOrder::Ascend).with_limit(limit)
}

/// The reads of an observation. A transaction that only reads is linearizable in etcd.
fn observation_reads(keys: &ElectionKeys, place: Option<&Place>) -> Vec<TxnOp> {
    let mut reads = vec![keys.read_lock(), TxnOp::get(keys.candidates_prefix(), Some(oldest(CANDIDATES_LISTED_MAX)))];
    if let Some(Place { at, last, .. }) = place {
        let front = i64::try_from(FRONT_SIZE).expect("a small constant");
        let newest = || GetOptions::new().with_prefix().with_sort(SortTarget::Create, SortOrder::Descend);
        let ahead = newest().with_max_create_revision(at.0 - 1).with_limit(front);
        reads.push(TxnOp::get(keys.candidates_prefix(), Some(ahead)));
        if *last {
            reads.push(TxnOp::get(keys.candidates_prefix(), Some(newest().with_limit(1))));
        }
    }
    reads
}

pub(super) async fn observe(
    mut client: Client,
    keys: &ElectionKeys,
    place: Option<&Place>,
) -> Result<Answer, CallError> {
    let asked = observation_reads(keys, place);
    let unless = place.iter().flat_map(|place| &place.unless);
    let unless: Vec<Compare> =
        unless.map(|(name, at)| created_at(&keys.watch_key(&WatchTarget::Candidate(name.clone())), *at)).collect();
    let txn = |vetoes: Vec<TxnOp>, _: Option<HeldOps<'_>>| {
        let all = [asked.clone(), vetoes.clone()].concat();
        if unless.is_empty() {
            return Txn::new().and_then(all);
        }
        Txn::new().when(unless.clone()).and_then([vec![keys.read_lock()], vetoes].concat()).or_else(all)
    };
    let (response, vetoes) = keys.held.read_with(&mut client, &keys.vetoes, txn).await?;
    let header = header(response.header())?;
    let mut reads = response.op_responses().into_iter().take(asked.len()).map(|read| match read {
        TxnOpResponse::Get(read) => Ok(read),
        TxnOpResponse::Put(_) | TxnOpResponse::Delete(_) | TxnOpResponse::Txn(_) => Err(missing_in_answer("a read")),
    });
    let lock = reads.next().ok_or_else(|| missing_in_answer("the lock key"))??;
    let lock = lock.kvs().first().map(|kv| keys.lock_key(kv));
    if !unless.is_empty() && response.succeeded() {
        return Ok(Answer { header, body: Body::PlaceKept { lock, vetoes } });
    }
    let oldest = reads.next().ok_or_else(|| missing_in_answer("the candidates"))??;
    let around = reads.collect::<Result<Vec<_>, _>>()?;
    let candidates = |kvs: &[etcd_client::KeyValue]| kvs.iter().map(|kv| keys.candidate_key(kv)).collect::<Vec<_>>();
    Ok(Answer {
        header,
        body: Body::Observed {
            lock,
            candidates: candidates(oldest.kvs()),
            candidates_total: u64::try_from(oldest.count()).unwrap_or(0),
            around: around.iter().flat_map(|read| candidates(read.kvs())).collect(),
            vetoes,
        },
    })
}

async fn register(
    client: Client,
    keys: &ElectionKeys,
    queued: Option<LeaseId>,
    lease: LeaseId,
    record: &CandidateRecord,
) -> Result<Answer, CallError> {
    let key = keys.my_candidate(queued.or(Some(lease)));
    let is_absent = vec![Compare::create_revision(key.as_str(), CompareOp::Equal, 0)];
    let response = put_candidate(client, keys, &key, lease, record, is_absent).await?;
    let candidate = keys.candidate_key(&existing(&response)?);
    Ok(Answer { header: header(response.header())?, body: Body::Registered(candidate) })
}

async fn amend(
    client: Client,
    keys: &ElectionKeys,
    key: &str,
    lease: LeaseId,
    replaces: Revision,
    record: &CandidateRecord,
) -> Result<Answer, CallError> {
    let is_unchanged = vec![Compare::mod_revision(key, CompareOp::Equal, replaces.0), has_lease(key, lease)];
    let response = put_candidate(client, keys, key, lease, record, is_unchanged).await?;
    let candidate = existing(&response).ok().map(|kv| keys.candidate_key(&kv));
    Ok(Answer { header: header(response.header())?, body: Body::Amended(candidate) })
}

/// Writes a candidate's key if the guards hold, and reads it in both cases.
async fn put_candidate(
    mut client: Client,
    keys: &ElectionKeys,
    key: &str,
    lease: LeaseId,
    record: &CandidateRecord,
    guards: Vec<Compare>,
) -> Result<TxnResponse, CallError> {
    let put = TxnOp::put(key, keys.candidate_value(record), Some(PutOptions::new().with_lease(lease.0)));
    let read = || TxnOp::get(key, None);
    let txn = Txn::new().when(guards).and_then([put, read()]).or_else([read()]);
    client.txn(txn).await.map_err(|error| from_client_error(&error))
}

async fn claim(
    mut client: Client,
    keys: &ElectionKeys,
    lease: LeaseId,
    record: &CandidateRecord,
    guard: Option<ClaimGuard>,
) -> Result<Answer, CallError> {
    let attached = || Some(PutOptions::new().with_lease(lease.0));
    let candidate = keys.my_candidate(None);
    let txn = |vetoes: Vec<TxnOp>, held: Option<HeldOps<'_>>| {
        let mut conditions = vec![created_at(keys.lock(), Revision(0))];
        let mut puts = vec![
            TxnOp::put(keys.lock(), keys.identity.as_str(), attached()),
            TxnOp::put(candidate.as_str(), candidate_record_json(record), attached()),
        ];
        if let Some(ClaimGuard { place, ttl }) = guard {
            conditions.extend([created_at(&candidate, place), has_lease(&candidate, lease)]);
            conditions.extend(held.map(HeldOps::is_missing));
            puts.extend(held.map(|held| held.put(lease, ttl)));
        }
        Txn::new()
            .when(conditions)
            .and_then([puts, vetoes.clone()].concat())
            .or_else([vec![TxnOp::get(keys.lock(), None)], vetoes].concat())
    };
    let (response, vetoes) = keys.held.read_with(&mut client, &keys.vetoes, txn).await?;
    let header = header(response.header())?;
    let won = response.succeeded();
    let lock = if won {
        let (holder, lease, at) = (keys.identity.clone(), Some(lease), header.revision);
        Some(LockKey { holder, lease, create_revision: at, mod_revision: at })
    } else {
        reads(&response).next().ok_or_else(|| missing_in_answer("the lock key"))?.map(|kv| keys.lock_key(&kv))
    };
    Ok(Answer { header, body: Body::Claimed { won, lock, vetoes } })
}

/// A transaction whose write may be left out. etcd answers one without any operation from a member's own state, and an
/// old revision in that answer would look like a restored store. So the other branch reads.
fn linearizable(keys: &ElectionKeys, conditions: Vec<Compare>, write: Option<TxnOp>) -> Txn {
    Txn::new().when(conditions).and_then(Vec::from_iter(write)).or_else([TxnOp::get(keys.lock(), None)])
}

async fn hold(
    mut client: Client,
    keys: &ElectionKeys,
    lease: LeaseId,
    token: Revision,
    ttl: Duration,
) -> Result<Answer, CallError> {
    let txn = |held: Option<HeldOps<'_>>| {
        // Without the put, etcd writes nothing to its log.
        let held = held.filter(|_| !keys.held.is_foreign());
        let mut conditions = vec![created_at(keys.lock(), token), has_lease(keys.lock(), lease)];
        conditions.extend(held.map(HeldOps::is_missing));
        linearizable(keys, conditions, held.map(|held| held.put(lease, ttl)))
    };
    let header = header(keys.held.write(&mut client, txn).await?.header())?;
    Ok(Answer { header, body: Body::Holding { is_permitted: !keys.held.is_denied() } })
}

async fn move_keys(
    mut client: Client,
    keys: &ElectionKeys,
    queued: Option<LeaseId>,
    [from, to]: [LeaseId; 2],
    ttl: Duration,
    moved: MovedKeys,
) -> Result<Answer, CallError> {
    let attached = || PutOptions::new().with_lease(to.0);
    let candidate = keys.my_candidate(queued);
    let versions = [(keys.lock(), moved.lock.map(|(_, version)| version)), (candidate.as_str(), moved.candidate)];
    let txn = |held: Option<HeldOps<'_>>| {
        let (mut conditions, mut writes) = (Vec::new(), Vec::new());
        for (key, version) in versions.into_iter().filter_map(|(key, version)| Some((key, version?))) {
            conditions.extend([Compare::mod_revision(key, CompareOp::Equal, version.0), has_lease(key, from)]);
            writes.push(TxnOp::put(key, "", Some(attached().with_ignore_value())));
        }
        writes.extend(held.zip(moved.lock).map(|(held, _)| held.if_of(None, Some(from), held.put(to, ttl))));
        writes.extend(keys.second_key(queued, from).map(|key| TxnOp::delete(key, None)));
        writes.extend(keys.second_key(queued, to).map(|key| TxnOp::put(key, keys.identity.as_str(), Some(attached()))));
        let reads = vec![keys.read_lock(), TxnOp::get(candidate.as_str(), None)];
        Txn::new().when(conditions).and_then([writes, reads.clone()].concat()).or_else(reads)
    };
    let response = keys.held.write(&mut client, txn).await?;
    let [lock, candidate] = lock_and_candidate(&response)?;
    let (lock, candidate) = (lock.map(|kv| keys.lock_key(&kv)), candidate.map(|kv| keys.candidate_key(&kv)));
    Ok(Answer { header: header(response.header())?, body: Body::Moved { lock, candidate } })
}

/// The first key of each read in a transaction, whatever it wrote.
fn reads(response: &TxnResponse) -> impl Iterator<Item = Option<etcd_client::KeyValue>> {
    response.op_responses().into_iter().filter_map(|read| match read {
        TxnOpResponse::Get(mut read) => Some(read.take_kvs().into_iter().next()),
        TxnOpResponse::Put(_) | TxnOpResponse::Delete(_) | TxnOpResponse::Txn(_) => None,
    })
}

/// The key that a transaction has read, after it has written or found it.
fn existing(response: &TxnResponse) -> Result<etcd_client::KeyValue, CallError> {
    reads(response).flatten().next().ok_or_else(|| missing_in_answer("the existing key"))
}

async fn resume(
    mut client: Client,
    keys: &ElectionKeys,
    lease: LeaseId,
    token: Revision,
    record: &CandidateRecord,
) -> Result<Answer, CallError> {
    let candidate = keys.my_candidate(None);
    let attached = Some(PutOptions::new().with_lease(lease.0));
    let reads = [TxnOp::get(keys.lock(), None), TxnOp::get(candidate.as_str(), None)];
    let txn = Txn::new()
        .when([created_at(keys.lock(), token), has_lease(keys.lock(), lease), has_lease(&candidate, lease)])
        .and_then([
            TxnOp::put(candidate.as_str(), candidate_record_json(record), attached),
            reads[0].clone(),
            reads[1].clone(),
        ])
        .or_else(reads);
    let response = client.txn(txn).await.map_err(|error| from_client_error(&error))?;
    let [lock, candidate] = lock_and_candidate(&response)?;
    let candidate = candidate.filter(|_| response.succeeded()).map(|kv| keys.candidate_key(&kv));
    Ok(Answer {
        header: header(response.header())?,
        body: Body::Resumed { candidate, lock: lock.as_ref().map(|kv| keys.lock_key(kv)) },
    })
}

async fn announce(
    mut client: Client,
    keys: &ElectionKeys,
    lease: LeaseId,
    [token, version]: [Revision; 2],
    successor: Option<&Identity>,
) -> Result<Answer, CallError> {
    let attached = || Some(PutOptions::new().with_lease(lease.0));
    let mut puts = vec![TxnOp::put(
        keys.announcement(),
        announcement_json(&keys.identity, [token, version], successor),
        attached(),
    )];
    puts.extend(successor.map(|_| TxnOp::put(keys.lock(), keys.identity.as_str(), attached())));
    let txn = Txn::new()
        .when([
            created_at(keys.lock(), token),
            Compare::mod_revision(keys.lock(), CompareOp::Equal, version.0),
            has_lease(keys.lock(), lease),
        ])
        .and_then(puts);
    let response = client.txn(txn).await.map_err(|error| from_client_error(&error))?;
    Ok(Answer { header: header(response.header())?, body: Body::Announced })
}

async fn read_successor(mut client: Client, keys: &ElectionKeys, token: Revision) -> Result<Answer, CallError> {
    let read = client.get(keys.announcement(), None).await.map_err(|error| from_client_error(&error))?;
    let announced = read.kvs().first().and_then(parse_announcement).filter(|(lock, _)| lock.create_revision == token);
    Ok(Answer { header: header(read.header())?, body: Body::Successor(announced.and_then(|(_, successor)| successor)) })
}

async fn find(mut client: Client, keys: &ElectionKeys, only: Option<Identity>) -> Result<Answer, CallError> {
    let (key, options) = match only {
        Some(identity) => (keys.watch_key(&WatchTarget::Candidate(identity)), None),
        None => (keys.candidates_prefix(), Some(oldest(CANDIDATES_FOUND_MAX))),
    };
    let read = client.get(key, options).await.map_err(|error| from_client_error(&error))?;
    let found = read.kvs().iter().map(|kv| keys.candidate_key(kv)).collect();
    Ok(Answer { header: header(read.header())?, body: Body::Found(found) })
}

async fn mark_reset(mut client: Client, keys: &ElectionKeys, epoch: Epoch) -> Result<Answer, CallError> {
    let txn = Txn::new().and_then([keys.vetoes.put_reset_mark(epoch)]);
    let response = client.txn(txn).await.map_err(|error| from_client_error(&error))?;
    Ok(Answer { header: header(response.header())?, body: Body::Marked })
}

/// Reads both keys in one transaction, so that both have the same revision. A transaction that only reads is
/// linearizable.
async fn confirm(mut client: Client, keys: &ElectionKeys, queued: Option<LeaseId>) -> Result<Answer, CallError> {
    let reads = vec![keys.read_lock(), TxnOp::get(keys.my_candidate(queued), None)];
    let txn = |vetoes, _: Option<HeldOps<'_>>| Txn::new().and_then([reads.clone(), vetoes].concat());
    let (response, vetoes) = keys.held.read_with(&mut client, &keys.vetoes, txn).await?;
    keys.vetoes.warn_of_restriction();
    keys.held.warn_if_unusable();
    let [lock, candidate] = lock_and_candidate(&response)?;
    let candidate = candidate.map(|kv| keys.candidate_key(&kv));
    Ok(Answer {
        header: header(response.header())?,
        body: Body::Confirmed { lock: lock.as_ref().map(|kv| keys.lock_key(kv)), candidate, vetoes },
    })
}

/// The results of the first two reads in a transaction, whatever it wrote.
fn lock_and_candidate(response: &TxnResponse) -> Result<[Option<etcd_client::KeyValue>; 2], CallError> {
    let mut reads = reads(response);
    let lock = reads.next().ok_or_else(|| missing_in_answer("the lock key"))?;
    let candidate = reads.next().ok_or_else(|| missing_in_answer("the candidate key"))?;
    Ok([lock, candidate])
}

fn created_at(key: &str, create_revision: Revision) -> Compare {
    Compare::create_revision(key, CompareOp::Equal, create_revision.0)
}

fn has_lease(key: &str, lease: LeaseId) -> Compare {
    Compare::lease(key, CompareOp::Equal, lease.0)
}

async fn delete_lock(
    mut client: Client,
    keys: &ElectionKeys,
    queued: Option<LeaseId>,
    token: Revision,
    lease: LeaseId,
) -> Result<Answer, CallError> {
    let key = keys.lock_held_by(queued.unwrap_or(lease));
    let txn = |held: Option<HeldOps<'_>>| {
        let own_held = |created_at| Vec::from_iter(held.map(|held| held.if_of(created_at, Some(lease), held.delete())));
        let deletes =
            [key.clone()].into_iter().chain(keys.second_key(queued, lease)).map(|key| TxnOp::delete(key, None));
        Txn::new()
            .when([created_at(&key, token), has_lease(&key, lease)])
            .and_then(deletes.chain(own_held(None)).collect::<Vec<_>>())
            .or_else(own_held(Some(token)))
    };
    gone(&keys.held.write(&mut client, txn).await?)
}

/// The answer to a delete under conditions. If one does not hold, the key in question does not exist any more, which is
/// a success too.
fn gone(response: &TxnResponse) -> Result<Answer, CallError> {
    Ok(Answer { header: header(response.header())?, body: Body::Gone })
}

async fn revoke(mut client: Client, keys: &ElectionKeys, lease: LeaseId) -> Result<Answer, CallError> {
    let header = match client.lease_revoke(lease.0).await {
        Ok(response) => header(response.header())?,
        Err(error) => {
            let error = from_client_error(&error);
            if error.kind != CallErrorKind::LeaseNotFound {
                return Err(error);
            }
            linearizable_header(&mut client, keys).await?
        }
    };
    Ok(Answer { header, body: Body::Gone })
}
