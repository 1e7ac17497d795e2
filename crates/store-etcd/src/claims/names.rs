//! The calls about claims.

use std::ops::{ControlFlow, Range};

use bellwether_election::etcd::CallError;
use bellwether_locks::ExpiryOperation::Move;
use bellwether_locks::{Answer, Claimant, Failure, LISTED_MAX, LockName, Operation, SLOTS_MAX, SessionId, Slot};
use bellwether_process::input::shell_word;
use bellwether_store::claim_access::WithExpiry;
use bellwether_store::foreign_records;
use bellwether_store::formats::claim::claim_json;
use bellwether_types::records::Version;
use etcd_client::{Compare, CompareOp, GetOptions, KeyValue, PutOptions, Txn, TxnOp, TxnOpResponse};
use tonic::Request;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic_prost::ProstCodec;

use super::Outcome;
use super::keys::{ClaimKeys, session_in, version};
use super::layouts::OtherLayout;
use crate::confirm::ReadPath;
use crate::error::{from_client_error, from_status, from_transport_error, missing_in_response};
use crate::keys::header;
use crate::session::Session;

/// This many of the largest claims are far below the 4 MiB that one answer may have.
const PAGE_KEYS_MAX: usize = 500;
/// Room for the keys of the most locks and shards with the longest names, all escaped, below a long lock key. They can
/// have more than the usual 4 MiB.
const OWN_KEYS_BYTES_MAX: usize = 32 << 20;

/// etcdserverpb.LeaseTimeToLiveRequest
#[derive(Clone, PartialEq, prost::Message)]
struct TimeToLiveRequest {
    #[prost(int64, tag = "1")]
    id: i64,
    #[prost(bool, tag = "2")]
    keys: bool,
}

/// etcdserverpb.LeaseTimeToLiveResponse
#[derive(Clone, PartialEq, prost::Message)]
struct TimeToLiveResponse {
    #[prost(bytes = "vec", repeated, tag = "5")]
    keys: Vec<Vec<u8>>,
}

/// Sends claims, moves or releases of different slots as one transaction. Each has its own condition and its own answer.
pub(super) async fn write(
    link: &Session,
    (keys, other_layout): (&ClaimKeys, &OtherLayout),
    operations: &[WithExpiry],
) -> Result<Result<Vec<Answer>, Failure>, CallError> {
    let writes: Vec<_> = operations.iter().map(|it| TxnOp::txn(transaction(keys, it))).collect();
    let done = if matches!(operations[0], Operation::Claim(..)) {
        match other_layout.unless_used(link, writes).await? {
            Ok(done) => done,
            Err(failure) => return Ok(Err(failure)),
        }
    } else {
        link.client().await?.txn(Txn::new().and_then(writes)).await.map_err(from_client_error)?
    };
    let at = header(done.header())?.revision;
    let mut nested = done.op_responses().into_iter();
    let answer = |operation: &WithExpiry| {
        let has_succeeded = match nested.next() {
            Some(TxnOpResponse::Txn(inner)) if !inner.succeeded() && inner.op_responses().iter().any(has_keys) => {
                return Ok(Answer::OthersWait);
            }
            Some(TxnOpResponse::Txn(inner)) => inner.succeeded(),
            Some(_) | None => return Err(missing_in_response("the result of a nested transaction")),
        };
        Ok(match (has_succeeded, operation) {
            (false, _) => Answer::Conflict,
            (true, Operation::Claim(_, by)) => Answer::Claimed(version(by.session, at), at),
            (true, Operation::Expiry(Move(_, _, by))) => Answer::Written(version(by.session, at)),
            (true, _release) => Answer::Deleted { was_wanted: false },
        })
    };
    operations.iter().map(answer).collect::<Result<_, _>>().map(Ok)
}

fn has_keys(response: &TxnOpResponse) -> bool {
    matches!(response, TxnOpResponse::Get(found) if found.count() > 0)
}

fn transaction(keys: &ClaimKeys, operation: &WithExpiry) -> Txn {
    let key = |slot: &Slot| keys.slot(&slot.name, slot.index);
    let put = |slot, by: &Claimant| {
        TxnOp::put(key(slot), claim_json(slot, by), Some(PutOptions::new().with_lease(by.session.0)))
    };
    let if_unchanged = |slot, version: &Version| {
        Txn::new().when([
            Compare::mod_revision(key(slot), CompareOp::Equal, version.number.0),
            // No session has a negative id.
            Compare::lease(key(slot), CompareOp::Equal, session_in(version).map_or(-1, |id| id.0)),
        ])
    };
    if let Operation::Claim(slot, by) = operation {
        let is_free = Compare::create_revision(key(slot), CompareOp::Equal, 0);
        // The lease outlasts a deletion of all keys, and then the slot only looks free.
        let has_session = Compare::lease(keys.session(by.session), CompareOp::Equal, by.session.0);
        if !by.yields_to_line() {
            return Txn::new().when([is_free, has_session]).and_then([put(slot, by)]);
        }
        let [first, end] = [0, SLOTS_MAX].map(|index| keys.slot(&slot.name.line(), index));
        let has_no_line = Compare::version(first.as_str(), CompareOp::Equal, 0).with_range(end.as_str());
        let count_line = TxnOp::get(first, Some(GetOptions::new().with_range(end).with_count_only()));
        return Txn::new().when([is_free, has_session, has_no_line]).and_then([put(slot, by)]).or_else([count_line]);
    }
    if let Operation::Expiry(Move(slot, version, by)) = operation {
        return if_unchanged(slot, version).and_then([put(slot, by)]);
    }
    let Operation::Release(slot, version) = operation else { unreachable!("{operation:?} is no write of a claim") };
    if_unchanged(slot, version).and_then([TxnOp::delete(key(slot), None)])
}

pub(super) async fn read(
    link: &Session,
    keys: &ClaimKeys,
    name: &LockName,
    slots: &Range<u16>,
    path: ReadPath,
) -> Result<Outcome, CallError> {
    let mut claims = Vec::new();
    let range = [slots.start, slots.end].map(|index| keys.slot(name, index));
    let add = |kv: &KeyValue| match keys.claim_in(kv) {
        Ok(claim) => {
            claims.push(claim);
            ControlFlow::Continue(())
        }
        Err(why) => ControlFlow::Break(Failure::Refused(format!("etcd: {} {why}", place(kv)).into())),
    };
    let failure = for_each_claim(link, keys, range, slots.len(), path, add).await?;
    Ok(failure.map_or(Ok(Answer::Claims(claims)), Err))
}

/// etcd knows the keys of each lease, so this reads no claim of others. etcd-client cannot raise the limit of this answer.
pub(super) async fn list_own(link: &Session, keys: &ClaimKeys, id: SessionId) -> Result<Answer, CallError> {
    let mut grpc = Grpc::new(link.service()).max_decoding_message_size(OWN_KEYS_BYTES_MAX);
    grpc.ready().await.map_err(|error| from_transport_error(&error))?;
    let request = Request::new(TimeToLiveRequest { id: id.0, keys: true });
    let method = PathAndQuery::from_static("/etcdserverpb.Lease/LeaseTimeToLive");
    let lease = grpc.unary(request, method, ProstCodec::<_, TimeToLiveResponse>::default()).await;
    let attached = lease.map_err(|status| from_status(&status))?.into_inner().keys;
    Ok(Answer::Slots(attached.into_iter().filter_map(|key| keys.slot_in(&key)).collect()))
}

/// It leaves out keys that cannot be read: a request for their lock reports them.
pub(super) async fn list(
    link: &Session,
    keys: &ClaimKeys,
    prefix: &str,
    except: &[SessionId],
) -> Result<Answer, CallError> {
    let mut claims = Vec::new();
    // `0` follows the slash.
    let end = format!("{}0", prefix.strip_suffix('/').unwrap_or(prefix));
    let add = |kv: &KeyValue| {
        if !except.contains(&SessionId(kv.lease())) {
            claims.extend(keys.claim_in(kv).ok());
        }
        if claims.len() < LISTED_MAX { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    for_each_claim(link, keys, [prefix.to_owned(), end], PAGE_KEYS_MAX, ReadPath::ReadIndex, add).await?;
    Ok(Answer::Claims(claims))
}

/// Reads a range in pages of one revision, and visits the keys that have the name of a slot.
async fn for_each_claim<T>(
    link: &Session,
    keys: &ClaimKeys,
    [first, end]: [String; 2],
    mut page_keys: usize,
    path: ReadPath,
    mut visit: impl FnMut(&KeyValue) -> ControlFlow<T>,
) -> Result<Option<T>, CallError> {
    let mut client = link.client().await?;
    let (mut from, mut revision) = (first.into_bytes(), None);
    loop {
        let limit = i64::try_from(page_keys).unwrap_or(i64::MAX);
        let options = GetOptions::new().with_range(end.as_str()).with_limit(limit);
        let (at, page) = path.get(&mut client, from, options.with_revision(revision.unwrap_or(0))).await?;
        revision.get_or_insert(at.revision.0);
        for kv in page.kvs() {
            if keys.slot_in(kv.key()).is_none() {
                if !keys.is_session_or_epoch(kv.key()) {
                    foreign_records::skip(&format!("in etcd, {}", place(kv)));
                }
            } else if let ControlFlow::Break(result) = visit(kv) {
                return Ok(Some(result));
            }
        }
        let Some(last) = page.kvs().last().filter(|_| page.more()) else { return Ok(None) };
        (from, page_keys) = ([last.key(), b"\0"].concat(), PAGE_KEYS_MAX);
    }
}

fn place(kv: &KeyValue) -> String {
    format!("the key {}", shell_word(&String::from_utf8_lossy(kv.key())))
}
