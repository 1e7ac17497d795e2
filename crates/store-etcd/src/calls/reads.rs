//! The calls that only read.

use bellwether_election::etcd::{
    Body, CANDIDATES_FOUND_MAX, CANDIDATES_LISTED_MAX, CallResult, FRONT_SIZE, Place, Response, WatchTarget,
};
use bellwether_types::ids::{Identity, LeaseId, Revision};
use etcd_client::{Client, Compare, GetOptions, SortOrder, SortTarget, Txn, TxnOp, TxnOpResponse};

use super::txn::{created_at, lock_and_candidate};
use crate::confirm::ReadPath;
use crate::error::{from_client_error, missing_in_response};
use crate::held::HeldOps;
use crate::keys::{ElectionKeys, header, oldest, parse_announcement};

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

pub(crate) async fn observe(mut client: Client, keys: &ElectionKeys, place: Option<&Place>) -> CallResult {
    let asked = observation_reads(keys, place);
    let unless = place.iter().flat_map(|place| &place.unless);
    let unless: Vec<Compare> =
        unless.map(|(name, at)| created_at(&keys.watch_key(&WatchTarget::Candidate(name.clone())), *at)).collect();
    let txn = |blockers: Vec<TxnOp>, _: Option<HeldOps<'_>>| {
        let all = [asked.clone(), blockers.clone()].concat();
        if unless.is_empty() {
            return Txn::new().and_then(all);
        }
        Txn::new().when(unless.clone()).and_then([vec![keys.read_lock()], blockers].concat()).or_else(all)
    };
    let (response, blockers) = keys.held.read_with(&mut client, &keys.blockers, txn).await?;
    let header = header(response.header())?;
    let mut reads = response.op_responses().into_iter().take(asked.len()).map(|read| match read {
        TxnOpResponse::Get(read) => Ok(read),
        TxnOpResponse::Put(_) | TxnOpResponse::Delete(_) | TxnOpResponse::Txn(_) => Err(missing_in_response("a read")),
    });
    let lock = reads.next().ok_or_else(|| missing_in_response("the lock key"))??;
    let lock = lock.kvs().first().map(|kv| keys.lock_key(kv));
    if !unless.is_empty() && response.succeeded() {
        return Ok(Response { header, body: Body::PlaceKept { lock, blockers } });
    }
    let oldest = reads.next().ok_or_else(|| missing_in_response("the candidates"))??;
    let around = reads.collect::<Result<Vec<_>, _>>()?;
    let candidates = |kvs: &[etcd_client::KeyValue]| kvs.iter().map(|kv| keys.candidate_key(kv)).collect::<Vec<_>>();
    Ok(Response {
        header,
        body: Body::Observed {
            lock,
            candidates: candidates(oldest.kvs()),
            candidates_total: u64::try_from(oldest.count()).unwrap_or(0),
            around: around.iter().flat_map(|read| candidates(read.kvs())).collect(),
            blockers,
        },
    })
}

pub(super) async fn read_successor(mut client: Client, keys: &ElectionKeys, token: Revision) -> CallResult {
    let read = client.get(keys.announcement(), None).await.map_err(from_client_error)?;
    let announced = read.kvs().first().and_then(parse_announcement).filter(|(lock, _)| lock.create_revision == token);
    Ok(Response {
        header: header(read.header())?,
        body: Body::Successor(announced.and_then(|(_, successor)| successor)),
    })
}

pub(super) async fn find(mut client: Client, keys: &ElectionKeys, only: Option<Identity>) -> CallResult {
    let (key, options) = match only {
        Some(identity) => (keys.watch_key(&WatchTarget::Candidate(identity)), None),
        None => (keys.candidates_prefix(), Some(oldest(CANDIDATES_FOUND_MAX))),
    };
    let read = client.get(key, options).await.map_err(from_client_error)?;
    let found = read.kvs().iter().map(|kv| keys.candidate_key(kv)).collect();
    Ok(Response { header: header(read.header())?, body: Body::Found(found) })
}

/// Reads both keys in one transaction, so that both have the same revision.
pub(super) async fn read_own_keys(
    mut client: Client,
    keys: &ElectionKeys,
    queued: Option<LeaseId>,
    path: ReadPath,
) -> CallResult {
    let reads = vec![keys.read_lock(), TxnOp::get(keys.my_candidate(queued), None)];
    let txn = |blockers, _: Option<HeldOps<'_>>| path.txn([reads.clone(), blockers].concat());
    let (response, blockers) = keys.held.read_with(&mut client, &keys.blockers, txn).await?;
    keys.blockers.warn_of_restriction();
    keys.held.warn_if_unusable();
    let (lock, candidate) = lock_and_candidate(keys, &response)?;
    Ok(Response { header: header(response.header())?, body: Body::Confirmed { lock, candidate, blockers } })
}
